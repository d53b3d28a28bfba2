//! Compares simulated chains with closed-form results.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;
use std::path::Path;

use longhaul_experiment::kind_traits::TrialClockReading;
use longhaul_experiment::plan::{Plan, PlanError};
use longhaul_experiment::trial_outcome::TrialOutcome;

fn load(strategy: &str, chains: &str) -> Result<Plan, PlanError> {
    let text = format!(
        "apiVersion: longhaul/v1\nname: it\nquestion: what\ntestbed: simulation\n\
         topologies: [{{uniform: {{nodes: 10, delay: 600us}}}}]\nstrategies: [{{name: it, policy: {strategy}}}]\n\
         chains:\n  services: 10\n  replicas: 50\n  cores: 24\n  work: 50ms\n  messageBytes: 1000\n\
         \x20 latencyFactor: 13.01\n  bandwidthFactor: 97%\n{chains}"
    );
    Plan::load(Path::new("plan.yaml"), |_| Ok(text.clone().into_bytes()))
}

fn run(strategy: &str, chains: &str) -> TrialOutcome {
    let plan = load(strategy, chains).unwrap();
    let trial = plan.trials().next().unwrap();
    trial
        .point
        .scenario
        .simulate(&trial, &TrialClockReading::default)
        .unwrap()
        .outcome
}

/// GOLDEN: ten hops of 50 ms service time and 7.81425 ms transfer time, plus the scheduling
/// overhead.
#[test]
fn unloaded_latency_matches_closed_form() {
    let quiet = "  load: {rate: 1/s, arrivals: fixed}\n  duration: 20s\n";
    // 1,000 bytes at 121.25 MB/s take 8,247.4 ns.
    let transfer = 0.6 * 13.01 + 0.008_247_4;
    for (strategy, more) in [
        ("sidecars", 9.0),
        ("sidecars, parameters: {takes: 0ms}", 0.0),
        ("central", 2.0),
        ("central, parameters: {through: true}", 2.0 + transfer),
    ] {
        let found = run(strategy, quiet).metrics["makespan"];
        let expected = 10.0 * (50.0 + transfer) + more;
        assert!(
            (found - expected).abs() < 1e-5,
            "{strategy}: {found}, not {expected} ms"
        );
    }
}

/// GOLDEN: a central scheduler that takes 2 ms per decision behaves as an M/D/1 queue. At 437.5
/// requests/s, it adds as much latency as nine sidecars.
#[test]
fn central_scheduler_matches_md1_queue() {
    for rate in [100, 300, 437] {
        let load = f64::from(rate) * 0.002;
        let takes = 2.0;
        let expected = takes + load * takes / (2.0 * (1.0 - load));
        let found = run_at_rate("central", rate).metrics["makespan"] - 578.142_474;
        assert!(
            (found - expected).abs() < 0.15 * expected,
            "{rate}/s: {found}, not {expected} ms"
        );
    }
    let over = run_at_rate("central", 600);
    assert!(
        over.metrics["makespan"].is_nan() && over.metrics["unfinished"] > 0.1,
        "{:?}",
        over.metrics
    );
    assert!(run_at_rate("sidecars", 600).metrics["makespan"] < 590.0);
}

fn run_at_rate(strategy: &str, rate: u32) -> TrialOutcome {
    run(
        strategy,
        &format!("  load: {{rate: {rate}/s}}\n  duration: 60s\n"),
    )
}

#[test]
fn stale_loads_cause_herding() {
    let load = "  load: {rate: 2000/s}\n  duration: 20s\n";
    let fresh = run(
        "sidecars, parameters: {refresh: 0ms, latency: 0, carbon: 0}",
        load,
    )
    .metrics["jain"];
    let herd = run(
        "sidecars-first, parameters: {refresh: 2s, own: false}",
        load,
    )
    .metrics["jain"];
    assert!(fresh > 0.95 && herd < 0.7 * fresh, "{fresh} {herd}");
}

/// GOLDEN: all work runs in the eighth region, which has the lowest carbon intensity, so only the
/// path to that region changes.
#[test]
fn link_events_affect_running_requests() {
    let calm = run_with_events("");
    assert_eq!(
        run_with_events("{at: 0s, do: {link: {from: n8, delay: 10ms}}}"),
        calm
    );
    let far = run_with_events("{at: 0s, do: {link: {from: n1, delay: 10ms}}}");
    let late = far["makespan"] - calm["makespan"];
    assert!((late - 9.4 * 13.01).abs() < 1e-5, "{late}");
    let cut = run_with_events("{at: 10s, for: 3s, do: {link: {between: [n1, n8], loss: 100%}}}");
    assert!(cut["unfinished"] < 0.01, "{cut:?}");
    assert!((cut["p50"] - calm["p50"]).abs() < 1e-5, "{cut:?}");
    assert!(cut["p99"] > calm["p99"] + 1_000.0, "{cut:?}");
}

fn run_with_events(events: &str) -> BTreeMap<String, f64> {
    let greenest = "sidecars, parameters: {takes: 0ms, load: 0, latency: 0, carbon: 1}";
    let load = "  load: {rate: 1/s, arrivals: fixed}
  duration: 40s";
    run(
        greenest,
        &format!(
            "{load}
timeline: [{events}]
"
        ),
    )
    .metrics
}

#[test]
fn invalid_plans_are_rejected() {
    let crossing = "sweep: [{vary: chains.cores, over: [1, 2]}]\nclaims: [{says: so, crossing: \
                    {metric: p50, of: it, with: it, over: load, between: [1, 2]}}]";
    for (more, wanted) in [
        ("  actors: 0", "actors is 0; it has to be from 1 to 100000"),
        ("  carbon: [1]", "a number from 0 to 10000 for each region"),
        (
            "timeline: [{at: 1s, do: {cut: n1}}]",
            "unknown variant `cut`, expected one of link",
        ),
        (
            crossing,
            "no sweep label `load`; expected one of chains.cores",
        ),
    ] {
        let chains = format!("  load: {{rate: 1/s}}\n  duration: 20s\n{more}\n");
        let error = load("central", &chains).unwrap_err().to_string();
        assert!(error.contains(wanted), "{error}");
    }
}
