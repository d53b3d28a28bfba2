//! Error messages for invalid plans with `programs:`.

use crate::refusals::{Outcome, assert_refused, longhaul};

const PLAN: &str = r#"apiVersion: longhaul/v1
name: good
question: what is wrong?
testbed: lab
topologies: [{name: two, matrix: m.csv}]
strategies: [{name: one, parameters: {size: 1}}, {name: two, parameters: {size: 2}}]
programs:
  warmUp: 1s
  duration: 20s
  prepare: [{on: a, run: "true", after: db}]
  start:
    - {name: db, on: a, run: "db {size}", ready: {port: 80}, memory: 1Mi}
  load: [{on: [a, b], run: "put.sh", files: [put.sh]}]
  metrics:
    - {name: put, what: time, from: put.csv, column: ms, take: [mean]}
timeline:
  - {at: 5s, do: {kill: db}}
  - {at: 6s, do: {start: db, on: a}}
"#;

fn check(plan: &str) -> Outcome {
    let files = [
        ("plan.yaml", plan),
        ("m.csv", ",a,b\na,0,10\nb,10,0\n"),
        // Programs may need files of any kind.
        ("put.sh", "\0\n"),
    ];
    longhaul("plan check plan.yaml", &files)
}

#[test]
#[rustfmt::skip]
fn rejects_bad_testbeds_and_strategies() {
    assert_refused(check, PLAN, &[
        ("testbed: lab", "testbed: simulation", "plan.yaml:4:10: real programs cannot be simulated … set `testbed`"),
        ("testbed: lab", "testbed: lab\ntimeScale: 0.5",
         "plan.yaml:4:10: `timeScale` cannot scale the clocks of real programs; remove it"),
        ("testbed: lab", "testbed: lab\ncrossCheck: {put: 1}",
         "plan.yaml:5:13: `crossCheck` compares with a simulation … remove `crossCheck`"),
        ("{name: one,", "{name: one, policy: programs,",
         "plan.yaml:6:34: strategies of programs take only a name and parameters; remove `policy`"),
        ("size: 2}", "size: 1}",
         "plan.yaml:6:50: strategy two is identical to one; give them different parameters … {name}"),
        ("{size: 2}", "{size: 2, colour: red}",
         "plan.yaml:6:84: no command uses the parameter `colour`; write {colour} where its value belongs"),
        ("{size: 2}", "{size: 2, node: a}", "plan.yaml:6:84: `node` is a reserved name; rename the parameter"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_commands() {
    assert_refused(check, PLAN, &[
        ("db {size}", "db {size} {colour}",
         "plan.yaml:8:3: db: {colour} has no value for the strategy one … repetition, and … {{"),
        ("db {size}", "db {size} {each web: '{node}'}", "plan.yaml:8:3: db: cannot list the nodes of `web`: `start` has no such program"),
        ("db {size}", "db {size} {each web}",
         "plan.yaml:12:30: expected {each: \"…\"}, or {each PROGRAM: \"…\"} for the nodes of another program"),
        ("db {size}", "db {size} '", "plan.yaml:12:30: a closing ' is missing"),
        ("db {size}", "db {size} \\\\", "plan.yaml:12:30: the command line ends with a `\\`"),
        ("\"db {size}\"", "\"db {size}\", shell: true",
         "plan.yaml:8:3: db: with `shell: true` … write \"$size\" instead of {size}"),
        (", run: \"db {size}\"", "", "plan.yaml:12:7: the command is missing; add `run`"),
        ("\"db {size}\"", "\" \"", "plan.yaml:12:30: there must be at least one word"),
        ("{name: db, on: a", "{on: a", "plan.yaml:12:7: each program in `start` needs a name"),
        ("name: db", "name: a/b",
         "plan.yaml:12:14: `a/b` … not a valid folder name … letters, digits"),
        ("on: a, run: \"db", "on: c, run: \"db", "plan.yaml:12:22: in two: there is no node and no region called `c` … a, b"),
        ("on: [a, b]", "on: [a, a]", "plan.yaml:13:15: there are two nodes called `a`"),
        ("on: [a, b]", "on: []", "plan.yaml:13:15: there must be at least one node"),
        ("memory: 1Mi", "memory: much", "plan.yaml:12:70: `much` … not a valid amount of memory … 150m"),
        ("memory: 1Mi", "cores: 0", "plan.yaml:12:69: cores is 0; it has to be from 0.01 to 1024"),
        ("memory: 1Mi", "after: db", "plan.yaml:12:69: after applies only to prepare"),
        ("after: db", "ready: {port: 1}", "plan.yaml:10:41: ready applies only to start"),
        ("after: db", "after: web", "plan.yaml:10:41: there is no program `web` in `start`; expected one of db"),
        ("{port: 80}", "{port: 80, run: x}", "plan.yaml:12:50: `ready` needs exactly one of `run`, `port` or `log`"),
        ("{port: 80}", "{log: \"(\"}",
         "plan.yaml:12:56: `log` is not a valid regular expression; escape special characters with `\\`"),
        ("{port: 80}", "{port: 80, within: 0s}", "plan.yaml:12:69: within is 0ms; it has to be at least 1ms"),
        ("files: [put.sh]", "files: [../put.sh]", "plan.yaml:13:46: ../put.sh is outside the plan's folder; copy it there"),
        ("warmUp: 1s", "warmUp: 2000000s", "plan.yaml:8:11: warmUp is 2000000s … at most 1000000s"),
    ]);
}

#[test]
#[rustfmt::skip]
fn rejects_bad_metrics_and_events() {
    assert_refused(check, PLAN, &[
        ("name: put", "name: a b",
         "plan.yaml:15:14: `a b` … not a valid folder name … letters, digits"),
        ("[mean]", "[mean, mean]", "plan.yaml:15:7: there are two metrics called `put.mean`"),
        ("[mean]", "much",
         "plan.yaml:15:64: unknown statistic `much`; expected mean, median, p0 to p100, min, max, sum, count, share or longestGap"),
        ("[mean]", "[]", "plan.yaml:15:64: there must be at least one statistic"),
        ("[mean]", "mean, of: 1", "plan.yaml:15:74: of applies only to take: share"),
        ("take: [mean]", "of: 1", "plan.yaml:15:62: of applies only to take: share"),
        ("[mean]", "mean, unit: miles", "plan.yaml:15:76: … no unit `miles` … count, ms"),
        ("[mean]", "mean, better: worse", "plan.yaml:15:78: there is no `better` value `worse`; expected more or less"),
        (", column: ms", "", "plan.yaml:15:37: a metric with `from` needs `column` for a CSV file, or `path` for a JSON file"),
        ("from: put.csv, ", "", "plan.yaml:15:39: `column` and `path` need `from`, the CSV or JSON file to read"),
        ("from: put.csv, column: ms, take: [mean]", "take: count",
         "plan.yaml:15:37: share, count and longestGap … add `from` and `column`"),
        ("from: put.csv, column: ms, take: [mean]", "over: s", "plan.yaml:15:37: over applies only to metrics with `from`"),
        ("from: put.csv", "from: /tmp/put.csv",
         "plan.yaml:15:37: `from` … {results}, relative to that folder"),
        ("start: db, on: a", "start: db, on: b", "plan.yaml:18:18: cannot start db on b: the `start` section does not run it there"),
        ("start: db, on: a", "pause: db", "plan.yaml:18:18: cannot stop db on a: it is killed at that time"),
        ("{start: db, on: a}", "{start: db, user: a}", "plan.yaml:18:18: `shell`, `env` and `user` apply only to events with `run`"),
        ("{start: db, on: a}", "{link: {between: [a, b]}, on: a}",
         "plan.yaml:18:18: a link event names its nodes in `from`, `to` or `between`; remove `on`"),
        ("{start: db, on: a}", "{}", "plan.yaml:18:18: an event needs exactly one of link, partition, kill, pause, resume, restart, start, powerLoss, skew or run"),
        ("{start: db, on: a}", "{run: \"x {y}\"}",
         "plan.yaml:8:3: event-2: {y} has no value for the strategy one … repetition, start … {{"),
    ]);
}

#[test]
fn reports_all_errors_at_once() {
    let plan = PLAN
        .replace("name: db, on: a", "name: db, on: z")
        .replace("take: [mean]", "take: [mode]")
        .replace("kill: db", "kill: web");
    let (code, stderr) = check(&plan);
    let lines = stderr.lines().filter_map(|line| line.split(':').nth(2));
    assert_eq!(
        (code, lines.collect()),
        (Some(2), vec!["12", "15", "17"]),
        "{stderr}"
    );
}
