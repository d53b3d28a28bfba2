//! Tests with files that release 0.5.0 (commit 043886de) wrote or read. `fixtures/0.5.0.tar.gz`
//! holds them unchanged, without images, HTML pages and LaTeX tables.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use longhaul_harness::{fixtures, programs, skip_without_namespaces};
use serde_json::Value;

use crate::json_fields::missing;
use crate::release_folder::{Folder, read};
use crate::v0_2::text;

const RELEASE: &str = "0.5.0";

/// The matrix of the lab in which the release wrote `files` and `ci`.
const MATRIX: &str = "\
,paris,oslo,dallas,tokyo
paris,0,15,55,115
oslo,16,0,60,125
dallas,54,61,0,70
tokyo,117,124,72,0
";

#[test]
fn runs_are_reported() {
    for run in ["moves", "workload"] {
        let folder = Folder::with(RELEASE, &[run]);
        folder.run(0, &format!("report {run} --output paper"));
        folder.assert_metrics("paper", run);
        let released = read(&folder.stored(run).join("verdicts.json"));
        let current = read(&folder.join("paper/verdicts.json"));
        assert_eq!(missing(&released, &current), None, "{run}");
    }
}

#[test]
fn run_in_the_order_of_its_files_is_not_resumed() {
    Folder::with(RELEASE, &["interrupted"])
        .assert_not_resumed("interrupted", "the order of services");
}

#[test]
fn baseline_never_passes_a_gate_without_a_verdict() {
    let folder = Folder::with(RELEASE, &["files", "moves"]);
    let run = "run files/moves.yaml --set rescheduling.service.time.fixed=20ms --shard 1/1";
    let gate = "--metric meanTime --tolerance 5%";

    folder.run(0, &format!("{run} --output drawn"));
    for options in ["", " --json"] {
        let printed = folder.run(2, &format!("compare moves drawn {gate}{options}"));
        assert!(printed.contains("`--set redraw=false`"), "{printed}");
        assert!(printed.contains("not comparable"), "{printed}");
    }

    folder.run(0, &format!("{run} --set redraw=false --output fixed"));
    let printed = folder.run(1, &format!("compare moves fixed {gate}"));
    assert!(printed.contains("REGRESSION"), "{printed}");
}

#[test]
fn plans_are_accepted() {
    let folder = Folder::with(RELEASE, &["files"]);
    for (plan, strategy) in [("moves", "TraDE"), ("workload", "single")] {
        let printed = folder.run(0, &format!("run files/{plan}.yaml --dry-run"));
        assert!(printed.contains(strategy), "{printed}");
    }
}

#[test]
fn history_keeps_its_outcome_and_fields() {
    let folder = Folder::with(RELEASE, &["workload"]);
    let line = "history workload/trials/p0-t0-r0-s0/results/n1/history-workload.jsonl";
    let current = folder.assert_fields(line, "files/history.json");
    let released = read(&folder.stored("files/history.json"));
    for field in ["outcome", "checks", "operations"] {
        assert_eq!(current[field], released[field]);
    }
}

#[test]
fn networks_keep_released_fields() {
    Folder::with(RELEASE, &[]).assert_fields("networks", "files/networks.json");
}

#[test]
fn recording_is_replayed_drawn_and_extended() {
    skip_without_namespaces!();
    let folder = Folder::with(RELEASE, &["files"]);
    folder.run(0, "replay files/day.csv --dry-run");
    let printed = folder.run(0, "matrix plot files/day.csv --output day.svg");
    assert!(printed.contains("paths over time: 12"), "{printed}");
    folder.write("net.csv", MATRIX);
    let _lab = folder.start_lab("net.csv");
    // The verdict depends on the machine's load.
    let output = folder.output("measure --probes 3 --tolerance 1s --append files/day.csv");
    let released = text(folder.stored("files/day.csv"));
    let extended = text(folder.join("files/day.csv"));
    let added = extended.strip_prefix(&released).unwrap();
    assert_eq!(added.lines().count(), 12, "{output:?}");
}

