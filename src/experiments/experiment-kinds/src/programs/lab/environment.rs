//! [`TrialEnvironment`]: the folders of a trial's nodes and the placeholder values of their
//! commands.
//!
//! ```text
//! work/nodes/NODE/    scratch, files, tmp: as /tmp/lhrun…/ on the node
//! work/keep/          logs, and results by node: they stay in the folder of the trial
//! inputs/             the copies of the files beside the plan, read-only
//! ```
//!
//! Remote nodes have all of this in a folder of their own. Logs and results are fetched at the end.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::io;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::Context;

use super::super::ProgramsScenario;
use super::super::command_template::{PlaceholderScope, PlaceholderValues};
use super::super::node_command::{ALL_RESULTS, NodeCommand, START, seconds, values};
use longhaul_core::log::OrLog;
use longhaul_core::sanitize::short;
use longhaul_core::topology::{Node, NodeIndex, NodeName};
use longhaul_core::units::Span;
use longhaul_experiment::lab::lab_trial::LabTrial;
use longhaul_experiment::lab::trial_process::MAX_QUOTED_CHARS;
use longhaul_jobs::remote_programs::RemoteProgramConnections;
use longhaul_netns::addressing::{hosts_file, known_names};
use longhaul_netns::lab_lookup_rules;
use longhaul_netns::program::{
    BindMount, INPUTS, LOGS, MountPoint, ProgramConfig, ProgramFolders, RESULTS,
};

/// The folders of a trial and the placeholder values on each node.
pub(super) struct TrialEnvironment {
    /// The trial's working directory on this machine.
    work: PathBuf,
    /// The folder whose files are stored with the trial.
    kept: PathBuf,
    folders: Vec<ProgramFolders>,
    /// The mount point at which each lab node sees its own files. To processes outside the lab, the
    /// directory appears empty.
    at: Option<MountPoint>,
    /// The mounts with which a lab's programs read the hosts file first and prefer IPv4.
    lookup_rules: Vec<BindMount>,
    /// The program supervisors on remote nodes.
    pub(super) remote: Option<RefCell<RemoteProgramConnections>>,
    /// Node names as used for folders and host names.
    pub(super) names: Vec<String>,
    addresses: Vec<Ipv4Addr>,
    nodes: Vec<NodeName>,
    values: Vec<PlaceholderValues>,
    /// Unix time at which the load starts, in seconds, once that is known.
    pub(super) start: Cell<Option<f64>>,
    /// For each node, true if a program that knows its `{results}` has been killed there.
    has_killed_writer: Vec<Cell<bool>>,
    /// The placeholder values for each node of each program.
    programs: BTreeMap<String, Vec<PlaceholderValues>>,
}

/// A file in the results of one node.
pub(super) struct ResultFile {
    pub(super) text: String,
    /// A program may have been killed while it wrote the last line.
    pub(super) may_be_cut: bool,
}

impl TrialEnvironment {
    /// Creates a trial's folders in its empty working folder. Nodes use the names from the plan,
    /// regardless of their host names.
    pub(super) fn new(
        plan: &ProgramsScenario,
        parameters: &[(String, String)],
        names: &[NodeName],
        lab: &LabTrial,
    ) -> anyhow::Result<Self> {
        let nodes: Vec<Node> = lab
            .nodes()
            .iter()
            .zip(names)
            .map(|(node, name)| Node {
                name: name.clone(),
                ..node.clone()
            })
            .collect();
        let addresses = nodes
            .iter()
            .map(|node| node.ipv4.context("a node has no IPv4 address"))
            .collect::<anyhow::Result<_>>()?;
        let folder_names = known_names(&nodes);
        let work = lab.folder().to_path_buf();
        let kept = lab.kept().to_path_buf();
        for folder in [LOGS, RESULTS] {
            fs::create_dir_all(kept.join(folder)).context("create the trial's folders")?;
        }
        let (folders, at, remote) = if let Some(calls) = lab.stewards() {
            let stewards = RemoteProgramConnections::connect(calls, folder_names.clone())?;
            let (folders, stewards) = prepare_remote(lab, stewards, &nodes)?;
            (folders, None, Some(RefCell::new(stewards)))
        } else {
            let (folders, at) = prepare_local(&work, &kept, &folder_names, &nodes)?;
            (folders, Some(at), None)
        };
        let lookup_rules = match remote {
            Some(_) => Vec::new(),
            None => lab_lookup_rules(&work).context("write the resolver's settings")?,
        };
        let mut environment = Self {
            work,
            kept,
            folders,
            at,
            lookup_rules,
            remote,
            names: folder_names,
            addresses,
            nodes: names.to_vec(),
            values: Vec::new(),
            start: Cell::new(None),
            has_killed_writer: vec![Cell::new(false); nodes.len()],
            programs: BTreeMap::new(),
        };
        environment.values = (0..nodes.len())
            .map(|node| environment.values_on(node, plan, parameters))
            .collect();
        for service in &plan.start {
            let own = environment.values_of(&service.command);
            environment.programs.insert(service.name.clone(), own);
        }
        Ok(environment)
    }

