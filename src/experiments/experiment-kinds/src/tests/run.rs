//! Tests that run a small plan and inspect its files.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use longhaul_experiment::execute::{RunSummary, SimulationExecutor, run};
use longhaul_experiment::kind_traits::Trial;
use longhaul_experiment::run::*;
use longhaul_experiment::trials::Plan;

const PLAN: &str = "apiVersion: longhaul/v1\nname: it\nquestion: what\ntestbed: simulation\nrepetitions: 2\n\
                    topologies: [{random: {nodes: 3, base: 5ms, addition: 20ms}, seed: 1}]\n\
                    strategies: [{policy: round-robin}, {name: again, policy: round-robin}]\nbalancing:\n  duration: 20s\n\
                    \x20 qos: {within: 80ms, atLeast: 90%, window: 10s}\n\
                    \x20 service: {time: {logNormal: {mean: 5ms, cv: 0.5}}}\n  instances: {on: [n1, n2]}\n\
                    \x20 clients: {each: 1, rate: 10/s, arrivals: poisson}\n\
                    sweep: [{vary: balancing.service.time.logNormal.mean, over: [4ms, 6ms]}]\n";

fn plan(text: &str) -> Plan {
    Plan::load(Path::new("plan.yaml"), |_| Ok(text.as_bytes().to_vec())).expect("a plan")
}

fn run_in(directory: &RunDirectory, trials: &[Trial], workers: usize) -> RunSummary {
    let simulation = SimulationExecutor::default();
    let stop = AtomicBool::new(false);
    run(trials, directory, &simulation, workers, &stop, &|_, _| {}).expect("runs")
}

fn run_all(plan: &Plan, folder: &Path, workers: usize) {
    let description = RunDescription::new(plan, "0");
    let directory = RunDirectory::open(folder, plan, &description, false).expect("new");
    let trials: Vec<Trial> = plan.trials().collect();
    assert_eq!(run_in(&directory, &trials, workers), ended(12, 0));
}

fn ended(run: usize, left: usize) -> RunSummary {
    RunSummary {
        run,
        left,
        failed: Vec::new(),
    }
}

/// Reads every file under `folder`.
fn files(folder: &Path) -> BTreeMap<String, Vec<u8>> {
    let mut found = BTreeMap::new();
    let mut folders = vec![folder.to_path_buf()];
    while let Some(next) = folders.pop() {
        for entry in fs::read_dir(&next).expect("a folder").flatten() {
            let path = entry.path();
            if path.is_dir() {
                folders.push(path);
            } else {
                let name = path.strip_prefix(folder).expect("below");
                let bytes = fs::read(&path).expect("a file");
                found.insert(name.display().to_string(), bytes);
            }
        }
    }
    found
}

#[test]
fn output_is_independent_of_worker_count() {
    let first = tempfile::tempdir().expect("one");
    let second = tempfile::tempdir().expect("other");
    let plan = plan(PLAN);
    run_all(&plan, first.path(), 1);
    run_all(&plan, second.path(), 3);
    let written = files(first.path());
    assert_eq!(written, files(second.path()));
    // There are 3 points × 1 topology × 2 repetitions × 2 strategies, each with a record and five
    // tables. In addition, there are two plan files, the list of inputs, and one matrix per point.
    assert_eq!(written.len(), 12 * 6 + 3 + 4);
}

#[test]
fn repeated_placement_runs_differ_only_in_timings() {
    let first = tempfile::tempdir().expect("one");
    let second = tempfile::tempdir().expect("other");
    let (head, _) = PLAN.split_once("balancing:").expect("has");
    let plan = plan(&format!(
        "{}placement:\n  services: {{generated: {{services: 9, callers: 2, kilobytes: 29, cpu: 400}}}}\n  nodes: {{slack: 1.5}}\n\
         sweep: [{{vary: placement.nodes.slack, over: [1, 4]}}]\n",
        head.replace("round-robin", "random")
    ));
    run_all(&plan, first.path(), 1);
    run_all(&plan, second.path(), 3);
    let mut written = files(first.path());
    let mut again = files(second.path());
    assert_eq!(
        written
            .keys()
            .filter(|name| name.ends_with("clock.json"))
            .count(),
        12
    );
    assert!(written.keys().eq(again.keys()));
    written.retain(|name, _| !name.ends_with("clock.json"));
    again.retain(|name, _| !name.ends_with("clock.json"));
    assert_eq!(written, again);
    // Each trial has a record and three tables.
    assert_eq!(written.len(), 12 * 4 + 3 + 4);
    let (directory, _) = RunDirectory::existing(first.path()).expect("a run");
    let records = directory.records().expect("readable");
    let times = records.iter().map(|record| record.metric("time"));
    assert_eq!(times.flatten().filter(|ms| *ms > 0.0).count(), 12);
}

