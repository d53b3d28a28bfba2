//! Tests of what repetitions draw, and of runs that grow or are repeated.

use std::collections::BTreeSet;
use std::fs;

use crate::program::expect_exit;
use serde_json::Value;
use tempfile::TempDir;

/// The only instance is on a random node, whose distance from the clients decides the latency.
const PLAN: &str = "apiVersion: longhaul/v1
name: drawn
question: Is it so?
testbed: simulation
repetitions: 12
topologies: [{random: {nodes: 8, base: 2ms, addition: 40ms}, seed: 1}]
balancing:
  duration: 1s
  service: {time: {exponential: 1ms}}
  instances: {kCenter: {count: 1, first: random}}
  clients: {on: [n1], each: 1, rate: 20/s}
  qos: {within: 80ms, atLeast: 90%, window: 1s}
claims: [{says: fast, metric: p50, of: a, atMost: 40ms}]
strategies:
  - {name: a, policy: round-robin}
  - {name: b, policy: proximity}
";

struct Folder(TempDir);

impl Folder {
    fn new(plan: &str) -> Self {
        let folder = Self(tempfile::tempdir().unwrap());
        folder.write("plan.yaml", plan);
        folder
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.0.path().join(file), text).unwrap();
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.0.path().join(file)).unwrap()
    }

    #[track_caller]
    fn longhaul(&self, line: &str, code: i32) -> String {
        expect_exit(self.0.path(), line, code)
    }

    /// Runs the plan without drawing a report.
    fn run(&self, options: &str) {
        self.longhaul(&format!("run plan.yaml --shard 1/1 {options}"), 0);
    }

    /// Returns a cell in the first row of a table, for each repetition of a strategy.
    fn cells(&self, run: &str, strategy: usize, table: &str, column: usize) -> Vec<String> {
        let cell = |repetition| {
            let text = self.read(&format!(
                "{run}/trials/p0-t0-r{repetition}-s{strategy}/{table}.csv"
            ));
            text.lines()
                .nth(1)
                .unwrap()
                .split(',')
                .nth(column)
                .unwrap()
                .to_owned()
        };
        (0..12).map(cell).collect()
    }

    /// Returns the verdict on the claim as JSON.
    fn verdict(&self, run: &str) -> String {
        let (directory, description) =
            longhaul_experiment::run::RunDirectory::existing(&self.0.path().join(run)).unwrap();
        let judged = longhaul_experiment::report::judged(&directory, &description).unwrap();
        serde_json::to_value(&judged[0]).unwrap().to_string()
    }
}

fn distinct(values: &[String]) -> usize {
    values.iter().collect::<BTreeSet<_>>().len()
}

#[test]
fn repetitions_draw_their_own_nodes_and_strategies_share_them() {
    let link = "timeline: [{at: 0s, do: {link: {between: random, delay: 5ms}}}]\n";
    let folder = Folder::new(&format!("{PLAN}{link}"));
    folder.run("--output each");
    for table in ["instances", "drawn-events"] {
        let [first, second] = [0, 1].map(|strategy| folder.cells("each", strategy, table, 1));
        assert!(distinct(&first) > 3, "{first:?}");
        assert_eq!(first, second);
    }
    folder.run("--output once --set redraw=false");
    assert_eq!(distinct(&folder.cells("once", 0, "instances", 1)), 1);
}

/// With one draw for all repetitions, the seed decides the verdict, which must then say so.
#[test]
fn other_seeds_do_not_contradict_a_verdict() {
    let folder = Folder::new(PLAN);
    for (options, is_fixed) in [("", false), (" --set redraw=false", true)] {
        let mut decided = BTreeSet::new();
        for seed in 1..=12 {
            let run = format!("{is_fixed}-{seed}");
            folder.run(&format!("--only a --seed {seed} --output {run}{options}"));
            let verdict: Value = serde_json::from_str(&folder.verdict(&run)).unwrap();
            if verdict["verdict"] != "unclear" {
                decided.insert(verdict["verdict"].to_string());
                assert_eq!(
                    verdict["assumes"].to_string().contains("typicalDraw"),
                    is_fixed,
                    "{verdict}"
                );
            }
        }
        assert_eq!(decided.len() == 2, is_fixed, "{decided:?}");
    }
    let printed = folder.longhaul("compare true-1 true-2 --metric p50 --tolerance 1%", 2);
    assert!(
        printed.contains("drew its random nodes only once"),
        "{printed}"
    );
}