#[test]
fn timed_change_keeps_released_fields() {
    skip_without_namespaces!();
    let folder = Folder::with(RELEASE, &[]);
    folder.write("net.csv", MATRIX);
    let _lab = folder.start_lab("net.csv");
    folder.assert_fields("set paris tokyo --delay 60ms --for 10m", "files/set.json");
    fs::remove_file(folder.join("new.json")).unwrap();
    // Counts of zero are left out, so every node must have sent packets.
    folder.run(0, "measure --probes 2 --tolerance 1s");
    folder.assert_fields("status", "files/status.json");
}

#[test]
fn job_keeps_released_fields_and_test_cases() {
    skip_without_namespaces!();
    programs::require("ping");
    let folder = Folder::with(RELEASE, &[]);
    symlink(env!("CARGO_BIN_EXE_longhaul"), folder.join("longhaul")).unwrap();
    folder.write("net.csv", MATRIX);
    folder.write(
        "test.sh",
        "longhaul partition oslo; ping -c1 -W1 oslo; longhaul heal; ping -c1 oslo",
    );
    folder.run(
        0,
        "ci --lab net.csv --on paris --tolerance 1s --output ci -- sh test.sh",
    );
    for file in ["ci/ci.json", "ci/measure.json"] {
        let released = read(&folder.stored(file));
        assert_eq!(
            missing(&released, &read(&folder.join(file))),
            None,
            "{file}"
        );
    }
    let current = text(folder.join("ci/junit.xml"));
    for rest in text(folder.stored("ci/junit.xml"))
        .split(" name=\"")
        .skip(1)
    {
        let (name, _) = rest.split_once('"').unwrap();
        assert!(current.contains(name), "{name}: {current}");
    }
}

fn read_yaml(file: &Path) -> Value {
    longhaul_core::yaml::parse(text(file).as_bytes()).unwrap()
}

/// Users keep the patch in Git, and their overlays refer to its files.
#[test]
fn kustomize_patch_keeps_its_files_and_content() {
    programs::require("python3");
    let folder = Folder::with(RELEASE, &[]);
    for name in ["kubectl", "pods.txt", "edges.csv", "delays.csv"] {
        let input = fixtures::folder("0.3.0").join("traffic").join(name);
        symlink(input, folder.join(name)).unwrap();
    }
    let line = "place --kube --namespace shop --traffic edges.csv --matrix delays.csv \
                --pin gateway --by bytes --patch patch";
    folder.run(0, line);
    for entry in fs::read_dir(folder.stored("patch")).unwrap() {
        let released = entry.unwrap();
        let current = folder.join("patch").join(released.file_name());
        assert_eq!(
            without_additions(read_yaml(&current)),
            read_yaml(&released.path())
        );
    }
}

/// Removes the terms that spread replicas, the targets' namespaces and the check of the targets.
fn without_additions(mut file: Value) -> Value {
    file.as_object_mut().unwrap().remove("transformers");
    if let Some(Value::Array(patches)) = file.get_mut("patches") {
        for patch in patches {
            let namespace = patch["target"].as_object_mut().unwrap().remove("namespace");
            assert_eq!(namespace.unwrap(), "shop|default");
        }
    }
    if let Some(Value::Object(affinity)) = file.pointer_mut("/spec/template/spec/affinity") {
        affinity.remove("podAntiAffinity");
    }
    if let Some(Value::String(list)) =
        file.pointer_mut("/metadata/annotations/longhaul.dev~1affinity-terms")
    {
        let mut terms: Vec<Value> = longhaul_core::json::from_str(list).unwrap();
        terms.retain(|term| term["podAffinityTerm"]["matchLabelKeys"].is_null());
        *list = Value::Array(terms).to_string();
    }
    file
}
