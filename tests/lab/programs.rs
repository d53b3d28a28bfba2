//! `longhaul run` with user programs: their environment, timeline events and clean-up.

use std::os::unix::process::ExitStatusExt;
use std::process::Stdio;

use longhaul_harness::executable;
use longhaul_harness::namespaces::run_on_private_host;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::host::{Host, eventually, pause};
use crate::results::{lines, number, unchanged};
use crate::user::{User, describe};

/// The first lines of a plan with the nodes `a` and `b`, 10 ms apart.
const HEAD: &str = "apiVersion: longhaul/v1\nname: tiny\nquestion: Does it run?\ntestbed: lab\n\
                    topologies: [{name: two, matrix: net.csv}]\n";

const MATRIX: &str = ",a,b\na,0,10\nb,10,0\n";

/// Counts the processes whose command line contains `text`.
fn processes_with(text: &str) -> usize {
    std::fs::read_dir("/proc")
        .unwrap()
        .flatten()
        .filter_map(|entry| std::fs::read(entry.path().join("cmdline")).ok())
        .filter(|cmdline| {
            String::from_utf8_lossy(cmdline)
                .replace('\0', " ")
                .contains(text)
        })
        .count()
}

#[test]
fn starter_plan_measures_delay() {
    run_on_private_host(|| {
        for user in User::all() {
            let host = Host::look();
            user.succeed(&["plan", "new", "programs", "--output", "plan.yaml"]);
            user.succeed(&["run", "plan.yaml", "--output", "out"]);
            let out = user.folder().join("out");
            for trial in ["p0-t0-r0-s0", "p0-t0-r2-s1"] {
                let log = out.join(format!("trials/{trial}/logs/load-1-n2.log"));
                let output = std::fs::read_to_string(log).unwrap();
                let output: serde_json::Value = serde_json::from_str(&output).unwrap();
                // A connection and a request take two round trips of 100 ms.
                assert!(output["value"].as_f64().unwrap() >= 0.2, "{output}");
            }
            let record = std::fs::read_to_string(out.join("run.json")).unwrap();
            let record: serde_json::Value = serde_json::from_str(&record).unwrap();
            let curl = &record["programs"]["curl"];
            assert!(
                curl["version"].as_str().unwrap().starts_with("curl "),
                "{curl}"
            );
            assert!(
                curl["digest"].as_str().unwrap().starts_with("sha256:"),
                "{curl}"
            );
            unchanged(&user, &host);
        }
    });
}

#[test]
fn names_resolve_to_ipv4_first() {
    let programs = r#"strategies: [{name: default}]
programs:
  duration: 1s
  load:
    - on: a
      shell: true
      run: |
        getent ahosts b
        echo '{"metric": "done", "value": 1}'
  metrics: [{name: done, what: loads that ended, unit: count}]
"#;
    for user in User::all() {
        user.write("net.csv", MATRIX);
        user.write("plan.yaml", &format!("{HEAD}repetitions: 1\n{programs}"));
        user.succeed(&["run", "plan.yaml", "--output", "out"]);
        let log = user
            .folder()
            .join("out/trials/p0-t0-r0-s0/logs/load-1-a.log");
        let log = std::fs::read_to_string(log).unwrap();
        assert!(
            log.starts_with("10.77.0.2 ") && log.contains("fd4c:48::2"),
            "{log}"
        );
    }
}

#[test]
fn faults_are_drawn_and_histories_checked_in_real_time() {
    let programs = r#"strategies: [{name: default}]
programs:
  duration: 2s
  start: [{name: server, run: sleep 100}]
  load:
    - on: b
      shell: true
      run: |
        for op in add:1 read:[]; do
          now=$(date +%s.%N)
          echo "{\"op\": \"${op%:*}\", \"value\": ${op#*:}, \"start\": $now, \"end\": $now, \"outcome\": \"ok\"}"
        done > "$results/history.jsonl"
  check: [{run: "test -s {allResults}/b/history.jsonl"}, noLostWrites]
faults: {kinds: kill, count: 2}
"#;
    for user in User::all() {
        user.write("net.csv", MATRIX);
        user.write("plan.yaml", &format!("{HEAD}repetitions: 1\n{programs}"));
        let output = user.run(&["run", "plan.yaml", "--output", "out"]);
        let printed = describe(&output);
        assert_eq!(output.status.code(), Some(1), "{printed}");
        for part in [
            "1 of 1 trial failed; injected: 2 kills",
            "an acknowledged write is lost",
        ] {
            assert!(printed.contains(part), "{printed}");
        }
    }
}

