//! Tests of `longhaul run` in a lab with jitter, loss and changing delays.
//!
//! Each request's latency is checked against its path's impairments, and each trial against its
//! simulation.

use std::path::Path;

use longhaul_harness::namespaces::run_on_private_host;

use crate::host::Host;
use crate::results::{Line, lines, number, unchanged};
use crate::user::User;

/// A matrix of one-way delays. The service instances run on nodes `a` and `d`.
const DELAYS: &str = ",a,b,c,d\na,0,200,20,30\nb,200,0,200,200\nc,20,200,0,12\nd,30,200,12,0\n";

/// The delay matrix before the mid-run change: `b` is near `a` and far from `d`. `AFTER` reverses
/// that. The far delay is long enough to be distinguishable from the near one on a busy machine.
const BEFORE: &str = ",a,b,c,d\na,0,10,20,30\nb,10,0,15,600\nc,20,15,0,12\nd,30,600,12,0\n";
const AFTER: &str = ",a,b,c,d\na,0,600,20,30\nb,600,0,15,5\nc,20,15,0,12\nd,30,5,12,0\n";

/// Service time in milliseconds.
const WORK: f64 = 5.0;

fn plan(topology: &str, strategies: &str, balancing: &str, timeline: &str) -> String {
    format!(
        "apiVersion: longhaul/v1\nname: tiny\nquestion: Does it run?\ntestbed: lab\nseed: 3\n\
         topologies: [{{name: four, {topology}}}]\nstrategies: [{strategies}]\n\
         balancing:\n  service: {{time: {{fixed: 5ms}}}}\n  instances: {{on: [a, d]}}\n\
         \x20 clients: {{each: 2, rate: 4/s, arrivals: fixed}}\n  qos: {{within: 200ms, atLeast: 90%, window: 2s}}\n\
         \x20 localRtt: 0.1ms\n{balancing}{timeline}crossCheck: {{requestsOk: 100%}}\n"
    )
}

/// Returns the latencies of the requests from `node` to the instance on `to` that ran between
/// `from` and `until`. Times are in milliseconds from the start of the run.
fn latencies(requests: &[Line], (node, to): (&str, &str), (from, until): (f64, f64)) -> Vec<f64> {
    let instance = if to == "a" { "i1" } else { "i2" };
    requests
        .iter()
        .filter(|line| line["node"] == node && line["instance"] == instance)
        .filter(|line| {
            let sent = number(line, "intended_ms");
            sent >= from && sent + number(line, "latency_ms") <= until
        })
        .map(|line| number(line, "latency_ms"))
        .collect()
}

/// Returns the fraction of the requests of `b` that went to `d`, among those scheduled in
/// `from..until` (milliseconds from the start of the run).
fn share_to_d(requests: &[Line], (from, until): (f64, f64)) -> f64 {
    let went: Vec<f64> = requests
        .iter()
        .filter(|line| line["node"] == "b")
        .filter(|line| (from..until).contains(&number(line, "intended_ms")))
        .map(|line| f64::from(line["instance"] == "i2"))
        .collect();
    went.iter().sum::<f64>() / went.len() as f64
}

fn minimum(values: &[f64]) -> f64 {
    values.iter().copied().fold(f64::INFINITY, f64::min)
}

fn share(values: &[f64], predicate: impl Fn(f64) -> bool) -> f64 {
    values.iter().filter(|value| predicate(**value)).count() as f64 / values.len() as f64
}

/// Returns the fraction of a node's requests that were answered in time, from `clients.csv`.
fn on_time_share(trial: &Path, node: &str) -> f64 {
    let clients = lines(&trial.join("clients.csv"));
    let [good, requests] = ["good", "requests"].map(|column| {
        clients
            .iter()
            .filter(|line| line["node"] == node)
            .map(|line| number(line, column))
            .sum::<f64>()
    });
    good / requests
}

