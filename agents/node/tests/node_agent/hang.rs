//! Tests of hung processes, simulated with SIGSTOP, and of signalling all processes at once.

use longhaul_harness::skip_without_namespaces;
use nix::sys::signal::Signal;
use serde_json::json;

use super::node::{Node, ROLES, eventually};
use super::session::{Session, lease, paths, send};

#[test]
fn hung_worker_is_replaced() {
    skip_without_namespaces!();
    let node = Node::new(false);
    let mut session = Session::delaying(&node, lease(3000), 3);
    let worker = node.process("lh-worker");
    send(worker, Signal::SIGSTOP);
    // Requests are answered meanwhile.
    let mut answers = Vec::new();
    eventually("another worker", || {
        answers.push(session.ask(&json!("status")));
        node.processes("lh-worker").iter().any(|pid| *pid != worker)
    });
    let failure = "eth0: the agent's subprocess was restarted: it did not respond within the lease timeout during this request";
    assert!(
        answers
            .iter()
            .any(|answer| answer["failed"]["message"] == failure),
        "{answers:?}"
    );
    eventually("the row is there again", || {
        session.status()["differences"] == json!([])
    });
    let status = session.status();
    assert_eq!(paths(&status).len(), 3, "{status}");
    let restarts = status["restarts"].as_array().unwrap();
    let restart = restarts[0].as_str().unwrap();
    assert!(restart.ends_with("did not respond within the lease timeout"));
    assert_eq!(restarts.len(), 1);
    assert!(node.ping().unwrap() >= 30.0);
    assert_eq!(session.end().0, Some(0));
    node.assert_clear();
}

#[test]
fn guardian_kills_hung_keeper() {
    skip_without_namespaces!();
    let node = Node::with_foreign_state(true);
    let mut session = Session::delaying(&node, lease(3000), 3);
    send(node.process("lh-keeper"), Signal::SIGSTOP);
    session.send(&json!("status"));
    let answer = session.next().unwrap();
    let message = "the agent daemon for eth0 exited, and its delays were removed";
    assert_eq!(answer["response"]["failed"]["message"], message);
    assert_eq!(session.end(), (Some(2), format!("error: {message}\n")));
    node.assert_clear();
}

#[test]
fn hung_watchdog_is_replaced() {
    skip_without_namespaces!();
    let node = Node::new(true);
    let session = Session::delaying(&node, lease(3000), 3);
    let watchdog = node.process("lh-guardian");
    send(watchdog, Signal::SIGSTOP);
    eventually("another guardian", || {
        let watchdogs = node.processes("lh-guardian");
        watchdogs.iter().any(|pid| *pid != watchdog)
    });
    // The new watchdog knows the worker and cleans up after the keeper.
    send(node.process("lh-keeper"), Signal::SIGKILL);
    assert_eq!(session.next(), None);
    assert_eq!(session.wait().0, Some(2));
    node.assert_clear();
}

/// Uses a very long lease, so that the test times out if the shutdown waits for the lease to
/// expire.
#[test]
fn shutdown_kills_hung_worker() {
    skip_without_namespaces!();
    let node = Node::new(true);
    let session = Session::delaying(&node, std::time::Duration::from_secs(3600), 3);
    let pids = ROLES.map(|role| node.process(role));
    send(node.process("lh-worker"), Signal::SIGSTOP);
    for pid in pids {
        send(pid, Signal::SIGTERM);
    }
    assert_eq!(session.next(), None);
    assert_eq!(session.wait().0, Some(2));
    node.assert_clear();
}

/// Simulates a service manager that signals the whole process group, or an administrator who
/// signals processes by name.
#[test]
fn signalling_all_processes_cleans_up() {
    skip_without_namespaces!();
    let node = Node::with_foreign_state(false);
    for signal in [Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP] {
        let session = Session::delaying(&node, lease(10000), 3);
        let pids = ROLES.map(|role| node.process(role));
        for pid in pids {
            send(pid, signal);
        }
        assert_eq!(session.next(), None);
        assert_eq!(session.wait().0, Some(2));
        node.assert_clear();
    }
}
