//! Compares the transfer times of messages with calculated ones.
#![allow(clippy::unwrap_used)]

use std::path::Path;

use longhaul_experiment::kind_traits::TrialClockReading;
use longhaul_experiment::plan::PlanError;
use longhaul_experiment::trial_outcome::TrialOutcome;
use longhaul_experiment::trials::Plan;

/// Loads a plan in which a service on n1 sends 100 kB to one on n2, which is 5 ms away.
fn load(topology: &str, rest: &str) -> Result<Plan, PlanError> {
    let text = format!(
        "apiVersion: longhaul/v1\nname: it\nquestion: what\ntestbed: simulation\n\
         topologies: [{{uniform: {{nodes: 2, delay: 5ms}}{topology}}}]\nstrategies: [{{policy: stay}}]\n\
         rescheduling:\n  application: {{services: [{{name: a, cpu: 1, memory: 1}}, {{name: b, cpu: 1, memory: 1}}], \
         requests: {{put: {{to: a, then: [{{to: b, requestBytes: 100000, responseBytes: 1000}}]}}}}}}\n  \
         nodes: {{cpu: 1000, memory: 10}}\n  start: spread\n  duration: 10s\n  load: {{rate: 10/s, arrivals: fixed}}\n  \
         service: {{time: {{fixed: 1ms}}}}\n  localRtt: 0ms\n  trigger: {{every: 2s, target: 210ms, window: 5s, coolDown: 10s}}\n{rest}"
    );
    Plan::load(Path::new("plan.yaml"), |_| Ok(text.clone().into_bytes()))
}

fn outcome(topology: &str, rest: &str) -> TrialOutcome {
    let plan = load(topology, rest).unwrap();
    let trial = plan.trials().next().unwrap();
    let simulated = trial
        .point
        .scenario
        .simulate(&trial, &TrialClockReading::default);
    simulated.unwrap().outcome
}

fn metric(name: &str, topology: &str, rest: &str) -> f64 {
    outcome(topology, rest).metrics[name]
}

#[test]
fn loss_of_large_messages_is_a_caveat() {
    let cut = "timeline: [{at: 1s, for: 1s, do: {link: {loss: 100%}}}]";
    assert_eq!(outcome("", cut).caveats, [""; 0]);
    let caveats = outcome(", loss: 0.001%", "").caveats;
    assert!(caveats[0].contains("once per message"), "{caveats:?}");
}

#[test]
fn messages_take_their_time_at_the_rate_of_the_path() {
    // 70 frames out and one back, each with 66 bytes of headers, and two HTTP headers.
    let bits = 8.0 * (101_000.0 + 71.0 * 66.0 + 2.0 * 150.0);
    let event = "timeline: [{at: 0s, do: {link: {rate: 20mbit}}}]";
    for (topology, rest, transfer) in [
        ("", "", 0.0),
        (", rate: 100mbit", "", bits / 100e3),
        (", rate: 100mbit", event, bits / 20e3),
    ] {
        let found = metric("p50", topology, rest);
        assert!(
            (found - 12.0 - transfer).abs() < 0.01,
            "{topology} {rest}: {found} ms"
        );
    }
    // The requests need 8.4 Mbit/s.
    assert!(metric("good", ", rate: 9mbit", "") > 0.999);
    assert!(metric("good", ", rate: 4mbit", "") < 0.5);
}

#[test]
fn rates_beyond_the_model_are_refused() {
    let message = load(", rate: 100mbit, queue: 20ms", "")
        .unwrap_err()
        .to_string();
    assert!(message.contains("with a queue"), "{message}");
}

#[test]
fn recovery_ignores_requests_in_flight_during_a_change() {
    // Only the requests in flight at 8 s are slow in both directions.
    let timeline = "timeline: [{at: 1s, do: {link: {from: n1, to: n2, delay: 200ms}}}, \
                    {at: 8s, do: {link: {from: n1, to: n2, delay: 5ms}}}, \
                    {at: 8s, do: {link: {from: n2, to: n1, delay: 200ms}}}]";
    let metrics = outcome("", timeline).metrics;
    assert!(metrics["onTarget"] < 1.0);
    assert!(metrics["recovery"] < 1.0, "{metrics:?}");
}

#[test]
fn recovery_that_the_end_cuts_short_has_no_value() {
    const CUT: &str = "{at: 4s, do: {link: {loss: 100%}}}";
    let early = outcome("", &format!("timeline: [{CUT}]"));
    assert!(early.metrics["recovery"].is_infinite());
    let change = "{at: 9s, do: {link: {delay: 9ms}}}";
    let late = outcome("", &format!("timeline: [{CUT}, {change}]"));
    assert!(!late.metrics.contains_key("recovery"));
    assert!(late.caveats[0].contains("ended too soon"));
}

#[test]
fn load_test_is_limited_by_requests_in_flight() {
    let plain = outcome("", "").metrics;
    assert!(!plain.contains_key("throughput"));
    // A request takes 12 ms, so at 100/s a single slot serves every second one.
    for (limit, throughput, goodput) in [("", 100.0, 1.0), (", inFlight: 1", 50.0, 0.6)] {
        let test = format!("  loadTest: {{each: 4s, rates: [25/s, 100/s]{limit}}}");
        let found = outcome("", &test).metrics;
        assert!((found["throughput"] - throughput).abs() < 1.0, "{found:?}");
        assert!((found["goodput"] - goodput).abs() < 0.01, "{found:?}");
        for name in ["meanTime", "answered", "lost", "serviceTime"] {
            assert!((found[name] - plain[name]).abs() < 1e-9, "{name}");
        }
    }
    let error = load("", "  loadTest: {each: 1s, rates: [1/s], inFlight: 0}").unwrap_err();
    assert!(error.to_string().contains("from 1 to 10000"), "{error}");
}