/// Paths of `b` have jitter, those of `c` lose 25 %, and those between `a` and `d` have neither.
/// The values are large enough to show on a busy machine.
#[test]
fn jitter_and_loss_match_simulation() {
    run_on_private_host(|| {
        const IMPAIRMENTS: &str = "apiVersion: longhaul/v1\nmatrix: net.csv\npaths:\n  - {from: b, jitter: 200ms}\n\
                               \x20 - {to: b, jitter: 200ms}\n  - {from: c, loss: 25%}\n  - {to: c, loss: 25%}\n";
        for user in User::all() {
            let host = Host::look();
            user.write("net.csv", DELAYS);
            user.write("net.yaml", IMPAIRMENTS);
            let balancing = "  duration: 12s\n  warmUp: 1s\n  timeout: 2s\n";
            user.write(
                "plan.yaml",
                &plan(
                    "impairments: net.yaml",
                    "{policy: round-robin}",
                    balancing,
                    "",
                ),
            );
            user.succeed(&["run", "plan.yaml", "--output", "out"]);
            let out = user.folder().join("out");
            let trial = out.join("trials/p0-t0-r0-s0");
            let requests = lines(&trial.join("requests.csv"));
            let between = |node, to| latencies(&requests, (node, to), (1_000.0, f64::INFINITY));

            assert!(
                minimum(&between("a", "d")) >= 60.0 + WORK - 0.01,
                "as {}: {:?}",
                user.name(),
                between("a", "d")
            );

            // Each direction adds uniform jitter of ±200 ms, so nearly half of the requests are
            // faster than the base delay.
            for to in ["a", "d"] {
                let jittered = between("b", to);
                let base = 400.0 + WORK;
                assert!(
                    minimum(&jittered) >= WORK,
                    "as {}: b to {to}: {jittered:?}",
                    user.name()
                );
                assert!(
                    share(&jittered, |ms| ms < base) > 0.1,
                    "as {}: b to {to}: {jittered:?}",
                    user.name()
                );
                assert!(
                    share(&jittered, |ms| ms > base) > 0.1,
                    "as {}: b to {to}: {jittered:?}",
                    user.name()
                );
            }

            // The request or its response is lost with a probability of 44 %, and retransmitted
            // after at least 200 ms. The lossless paths show how many are slow only because the
            // machine is busy.
            let lossy = [between("c", "a"), between("c", "d")].concat();
            let plain = [
                between("a", "d"),
                between("a", "a"),
                between("d", "a"),
                between("d", "d"),
            ]
            .concat();
            assert!(
                minimum(&lossy) >= 24.0 + WORK - 0.01,
                "as {}: {lossy:?}",
                user.name()
            );
            let (slow, slow_anyway) = (
                share(&lossy, |ms| ms > 200.0),
                share(&plain, |ms| ms > 200.0),
            );
            let retransmitted = (slow - slow_anyway) / (1.0 - slow_anyway);
            assert!(
                (0.15..0.85).contains(&retransmitted),
                "as {}: {slow}, {slow_anyway} without loss: {lossy:?}",
                user.name()
            );
            let simulated = on_time_share(&out.join("simulated/p0-t0-r0-s0"), "c");
            let seen = on_time_share(&trial, "c") / on_time_share(&trial, "a");
            assert!((0.4..0.7).contains(&simulated), "{simulated}");
            assert!(
                (seen - simulated).abs() < 0.35,
                "as {}: {seen} in the lab, {simulated} in simulation",
                user.name()
            );
            unchanged(&user, &host);
        }
    });
}

/// Returns the `packets_dropped` value of a trial, which is empty if unknown.
fn packets_dropped(trial: &std::path::Path) -> String {
    let conduct = lines(&trial.join("conduct.csv"));
    let dropped = conduct
        .iter()
        .find(|line| line["what"] == "packets_dropped");
    dropped.unwrap()["value"].clone()
}

/// In the simulation, only probing delays the change, by half a second.
fn assert_simulation_follows_the_change(out: &Path) {
    let simulated = lines(&out.join("simulated/p0-t0-r0-s1/routing.csv"));
    let [to_a, to_d] = ["i1", "i2"].map(|instance| {
        simulated
            .iter()
            .filter(|line| line["node"] == "b" && line["instance"] == instance)
            .map(|line| number(line, "requests"))
            .sum::<f64>()
    });
    let simulated = to_d / (to_a + to_d);
    assert!((0.58..0.67).contains(&simulated), "{simulated}");
}