#[test]
fn restarts_and_only_effective_faults_are_counted() {
    let programs = r#"strategies: [{name: default}]
programs:
  duration: 1s
  start:
    - {name: db, on: a, run: sleep 100}
    - name: api
      on: b
      restart: on-failure
      ready: {log: listening}
      shell: true
      run: |
        cd "$scratch"
        mkdir first && exit 3
        echo listening
        until [ -e crash ]; do sleep 0.05; done
        mkdir second && exit 4
        touch back; sleep 100
  load: [{on: b, shell: true, run: 'cd "$scratch"; touch crash; until [ -e back ]; do sleep 0.05; done'}]
timeline:
  - {at: 100ms, for: 500ms, do: {kill: db}}
  - {at: 200ms, for: 100ms, do: {kill: db}}
  - {at: 400ms, for: 400ms, do: {pause: db}}
"#;
    let user = User::all().pop().unwrap();
    user.write("net.csv", MATRIX);
    user.write("plan.yaml", &format!("{HEAD}repetitions: 1\n{programs}"));
    let printed = describe(&user.run(&["run", "plan.yaml", "--output", "out"]));
    let expected = "0 of 1 trial failed; injected: 1 kill, 1 pause; 1 more fault had no effect; \
                    2 restarts on failure";
    assert!(printed.contains(expected), "{printed}");
    let restarts = user.folder().join("out/trials/p0-t0-r0-s0/restarts.csv");
    assert!(
        std::fs::read_to_string(restarts)
            .unwrap()
            .contains("api,b,2,4")
    );
}

#[test]
fn kill_may_meet_a_restart() {
    // The restart is overdue when the pause ends.
    let programs = "strategies: [{name: default}]
programs:
  duration: 2s
  start: [{name: api, on: a, restart: on-failure, run: 'false'}]
  load: [{on: b, run: 'true'}]
timeline:
  - {at: 100ms, for: 1s, do: {pause: api}}
  - {at: 1101ms, for: 100ms, do: {kill: api}}
";
    let printed = run_once(programs);
    assert!(printed.contains("0 of 1 trial failed"), "{printed}");
}

#[test]
fn fewer_faults_than_the_count_are_a_caveat() {
    let programs = "strategies: [{name: default}]
programs:
  duration: 1s
  start: [{name: db, on: a, run: sleep 100}]
  load: [{on: b, run: 'true'}]
faults: {kinds: [kill], count: [5, 5], for: [400ms, 500ms]}
";
    let printed = run_once(programs);
    assert!(printed.contains("Fewer faults than `count`"), "{printed}");
}

fn run_once(programs: &str) -> String {
    let user = User::all().pop().unwrap();
    user.write("net.csv", MATRIX);
    user.write("plan.yaml", &format!("{HEAD}repetitions: 1\n{programs}"));
    describe(&user.run(&["run", "plan.yaml", "--output", "out"]))
}

#[test]
fn resumed_search_counts_earlier_violations() {
    let plan = "repetitions: 2
strategies: [{name: default}]
programs: {duration: 1s, load: [{on: a, run: 'false'}]}
";
    let user = User::all().pop().unwrap();
    user.write("net.csv", MATRIX);
    user.write("plan.yaml", &format!("{HEAD}{plan}"));
    let search = [
        "run",
        "plan.yaml",
        "-o",
        "out",
        "--until-failure",
        "--resume",
    ];
    assert_eq!(user.run(&search[..5]).status.code(), Some(1));
    let printed = describe(&user.run(&search));
    assert!(printed.contains("2 trials showed a violation"), "{printed}");
}

#[test]
fn partition_has_a_packet_count_unless_the_lab_is_unprivileged() {
    let programs = "strategies: [{name: default}]
programs:
  duration: 1s
  load: [{on: a, shell: true, run: 'while ping -4 -c 1 -W 1 b; do :; done'}]
timeline: [{at: 0s, do: {partition: a}}]
";
    for user in User::all() {
        user.write("net.csv", MATRIX);
        user.write("plan.yaml", &format!("{HEAD}repetitions: 1\n{programs}"));
        user.succeed(&["run", "plan.yaml", "--output", "out"]);
        let faults = lines(&user.folder().join("out/trials/p0-t0-r0-s0/faults.csv"));
        let packets = &faults[0]["packets"];
        assert_ne!(packets, "0");
        let is_root = nix::unistd::geteuid().is_root() && user.name() != "an ordinary user";
        assert_eq!(packets.is_empty(), !is_root);
    }
}

