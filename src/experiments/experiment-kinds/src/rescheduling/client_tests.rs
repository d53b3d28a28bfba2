//! Tests of the clients' nodes, of routing to replicas, and of calls with their own times.
#![allow(clippy::unwrap_used)]

use std::path::Path;

use longhaul_experiment::kind_traits::TrialClockReading;
use longhaul_experiment::plan::PlanError;
use longhaul_experiment::trials::Plan;

const MATRIX: &str = ",eu,us,jp\neu,0,40,120\nus,40,0,70\njp,120,70,0\n";

/// A request takes 3 ms without delays.
const APPLICATION: &str = "apiVersion: longhaul/v1
services: [{name: web, cpu: 1, memory: 1}, {name: db, cpu: 1, memory: 1}]
requests: {get: {to: web, time: 1ms, then: [{to: db, time: 2ms}]}}
";

fn load(policy: &str, application: &str, fields: &[&str]) -> Result<Plan, PlanError> {
    let text = format!(
        "apiVersion: longhaul/v1\nname: it\ntestbed: simulation\ntopologies: [{{matrix: m.csv}}]\n\
         strategies: [{{policy: {policy}}}]\nrescheduling:\n  application: app.yaml\n  \
         nodes: {{cpu: 2000, memory: 9}}\n  duration: 20s\n  warmUp: 10s\n  \
         load: {{rate: 1000/s, arrivals: fixed}}\n  \
         trigger: {{every: 1s, window: 1s, target: 5ms, coolDown: 60s}}\n  {}\n",
        fields.join("\n  ")
    );
    Plan::load_with(Path::new("plan.yaml"), &[], |path: &Path| {
        let content = match path.to_str() {
            Some("plan.yaml") => text.as_str(),
            Some("app.yaml") => application,
            _ => MATRIX,
        };
        Ok(content.as_bytes().to_vec())
    })
}

fn mean_of(plan: &Plan) -> f64 {
    let trial = plan.trials().next().unwrap();
    let result = trial
        .point
        .scenario
        .simulate(&trial, &TrialClockReading::default);
    result.unwrap().outcome.metrics["meanTime"]
}

#[track_caller]
fn assert_mean(policy: &str, application: &str, fields: &[&str], expected_ms: f64) {
    let mean = mean_of(&load(policy, application, fields).unwrap());
    assert!(
        (mean / expected_ms - 1.0).abs() < 0.05,
        "{fields:?}: {mean}"
    );
}

const IN_JAPAN: &str = "services: {web: {start: jp}, db: {start: jp}}";
const COPIES: &str =
    "services: {web: {replicas: 2, start: [eu, jp]}, db: {replicas: 2, start: [eu, jp]}}";

/// At 1,000 requests per second, calls of 2 ms would overload a core.
#[test]
fn times_of_calls_occupy_no_core() {
    assert_mean("stay", APPLICATION, &[IN_JAPAN], 3.0);
    assert_mean(
        "stay",
        APPLICATION,
        &[IN_JAPAN, "service: {time: {fixed: 0.5ms}}"],
        4.0,
    );
}

#[test]
fn weights_are_the_default_mix() {
    let application = APPLICATION.replace("{get:", "{slow: {weight: 3, to: web, time: 43ms}, get:");
    assert_mean("stay", &application, &[IN_JAPAN], 33.0);
}

#[test]
fn service_is_required_if_a_call_has_no_time() {
    let application = APPLICATION.replace(", time: 2ms", "");
    let error = load("stay", &application, &[]).err().unwrap();
    let message = error.to_string();
    assert!(
        message.contains("1 of the application's 2 calls have no `time`"),
        "{message}"
    );
}

#[test]
fn policy_moves_services_to_the_clients() {
    assert_mean("search", APPLICATION, &[IN_JAPAN, "clients: eu"], 3.0);
    // A fifth of the users stay 80 ms away.
    assert_mean(
        "search",
        APPLICATION,
        &[IN_JAPAN, "clients: {eu: 1, us: 4}"],
        19.0,
    );

    let pinned = APPLICATION.replace("name: db,", "name: db, pinned: true,");
    assert_mean(
        "search",
        &pinned,
        &[IN_JAPAN, "clients: eu", "routing: round-robin"],
        233.0,
    );
}

#[test]
fn pinned_store_needs_a_node() {
    let pinned = APPLICATION.replace("name: db,", "name: db, pinned: true,");
    for (field, count) in [("clients: eu", 1), ("pinned: {db: jp}", 0), (IN_JAPAN, 0)] {
        let refusals = load("stay", &pinned, &[field]).unwrap().refusals();
        assert_eq!(refusals.len(), count, "{field}: {refusals:?}");
    }
}

#[test]
fn calls_go_to_the_nearest_replica_only_on_request() {
    let clients = "clients: [eu, jp]";
    assert_mean(
        "stay",
        APPLICATION,
        &[COPIES, clients, "routing: nearest"],
        3.0,
    );
    assert_mean(
        "search",
        APPLICATION,
        &[COPIES, "clients: us", "routing: nearest"],
        3.0,
    );

    let in_turn = load("stay", APPLICATION, &[COPIES, clients]).unwrap();
    assert!(mean_of(&in_turn) > 100.0);
}

#[test]
fn invalid_clients_are_refused() {
    for (clients, expected) in [
        ("clients: [eu, mars]", "mars"),
        ("clients: {eu: -1}", "from 0 to 1000000"),
        ("clients: {eu: 0}", "`clients`"),
        ("clients: []", "`clients`"),
    ] {
        let error = load("stay", APPLICATION, &[clients]).err().unwrap();
        assert!(error.to_string().contains(expected), "{error}");
    }
}
