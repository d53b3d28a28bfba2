//! Tests the upgrade from the program of the last release.
//!
//! Its build takes minutes, so `cargo test` skips this. Run it with `cargo test --test released`.
#![allow(clippy::unwrap_used)]

#[path = "../../support/bridged_nodes.rs"]
mod bridged_nodes;
#[allow(dead_code)]
#[path = "../../hosts/fixture.rs"]
mod fixture;
#[path = "../../support/released_program.rs"]
mod released_program;

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use longhaul_harness::manual::assert_shown;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::bridged_nodes::v4;
use crate::fixture::{Fixture, by_v4, in_own_namespaces};
use crate::released_program::released;

const CURRENT: &str = env!("CARGO_BIN_EXE_longhaul");

/// Three hosts with two networks each, on which the released program is installed.
struct Site {
    fixture: Fixture,
    hosts: &'static str,
}

impl Site {
    fn new(agent: &Path, hosts: &'static str) -> Self {
        let fixture = Fixture::with_separate_kernels(3);
        for host in 0..3 {
            let installed = fixture.path(&format!("h{host}/bin/longhaul-agent"));
            fs::remove_file(&installed).unwrap();
            symlink(agent, installed).unwrap();
            fixture.on(host, "ip link add eth1 link eth0 type macvlan mode bridge");
            fixture.on(
                host,
                &format!("ip address add 10.10.0.{}/24 dev eth1", host + 1),
            );
            fixture.on(host, "ip link set eth1 up");
        }
        // The delay outlasts each step of the upgrade, so packets are queued during all of them.
        fixture.write("net.csv", "0,100,10\n100,0,10\n10,10,0\n");
        Self { fixture, hosts }
    }

    /// Runs `program`, asserts its exit code, and returns all that it printed.
    fn run(&self, program: &Path, line: &str, code: i32) -> String {
        let fixture = &self.fixture;
        let ssh = format!(
            "LONGHAUL_SSH=ssh -F {}",
            fixture.path("ssh_config").display()
        );
        let mut arguments = vec![ssh.as_str(), program.to_str().unwrap()];
        arguments.extend(line.split(' ').chain(["--hosts", self.hosts]));
        let output = fixture.run_program(Path::new("env"), 3, &arguments);
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}\n{printed}");
        printed
    }

    fn status(&self, program: &Path) -> Value {
        self.run(program, "status --json=status.json", 0);
        let text = fs::read_to_string(self.fixture.path("status.json")).unwrap();
        text.parse().unwrap()
    }

    /// Asserts that host 1 gets every reply from `addresses` after at least 200 ms, from before
    /// `work` until after it.
    fn assert_undisturbed(&self, addresses: &[String], work: impl FnOnce()) {
        let pings = addresses.iter().map(|address| {
            let log = self.fixture.path(&format!("ping-{address}"));
            let mut ping = self.fixture.command_on(1, "ping");
            ping.args(["-n", "-i", "0.01", "-w", "600", address]);
            let child = ping.stdout(fs::File::create(&log).unwrap()).spawn();
            (fixture::Running(child.unwrap()), log)
        });
        let pings: Vec<_> = pings.collect();
        let await_replies = || {
            for (_, log) in &pings {
                let wanted = replies(log).len() + 50;
                longhaul_harness::wait_until("replies arrive", || replies(log).len() >= wanted);
            }
        };

        await_replies();
        work();
        await_replies();

        for (ping, log) in pings {
            kill(Pid::from_raw(ping.0.id().cast_signed()), Signal::SIGINT).unwrap();
            let mut replies = replies(&log);
            assert_eq!(replies.iter().find(|(_, ms)| *ms < 200.0), None);
            // The last replies may have overtaken earlier ones.
            replies.sort_by_key(|(sequence, _)| *sequence);
            replies.truncate(replies.len() - 25);
            let gap = (1..)
                .zip(&replies)
                .find(|(expected, (sequence, _))| expected != sequence);
            assert_eq!(gap, None, "{}", log.display());
        }
    }
}

/// Returns the sequence number and the round trip in milliseconds of each reply in a log of ping.
fn replies(log: &Path) -> Vec<(u32, f64)> {
    let reply = |line: &str| {
        let field = |name| Some(line.split_once(name)?.1.split_once(' ')?.0);
        Some((
            field("icmp_seq=")?.parse().ok()?,
            field("time=")?.parse().ok()?,
        ))
    };
    fs::read_to_string(log)
        .unwrap()
        .lines()
        .filter_map(reply)
        .collect()
}

#[test]
fn cron_line_takes_over_the_hosts_of_an_inventory() {
    assert_takeover("edge.yaml", &[by_v4(0)]);
}