#[test]
fn stopped_run_resumes() {
    let folder = tempfile::tempdir().expect("one");
    let whole = tempfile::tempdir().expect("other");
    let plan = plan(PLAN);
    run_all(&plan, whole.path(), 1);
    let description = RunDescription::new(&plan, "0");
    let directory = RunDirectory::open(folder.path(), &plan, &description, false).expect("new");
    let trials: Vec<Trial> = plan.trials().collect();
    let stop = AtomicBool::new(false);
    let simulation = SimulationExecutor::default();
    let stopped = run(
        &trials,
        &directory,
        &simulation,
        1,
        &stop,
        &|_: &Trial, _: &_| stop.store(true, Ordering::Relaxed),
    );
    assert_eq!(stopped.expect("runs"), ended(1, 11));
    let again =
        RunDirectory::open(folder.path(), &plan, &description, true).expect("the same plan");
    let left: Vec<Trial> = plan.trials().filter(|trial| !again.has(trial.id)).collect();
    assert_eq!(left.len(), 11);
    run_in(&again, &left, 2);
    assert_eq!(files(folder.path()), files(whole.path()));
    let records = again.records().expect("readable");
    assert_eq!(records.len(), 12);
    let table = again.table(&records[0], "instances").expect("is there");
    let instances: Vec<&str> = table.rows.iter().map(|row| row[0].as_str()).collect();
    assert_eq!(instances, ["i1", "i2"]);
}

fn try_open(folder: &Path, plan: &Plan, resume: bool) -> Result<(), String> {
    let opened = RunDirectory::open(folder, plan, &RunDescription::new(plan, "0"), resume);
    opened.map(|_| ()).map_err(|error| {
        error
            .to_string()
            .replace(&folder.display().to_string(), "F")
    })
}

#[test]
fn open_rejects_mismatched_directories() {
    let folder = tempfile::tempdir().expect("a folder");
    let (plan, other) = (plan(PLAN), plan(&PLAN.replace("seed: 1", "seed: 2")));
    assert_eq!(try_open(folder.path(), &plan, false), Ok(()));
    let unasked = "F already contains a run; add --resume to continue it";
    assert_eq!(
        try_open(folder.path(), &plan, false),
        Err(unasked.to_owned())
    );
    assert_eq!(try_open(folder.path(), &plan, true), Ok(()));
    let differs = "F contains a run of a different plan; name a new directory with --output";
    assert_eq!(
        try_open(folder.path(), &other, true),
        Err(differs.to_owned())
    );
    let newer = RunDescription::new(&plan, "1");
    RunDirectory::open(folder.path(), &plan, &newer, true)
        .expect("the program's version is not the plan's");
    fs::remove_file(folder.path().join("plan.json")).expect("was there");
    let taken = "F already exists and is not a run directory; name a new directory with --output";
    assert_eq!(try_open(folder.path(), &plan, true), Err(taken.to_owned()));
}

#[test]
fn clear_empties_the_folder() {
    let folder = tempfile::tempdir().expect("a folder");
    let plan = plan(&PLAN.replace("seed: 1}]", "seed: 1, loss: 1%}]"));
    let open = || {
        RunDirectory::open(
            folder.path(),
            &plan,
            &RunDescription::new(&plan, "0"),
            false,
        )
    };
    let directory = open().expect("new");
    fs::write(folder.path().join("programs.json"), "{}").expect("written");
    directory.clear();
    assert!(files(folder.path()).is_empty());
    open().expect("new again");
}

#[test]
fn resume_requires_same_impairments() {
    let folder = tempfile::tempdir().expect("a folder");
    let open = |plan: &Plan, resume| {
        RunDirectory::open(folder.path(), plan, &RunDescription::new(plan, "0"), resume).map(|_| ())
    };
    open(&lossy("1%"), false).expect("new");
    let written = files(folder.path());
    let impairments = String::from_utf8(written["impairments/p0-t0.csv"].clone()).expect("text");
    assert!(
        impairments.starts_with("from,to,impairment\n") && impairments.contains(" loss 1%\n"),
        "{impairments}"
    );
    let understood = String::from_utf8(written["plan.json"].clone()).expect("text");
    assert!(understood.contains("loss on 6 paths"), "{understood}");
    open(&lossy("1%"), true).expect("the same");
    assert!(matches!(
        open(&lossy("2%"), true),
        Err(DirectoryError::OtherPlan(_))
    ));
    assert!(matches!(
        open(&plan(PLAN), true),
        Err(DirectoryError::OtherPlan(_))
    ));
}

fn lossy(loss: &str) -> Plan {
    plan(&PLAN.replace("seed: 1}]", &format!("seed: 1, loss: {loss}}}]")))
}
