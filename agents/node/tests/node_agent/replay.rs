//! Tests that when the agent's worker process dies, its replacement resumes the replay at the
//! current time.

use std::time::{Duration, SystemTime};

use longhaul_harness::skip_without_namespaces;
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::node::{Node, eventually};
use super::session::{Session, lease, send};

/// The shorter of the two delays that the replays switch between, in milliseconds. The two are far
/// enough apart to be distinguishable on a busy machine.
const NEAR: u64 = 40;
const FAR: u64 = 500;

fn now_ns() -> u64 {
    nanos(
        SystemTime::now()
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap(),
    )
}

fn nanos(span: Duration) -> u64 {
    u64::try_from(span.as_nanos()).unwrap()
}

fn number(object: &Value, key: &str) -> u64 {
    object[key]
        .as_u64()
        .unwrap_or_else(|| panic!("no number `{key}` in {object}"))
}

/// Uploads and starts a replay of `steps`, each an offset and a delay. Returns its start time.
fn begin(session: &mut Session, steps: &[(Duration, u64)], length: Option<Duration>) -> u64 {
    let steps: Vec<Value> = steps.iter().map(|(at, delay_ms)| {
        let path =
            json!({ "prefixes": ["10.9.0.2/32"], "impairment": { "delay": delay_ms * 1_000_000 } });
        json!({ "at": nanos(*at), "name": format!("{delay_ms}.csv"), "change": { "whole": { "paths": [path] } } })
}).collect();
    let repeat = length.map_or(json!({ "times": 1 }), |_| json!("forever"));
    let pace = json!({ "length": length.map(nanos), "repeat": repeat, "until": null });
    let replay = json!({ "name": "day.yaml", "steps": steps, "pace": pace, "backend": "auto" });
    let answer = session.ask(&json!({ "replay": replay }));
    assert!(answer.get("replaying").is_some(), "{answer}");
    let start = now_ns() + nanos(lease(300));
    let answer = session.ask(&json!({ "begin_replay": { "start_realtime_ns": start } }));
    assert_eq!(answer, json!("replay_begun"));
    start
}

fn state(session: &mut Session) -> Value {
    session.ask(&json!({ "switches": { "from": 0 } }))["switched"].clone()
}

/// Waits until a ping measures `delay_ms` rather than the other of the two test delays.
fn wait_for_delay(node: &Node, delay_ms: u64) {
    eventually(&format!("packets are delayed by {delay_ms} ms"), || {
        let near = delay_ms as f64;
        node.ping()
            .is_some_and(|time| (near..10.0 * near).contains(&time))
    });
}

/// Kills the worker and waits for its replacement to start.
fn kill_worker(node: &Node) {
    let worker = node.process("lh-worker");
    send(worker, Signal::SIGKILL);
    eventually("another worker", || {
        !node.processes("lh-worker").contains(&worker) && node.process("lh-worker") > 0
    });
}

#[test]
fn new_worker_resumes_replay() {
    skip_without_namespaces!();
    let node = Node::with_foreign_state(true);
    let mut session = Session::start(&node, lease(10000));
    let far = lease(5000);
    let start = begin(&mut session, &[(Duration::ZERO, NEAR), (far, FAR)], None);
    wait_for_delay(&node, NEAR);
    let others = node.foreign_state();
    kill_worker(&node);
    wait_for_delay(&node, NEAR);
    let resumed = state(&mut session);
    let gap = &resumed["gaps"][0];
    assert_eq!(
        gap["why"], "the agent's subprocess was killed by SIGKILL",
        "{resumed}"
    );
    let from = number(gap, "from_ns");
    let until = number(gap, "until_ns");
    assert!(start < from && from < until, "{gap}");
    let next = start + nanos(far);
    assert!(until < next, "this machine stood still: {gap}");
    let status = session.status();
    assert_eq!(status["differences"], json!([]));
    let restarts = status["restarts"].to_string();
    assert!(restarts.contains("was killed by SIGKILL"), "{status}");
    let replay = &status["replay"];
    let shown = json!([
        replay["name"],
        replay["step"],
        replay["steps"],
        replay["last"]["number"],
        replay["next_ns"]
    ]);
    assert_eq!(shown, json!(["day.yaml", "40.csv", 2, 1, next]));
    assert_eq!(node.foreign_state(), others);
    // The new worker applies the later step on time.
    wait_for_delay(&node, FAR);
    let state = state(&mut session);
    let last = &state["stamps"][1];
    let shown = json!([
        last["number"],
        last["step"],
        last["planned_ns"],
        last["error"]
    ]);
    assert_eq!(shown, json!([2, 1, next, null]), "{state}");
    assert!(number(last, "begun_ns") >= next, "{state}");
    // The last step also stays in effect after the replay has ended.
    kill_worker(&node);
    wait_for_delay(&node, FAR);
    let status = session.status();
    assert_eq!(status["replay"]["gaps"].as_array().unwrap().len(), 2);
    assert_eq!(session.end().0, Some(0));
    node.assert_clear();
}

