//! Tests of replacing a running keeper (the agent's daemon).

use std::time::Duration;

use longhaul_harness::skip_without_namespaces;
use serde_json::json;

use super::node::Node;
use super::session::{Session, lease, paths, row};

#[test]
fn replacing_keeper_preserves_delays() {
    skip_without_namespaces!();
    let node = Node::new(false);
    let renewing = || Session::with_options(&node, &["--lease", "10s", "--renew"]);
    let mut first = Session::start(&node, lease(10000));
    first.apply(30, 2);
    first.ask(&json!({ "detach": { "seconds": 3600 } }));
    let refused = renewing().ask(&json!("status")).to_string();
    let expected = "cannot replace the agent while another command is using eth0";
    assert!(refused.contains(expected), "{refused}");
    assert_eq!(first.end().0, Some(0));
    let keeper = node.process("lh-keeper");

    let mut second = renewing();
    assert_eq!(paths(&second.status()).len(), 2);
    assert_ne!(node.process("lh-keeper"), keeper);
    assert_eq!(second.end().0, Some(0));
    assert!(node.ping().unwrap() >= 30.0, "they stay without a session");
    let mut last = Session::start(&node, Duration::from_secs(10));
    last.ask(&json!("clear"));
    assert_eq!(last.end().0, Some(0));
    node.assert_clear();
}

#[test]
fn replacing_keeper_preserves_members_and_their_end() {
    skip_without_namespaces!();
    let node = Node::new(false);
    let mut first = Session::start(&node, lease(10000));
    let mut request = row(30, 2);
    let membership = json!({ "own": 0, "members": [] });
    request["apply"]["intent"]["host"] =
        json!({ "interfaces": ["eth0"], "membership": membership });
    assert!(first.ask(&request)["applied"].is_object());
    first.ask(&json!({ "detach": { "seconds": 3600 } }));
    let before = first.status();
    assert_eq!(first.end().0, Some(0));

    let mut second = Session::with_options(&node, &["--lease", "10s", "--renew"]);
    let after = second.status();

    for field in ["/intent", "/is_backend_automatic", "/member/settings"] {
        assert_eq!(
            after.pointer(field).unwrap(),
            before.pointer(field).unwrap()
        );
    }
    let [before, after] =
        [before, after].map(|status| status["member"]["end_ms"].as_u64().unwrap());
    // The end is passed on in whole seconds.
    assert!(after.abs_diff(before) < 5_000, "{before}, {after}");
    second.ask(&json!("clear"));
    assert_eq!(second.end().0, Some(0));
    node.assert_clear();
}
