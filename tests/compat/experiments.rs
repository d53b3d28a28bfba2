//! A program that runs and judges experiments through the released types.

use std::any::Any;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use longhaul::experiment::KINDS;
use longhaul::experiment::kind::{Facts, Shown};
use longhaul::experiment::plan::{Plan, Testbed};
use longhaul::experiment::report::{Given, Verdict, judged, make};
use longhaul::experiment::rescheduling::Rescheduling;
use longhaul::experiment::run::{
    Description, DirectoryError, Executor, RunDirectory, Simulation, TrialRecord, run,
};
use longhaul::report::page::Block;
use serde_json::{Value, json};

/// Claims that differ only in a margin, and a figure. The released types have no field for either.
const LATER_FIELDS: &str = "
  - {says: faster, metric: meanTime, of: TraDE, below: static}
  - {says: faster, metric: meanTime, of: TraDE, below: static, atLeast: 9s}
figures: [{name: own, x: strategy, y: meanTime}]
";

/// Loads the template of rescheduling, with one more line in its section.
fn load(line: &str) -> Plan {
    let text = KINDS[2]
        .template()
        .replace("  start: spread", &format!("  start: spread\n  {line}"));
    Plan::load(Path::new("plan.yaml"), |_| {
        Ok(format!("{text}{LATER_FIELDS}").into())
    })
    .unwrap()
}

fn simulate(plan: &Plan, path: &Path) -> (RunDirectory, Description) {
    let description = Description::new(plan, "test");
    let directory = RunDirectory::open(path, plan, &description, false).unwrap();
    let trials: Vec<_> = plan.trials().collect();
    let executor = Simulation::from_plan(plan);
    let stop = AtomicBool::new(false);
    run(&trials, &directory, &executor, 1, &stop, &|_, _| {}).unwrap();
    (directory, description)
}

#[test]
fn later_fields_of_a_plan_reach_its_run() {
    let folder = tempfile::tempdir().unwrap();
    let mut plan = load("");
    plan.repetitions = 4;
    plan.testbed = Testbed {
        name: "mine",
        ..plan.testbed
    };
    let (directory, description) = simulate(&plan, folder.path());
    assert_eq!(description.testbed, "mine");
    assert_eq!(directory.records().unwrap().len(), 8);
    let campaign: Value = serde_json::from_str(&directory.text("campaign.json").unwrap()).unwrap();
    assert_eq!(campaign["margins"], json!({"2": [9000.0, null]}));
    assert_eq!(campaign["figures"][0]["name"], "own");
    assert!(!directory.text("plan.json").unwrap().contains("margin"));

    let verdicts = judged(&directory, &description).unwrap();
    assert_eq!(verdicts[1].verdict, Verdict::Held);
    assert_eq!(verdicts[2].verdict, Verdict::NotHeld);
    RunDirectory::open(folder.path(), &plan, &description, true).unwrap();
    let (directory, description) = RunDirectory::existing(folder.path()).unwrap();
    assert_eq!(make(&directory, &description).unwrap().judged, verdicts);
}

#[test]
fn foreign_trial_is_a_file_error() {
    let folder = tempfile::tempdir().unwrap();
    let mut plan = load("");
    plan.repetitions = 2;
    let (directory, _) = simulate(&plan, folder.path());
    let trials = folder.path().join("trials");
    fs::rename(trials.join("p0-t0-r0-s0"), trials.join("p0-t0-r9-s0")).unwrap();
    let error = directory.records().unwrap_err();
    assert!(matches!(error, DirectoryError::File { .. }));
    assert!(
        error
            .to_string()
            .contains("r9-s0: this trial ran with a different plan"),
        "{error}"
    );
}

fn mean_time(plan: &Plan) -> f64 {
    let trial = plan.trials().last().unwrap();
    Simulation::default().execute(&trial).unwrap().metrics["meanTime"]
}

#[test]
fn rescheduling_can_be_downcast_and_changed() {
    let mut plan = load("");
    let before = mean_time(&plan);
    let scenario: &dyn Any = &*plan.points[0].scenario;
    let mut changed = scenario.downcast_ref::<Rescheduling>().unwrap().clone();
    changed.load.mix = vec![1.0, 0.0];
    plan.points[0].scenario = Arc::new(changed);
    assert!((mean_time(&plan) - before).abs() > 1.0);

    // Settings of single services stay in force.
    let slower = load("services: {shop: {time: {fixed: 9ms}}}");
    assert!(mean_time(&slower) > before + 7.0);
}

/// A report that gives the first strategy a lead of ten seconds.
#[derive(Debug, serde::Serialize)]
struct Handicap;

impl Shown for Handicap {
    fn headlines(&self) -> Vec<&str> {
        vec!["meanTime"]
    }

    fn figures(&self, given: &Given) -> Vec<Block> {
        assert!(given.trials[1].record.metric("meanTime") > Some(10_000.0));
        Vec::new()
    }

    fn shared(&self) -> &'static str {
        "run the same race"
    }

    fn compare(&self, records: &mut [TrialRecord]) {
        for record in records.iter_mut().filter(|record| record.strategy == 1) {
            let time = record.metric("meanTime").map(|time| time + 10_000.0);
            record.metrics.insert("meanTime".to_owned(), time);
        }
    }
}

#[test]
fn own_report_changes_records() {
    let folder = tempfile::tempdir().unwrap();
    let (directory, mut description) = simulate(&load(""), folder.path());
    description.points[0].facts = Facts::new("own", Handicap);
    let report = make(&directory, &description).unwrap();
    assert_eq!(report.judged[2].verdict, Verdict::Held);

    let mut records = directory.records().unwrap();
    description.points[0].facts.shown().compare(&mut records);
    assert!(records[1].metric("meanTime") > Some(10_000.0));
}
