//! A real cluster on this machine (API server, scheduler, controllers and kubelets), started by the
//! scripts in `tests/scripts/kubernetes`.
//!
//! Each test has its own cluster, as a start takes only about ten seconds.

use std::fmt::Display;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

/// The container image that the output of `longhaul manifests` refers to.
const IMAGE: &str = concat!("longhaul:", env!("CARGO_PKG_VERSION"));

pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../..")
        .canonicalize()
        .unwrap()
}

/// Returns the path of another binary in the same build directory.
pub(crate) fn program(name: &str) -> PathBuf {
    let program = Path::new(env!("CARGO_BIN_EXE_longhaul-cluster")).with_file_name(name);
    assert!(program.exists(), "build {name} first: cargo build");
    program
}

/// Opens the file whose lock keeps measurements from overlapping with cluster start-ups, which use
/// all CPUs. The lock is shared while a cluster starts, and exclusive while delays are measured.
fn open_quiet_lock() -> File {
    File::create(concat!(env!("CARGO_TARGET_TMPDIR"), "/quiet-clusters")).unwrap()
}

/// Maximum number of times to run `longhaul verify` if the machine is too busy for a verdict.
const MAX_VERIFY_ATTEMPTS: usize = 5;

/// A running cluster. Dropping it removes everything that belongs to it.
pub(crate) struct Cluster {
    pub(crate) state: PathBuf,
    programs: PathBuf,
    folder: tempfile::TempDir,
}

/// A finished command, with its output as text.
#[derive(Debug)]
pub(crate) struct Finished {
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Finished {
    pub(crate) fn is_success(&self) -> bool {
        self.code == Some(0)
    }

    /// Asserts that the command succeeded and returns its standard output.
    #[track_caller]
    pub(crate) fn succeeded(self) -> String {
        assert!(self.is_success(), "{self:?}");
        self.stdout
    }

    /// Asserts that the command succeeded and printed `text`.
    #[track_caller]
    pub(crate) fn printed(&self, text: &str) {
        let is_printed = self.stdout.contains(text);
        assert!(self.is_success() && is_printed, "no `{text}` in {self:?}");
    }

    /// Asserts that the command rejected its input (exit code 2) with a message containing `why`.
    #[track_caller]
    pub(crate) fn refused(&self, why: &str) {
        let has_reason = self.stderr.contains(why);
        assert!(self.code == Some(2) && has_reason, "no `{why}` in {self:?}");
    }
}

fn finish(command: &mut Command) -> Finished {
    let Output {
        status,
        stdout,
        stderr,
    } = command.stdin(Stdio::null()).output().unwrap();
    Finished {
        code: status.code(),
        stdout: String::from_utf8(stdout).unwrap(),
        stderr: String::from_utf8(stderr).unwrap(),
    }
}

/// The reason why a test cannot start its cluster and is skipped.
struct SkipReason(String);

/// Returns the directory with the Kubernetes binaries of `release`, or of the latest release if it
/// is `None`.
fn programs(release: Option<&str>) -> Result<PathBuf, SkipReason> {
    let fetched =
        finish(Command::new(root().join("tests/scripts/kubernetes/programs")).args(release));
    if fetched.is_success() {
        Ok(PathBuf::from(fetched.stdout.trim()))
    } else {
        Err(SkipReason(fetched.stderr))
    }
}

/// Starts a cluster whose nodes have longhaul's image and the images in `others`, given as pairs of
/// image name and program; neighbours with one name share an image. Reports a skip and returns
/// `None` if this machine cannot run a cluster.
pub(crate) fn start(nodes: usize, network: &str, others: &[(&str, PathBuf)]) -> Option<Cluster> {
    start_release(None, nodes, network, others)
}

/// Like [`start`], but adds the local binaries at the paths `programs` to longhaul's image.
pub(crate) fn start_with_programs(nodes: usize, programs: &[&str]) -> Option<Cluster> {
    or_skip(Cluster::start(None, nodes, "routes", &[], programs))
}

/// Like [`start`], for a given Kubernetes release instead of the latest.
pub(crate) fn start_release(
    release: Option<&str>,
    nodes: usize,
    network: &str,
    others: &[(&str, PathBuf)],
) -> Option<Cluster> {
    or_skip(Cluster::start(release, nodes, network, others, &[]))
}

fn or_skip(cluster: Result<Cluster, SkipReason>) -> Option<Cluster> {
    if let Err(SkipReason(why)) = &cluster {
        longhaul_harness::skip(why);
    }
    cluster.ok()
}

impl Cluster {
    fn start(
        release: Option<&str>,
        nodes: usize,
        network: &str,
        others: &[(&str, PathBuf)],
        extra_programs: &[&str],
    ) -> Result<Self, SkipReason> {
        static NUMBER: AtomicUsize = AtomicUsize::new(0);
        if !nix::unistd::Uid::effective().is_root() {
            return Err(SkipReason("needs root".to_owned()));
        }
        let programs = programs(release)?;
        let quiet = open_quiet_lock();
        quiet.lock_shared().unwrap();
        let folder = tempfile::tempdir().unwrap();
        let number = NUMBER.fetch_add(1, Ordering::Relaxed);
        let state = folder
            .path()
            .join(format!("k{}-{number}", std::process::id()));
        let cluster = Self {
            state,
            programs,
            folder,
        };
        let own = (IMAGE, PathBuf::from(env!("CARGO_BIN_EXE_longhaul-cluster")));
        let mut images = Vec::new();
        let all = [&[own], others].concat();
        for contents in all.chunk_by(|a, b| a.0 == b.0) {
            let name = contents[0].0;
            let file = cluster.folder.path().join(format!("{}.tar", images.len()));
            let mut image = Command::new(root().join("manifests/image"));
            image.arg(name).arg(&file);
            // An absolute path replaces the folder.
            image.args(
                contents
                    .iter()
                    .map(|(_, program)| cluster.programs.join(program)),
            );
            if name == IMAGE {
                image.args(extra_programs);
            }
            succeed(&mut image);
            images.push(file);
        }
        let mut up = Command::new(root().join("tests/scripts/kubernetes/up"));
        up.env("NETWORK", network)
            .arg(&cluster.state)
            .arg(&cluster.programs)
            .arg(nodes.to_string())
            .args(&images);
        succeed(&mut up);
        Ok(cluster)
    }