/// A program logs the time continuously. The gaps in its log must be at least as long as the
/// periods in which it was stopped or killed.
#[test]
fn events_stop_and_restart_programs() {
    run_on_private_host(|| {
        const PLAN: &str = r#"strategies: [{name: one}]
programs:
  duration: 5s
  start:
    - {name: ticker, on: b, run: "./tick.sh {results}/ticks.csv", ready: {log: "^ticks$"}}
  metrics: [{name: ticks, what: ticks, from: ticks.csv, column: at_s, take: count}]
timeline:
  - {at: 500ms, do: {pause: ticker}}
  - {at: 1500ms, do: {resume: ticker, on: b}}
  - {at: 2500ms, do: {kill: ticker}}
  - {at: 3500ms, do: {start: ticker}}
  - {at: 4s, do: {run: "echo {node} {address}"}}
  - {at: 4500ms, do: {restart: ticker}}
"#;
        const TICK: &str = "#!/bin/sh\n[ -e \"$1\" ] || echo at_s > \"$1\"\necho ticks\n\
                        while true; do cut -d ' ' -f 1 /proc/uptime >> \"$1\"; sleep 0.05; done\n";
        for user in User::all() {
            let host = Host::look();
            user.write("net.csv", MATRIX);
            executable::write(user.folder().join("tick.sh"), TICK);
            user.write("plan.yaml", &format!("{HEAD}{PLAN}"));
            user.succeed(&["run", "plan.yaml", "--output", "out"]);
            let trial = user.folder().join("out/trials/p0-t0-r0-s0");
            let events = lines(&trial.join("events.csv"));
            let begun = |event: usize| {
                number(&events[event], "at_s") + number(&events[event], "late_ms") / 1e3
            };
            let over = |event: usize| begun(event) + number(&events[event], "took_ms") / 1e3;
            let ticks = lines(&trial.join("results/b/ticks.csv"));
            let ticks: Vec<f64> = ticks.iter().map(|line| number(line, "at_s")).collect();
            let mut gaps: Vec<f64> = ticks.windows(2).map(|pair| pair[1] - pair[0]).collect();
            gaps.sort_by(f64::total_cmp);
            let mut apart = [begun(1) - over(0), begun(3) - over(2)];
            apart.sort_by(f64::total_cmp);
            let longest = &gaps[gaps.len() - 2..];
            for (gap, min_gap) in longest.iter().zip(apart) {
                // `/proc/uptime` has a resolution of 10 ms, and signal delivery takes a moment.
                assert!(
                    *gap > min_gap - 0.1,
                    "as {}: {longest:?} {apart:?}",
                    user.name()
                );
            }
            let printed = std::fs::read_to_string(trial.join("logs/event-5-a.log")).unwrap();
            assert_eq!(printed, "a 10.77.0.1\n");
            let faults = std::fs::read_to_string(trial.join("faults.csv")).unwrap();
            assert_eq!(faults.matches("kill ticker").count(), 2, "{faults}");
            unchanged(&user, &host);
        }
    });
}

const WILD: &str = r#"strategies: [{name: one}]
programs:
  duration: DURATION
  start:
    - name: wild
      on: a
      shell: true
      run: |
        trap '' TERM INT HUP
        setsid sh -c 'trap "" TERM; sleep MARK; sleep MARK' &
        (sleep MARK &)
        yes this fills the log
  load: [{on: b, shell: true, run: 'echo "{\"metric\": \"uid\", \"value\": $(id -u)}"', user: "4711"}]
  metrics: [{name: uid, what: number of the user}]
"#;