#[test]
fn missed_switches_are_recorded() {
    skip_without_namespaces!();
    let node = Node::new(true);
    let mut session = Session::start(&node, lease(3000));
    let step = lease(100);
    let steps = [(Duration::ZERO, NEAR), (step, FAR)];
    let start = begin(&mut session, &steps, Some(2 * step));
    eventually("the first switch", || {
        session.status()["replay"]["last"]["number"].as_u64() >= Some(1)
    });
    send(node.process("lh-worker"), Signal::SIGSTOP);
    let mut resumed = Value::Null;
    eventually("the replay is taken up, and goes on", || {
        resumed = state(&mut session);
        let stamps = resumed["stamps"].as_array().into_iter().flatten();
        let made = stamps.filter(|stamp| stamp["error"].is_null());
        resumed["gaps"][0]["until_ns"].is_u64() && made.count() > 3
    });
    let gap = &resumed["gaps"][0];
    let why = gap["why"].to_string();
    assert!(
        why.contains("did not respond within the lease timeout"),
        "{gap}"
    );
    let from = number(gap, "from_ns");
    let until = number(gap, "until_ns");
    assert!(until - from >= nanos(lease(100)), "{gap}");
    let stamps = resumed["stamps"].as_array().unwrap();
    let first = number(&stamps[0], "number");
    for (stamp, expected) in stamps.iter().zip(first..) {
        assert_eq!(number(stamp, "number"), expected, "{resumed}");
        let planned = start + (expected - 1) * nanos(step);
        assert_eq!(number(stamp, "planned_ns"), planned);
        assert_eq!(stamp["step"], (expected - 1) % 2);
    }
    let (missed, made): (Vec<_>, Vec<_>) = stamps.iter().partition(|stamp| {
        stamp["error"]
            .to_string()
            .contains("left out: the agent's subprocess was restarted")
    });
    // Every switch that was due while no worker ran is recorded as missed, and precedes the first
    // switch that was made.
    let mut planned = missed.iter().map(|stamp| number(stamp, "planned_ns"));
    assert!(
        planned.all(|planned| (from..until).contains(&planned)),
        "{resumed}"
    );
    let last = missed.last().expect("some were missed");
    assert!(
        number(last, "number") < number(made[0], "number"),
        "{resumed}"
    );
    let began = number(&stamps[0], "planned_ns");
    assert!(first == 1 || began - from <= nanos(step), "{resumed}");
    assert_eq!(session.end().0, Some(0));
}

#[test]
fn new_worker_does_not_resume_stopped_replay() {
    skip_without_namespaces!();
    let node = Node::new(true);
    let mut session = Session::start(&node, lease(10000));
    let steps = [(Duration::ZERO, NEAR), (lease(1000), FAR)];
    begin(&mut session, &steps, Some(lease(100_000)));
    wait_for_delay(&node, FAR);
    let stopped = session.ask(&json!("stop_replay"));
    assert_eq!(stopped["switched"]["phase"], "stopped", "{stopped}");
    kill_worker(&node);
    wait_for_delay(&node, FAR);
    let status = session.status();
    assert_eq!(status["differences"], json!([]));
    assert_eq!(status.get("replay"), None);
    assert_eq!(state(&mut session)["phase"], "none");
    // If a replay has not started yet, the new worker restores the current delays and keeps the
    // replay pending.
    session.apply(NEAR, 1);
    let start = begin(&mut session, &[(lease(100_000), FAR)], None);
    kill_worker(&node);
    wait_for_delay(&node, NEAR);
    let replay = &session.status()["replay"];
    assert_eq!(replay["last"], Value::Null);
    assert_eq!(replay["next_ns"], start + nanos(lease(100_000)));
    assert_eq!(session.end().0, Some(0));
}
