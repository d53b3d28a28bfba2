//! Tests that the agent rejects unsuitable setups with an explanation before changing anything, and
//! keeps only minimal privileges.

use longhaul_harness::scheduling::assert_line_class;
use longhaul_harness::skip_without_namespaces;
use serde_json::json;

use super::node::{Node, ROLES};
use super::session::{Session, lease, row};

fn refusal(node: &Node, interface: &str) -> String {
    let mut session = Session::from_command(node.agent(&["session", "--interface", interface]));
    let answer = session.ask(&row(30, 2));
    session.end();
    let message = answer["failed"]["message"].as_str();
    message
        .unwrap_or_else(|| panic!("not refused: {answer}"))
        .to_owned()
}

#[test]
fn refuses_unsuitable_interfaces() {
    skip_without_namespaces!();
    let node = Node::new(false);
    for (set, unset, interface, message) in [
        (
            "true",
            "true",
            "lo",
            "`lo` cannot be impaired: it is the loopback interface, which carries no traffic to other hosts",
        ),
        (
            "true",
            "true",
            "nope0",
            "there is no interface `nope0` in this network namespace (it may have been removed or renamed)",
        ),
        (
            "ip link set eth0 down",
            "ip link set eth0 up",
            "eth0",
            "`eth0` cannot be impaired: it is down; bring it up (`ip link set eth0 up`) or specify another interface",
        ),
        (
            "tc qdisc add dev eth0 ingress",
            "tc qdisc del dev eth0 ingress",
            "eth0",
            "interface eth0 has an ingress qdisc (incompatible with clsact), which longhaul did not create; remove it first",
        ),
        (
            "tc qdisc add dev eth0 clsact && tc filter add dev eth0 egress protocol ip pref 19528 u32 match ip dst 10.0.0.1 classid 1:1",
            "tc qdisc del dev eth0 clsact",
            "eth0",
            "the egress hook of eth0 has a u32 filter at preference 19528 with handle 80000800, which longhaul did not create; remove it first",
        ),
        (
            "ip link add lh0 type bridge",
            "ip link del lh0",
            "eth0",
            "`lh0` already exists and was not created by longhaul; rename or delete it",
        ),
        (
            "ip link add lh1 type ifb",
            "ip link del lh1",
            "eth0",
            "`lh1` already exists and was not created by longhaul; rename or delete it",
        ),
    ] {
        let before = node.snapshot();
        node.run(set);
        let with_it = node.snapshot();
        assert_eq!(refusal(&node, interface), message, "{set}");
        assert_eq!(node.snapshot(), with_it, "{set}");
        node.run(unset);
        if set.contains("ip link set eth0 down") {
            // The carrier takes a moment to come back.
            super::node::eventually("eth0 is up again", || node.snapshot() == before);
        }
        assert_eq!(node.snapshot(), before, "{unset}");
    }
}

#[test]
fn impairs_bridge_ports() {
    skip_without_namespaces!();
    let node = Node::new(true);
    node.run("ip link add br0 type bridge && ip link set br0 up && ip link set eth0 master br0");
    let session = Session::delaying(&node, lease(10000), 1);
    assert_eq!(session.end().0, Some(0));
}

/// Returns a field of the text of `/proc/PID/status`.
fn field<'a>(status: &'a str, name: &str) -> &'a str {
    status
        .lines()
        .find_map(|line| line.strip_prefix(name))
        .unwrap()
        .trim()
}

fn capabilities(status: &str, name: &str) -> u64 {
    u64::from_str_radix(field(status, name), 16).unwrap()
}

