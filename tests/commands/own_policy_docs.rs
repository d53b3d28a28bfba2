//! Runs the policy programs and protocol transcripts that `docs/guides/custom-policies.md` prints
//! or links to.

use std::fs;
use std::path::Path;
use std::process::Output;

use crate::program::longhaul;

/// File names for the programs in `docs/guides/custom-policies.md`, in order of appearance.
const PROGRAMS: [&str; 3] = ["mine.py", "place.py", "chain.py"];

const PAGE: &str = include_str!("../../docs/guides/custom-policies.md");

/// Returns the contents of the `language` code blocks in `docs/guides/custom-policies.md`, in
/// order.
fn blocks(language: &str) -> Vec<&'static str> {
    let fence = format!("```{language}\n");
    PAGE.split(&fence)
        .skip(1)
        .map(|rest| rest.split_once("```").expect("an end").0)
        .collect()
}

fn text(output: &Output) -> String {
    let (out, errors) = (&output.stdout, &output.stderr);
    String::from_utf8_lossy(out).into_owned() + &String::from_utf8_lossy(errors)
}

/// Creates a temporary directory with all programs from `docs/guides/custom-policies.md`.
fn folder() -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    let programs = [
        blocks("python")[0],
        include_str!("../../examples/first/policies/place.py"),
        blocks("python")[1],
    ];
    for (name, program) in PROGRAMS.iter().zip(programs) {
        assert!(program.lines().count() <= 30, "{name} is long");
        fs::write(folder.path().join(name), program).expect("written");
    }
    folder
}

#[test]
fn example_files_match_docs() {
    let file = |name: &str| {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/first/policies");
        fs::read_to_string(folder.join(name)).expect("a file")
    };
    assert_eq!(file("mine.py"), blocks("python")[0]);
    assert!(PAGE.contains("(../../examples/first/policies/place.py)"));
    assert_eq!(file("talk.txt"), blocks("text")[0]);
}

#[test]
fn programs_reproduce_documented_transcripts() {
    let folder = folder();
    let conversations = blocks("text");
    assert_eq!(conversations.len(), PROGRAMS.len());
    for (program, conversation) in PROGRAMS.iter().zip(conversations) {
        fs::write(folder.path().join("said.txt"), conversation).expect("written");
        let arguments = [
            "policy", "try", "--replay", "said.txt", "--", "python3", program,
        ];
        let output = longhaul(folder.path(), &arguments);
        let text = text(&output);
        assert!(output.status.success(), "{program}: {text}");
        assert!(text.contains("all answers are valid"), "{program}: {text}");
        assert!(!text.contains("warning"), "{program}: {text}");
    }
}

#[test]
fn documented_policies_run_without_warnings() {
    let folder = folder();
    let kinds = ["balancing", "placement", "chains"];
    for (kind, program) in kinds.iter().zip(PROGRAMS) {
        let arguments = ["policy", "try", "--kind", kind, "--", "python3", program];
        let output = longhaul(folder.path(), &arguments);
        let text = text(&output);
        assert!(
            output.status.success() && !text.contains("warning"),
            "{text}"
        );
    }
}

const PLAN: &str = "apiVersion: longhaul/v1\nname: own\nquestion: what\ntestbed: simulation\n\
    topologies: [{random: {nodes: 4, base: 5ms, addition: 20ms}, seed: 1}]\n";

const BALANCING: &str = "balancing:\n  duration: 20s\n  qos: {within: 80ms, atLeast: 90%, window: 10s}\n\
    \x20 service: {time: {fixed: 5ms}}\n  instances: {on: [n1, n2]}\n  clients: {each: 2, rate: 10/s, arrivals: poisson}\n\
    timeline: [{at: 5s, do: {add: n3}}, {at: 9s, do: {fail: i1}}]\n";

const PLACEMENT: &str = "placement:\n  services: {generated: {services: 9, callers: 2, kilobytes: 29, cpu: 400}}\n  nodes: {slack: 1.5}\n";

const CHAINS: &str = "chains:\n  services: 3\n  replicas: 6\n  cores: 4\n  work: 20ms\n  messageBytes: 1000\n\
    \x20 load: {rate: 50/s}\n  duration: 5s\n";

/// Runs a plan with these strategies in `folder`. Returns the process output, both raw and as text.
fn run(folder: &Path, strategies: &str, rest: &str) -> (Output, String) {
    let plan = format!("{PLAN}strategies: [{strategies}]\n{rest}");
    fs::write(folder.join("plan.yaml"), plan).expect("written");
    let output = longhaul(folder, &["run", "plan.yaml", "--output", "run"]);
    let text = text(&output);
    (output, text)
}

#[test]
fn programs_run_as_strategies() {
    for (program, rest, other) in [
        ("mine.py", BALANCING, "round-robin"),
        ("place.py", PLACEMENT, "random"),
        ("chain.py", CHAINS, "sidecars"),
    ] {
        let folder = folder();
        let strategies =
            format!("{{policy: {other}}}, {{name: mine, program: [python3, {program}]}}");
        let (output, text) = run(folder.path(), &strategies, rest);
        assert!(output.status.success(), "{text}");
        let record = folder.path().join("run/trials/p0-t0-r0-s1/trial.json");
        assert!(record.exists(), "{text}");
    }
}

