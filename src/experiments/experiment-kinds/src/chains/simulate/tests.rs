//! Compares external programs with the equivalent built-in policies.
#![allow(clippy::unwrap_used)]

use std::path::Path;

use longhaul_external_policies::{PolicyConnection, ReplyError};
use serde_json::{Value, json};

use longhaul_experiment::kind_traits::{SimulationResult, TrialClockReading, TrialError};
use longhaul_experiment::trials::Plan;

/// A program that picks the least loaded instance, or the first of them on a tie.
struct First {
    /// The program's reply to the hello message.
    ready: Value,
    took_ms: u32,
    received: Vec<Value>,
}

impl PolicyConnection for First {
    fn tell(&mut self, line: &str) {
        self.received
            .push(longhaul_core::json::from_str(line).unwrap());
    }

    fn ask(&mut self, line: &str) -> Result<String, ReplyError> {
        let question: Value = longhaul_core::json::from_str(line).unwrap();
        let load = &question["load"];
        let answer = if question.get("hello").is_some() {
            self.ready.clone()
        } else if question.get("path").is_some() {
            let services = (1..=3).map(|service| first(&load[format!("s{service}")]));
            json!({"instances": services.collect::<Vec<_>>(), "tookMs": self.took_ms})
        } else {
            json!({"instance": first(load), "tookMs": self.took_ms})
        };
        Ok(answer.to_string())
    }
}

fn first(load: &Value) -> String {
    (1..=load.as_object().unwrap().len())
        .map(|number| format!("i{number}"))
        .min_by_key(|name| load[name].as_u64())
        .unwrap()
}

fn plan(strategy: &str) -> Plan {
    let text = format!(
        "apiVersion: longhaul/v1\nname: it\nquestion: what\ntestbed: simulation\n\
         topologies: [{{uniform: {{nodes: 3, delay: 600us}}}}]\nstrategies: [{{name: it, {strategy}}}]\n\
         chains:\n  services: 3\n  replicas: 7\n  cores: 8\n  work: 50ms\n  messageBytes: 1000\n\
         \x20 load: {{rate: 300/s}}\n  duration: 8s\n"
    );
    Plan::load(Path::new("plan.yaml"), |_| Ok(text.clone().into_bytes())).unwrap()
}

fn policy(strategy: &str) -> SimulationResult {
    let plan = plan(strategy);
    let trial = plan.trials().next().unwrap();
    let scenario = &trial.point.scenario;
    scenario
        .simulate(&trial, &TrialClockReading::default)
        .unwrap()
}

fn program(ready: Value, took_ms: u32) -> (Result<SimulationResult, TrialError>, Vec<Value>) {
    let mut program = First {
        ready,
        took_ms,
        received: Vec::new(),
    };
    let plan = plan("program: [mine]");
    let trial = plan.trials().next().unwrap();
    let scenario = &trial.point.scenario;
    let simulated = scenario.simulate_program(&trial, &TrialClockReading::default, &mut program);
    (simulated.unwrap(), program.received)
}

#[test]
fn sidecar_program_matches_builtin_policy() {
    for (ready, parameters) in [
        (json!({"ready": true, "asks": "picks"}), "refresh: 0ms"),
        (
            json!({"ready": true, "asks": "picks", "everyMs": 500}),
            "refresh: 500ms",
        ),
    ] {
        let known = policy(&format!(
            "policy: sidecars-first, parameters: {{takes: 0ms, {parameters}}}"
        ));
        let (own, received) = program(ready, 0);
        assert_eq!(own.unwrap(), known, "{parameters}");
        assert_eq!(received[0]["oneWayMs"], json!(vec![[0.6; 3]; 3]));
        let ends = received.iter().filter(|line| line.get("end").is_some());
        assert!(ends.count() > 2_000);
    }
}

#[test]
fn central_program_decides_one_request_at_a_time() {
    let known = policy("policy: central, parameters: {takes: 2ms, latency: 0, carbon: 0}");
    let (own, _) = program(json!({"ready": true, "asks": "paths"}), 2);
    let own = own.unwrap().outcome.metrics;
    for metric in ["makespan", "p95", "schedulerLoad"] {
        let own = own[metric];
        let known = known.outcome.metrics[metric];
        assert!(
            (own - known).abs() < 0.02 * known,
            "{metric}: {own} {known}"
        );
    }
}

#[test]
fn invalid_reply_ends_trial() {
    let (wrong, _) = program(json!({"ready": true, "asks": "weights"}), 0);
    let Err(TrialError::Program(ReplyError::Wrong(why))) = wrong else {
        panic!("{wrong:?}");
    };
    assert!(why.starts_with("`asks` is `weights`"), "{why}");
    let (late, received) = program(json!({"ready": true, "asks": "picks"}), 60_001);
    let late = late.unwrap_err().to_string();
    assert!(late.contains("`tookMs` is 60001;"), "{late}");
    assert_eq!(
        received.len(),
        1,
        "nothing happens after the first question"
    );
}