#[test]
fn cron_line_takes_over_all_networks_of_a_list() {
    let addresses = [by_v4(0), "10.10.0.1".to_owned()];
    assert_takeover("n1=10.9.0.1,n2=10.9.0.2,n3=10.9.0.3", &addresses);
}

/// Upgrades `hosts` while the second one pings these `addresses` of the first.
fn assert_takeover(hosts: &'static str, addresses: &[String]) {
    // The build may need the network, which the namespaces lack.
    let old = &released();
    let new = Path::new(CURRENT);
    in_own_namespaces(|| {
        let site = Site::new(old, hosts);
        let fixture = &site.fixture;
        fixture.inventory("edge.yaml", by_v4, |host| {
            format!("addresses: [{}]", v4(host))
        });
        let untouched = fixture.network_state(0);
        let cron = "apply net.csv --for 1h --refresh";
        site.run(old, cron, 0);
        site.run(old, "set n1 n2 --jitter 1us --keep-order true", 0);
        site.run(old, "partition n3 --for 30m", 0);
        let before = site.status(old);
        let keepers = fixture.processes(0);

        for (line, code) in [
            ("status", 1),
            ("doctor", 1),
            ("apply net.csv --dry-run", 2),
            ("apply net.csv --for 1h --refresh --push=no", 1),
        ] {
            let printed = site.run(new, line, code);
            assert!(
                printed.contains("upgrade it with `longhaul status"),
                "{printed}"
            );
            assert_eq!(fixture.processes(0), keepers, "{line}");
        }

        site.assert_undisturbed(addresses, || {
            let printed = site.run(new, cron, 0);
            assert_eq!(
                printed.matches("upgraded the agent").count(),
                1,
                "{printed}"
            );
            // The hosts are back from the refresh that was not allowed to upgrade them.
            let (back, rest) = printed.split_at(printed.find("note: ").unwrap());
            assert_eq!(back.matches("back: ").count(), 3, "{printed}");
            assert_shown("docs/reference/hosts.md", "longhaul apply", rest);
        });

        assert!(
            fixture
                .processes(0)
                .iter()
                .all(|new| !keepers.contains(new))
        );
        let after = site.status(new);
        for field in [
            "/rules",
            "/partitions",
            "/nodes/n1/paths/0/does",
            "/nodes/n1/paths/1/does",
        ] {
            assert_eq!(
                after.pointer(field).unwrap(),
                before.pointer(field).unwrap(),
                "{field}"
            );
        }
        assert_eq!(site.run(new, cron, 0), "");
        let printed = site.run(old, "status", 1);
        assert!(printed.contains("use the same version"), "{printed}");
        site.run(new, "clear", 0);
        assert_eq!(fixture.network_state(0), untouched);
    });
}

#[test]
fn released_lab_is_listed_and_stopped() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("net.csv"), "0,10\n10,0\n").unwrap();
    let run = |program: &Path, line: &str| {
        let output = Command::new(program)
            .args(line.split(' '))
            .current_dir(&folder)
            .env("LONGHAUL_RUNTIME_DIR", folder.path().join("run"))
            .output()
            .unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        (output.status.code().unwrap(), printed)
    };

    let (old, new) = (released(), PathBuf::from(CURRENT));
    for (starter, user) in [(&old, &new), (&new, &old)] {
        assert_eq!(run(starter, "lab up net.csv --name left --detach").0, 0);
        let [list, apply, down] =
            ["lab list", "apply net.csv", "lab down"].map(|line| run(user, line));

        assert!(list.0 == 0 && list.1.contains("left"), "{list:?}");
        assert!(
            apply.0 == 2 && apply.1.contains("`longhaul lab down left`"),
            "{apply:?}"
        );
        assert_eq!(down, (0, "lab `left` is down\n".to_owned()));
    }
}

/// It would run the missing trials by the rules of 0.5.0.
#[test]
fn released_program_cannot_resume_a_current_run() {
    let folder = tempfile::tempdir().unwrap();
    let plan = longhaul_harness::fixtures::folder("0.8.0").join("files/plan.yaml");
    let run = |program: &Path, option: &str| {
        let mut command = Command::new(program);
        command.arg("run").arg(&plan).args(["--output=run", option]);
        command.current_dir(&folder).output().unwrap().status.code()
    };

    assert_eq!(run(Path::new(CURRENT), "--trial=p0-t0-r0-s0"), Some(0));
    assert_eq!(run(&released(), "--resume"), Some(2));
    let trials = fs::read_dir(folder.path().join("run/trials")).unwrap();
    assert_eq!(trials.count(), 1);
}
