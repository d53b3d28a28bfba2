//! The life cycle of a lab: up, exec, apply, status, measure, clear, down.

use std::fs;
use std::os::unix::net::{UnixListener, UnixStream};

use longhaul_harness::namespaces::run_on_private_host;
use longhaul_harness::{accuracy, skip_without_namespaces};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use super::host::{Host, assert_no_process, eventually, processes_of};
use super::ping::assert_round_trip;
use super::user::{User, describe};

/// Three nodes. The path n1→n3 has a long delay, and n3→n2 has none.
const MATRIX: &str = "0,100,200\n50,0,150\n250,0,0\n";

/// Returns the round-trip times that `ping` reports, in milliseconds.
fn ping(user: &User, from: &str, to: &str, family: &str) -> Vec<f64> {
    let printed = user.succeed(&[
        "lab", "exec", from, "--", "ping", family, "-c", "3", "-i", "0.2", to,
    ]);
    printed
        .lines()
        .filter_map(|line| line.split_once("time=")?.1.split(' ').next()?.parse().ok())
        .collect()
}

#[test]
fn lab_leaves_host_unchanged() {
    run_on_private_host(|| {
        for user in User::all() {
            let before = Host::look();
            user.write("net.csv", MATRIX);
            let printed = user.succeed(&["lab", "up", "net.csv", "--detach"]);
            assert!(
                printed.starts_with("lab `net` is up: 3 nodes\n"),
                "{printed}"
            );
            assert!(user.succeed(&["lab", "list"]).contains("net.csv"));
            assert_round_trip(&user, ("n1", "n2"), 150.0);
            assert_round_trip(&user, ("n1", "n3"), 450.0);
            assert_round_trip(&user, ("n2", "n3"), 150.0);
            let inside = user.succeed(&["lab", "exec", "n1", "--", "ip", "-o", "link", "show"]);
            assert!(
                inside.contains("eth0@") && !inside.contains("docker"),
                "{inside}"
            );
            assert_eq!(
                user.run(&["lab", "exec", "n1", "--", "sh", "-c", "exit 7"])
                    .status
                    .code(),
                Some(7)
            );
            before.assert_unchanged(&user);
            user.succeed(&["lab", "down"]);
            assert_eq!(user.succeed(&["lab", "list"]), "no lab is running\n");
            before.assert_unchanged(&user);
            assert_no_process(user.folder());
        }
    });
}

#[test]
fn delays_are_applied_changed_and_cleared() {
    skip_without_namespaces!();
    for user in User::all() {
        user.write("net.csv", MATRIX);
        user.write(
            "turned.csv",
            ",n3,n1,n2\nn3,0,250,0\nn1,200,0,100\nn2,150,50,0\n",
        );
        user.write("other.csv", "0,25,25\n25,0,25\n25,25,0\n");
        user.write("named.csv", ",a,b,c\na,0,5,5\nb,5,0,5\nc,5,5,0\n");
        user.succeed(&["lab", "up", "net.csv", "--detach"]);
        let again = user.succeed(&["apply", "net.csv"]);
        assert!(again.ends_with("; nothing had to change\n"), "{again}");
        let measured = user.succeed(&[
            "measure",
            "--tolerance",
            accuracy::tolerance(),
            "--csv",
            "measured.csv",
            "--json",
            "measured.json",
        ]);
        assert!(measured.contains("PASS"), "{measured}");
        user.succeed(&["matrix", "check", "measured.csv"]);
        user.succeed(&["apply", "other.csv"]);
        assert_round_trip(&user, ("n1", "n3"), 50.0);
        assert_eq!(differences(&user), 0);
        user.succeed(&[
            "lab", "exec", "n2", "--", "ip", "link", "set", "eth0", "down",
        ]);
        let down = user.run(&["status"]);
        let printed = String::from_utf8_lossy(&down.stdout);
        assert!(
            down.status.code() == Some(1) && printed.contains("eth0 is down; bring it up"),
            "{printed}"
        );
        user.succeed(&["lab", "exec", "n2", "--", "ip", "link", "set", "eth0", "up"]);
        assert_eq!(differences(&user), 0);
        let refused = user.fail(&["apply", "named.csv"], 2);
        assert!(
            refused.contains("named.csv does not list the node `n1` of lab `net`; use the same"),
            "{refused}"
        );
        user.succeed(&["clear"]);
        let times = ping(&user, "n1", "n3", "-4");
        assert!(
            times.iter().any(|time| *time < 45.0),
            "after clear: {times:?}"
        );
        let leftover = user.succeed(&["lab", "exec", "n1", "--", "tc", "qdisc", "show"]);
        assert!(
            !leftover.contains("clsact") && !leftover.contains("lh0"),
            "{leftover}"
        );
        user.succeed(&["lab", "down", "net"]);
    }
}

fn differences(user: &User) -> usize {
    let status: Value = serde_json::from_str(&user.succeed(&["status", "--json"])).unwrap();
    let nodes = status["nodes"].as_object().unwrap();
    assert_eq!(nodes.len(), 3);
    nodes
        .values()
        .map(|node| node["differences"].as_array().unwrap().len())
        .sum()
}