    /// Fetches logs and results from remote nodes, into the same layout as for a local lab.
    pub(super) fn fetch(&self, lab: &LabTrial) -> anyhow::Result<()> {
        if self.remote.is_none() {
            return Ok(());
        }
        for (node, name) in self.names.iter().enumerate() {
            lab.files.fetch(node, RESULTS, &self.results_of(name))?;
            lab.files.fetch(node, LOGS, &self.kept.join(LOGS))?;
        }
        Ok(())
    }

    /// Returns the path at which a lab's programs see their node's files.
    pub(super) fn mount_point(&self) -> Option<&Path> {
        self.at.as_ref().map(MountPoint::path)
    }

    fn values_on(
        &self,
        node: NodeIndex,
        plan: &ProgramsScenario,
        parameters: &[(String, String)],
    ) -> PlaceholderValues {
        let at = &self.folders[node].at;
        let own = [
            ("node", self.names[node].clone()),
            ("address", self.addresses[node].to_string()),
            ("scratch", at.join("scratch").display().to_string()),
            ("results", at.join(RESULTS).display().to_string()),
        ];
        let times = [
            ("duration", seconds(plan.duration)),
            ("warmUp", seconds(plan.warm_up)),
        ];
        // The programs of a lab file have no duration.
        let times = times.into_iter().filter(|_| plan.duration != Span::ZERO);
        let parameters = parameters
            .iter()
            .map(|(name, value)| (name.as_str(), value.clone()));
        let all_results = (ALL_RESULTS, at.join(ALL_RESULTS).display().to_string());
        let all_results = (!plan.checks.is_empty()).then_some(all_results);
        values(
            own.into_iter()
                .chain(times)
                .chain(all_results)
                .chain(parameters),
        )
    }

    fn values_of(&self, command: &NodeCommand) -> Vec<PlaceholderValues> {
        command
            .nodes(&self.nodes)
            .into_iter()
            .map(|node| self.current_values(node))
            .collect()
    }

    fn current_values(&self, node: NodeIndex) -> PlaceholderValues {
        let mut values = self.values[node].clone();
        if let Some(start) = self.start.get() {
            values
                .0
                .entry(START.to_owned())
                .or_insert_with(|| format!("{start:.6}"));
        }
        values
    }

    fn results_of(&self, name: &str) -> PathBuf {
        results_of(&self.kept, name)
    }

    /// Returns the nodes that a command runs on.
    pub(super) fn nodes_of(&self, command: &NodeCommand) -> Vec<NodeIndex> {
        command.nodes(&self.nodes)
    }

    pub(super) fn node_names(&self) -> &[NodeName] {
        &self.nodes
    }

    /// Returns the path of a temporary trial file, as seen by the node.
    pub(super) fn file(&self, node: NodeIndex, name: &str) -> PathBuf {
        if self.remote.is_some() {
            self.folders[node].own.join(name)
        } else {
            self.work.join(name)
        }
    }

    /// Reads a temporary trial file. Returns an empty string if it does not exist.
    pub(super) fn text(&self, lab: &LabTrial, node: NodeIndex, name: &str) -> String {
        self.followed(lab, node, name, &self.work.join(name))
    }

    /// Returns the local path of a command's log. Remote logs arrive there after the trial.
    pub(super) fn log(&self, command: &NodeCommand, node: NodeIndex) -> PathBuf {
        self.kept.join(LOGS).join(self.log_name(command, node))
    }

    fn log_name(&self, command: &NodeCommand, node: NodeIndex) -> String {
        format!("{}-{}.log", command.name, self.names[node])
    }

