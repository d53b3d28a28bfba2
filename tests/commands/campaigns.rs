//! Tests of splitting, merging, extending and comparing runs.

#[path = "../support/campaign.rs"]
pub(crate) mod campaign;

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use crate::program::expect_exit;
use campaign::{PLAN, read};

pub(crate) fn with_plan(plan: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("plan.yaml"), plan).unwrap();
    folder
}

/// Runs all trials but skips the report, as rendering its figures takes most of the time.
#[track_caller]
pub(crate) fn trials(folder: &Path, line: &str) -> String {
    expect_exit(folder, &format!("run --shard 1/1 {line}"), 0)
}

#[track_caller]
pub(crate) fn assert_has(printed: &str, text: &str) {
    assert!(printed.contains(text), "no `{text}` in:\n{printed}");
}

#[track_caller]
fn assert_same_trials(folder: &Path, left: &str, right: &str) {
    for part in ["trials", "matrices"] {
        let output = Command::new("diff")
            .arg("-r")
            .args([left, right].map(|run| folder.join(run).join(part)))
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
    }
}

#[test]
fn merged_shards_equal_unsharded_run() {
    let directory = with_plan(PLAN);
    let folder = directory.path();
    assert_has(
        &trials(folder, "plan.yaml --output whole"),
        "\n12 trials run",
    );
    for shard in 1..=4 {
        expect_exit(
            folder,
            &format!("run plan.yaml --shard {shard}/4 --output {shard}"),
            0,
        );
    }
    // Both strategies of a repetition are in one shard.
    assert_eq!(fs::read_dir(folder.join("4/trials")).unwrap().count(), 2);
    assert_has(
        &expect_exit(folder, "merge 1 2 3 --output merged", 1),
        "missing: p2-t0-r1-s0, p2-t0-r1-s1\n",
    );
    expect_exit(folder, "merge 4 1 --output merged", 0);
    assert_same_trials(folder, "whole", "merged");
    let record: Value = serde_json::from_str(&read(folder, "merged/run.json")).unwrap();
    assert_eq!(record["trials"], 12);
    assert_eq!(record["parts"].as_array().unwrap().len(), 4);

    // The plan's unswept values duplicate one point of the sweep, which must not be counted twice.
    let metrics = read(folder, "merged/metrics.csv");
    assert_has(&metrics, ",metric,value,unit,delay,delay unit,invalid\n");
    for (ending, count) in [(",,ms,", 4), (",5,ms,", 4), (",20,ms,", 4)] {
        assert_eq!(
            metrics
                .lines()
                .filter(|line| line.contains(",p99,") && line.ends_with(ending))
                .count(),
            count,
            "{ending}"
        );
    }
}

#[test]
fn rejects_trials_of_another_plan() {
    let directory = with_plan(PLAN);
    let folder = directory.path();
    expect_exit(folder, "run plan.yaml --shard 1/2 --output own", 0);
    for (name, option) in [("seed", "--seed 9"), ("set", "--set balancing.duration=5s")] {
        expect_exit(
            folder,
            &format!("run plan.yaml --shard 2/2 {option} --output {name}"),
            0,
        );
        assert_has(
            &expect_exit(folder, &format!("merge own {name} --output merged"), 2),
            "differ in their plan",
        );
        assert!(!folder.join("merged").exists());
        let trial = folder.join("own/trials/p2-t0-r1-s0");
        fs::rename(folder.join(name).join("trials/p2-t0-r1-s0"), &trial).unwrap();
        assert_has(
            &expect_exit(folder, "report own", 2),
            "p2-t0-r1-s0: this trial ran with a different plan",
        );
        fs::remove_dir_all(trial).unwrap();
    }
}

#[test]
fn resume_adds_repetitions_and_sweep_points() {
    let directory = with_plan(PLAN);
    let folder = directory.path();
    trials(folder, "plan.yaml --output grown");
    fs::write(folder.join("grown/notes.txt"), "mine").unwrap();
    assert_has(
        &trials(folder, "plan.yaml --output grown --resume --repetitions 3"),
        "\n6 trials run",
    );
    fs::write(
        folder.join("plan.yaml"),
        PLAN.replace("[5ms, 10ms", "[2ms, 5ms, 10ms"),
    )
    .unwrap();
    assert_has(
        &trials(folder, "plan.yaml --output grown --resume --repetitions 3"),
        "\n6 trials run",
    );
    trials(folder, "plan.yaml --output whole --repetitions 3");
    assert_same_trials(folder, "whole", "grown");
    assert_eq!(read(folder, "grown/notes.txt"), "mine");

    for options in ["--repetitions 2", "--repetitions 4 --seed 2"] {
        expect_exit(
            folder,
            &format!("run plan.yaml --output grown --resume {options}"),
            2,
        );
    }
    fs::write(folder.join("plan.yaml"), PLAN).unwrap();
    expect_exit(
        folder,
        "run plan.yaml --output grown --resume --repetitions 3",
        2,
    );
    assert_same_trials(folder, "whole", "grown");
}