    /// Runs kubectl with the space-separated arguments in `command`.
    pub(crate) fn try_kubectl(&self, command: &str) -> Finished {
        finish(Command::new(self.state.join("kubectl")).args(command.split(' ')))
    }

    pub(crate) fn kubectl(&self, command: &str) -> String {
        self.try_kubectl(command).succeeded()
    }

    /// Returns a field of an object, such as `.status.readyReplicas`, or `""` if it is missing.
    pub(crate) fn field(&self, object: &str, path: &str) -> String {
        let command = format!("get {object} --output=jsonpath={{{path}}}");
        self.try_kubectl(&command).stdout
    }

    /// Returns `field` of the status condition `kind` in a node's `NodeDelays` object.
    pub(crate) fn condition(&self, node: &str, kind: &str, field: &str) -> String {
        let path = format!(".status.conditions[?(@.type==\"{kind}\")].{field}");
        self.field(&format!("nodedelays {node}"), &path)
    }

    /// Runs a kubectl command with `objects` as its `-f` file.
    pub(crate) fn kubectl_with_objects(&self, command: &str, objects: impl Display) -> Finished {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        write!(file, "{objects}").unwrap();
        self.try_kubectl(&format!("{command} -f {}", file.path().display()))
    }

    pub(crate) fn apply(&self, objects: impl Display) -> String {
        self.kubectl_with_objects("apply", objects).succeeded()
    }

    /// Returns the Kubernetes release, such as 1.34.
    pub(crate) fn release(&self) -> String {
        let folder = self.programs.file_name().unwrap().to_string_lossy();
        folder.strip_prefix("kubernetes-").unwrap().to_owned()
    }

    /// Installs the named manifest set for the cluster's Kubernetes release, and returns the
    /// manifests.
    pub(crate) fn install(&self, set: &str) -> String {
        let release = self.release();
        let manifests = self
            .longhaul(&format!("manifests --kubernetes {release} {set}"))
            .succeeded();
        self.apply(&manifests);
        manifests
    }

