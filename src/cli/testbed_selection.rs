//! The options that select a testbed.

use std::path::PathBuf;
use std::sync::OnceLock;

use anyhow::{Context, ensure};
use clap::builder::BoolishValueParser;
use clap::{Arg, Args};

use super::kube::{KubeArgs, KubeMatrixArgs};
use super::shell_completion;
use longhaul_agent_client::Push;
use longhaul_agent_client::inventory::{Inventory, is_interface_name};
use longhaul_compose::{ComposeFiles, ComposeSelector, MountedJob, compose};
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::shell_quoting::quoted;
use longhaul_experiment::plan::{TestbedKind as PlanTestbed, Topology};
use longhaul_hosts::InventorySelection;
use longhaul_kubernetes::kubectl::Kubectl;
use longhaul_netns::{LabSelector, living};
use longhaul_testbed::enclosing_job;
use longhaul_testbed::enclosing_job::LAB_VARIABLE;
use longhaul_testbed::port::{ConnectPurpose, ConnectedTestbed, TestbedSelection, TrialNodes};

/// The result of checking the options for one kind of testbed: the selected testbed, or `None` if
/// they select none of that kind.
type TestbedSelectionResult = anyhow::Result<Option<Box<dyn TestbedSelection>>>;

/// Selectors for every kind of testbed except labs, which are the default.
const KINDS: [fn(&RemoteTestbedArgs, &KubeMatrixArgs) -> TestbedSelectionResult; 4] = [
    |args, _| Ok(args.host_list()?.map(|hosts| Box::new(hosts) as _)),
    |args, _| {
        compose_project(
            &args.compose,
            args.project.clone(),
            args.host_region.clone(),
        )
    },
    |args, matrix| args.kube.select_pods(matrix),
    |args, matrix| args.kube.select_nodes(matrix),
];

/// The option that selects each kind of testbed, with one that often goes with it.
pub(super) const TESTBED_OPTIONS: [(&str, Option<&str>); 4] = [
    ("hosts", Some("push")),
    ("containers", None),
    ("compose", None),
    ("kube", Some("pods")),
];

/// Hides the options of the testbeds on which no plan runs. They still get an explanation.
pub(super) fn hide_for_plans(arg: Arg) -> Arg {
    match arg.get_id().as_str() {
        "containers" | "compose" | "project" | "host_region" | "pods" => arg.hide(true),
        _ => arg,
    }
}

/// Names the testbed of a command.
#[derive(Debug, Clone, Args)]
pub(super) struct TestbedSelectionArgs {
    /// Name of the lab [default: the only running lab]
    #[arg(long, add = shell_completion::labs(), conflicts_with_all = ["hosts", "containers", "compose", "kube", "context", "kubeconfig", "selector", "pods"])]
    name: Option<String>,
    #[command(flatten)]
    hosts: RemoteTestbedArgs,
}

/// Names hosts as the testbed.
#[derive(Debug, Clone, Args)]
pub(super) struct RemoteTestbedArgs {
    /// Use these ssh hosts (web1,paris=db1), or a file of names, or a longhaul or Ansible inventory
    #[arg(long, value_name = "NAMES|FILE", group = "remote", conflicts_with_all = ["kube", "context", "kubeconfig", "selector", "pods"])]
    hosts: Option<PathBuf>,
    /// Use these running containers, such as web,db
    #[arg(long, value_name = "NAMES", group = "remote", conflicts_with_all = ["kube", "context", "kubeconfig", "selector", "pods"])]
    containers: Option<String>,
    /// Use the running containers of this Compose file; may be given several times
    #[arg(long, value_name = "FILE", group = "remote", conflicts_with_all = ["kube", "context", "kubeconfig", "selector", "pods"])]
    compose: Vec<PathBuf>,
    /// Name of the Compose project [default: the name that Compose uses]
    #[arg(long, value_name = "NAME", requires = "compose")]
    project: Option<String>,
    /// Delay this machine's traffic to the containers as if it were in this region; use `none` for
    /// no delay
    #[arg(long, value_name = "REGION", requires = "compose")]
    host_region: Option<String>,
    /// Use only the hosts of an Ansible inventory that match this pattern, such as 'edge:!bastion'
    #[arg(long, value_name = "PATTERN", requires = "hosts")]
    limit: Option<String>,
    /// Copy the longhaul agent to hosts that lack this version, even to inspect them; with `no`,
    /// do not install or upgrade one for a change either
    #[arg(long, requires = "hosts", value_name = "yes|no", hide_possible_values = true, num_args = 0..=1, require_equals = true, default_missing_value = "yes", value_parser = BoolishValueParser::new())]
    push: Option<bool>,
    /// Impair only these interfaces of the hosts, such as eth1,eth2 [default: all shared networks]
    #[arg(long, value_name = "NAME", requires = "hosts", value_delimiter = ',', value_parser = parse_interface)]
    interface: Vec<String>,
    #[command(flatten)]
    kube: KubeArgs,
    /// The hosts or containers, which are read once, as `--hosts` may be a pipe or a slow script.
    #[arg(skip)]
    inventory: OnceLock<Box<Inventory>>,
}

