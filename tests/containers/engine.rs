//! A mock container engine: processes in bridged network namespaces, and a `docker` script.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};

use longhaul_harness::scheduling::{assert_line_class, line_policy};
use longhaul_harness::{Holder, executable};
use nix::sys::signal::{Signal, kill};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{left_behind, wait_until};

/// A script that mimics the `docker` commands that longhaul uses. The project counts as running
/// while the file `up` exists.
const DOCKER: &str = r#"#!/bin/sh
cd "${0%/*}/containers" || exit 1
case "$1 $2" in
"container inspect")
    while [ -e ../busy ]; do sleep 0.01; done
    shift 2; separator='['; code=0
    for name; do
        if [ -e "$name" ]; then printf '%s' "$separator"; cat "$name"; separator=,
        else echo "Error response from daemon: No such container: $name" >&2; code=1; fi
    done
    if [ "$separator" = '[' ]; then echo '[]'; else echo ']'; fi
    exit $code;;
"ps --quiet") [ ! -e ../up ] || grep -ls '"Running":true' * || true;;
"ps --all") [ ! -e ../up ] || ls;;
compose\ *)
    for word; do
        case "$word" in config) cat ../compose.yaml;; up) echo up; touch ../up;; down) rm ../up;; esac
    done;;
"info --format") echo '28.0.0 [name=seccomp]';;
"rm --force") ;;
"events --since")
    [ -e ../streams ] || exit 1
    echo "$3" >> ../streams
    case "$3" in noon) echo '{"timeNano":7000000001}';; 7.*) exec sleep 1000;; *) echo '{"Time":"noon"}';; esac;;
"logs --tail") echo 'last words';;
*) echo "unknown: $*" >&2; exit 1;;
esac
"#;

struct Container {
    process: Holder,
    address: String,
    interfaces: Vec<String>,
}

pub(super) struct Engine {
    folder: TempDir,
    containers: BTreeMap<String, Container>,
    count: usize,
    /// Every network namespace that this test has used; the first is the test's own.
    namespaces: Vec<String>,
}

fn ip(args: &str) {
    let status = Command::new("ip").args(args.split(' ')).status().unwrap();
    assert!(status.success(), "ip {args}");
}

/// Returns the name of the network and bridge for `address`. There is no route between the two
/// networks.
fn network_of(address: &str) -> &'static str {
    if address.starts_with("10.77.") {
        "br0"
    } else {
        "br1"
    }
}