    fn longhaul_command(&self, command: &str) -> Command {
        let mut longhaul = Command::new(program("longhaul"));
        longhaul.env("LONGHAUL_KUBECTL", self.state.join("kubectl"));
        longhaul.env("XDG_STATE_HOME", &self.state);
        longhaul.args(command.split(' '));
        longhaul
    }

    /// Runs `longhaul` against this cluster with the space-separated arguments in `command`.
    pub(crate) fn longhaul(&self, command: &str) -> Finished {
        finish(&mut self.longhaul_command(command))
    }

    /// Starts a `longhaul` command that runs until it is killed.
    pub(crate) fn spawn(&self, command: &str) -> Child {
        let mut longhaul = self.longhaul_command(command);
        longhaul
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn()
            .unwrap()
    }

    /// Runs `longhaul verify --kube` while no other cluster is starting. Retries if the machine was
    /// too busy for a verdict.
    pub(crate) fn verify(&self, options: &str, matrix: &Path) -> Finished {
        let folder = tempfile::tempdir().unwrap();
        let mut round = 1;
        loop {
            let quiet = open_quiet_lock();
            quiet.lock().unwrap();
            let verified = self.longhaul(&format!(
                "verify --kube {options} {} --output {}",
                matrix.display(),
                folder.path().join(round.to_string()).display()
            ));
            let is_undecided = verified.stdout.contains("NOT MEASURED");
            if !is_undecided || round == MAX_VERIFY_ATTEMPTS {
                return verified;
            }
            round += 1;
        }
    }

    /// Returns the exit code and the JSON output of `longhaul measure --kube`.
    pub(crate) fn latencies(&self) -> (Option<i32>, Value) {
        let measured = self.longhaul("measure --kube --json");
        let found = serde_json::from_str(&measured.stdout);
        (measured.code, found.unwrap_or_default())
    }

    /// Returns the path of the network namespace of a node or of the control plane.
    pub(crate) fn namespace(&self, node: &str) -> PathBuf {
        let prefix = fs::read_to_string(self.state.join("prefix")).unwrap();
        PathBuf::from(format!("/run/netns/{}-{node}", prefix.trim()))
    }

    /// Runs a command in the network namespace of a node.
    pub(crate) fn on(&self, node: &str, command: &str) -> Finished {
        let namespace = format!("--net={}", self.namespace(node).display());
        let mut nsenter = Command::new("nsenter");
        finish(nsenter.arg(namespace).args(command.split(' ')))
    }

    /// Returns the median round trip in milliseconds from a node to another node or an address, or
    /// `None` without a reply.
    pub(crate) fn ping(&self, from: &str, to: &str) -> Option<f64> {
        let address = match to.strip_prefix('n') {
            Some(number) => format!("10.77.0.1{number}"),
            None => to.to_owned(),
        };
        let output = self.on(from, &format!("fping -C 3 -p 20 -t 1000 -q {address}"));
        // fping prints a line such as `10.77.0.12 : 20.1 20.2 -` on standard error.
        let mut rounds: Vec<f64> = output
            .stderr
            .split(" : ")
            .nth(1)?
            .split_whitespace()
            .filter_map(|field| field.parse().ok())
            .collect();
        rounds.sort_by(f64::total_cmp);
        rounds.get(rounds.len() / 2).copied()
    }

    pub(crate) fn eventually(&self, what: &str, holds: impl FnMut() -> bool) {
        self.within(120, what, holds);
    }

    pub(crate) fn within(&self, seconds: u64, what: &str, mut holds: impl FnMut() -> bool) {
        let start = Instant::now();
        while !holds() {
            let is_late = start.elapsed() > Duration::from_secs(seconds);
            assert!(
                !is_late,
                "not within {seconds} s: {what}\n{}\n{:?}",
                self.diagnostics(),
                self.latencies()
            );
            std::thread::sleep(Duration::from_millis(200));
        }
        println!("{what}: after {:.1} s", start.elapsed().as_secs_f64());
    }

