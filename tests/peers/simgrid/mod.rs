//! Compares longhaul's service chain simulation with `SimGrid`, the simulator used in the original
//! mesh scheduling study.
//!
//! Both simulate the same hosts, links and requests.

use std::path::Path;
use std::process::Command;

use longhaul_experiment::kind_traits::TrialClockReading;
use longhaul_experiment::trials::Plan;
use longhaul_harness::programs;
// Links the kinds, which then register themselves.
use longhaul_experiment_kinds as _;

const PLAN: &str = "\
apiVersion: longhaul/v1
name: beside-simgrid
question: Do both take the same time?
testbed: simulation
topologies: [{uniform: {nodes: 10, delay: 600us}}]
strategies: [{policy: sidecars, parameters: {takes: 0ms, refresh: 0ms}}]
chains:
  services: 10
  replicas: 50
  cores: 24
  actors: 8
  work: 50ms
  messageBytes: 1000
  latencyFactor: 13.01
  bandwidthFactor: 97%
  load: {rate: RATE/s}
  duration: 10s
";

/// Returns the mean request time in milliseconds in longhaul's simulation.
fn simulate(rate: u32) -> f64 {
    let text = PLAN.replace("RATE", &rate.to_string());
    let plan = Plan::load(Path::new("plan.yaml"), |_| Ok(text.clone().into_bytes())).unwrap();
    let trial = plan.trials().next().unwrap();
    trial
        .point
        .scenario
        .simulate(&trial, &TrialClockReading::default)
        .unwrap()
        .outcome
        .metrics["makespan"]
}

#[test]
fn request_times_match_simgrid() {
    if programs::find_or_skip("/usr/include/simgrid").is_none() {
        return;
    }
    let (folder, built) = (
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/peers/simgrid"),
        tempfile::tempdir().unwrap(),
    );
    let program = built.path().join("chain");
    let mut gcc = Command::new("g++");
    let compiled = gcc
        .args(["-O2", "-o"])
        .arg(&program)
        .arg(folder.join("chain.cpp"))
        .arg("-lsimgrid")
        .status();
    assert!(compiled.unwrap().success());
    for rate in [10, 100, 1_000] {
        let mut simgrid = Command::new(&program);
        let ran = simgrid
            .arg(folder.join("cluster.xml"))
            .arg(rate.to_string())
            .arg("--log=root.thres:error")
            .output();
        let printed = String::from_utf8(ran.unwrap().stdout).unwrap();
        let (expected, requests) = printed.trim().split_once(' ').unwrap();
        let (expected, requests): (f64, u32) =
            (expected.parse().unwrap(), requests.parse().unwrap());
        let actual = simulate(rate);
        println!("{rate}/s: {actual:.6} ms, SimGrid {expected:.6} ms for {requests} requests");
        assert!(
            requests > rate / 2 && (actual / expected - 1.0).abs() < 0.01,
            "{rate}/s: {actual}, SimGrid {expected} ms"
        );
    }
}
