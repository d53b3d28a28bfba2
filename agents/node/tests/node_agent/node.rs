//! A test host: a network namespace connected to a peer, inspected with standard tools.

use std::fs;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use longhaul_harness::{Holder, namespaces, programs};

/// The test host's interface to its peer.
pub(crate) const INTERFACE: &str = "eth0";

/// Names of the longhaul processes that a host may run.
pub(crate) const ROLES: [&str; 3] = ["lh-keeper", "lh-worker", "lh-guardian"];

/// A network namespace and its peer at the other end of a veth pair. Each is kept alive by a
/// waiting process.
pub(crate) struct Node {
    far: Holder,
    holder: Holder,
    unprivileged: bool,
    /// Snapshot of the network state before the test.
    before: String,
}

impl Node {
    /// Creates a host without qdiscs. If `unprivileged`, it is in a user namespace.
    pub(crate) fn new(unprivileged: bool) -> Self {
        namespaces::require();
        let root = nix::unistd::Uid::effective().is_root();
        let unprivileged = unprivileged || !root;
        let user: &[&str] = if unprivileged {
            &["--user", "--map-root-user"]
        } else {
            &[]
        };
        let holder = Holder::spawn(programs::command("unshare").args(user));
        let mut node = Self {
            far: Holder::spawn(&mut enter(&holder, unprivileged, &["unshare"])),
            holder,
            unprivileged,
            before: String::new(),
        };
        node.run("ip link set lo up");
        node.run_on_peer("ip link set lo up");
        node.plug_in();
        node.before = node.snapshot();
        node
    }

    /// Creates a host with traffic control state that longhaul does not own: a root qdisc with a
    /// class and a filter, and clsact filters.
    pub(crate) fn with_foreign_state(unprivileged: bool) -> Self {
        let mut node = Self::new(unprivileged);
        node.run("tc qdisc add dev eth0 root handle 1: htb default 0");
        node.run("tc class add dev eth0 parent 1: classid 1:10 htb rate 1gbit");
        node.run("tc filter add dev eth0 parent 1: protocol ip pref 5 u32 match ip dst 10.5.0.0/16 flowid 1:10");
        node.run("tc qdisc add dev eth0 clsact");
        node.run("tc filter add dev eth0 egress protocol ip pref 7 u32 match ip dst 10.88.0.1 action mirred egress redirect dev lo");
        node.run(
            "tc filter add dev eth0 ingress protocol all pref 9 u32 match u32 0 0 at 0 classid 1:1",
        );
        node.before = node.snapshot();
        node
    }

    /// Creates the veth pair that connects the host to its peer.
    pub(crate) fn plug_in(&self) {
        self.run(&format!(
            "ip link add eth0 type veth peer name eth0 netns {} && ip address add 10.9.0.1/24 dev eth0 && ip link set eth0 up",
            self.far.id()
        ));
        self.run_on_peer("ip address add 10.9.0.2/24 dev eth0 && ip link set eth0 up");
        eventually("the cable is plugged in", || {
            self.run("ip -o link show eth0").contains("state UP")
        });
    }

    pub(crate) fn enter(&self, args: &[&str]) -> Command {
        enter(&self.holder, self.unprivileged, args)
    }

    /// Builds a command that runs the agent in the host's namespace.
    pub(crate) fn agent(&self, args: &[&str]) -> Command {
        self.enter(&[&[env!("CARGO_BIN_EXE_longhaul-agent")], args].concat())
    }

    /// Runs a shell command in the host's namespace, asserts success and returns its output.
    pub(crate) fn run(&self, line: &str) -> String {
        succeed(line, &mut self.enter(&["sh", "-c", line]))
    }

    pub(crate) fn run_on_peer(&self, line: &str) -> String {
        let net = format!("--net={}", self.far.path());
        succeed(line, &mut self.enter(&["nsenter", &net, "sh", "-c", line]))
    }