    /// Returns a command's output so far, which is empty if it has no log yet.
    pub(super) fn output(&self, lab: &LabTrial, command: &NodeCommand, node: NodeIndex) -> String {
        let name = format!("{LOGS}/{}", self.log_name(command, node));
        self.followed(lab, node, &name, &self.log(command, node))
    }

    /// Quotes the last line of a command's output, as the end of a message.
    pub(super) fn last_output(
        &self,
        lab: &LabTrial,
        command: &NodeCommand,
        node: NodeIndex,
    ) -> String {
        self.last_line(lab, command, node)
            .map_or_default(|line| format!("; its last output: {line}"))
    }

    /// Returns the beginning of the last line that a program has printed.
    pub(super) fn last_line(
        &self,
        lab: &LabTrial,
        command: &NodeCommand,
        node: NodeIndex,
    ) -> Option<String> {
        self.output(lab, command, node)
            .lines()
            .rfind(|line| !line.trim().is_empty())
            .map(|line| short(line, MAX_QUOTED_CHARS))
    }

    /// Returns the node with this name or IPv4 address.
    pub(super) fn node_called(&self, name: &str) -> Option<NodeIndex> {
        (0..self.names.len()).find(|node| {
            self.names[*node] == name
                || self.nodes[*node].as_str() == name
                || name.parse() == Ok(self.addresses[*node])
        })
    }

    /// Returns the local folder that is `{scratch}` on a lab's node.
    pub(super) fn scratch(&self, node: NodeIndex) -> PathBuf {
        self.folders[node].own.join("scratch")
    }

    /// Returns the folder of a node's files, as its programs see it.
    pub(super) fn seen_folder(&self, node: NodeIndex) -> &Path {
        &self.folders[node].at
    }

    /// Copies the results that all nodes have so far to `{allResults}` on one node.
    pub(super) fn provide_all_results(
        &self,
        lab: &LabTrial,
        node: NodeIndex,
    ) -> anyhow::Result<()> {
        self.fetch(lab)?;
        let folder = match self.remote {
            Some(_) => ALL_RESULTS.to_owned(),
            None => format!("nodes/{}/{ALL_RESULTS}", self.names[node]),
        };
        lab.files.put(node, &folder, &self.kept.join(RESULTS))
    }

    /// Returns the node, name and text of each result file `history*.jsonl`, also in subfolders.
    pub(super) fn histories(&self) -> io::Result<Vec<(String, String, PathBuf)>> {
        let mut histories = Vec::new();
        for node in &self.names {
            let top = self.results_of(node);
            let mut folders = Vec::from_iter(top.is_dir().then(|| top.clone()));
            while let Some(folder) = folders.pop() {
                for entry in fs::read_dir(folder)? {
                    let entry = entry?;
                    let path = entry.path();
                    if entry.file_type()?.is_dir() {
                        folders.push(path);
                    } else if is_history(&path) {
                        let name = path.strip_prefix(&top).unwrap_or(&path).display();
                        histories.push((node.clone(), name.to_string(), path));
                    }
                }
            }
        }
        histories.sort();
        Ok(histories)
    }

    /// Reads a node's file. If the node is remote, new data is first appended to the local `copy`.
    fn followed(&self, lab: &LabTrial, node: NodeIndex, name: &str, copy: &Path) -> String {
        if self.remote.is_some() {
            // The file may not exist yet, and a lost node is detected through its programs.
            lab.files
                .follow(node, name, copy)
                .or_log("cannot follow a program's file");
        }
        let text = fs::read(copy).unwrap_or_default();
        String::from_utf8_lossy(&text).into_owned()
    }

    /// Reads the logs of all programs.
    pub(super) fn logs(&self) -> io::Result<Vec<String>> {
        let mut logs = Vec::new();
        for entry in fs::read_dir(self.kept.join(LOGS))? {
            logs.push(String::from_utf8_lossy(&fs::read(entry?.path())?).into_owned());
        }
        Ok(logs)
    }

    /// Returns the flag to set when the program of `config` is killed, if it can write results.
    pub(super) fn kill_flag(&self, config: &ProgramConfig, node: NodeIndex) -> Option<&Cell<bool>> {
        let results = self.folders[node].at.join(RESULTS).display().to_string();
        let variables = config.environment.iter().map(|(_, value)| value);
        let mut given = config.words.iter().chain(variables);
        given
            .any(|text| text.contains(&results))
            .then(|| &self.has_killed_writer[node])
    }

