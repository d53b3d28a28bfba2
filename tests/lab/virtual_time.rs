//! Labs and plans in virtual time, on the kernel that `LONGHAUL_KERNEL` names.
#![allow(clippy::unwrap_used)]

#[path = "../support/campaign.rs"]
mod campaign;
mod mathis;
mod traffic;
#[allow(dead_code)] // The other suites use the rest.
mod user;
mod virtual_changes;
mod virtual_impairments;
mod virtual_links;
mod virtual_search;
mod virtual_trials;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use longhaul_model::{Statistics, sockets};
use serde_json::Value;

use user::{User, describe};

const MATRIX: &str = "a,b\n0,10\n30,0\n";

/// Returns the test users, each with a copy of the kernel in their directory, as they may not have
/// access to the kernel cache.
fn users() -> Vec<User> {
    let kernel = std::env::var_os("LONGHAUL_KERNEL")
        .expect("set LONGHAUL_KERNEL to what tests/scripts/uml/kernel prints");
    let users = User::all();
    for user in &users {
        // Copy in another process: a file that this one has open for writing cannot be executed.
        assert!(
            Command::new("cp")
                .arg(&kernel)
                .arg(user.folder().join("linux"))
                .status()
                .unwrap()
                .success()
        );
        user.write("net.csv", MATRIX);
    }
    users
}

fn command(user: &User, arguments: &[&str]) -> Command {
    let mut command = user.command(arguments);
    command
        .env("LONGHAUL_KERNEL", "linux")
        .env("PATH", "/usr/bin:/bin");
    command
}

#[track_caller]
fn run(user: &User, arguments: &[&str], code: i32) -> [String; 2] {
    let output: Output = command(user, arguments).output().unwrap();
    assert_eq!(
        output.status.code(),
        Some(code),
        "{arguments:?}: {}",
        describe(&output)
    );
    [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap())
}

#[track_caller]
fn script(user: &User, options: &[&str], script: &str, code: i32) -> [String; 2] {
    run(
        user,
        &[
            &["lab", "run", "net.csv", "--require-traffic=no"],
            options,
            &["--", "sh", "-ec", script],
        ]
        .concat(),
        code,
    )
}