#[test]
fn resume_completes_interrupted_run_of_extended_plan() {
    let directory = with_plan(PLAN);
    let folder = directory.path();
    trials(folder, "plan.yaml --output grown");
    fs::write(
        folder.join("plan.yaml"),
        PLAN.replace("[5ms, 10ms", "[2ms, 5ms, 10ms"),
    )
    .unwrap();
    trials(folder, "plan.yaml --output whole");
    // Simulate a crash before the first trial was moved: the folder has the new plan's files, but
    // no trials.
    expect_exit(
        folder,
        "run plan.yaml --shard 99/99 --output grown/.extension-moving",
        0,
    );
    assert_has(&expect_exit(folder, "report grown", 0), "not finished");
    assert_has(
        &expect_exit(folder, "merge grown --output merged", 2),
        "interrupted while being extended",
    );
    assert_has(
        &trials(folder, "plan.yaml --output grown --resume"),
        "\n4 trials run",
    );
    assert_same_trials(folder, "whole", "grown");
}

#[test]
fn saved_plan_keeps_command_line_overrides() {
    let directory = with_plan(PLAN);
    let folder = directory.path();
    trials(
        folder,
        "plan.yaml --output first --seed 4 --set balancing.duration=6s",
    );
    trials(folder, "first/plan.yaml --output again");
    assert_same_trials(folder, "first", "again");
    assert_has(
        &expect_exit(folder, "plan check first/plan.yaml --seed 5", 0),
        "seed 5",
    );
}

#[test]
fn until_decided_option_stops_once_all_claims_have_verdicts() {
    let claim = "claims: [{says: slower, metric: p50, of: turns, above: near}]\n";
    let directory = with_plan(
        &(PLAN
            .split("sweep:")
            .next()
            .unwrap()
            .replace("repetitions: 2", "repetitions: 1")
            + claim),
    );
    let folder = directory.path();
    let printed = expect_exit(folder, "run plan.yaml --until-decided 64 --output run", 0);
    assert_has(
        &printed,
        "1 claim is unclear after 1 repetition; continuing to 4",
    );
    assert_has(&printed, "✓ held: slower");
    assert_has(&printed, "widened for interim check");
    assert!(!folder.join("run/trials/p0-t0-r63-s0").exists());
    let again = expect_exit(
        folder,
        "run plan.yaml --until-decided 64 --output run --resume",
        0,
    );
    assert_has(&again, "\n0 trials run");
}

#[test]
fn compare_finds_regression() {
    let directory = with_plan(PLAN);
    let folder = directory.path();
    trials(folder, "plan.yaml --output before");
    trials(
        folder,
        "plan.yaml --output after --set balancing.service.time.fixed=8ms --repetitions 3",
    );
    // `turns` ignores latency, so each of its requests takes exactly 3 ms longer.
    let printed = expect_exit(folder, "compare before after --metric p50 --json", 0);
    let row = &serde_json::from_str::<Value>(&printed).unwrap()["rows"][0];
    let difference = row["after"].as_f64().unwrap() - row["before"].as_f64().unwrap();
    assert!((difference - 3.0).abs() < 0.3 && row["pairs"] == 2, "{row}");
    assert_has(
        &expect_exit(
            folder,
            "compare before after --metric p50 --tolerance 1ms --plot c.svg",
            1,
        ),
        "REGRESSION",
    );
    assert_has(&read(folder, "c.svg"), "turns, delay 20ms");
    expect_exit(
        folder,
        "compare before after --metric p50 --tolerance 50% --assume deterministic",
        0,
    );
    expect_exit(
        folder,
        "compare after before --metric p50 --tolerance 0% --assume deterministic",
        0,
    );
    assert_has(
        &expect_exit(
            folder,
            "compare before after --metric jain --tolerance 1ms",
            2,
        ),
        "does not match the unit of `jain`",
    );
    fs::remove_dir_all(folder.join("after/trials/p3-t0-r0-s1")).unwrap();
    assert_has(
        &expect_exit(
            folder,
            "compare before after --metric p50 --tolerance 50%",
            1,
        ),
        "MISSING",
    );
}

#[test]
fn compare_fails_if_new_run_lacks_sweep_points() {
    let directory = with_plan(PLAN);
    let folder = directory.path();
    trials(folder, "plan.yaml --output before");
    let smaller = PLAN.replace("over: [5ms, 10ms, 20ms]", "over: [5ms, 10ms]");
    fs::write(folder.join("smaller.yaml"), smaller).unwrap();
    trials(folder, "smaller.yaml --output after");

    let printed = expect_exit(
        folder,
        "compare before after --metric p50 --tolerance 5%",
        1,
    );
    let missing: Vec<&str> = printed
        .lines()
        .filter(|line| line.contains("MISSING"))
        .collect();
    assert_eq!(missing.len(), 2, "{printed}");
    assert!(
        missing.iter().all(|line| line.contains("20ms")),
        "{printed}"
    );
    expect_exit(
        folder,
        "compare after before --metric p50 --tolerance 5%",
        0,
    );
}