#[test]
fn failing_program_fails_only_its_trial() {
    let folder = folder();
    let broken = "import sys\nsys.stdin.readline()\nraise SystemExit('no such table')\n";
    fs::write(folder.path().join("broken.py"), broken).expect("written");
    let strategies = "{name: broken, program: [python3, broken.py]}, {policy: round-robin}";
    let (output, text) = run(folder.path(), strategies, BALANCING);
    assert_eq!(output.status.code(), Some(1), "{text}");
    for expected in [
        "trial p0-t0-r0-s0 (broken): `python3 broken.py` ended with exit code 1 instead of answering",
        "question: {\"hello\":\"longhaul/policy/v1\"",
        "no such table",
        "2 trials run; results are in run",
        "1 trial left",
    ] {
        assert!(text.contains(expected), "no {expected:?} in\n{text}");
    }
    let conversation = "run/failed/p0-t0-r0-s0/conversation.txt";
    let arguments = [
        "policy",
        "try",
        "--replay",
        conversation,
        "--",
        "python3",
        "mine.py",
    ];
    let output = longhaul(folder.path(), &arguments);
    assert!(output.status.success(), "{}", self::text(&output));
    // Once the program is fixed, the run resumes.
    fs::copy(
        folder.path().join("mine.py"),
        folder.path().join("broken.py"),
    )
    .expect("copied");
    let again = longhaul(
        folder.path(),
        &["run", "plan.yaml", "--output", "run", "--resume"],
    );
    assert!(again.status.success(), "{}", self::text(&again));
    assert!(!folder.path().join("run/failed/p0-t0-r0-s0").exists());
}

#[test]
fn resume_rejects_changed_program_module() {
    let folder = folder();
    let folder = folder.path();
    fs::create_dir(folder.join("lib")).expect("made");
    fs::write(folder.join("lib/power.py"), "POWER = 1").expect("written");
    let script = fs::read_to_string(folder.join("mine.py")).expect("a script");
    fs::write(
        folder.join("mine.py"),
        format!("import lib.power\n{script}"),
    )
    .expect("written");
    let (output, printed) = run(
        folder,
        "{name: mine, program: [python3, mine.py]}",
        BALANCING,
    );
    assert!(output.status.success(), "{printed}");
    assert!(folder.join("run/inputs/lib/power.py").exists());
    let resume = ["run", "plan.yaml", "--output", "run", "--resume"];
    assert!(longhaul(folder, &resume).status.success());
    fs::write(folder.join("lib/power.py"), "POWER = 2").expect("written");
    let printed = text(&longhaul(folder, &resume));
    assert!(printed.starts_with("error: `lib/power.py` "), "{printed}");
}

/// A policy program that saves its first query and moves no service.
const LISTENER: &str = "read hello; echo '{\"ready\":true}'; while read question; do \
                        [ -e question ] || echo \"$question\" > question; echo '{\"placement\":{}}'; done";

fn first_question(folder: &Path) -> serde_json::Value {
    serde_json::from_slice(&fs::read(folder.join("question")).expect("asked")).expect("JSON")
}

#[test]
fn place_command_uses_same_units_as_plans() {
    let folder = folder();
    fs::write(folder.path().join("listen.sh"), LISTENER).expect("written");
    longhaul(
        folder.path(),
        &["place", "--example", "--program", "sh", "listen.sh"],
    );
    let node = &first_question(folder.path())["nodes"]["n1"];
    assert_eq!(node["memory"], 8_192, "{node}");
}

#[test]
fn rescheduling_program_gets_one_way_delays() {
    let folder = folder();
    let folder = folder.path();
    let graph = Path::new(env!("CARGO_MANIFEST_DIR")).join("graphs/social-network.yaml");
    let plan = "apiVersion: longhaul/v1\nname: own\nquestion: what\ntestbed: simulation\ntopologies: [{name: two, matrix: net.csv}]\n\
         strategies: [{name: mine, program: [sh, listen.sh]}]\nrescheduling:\n  application: social.yaml\n  \
         nodes: {cpu: 100000, memory: 81920}\n  duration: 10s\n  load: {rate: 20/s}\n  service: {time: {fixed: 2ms}}\n  \
         trigger: {every: 2s, target: 1ms, window: 2s, coolDown: 2s}\n";
    fs::copy(graph, folder.join("social.yaml")).expect("copied");
    fs::write(folder.join("plan.yaml"), plan).expect("written");
    fs::write(folder.join("net.csv"), ",a,b\na,0,10\nb,20,0\n").expect("written");
    fs::write(folder.join("listen.sh"), LISTENER).expect("written");
    let output = longhaul(folder, &["run", "plan.yaml", "--output", "run"]);
    assert!(output.status.success(), "{}", text(&output));
    let delays = &first_question(folder)["oneWayMs"];
    assert_eq!(delays.to_string(), "[[0,10],[20,0]]");
}
