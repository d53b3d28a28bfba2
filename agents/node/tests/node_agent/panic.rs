//! Tests that `longhaul-agent panic` removes all longhaul state, even if it is incomplete or its
//! processes hang.

use longhaul_harness::skip_without_namespaces;
use nix::sys::signal::Signal;
use serde_json::json;

use super::node::{Node, ROLES, describe, eventually};
use super::session::{Session, lease, send};

const NOTHING: &str = "no longhaul state is left in this network namespace\n";

fn panic(node: &Node, args: &[&str], code: i32) -> String {
    let output = node.agent(&[&["panic"], args].concat()).output().unwrap();
    assert_eq!(output.status.code(), Some(code), "{}", describe(&output));
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn stops_keeper_and_removes_state() {
    skip_without_namespaces!();
    let node = Node::with_foreign_state(true);
    assert_eq!(panic(&node, &[], 0), NOTHING);
    let session = Session::delaying(&node, lease(10000), 3);
    let keeper = node.process("lh-keeper");
    let during = node.snapshot();
    let dry_run = panic(&node, &["--dry-run"], 0);
    let held = format!("the agent daemon for eth0 (process {keeper}, testbed `test` of user ");
    assert!(
        dry_run.starts_with(&format!("would stop: {held}")),
        "{dry_run}"
    );
    let removes = "would remove: IPv4 filters of eth0\nwould remove: lh0\n";
    assert!(dry_run.ends_with(removes), "{dry_run}");
    assert_eq!(node.snapshot(), during, "a dry run changes nothing");
    let output = panic(&node, &[], 0);
    assert!(output.starts_with(&format!("stopped: {held}")), "{output}");
    assert!(output.ends_with(NOTHING), "{output}");
    node.assert_clear();
    let expected = "error: the agent was stopped by `longhaul panic`\n";
    assert_eq!(session.end(), (Some(3), expected.to_owned()));
    assert_eq!(panic(&node, &[], 0), NOTHING);
}

#[test]
fn kills_unresponsive_processes() {
    skip_without_namespaces!();
    let node = Node::new(true);
    let session = Session::delaying(&node, std::time::Duration::from_secs(3600), 3);
    let pids = ROLES.map(|role| node.process(role));
    for pid in pids {
        send(pid, Signal::SIGSTOP);
    }
    let output = panic(&node, &[], 0);
    for part in [
        "killed: the agent daemon for eth0, which did not respond (processes ",
        "removed: IPv4 filters of eth0\nremoved: clsact of eth0\nremoved: lh0\n",
    ] {
        assert!(output.contains(part), "{output}");
    }
    node.assert_clear();
    assert_eq!(session.end().0, Some(2));
}

#[test]
fn removes_partial_state_but_keeps_foreign_state() {
    skip_without_namespaces!();
    let node = Node::new(false);
    let before = node.snapshot();
    let list = "tc qdisc add dev eth0 clsact; tc filter add dev eth0 egress protocol ip pref 19528 handle 120: u32 divisor 256";
    for setup in [
        "ip link add lh0 type ifb",
        "ip link add lh0 type veth peer name lh1",
        "ip link add lh0 type ifb; ip link set lh0 alias longhaul:gone0:clsact",
    ] {
        node.run(setup);
        let removed = format!("removed: lh0\n{NOTHING}");
        assert_eq!(panic(&node, &[], 0), removed, "{setup}");
        assert_eq!(node.snapshot(), before, "{setup}");
    }
    // Create rules whose target device is missing, so that packets to their destinations would be
    // lost.
    node.run(list);
    let removed = format!("removed: IPv4 filters of eth0\n{NOTHING}");
    assert_eq!(panic(&node, &[], 0), removed);
    node.run("tc qdisc del dev eth0 clsact");
    assert_eq!(node.snapshot(), before);
    for foreign in [
        "ip link add lh0 type bridge",
        "ip link add lh0 type ifb; ip link set lh0 up",
        "ip link add lh0 type ifb; ip link set lh0 alias theirs",
    ] {
        node.run(foreign);
        let with_it = node.snapshot();
        assert_eq!(panic(&node, &[], 0), NOTHING, "{foreign}");
        assert_eq!(node.snapshot(), with_it, "{foreign}");
        node.run("ip link del lh0");
    }
}

#[test]
fn keeps_foreign_filter_at_same_preference() {
    skip_without_namespaces!();
    let node = Node::new(true);
    let session = Session::delaying(&node, lease(10000), 40);
    node.run("tc filter add dev eth0 egress protocol ip pref 19528 u32 match ip dst 10.88.0.1 flowid 1:1");
    for role in ["lh-guardian", "lh-worker", "lh-keeper"] {
        send(node.process(role), Signal::SIGSTOP);
    }
    let output = panic(&node, &[], 0);
    let alone = "left alone, not created by longhaul: a u32 filter with handle 80000800 at preference 19528 of eth0\n";
    assert!(output.contains(alone), "{output}");
    let left = node.run("tc filter show dev eth0 egress pref 19528");
    assert!(
        left.contains("0a580001") && !left.contains("mirred"),
        "{left}"
    );
    assert!(!node.run("ip -o link show").contains("lh0"));
    session.end();
}

#[test]
fn reports_missing_privileges() {
    skip_without_namespaces!();
    let node = Node::new(true);
    let mut session = Session::delaying(&node, lease(10000), 1);
    session.ask(&json!({ "detach": { "seconds": 3600 } }));
    session.end();
    let pids = ROLES.map(|role| node.process(role));
    for signal in [Signal::SIGSTOP, Signal::SIGKILL] {
        for pid in pids {
            send(pid, signal);
        }
    }
    eventually("all are dead", || {
        ROLES.iter().all(|role| node.processes(role).is_empty())
    });
    let agent = env!("CARGO_BIN_EXE_longhaul-agent");
    let weak = [
        "setpriv",
        "--bounding-set=-net_admin",
        "--inh-caps=-net_admin",
    ];
    let output = node
        .enter(&[&weak[..], &[agent, "panic"]].concat())
        .output()
        .unwrap();
    let printed = describe(&output);
    assert_eq!(output.status.code(), Some(2), "{printed}");
    assert!(
        printed.contains("not removed: lh0: Operation not permitted"),
        "{printed}"
    );
    assert!(node.run("ip -o link show").contains("lh0"));
    // All processes were killed at once, so only the next start can find the leftovers and remove
    // them.
    let mut next = Session::start(&node, lease(10000));
    assert_eq!(next.status()["differences"], json!([]));
    assert!(!node.run("ip -o link show").contains("lh0"));
    next.end();
}