#[test]
fn locked_run_directory_is_refused() {
    let directory = with_plan(PLAN);
    let folder = directory.path();
    trials(folder, "plan.yaml --output run");
    trials(folder, "plan.yaml --output other");
    let lock = fs::File::open(folder.join("run")).unwrap();
    lock.lock().unwrap();
    for line in [
        "run plan.yaml --output run --resume",
        "merge other --output run",
    ] {
        assert_has(
            &expect_exit(folder, line, 2),
            "another longhaul command is writing to it",
        );
    }
    // Unlock explicitly. Closing the file is not enough, as a child that another test is starting
    // may hold a copy of the descriptor.
    lock.unlock().unwrap();
    trials(folder, "plan.yaml --output run --resume");
}

#[test]
fn figures_show_each_named_topology() {
    let second = "seed: 1}, {name: even, uniform: {nodes: 3, delay: 5ms}}]";
    let plan = PLAN.replace("seed: 1}]", second);
    let (plan, _) = plan.split_once("sweep:").unwrap();
    let directory = with_plan(&format!(
        "{plan}figures: [{{x: topology, y: p50}}, {{x: strategy, y: p99}}]\n"
    ));
    expect_exit(directory.path(), "run plan.yaml --output run", 0);
    let figure = read(directory.path(), "run/figures/p50.svg");
    assert_has(&figure, "mean over 2 repetitions");
    for name in ["p99", "metric-p90", "latency"] {
        assert_has(
            &read(directory.path(), &format!("run/figures/{name}.svg")),
            "even<",
        );
    }
}

#[test]
fn resume_accepts_new_figures_and_claims() {
    let plan = PLAN.replace("over: [5ms, 10ms, 20ms]}", "over: [10ms, 20ms]}\n  - {label: work, vary: balancing.service.time.fixed, over: [5ms, 9ms]}");
    let directory = with_plan(&plan);
    let folder = directory.path();
    trials(folder, "plan.yaml --output run");
    let more = "figures:
  - {name: main, x: delay, y: p99, series: [strategy, work], xLabel: distance, at: {work: 5ms}}
  - {x: delay, y: p50, panels: work}
claims:
  - {says: within a tenth, metric: requestsOk, of: near, about: 95%, assume: normal}
  - {says: further off, metric: requestsOk, of: near, about: 85%, assume: normal}
  - {says: by a second, metric: p50, of: turns, above: near, atLeast: 1s}
";
    fs::write(folder.join("plan.yaml"), plan.clone() + more).unwrap();
    let printed = expect_exit(folder, "run plan.yaml --output run --resume", 0);
    for text in [
        "\n0 trials run",
        "held: within a tenth",
        "✗ not held: further off",
        "✗ not held: by a second",
    ] {
        assert_has(&printed, text);
    }
    let main = read(folder, "run/figures/main.svg");
    assert_has(&main, ">distance<");
    assert_has(&main, ">near, work 5ms<");
    // Expect two lines of three points each: the sweep's two delays and the plan's unswept delay.
    let lines: Vec<_> = main
        .lines()
        .filter(|line| line.contains("class=\"line\""))
        .map(|line| line.matches('L').count())
        .collect();
    assert_eq!(lines, [2, 2]);
    assert_has(&read(folder, "run/figures/p50.svg"), ">work 9ms<");
    assert!(folder.join("run/figures/lines-p90-1.svg").exists());

    fs::write(
        folder.join("plan.yaml"),
        plan + "figures: [{x: loss, y: p99}]\n",
    )
    .unwrap();
    assert_has(
        &expect_exit(folder, "plan check plan.yaml", 2),
        "expected one of strategy, topology, delay, work",
    );
}

#[test]
fn sweep_can_vary_impairments() {
    let topologies = "topologies: [{name: file, impairments: net.yaml}, {uniform: {nodes: 2, delay: 5ms}, rate: 50mbit, queue: {kind: codel}}]";
    let drawn = PLAN
        .lines()
        .find(|line| line.starts_with("topologies"))
        .unwrap();
    let plan = PLAN
        .replace(drawn, topologies)
        .replace("simulation", "lab")
        .replace(
            "topologies.0.random.base",
            "topologies.0.impairments.paths.0.delay",
        );
    let directory = with_plan(&plan);
    let folder = directory.path();
    fs::write(folder.join("net.csv"), ",n1,n2\nn1,0,1\nn2,1,0\n").unwrap();
    fs::write(
        folder.join("net.yaml"),
        "apiVersion: longhaul/v1\nmatrix: net.csv\npaths: [{from: n1, delay: 7ms}]\n",
    )
    .unwrap();
    expect_exit(folder, "run plan.yaml --shard 99/99 --output run", 0);
    assert_has(&read(folder, "run/matrices/p0-t0.csv"), "n1,0,7");
    assert_has(&read(folder, "run/matrices/p3-t0.csv"), "n1,0,20");
    assert_has(
        &read(folder, "run/impairments/p0-t1.csv"),
        "n2,n1,5ms rate 50mbit queue codel",
    );
    assert_has(
        &expect_exit(
            folder,
            "plan check plan.yaml --set topologies.0.impairments.paths.4.loss=1%",
            2,
        ),
        "no such field in net.yaml",
    );
}