    /// Describes the cluster's state for a failure message.
    fn diagnostics(&self) -> String {
        let commands = [
            "get pods,nodes --all-namespaces --output=wide",
            "get longhaul --all-namespaces",
            "get reschedulers --all-namespaces --output=jsonpath={.items[*].status}",
            "--namespace longhaul-rescheduler logs --tail=20 deployment/longhaul-rescheduler",
            "get poddelays --all-namespaces --output=jsonpath={.items[*].status}",
            "--namespace longhaul-pods logs --tail=20 --all-containers --selector app.kubernetes.io/name=longhaul-pods",
            "--namespace longhaul logs --tail=20 --all-containers --selector app.kubernetes.io/name=longhaul-refresh",
            "--namespace longhaul logs --tail=20 --all-containers --selector app.kubernetes.io/name=longhaul-agent",
            "--namespace longhaul-testbed logs --tail=20 --all-containers --selector app.kubernetes.io/name=longhaul-testbed",
        ];
        commands
            .map(|command| {
                self.try_kubectl(command)
                    .stdout
                    .lines()
                    .take(30)
                    .collect::<Vec<_>>()
                    .join("\n")
            })
            .join("\n\n")
    }

    /// Returns `true` if any of longhaul's CRDs are installed.
    pub(crate) fn has_kinds(&self) -> bool {
        let kinds = self.kubectl("api-resources --api-group=longhaul.dev --no-headers");
        !kinds.is_empty()
    }

    /// Kills all processes of a node, as a power failure does.
    pub(crate) fn kill_node(&self, number: usize) {
        let process = fs::read_to_string(self.state.join(format!("n{number}.pid"))).unwrap();
        succeed(Command::new("kill").args(["-KILL", process.trim()]));
    }

    /// Kills the API server, which starts again after a second.
    pub(crate) fn kill_api_server(&self) {
        let keys = format!("kube-apiserver .*{}/keys", self.state.display());
        let process = finish(Command::new("pgrep").args(["--full", &keys])).succeeded();
        succeed(Command::new("kill").args(["-KILL", process.trim()]));
    }

    /// Kills the kubelet of a node and deletes the node.
    pub(crate) fn remove_node(&self, number: usize) {
        self.kill_node(number);
        self.kubectl(&format!("delete node n{number}"));
    }

    pub(crate) fn restart_node(&self, number: usize) {
        succeed(Command::new(self.state.join("restart")).arg(number.to_string()));
    }

    /// Waits for the testbed's agent pods on `nodes` nodes.
    pub(crate) fn wait_for_testbed(&self, nodes: usize) {
        self.eventually("every node has a pod of the testbed", || {
            let set = "daemonset longhaul-testbed --namespace=longhaul-testbed";
            self.field(set, ".status.numberReady") == nodes.to_string()
        });
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let _ = Command::new(root().join("tests/scripts/kubernetes/down"))
            .arg(&self.state)
            .status();
    }
}

/// Runs a command that must succeed. Uses no pipes, since its background processes would keep them
/// open.
fn succeed(command: &mut Command) {
    let errors = tempfile::NamedTempFile::new().unwrap();
    let status = command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(errors.reopen().unwrap())
        .status()
        .unwrap();
    assert!(
        status.success(),
        "{command:?}: {}",
        fs::read_to_string(errors.path()).unwrap()
    );
}

/// Builds a `NodeDelays` object.
pub(crate) fn node_delays(node: &str, spec: &Value) -> Value {
    let version = "longhaul.dev/v1alpha1";
    let metadata = json!({"name": node});
    json!({"apiVersion": version, "kind": "NodeDelays", "metadata": metadata, "spec": spec})
}

pub(crate) fn list(objects: impl Iterator<Item = Value>) -> Value {
    json!({"apiVersion": "v1", "kind": "List", "items": objects.collect::<Vec<_>>()})
}

pub(crate) fn file(text: &str) -> tempfile::NamedTempFile {
    let mut file = tempfile::Builder::new().suffix(".csv").tempfile().unwrap();
    file.write_all(text.as_bytes()).unwrap();
    file
}