#[test]
fn sweep_has_an_effect_or_says_that_it_has_none() {
    for (axes, expected) in [
        ("{vary: seed, over: [2, 3]}", "raise `repetitions`"),
        ("{vary: testbed, over: [lab]}", "once for each testbed"),
        ("{vary: repetitions, over: [2, 3]}", "once for each value"),
        (
            "{vary: claims.0.atLeast, over: [1]}",
            "does not affect trials",
        ),
        (
            "{vary: balancing.qos.within, over: [9ms]}, {vary: balancing.qos, over: [{within: 1s, atLeast: 9%, window: 1s}]}",
            "replaces its values",
        ),
    ] {
        let printed =
            Folder::new(&format!("{PLAN}sweep: [{axes}]\n")).longhaul("plan check plan.yaml", 2);
        assert!(printed.contains(expected), "{printed}");
    }
    let axes =
        "{vary: balancing.clients.each, over: [1, 2]}, {vary: balancing.timeout, over: [8s, 9s]}";
    let plan = PLAN.replace("  duration", "  timeout: 8s\n  duration");
    let printed = Folder::new(&format!("{plan}sweep: [{axes}]\n"))
        .longhaul("run plan.yaml --repetitions 1 --output run", 0);
    assert!(
        printed.contains("the sweep of balancing.timeout had no effect"),
        "{printed}"
    );
    assert!(!printed.contains("each had no effect"), "{printed}");
}

#[test]
fn resume_adds_a_strategy() {
    let sweep = "sweep: [{vary: balancing.clients.each, over: [1, 2]}]\nstrategies:";
    let plan = PLAN
        .replace("strategies:", sweep)
        .replace("repetitions: 12", "repetitions: 2");
    let folder = Folder::new(&plan);
    folder.run("--output run");
    let added = "  - {name: c, policy: qedgeproxy}\n";
    folder.write(
        "plan.yaml",
        &plan.replace("  - {name: b", &format!("{added}  - {{name: b")),
    );
    let printed = folder.longhaul("run plan.yaml --output run --resume", 2);
    assert!(printed.contains("add new ones at the end"), "{printed}");

    folder.write("plan.yaml", &format!("{plan}{added}"));
    let printed = folder.longhaul("run plan.yaml --output run --resume", 0);
    assert!(
        printed.contains("(12 of 12 trials)") && printed.contains("\n4 trials run"),
        "{printed}"
    );
    folder.run("--output whole");
    for file in [
        "campaign.json",
        "trials/p2-t0-r1-s1/trial.json",
        "trials/p1-t0-r1-s2/trial.json",
    ] {
        assert_eq!(
            folder.read(&format!("run/{file}")),
            folder.read(&format!("whole/{file}"))
        );
    }
}

#[test]
fn sequential_test_keeps_its_intervals_when_repeated_or_resumed() {
    let folder = Folder::new(
        &PLAN
            .replace("repetitions: 12", "repetitions: 2")
            .replace("40ms}]", "35ms}]"),
    );
    folder.longhaul("run plan.yaml --output first --until-decided 4", 1);
    folder.longhaul("run first/plan.yaml --shard 1/1 --output again", 0);
    assert_eq!(folder.verdict("first"), folder.verdict("again"));
    folder.run("--output first --resume");
    assert_eq!(folder.verdict("first"), folder.verdict("again"));
}