/// Round robin uses both instances throughout, so it shows the path delays. `nearest` shows whether
/// proxies notice the change. The second trial must start with the initial delays again.
///
/// Requests are checked against the actual time of the change, which may be a second late on a busy
/// machine.
#[test]
fn delay_change_affects_packets_and_is_noticed_by_proxies() {
    run_on_private_host(|| {
        const STRATEGIES: &str = "{policy: round-robin}, {name: nearest, policy: proximity, parameters: {alpha: 1, nearest: true, \
                              weights: followed, interval: 50ms}}";
        for user in User::all() {
            let host = Host::look();
            user.write("net.csv", BEFORE);
            user.write("other.csv", AFTER);
            let event = "timeline:\n  - {at: 6s, do: {matrix: other.csv}}\n";
            let balancing = "  duration: 18s\n  timeout: 8s\n  probeEvery: 500ms\n";
            user.write(
                "plan.yaml",
                &plan("matrix: net.csv", STRATEGIES, balancing, event),
            );
            user.succeed(&["run", "plan.yaml", "--output", "out"]);
            let out = user.folder().join("out");
            for (strategy, nodes) in [("s0", &["a", "d"][..]), ("s1", &["a"][..])] {
                let trial = out.join(format!("trials/p0-t0-r0-{strategy}"));
                let (requests, events) = (
                    lines(&trial.join("requests.csv")),
                    lines(&trial.join("events.csv")),
                );
                let begun = number(&events[0], "at_s") * 1e3 + number(&events[0], "late_ms");
                let over = begun + number(&events[0], "took_ms");
                assert!(
                    begun >= 6_000.0 && over < 12_000.0,
                    "as {}: {events:?}",
                    user.name()
                );
                let before = (0.0, begun);
                let after = (over, f64::INFINITY);
                for (to, then, now) in [("a", 20.0, 1_200.0), ("d", 1_200.0, 10.0)] {
                    if nodes.contains(&to) {
                        let old = latencies(&requests, ("b", to), before);
                        assert!(
                            minimum(&old) >= then + WORK - 0.01,
                            "as {}, {strategy}: b to {to}: {old:?}",
                            user.name()
                        );
                    }
                    if strategy == "s0" {
                        let new = latencies(&requests, ("b", to), after);
                        assert!(
                            new.len() >= 5 && minimum(&new) >= now + WORK - 0.01,
                            "b to {to} after: {new:?}"
                        );
                        // No request could be this fast before the change, however busy the machine
                        // is.
                        let nearer = now < then && minimum(&new) < then + WORK;
                        assert!(
                            now > then || nearer,
                            "as {}: b to {to} after: {new:?}",
                            user.name()
                        );
                    }
                }
                // A path whose delay does not change.
                let same = latencies(&requests, ("c", "d"), (0.0, f64::INFINITY));
                assert!(
                    minimum(&same) >= 24.0 + WORK - 0.01,
                    "as {}: {same:?}",
                    user.name()
                );
                // Exclude requests that ended before the change, since a slow start may have lost
                // some.
                let lost: Vec<_> = requests
                    .iter()
                    .filter(|line| {
                        number(line, "intended_ms") + number(line, "latency_ms") >= begun
                    })
                    .filter(|line| line["outcome"] != "ok")
                    .collect();
                assert!(
                    lost.is_empty(),
                    "as {}, {strategy}: {} of {}: {lost:?}",
                    user.name(),
                    lost.len(),
                    requests.len()
                );
                // netem does not count overflows separately from configured loss, so the value may
                // be empty.
                let dropped = packets_dropped(&trial);
                assert!(
                    matches!(dropped.as_str(), "" | "0.000000"),
                    "as {}, {strategy}: {dropped:?}",
                    user.name()
                );
                if strategy == "s1" {
                    // The nearest instance changes from `a` to `d` after the next probe. Proxies
                    // probe twice a second, and a probe takes 1.2 s.
                    let (old, new) = (
                        share_to_d(&requests, (0.0, begun)),
                        share_to_d(&requests, (over + 3_000.0, f64::INFINITY)),
                    );
                    assert!(
                        old < 0.1 && new > 0.9,
                        "as {}: of b to d {old} before {begun} ms, {new} after",
                        user.name()
                    );
                }
            }
            assert_simulation_follows_the_change(&out);
            unchanged(&user, &host);
        }
    });
}
