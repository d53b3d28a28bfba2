//! Tests of what a run records and copies, and of the runs that may be mixed.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Output};

use longhaul_core::random::fnv1a;
use longhaul_experiment::campaign::{MergeError, merge};
use serde_json::json;

use crate::campaigns::{assert_has, campaign::PLAN, trials, with_plan};
use crate::program::expect_exit;

const VIRTUAL: &str = "apiVersion: longhaul/v1
name: tool
question: May these trials be mixed?
testbed: virtual
repetitions: 2
topologies: [{name: net, uniform: {nodes: 2, delay: 1ms}}]
strategies: [{name: default}]
programs:
  duration: 1s
  load: [{on: n1, run: tool data.txt, env: {LEVEL: low}}, {on: n2, shell: true, run: true | filter}]
  metrics: [{name: size, what: size}]
";

/// One of three values for each factor. The last two are known only once a lab is up.
type Choice = [usize; FACTORS];
const FACTORS: usize = 13;

fn write(folder: &Path, name: &str, text: &str, mode: u32) {
    let path = folder.join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(&path, text).unwrap();
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

/// Begins or resumes `run` without running a trial.
fn open(folder: &Path, run: &str, choice: Choice) -> Output {
    let [
        kernel,
        memory,
        syscall,
        fsync,
        size,
        home,
        tool,
        filter,
        data,
        level,
        planned,
        ..,
    ] = choice;
    let plan = VIRTUAL.replace("low", &format!("l{level}"));
    let plan = format!("{plan}virtual: {{env: {{PLANNED: {planned}}}}}\n");
    write(folder, "plan.yaml", &plan, 0o644);
    write(folder, "bin/tool", &tool.to_string(), 0o755);
    write(folder, "bin/filter", &filter.to_string(), 0o755);
    write(folder, "data.txt", &data.to_string(), 0o644);
    write(
        folder,
        "linux.txt",
        &format!("#!/bin/sh\necho 7.{kernel}-longhaul1\n"),
        0o755,
    );
    // Copy in another process: a file that this one has open for writing cannot be executed.
    let copied = Command::new("cp")
        .args(["linux.txt", "linux"])
        .current_dir(folder)
        .status();
    assert!(copied.unwrap().success());
    Command::new(env!("CARGO_BIN_EXE_longhaul"))
        .args([
            "run",
            "plan.yaml",
            "--shard=9/9",
            "--resume",
            "--output",
            run,
        ])
        .arg(format!("--memory={}", 128 + memory))
        .arg(format!("--syscall-cost={syscall}us"))
        .arg(format!("--fsync-cost={fsync}ms"))
        .arg(format!("--env=HOME=/{home}"))
        .arg(format!("--env=PATH={}/bin", folder.display()))
        .args((size > 0).then(|| format!("--env=SIZE={}", ["", "1"][size - 1])))
        .env("LONGHAUL_KERNEL", "linux")
        .current_dir(folder)
        .output()
        .unwrap()
}

/// Creates a run with the files that one trial leaves.
fn create(folder: &Path, run: &str, repetition: u32, choice: Choice) {
    let output = open(folder, run, choice);
    assert!(output.status.success(), "{output:?}");
    let [.., backend, buffer] = choice;
    let id = format!("p0-t0-r{repetition}-s0");
    let backends = ["netem", "netem", "userspace", "userspace"];
    let trial = json!({
        "id": id, "point": 0, "topology": 0, "repetition": repetition, "strategy": 0,
        "metrics": {}, "caveats": [], "tables": []
    });
    let tcp = json!({
        "congestion": "reno", "byRoute": repetition == 0,
        "sendBuffer": 4_194_304 + buffer, "receiveBuffer": 8000
    });
    let nodes = json!({"nodes": {"n1": backends[backend], "n2": backends[backend + 1]}});
    for (name, content) in [("trial", trial), ("tcp", tcp), ("backend", nodes)] {
        write(
            folder,
            &format!("{run}/trials/{id}/{name}.json"),
            &content.to_string(),
            0o644,
        );
    }
}

#[test]
fn merge_and_resume_accept_exactly_equal_settings() {
    for seed in 0..48 {
        let draw = |index: usize| {
            usize::try_from(fnv1a(format!("{seed} {index} draw").bytes()) >> 40).unwrap()
        };
        let first: Choice = std::array::from_fn(|factor| draw(factor) % 3);
        // Each factor differs alone in three pairs. The others are equal or differ in several.
        let second: Choice = std::array::from_fn(|factor| {
            let differs = factor == seed % 16 || seed % 16 == 15 && draw(factor + 50) % 3 == 0;
            (first[factor] + usize::from(differs) * (1 + draw(factor + 100) % 2)) % 3
        });
        let case = format!("seed {seed}: {first:?}, {second:?}");
        let directory = tempfile::tempdir().unwrap();
        let folder = directory.path();
        create(folder, "first", 0, first);
        create(folder, "second", 1, second);

        let runs = ["first", "second"].map(|run| folder.join(run));
        match merge(&runs, &folder.join("whole")) {
            Ok(merged) => assert!(first == second && merged.missing.is_empty(), "{case}"),
            Err(MergeError::OtherPlan(..) | MergeError::OtherProvenance(..)) => {
                assert!(first != second && !folder.join("whole").exists(), "{case}");
            }
            Err(error) => panic!("{case}: {error}"),
        }

        // A variable that the command leaves out is taken from the record.
        let is_equal = (0..FACTORS - 2)
            .all(|factor| first[factor] == second[factor] || factor == 4 && second[4] == 0);
        let record = fs::read(folder.join("first/virtual.json")).unwrap();
        let output = open(folder, "first", second);
        assert_eq!(
            output.status.code(),
            Some(if is_equal { 0 } else { 2 }),
            "{case}: {output:?}"
        );
        assert_eq!(fs::read(folder.join("first/virtual.json")).unwrap(), record);
    }
}

#[test]
fn invalid_testbed_options_are_rejected() {
    let directory = with_plan(VIRTUAL);
    for (options, message) in [
        ("virtual.memory=1", "memory is 1; it has to be from 128"),
        ("virtual.syscallCost=2ms", "it has to be at most 1ms"),
        ("virtual.fsyncCost=11s", "it has to be at most 10s"),
        ("virtual.fsync=1ms", "unknown field `fsync`"),
        (
            "virtual.env={\"A=B\":1}",
            "the environment variable is `A=B`",
        ),
        (
            "virtual.env.A=1 --set testbed=lab",
            "virtual applies only to",
        ),
        (
            "virtual.memory=256 --memory 512",
            "both the plan and an option set virtual.memory",
        ),
        ("backend=fast", "unknown backend `fast`"),
        (
            "backend=netem --set testbed=simulation",
            "backend applies only to",
        ),
        ("seed=1 --skip /dev/zero", "32 MiB"),
    ] {
        assert_has(
            &expect_exit(
                directory.path(),
                &format!("run plan.yaml --set {options}"),
                2,
            ),
            message,
        );
    }
}

#[test]
fn copies_are_listed_and_keep_their_modes() {
    let plan = PLAN.replace("policy: proximity", "program: [sh, mine.sh, settings.json]")
        + "timeline: [{at: 1s, do: {matrix: ../net.csv}}]\n";
    let directory = tempfile::tempdir().unwrap();
    let folder = directory.path();
    write(folder, "study/plan.yaml", &plan, 0o644);
    write(folder, "net.csv", "n1,n2,n3\n0,1,1\n1,0,1\n1,1,0\n", 0o600);
    let copied = [
        ("mine.sh", 0o750),
        ("lib/more.sh", 0o444),
        ("settings.json", 0o600),
    ];
    let unrelated = [
        ("deploy.pem", 0o644),
        ("cloud/account.json", 0o644),
        ("deploy.sh", 0o755),
    ];
    for (name, mode) in copied.into_iter().chain(unrelated) {
        write(&folder.join("study"), name, "exit 1", mode);
    }
    write(folder, "study/mine.sh", ". lib/more.sh", 0o750);
    let printed = expect_exit(
        folder,
        "run study/plan.yaml --shard 1/6 --only near --output run",
        1,
    );
    assert_has(
        &printed,
        "copied into inputs/: lib/more.sh, mine.sh, settings.json\n",
    );
    assert_has(
        &printed,
        "try them again with longhaul run study/plan.yaml --only near --shard 1/6",
    );
    merge(&[folder.join("run")], &folder.join("merged")).unwrap();
    expect_exit(
        folder,
        "run merged/plan.yaml --shard 99/99 --output again",
        0,
    );
    for run in ["run", "merged", "again"] {
        let inputs = folder.join(run).join("inputs");
        for (name, mode) in copied.into_iter().chain([("net.csv", 0o600)]) {
            let found = inputs.join(name).metadata().unwrap().permissions().mode();
            assert_eq!(found & 0o777, mode, "{run}: {name}");
        }
        assert!(
            unrelated
                .iter()
                .all(|(name, _)| !inputs.join(name).exists())
        );
    }
}

#[test]
fn repeat_says_whether_it_matches() {
    let directory = with_plan(PLAN);
    let folder = directory.path();
    trials(folder, "plan.yaml --output first");
    assert_has(
        &trials(folder, "first/plan.yaml --output same --repetitions 3"),
        "matches the original first in 12 of 12 trials",
    );
    assert_has(
        &trials(folder, "first/plan.yaml --output other --seed 9"),
        "not compared with first",
    );
    let file = folder.join("first/trials/p0-t0-r1-s0/trial.json");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(file, text.replace("\"p99\": ", "\"p99\": 1")).unwrap();
    let printed = expect_exit(
        folder,
        "run first/plan.yaml --output one --trial p0-t0-r1-s0",
        0,
    );
    assert_has(&printed, "differs from the original first in 1 of 1 trial");
    assert_has(&printed, ", trial p0-t0-r1-s0\n");
    assert!(
        !printed.contains("repetitions") && !printed.contains("of 16"),
        "{printed}"
    );
}

#[test]
fn merge_is_repeated_after_a_crash() {
    let directory = with_plan(PLAN);
    let folder = directory.path();
    trials(folder, "plan.yaml --output part");
    let retry = || merge(&[folder.join("part")], &folder.join("whole"));
    write(folder, "whole/matrices/p0-t0.csv", "n1,", 0o644);
    assert_has(&retry().unwrap_err().to_string(), "is not a run");
    write(folder, "whole/.longhaul-starting", "", 0o644);
    write(folder, "whole/.longhaul-1.part", "{", 0o600);
    assert_eq!(retry().unwrap().missing, []);
}

#[test]
fn run_of_0_2_merges_with_its_extended_copy() {
    let directory = tempfile::tempdir().unwrap();
    let folder = directory.path();
    let fixture = longhaul_harness::fixtures::folder("0.2.0").join("chains");
    for run in ["old", "grown"] {
        let copied = Command::new("cp")
            .arg("-r")
            .arg(&fixture)
            .arg(folder.join(run))
            .status();
        assert!(copied.unwrap().success());
    }
    let more = "run old/plan.yaml --shard 99/99 --repetitions 2";
    expect_exit(folder, &format!("{more} --output grown --resume"), 0);
    expect_exit(folder, &format!("{more} --output other --seed 9"), 0);
    let with_old = |run: &str| {
        merge(
            &[folder.join("old"), folder.join(run)],
            &folder.join("whole"),
        )
    };
    assert!(matches!(with_old("other"), Err(MergeError::OtherPlan(..))));
    assert!(
        with_old("grown")
            .unwrap()
            .missing
            .iter()
            .all(|id| id.repetition == 1)
    );
}