/// Reads the values of `--hosts` and `--limit`.
pub(super) fn read_hosts(
    value: &std::path::Path,
    limit: Option<&str>,
) -> anyhow::Result<Inventory> {
    output::eprint(longhaul_hosts::hosts_option_warning(value).map(Message::warning));
    Ok(longhaul_hosts::read_hosts_option(value, limit)?)
}

fn parse_interface(name: &str) -> Result<String, &'static str> {
    is_interface_name(name)
        .then(|| name.to_owned())
        .ok_or("expected the name of an interface, such as eth1")
}

impl TestbedSelectionArgs {
    pub(super) fn kube(&self) -> &KubeArgs {
        &self.hosts.kube
    }

    /// Returns `true` if the command line names a testbed.
    pub(super) fn is_named(&self) -> bool {
        let RemoteTestbedArgs {
            hosts,
            containers,
            compose,
            kube,
            ..
        } = &self.hosts;
        self.name.is_some()
            || hosts.is_some()
            || containers.is_some()
            || !compose.is_empty()
            || kube.is_given()
    }

    /// Returns a text that is the same for all commands that name the testbed in the same way.
    pub(super) fn key(&self) -> String {
        let RemoteTestbedArgs {
            hosts,
            containers,
            compose,
            project,
            limit,
            kube,
            ..
        } = &self.hosts;
        // Cron and a shell may reach one file from different folders.
        let files = hosts.iter().chain(compose).map(|value| {
            let file = std::path::absolute(value).ok().filter(|path| path.exists());
            file.as_ref().unwrap_or(value).display().to_string()
        });
        let files: Vec<_> = files.collect();
        serde_json::json!([self.name, files, containers, project, limit, kube.key()]).to_string()
    }

    /// Returns `true` if no testbed is named, and none is running that would be the default.
    pub(super) fn finds_nothing(&self) -> bool {
        let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
        let is_in_job = is_set(LAB_VARIABLE) || is_in_compose_job();
        !self.is_named() && !is_in_job && living().is_empty() && running_project().is_none()
    }

    /// Returns the Kubernetes options if they select cluster nodes, whose agents also measure
    /// periodically.
    pub(super) fn cluster_nodes(&self) -> Option<&KubeArgs> {
        Some(&self.hosts.kube).filter(|kube| kube.is_given() && !kube.has_pods())
    }

    /// Returns the testbed that the options select. The default is the only running lab, or else
    /// the current compose project.
    pub(super) fn select(
        &self,
        matrix: &KubeMatrixArgs,
    ) -> anyhow::Result<Box<dyn TestbedSelection>> {
        if let Some(selection) = self.hosts.select(matrix)? {
            return Ok(selection);
        }
        Ok(select_local(self.name.clone()))
    }

    /// Returns `true` for a list of names, which may be only a part of a testbed.
    pub(super) fn is_list(&self) -> anyhow::Result<bool> {
        self.hosts.is_list()
    }

    /// Returns the hosts or containers that were selected.
    pub(super) fn inventory(&self) -> Option<&Inventory> {
        self.hosts.inventory.get().map(AsRef::as_ref)
    }

    /// Returns `true` if hosts or containers were selected. If their inventory could not be read,
    /// `known` takes its place.
    pub(super) fn has_inventory_or(&self, known: Option<&Inventory>) -> bool {
        if let Some(known) = known {
            self.hosts.inventory.get_or_init(|| Box::new(known.clone()));
        }
        self.inventory().is_some()
    }

    /// Returns the names of the hosts that were selected, if there are paths between them.
    pub(super) fn host_names(&self) -> Vec<String> {
        match self.hosts.inventory.get() {
            Some(inventory) if inventory.hosts.len() > 1 => inventory
                .hosts
                .iter()
                .map(|host| host.name.to_string())
                .collect(),
            _ => Vec::new(),
        }
    }

    /// Connects to the testbed in order to observe its paths.
    pub(super) fn connect(&self) -> anyhow::Result<ConnectedTestbed> {
        self.hosts.require_paths()?;
        self.connect_for(
            &*self.select(&KubeMatrixArgs::default())?,
            ConnectPurpose::Inspect,
        )
    }

