//! Tests of changes to an impaired interface: down and up, a new address, renaming and deletion.

use longhaul_harness::skip_without_namespaces;
use serde_json::json;

use super::node::{INTERFACE, Node, eventually};
use super::session::{Session, lease};

/// Returns `true` if a ping to the peer is answered and delayed.
fn delayed(node: &Node) -> bool {
    node.ping().is_some_and(|time| time >= 30.0)
}

#[test]
fn delays_survive_link_flap() {
    skip_without_namespaces!();
    let node = Node::with_foreign_state(true);
    let mut session = Session::delaying(&node, lease(10000), 2);
    let others = node.foreign_state();
    for _ in 0..3 {
        node.run("ip link set eth0 down && ip link set eth0 up");
        eventually("packets are delayed again", || delayed(&node));
        assert_eq!(node.foreign_state(), others);
    }
    assert_eq!(session.status()["differences"], json!([]));
    assert_eq!(session.end().0, Some(0));
    node.assert_clear();
}

#[test]
fn delays_survive_address_change() {
    skip_without_namespaces!();
    let node = Node::new(true);
    let mut session = Session::delaying(&node, lease(10000), 2);
    let worker = node.process("lh-worker");
    node.run("ip address del 10.9.0.1/24 dev eth0 && ip address add 10.9.0.77/24 dev eth0");
    eventually("packets are delayed", || delayed(&node));
    assert_eq!(session.status()["differences"], json!([]));
    assert_eq!(node.process("lh-worker"), worker);
    assert_eq!(session.end().0, Some(0));
    node.assert_clear();
}

#[test]
fn recreated_interface_regains_delays() {
    skip_without_namespaces!();
    let node = Node::new(false);
    let mut session = Session::delaying(&node, lease(10000), 2);
    node.run("ip link del eth0");
    eventually("our devices are gone", || {
        !node.run("ip -o link show").contains("lh0")
    });
    let missing = "there is no interface `eth0` in this network namespace (it may have been removed or renamed); the node's delays are not in place: ";
    eventually("the status reports it", || {
        let answer = session.ask(&json!("status"));
        answer["failed"]["message"].to_string().contains(missing)
    });
    node.plug_in();
    eventually("packets are delayed again", || {
        !session.status().is_null() && delayed(&node)
    });
    let status = session.status();
    assert_eq!(status["differences"], json!([]));
    let restarts = status["restarts"].to_string();
    assert!(restarts.contains("eth0 was deleted or renamed"), "{status}");
    // Now delete and recreate the interface before the agent can notice.
    node.run(&format!("ip link del {INTERFACE}"));
    node.plug_in();
    eventually("packets are delayed once more", || {
        session.status()["differences"] == json!([]) && delayed(&node)
    });
    session.apply(35, 1);
    assert_eq!(session.end().0, Some(0));
    let links = node.run("ip -o link show; tc qdisc show dev eth0; tc filter show dev eth0 egress");
    assert!(
        !links.contains("lh0") && !links.contains("clsact"),
        "{links}"
    );
}

#[test]
fn delays_are_removed_from_renamed_interface() {
    skip_without_namespaces!();
    let node = Node::new(true);
    let session = Session::delaying(&node, lease(10000), 2);
    node.run("ip link set eth0 down && ip link set eth0 name wan0 && ip link set wan0 up");
    eventually("our device is gone", || {
        !node.run("ip -o link show").contains("lh0")
    });
    eventually("our rules and our hook are gone", || {
        let left = node.run("tc filter show dev wan0 egress; tc qdisc show dev wan0");
        !left.contains("pref 19528") && !left.contains("clsact")
    });
    eventually("a ping is not delayed", || {
        node.ping().is_some_and(|time| time < 30.0)
    });
    assert_eq!(session.end().0, Some(0));
}

/// If an administrator deletes longhaul's device by hand, packets must not be silently dropped.
#[test]
fn deleted_device_is_restored() {
    skip_without_namespaces!();
    let node = Node::new(true);
    let mut session = Session::delaying(&node, lease(10000), 2);
    node.run("ip link del lh0");
    eventually("packets are delayed again", || delayed(&node));
    assert_eq!(session.status()["differences"], json!([]));
    assert_eq!(session.end().0, Some(0));
}