fn read(user: &User, file: &str) -> Vec<u8> {
    fs::read(user.folder().join(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
}

#[test]
fn verify_measures_exact_delays() {
    for user in users() {
        let user = user.with_all_pictures();
        let [json, _] = run(
            &user,
            &[
                "verify",
                "net.csv",
                "--virtual",
                "--tolerance",
                "0%,3us",
                "--output",
                "out",
                "--json",
            ],
            0,
        );
        let result: Value = serde_json::from_str(&json).unwrap();
        assert_eq!(result["paths"].as_array().unwrap().len(), 2, "{json}");
        assert_eq!(read(&user, "out/result.json"), json.as_bytes());
        assert!(read(&user, "out/measured.png").starts_with(b"\x89PNG"));
    }
}

/// Checks generated networks from their files to sockets, and returns the sum of their counts.
fn compare_with_model(backend: &str, seeds: impl Iterator<Item = u64>) -> Statistics {
    let user = users().swap_remove(0);
    let mut total = Statistics::default();
    for seed in seeds {
        let mut longhaul = command(&user, &[]);
        longhaul.env("LONGHAUL_KERNEL", user.folder().join("linux"));
        let folder = user.folder().join(seed.to_string());
        let result = sockets::check(seed, backend, longhaul, &folder);
        total.merge(&result.unwrap_or_else(|report| panic!("{report}")));
    }
    assert_eq!(total.check(), Ok(()));
    total
}

#[test]
fn line_agrees_with_the_model() {
    const MIN_COMPARED: u64 = 8_000;
    let seeds = longhaul_model::seeds(0..10);
    let mut total = compare_with_model("userspace", seeds.clone());

    // A packet that meets a switch leaves the rest of its run undetermined. That depends on the
    // microsecond in which the traffic starts, and so on the build. More networks make up for it.
    if seeds == (0..10) {
        for seed in 10..20 {
            if total.compared < MIN_COMPARED {
                total.merge(&compare_with_model("userspace", seed..=seed));
            }
        }
        assert!(total.compared >= MIN_COMPARED, "{total}");
    }
    assert_eq!(total.through_netem, 0);
}

#[test]
fn automatic_backend_agrees_with_the_model() {
    let seeds = longhaul_model::seeds(10..55);
    // Beyond the first few, only networks that netem may serve.
    let chosen = seeds
        .clone()
        .filter(|seed| *seed < seeds.start + 4 || longhaul_model::suits_netem(*seed));
    let total = compare_with_model("auto", chosen);
    assert!(
        seeds.count() < 45 || (total.through_netem > 1_000 && total.compared_share() > 0.5),
        "{total}"
    );
}

#[test]
fn seed_determines_all_randomness() {
    let user = users().pop().unwrap();
    let text = "longhaul set a b --loss 30% --jitter 5ms > /dev/null
        longhaul lab exec a -- ping -D -c 20 b
        python3 -c 'import os, time; print(os.urandom(8).hex(), hash(\"a\"), id(os), time.time_ns())'";
    let [first, again, other] =
        ["1", "1", "2"].map(|seed| script(&user, &["--virtual", "--seed", seed], text, 0));
    assert!(
        first[0].contains("20 packets transmitted") && first[0].contains("loss, time 19"),
        "{}",
        first[0]
    );
    assert_eq!(first, again);
    assert!(
        first[0].lines().last() != other[0].lines().last()
            && first[0].lines().nth(2) != other[0].lines().nth(2)
    );
}

#[test]
fn lab_run_saves_results_in_real_and_virtual_time() {
    for user in users() {
        let longhaul = user.command(&[]).get_program().to_str().unwrap().to_owned();
        // Another lab must not confuse the script's commands.
        user.succeed(&["lab", "up", "net.csv", "--detach"]);
        for (options, out) in [(&["--virtual"][..], "virtual"), (&[], "real")] {
            let text = format!(
                "{longhaul} lab exec a -- ping -q -c 2 -i 0.2 b > \"$LONGHAUL_RESULTS/ping\"; echo {out} > note; exit 7"
            );
            script(&user, &[options, &["--output", out]].concat(), &text, 7);
            let ping = String::from_utf8(read(&user, &format!("{out}/ping"))).unwrap();
            assert!(
                longhaul_harness::accuracy::minimum_round_trip(&ping) >= 40.0,
                "{ping}"
            );
            assert_eq!(user.folder().join("note").exists(), out == "real");
        }
        assert_eq!(read(&user, "virtual/changed/note"), b"virtual\n");
        user.succeed(&["lab", "down"]);
        assert!(user.succeed(&["lab", "list"]).contains("no lab"));
    }
}

#[test]
fn virtual_time_fast_forwards_sleeps_and_enforces_timeout() {
    let user = users().pop().unwrap();
    let [printed, errors] = script(
        &user,
        &["--virtual", "--timeout", "20m"],
        "sleep 600; date -u +%FT%H:%M; sleep infinity",
        124,
    );
    assert_eq!(printed, "2026-01-01T00:10\n");
    assert!(
        errors.contains("timed out after") && errors.contains("virtual time: 1200."),
        "{errors}"
    );
}

#[test]
fn ten_minutes_of_pings_match_the_manual() {
    let user = users().pop().unwrap();
    let pings = "longhaul lab exec a -- ping -q -c 600 b";
    let printed = script(&user, &["--virtual"], pings, 0).concat();
    longhaul_harness::manual::assert_shown(
        "docs/testbeds/virtual-time.md",
        "longhaul lab run",
        &printed,
    );
}

#[test]
fn syscall_and_fsync_costs_are_configurable() {
    let user = users().pop().unwrap();
    let text = "python3 -c 'import os, time; file = os.open(\"f\", os.O_CREAT); start = time.time(); os.fsync(file); print(round((time.time() - start) * 1e3, 1))'";
    for (options, expected) in [
        (&[][..], "0.0\n"),
        (&["--fsync-cost", "2ms"], "2.0\n"),
        (&["--syscall-cost", "100us"], "0.2\n"),
    ] {
        assert_eq!(
            script(&user, &[&["--virtual"], options].concat(), text, 0)[0],
            expected
        );
    }
}

#[test]
fn busy_waits_finish_and_warn_if_nondeterministic() {
    let user = users().pop().unwrap();
    let on_clock =
        "python3 -c 'import time\nend = time.time() + 0.1\nwhile time.time() < end: pass'";
    assert!(!script(&user, &["--virtual"], on_clock, 0)[1].contains("not repeatable"));
    let on_memory = "python3 -c 'import mmap, os, time\nflag = mmap.mmap(-1, 1)\nif os.fork():\n  while not flag[0]: pass\nelse:\n  time.sleep(0.2); flag[0] = 1'";
    let [_, errors] = script(&user, &["--virtual"], on_memory, 0);
    assert!(
        errors.contains("`python3` computed") && errors.contains("not repeatable"),
        "{errors}"
    );
}

#[test]
fn guest_memory_is_limited() {
    let user = users().pop().unwrap();
    let [_, errors] = script(
        &user,
        &["--virtual", "--memory", "256"],
        "exec python3 -c 'all = []\nwhile True: all.append(b\"x\" * 2**20)'",
        137,
    );
    assert!(errors.contains("raise --memory above 256 MiB"), "{errors}");
}

#[test]
fn killed_command_leaves_no_guest_kernel_running() {
    let user = users().pop().unwrap();
    let kernel = user.folder().join("linux");
    let mut command = command(
        &user,
        &[
            "lab",
            "run",
            "net.csv",
            "--virtual",
            "--",
            "sh",
            "-c",
            "echo up; while :; do sleep 0.01; done",
        ],
    );
    let mut child = command
        .env("TMPDIR", user.folder())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    std::io::Read::read_exact(child.stdout.as_mut().unwrap(), &mut [0; 3]).unwrap();
    assert!(is_running(&kernel));
    child.kill().unwrap();
    child.wait().unwrap();
    let deadline = Instant::now() + Duration::from_secs(60);
    while is_running(&kernel) {
        assert!(Instant::now() < deadline, "the kernel is still running");
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn is_running(executable: &std::path::Path) -> bool {
    fs::read_dir("/proc").unwrap().flatten().any(|process| {
        fs::read_link(process.path().join("exe")).is_ok_and(|program| program == executable)
    })
}

/// A plan whose workload fails if one of its ten pings is lost, which happens in about one trial in
/// three.
const PLAN: &str = r#"
apiVersion: longhaul/v1
name: pings
question: Is a ping lost?
testbed: virtual
repetitions: 3
topologies: [{name: two, impairments: net.yaml}]
strategies: [{name: default}]
programs:
  duration: 2s
  load:
    - {on: a, run: "sh pings.sh {results}/trips.csv"}
  metrics:
    - {name: trip, what: round trip, unit: ms, from: trips.csv, column: ms, take: median}
"#;

fn write_plan(user: &User, impairment: &str) {
    user.write("plan.yaml", PLAN);
    user.write(
        "net.yaml",
        &format!("apiVersion: longhaul/v1\nmatrix: net.csv\npaths: [{{from: a, {impairment}}}]\n"),
    );
    user.write(
        "pings.sh",
        "echo ms > $1\nping -4 -n -c 10 -i 0.1 -W 1 b | tee /dev/stderr | sed -n 's/.*time=\\(.*\\) ms/\\1/p' >> $1\n[ $(wc -l < $1) = 11 ]\n",
    );
}

#[test]
fn plan_is_deterministic_across_workers_and_resume() {
    let user = users().pop().unwrap();
    write_plan(&user, "jitter: 5ms");
    run(
        &user,
        &[
            "run",
            "plan.yaml",
            "--record",
            "--output",
            "one",
            "--workers",
            "3",
        ],
        0,
    );
    let again = [
        "run",
        "plan.yaml",
        "--record",
        "--output",
        "another name",
        "--workers",
        "1",
    ];
    run(
        &user,
        &[&again[..], &["--trial", "p0-t0-r2-s0"]].concat(),
        0,
    );
    let [_, refused] = run(
        &user,
        &[&again[..], &["--resume", "--memory", "512"]].concat(),
        2,
    );
    assert!(
        refused.contains("was started with a different --memory"),
        "{refused}"
    );
    run(&user, &[&again[..], &["--resume"]].concat(), 0);
    for file in [
        "metrics.csv",
        "trials/p0-t0-r1-s0/packets.pcap",
        "trials/p0-t0-r2-s0/all.log",
    ] {
        assert_eq!(
            read(&user, &format!("one/{file}")),
            read(&user, &format!("another name/{file}")),
            "{file}"
        );
    }
    assert_ne!(
        read(&user, "one/trials/p0-t0-r0-s0/all.log"),
        read(&user, "one/trials/p0-t0-r1-s0/all.log")
    );
    let report = String::from_utf8(read(&user, "one/report.html")).unwrap();
    assert!(report.contains("computation takes no time") && report.contains("-longhaul1"));
}

#[test]
fn starter_plan_measures_two_round_trips() {
    let user = users().pop().unwrap();
    user.succeed(&["plan", "new", "programs", "--output", "plan.yaml"]);
    let command = "run plan.yaml --set testbed=virtual --trial p0-t0-r0-s0 --output out";
    run(&user, &command.split(' ').collect::<Vec<_>>(), 0);
    let log = read(&user, "out/trials/p0-t0-r0-s0/logs/load-1-n2.log");
    let download: Value = serde_json::from_slice(&log).unwrap();
    let seconds = download["value"].as_f64().unwrap();
    assert!((0.2..0.202).contains(&seconds), "{seconds}");
}

#[test]
fn rare_failure_is_found_and_replayed() {
    let user = users().pop().unwrap();
    write_plan(&user, "loss: 4%");
    let [printed, _] = run(
        &user,
        &[
            "run",
            "plan.yaml",
            "--seeds",
            "100",
            "--until-failure",
            "--output",
            "search",
        ],
        1,
    );
    let replay = printed
        .lines()
        .find_map(|line| line.strip_prefix("replay the first failure with: longhaul "))
        .unwrap();
    let trial = replay.rsplit(' ').next().unwrap();
    // The replay must not depend on the folders of other runs on this machine.
    let other_run = tempfile::Builder::new()
        .prefix("lhrun")
        .tempdir_in("/tmp")
        .unwrap();
    fs::set_permissions(other_run.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let lock = fs::File::create(other_run.path().join("lock")).unwrap();
    lock.lock().unwrap();
    // The output folder contains everything that a replay needs.
    for file in ["plan.yaml", "pings.sh", "net.yaml"] {
        fs::remove_file(user.folder().join(file)).unwrap();
    }
    let output = command(&user, &replay.split(' ').collect::<Vec<_>>())
        .args(["--output", "replay"])
        .env("PATH", "/opt/venv/bin:/usr/bin:/bin")
        .output()
        .unwrap();
    let printed = describe(&output);
    assert_eq!(output.status.code(), Some(1), "{printed}");
    assert!(
        printed.contains("matches the original search in 1 of 1 trial"),
        "{printed}"
    );
    let [capture, log] = ["packets.pcap", "all.log"].map(|file| {
        let [found, replayed] =
            ["search", "replay"].map(|run| read(&user, &format!("{run}/failed/{trial}/{file}")));
        assert_eq!(found, replayed, "{file}");
        found
    });
    let answers = String::from_utf8(log)
        .unwrap()
        .matches(" load-1-a: 64 bytes from")
        .count();
    assert!((1..10).contains(&answers), "{answers}");
    // Each request that arrived has its reply. Both have 98 bytes, unlike multicast reports.
    let (mut records, mut echoes) = (&capture[24..], 0);
    while !records.is_empty() {
        let length = u32::from_le_bytes(records[8..12].try_into().unwrap()) as usize;
        echoes += usize::from(length == 98);
        records = &records[16 + length..];
    }
    assert_eq!(echoes, 2 * answers);
}

const COMMIT_PLAN: &str = r#"apiVersion: longhaul/v1
name: commit
question: Which settings does a trial get?
testbed: virtual
backend: netem
virtual: {fsyncCost: 100ms}
topologies: [{uniform: {nodes: 2, delay: 1ms}}]
strategies: [{name: one}]
programs:
  duration: 1s
  load:
    - on: n1
      shell: true
      run: >
        : > file; a=$(date +%s%3N); sync file; b=$(date +%s%3N);
        echo "{\"metric\": \"cost\", \"value\": $(((b - a) / 100 * SIZE))}"
  metrics: [{name: cost, what: cost}]
sweep: [{vary: virtual.fsyncCost, over: [300ms]}, {vary: backend, over: [userspace]}]
"#;

#[test]
fn settings_are_swept_and_repeated() {
    let user = users().pop().unwrap();
    user.write("plan.yaml", COMMIT_PLAN);
    for (options, size, expected) in [
        ("plan.yaml --env SIZE=7", 7.0, "2 trials run"),
        (
            "0/plan.yaml",
            7.0,
            "matches the original 0 in 2 of 2 trials",
        ),
        (
            "0/plan.yaml --env SIZE=2",
            2.0,
            "p1-t0-r0-s0\n  the original had a different --env SIZE (`7`, not `2`)",
        ),
    ] {
        let output = (0..3)
            .find(|run| !user.folder().join(run.to_string()).exists())
            .unwrap();
        let line = format!("run {options} --shard 1/1 --output {output}");
        let [printed, _] = run(&user, &line.split(' ').collect::<Vec<_>>(), 0);
        assert!(printed.contains(expected), "{printed}");
        for (point, cost, backend) in [(0, 1.0, "netem"), (1, 3.0, "userspace")] {
            let [trial, network]: [Value; 2] = ["trial", "backend"].map(|name| {
                let file = format!("{output}/trials/p{point}-t0-r0-s0/{name}.json");
                serde_json::from_slice(&read(&user, &file)).unwrap()
            });
            assert_eq!(trial["metrics"]["cost"], cost * size);
            assert_eq!(network["nodes"]["n1"], backend);
        }
    }
}

#[test]
fn doctor_reports_kernel() {
    let user = users().pop().unwrap();
    let [found, _] = run(&user, &["doctor", "-v"], 0);
    assert!(found.contains("\nvirtual time uses Linux "), "{found}");
    let output = user
        .command(&["doctor", "--json"])
        .env("LONGHAUL_KERNEL", "/bin/true")
        .output()
        .unwrap();
    // Labs in real time do not need the kernel.
    assert!(output.status.success(), "{}", describe(&output));
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    let error = report["virtualTimeError"].as_str().unwrap();
    assert!(
        error.contains("is not a virtual-time kernel for this version of longhaul"),
        "{error}"
    );
}

#[test]
fn reports_bad_kernel_and_misplaced_options() {
    let user = users().pop().unwrap();
    let without = user
        .command(&["verify", "net.csv", "--virtual"])
        .env("LONGHAUL_KERNEL", "/bin/true")
        .output()
        .unwrap();
    assert!(
        describe(&without).contains("is not a virtual-time kernel for this version of longhaul"),
        "{}",
        describe(&without)
    );
    write_plan(&user, "loss: 1%");
    user.write("cores.yaml", &PLAN.replace("on: a,", "on: a, cores: 1,"));
    for (arguments, expected) in [
        (
            &["verify", "net.csv", "--memory", "512"][..],
            "`--memory 512` requires virtual time; add --virtual",
        ),
        (&["verify", "-", "--virtual"], "cannot read a pipe"),
        (
            &["run", "plan.yaml", "--set", "testbed=lab", "--seeds", "3"],
            "require virtual time",
        ),
        (
            &["run", "plan.yaml", "--trial", "p0-t0-r3-s0"],
            "to p0-t0-r2-s0",
        ),
        (&["run", "cores.yaml"], "remove `cores` and `memory`"),
    ] {
        let [_, errors] = run(&user, arguments, 2);
        assert!(errors.contains(expected), "{errors}");
    }
}

const CLOCK_PLAN: &str = r#"apiVersion: longhaul/v1
name: clock
question: Do programs know their trial?
testbed: virtual
repetitions: 2
topologies: [{uniform: {nodes: 2, delay: 10ms}, rate: 10mbit}]
strategies: [{name: one, parameters: {control: cubic}}]
programs:
  duration: 3s
  start: [{name: server, on: n2, run: iperf3 --server --forceflush, ready: {log: listening}}]
  load:
    - {on: n1, run: "iperf3 -c n2 -C {control} -t 2 --json --logfile {results}/flow.json"}
    - on: n2
      shell: true
      run: sleep 2; printf 'now,start,seed,repetition\n%s,%s,%s,%s\n' "$(date +%s.%N)" "$start" "$seed" "$repetition" > "$results/clock.csv"
  metrics:
    - {name: rate, what: rate, unit: Mbit/s, sourceUnit: bit/s, from: flow.json, path: end.sum_received.bits_per_second}
    - {name: gap, what: gap, from: clock.csv, column: now, take: longestGap}
"#;

#[test]
fn shard_reproduces_trial_of_full_run() {
    let user = users().pop().unwrap();
    user.write("plan.yaml", CLOCK_PLAN);
    run(&user, &["run", "plan.yaml", "--output", "whole"], 0);
    run(
        &user,
        &[
            "run",
            "whole/plan.yaml",
            "--shard",
            "2/2",
            "--output",
            "part",
        ],
        0,
    );
    let trial = "trials/p0-t0-r1-s0/trial.json";
    assert_eq!(
        read(&user, &format!("whole/{trial}")),
        read(&user, &format!("part/{trial}"))
    );
    let metrics = &serde_json::from_slice::<Value>(&read(&user, &format!("whole/{trial}")))
        .unwrap()["metrics"];
    assert!(
        (8.0..10.0).contains(&metrics["rate"].as_f64().unwrap()),
        "{metrics}"
    );
    assert!(
        (2.0..2.02).contains(&metrics["gap"].as_f64().unwrap()),
        "{metrics}"
    );
    let [first, second] = [0, 1].map(|repetition| {
        let text = String::from_utf8(read(
            &user,
            &format!("whole/trials/p0-t0-r{repetition}-s0/results/n2/clock.csv"),
        ))
        .unwrap();
        text.lines()
            .nth(1)
            .unwrap()
            .split(',')
            .map(|cell| cell.parse().unwrap())
            .collect::<Vec<f64>>()
    });
    assert!((2.0..2.02).contains(&(second[0] - second[1])), "{second:?}");
    assert!(
        (first[2] - second[2]).abs() >= 1.0 && second[3] > first[3],
        "{first:?} {second:?}"
    );
}

#[test]
fn balancing_is_deterministic_in_virtual_time() {
    let user = users().pop().unwrap();
    user.write(
        "plan.yaml",
        &campaign::PLAN.replace("simulation", "virtual"),
    );
    let [first, second] = ["first", "second"].map(|name| {
        run(
            &user,
            &[
                "run",
                "plan.yaml",
                "--trial",
                "p0-t0-r0-s0",
                "--shard",
                "1/1",
                "--output",
                name,
            ],
            0,
        );
        campaign::read(
            user.folder(),
            &format!("{name}/trials/p0-t0-r0-s0/trial.json"),
        )
    });
    assert_eq!(first, second);
    assert_eq!(
        serde_json::from_str::<Value>(&first).unwrap()["metrics"]["requestsOk"],
        1.0
    );
}

#[test]
fn set_changes_from_netem_to_the_line_without_loss() {
    let commands = "longhaul lab exec a -- ping -q -c 300 -i 0.002 b & sleep 0.3
        longhaul set a b --rate 1gbit --queue fq_codel
        wait; longhaul status -v; longhaul clear; longhaul lab exec a -- ip -o link";
    for user in users() {
        // The script ends the delays, which fails its job.
        let [output, notes] = script(&user, &["--virtual"], commands, 2);
        for part in [
            "backend userspace (netem cannot apply",
            "error: delays were missing",
        ] {
            assert!(notes.contains(part), "{part}: {notes}");
        }
        for part in ["300 received", "mdev = 40.0", "userspace", "netem"] {
            assert!(output.contains(part), "{part}: {output}");
        }
        assert!(!output.contains(": lh"), "{output}");
    }
}

#[test]
fn probes_that_queue_do_not_fail_a_correct_network() {
    let user = users().pop().unwrap();
    let rates =
        "0,a,b,200kbit\n2,a,b,0kbit\n4,a,b,100kbit\n6,a,b,20kbit\n8,a,b,1mbit\n10,a,b,0kbit\n";
    user.write(
        "rates.csv",
        &format!("# base: net.csv\ntime,from,to,rate\n{rates}"),
    );
    let commands = "longhaul replay rates.csv --measure; longhaul measure";
    let [output, _] = script(&user, &["--virtual"], commands, 0);
    assert_eq!(
        output.matches("delay while probes queue").count(),
        2,
        "{output}"
    );
}
