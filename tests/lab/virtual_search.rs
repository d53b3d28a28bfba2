//! Faults from the seed, checks, and the search for failures.

use std::collections::BTreeSet;
use std::fs;

use super::user::{User, describe};
use super::{command, read, run, script, users};

const HEAD: &str = "apiVersion: longhaul/v1
name: search
question: Does it fail?
testbed: virtual
topologies: [{name: net, uniform: {nodes: 3, delay: 1ms}}]
strategies: [{name: default}]
";

fn with_plan(rest: &str) -> User {
    let user = users().pop().unwrap();
    user.write("plan.yaml", &format!("{HEAD}{rest}\n"));
    user
}

/// Runs the plan into `run`, and returns all output.
#[track_caller]
fn search(user: &User, options: &str, code: i32) -> String {
    let line = format!("run plan.yaml --output run {options}");
    run(user, &line.split_whitespace().collect::<Vec<_>>(), code).concat()
}

fn text(user: &User, file: &str) -> String {
    String::from_utf8(read(user, file)).unwrap()
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[test]
fn failures_are_results_and_grouped_by_reason() {
    // Repetition 1 crashes during the load, 2 after the duration, and the event of 3 fails.
    let user = with_plan(
        r#"programs:
  duration: 1s
  start:
    - {name: db, on: n2, shell: true, run: 'case $repetition in 1) sleep 1;; 2) sleep 2;; *) sleep 9;; esac; printf corrupt; kill -SEGV $$'}
    - {name: job, on: n3, run: sleep 0.7}
    - {name: fragile, on: n3, shell: true, run: "sleep 0.7; exit 3", mayFail: true}
  load: [{on: n1, run: sleep 2}]
timeline:
  - {at: 100ms, for: 100ms, do: {pause: db}}
  - {at: 900ms, do: {run: "test {repetition} != 3", on: n1}}"#,
    );
    let printed = search(&user, "--repetitions 4 --record", 1);
    let summary = [
        "default: 3 of 4 seeds failed; injected: 4 pauses",
        "db has ended by itself with exit code 139 (SIGSEGV)",
        "event-2 has ended with exit code 1",
    ];
    assert_has(&printed, &summary);
    assert_has(
        &printed,
        &["2 × db", "its last output: corrupt", "A program exited"],
    );
    assert!(
        !printed.contains("--resume") && !printed.contains("not finished"),
        "{printed}"
    );
    assert_has(&text(&user, "run/report.html"), &summary);
    let log = text(&user, "run/failed/p0-t0-r1-s0/all.log");
    assert_has(
        &log,
        &[
            "timeline: stop db on n2\n",
            "timeline: end of stop db",
            "db-n2: corrupt\n",
        ],
    );
    assert_has(
        &text(&user, "run/failed/p0-t0-r1-s0/events.csv"),
        &["stop db on n2,0.100"],
    );
    let resumed = search(&user, "--repetitions 5 --until-failure --resume", 1);
    assert_has(
        &resumed,
        &["3 of 5 seeds failed", "1 trial run, with no new failures"],
    );
}

#[test]
fn random_links_vary_unless_the_plan_fixes_them() {
    let plan = "programs: {duration: 1s, load: [{on: n1, run: sleep 1}]}
timeline: [{every: 100ms, for: 50ms, do: {link: {between: random, loss: 100%}}}]";
    for (option, expected) in [
        ("--repetitions 2", 2),
        ("--repetitions 2 --set redraw=false", 1),
        ("--seeds 2", 2),
    ] {
        let user = with_plan(plan);
        assert_has(&search(&user, option, 0), &["injected: 20 link events"]);
        let pairs = ["r0", "r1"].map(|repetition| {
            let events = text(
                &user,
                &format!("run/trials/p0-t0-{repetition}-s0/events.csv"),
            );
            let words = events
                .split([' ', ':'])
                .filter(|word| word.starts_with('n'));
            words.collect::<String>()
        });
        assert_eq!(BTreeSet::from(pairs).len(), expected, "{option}");
    }
}

/// A row of `faults.csv`.
#[derive(serde::Deserialize)]
struct Fault {
    kind: String,
    node: String,
    what: String,
    from_s: f64,
    until_s: f64,
}

impl Fault {
    fn cuts(&self, from: &str, to: &str) -> bool {
        let words = self.what.strip_prefix("partition ").unwrap_or_default();
        match (words.split_once(" to "), words.split_once(" and ")) {
            (Some((first, second)), _) => first.contains(from) && second.contains(to),
            (_, Some((first, second))) => [(from, to), (to, from)]
                .iter()
                .any(|(a, b)| first.contains(a) && second.contains(b)),
            _ => false,
        }
    }

    fn skew_s(&self) -> f64 {
        let size = self.what.split(' ').nth(3).unwrap();
        match size.strip_suffix("ms") {
            Some(millis) => millis.parse::<f64>().unwrap() / 1e3,
            None => size.trim_end_matches('s').parse().unwrap(),
        }
    }
}

/// Returns the skew of the heartbeats that arrive under these faults, or `None` if none do.
fn expected_beat(faults: &[&Fault], from: &str, to: &str) -> Option<f64> {
    let own = faults.iter().filter(|fault| fault.node == from);
    let is_down = own
        .clone()
        .any(|fault| ["kill", "pause", "power loss"].contains(&&*fault.kind));
    let skews = own.filter(|fault| fault.kind == "clock skew");
    (!is_down && !faults.iter().any(|fault| fault.cuts(from, to)))
        .then(|| skews.map(|fault| fault.skew_s()).sum())
}

#[test]
fn heartbeats_agree_with_a_model_of_the_drawn_faults() {
    let user = with_plan(
        r#"programs:
  duration: 8s
  start: [{name: beats, run: python3 -S beats.py send}]
  load: [{run: "python3 -S beats.py receive {start} {duration}"}]
  roles: [{name: boss, on: n1, run: echo 10.77.0.2}]
faults: {kinds: [partition, kill, pause, powerLoss, skew], on: [boss, n1, n3], count: 7, for: [500ms, 3s], skew: 50s}"#,
    );
    user.write("beats.py", include_str!("beats.py"));
    search(&user, "--seeds 4", 0);
    let mut kinds = BTreeSet::new();
    let mut outcomes = [0; 2];
    for trial in (0..4).map(|repetition| format!("run/trials/p0-t0-r{repetition}-s0")) {
        let table = read(&user, &format!("{trial}/faults.csv"));
        let mut reader = csv::Reader::from_reader(&table[..]);
        let faults: Vec<Fault> = reader.deserialize().map(Result::unwrap).collect();
        assert!(faults.iter().all(|fault| fault.until_s < 6.1));
        kinds.extend(faults.iter().map(|fault| fault.kind.clone()));
        for to in ["n1", "n2", "n3"] {
            let log = text(&user, &format!("{trial}/logs/load-1-{to}.log"));
            let beats: Vec<Vec<&str>> = log.lines().map(|line| line.split(' ').collect()).collect();
            for (tenth, from) in (1..79).flat_map(|tenth| ["n1", "n2", "n3"].map(|n| (tenth, n))) {
                let time = f64::from(tenth) / 10.0;
                let mut edges = faults
                    .iter()
                    .flat_map(|fault| [fault.from_s, fault.until_s]);
                if edges.any(|edge| (edge - time).abs() < 0.08) {
                    continue;
                }
                let active = faults
                    .iter()
                    .filter(|one| (one.from_s..one.until_s).contains(&time));
                let expected = expected_beat(&active.collect::<Vec<_>>(), from, to);
                let found = beats
                    .iter()
                    .find(|beat| {
                        beat[0] == from && (beat[1].parse::<f64>().unwrap() - time).abs() < 0.03
                    })
                    .map(|beat| beat[2].parse::<f64>().unwrap());
                let [found, expected] = [found, expected].map(|skew| skew.unwrap_or(1e9));
                assert!(
                    (found - expected).abs() < 1e-3,
                    "{trial}, {from} to {to} at {time}: {found}, not {expected}"
                );
                outcomes[usize::from(found < 1e8)] += 1;
            }
        }
    }
    assert_eq!(kinds.len(), 5, "{kinds:?}");
    assert!(outcomes.iter().all(|count| *count > 200), "{outcomes:?}");
}

#[test]
fn planted_bug_is_found_shrunk_and_replayed() {
    let user = with_plan(
        r#"programs:
  duration: 2s
  start: [{name: store, on: [n1, n2], run: python3 -S store.py serve}]
  load: [{on: n3, run: "python3 -S store.py use {results}/history.jsonl"}]
  check: [linearizable, {run: "test -s {allResults}/n3/history.jsonl"}]
faults: {kinds: partition, count: 3}"#,
    );
    user.write("store.py", include_str!("store.py"));
    let printed = search(&user, "--seeds 20 --until-failure", 1);
    assert_has(
        &printed,
        &[
            "check linearizable failed: a read returned a stale value",
            "  repeatable: a replay gave",
            "faults left: 1 of 3",
        ],
    );
    // The guide finds another bug, whose search takes minutes.
    let as_in_guide = printed.replace(
        "linearizable failed: a read returned a stale value",
        "noLostWrites failed: an acknowledged write is lost",
    );
    longhaul_harness::manual::assert_shown(
        "docs/guides/find-bugs.md",
        "longhaul run",
        &as_in_guide,
    );
    let after = |prefix| {
        printed
            .lines()
            .find_map(|line| line.trim().strip_prefix(prefix))
            .unwrap()
    };
    assert_has(
        &text(&user, after("figure: ")),
        &["partition ", ">read ", ">write ", ">n3<"],
    );
    let plan = after("run it again with: longhaul run ");
    assert!(!text(&user, plan).contains("faults"));
    fs::remove_file(user.folder().join("store.py")).unwrap();
    let again = command(&user, &["run", plan, "--output", "again"])
        .env("PATH", "/opt/venv/bin:/usr/bin:/bin")
        .output()
        .unwrap();
    assert_eq!(again.status.code(), Some(1));
    assert_has(
        &describe(&again),
        &["a stale value", "matches the original", "1 of 1 trial"],
    );
    let control = ["run", "run/plan.yaml", "--seeds", "1", "--set", "faults=[]"];
    let [printed, _] = run(&user, &control, 0);
    assert_has(&printed, &["0 of 1 seed failed; no faults were injected"]);
}

fn with_planted(bug: &str, check: &str) -> User {
    let user = with_plan(&format!(
        "programs:
  duration: 2s
  start: [{{name: store, on: [n1, n2], run: 'python3 -S planted.py {bug} {{scratch}}/log'}}]
  workload: {{on: n3, run: python3 -S planted.py, interval: 50ms, recovery: 2s}}
  check: {check}
faults: {{kinds: [kill, partition], from: 400ms}}"
    ));
    user.write("planted.py", include_str!("planted.py"));
    user
}

#[test]
fn workload_finds_each_planted_bug_with_each_check() {
    let [stale, lost, dead] = [
        "a read returned a stale",
        "an acknowledged write is lost",
        "the system did not recover",
    ];
    for (bug, reasons) in [
        ("stale", [stale, lost]),
        ("lost", [stale, lost]),
        ("split", [stale, lost]),
        ("duplicate", [stale, "a read has an element more often"]),
        ("dead", [dead, dead]),
    ] {
        for (check, reason) in ["linearizable", "noLostWrites"].into_iter().zip(reasons) {
            let printed = search(
                &with_planted(bug, check),
                "--seeds 40 --until-failure --no-shrink",
                1,
            );
            assert_has(&printed, &[&format!("check {check} failed: {reason}")]);
        }
    }
}

#[test]
fn correct_store_passes_with_evidence_also_from_its_saved_history() {
    let user = with_planted("none", "[linearizable, noLostWrites]");
    assert_has(
        &search(&user, "--seeds 8", 0),
        &["0 of 8 seeds failed", "after the last fault"],
    );
    let saved = "run/trials/p0-t0-r0-s0/results/n3/history-workload.jsonl";
    let count = text(&user, saved).matches(r#""outcome":"ok""#).count();
    assert_has(
        &run(&user, &["history", saved], 0)[0],
        &[&format!("operations: {count} ")],
    );
}

#[test]
fn slow_role_neither_delays_other_faults_nor_counts_as_one() {
    let user = with_plan(
        "programs:
  duration: 2s
  load: [{on: n1, run: sleep 1}]
  roles: [{name: slow, on: n1, shell: true, run: sleep 1; echo n2}]
timeline: [{at: 0s, for: 500ms, do: {partition: slow}}, {at: 100ms, for: 200ms, do: {partition: n3}}]",
    );
    assert_has(
        &search(&user, "", 0),
        &[
            "injected: 1 partition; effect not measured for 1 fault\n",
            "A fault was skipped",
        ],
    );
    let faults = text(&user, "run/trials/p0-t0-r0-s0/faults.csv");
    assert_has(&faults, &["between n3 and n1, n2\",0.100,0.300"]);
}

#[test]
fn empty_history_and_failed_command_do_not_pass() {
    for (check, message) in [
        (
            "noLostWrites",
            "check noLostWrites failed: the history is empty",
        ),
        (
            "{run: 'false', on: n2}",
            "check-1 on n2 has ended with exit code 1",
        ),
    ] {
        let user = with_plan(&format!(
            "programs: {{duration: 1s, load: [{{on: n1, run: 'true'}}], check: {check}}}"
        ));
        assert_has(&search(&user, "", 1), &[message]);
    }
}

#[test]
fn power_loss_drops_only_what_was_not_synced() {
    let user = with_plan(
        r#"programs:
  duration: 3s
  prepare: [{shell: true, run: 'echo 1 > "$scratch/early"'}]
  start: [{name: db, on: [n1, n2], run: sleep 9, user: nobody}]
  load:
    - on: [n1, n2]
      shell: true
      run: >
        echo 1 > "$scratch/synced"; sync "$scratch/synced"; echo 1 > "$scratch/cached";
        echo 1 > /var/tmp/table; sleep 3;
        cd "$scratch"; grep -l 1 * | xargs
timeline: [{at: 1s, for: 1s, do: {powerLoss: n1}}, {at: 1s, for: 1s, do: {kill: db, on: n2}}]"#,
    );
    assert_has(
        &search(&user, "", 0),
        &["wrote elsewhere, such as to `table`"],
    );
    assert_has(
        &text(&user, "run/trials/p0-t0-r0-s0/faults.csv"),
        &[",,1,2\n"],
    );
    let left = ["n1", "n2"].map(|node| {
        text(
            &user,
            &format!("run/trials/p0-t0-r0-s0/logs/load-1-{node}.log"),
        )
    });
    assert_eq!(left, ["early synced\n", "cached early synced\n"]);
}

#[test]
fn timers_of_a_skewed_program_keep_their_length() {
    let user = with_plan(
        "programs:
  duration: 2s
  start:
    - name: timer
      on: [n1, n2]
      run: python3 -S timer.py
timeline: [{at: 0s, do: {skew: -1000s, on: n1}}, {at: 0s, do: {skew: +1000s, on: n2}}]",
    );
    user.write(
        "timer.py",
        "import ctypes, struct, time
libc = ctypes.CDLL(None)
time.sleep(1)
semaphore = ctypes.create_string_buffer(32)
for wait in [lambda at: libc.clock_nanosleep(0, 1, at, None), lambda at: libc.sem_timedwait(semaphore, at)]:
    start = time.monotonic()
    wait(struct.pack('qq', *divmod(time.time_ns() + 200_000_000, 10**9)))
    print(round(time.monotonic() - start, 2), end=' ')
print(round(libc.time(None) - 1767225600, -2))",
    );
    search(&user, "", 0);
    let logs = ["n1", "n2"].map(|node| {
        text(
            &user,
            &format!("run/trials/p0-t0-r0-s0/logs/timer-{node}.log"),
        )
    });
    assert_eq!(logs, ["0.2 0.2 -1000\n", "0.2 0.2 1000\n"]);
}

#[test]
fn each_way_to_sync_has_the_cost_of_an_fsync() {
    let user = users().pop().unwrap();
    user.write("syncs.py", include_str!("syncs.py"));
    let options = ["--virtual", "--fsync-cost", "100ms"];
    let [printed, _] = script(&user, &options, "python3 -S syncs.py", 0);
    assert_has(&printed, &["0011111111"]);
}
