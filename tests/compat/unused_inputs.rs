//! Tests with options and fields that release 0.4.0 accepted without effect. They get a warning,
//! and are refused only if the result of 0.4.0 was wrong.

use std::fs;
use std::os::unix::fs::symlink;

use longhaul_harness::{fixtures, programs, skip_without_namespaces};

use crate::release_folder::Folder;
use crate::v0_2::text;

const PLAN: &str = "\
apiVersion: longhaul/v1
name: small
question: Does it matter?
testbed: simulation
seed: 1
topologies: [{name: two, matrix: net.csv}]
strategies: [{name: turn, policy: round-robin}]
balancing:
  duration: 2s
  service: {time: {fixed: 5ms}}
  instances: {on: [a, b]}
  clients: {each: 1, rate: 10/s}
  qos: {within: 80ms, atLeast: 90%, window: 1s}
";

const NODE_OPTIONS: &str = "--map=sorted --no-protect --nodes-only";

fn folder() -> Folder {
    let folder = Folder::with("0.4.0", &["traffic"]);
    folder.write("net.csv", "a,b\n0,2\n2,0\n");
    folder.write("trace.csv", "time,from,to,delay\n0,a,b,5\n");
    folder.write("plan.yaml", PLAN);
    folder
}

/// Asserts the exit code of a command. Returns its output and the inputs that it calls unused.
fn run(folder: &Folder, code: i32, line: &str) -> (String, Vec<String>) {
    let output = folder.output(line);
    assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
    let errors = String::from_utf8(output.stderr).unwrap();
    let unused = errors
        .lines()
        .filter_map(|line| line.strip_prefix("warning: ")?.split_once(" has no effect"))
        .map(|(input, _)| input.to_owned())
        .collect();
    (String::from_utf8(output.stdout).unwrap(), unused)
}

/// Asserts that each of `options`, in place of the `@` in `line`, only adds a warning.
fn assert_unused(folder: &Folder, code: i32, line: &str, options: &str) {
    let (expected, unused) = run(folder, code, &line.replace(" @", ""));
    assert!(unused.is_empty(), "{line}: {unused:?}");
    for option in options.split(' ') {
        let (printed, unused) = run(folder, code, &line.replace('@', option));
        assert_eq!(printed, expected, "{line}: {option}");
        assert_eq!(unused, [option.split('=').next().unwrap()], "{line}");
    }
}

#[test]
fn unused_options_only_add_a_warning() {
    let folder = folder();
    for (line, options) in [
        ("replay trace.csv --dry-run @", NODE_OPTIONS),
        (
            "replay trace.csv --dry-run @",
            "--tolerance=1ms --interval=5ms --output=out --ipv6",
        ),
        ("run plan.yaml --dry-run @", "--no-shrink"),
        (
            "run plan.yaml --dry-run --only turn @",
            "--shards=2 --detach --engine-option=x --image=study:1",
        ),
        ("matrix plot net.csv --output scaled.svg @", "--scale=1"),
    ] {
        assert_unused(&folder, 0, line, options);
    }
    assert!(!folder.join("out").exists());
    folder.run(0, "matrix plot net.csv --output plain.svg");
    assert_eq!(
        text(folder.join("scaled.svg")),
        text(folder.join("plain.svg"))
    );
}

#[test]
fn unused_options_in_a_lab_only_add_a_warning() {
    skip_without_namespaces!();
    let folder = folder();
    assert_unused(
        &folder,
        0,
        "lab run net.csv --keep-awake @ -- true",
        "--seed=7",
    );
    let _lab = folder.start_lab("net.csv");
    for (line, options) in [
        ("apply net.csv @", NODE_OPTIONS),
        (
            "apply net.csv --name net @",
            "--push --project=shop --host-region=eu --local-delay=3ms --object-name=other",
        ),
        ("apply net.csv --dry-run --for 1m @", "--from-creation"),
        ("set a --up none @", "--queue=30ms"),
    ] {
        // Only the first run of a command may have something to change.
        folder.run(0, &line.replace(" @", ""));
        assert_unused(&folder, 0, line, options);
    }
    let (_, unused) = run(&folder, 0, "replay trace.csv --tolerance 1ns");
    assert_eq!(unused, ["--tolerance"]);
}

