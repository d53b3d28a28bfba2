//! Runs every built-in policy, with its defaults, in every kind of plan that accepts it. Each
//! problem has an obvious improvement.

use std::path::Path;

use longhaul_experiment::kind_traits::TrialClockReading;
use longhaul_experiment::trial_outcome::TrialOutcome;
use longhaul_experiment::trials::Plan;

use crate::KINDS;

/// The policies that are meant to do nothing.
const IDLE: [&str; 1] = ["stay"];

/// The policies that act without looking at what the metric measures.
const BLIND: [&str; 3] = ["kubernetes", "random", "round-robin"];

/// Services on four continents that fit on two nodes. Their calls have no sizes.
const SHOP: &str = "apiVersion: longhaul/v1
services:
  - {name: front, cpu: 500, memory: 64}
  - {name: cart, cpu: 500, memory: 64}
  - {name: catalogue, cpu: 500, memory: 64}
  - {name: search, cpu: 500, memory: 64}
  - {name: cache, cpu: 500, memory: 64}
  - {name: db, cpu: 500, memory: 64}
requests:
  browse:
    to: front
    then:
      - {to: cart}
      - {to: search, then: [{to: cache}]}
      - {to: catalogue, times: 3, then: [{to: db}]}
";

const CONTINENTS: &str = "topologies: [{uniform: {nodes: 6, delay: 50ms}}]\n";

const PLACEMENT: &str = "placement:
  services: {graph: shop.yaml}
  nodes: {cpu: 2000, memory: 256}
  start: fitting
";

const RESCHEDULING: &str = "rescheduling:
  application: shop.yaml
  nodes: {cpu: 2000, memory: 256}
  pinned: [front]
  start: random
  service: {time: {fixed: 1ms}}
  duration: 30s
  load: {rate: 5/s}
  trigger: {every: 2s, window: 4s, target: 100ms, coolDown: 20s}
";

/// Only the instance on the clients' node answers in time.
const BALANCING: &str = "balancing:
  duration: 90s
  warmUp: 60s
  service: {time: {fixed: 2ms}}
  instances: {on: [n2, n1, n3]}
  clients: {on: [n1], each: 4, rate: 20/s, arrivals: poisson}
  qos: {within: 50ms, atLeast: 90%, window: 5s}
";

const DOMAINS: &str = "domains:
  application: {generated: {each: 4, links: 2}}
  duration: 30s
  propose: {every: 1s, timeout: 1s}
";

/// One replica of each service could serve only a quarter of the requests.
const CHAINS: &str = "topologies: [{uniform: {nodes: 2, delay: 1ms}}]
chains:
  services: 2
  replicas: 16
  cores: 1
  work: 50ms
  messageBytes: 100
  load: {rate: 80/s, arrivals: poisson}
  duration: 10s
";

fn load(strategy: &str, body: &str) -> Plan {
    let topologies = if body.starts_with("topologies") {
        ""
    } else {
        CONTINENTS
    };
    let text = format!(
        "apiVersion: longhaul/v1\nname: it\ntestbed: simulation\nstrategies: [{strategy}]\n\
         {topologies}{body}"
    );
    let read = |path: &Path| {
        let content = if path.ends_with("shop.yaml") {
            SHOP
        } else {
            &text
        };
        Ok(content.as_bytes().to_vec())
    };
    Plan::load_with(Path::new("plan.yaml"), &[], read).expect("a plan")
}

fn outcome(plan: &Plan) -> TrialOutcome {
    let trial = plan.trials().next().expect("a trial");
    let result = trial
        .point
        .scenario
        .simulate(&trial, &TrialClockReading::default);
    result.expect("a result").outcome
}

fn run(policy: &str, body: &str) -> TrialOutcome {
    outcome(&load(&format!("{{policy: {policy}}}"), body))
}

/// Returns whether a policy acts, and the cost of its result as a share of that of the start.
fn judge(kind: &str, policy: &str) -> (bool, f64) {
    match kind {
        "placement" => {
            let metrics = run(policy, PLACEMENT).metrics;
            (
                metrics["moves"] > 0.0,
                metrics["cost"] / metrics["startCost"],
            )
        }
        "rescheduling" => {
            let metrics = run(policy, RESCHEDULING).metrics;
            let start = run("stay", RESCHEDULING).metrics["meanTime"];
            (metrics["moves"] > 0.0, metrics["meanTime"] / start)
        }
        "balancing" => {
            let metrics = run(policy, BALANCING).metrics;
            // Without a choice, two of three requests would be late.
            (
                metrics["requestsOk"] > 0.0,
                (1.0 - metrics["requestsOk"]) * 1.5,
            )
        }
        "domains" => {
            let outcome = run(policy, DOMAINS);
            let start: f64 = outcome.tables[0].rows[0][1].parse().expect("an affinity");
            let metrics = outcome.metrics;
            (metrics["migrations"] > 0.0, metrics["cut"] / start)
        }
        "chains" => {
            let metrics = run(policy, CHAINS).metrics;
            (metrics["jain"] > 1.0 / 16.0, metrics["unfinished"] / 0.75)
        }
        _ => panic!("the kind `{kind}` has policies, but no problem in this test"),
    }
}

#[test]
fn every_policy_acts_and_every_optimiser_beats_the_start() {
    let mut faults = Vec::new();
    let mut count = 0;
    for kind in KINDS {
        for policy in kind.policies() {
            let name = policy.name;
            let (has_acted, cost) = judge(kind.name(), name);
            let is_optimiser = !IDLE.contains(&name) && !BLIND.contains(&name);
            let has_improved = cost < 0.95;
            if has_acted == IDLE.contains(&name) || (is_optimiser && !has_improved) {
                faults.push(format!(
                    "{name} in {}: acts {has_acted}, cost {cost}",
                    kind.name()
                ));
            }
            count += 1;
        }
    }
    assert!(count >= 40, "{count}");
    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
fn anew_false_places_nothing_and_says_so() {
    for body in [PLACEMENT, RESCHEDULING] {
        let plan = load("{policy: ilp, parameters: {anew: false}}", body);
        assert!(outcome(&plan).metrics["moves"] < 1.0);
        let warnings = plan.warnings();
        let [warning] = &warnings[..] else {
            panic!("{warnings:?}");
        };
        assert!(
            warning.starts_with("ilp places nothing") && warning.contains("remove that"),
            "{warning}"
        );
    }
}

#[test]
fn requests_that_all_time_out_fire_the_trigger() {
    let body = format!("{RESCHEDULING}  timeout: 500ms\n");
    assert!(run("pga", &body).metrics["moves"] > 0.0);
}

#[test]
fn calls_without_sizes_have_a_cost() {
    assert!(run("stay", PLACEMENT).metrics["cost"] > 0.0);
}
