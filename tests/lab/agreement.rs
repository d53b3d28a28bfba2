//! Tests that a plan of each kind gives the same results in a lab as in simulation.

use std::fs;

use longhaul_harness::namespaces::run_on_private_host;
use serde_json::Value;

use crate::user::User;

const HEAD: &str = "\
apiVersion: longhaul/v1
name: same
testbed: simulation
repetitions: 1
topologies: [{uniform: {nodes: 3, delay: 50ms}}]
";

const BALANCING: &str = "\
strategies: [{policy: proximity, parameters: {alpha: 1.0}}]
balancing:
  duration: 5s
  warmUp: 1s
  service: {time: {fixed: 5ms}}
  instances: {on: [n1]}
  clients: {each: 1, rate: 10/s, arrivals: fixed}
  qos: {within: 80ms, atLeast: 90%, window: 1s}
";

const DOMAINS: &str = "\
strategies: [{policy: dreams}]
domains:
  application:
    file: services.yaml
  duration: 8s
  propose: {every: 1s, timeout: 1s}
";

const SERVICES: &str = "\
apiVersion: longhaul/v1
services: [{name: a, domain: n1}, {name: b, domain: n2, fixed: true}, {name: c, domain: n3, fixed: true}]
affinities: [{between: [a, b], strength: 90}, {between: [b, c], strength: 10}]
";

/// Runs `plan` on both testbeds. Its metrics may differ by these amounts, and `tables` not at all.
fn assert_agreement(plan: &str, tolerances: &[(&str, f64)], tables: &[&str]) {
    let user = User::all().pop().unwrap();
    user.write("plan.yaml", plan);
    user.write("services.yaml", SERVICES);
    let trials = ["simulation", "lab"].map(|testbed| {
        let set = format!("--set=testbed={testbed}");
        user.succeed(&["run", "plan.yaml", &set, "--shard=1/1", "--output", testbed]);
        user.folder().join(testbed).join("trials/p0-t0-r0-s0")
    });
    let contents = |file: &str| {
        trials
            .each_ref()
            .map(|trial| fs::read_to_string(trial.join(file)).unwrap())
    };

    let outcomes = contents("trial.json").map(|text| serde_json::from_str::<Value>(&text).unwrap());
    for (metric, tolerance) in tolerances {
        let [simulated, real] = outcomes
            .each_ref()
            .map(|outcome| outcome["metrics"][metric].as_f64().unwrap());
        assert!(simulated > 0.0, "{metric}");
        assert!(
            (simulated - real).abs() <= *tolerance,
            "{metric}: {simulated} in simulation, {real} in the lab"
        );
    }
    for table in tables {
        let [simulated, real] = contents(table);
        assert_eq!(simulated, real);
    }
}

#[test]
fn balancing() {
    run_on_private_host(|| {
        let tolerances = [("p50", 15.0), ("requestsOk", 0.1)];
        assert_agreement(&format!("{HEAD}{BALANCING}"), &tolerances, &[]);
    });
}

#[test]
fn domains() {
    run_on_private_host(|| {
        let tolerances = [("cut", 0.0), ("migrations", 0.0), ("voteTime", 100.0)];
        assert_agreement(&format!("{HEAD}{DOMAINS}"), &tolerances, &["placement.csv"]);
    });
}

/// The mean is about 105 ms. It would be 75 ms lower without `startTime`.
#[test]
fn rescheduling() {
    run_on_private_host(|| {
        let tolerances = [("moves", 0.0), ("meanTime", 40.0)];
        assert_agreement(include_str!("pair.yaml"), &tolerances, &["placement.csv"]);
    });
}