/// Programs that ignore signals, start new sessions and write endlessly end with the trial, even if
/// longhaul is killed.
#[test]
fn misbehaving_programs_are_cleaned_up() {
    run_on_private_host(|| {
        for (index, user) in User::all().into_iter().enumerate() {
            let host = Host::look();
            user.write("net.csv", MATRIX);
            let mark = format!("98765{index}{}", std::process::id());
            let plan = |duration| {
                let plan = WILD.replace("MARK", &mark).replace("DURATION", duration);
                user.write("plan.yaml", &format!("{HEAD}{plan}"));
            };
            plan("1s");
            user.succeed(&["run", "plan.yaml", "--output", "out"]);
            assert_eq!(
                processes_with(&format!("sleep {mark}")),
                0,
                "as {}",
                user.name()
            );
            let trial = user.folder().join("out/trials/p0-t0-r0-s0");
            let record = std::fs::read_to_string(trial.join("trial.json")).unwrap();
            let record: serde_json::Value = serde_json::from_str(&record).unwrap();
            assert_eq!(record["metrics"]["uid"], 4711.0, "as {}", user.name());
            let log = std::fs::metadata(trial.join("logs/wild-a.log")).unwrap();
            assert!(log.len() < 20_000_000, "{}", log.len());
            for signal in [Signal::SIGINT, Signal::SIGKILL] {
                plan("60s");
                let folder = format!("out-{signal}");
                let run = user
                    .command(&["run", "plan.yaml", "--output", &folder])
                    .stdout(Stdio::piped())
                    .stderr(Stdio::piped())
                    .spawn()
                    .unwrap();
                let begun = std::time::Instant::now();
                while processes_with(&format!("sleep {mark}")) < 2 {
                    assert!(begun.elapsed().as_secs() < 60, "it does not begin");
                    pause();
                }
                kill(Pid::from_raw(i32::try_from(run.id()).unwrap()), signal).unwrap();
                let ended = run.wait_with_output().unwrap();
                let printed = describe(&ended);
                if signal == Signal::SIGINT {
                    assert_eq!(
                        ended.status.code(),
                        Some(1),
                        "as {}: {printed}",
                        user.name()
                    );
                } else {
                    assert_eq!(ended.status.signal(), Some(9));
                }
                eventually("no process of the program is left", || {
                    processes_with(&format!("sleep {mark}")) == 0
                });
                unchanged(&user, &host);
            }
        }
    });
}

/// In a pod, programs have no PID namespace whose exit would kill them. Instead, a program's
/// supervisor and its init process each clean up if the other dies.
#[test]
fn cleanup_works_without_namespaces() {
    let mark = format!("5432109{}", std::process::id());
    let sleeps = format!("sleep {mark}");
    let folder = tempfile::tempdir().unwrap();
    let script = format!(
        "trap '' TERM; setsid sh -c 'sleep {mark}; sleep {mark}' & (sleep {mark} &) ; sleep {mark}"
    );
    let request = serde_json::json!({
        "words": ["sh", "-c", script],
        "folder": folder.path(),
        "log": folder.path().join("log"),
        "plain": true,
    });
    for killed in ["holder", "init", "neither"] {
        let mut holder = std::process::Command::new(env!("CARGO_BIN_EXE_longhaul"))
            .args(["program-holder", &request.to_string()])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        eventually("the program begins", || processes_with(&sleeps) >= 4);
        let pid = i32::try_from(holder.id()).unwrap();
        let children = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"));
        let init: i32 = children.unwrap().trim().parse().unwrap();
        let (pid, signal) = match killed {
            "holder" => (pid, Signal::SIGKILL),
            "init" => (init, Signal::SIGKILL),
            _ => (pid, Signal::SIGTERM),
        };
        kill(Pid::from_raw(pid), signal).unwrap();
        holder.wait().unwrap();
        eventually(killed, || processes_with(&sleeps) == 0);
    }
}

#[test]
fn failing_program_fails_only_its_trial() {
    const PLAN: &str = r#"strategies:
  - {name: exits, parameters: {code: 3, value: 1}}
  - {name: babbles, parameters: {code: 0, value: much}}
  - {name: works, parameters: {code: 0, value: 2}}
programs:
  duration: 1s
  load: [{on: a, shell: true, run: 'printf "ms\n$value\n" > "$results/times.csv"; echo last words; exit $code'}]
  metrics: [{name: time, what: time, from: times.csv, column: ms}]
"#;
    for user in User::all() {
        user.write("net.csv", MATRIX);
        user.write("plan.yaml", &format!("{HEAD}{PLAN}"));
        let output = user.run(&["run", "plan.yaml", "--output", "out"]);
        let printed = describe(&output);
        assert_eq!(output.status.code(), Some(1), "{printed}");
        for part in [
            "exit code 3",
            "`much` in column `ms`",
            "1 trial showed a violation",
            "1 trial left",
        ] {
            assert!(printed.contains(part), "{part}: {printed}");
        }
        let out = user.folder().join("out");
        let log = std::fs::read_to_string(out.join("failed/p0-t0-r0-s0/logs/load-1-a.log"));
        assert_eq!(log.unwrap(), "last words\n");
        assert!(out.join("trials/p0-t0-r0-s2/trial.json").exists());
        assert!(out.join("report.html").exists());
    }
}

