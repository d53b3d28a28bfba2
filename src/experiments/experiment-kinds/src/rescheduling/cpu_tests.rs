//! Tests of services that share their node's CPU, and of the placer that knows it.
#![allow(clippy::unwrap_used)]

use std::any::Any;
use std::collections::BTreeMap;

use super::ReschedulingScenario;
use super::observed_workload::WindowCounts;
use super::tests::{load, run};
use longhaul_core::units::Span;
use longhaul_experiment::trials::Plan;

/// Service `a` calls `b` and then `c`.
const SEQUENCE: &str = "{get: {to: a, then: [{to: b}, {to: c}]}}";
const TRACED: &str = "{get: {to: a, time: 10ms, then: [{to: b, time: 10ms}, {to: c, time: 10ms}]}}";
const PACKED: &str = "pinned: {a: n1, b: n1, c: n1}";

fn text(policies: &str, requests: &str, fields: &str) -> String {
    let services = ["a", "b", "c"].map(|name| format!("{{name: {name}, cpu: 10, memory: 1}}"));
    format!(
        "apiVersion: longhaul/v1\nname: it\ntestbed: simulation\n\
         topologies: [{{uniform: {{nodes: 3, rtt: 10ms}}}}]\nstrategies: [{policies}]\n\
         rescheduling: {{application: {{services: [{}], requests: {requests}}}, localRtt: 0ms, \
         trigger: {{every: 2s, window: 4s, target: 1ms, coolDown: 20s}}, {fields}}}\n",
        services.join(", ")
    )
}

fn metric(policies: &str, requests: &str, fields: &str, name: &str) -> Vec<f64> {
    let outcomes = run(&load(&text(policies, requests, fields)).unwrap());
    Vec::from_iter(outcomes.iter().map(|outcome| outcome.metrics[name]))
}

fn scenario(plan: &Plan) -> &ReschedulingScenario {
    let scenario: &dyn Any = &*plan.points[0].scenario;
    scenario.downcast_ref().unwrap()
}

fn assert_near(found: f64, expected: f64, case: &str) {
    let error = found / expected - 1.0;
    assert!(error.abs() < 0.05, "{case}: {found} instead of {expected}");
}

/// Processor sharing lengthens work by 1 / (1 − ρ) on one core and by 1 / (1 − ρ²) on two, whatever
/// its distribution. Here ρ is 0.6.
#[test]
fn response_times_match_processor_sharing() {
    let exponential = "{exponential: 10ms}";
    for (cpu, rate, time, cores, expected) in [
        (1_000, 20, "{fixed: 10ms}", 99, 30.0 / 0.4),
        (1_000, 20, exponential, 1, 30.0 / 0.4),
        (
            2_000,
            40,
            "{logNormal: {mean: 10ms, cv: 1.5}}",
            99,
            30.0 / 0.64,
        ),
        (500, 10, "{fixed: 10ms}", 99, 60.0 / 0.4),
    ] {
        let fields = format!(
            "{PACKED}, nodes: {{cpu: {cpu}, memory: 9}}, duration: {}s, timeout: 60s, \
             load: {{rate: {rate}/s}}, service: {{time: {time}, cores: {cores}}}",
            16_000 / rate
        );
        let found = metric("{policy: stay}", SEQUENCE, &fields, "meanTime");
        assert_near(found[0], expected, &fields);
    }
}

#[test]
fn throughput_is_limited_by_the_node_and_by_the_cores_of_an_instance() {
    for (cpu, expected) in [(1_000, 100.0 / 3.0), (8_000, 100.0)] {
        let fields = format!(
            "{PACKED}, nodes: {{cpu: {cpu}, memory: 9}}, duration: 1s, load: {{rate: 1/s}}, \
             service: {{time: {{fixed: 10ms}}}}, loadTest: {{each: 20s, rates: [300/s], inFlight: 9}}"
        );
        let found = metric("{policy: stay}", SEQUENCE, &fields, "throughput");
        assert_near(found[0], expected, &fields);
    }
}

#[test]
fn times_of_calls_take_only_their_given_share_of_the_cpu() {
    let base = format!("{PACKED}, nodes: {{cpu: 1000, memory: 9}}, duration: 500s");
    let many = "service: {time: {fixed: 0ms}, cores: 99}";
    for (fields, expected) in [
        (String::new(), 30.0),
        (format!("{many}, cpuShare: 50%"), 15.0 + 15.0 / 0.4),
        (
            format!("{many}, services: {{b: {{cpuShare: 100%}}}}"),
            20.0 + 10.0 / 0.6,
        ),
    ] {
        let fields = format!("{base}, load: {{rate: 40/s}}, {fields}");
        let found = metric("{policy: stay}", TRACED, &fields, "meanTime");
        assert_near(found[0], expected, &fields);
    }

    let fields = format!("{base}, load: {{rate: 1/s}}, {many}, cpuShare: 1%");
    let error = load(&text("{policy: stay}", SEQUENCE, &fields)).unwrap_err();
    assert!(error.to_string().contains("needs calls with a `time`"));
}

#[test]
fn plan_that_varies_the_load_of_calls_without_cpu_knows_it() {
    let base = "nodes: {cpu: 1000, memory: 9}, duration: 5s";
    let sweep = "sweep: [{vary: rescheduling.load.rate, over: [9/s]}]\n";
    for (fields, more, expected) in [
        ("load: {rate: 1/s}", "", false),
        ("load: {rate: 1/s}", sweep, true),
        ("load: {rate: 1/s, stages: [{for: 2s, to: 9/s}]}", "", true),
        ("load: {rate: 1/s}, cpuShare: 10%", sweep, false),
    ] {
        let text = text("{policy: stay}", TRACED, &format!("{base}, {fields}")) + more;
        let plan = load(&text).unwrap();
        assert_eq!(scenario(&plan).ignores_load, expected, "{text}");
    }
}

/// Together the services need 1.5 cores, and packing them costs no traffic.
#[test]
fn search_relieves_a_node_that_a_placer_for_traffic_overloads() {
    let policies = "{name: time, policy: search}, \
                    {name: traffic, policy: search, parameters: {objective: traffic}}";
    let fields = "nodes: {cpu: 1000, memory: 9}, duration: 60s, warmUp: 30s, load: {rate: 50/s}, \
                  service: {time: {fixed: 10ms}}, \
                  services: {a: {start: n1}, b: {start: n1}, c: {start: n1}}";
    let good = metric(policies, SEQUENCE, fields, "good");
    assert!(good[0] > 0.99 && good[1] < 0.01, "{good:?}");
}

#[test]
fn mix_and_rate_come_from_the_counted_calls() {
    let requests = "{both: {to: a, then: [{to: b}, {to: c}]}, one: {to: a, then: [{to: b}]}, \
                    none: {to: a}, unused: {to: a, then: [{to: c, then: [{to: b}]}]}}";
    let fields = "pinned: [a], nodes: {cpu: 1000, memory: 9}, duration: 5s, \
                  load: {rate: 1/s, mix: {unused: 1}}, service: {time: {fixed: 1ms}}";
    let plan = load(&text("{policy: stay}", requests, fields)).unwrap();
    let counts = WindowCounts {
        length: Span::from_secs(4),
        requests: 100,
        calls: BTreeMap::from([((0, 1), 80), ((0, 2), 50)]),
    };

    let workload = scenario(&plan).observed_workload(&[], &counts, false);
    assert_near(workload.rate, 25.0, "rate");
    for (tree, share) in workload.requests.iter().zip([0.5, 0.3, 0.2, 0.0]) {
        assert!((tree.share - share).abs() < 0.01, "{workload:?}");
    }
}