#[test]
fn unused_options_of_given_moves_only_add_a_warning() {
    programs::require("python3");
    let folder = folder();
    for name in ["kubectl", "pods.txt"] {
        let input = fixtures::folder("0.3.0").join("traffic").join(name);
        symlink(input, folder.join(name)).unwrap();
    }
    fs::create_dir(folder.join("secrets")).unwrap();
    // The stand-in's Deployment is not settled, so the move is refused.
    assert_unused(
        &folder,
        1,
        "move --kube --recommendation traffic/saved/recommendation.json --dry-run @",
        "--metrics=istio --names=net.csv --prometheus-cluster=all --prometheus-credentials=secrets",
    );
}

#[test]
fn burst_length_without_loss_in_a_trace_only_adds_a_warning() {
    let folder = folder();
    let line = "replay trace.csv --dry-run --json";
    let (expected, _) = run(&folder, 0, line);
    folder.write("trace.csv", "time,from,to,delay,burst_length\n0,a,b,5,3\n");
    let (printed, unused) = run(&folder, 0, line);
    assert_eq!(printed, expected);
    assert_eq!(unused, ["trace.csv:2: `burst_length`"]);
    folder.write(
        "trace.csv",
        "time,from,to,delay,loss,burst_length\n0,a,b,5,1%,3\n",
    );
    let (_, unused) = run(&folder, 0, line);
    assert!(unused.is_empty(), "{unused:?}");
}

#[test]
fn unused_fields_of_plans_get_a_warning() {
    let folder = folder();
    for (fields, expected) in [
        (
            "timeline: [{at: 1s, do: {link: {from: a, to: b, burstLength: 3}}}]",
            "`burstLength` of an event",
        ),
        (
            "timeline: [{at: 1s, do: {link: {from: a, to: b, loss: 1%, burstLength: 3}}}]",
            "",
        ),
        (
            "sweep: [{vary: strategies.0.name, over: [other]}]",
            "the sweep of `strategies.0.name`",
        ),
    ] {
        folder.write("plan.yaml", &(PLAN.replace("simulation", "lab") + fields));
        for line in ["plan check plan.yaml", "run plan.yaml --dry-run"] {
            let (_, unused) = run(&folder, 0, line);
            assert_eq!(unused.concat(), expected, "{line}: {fields}");
        }
    }
    folder.write(
        "plan.yaml",
        &format!("{PLAN}sweep: [{{vary: strategies.0.name, over: [other]}}]"),
    );
    folder.run(0, "run plan.yaml --output out");
}

#[test]
fn inputs_that_gave_wrong_results_are_refused() {
    let folder = folder();
    for (name, axes) in [
        ("seed.yaml", "{vary: seed, over: [2, 3]}"),
        ("testbed.yaml", "{vary: testbed, over: [lab]}"),
        (
            "twice.yaml",
            "{vary: balancing.duration, over: [3s]}, {vary: balancing.duration, over: [4s]}",
        ),
    ] {
        folder.write(name, &format!("{PLAN}sweep: [{axes}]\n"));
    }
    for (line, expected) in [
        // Nothing failed, and nothing was repaired.
        ("set a b --fail", "a path cannot fail"),
        ("set a b --repair", "a path cannot fail"),
        ("set a --up 1mbit --fail", "cannot be combined"),
        // Results were labelled with values that their trials did not have.
        ("run seed.yaml", "all points of a sweep share it"),
        ("run testbed.yaml", "all points of a sweep share it"),
        ("run twice.yaml", "replaces its values"),
        // 0.4.0 refused these too.
        ("apply net.csv --pods app=web --map sorted", "with --pods"),
        ("move --kube --metrics istio", "required arguments"),
        ("status --project shop", "required arguments"),
    ] {
        let printed = folder.run(2, line);
        assert!(printed.contains(expected), "{line}: {printed}");
    }
}