    /// Connects to the selected testbed in order to change its rules.
    pub(super) fn connect_to_change(&self) -> anyhow::Result<ConnectedTestbed> {
        self.hosts.require_paths()?;
        self.connect_to_heal()
    }

    /// Like [`Self::connect_to_change`], but accepts a single host or container.
    pub(super) fn connect_to_heal(&self) -> anyhow::Result<ConnectedTestbed> {
        self.connect_for(
            &*self.select(&KubeMatrixArgs::default())?,
            ConnectPurpose::Change,
        )
    }

    /// See [`RemoteTestbedArgs::connect_for`].
    pub(super) fn connect_for(
        &self,
        selection: &dyn TestbedSelection,
        purpose: ConnectPurpose,
    ) -> anyhow::Result<ConnectedTestbed> {
        self.hosts.connect_for(selection, purpose)
    }
}

/// Selects the lab `name`, or else the testbed of the enclosing job, a lab or the current project.
pub(super) fn select_local(name: Option<String>) -> Box<dyn TestbedSelection> {
    if name.is_none() && (is_in_compose_job() || living().is_empty()) {
        if let Some(job) = MountedJob::find() {
            tracing::debug!("using the job whose socket is mounted into this container");
            return Box::new(job);
        }
        if let Some(project) = current_project() {
            tracing::debug!(
                "using project `{project}`, as this is its job, or its folder and no lab runs"
            );
            return Box::new(
                ComposeSelector::new(project, None).with_files(ComposeFiles::default()),
            );
        }
    }
    Box::new(LabSelector { name })
}

pub(super) fn compose_project(
    files: &[PathBuf],
    project: Option<String>,
    host_region: Option<String>,
) -> TestbedSelectionResult {
    if files.is_empty() {
        return Ok(None);
    }
    let files = ComposeFiles {
        files: files.to_vec(),
        project,
        ..ComposeFiles::default()
    };
    Ok(Some(Box::new(
        ComposeSelector::new(files.project_name()?, host_region).with_files(files),
    )))
}

/// Returns `true` in the test of a Compose project, where the labs of other jobs are not meant.
pub(super) fn is_in_compose_job() -> bool {
    let has_lab = std::env::var_os(LAB_VARIABLE).is_some_and(|name| !name.is_empty());
    !has_lab && (enclosing_job::project().is_some() || MountedJob::find().is_some())
}

/// Returns the Compose project of the enclosing `longhaul ci`, or else the one running from the
/// working directory.
fn current_project() -> Option<String> {
    if let Some(name) = enclosing_job::project() {
        return Some(name);
    }
    let name = running_project();
    if let Some(name) = &name {
        output::eprint([Message::note(format!(
            "no lab is running, so this command uses the Compose project `{name}`"
        ))]);
    }
    name
}

/// Returns the Compose project of the working directory, if it is running.
fn running_project() -> Option<String> {
    ComposeFiles::exist_here()
        .then(|| ComposeFiles::default().project_name().ok())
        .flatten()
        .filter(|name| compose::has_nodes(name).unwrap_or(false))
}

impl RemoteTestbedArgs {
    /// Returns the testbed that the options select, if any.
    pub(super) fn select(&self, matrix: &KubeMatrixArgs) -> TestbedSelectionResult {
        KINDS
            .iter()
            .find_map(|kind| kind(self, matrix).transpose())
            .transpose()
    }

    /// Connects to `selection`. For hosts and containers, prints the addresses that were found.
    pub(super) fn connect_for(
        &self,
        selection: &dyn TestbedSelection,
        purpose: ConnectPurpose,
    ) -> anyhow::Result<ConnectedTestbed> {
        if purpose.replaces_network() {
            self.require_paths()?;
        }
        let mut testbed = selection.connect(purpose)?;
        if self.inventory()?.is_some() {
            output::eprint(testbed.discovered().into_iter().map(Message::progress));
        }
        output::eprint(testbed.layout_warnings());
        Ok(testbed)
    }

    fn is_list(&self) -> anyhow::Result<bool> {
        Ok(self.containers.is_some() || self.inventory()?.is_some_and(Inventory::is_name_list))
    }

    /// Fails if only one host or container is named.
    pub(super) fn require_paths(&self) -> anyhow::Result<()> {
        if let Some(inventory) = self.inventory()?
            && let [host] = inventory.hosts.as_slice()
        {
            let noun = if self.hosts.is_some() {
                "hosts"
            } else {
                "containers"
            };
            anyhow::bail!(
                "this command needs at least two {noun}, but --{noun} names only `{}`; separate \
                 the names with commas, as in web1,db1",
                host.name
            );
        }
        Ok(())
    }