impl Engine {
    /// Creates the engine. Must be called inside the test's own namespaces.
    pub(super) fn new() -> Self {
        ip("link add br0 type bridge");
        ip("address add 10.77.0.1/24 dev br0");
        ip("link set br0 up");
        ip("link add br1 type bridge");
        ip("link set br1 up");
        ip("link set lo up");
        let folder = tempfile::Builder::new().prefix("lh").tempdir().unwrap();
        fs::create_dir(folder.path().join("containers")).unwrap();
        let engine = Self {
            folder,
            containers: BTreeMap::new(),
            count: 0,
            namespaces: vec![
                fs::read_link("/proc/self/ns/net")
                    .unwrap()
                    .to_string_lossy()
                    .into(),
            ],
        };
        engine.script("docker", DOCKER);
        for name in ["podman", "nerdctl"] {
            engine.script(name, "#!/bin/sh\necho 'it does not run' >&2\nexit 1\n");
        }
        engine.write("up", "");
        engine
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(super) fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    pub(super) fn script(&self, name: &str, text: &str) {
        executable::write(self.path(name), text);
    }

    /// Starts a container with this address and these labels, replacing any of the same name.
    pub(super) fn start(&mut self, name: &str, address: &str, labels: &[(&str, &str)]) {
        self.stop(name);
        let process = Holder::network();
        let pid = process.id();
        let namespace = fs::read_link(process.path()).unwrap();
        self.namespaces.push(namespace.to_string_lossy().into());
        self.containers.insert(
            name.to_owned(),
            Container {
                process,
                address: String::new(),
                interfaces: Vec::new(),
            },
        );
        self.run_in(name, "ip link set lo up");
        self.connect(name, "eth0", address);
        let labels: BTreeMap<&str, &str> = labels.iter().copied().collect();
        let inspection = json!({
            "Id": format!("{:064}", self.count), "Name": format!("/{name}"),
            "State": {"Status": "running", "Running": true, "Pid": pid},
            "Config": {"Labels": labels},
            "NetworkSettings": {"Networks": {network_of(address): {"IPAddress": address, "GlobalIPv6Address": ""}}},
        });
        self.describe(name, &inspection);
    }

    fn connect(&mut self, name: &str, interface: &str, address: &str) {
        let container = self.containers.get_mut(name).unwrap();
        address.clone_into(&mut container.address);
        container.interfaces.push(interface.to_owned());
        let pid = container.process.id();
        self.count += 1;
        let near = format!("v{}", self.count);
        ip(&format!(
            "link add {near} type veth peer name {interface} netns {pid}"
        ));
        ip(&format!(
            "link set {near} master {} up",
            network_of(address)
        ));
        self.run_in(
            name,
            &format!("ip address add {address}/24 dev {interface}"),
        );
        self.run_in(name, &format!("ip link set {interface} up"));
    }

    fn describe(&self, name: &str, inspection: &Value) {
        self.write("new", &inspection.to_string());
        fs::rename(self.path("new"), self.path("containers").join(name)).unwrap();
    }

    fn described(&self, name: &str) -> Value {
        serde_json::from_slice(&fs::read(self.path("containers").join(name)).unwrap()).unwrap()
    }

    /// Disconnects a container and reconnects it under a new interface name, as Docker does.
    pub(super) fn reconnect(&mut self, name: &str, address: &str) {
        self.leave(name, "eth0", address);
        self.join(name, "eth1", address);
    }

    /// Connects a container to the network of this address.
    pub(super) fn join(&mut self, name: &str, interface: &str, address: &str) {
        let mut inspection = self.described(name);
        inspection["NetworkSettings"]["Networks"][network_of(address)] =
            json!({"IPAddress": address});
        // A real engine blocks queries about a container while changing it.
        self.write("busy", "");
        self.connect(name, interface, address);
        self.describe(name, &inspection);
        fs::remove_file(self.path("busy")).unwrap();
    }

    /// Disconnects a container from the network of this address.
    pub(super) fn leave(&mut self, name: &str, interface: &str, address: &str) {
        let mut inspection = self.described(name);
        let networks = inspection["NetworkSettings"]["Networks"].as_object_mut();
        networks.unwrap().remove(network_of(address));
        self.describe(name, &inspection);
        self.run_in(name, &format!("ip link delete {interface}"));
        let container = self.containers.get_mut(name).unwrap();
        container.interfaces.retain(|known| known != interface);
    }

    /// Makes the engine report the PID of `other` for the container `name`.
    pub(super) fn misreport_pid(&self, name: &str, other: &str) {
        let mut inspection = self.described(name);
        inspection["State"]["Pid"] = json!(self.containers[other].process.id());
        self.describe(name, &inspection);
    }

    /// Makes a container exit with `code`; the engine still lists it.
    pub(super) fn exit(&mut self, name: &str, code: i32) {
        let mut inspection = self.described(name);
        self.stop(name);
        inspection["State"] =
            json!({"Status": "exited", "Running": false, "Pid": 0, "ExitCode": code});
        self.describe(name, &inspection);
    }

    /// Removes a container as its engine does: first the process, then the interface.
    pub(super) fn stop(&mut self, name: &str) {
        let Some(container) = self.containers.remove(name) else {
            return;
        };
        let _ = fs::remove_file(self.path("containers").join(name));
        let namespace = File::open(container.process.path()).unwrap();
        drop(container.process);
        let network = format!(
            "--net=/proc/{}/fd/{}",
            std::process::id(),
            namespace.as_raw_fd()
        );
        for interface in &container.interfaces {
            let delete = [&network, "ip", "link", "delete", interface];
            let deleted = Command::new("nsenter").args(delete).status().unwrap();
            assert!(deleted.success());
        }
    }

    /// Kills all processes of longhaul in the containers at once, so that none can clean up after
    /// another.
    pub(super) fn kill_agents(&self) {
        let all = left_behind(&self.namespaces[1..]);
        for signal in [Signal::SIGSTOP, Signal::SIGKILL] {
            for (pid, _) in &all {
                let _ = kill(*pid, signal);
            }
        }
        wait_until("the agents are gone", || {
            left_behind(&self.namespaces[1..]).is_empty()
        });
    }

    /// Asserts that the agents' delay lines run in real time if this test may. With netem there
    /// are none.
    pub(super) fn assert_line_classes(&self) {
        for (pid, _) in left_behind(&self.namespaces[1..]) {
            if line_policy(pid.as_raw()).is_some() {
                assert_line_class(pid.as_raw(), Command::new("chrt"));
            }
        }
    }

    /// Kills the agents' worker processes, which their daemons then replace.
    pub(super) fn kill_workers(&self) {
        let mut workers = left_behind(&self.namespaces[1..]);
        workers.retain(|(_, name)| name == "lh-worker");
        assert_ne!(workers, []);
        for (pid, _) in workers {
            kill(pid, Signal::SIGKILL).unwrap();
        }
    }

    /// Kills the background process that maintains this test's detached delays.
    pub(super) fn kill_follower(&self) {
        kill(self.follower().unwrap(), Signal::SIGKILL).unwrap();
        wait_until("the follower is gone", || self.follower().is_none());
    }

    fn follower(&self) -> Option<nix::unistd::Pid> {
        left_behind(&self.namespaces)
            .into_iter()
            .find(|(_, name)| name == "lh-follower")
            .map(|(pid, _)| pid)
    }

    pub(super) fn address(&self, name: &str) -> &str {
        &self.containers[name].address
    }

    pub(super) fn command_in(&self, name: &str, command: &str) -> Command {
        let pid = self.containers[name].process.id();
        let mut nsenter = Command::new("nsenter");
        nsenter
            .arg(format!("--net=/proc/{pid}/ns/net"))
            .args(command.split(' '));
        nsenter
    }

    pub(super) fn run_in(&self, name: &str, command: &str) -> String {
        let output = self.command_in(name, command).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    }

    /// Returns the shortest round trip between two containers, in milliseconds.
    pub(super) fn ping_ms(&self, from: &str, to: &str) -> f64 {
        self.ping_address_ms(from, &self.containers[to].address)
    }

    pub(super) fn ping_address_ms(&self, from: &str, address: &str) -> f64 {
        let output = self.run_in(from, &format!("ping -n -c 3 -i 0.01 -W 2 {address}"));
        output
            .lines()
            .filter_map(|line| line.split_once("time=")?.1.split(' ').next()?.parse().ok())
            .fold(f64::INFINITY, f64::min)
    }

    /// Returns a command that runs longhaul in the test's folder.
    pub(super) fn longhaul(&self, arguments: &[&str]) -> Command {
        let path = std::env::var("PATH").unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_longhaul"));
        command
            .args(arguments)
            .current_dir(self.folder.path())
            .env("PATH", format!("{}:{path}", self.folder.path().display()))
            .env("LONGHAUL_RUNTIME_DIR", self.path("run"))
            .env_remove("COMPOSE_PROJECT_NAME")
            .stdin(Stdio::null());
        command
    }

    pub(super) fn run(&self, arguments: &[&str]) -> Output {
        self.longhaul(arguments).output().unwrap()
    }

    /// Starts longhaul, with its standard output in the file `out` and its standard error in `err`.
    pub(super) fn begin(&self, arguments: &[&str]) -> Child {
        let mut command = self.longhaul(arguments);
        command
            .stdout(File::create(self.path("out")).unwrap())
            .stderr(File::create(self.path("err")).unwrap());
        command.spawn().unwrap()
    }

    /// Waits until `file` contains `part`.
    pub(super) fn wait_for_output(&self, file: &str, part: &str) {
        wait_until(&format!("`{part}` in `{file}`"), || {
            fs::read_to_string(self.path(file)).unwrap().contains(part)
        });
    }

    /// Waits until no process of longhaul is left.
    pub(super) fn assert_clean(&self) {
        wait_until("all processes of longhaul end", || {
            left_behind(&self.namespaces).is_empty()
        });
    }
}
