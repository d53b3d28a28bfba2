//! Tests of leases, detached delays (which outlive their session), and sharing an interface between
//! sessions.

use std::time::Instant;

use longhaul_harness::skip_without_namespaces;
use nix::sys::signal::Signal;
use serde_json::json;

use super::node::{Node, ROLES, eventually};
use super::session::{Session, lease, paths, row};

#[test]
fn delays_persist_while_lease_is_renewed() {
    skip_without_namespaces!();
    let node = Node::with_foreign_state(false);
    let others = node.foreign_state();
    let lease = lease(3000);
    let mut session = Session::start(&node, lease);
    session.apply(40, 3);

    // Only heartbeats renew the lease meanwhile.
    let end = Instant::now() + 2 * lease;
    while Instant::now() < end {
        assert_eq!(node.foreign_state(), others);
        assert!(node.ping().unwrap() >= 40.0);
    }

    session.stop_heartbeats();
    let last_request = Instant::now();
    assert_eq!(session.status()["differences"], json!([]));
    assert_eq!(session.next(), None, "the keeper ends it");
    let elapsed = last_request.elapsed();
    assert!(elapsed >= lease / 2, "{elapsed:?}");
    let expected = "error: the session expired: it sent no heartbeat within the lease timeout\n";
    assert_eq!(session.wait(), (Some(2), expected.to_owned()));
    node.assert_clear();
}

#[test]
fn lease_expires_when_front_process_hangs() {
    skip_without_namespaces!();
    let node = Node::new(true);
    let mut session = Session::start(&node, lease(3000));
    session.apply(40, 3);
    session.signal(Signal::SIGSTOP);
    node.assert_clear();
    session.signal(Signal::SIGCONT);
    assert_eq!(session.end().0, Some(2));
}

#[test]
fn detached_delays_expire_on_time() {
    skip_without_namespaces!();
    let node = Node::new(false);
    let mut session = Session::delaying(&node, lease(10000), 2);
    let time = lease(2000);
    let detached = json!({ "seconds": time.as_secs() });
    let requested = Instant::now();
    let answer = session.ask(&json!({ "detach": detached }));
    assert_eq!(answer, json!({ "detached": detached }));
    assert_eq!(session.end().0, Some(0));

    eventually("it is gone", || {
        let is_delayed = node.ping().is_some_and(|time| time >= 30.0);
        let elapsed = requested.elapsed();
        assert!(is_delayed || elapsed >= time, "no delay after {elapsed:?}");
        node.processes("lh-keeper").is_empty()
    });
    assert!(requested.elapsed() >= time);
    node.assert_clear();
}

#[test]
fn later_session_clears_detached_delays() {
    skip_without_namespaces!();
    let node = Node::new(true);
    let mut session = Session::delaying(&node, lease(10000), 2);
    session.ask(&json!({ "detach": { "seconds": 3600 } }));
    assert_eq!(session.end().0, Some(0));
    let mut later = Session::start(&node, lease(10000));
    assert_eq!(paths(&later.status()).len(), 2);
    assert!(later.ask(&json!("clear")).get("cleared").is_some());
    assert_eq!(later.end().0, Some(0));
    node.assert_clear();
}

#[test]
fn session_of_other_testbed_is_rejected() {
    skip_without_namespaces!();
    let node = Node::new(false);
    let mut holder = Session::start(&node, lease(10000));
    holder.apply(30, 1);
    let everything = node.snapshot();
    let mut other = Session::from_command(node.agent(&[
        "session",
        "--interface",
        "eth0",
        "--testbed",
        "other",
    ]));
    for request in [
        json!("ready"),
        row(5, 1),
        json!("clear"),
        json!({ "detach": { "seconds": 5 } }),
    ] {
        let answer = other.ask(&request);
        let message = answer["failed"]["message"].as_str().unwrap_or_default();
        let keeper = format!("(agent process {}, 1 session)", node.process("lh-keeper"));
        for part in [
            "interface eth0 is in use by testbed `test` of user",
            &keeper,
            "longhaul panic",
        ] {
            assert!(message.contains(part), "{part}: {message}");
        }
    }
    assert_eq!(other.end().0, Some(2));
    assert_eq!(node.snapshot(), everything);
    holder.end();
}

#[test]
fn closing_last_session_clears_delays() {
    skip_without_namespaces!();
    let node = Node::with_foreign_state(true);
    let mut sessions = [
        Session::start(&node, lease(10000)),
        Session::start(&node, lease(10000)),
    ];
    // Both sessions apply concurrently. The result must be one of the rows, never a mixture.
    for round in 0..10 {
        for (index, session) in (0u64..).zip(&mut sessions) {
            session.send(&row(20 + index, 20 + index * 10 + round));
        }
    }
    for session in &sessions {
        for _ in 0..10 {
            assert!(session.next().unwrap()["response"].get("applied").is_some());
        }
    }
    let [mut first, mut second] = sessions;
    let status = first.status();
    let mut delays: Vec<u64> = paths(&status)
        .iter()
        .map(|path| path["impairment"]["delay"].as_u64().unwrap() / 1_000_000)
        .collect();
    let count = delays.len();
    delays.dedup();
    assert_eq!(status["differences"], json!([]));
    assert!(
        matches!((&delays[..], count), ([20], 29) | ([21], 39)),
        "{delays:?}"
    );
    let rules = node.run("tc filter show dev eth0 egress pref 19528 | grep -c Redirect");
    assert_eq!(rules.trim(), count.to_string());
    assert_eq!(first.end().0, Some(0));
    // The remaining session keeps the row in place.
    assert_eq!(second.status()["differences"], json!([]));
    assert_eq!(second.end().0, Some(0));
    node.assert_clear();
}

#[test]
fn keeper_holds_no_files_or_pipes() {
    skip_without_namespaces!();
    let node = Node::new(true);
    // The keeper must work with a full or a read-only run directory.
    for folder in [
        "mount -t tmpfs -o size=4k full /run && ! yes > /run/fill",
        "mount -t tmpfs -o ro none /run",
    ] {
        let agent = env!("CARGO_BIN_EXE_longhaul-agent");
        let line = format!(
            "{folder} && export XDG_RUNTIME_DIR=/run LONGHAUL_RUNTIME_DIR=/run/longhaul && \
             exec {agent} session --interface eth0 --testbed test"
        );
        let mut session =
            Session::from_command(node.enter(&["unshare", "--mount", "sh", "-c", &line]));
        session.apply(30, 2);
        assert!(node.ping().unwrap() >= 30.0);
        session.ask(&json!({ "detach": { "seconds": 3600 } }));
        // This reads the pipes to their end, so it would hang if the keeper held them open.
        assert_eq!(session.end().0, Some(0));
        for role in ROLES {
            let pid = node.process(role);
            let target = std::fs::read_link(format!("/proc/{pid}/cwd")).unwrap();
            assert_eq!(target, std::path::Path::new("/"));
        }
        let mut later = Session::start(&node, lease(10000));
        later.ask(&json!("clear"));
        later.end();
        node.assert_clear();
    }
}
