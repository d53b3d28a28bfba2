//! Tests of parsing plans with programs.

use std::path::Path;

use longhaul_experiment::plan::PlanOverride;
use longhaul_experiment::trial_outcome::{MetricDirection, MetricUnit};
use longhaul_experiment::trials::Plan;

const PLAN: &str = r#"apiVersion: longhaul/v1
name: sites
question: What do links cost?
testbed: lab
topologies: [{name: sites, matrix: net.csv}]
strategies:
  - {name: default, parameters: {election: 1000}}
  - {name: patient, parameters: {election: 3000}}
programs:
  prepare: [{on: a, run: "./schema.sh {scratch}"}]
  warmUp: 5s
  duration: 60s
  start:
    - name: etcd
      on: [a, b, c]
      run: >
        etcd --name {node} --data-dir {scratch} --listen-peer-urls http://{address}:2380
        --initial-cluster {each: "{node}=http://{node}:2380"} --election-timeout {election}
      ready: {run: "etcdctl endpoint health", within: 20s}
  load:
    - {on: b, run: "python3 put.py 127.0.0.1 {duration} {results}/put.csv"}
    - {on: c, shell: true, run: 'cat "extra.txt" | wc', files: [blob.bin]}
  metrics:
    - {name: put, what: time of a write, unit: ms, from: put.csv, column: latency_ms, take: [mean, p99, max]}
    - {name: failed, what: writes that failed, from: put.csv, column: ok, take: share, of: 0, better: less}
    - {name: silence, what: longest time without a write, from: put.csv, column: at_s, where: {ok: 1}, take: longestGap}
    - {name: p99, what: what a program says}
timeline:
  - {at: 20s, do: {link: {between: [a, [b, c]], loss: 100%}}}
  - {at: 30s, do: {link: {between: [a, [b, c]]}}}
  - {at: 40s, do: {kill: etcd, on: a}}
  - {at: 45s, do: {run: "etcdctl member list", on: b}}
claims:
  - {says: patience costs more, metric: failed, of: patient, above: default}
"#;

fn plan() -> Plan {
    plan_with(PLAN, &[])
}

fn plan_with(plan: &str, overrides: &[PlanOverride]) -> Plan {
    Plan::load_with(Path::new("plan.yaml"), overrides, |path| {
        let text = if path.ends_with("net.csv") {
            ",a,b,c\na,0,1,2\nb,1,0,3\nc,2,3,0\n"
        } else {
            plan
        };
        Ok(text.as_bytes().to_vec())
    })
    .unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn metrics_have_unit_and_preferred_direction() {
    let plan = plan();
    let metrics: Vec<_> = plan.points[0]
        .scenario
        .metrics()
        .iter()
        .map(|metric| (&*metric.name, metric.unit, metric.better))
        .collect();
    let expected = [
        ("put.mean", MetricUnit::Milliseconds, MetricDirection::Less),
        ("put.p99", MetricUnit::Milliseconds, MetricDirection::Less),
        ("put.max", MetricUnit::Milliseconds, MetricDirection::Less),
        ("failed", MetricUnit::Share, MetricDirection::Less),
        ("silence", MetricUnit::Seconds, MetricDirection::Less),
        ("p99", MetricUnit::Count, MetricDirection::More),
    ];
    assert_eq!(metrics, expected);
}

#[test]
fn overrides_keep_parameters_verbatim() {
    let text = PLAN.replace("election: 1000", "election: 007");
    let overrides = [
        PlanOverride::new("repetitions", 3),
        PlanOverride::new("seed", 5),
    ];
    let plan = plan_with(&text, &overrides);
    assert_eq!((plan.repetitions, plan.seed), (3, 5));
    let election = ("election".to_owned(), "007".to_owned());
    assert_eq!(plan.points[0].strategies[0].free, [election]);
    let kept = [("repetitions", "3"), ("seed", "5")]
        .map(|(path, value)| (path.to_owned(), value.to_owned()));
    assert_eq!(plan.settings, kept);
}

#[test]
fn referenced_programs_and_files_are_listed() {
    let plan = plan();
    let point = &plan.points[0];
    let needed = point.scenario.dependencies(&point.strategies[1]);
    let programs = ["./schema.sh", "etcd", "etcdctl", "python3", "sh", "etcdctl"];
    assert_eq!(needed.programs, programs);
    assert_eq!(needed.needed, ["blob.bin"]);
    for word in ["./schema.sh", "put.py", "extra.txt", "3000"] {
        assert!(needed.files.iter().any(|file| file == word), "{word}");
    }
}
