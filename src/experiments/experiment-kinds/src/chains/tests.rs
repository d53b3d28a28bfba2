//! Compares simulated chains with closed-form results.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;
use std::path::Path;

use longhaul_experiment::kind_traits::TrialClockReading;
use longhaul_experiment::plan::PlanError;
use longhaul_experiment::trial_outcome::TrialOutcome;
use longhaul_experiment::trials::Plan;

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
}

#[test]
fn load_that_overwhelms_a_central_scheduler_spares_sidecars() {
    let over = run_at_rate("central", 600);
    assert!(
        over.metrics["makespan"].is_nan() && over.metrics["unfinished"] > 0.1,
        "{:?}",
        over.metrics
    );
    assert!(run_at_rate("sidecars", 600).metrics["makespan"] < 590.0);
}

/// Ten hops of 600 µs take 6 ms.
#[test]
fn solver_without_a_route_fails_the_trial() {
    for (within, expected) in [
        ("7ms", Ok(true)),
        (
            "5ms",
            Err("the solver finds no route within 5ms; raise `chains.within`".to_owned()),
        ),
    ] {
        let chains = format!("  load: {{rate: 1/s}}\n  duration: 10s\n  within: {within}\n");
        let plan = load("central, parameters: {solver: labels}", &chains).unwrap();
        let trial = plan.trials().next().unwrap();

        let scenario = &trial.point.scenario;
        let result = scenario.simulate(&trial, &TrialClockReading::default);
        let is_measured = result.map(|result| result.outcome.clocked.contains_key("decision"));
        assert_eq!(
            is_measured.map_err(|error| error.to_string()),
            expected,
            "{within}"
        );
    }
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

const STEADY: &str = "  load: {rate: 100/s, arrivals: fixed}\n  duration: 30s\n";

/// The requests of about 28.3 s are counted, as the last ones have no time to finish.
#[test]
fn failed_scheduler_loses_the_requests_of_its_outage() {
    let outage = format!("{STEADY}timeline: [{{at: 5s, for: 10s, do: {{fail: scheduler}}}}]\n");
    let [central, sidecars] = ["central", "sidecars"].map(|policy| run(policy, &outage).metrics);
    assert!(
        (central["lost"] - 10.0 / 28.27).abs() < 0.005,
        "{central:?}"
    );
    assert!(
        (central["unfinished"] - central["lost"]).abs() < 1e-9,
        "{central:?}"
    );
    assert!(sidecars["unfinished"] < 1e-9, "{sidecars:?}");
}

#[test]
fn failed_hosts_lose_requests_until_they_are_noticed() {
    for (policy, what) in [
        ("sidecars-two", "{hosts: 50}"),
        ("central", "{hosts: 100}"),
        ("sidecars-two", "{region: n3}"),
    ] {
        let [fast, slow] = ["1s", "5s"].map(|detection| {
            let plan = format!(
                "{STEADY}  detection: {detection}\ntimeline: [{{at: 5s, do: {{fail: {what}}}}}]\n"
            );
            run(policy, &plan).metrics
        });
        // The requests that are under way add about half a second to the detection time.
        assert!(
            fast["lost"] > 0.0 && fast["lost"] < 1.6 / 28.0,
            "{policy}, {what}: {fast:?}"
        );
        assert!(
            slow["lost"] > 2.5 * fast["lost"] && slow["lost"] < 5.6 / 28.0,
            "{policy}, {what}: {slow:?}"
        );
        assert!(
            (slow["unfinished"] - slow["lost"]).abs() < 1e-9,
            "{policy}, {what}: {slow:?}"
        );
    }
}

#[test]
fn repaired_hosts_serve_again() {
    let plan = format!("{STEADY}timeline: [{{at: 5s, for: 2s, do: {{fail: {{hosts: 500}}}}}}]\n");
    for policy in ["central", "sidecars"] {
        let metrics = run(policy, &plan).metrics;
        assert!(
            (2.0..2.7).contains(&(metrics["lost"] * 28.27)),
            "{policy}: {metrics:?}"
        );
    }
}

#[test]
fn failures_without_an_effect_are_refused() {
    for (rest, expected) in [
        ("timeline: [{at: 1s, do: {fail: {hosts: 501}}}]", "hosts"),
        (
            "timeline: [{at: 1s, do: {fail: {region: n11}}}]",
            "region `n11`",
        ),
        (
            "  detection: 2s\ntimeline: [{at: 1s, do: {fail: scheduler}}]",
            "plans in which hosts fail",
        ),
    ] {
        let message = load("central", &format!("{STEADY}{rest}"))
            .unwrap_err()
            .to_string();
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn stored_run_has_the_metrics_of_a_new_one() {
    let run = longhaul_harness::fixtures::folder("0.2.0").join("chains");
    let (_, description) = longhaul_experiment::run::RunDirectory::existing(&run).unwrap();
    for (name, unit) in [("energy", "J"), ("emissions", "µg")] {
        let mut stored = description.metrics.iter();
        let stored = stored.find(|metric| metric.name == name).unwrap();
        let new = super::METRICS
            .iter()
            .find(|metric| metric.name == name)
            .unwrap();
        assert_eq!((stored.what.as_str(), stored.unit), (&*new.what, new.unit));
        assert_eq!(stored.unit.name(), unit);
    }
}