    fn inventory(&self) -> anyhow::Result<Option<&Inventory>> {
        if let Some(inventory) = self.inventory.get() {
            return Ok(Some(inventory.as_ref()));
        }
        let inventory = if let Some(names) = &self.containers {
            Inventory::from_container_names(names).context("--containers")?
        } else if let Some(value) = &self.hosts {
            read_hosts(value, self.limit.as_deref())?
        } else {
            return Ok(None);
        };
        Ok(Some(
            self.inventory.get_or_init(|| Box::new(inventory)).as_ref(),
        ))
    }

    fn host_list(&self) -> anyhow::Result<Option<InventorySelection>> {
        // clap waives `requires` if another kind of testbed is named.
        ensure!(
            self.interface.is_empty() || self.hosts.is_some(),
            "--interface needs --hosts; remove the option"
        );
        ensure!(
            self.limit.is_none() || self.hosts.is_some(),
            "--limit needs --hosts; remove the option"
        );
        let Some(inventory) = self.inventory()? else {
            return Ok(None);
        };
        ensure!(
            self.interface.is_empty() || inventory.is_name_list(),
            "--interface does not apply to a longhaul inventory; set `interface` in the file, \
             under `defaults` or for each host"
        );
        Ok(Some(InventorySelection {
            inventory: inventory.clone(),
            push: match self.push.filter(|_| self.hosts.is_some()) {
                Some(true) => Push::Always,
                Some(false) => Push::Never,
                None => Push::IfNeeded,
            },
            interfaces: self.interface.clone(),
        }))
    }

    /// Returns the options that select hosts or containers, each preceded by a space, for a
    /// suggested command.
    pub(super) fn as_flags(&self) -> String {
        if let Some(names) = &self.containers {
            return format!(" --containers {}", quoted(names));
        }
        let Some(file) = &self.hosts else {
            return String::new();
        };
        let limit = self.limit.as_ref().map_or_else(String::new, |pattern| {
            format!(" --limit {}", quoted(pattern))
        });
        let push = match self.push {
            Some(true) => " --push",
            Some(false) => " --push=no",
            None => "",
        };
        let interface = if self.interface.is_empty() {
            String::new()
        } else {
            format!(" --interface {}", quoted(&self.interface.join(",")))
        };
        format!(
            " --hosts {}{limit}{push}{interface}",
            quoted(&file.display().to_string())
        )
    }

    /// Checks that the options match the kind of testbed that a plan asks for.
    pub(super) fn check(&self, testbed: PlanTestbed) -> anyhow::Result<()> {
        let name = testbed.labels().name;
        ensure!(
            self.compose.is_empty(),
            "plans run in labs, on ssh hosts and in clusters, not in containers; remove --compose"
        );
        ensure!(
            self.containers.is_none(),
            "plans run in labs, on ssh hosts and in clusters, not in containers; remove --containers"
        );
        ensure!(
            testbed == PlanTestbed::Kubernetes || !self.kube.is_given(),
            "the plan has `testbed: {name}`; to run it on a cluster, set `testbed: kubernetes`"
        );
        ensure!(
            testbed == PlanTestbed::Hosts || self.hosts.is_none(),
            "the plan has `testbed: {name}`; to run it on the hosts of an inventory, set \
             `testbed: hosts`"
        );
        ensure!(
            testbed != PlanTestbed::Hosts || self.hosts.is_some(),
            "the plan has `testbed: hosts`; pass the inventory with --hosts"
        );
        Ok(())
    }

    pub(super) fn kube(&self) -> &KubeArgs {
        &self.kube
    }

    /// Returns the `kubectl` wrapper that a plan uses, or `None` if `testbed` is not a Kubernetes
    /// cluster.
    pub(super) fn kubectl_for(&self, testbed: PlanTestbed) -> anyhow::Result<Option<Kubectl>> {
        (testbed == PlanTestbed::Kubernetes)
            .then(|| self.kube.kubectl())
            .transpose()
    }

    /// Connects to the nodes that a plan runs on. The default is the current cluster.
    pub(super) fn remote_nodes(&self, topology: &Topology) -> anyhow::Result<TrialNodes> {
        ensure!(
            !self.kube.has_pods(),
            "plans run on nodes, not on pods; remove --pods"
        );
        self.require_paths()?;
        let defaults = KubeMatrixArgs::default();
        let selection = match self.select(&defaults)? {
            Some(selection) => selection,
            None => Box::new(self.kube.nodes(&defaults)?),
        };
        Ok(selection.connect_for_trials(topology.matrix.names(), &topology.regions)?)
    }
}
