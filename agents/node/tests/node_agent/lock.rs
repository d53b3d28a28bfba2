//! Tests of the lock that gives one session the exclusive right to change a node, until the session
//! releases it or ends.

use longhaul_harness::skip_without_namespaces;
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::node::{Node, eventually};
use super::session::{Session, lease};

fn reserve(by: &str) -> Value {
    json!({ "reserve": { "by": by } })
}

/// Requests the lock. Returns the current holder's name, or `None` if the lock was acquired.
fn taken_by(session: &mut Session, by: &str) -> Option<String> {
    let answer = session.ask(&reserve(by));
    (answer != "reserved").then(|| answer["taken"]["by"].as_str().unwrap().to_owned())
}

#[test]
fn lock_blocks_changes_until_released() {
    skip_without_namespaces!();
    let node = Node::new(true);
    let mut holder = Session::start(&node, lease(10000));
    let mut other = Session::delaying(&node, lease(10000), 1);
    // The holder may take the lock again.
    for _ in 0..2 {
        assert_eq!(taken_by(&mut holder, "Ann\u{1b}[2J"), None);
    }
    // Terminal control characters in the name are escaped.
    let by = taken_by(&mut other, "Bob");
    assert_eq!(by.as_deref(), Some("Ann\\u{1b}[2J"));
    let during = node.snapshot();
    for request in [
        json!("clear"),
        json!({"apply": {"intent": {}, "backend": "auto"}}),
        json!("stop_replay"),
    ] {
        let answer = other.ask(&request);
        let refusal = answer["failed"]["message"].as_str().unwrap();
        let expected = "the node is being changed by Ann\\u{1b}[2J since 2";
        assert!(refusal.starts_with(expected), "{refusal}");
    }
    assert_eq!(node.snapshot(), during, "what was refused was not done");
    // Reading needs no lock, and a session cannot release another session's lock.
    assert!(other.status().is_object());
    assert_eq!(other.ask(&json!("release")), "released");
    assert!(taken_by(&mut other, "Bob").is_some());
    assert_eq!(holder.ask(&json!("release")), "released");
    assert_eq!(taken_by(&mut other, "Bob"), None);
    let cleared = other.ask(&json!("clear"));
    assert!(cleared["cleared"]["operations"].as_u64() > Some(0));
    assert_eq!((holder.end().0, other.end().0), (Some(0), Some(0)));
    node.assert_clear();
}

#[test]
fn lock_is_released_when_session_ends() {
    skip_without_namespaces!();
    let node = Node::new(true);
    let mut other = Session::start(&node, lease(10000));
    let mut ended = Session::start(&node, lease(10000));
    assert_eq!(taken_by(&mut ended, "one that ends"), None);
    assert_eq!(ended.end().0, Some(0));
    assert_eq!(taken_by(&mut other, "x"), None);
    assert_eq!(other.ask(&json!("release")), "released");
    // A killed session and a hung session both lose the lock.
    for (signal, lease) in [
        (Signal::SIGKILL, lease(10000)),
        (Signal::SIGSTOP, lease(3000)),
    ] {
        let mut session = Session::start(&node, lease);
        assert_eq!(taken_by(&mut session, "it"), None);
        session.signal(signal);
        eventually("its turn is free", || taken_by(&mut other, "x").is_none());
        assert_eq!(other.ask(&json!("release")), "released");
        session.signal(Signal::SIGCONT);
    }
}