    /// Returns all links, qdiscs, classes and filters, without counters.
    pub(crate) fn snapshot(&self) -> String {
        let shown = self.run(
            "ip -j link show; tc -j qdisc show; tc -j class show dev eth0; tc -j filter show dev eth0 egress; \
             tc -j filter show dev eth0 ingress; tc -j filter show dev eth0 root",
        );
        without_counter(&shown)
    }

    /// Returns the traffic control state of the interface that does not belong to longhaul, and so
    /// must not change. longhaul's filters are recognised by their `pref` value.
    pub(crate) fn foreign_state(&self) -> String {
        let shown = self.run(
            "tc -j qdisc show dev eth0; tc -j class show dev eth0; tc filter show dev eth0 egress pref 7; \
             tc -j filter show dev eth0 ingress; tc -j filter show dev eth0 root",
        );
        without_counter(&shown)
    }

    /// Returns the round trip to the peer in milliseconds, or `None` without a reply.
    pub(crate) fn ping(&self) -> Option<f64> {
        let printed = self
            .enter(&["ping", "-n", "-c", "1", "-W", "5", "10.9.0.2"])
            .output()
            .unwrap();
        let text = String::from_utf8_lossy(&printed.stdout).into_owned();
        text.split_once("time=")
            .and_then(|(_, rest)| rest.split(' ').next()?.parse().ok())
    }

    /// Returns the processes named `name` in the host's namespace.
    pub(crate) fn processes(&self, name: &str) -> Vec<i32> {
        let own = fs::read_link(self.holder.path()).unwrap();
        let pids = fs::read_dir("/proc")
            .unwrap()
            .flatten()
            .filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        pids.filter(|pid: &i32| {
            let named = fs::read_to_string(format!("/proc/{pid}/comm"))
                .is_ok_and(|comm| comm.trim() == name);
            // A zombie no longer has a namespace.
            named && fs::read_link(format!("/proc/{pid}/ns/net")).is_ok_and(|net| net == own)
        })
        .collect()
    }

    /// Waits until exactly one process is named `name`, and returns its PID.
    pub(crate) fn process(&self, name: &str) -> i32 {
        eventually(&format!("one {name}"), || self.processes(name).len() == 1);
        self.processes(name)[0]
    }

    /// Waits until no longhaul process is left, then asserts that the network state is as before.
    pub(crate) fn assert_clear(&self) {
        eventually("no longhaul process", || {
            ROLES.iter().all(|role| self.processes(role).is_empty())
        });
        assert_eq!(self.snapshot(), self.before);
    }
}

/// Builds a command that runs `args` in the namespaces of the process `holder`.
fn enter(holder: &Holder, unprivileged: bool, args: &[&str]) -> Command {
    let mut command = programs::command("nsenter");
    command.args(["--target", &holder.id().to_string(), "--net"]);
    if unprivileged {
        command.args(["--user", "--preserve-credentials"]);
    }
    command.arg("--").args(args);
    command
}

/// Removes the counter that tc prints among the options of an HTB qdisc.
fn without_counter(shown: &str) -> String {
    shown
        .split("\"direct_packets_stat\":")
        .enumerate()
        .map(|(index, part)| match index {
            0 => part,
            _ => part.trim_start_matches(|digit: char| digit.is_ascii_digit()),
        })
        .collect()
}

fn succeed(line: &str, command: &mut Command) -> String {
    let output = command.stdin(Stdio::null()).output().unwrap();
    assert!(output.status.success(), "{line}: {}", describe(&output));
    String::from_utf8(output.stdout).unwrap()
}

/// Formats a program's exit status and output for an assertion message.
pub(crate) fn describe(output: &Output) -> String {
    format!(
        "{}\n--- stdout\n{}\n--- stderr\n{}",
        output.status,
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    )
}

/// Waits until `condition` holds; fails after twenty seconds.
#[track_caller]
pub(crate) fn eventually(what: &str, condition: impl FnMut() -> bool) {
    longhaul_harness::wait_within(Duration::from_secs(20), what, condition);
}