#[test]
fn lab_can_be_stopped_after_its_processes_were_paused() {
    skip_without_namespaces!();
    let user = User::all().pop().unwrap();
    user.write("net.csv", MATRIX);
    user.succeed(&["lab", "up", "net.csv", "--detach"]);
    let stat = |pid: Pid| fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    let processes = processes_of(user.folder()).into_iter().map(Pid::from_raw);
    let processes: Vec<Pid> = processes.collect();
    for &pid in &processes {
        let _ = kill(pid, Signal::SIGSTOP);
        eventually("the process is paused", || {
            let state = stat(pid);
            !state.contains(") S ") && !state.contains(") R ")
        });
        let _ = kill(pid, Signal::SIGCONT);
    }
    user.succeed(&["status"]);
    let is_outermost = |pid: &Pid| {
        let is_parent = |other: &Pid| stat(*pid).split(' ').nth(3) == Some(&other.to_string());
        !processes.iter().any(is_parent)
    };
    for pid in processes.iter().copied().filter(is_outermost) {
        let _ = kill(pid, Signal::SIGTERM);
    }
    eventually("no process", || processes_of(user.folder()).is_empty());
}

#[test]
fn reports_duplicate_and_unknown_names() {
    skip_without_namespaces!();
    for user in User::all() {
        user.write("net.csv", MATRIX);
        user.succeed(&["lab", "up", "net.csv", "--detach"]);
        let taken = user.fail(&["lab", "up", "net.csv", "--detach"], 2);
        assert!(
            taken.contains("a lab named `net` is already running"),
            "{taken}"
        );
        let unknown = user.fail(&["lab", "exec", "n9", "--", "true"], 2);
        assert!(
            unknown.contains("lab `net` has no node `n9`; its nodes are n1, n2, n3"),
            "{unknown}"
        );
        let missing = user.fail(&["lab", "exec", "n1", "--", "no-such-program"], 127);
        assert!(
            missing.contains("cannot run `no-such-program` on node n1: No such file")
                && missing.contains("install it"),
            "{missing}"
        );
        let other = user.fail(&["status", "--name", "x"], 2);
        assert!(
            other.contains("no lab named `x` is running; running: net"),
            "{other}"
        );
        user.succeed(&["lab", "down", "--all"]);
        let none = user.fail(&["status"], 2);
        assert!(none.contains("no lab is running"), "{none}");
        let bad = user.fail(&["lab", "up", "net.csv", "--name", "../x"], 2);
        assert!(bad.contains("invalid lab name `../x`"), "{bad}");
    }
}

#[test]
fn unreachable_lab_is_reported_and_does_not_affect_other_labs() {
    skip_without_namespaces!();
    let user = User::all().into_iter().find(|user| !user.is_other());
    let user = user.unwrap();
    user.write("net.csv", MATRIX);
    for name in ["a", "b"] {
        user.succeed(&["lab", "up", "net.csv", "--name", name, "--detach"]);
    }

    // Replace the socket of the first lab, which keeps its lock.
    let [control, original, substitute] =
        ["run/a/control", "original", "substitute"].map(|path| user.folder().join(path));
    let listener = UnixListener::bind(&substitute).unwrap();
    fs::hard_link(&control, &original).unwrap();
    fs::rename(&substitute, &control).unwrap();

    // The substitute closes its first connection without an answer, and refuses later ones.
    let server = std::thread::spawn(move || drop(listener.accept().unwrap()));
    let list = user.run(&["lab", "list", "--json"]);
    let warning = String::from_utf8_lossy(&list.stderr);
    assert!(warning.contains("lab `a` is not listed"), "{warning}");
    let list: Value = serde_json::from_slice(&list.stdout).unwrap();
    assert_eq!(list["labs"][0]["name"], "b");
    server.join().unwrap();

    eventually("the substitute refuses connections", || {
        UnixStream::connect(&control).is_err()
    });
    let refusal = user.fail(&["status", "--name", "a"], 2);
    assert!(
        refusal.contains("lab `a` is starting or stopping"),
        "{refusal}"
    );

    let down = user.run(&["lab", "down", "--all"]);
    let printed = describe(&down);
    assert_eq!(down.status.code(), Some(2), "{printed}");
    assert!(printed.contains("cannot stop lab `a`"), "{printed}");
    assert!(printed.contains("lab `b` is down"), "{printed}");

    fs::rename(&original, &control).unwrap();
    user.succeed(&["lab", "down", "a"]);
    eventually("no process", || processes_of(user.folder()).is_empty());
}

fn root_qdisc(user: &User) -> String {
    user.succeed(&[
        "lab", "exec", "n1", "--", "tc", "qdisc", "show", "dev", "eth0", "root",
    ])
    .trim()
    .to_owned()
}

#[test]
fn root_qdisc_is_untouched() {
    skip_without_namespaces!();
    for user in User::all() {
        user.write("net.csv", MATRIX);
        user.succeed(&["lab", "up", "net.csv", "--detach"]);
        let applied = root_qdisc(&user);
        user.succeed(&["clear"]);
        assert_eq!(root_qdisc(&user), applied, "as {}", user.name());
        user.succeed(&["lab", "down"]);
    }
}