#[test]
fn search_in_real_time_stops_at_a_violation_which_resuming_keeps() {
    // The load fails only once, like a race.
    const PLAN: &str = "repetitions: 2
strategies: [{name: store}]
programs:
  duration: 1s
  load: [{on: a, shell: true, run: 'if mkdir $MARKER; then echo lost; exit 1; fi', env: {MARKER: FOLDER/seen}}]
";
    let user = &User::all()[0];
    user.write("net.csv", MATRIX);
    let plan = PLAN.replace("FOLDER", user.folder().to_str().unwrap());
    user.write("plan.yaml", &format!("{HEAD}{plan}"));
    for (option, expected) in [
        ("--until-failure", "(1 of 2 trials)"),
        ("--resume", "(2 of 2 trials)"),
    ] {
        let output = user.run(&["run", "plan.yaml", "--output", "out", option]);
        let printed = describe(&output);
        assert_eq!(output.status.code(), Some(1), "{printed}");
        for part in [expected, "1 trial run", "1 trial showed a violation"] {
            assert!(printed.contains(part), "{part}: {printed}");
        }
        assert!(!printed.contains("--resume"), "{printed}");
        let log = user
            .folder()
            .join("out/failed/p0-t0-r0-s0/logs/load-1-a.log");
        assert_eq!(std::fs::read_to_string(log).unwrap(), "lost\n");
    }
    user.succeed(&["run", "plan.yaml", "--output", "passed"]);
    for [first, second, merged] in [["out", "passed", "one"], ["passed", "out", "two"]] {
        let printed = describe(&user.run(&["merge", first, second, "--output", merged]));
        assert!(printed.contains("the violation is kept"), "{printed}");
        let merged = user.folder().join(merged);
        assert!(merged.join("failed/p0-t0-r0-s0/failure.txt").exists());
        assert!(!merged.join("trials/p0-t0-r0-s0").exists());
    }
}

#[test]
fn near_miss_of_a_filter_is_no_pass() {
    const PLAN: &str = r#"strategies: [{name: web}]
programs:
  duration: 1s
  start: [{name: web, on: b, run: sleep 99}]
  load: [{on: a, shell: true, run: 'printf "st\nok\nERROR\n" > "$results/r.csv"'}]
  metrics: [{name: e, what: errors, unit: count, from: r.csv, column: st, where: {st: error}, take: count}]
timeline: [{at: 100ms, do: {pause: web}}]
claims: [{says: no error, metric: e, of: web, atMost: 0, invariant: true}]
"#;
    let user = &User::all()[0];
    user.write("net.csv", MATRIX);
    user.write("plan.yaml", &format!("{HEAD}{PLAN}"));
    let printed = describe(&user.run(&["run", "plan.yaml", "--output", "out"]));
    for part in [
        "? unclear: no error",
        "has no value because no row of r.csv has `st: error` (seen: `ERROR`, `ok`)",
        "warning: The metric “errors” (`e`)",
    ] {
        assert_eq!(printed.matches(part).count(), 1, "{part}: {printed}");
    }
}

