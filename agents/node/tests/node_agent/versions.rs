//! Tests of compatibility with clients from the first release, and of replacing a running keeper
//! (the agent's daemon).

use std::time::Duration;

use longhaul_harness::skip_without_namespaces;
use serde_json::json;

use super::node::Node;
use super::recorded::{missing, name, sessions};
use super::session::{Session, lease, paths};

#[test]
fn first_release_sessions_still_work() {
    skip_without_namespaces!();
    let node = Node::new(true);
    for recorded in sessions(include_str!("../../../../tests/compat/recorded/host.txt")) {
        let mut session = Session::start(&node, lease(10000));
        for (request, answer) in recorded {
            let found = session.ask(&request["request"]);
            let known = &answer["response"];
            assert_eq!(missing(known, &found), None, "{request}\n{found}");
            assert_eq!(name(known), name(&found));
            // Commands of the first release reject an agent that reports a different version.
            assert_eq!(known["hello"]["version"], found["hello"]["version"]);
        }
        assert_eq!(session.end().0, Some(0));
    }
}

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