    /// Returns the contents of `file` from each node's results, and the names of all result files.
    pub(super) fn results(&self, file: &str) -> io::Result<(Vec<ResultFile>, Vec<String>)> {
        let mut texts = Vec::new();
        let mut names = Vec::new();
        for (node, has_killed_writer) in self.names.iter().zip(&self.has_killed_writer) {
            let folder = self.results_of(node);
            if !folder.is_dir() {
                continue;
            }
            match fs::read(folder.join(file)) {
                Ok(bytes) => texts.push(ResultFile {
                    text: String::from_utf8_lossy_owned(bytes),
                    may_be_cut: has_killed_writer.get(),
                }),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
            for entry in fs::read_dir(folder)? {
                let name = entry?.file_name().to_string_lossy().into_owned();
                names.push(format!("{node}/{name}"));
            }
        }
        Ok((texts, names))
    }

    /// Builds the launch specification of a command on a node.
    pub(super) fn order(&self, command: &NodeCommand, node: NodeIndex) -> ProgramConfig {
        let each = self.values_of(command);
        let scope = PlaceholderScope {
            own: &self.current_values(node),
            each: &each,
            programs: &self.programs,
        };
        let folders = &self.folders[node];
        let at = &folders.at;
        let temporary = at.join("tmp").display().to_string();
        let mut environment = vec![("TMPDIR".to_owned(), temporary)];
        environment.extend(command.variables(&scope));
        let mut binds = folders.binds();
        binds.extend_from_slice(&self.lookup_rules);
        let mut folder = command.checkout.clone().unwrap_or_else(|| at.join("files"));
        folder.extend(command.cwd.iter().map(|cwd| cwd.fill(&scope)));
        ProgramConfig {
            words: command.fill(&scope),
            environment,
            folder,
            log: folders.logs.join(self.log_name(command, node)),
            binds,
            user: command.user.clone(),
            own: vec![at.join("scratch")],
            host_name: self.names[node].clone(),
            limits: command.limits,
            ..ProgramConfig::default()
        }
    }

    pub(super) fn address(&self, node: NodeIndex) -> Ipv4Addr {
        self.addresses[node]
    }
}

fn is_history(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    name.starts_with("history") && file.extension().is_some_and(|ending| ending == "jsonl")
}

fn results_of(kept: &Path, name: &str) -> PathBuf {
    kept.join(RESULTS).join(name)
}

/// Creates the folders for the nodes of a local lab.
fn prepare_local(
    work: &Path,
    kept: &Path,
    names: &[String],
    nodes: &[Node],
) -> anyhow::Result<(Vec<ProgramFolders>, MountPoint)> {
    let at = MountPoint::new().context("create a folder in /tmp")?;
    let hosts = work.join("hosts");
    fs::write(&hosts, hosts_file(nodes)).context("write the hosts file")?;
    // Ignore the umask, since programs may run as other users.
    fs::set_permissions(&hosts, Permissions::from_mode(0o644))?;
    let mut all = Vec::new();
    for name in names {
        let folders = ProgramFolders {
            own: work.join("nodes").join(name),
            at: at.path().to_path_buf(),
            results: results_of(kept, name),
            inputs: work.with_file_name(INPUTS),
            logs: kept.join(LOGS),
            hosts: hosts.clone(),
        };
        folders
            .make()
            .with_context(|| format!("create the folders of node {name}"))?;
        all.push(folders);
    }
    Ok((all, at))
}

/// Uploads the plan's files to remote nodes and creates their folders.
fn prepare_remote(
    lab: &LabTrial,
    mut stewards: RemoteProgramConnections,
    nodes: &[Node],
) -> anyhow::Result<(Vec<ProgramFolders>, RemoteProgramConnections)> {
    let folders = stewards
        .places()
        .iter()
        .map(|paths| ProgramFolders::of_node(&paths.folder, &paths.at))
        .collect();
    let inputs = lab.folder().with_file_name(INPUTS);
    if inputs.is_dir() {
        for node in 0..nodes.len() {
            lab.check_stop()?;
            lab.files.put(node, INPUTS, &inputs)?;
        }
    }
    stewards.prepare(&hosts_file(nodes))?;
    Ok((folders, stewards))
}