#[test]
fn run_fails_if_all_loads_bypass_the_network() {
    const PLAN: &str = r#"strategies:
  - {name: local, parameters: {host: 127.0.0.1}}
  - {name: other, parameters: {host: HOST}}
programs:
  duration: 1s
  start: [{name: web, run: "python3 -m http.server 8000 --bind 0.0.0.0", ready: {port: 8000}}]
  load: [{on: a, run: "curl -4 -fsS -o /dev/null http://{host}:8000/"}]
  check: {run: "true"}
"#;
    longhaul_harness::skip_without_namespaces!();
    let user = &User::all()[0];
    user.write("net.csv", MATRIX);
    for (host, options, code) in [
        ("localhost", &["--output=void"][..], 1),
        ("b", &["--output=sound"], 0),
        ("b", &["--output=control", "--only=local"], 0),
    ] {
        user.write(
            "plan.yaml",
            &format!("{HEAD}{}", PLAN.replace("HOST", host)),
        );
        let output = user.run(&[&["run", "plan.yaml", "--quiet"], options].concat());

        let printed = describe(&output);
        assert_eq!(output.status.code(), Some(code), "{printed}");
        assert_eq!(
            printed.contains("FAIL: no packet was delayed"),
            code == 1,
            "{printed}"
        );
    }
}

#[test]
fn last_row_without_a_newline_counts_unless_its_writer_was_killed() {
    const PLAN: &str = r#"strategies: [{name: web}]
programs:
  duration: 1s
  start:
    - {name: web, on: a, run: sleep 99}
    - {name: writer, on: b, shell: true, ready: {log: up}, run: 'printf "ms\n10\n5" > "$results/cut.csv"; echo up; sleep 99'}
  load: [{on: a, shell: true, run: 'printf "ms\n10\n5000" > "$results/whole.csv"'}]
  metrics:
    - {name: slowest, what: slowest, unit: ms, from: whole.csv, column: ms, take: max}
    - {name: fastest, what: fastest, unit: ms, from: cut.csv, column: ms, take: min}
claims:
  - {says: all are fast, metric: slowest, of: web, atMost: 100ms, invariant: true}
  - {says: none is too fast, metric: fastest, of: web, atLeast: 10ms, invariant: true}
"#;
    let user = &User::all()[0];
    user.write("net.csv", MATRIX);
    user.write("plan.yaml", &format!("{HEAD}{PLAN}"));
    let output = user.run(&[
        "run",
        "plan.yaml",
        "--output",
        "out",
        "--quiet",
        "--until-failure",
    ]);
    let printed = describe(&output);
    assert_eq!(output.status.code(), Some(1), "{printed}");
    for (part, count) in [
        ("FAIL: the invariant “all are fast” is violated", 1),
        ("FAIL", 1),
        ("leaves out the last row of cut.csv", 1),
        ("whole.csv", 0),
    ] {
        assert_eq!(printed.matches(part).count(), count, "{part}: {printed}");
    }

    // Earlier rules dropped that row.
    let file = user.folder().join("out/plan.json");
    let mut stored: serde_json::Value =
        serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    stored["rules"] = 8.into();
    user.write("out/plan.json", &stored.to_string());
    let printed = user.succeed(&["report", "out"]);
    assert!(
        printed.contains("known wrong results: metrics left out"),
        "{printed}"
    );
}

#[test]
fn input_without_its_apparent_effect_is_named() {
    let user = &User::all()[0];
    user.write("net.csv", "0,1\n1,0\n");
    user.write(
        "net.yaml",
        "apiVersion: longhaul/v1\nmatrix: net.csv\ndefaults: {except: [22]}\n",
    );
    let plan = r#"apiVersion: longhaul/v1
name: slips
question: Are they named?
testbed: lab
repetitions: 1
topologies: [{name: two, matrix: net.yaml}]
strategies: [{name: only}]
programs:
  duration: 1s
  load:
    - {on: n1, run: 'true && false'}
    - {on: n1, run: 'true "&&" \;'}
    - {on: n1, run: 'echo ''{"metric": "lag", "value": 1}'''}
"#;
    user.write("plan.yaml", plan);
    let checked = user.succeed(&["plan", "check", "plan.yaml"]);
    for part in ["`tcp:22`", "load-1 gets `&&`"] {
        assert!(checked.contains(part), "{checked}");
    }
    let printed = user.succeed(&["run", "plan.yaml"]);
    for part in ["load-1 gets `&&`", "metric `lag`"] {
        assert!(printed.contains(part), "{printed}");
    }
    assert!(!printed.contains("load-2 gets"), "{printed}");

    user.write(
        "plan.yaml",
        &format!("{plan}  start: [{{name: db, run: no-such-server}}]\n"),
    );
    let error = user.fail(&["run", "plan.yaml"], 2);
    assert!(
        error.contains("`no-such-server` cannot be started"),
        "{error}"
    );
}