#[test]
fn drops_unneeded_capabilities() {
    skip_without_namespaces!();
    let node = Node::new(false);
    let session = Session::delaying(&node, lease(10000), 1);
    // CAP_NET_ADMIN, CAP_NET_RAW, CAP_SYS_NICE, CAP_PERFMON, CAP_BPF.
    let useful = 1u64 << 12 | 1 << 13 | 1 << 23 | 1 << 38 | 1 << 39;
    for role in ROLES {
        let status = format!("/proc/{}/status", node.process(role));
        let status = std::fs::read_to_string(status).unwrap();
        for name in ["CapPrm:", "CapEff:"] {
            assert_eq!(capabilities(&status, name) & !useful, 0, "{role} {name}");
            assert_eq!(
                capabilities(&status, name) & 0x3000,
                0x3000,
                "{role} {name}"
            );
        }
        for name in ["CapInh:", "CapBnd:", "CapAmb:"] {
            assert_eq!(capabilities(&status, name), 0, "{role} {name}");
        }
        assert_eq!(field(&status, "NoNewPrivs:"), "1", "{role}");
    }
    session.end();
}

#[test]
fn line_runs_in_real_time_where_permitted() {
    skip_without_namespaces!();
    let node = Node::new(false);
    let mut session = Session::start(&node, lease(10000));
    let mut request = row(30, 1);
    request["apply"]["backend"] = json!("userspace");
    let answer = session.ask(&request);
    assert!(answer["failed"].is_null(), "{answer}");
    assert_line_class(node.process("lh-worker"), node.enter(&["chrt"]));
    session.end();
}

#[test]
fn missing_capability_suggests_setcap() {
    skip_without_namespaces!();
    let node = Node::new(true);
    let agent = env!("CARGO_BIN_EXE_longhaul-agent");
    for (dropped, name) in [
        ("net_raw", "CAP_NET_RAW (to send probes"),
        ("net_admin", "CAP_NET_ADMIN (to set up traffic control)"),
    ] {
        let line = format!(
            "exec setpriv --bounding-set=-{dropped} --inh-caps=-{dropped} {agent} session --interface eth0 --testbed test"
        );
        let mut session = Session::from_command(node.enter(&["sh", "-c", &line]));
        for request in [json!("ready"), row(30, 1)] {
            let message = session.ask(&request)["failed"]["message"].to_string();
            let lacks = format!("longhaul-agent lacks {name}");
            for part in [&lacks, "setcap cap_net_admin,cap_net_raw,cap_sys_nice+ep /"] {
                assert!(message.contains(part), "{part}: {message}");
            }
        }
        assert_eq!(session.end().0, Some(2));
        node.assert_clear();
    }
}

#[test]
fn session_survives_malformed_requests() {
    skip_without_namespaces!();
    let node = Node::new(true);
    let mut session = Session::delaying(&node, lease(10000), 2);
    for (line, id, message) in [
        ("garbage", 0, "expected value at line 1"),
        (r#"{"id":7,"request":"fly"}"#, 7, "unknown variant `fly`"),
        (r#"{"id":8}"#, 0, "missing field `request`"),
    ] {
        session.write_line(line);
        let answer = session.next().unwrap();
        assert_eq!(answer["id"], id, "{answer}");
        let actual = answer["response"]["failed"]["message"].to_string();
        let expected = format!("use the same version on both ends: {message}");
        assert!(actual.contains(&expected), "{actual}");
    }
    // Existing rules are not written again.
    let again = session.ask(&row(30, 2));
    assert_eq!(again["applied"]["operations"], 0, "{again}");
    assert_eq!(session.end().0, Some(0));
    node.assert_clear();
}

#[test]
fn limits_request_size() {
    skip_without_namespaces!();
    let node = Node::new(true);
    let mut session = Session::start(&node, lease(10000));
    let compare = json!({ "compare": row(5, 10_000)["apply"] });
    let answer = session.ask(&compare);
    let added = &answer["compared"]["destinations"]["added"];
    assert_eq!(*added, 10_000, "{}", answer["compared"]["reason"]);
    session.write_line(&"x".repeat(65 * 1024 * 1024));
    assert_eq!(session.next(), None, "there is nothing more to say");
    let expected = "error: the request exceeds the size limit of 64 MiB\n";
    assert_eq!(session.wait(), (Some(2), expected.to_owned()));
    node.assert_clear();
}
