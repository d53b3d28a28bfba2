//! Tests with files that release 0.2.0 (commit b4d275b7) wrote or read. `fixtures/0.2.0.tar.gz`
//! holds them unchanged, without images and HTML pages.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use longhaul_agent_client::inventory;
use longhaul_core::storage::output_directory::{OutputCommand, made_by};
use longhaul_harness::{fixtures, programs, skip_without_namespaces};
use serde_json::Value;
use tempfile::TempDir;

use crate::files::copy;
use crate::json_fields::missing;
use crate::release_folder::Folder;

const FIRST_TRIAL: &str = "trials/p0-t0-r0-s0";

fn stored(name: &str) -> PathBuf {
    fixtures::folder("0.2.0").join(name)
}

/// Returns a temporary directory with copies of the fixture directories `names`.
fn copies(names: &[&str]) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    for name in names {
        copy(&stored(name), &folder.path().join(name));
    }
    folder
}

/// Runs longhaul, asserts that it succeeds, and returns all that it printed.
fn run(folder: &Path, line: &str) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_longhaul"))
        .args(line.split(' '))
        .current_dir(folder)
        .env("LONGHAUL_RUNTIME_DIR", folder.join("runtime"))
        .output()
        .unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(
        output.status.success(),
        "{line}: {}\n{printed}",
        output.status
    );
    printed
}

pub(crate) fn text(path: impl AsRef<Path>) -> String {
    let path = path.as_ref();
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Asserts that `current` has the JSON fields and CSV columns of each file in `released`.
pub(crate) fn assert_same_fields(released: &Path, current: &Path) {
    for entry in fs::read_dir(released).unwrap().map(Result::unwrap) {
        let old = text(entry.path());
        let new = text(current.join(entry.file_name()));
        let lost = if entry.path().extension().unwrap() == "json" {
            missing(&old.parse().unwrap(), &new.parse().unwrap())
        } else {
            let new_columns = columns(&new);
            columns(&old)
                .into_iter()
                .find(|column| !new_columns.contains(column))
                .map(str::to_owned)
        };
        assert_eq!(lost, None, "{}", entry.path().display());
    }
}

fn columns(table: &str) -> Vec<&str> {
    let header = table.lines().find(|line| !line.starts_with('#'));
    header.unwrap().split(',').collect()
}

/// Regenerates the report of the stored run `name` in a temporary copy, asserts that it has every
/// row of the stored `metrics.csv`, and returns the copy.
fn assert_reported(name: &str) -> TempDir {
    let folder = copies(&[name]);
    run(folder.path(), &format!("report {name} --output paper"));
    let metrics = text(folder.path().join("paper/metrics.csv"));
    for line in text(stored(name).join("metrics.csv")).lines() {
        // New columns follow the released ones.
        let prefix = format!("{line},");
        assert!(
            metrics.lines().any(|row| row.starts_with(&prefix)),
            "{name}: no {line}"
        );
    }
    folder
}

#[test]
fn run_without_known_errors_is_reported_and_resumed() {
    let folder = assert_reported("chains");
    let copy = folder.path().join("chains");
    fs::remove_dir_all(copy.join(FIRST_TRIAL)).unwrap();
    let line = "run chains/plan.yaml --repetitions 1 --output chains --resume";
    let printed = run(folder.path(), line);
    assert!(printed.contains("1 trial run"), "{printed}");
    assert_same_fields(&stored("chains").join(FIRST_TRIAL), &copy.join(FIRST_TRIAL));
}

#[test]
fn runs_with_known_errors_are_reported_but_not_resumed() {
    for (name, error) in [
        ("balancing", "one draw of random nodes"),
        ("placement", "the order of services"),
        ("rescheduling", "the trigger ignored timeouts"),
        ("domains", "managers were down"),
    ] {
        assert_reported(name);
        Folder::with("0.2.0", &[name]).assert_not_resumed(name, error);
    }
}

#[test]
fn generates_report_for_real_program_run() {
    assert_reported("programs");
}

#[test]
fn policy_program_run_can_be_repeated() {
    programs::require("python3");
    let folder = assert_reported("own-policy");
    run(folder.path(), "run own-policy/plan.yaml --output new");
    let trial = "trials/p0-t0-r0-s1";
    assert_same_fields(
        &stored("own-policy").join(trial),
        &folder.path().join("new").join(trial),
    );
}

#[test]
fn recorded_policy_conversation_can_be_replayed() {
    programs::require("python3");
    let folder = copies(&["own-policy-failed", "protocol"]);
    let conversation = "own-policy-failed/failed/p0-t0-r0-s1/conversation.txt";
    let line = format!("policy try --replay {conversation} -- python3 protocol/mine.py");
    let printed = run(folder.path(), &line);
    assert!(printed.contains("all answers are valid"), "{printed}");
}

#[test]
fn policy_queries_keep_released_fields() {
    programs::require("python3");
    let folder = copies(&["protocol"]);
    for (kind, program) in [
        ("balancing", "mine.py"),
        ("placement", "place.py"),
        ("chains", "chain.py"),
    ] {
        // Each line is logged before the program sees it, so the log is complete when it answers.
        let script = format!(
            "while read -r line; do echo \"$line\" >> {kind}.jsonl; echo \"$line\"; done |
             python3 protocol/{program}"
        );
        fs::write(folder.path().join("logged.sh"), script).unwrap();
        let line = format!("policy try --kind {kind} -- sh logged.sh");
        let printed = run(folder.path(), &line);
        assert!(printed.contains("all answers are valid"), "{printed}");
        let asked: Vec<Value> = text(folder.path().join(format!("{kind}.jsonl")))
            .lines()
            .map(|line| line.parse().unwrap())
            .collect();
        for line in text(stored("protocol").join(format!("{kind}.asked.jsonl"))).lines() {
            let released: Value = line.parse().unwrap();
            assert!(
                asked.iter().any(|new| missing(&released, new).is_none()),
                "{kind}: no message has the fields of {line}"
            );
        }
    }
}

#[test]
fn measurements_keep_released_fields() {
    skip_without_namespaces!();
    assert_eq!(made_by(&stored("verify")), Some(OutputCommand::Verify));
    assert_eq!(made_by(&stored("replay")), Some(OutputCommand::Replay));
    let folder = copies(&["files"]);
    let files = folder.path().join("files");
    // Ignore the verdict, which depends on the machine's load.
    for (name, line) in [
        ("verify", "verify net.csv"),
        (
            "replay",
            "replay --lab --measure --every 2s light.csv heavy.csv",
        ),
    ] {
        let line = format!("{line} --backend userspace --tolerance 1s --output {name}");
        run(&files, &line);
        assert_same_fields(&stored(name), &files.join(name));
    }
}

#[test]
fn input_files_from_release_are_still_accepted() {
    for (line, expected) in [
        (
            "matrix check files/net.yaml",
            "jitter on 12 paths, loss on 5, a rate on 4, per-service rules on 1 path",
        ),
        (
            "matrix check files/lab.yaml",
            "a rate on 1 path, a queue on 1, an uplink on 3, a downlink on 1 node",
        ),
        (
            "replay --dry-run files/day.yaml",
            "3 steps for 4 nodes, 3 switches until +9s",
        ),
        (
            "matrix check verify/measured.csv",
            "4 nodes, 12 paths, 15.047807–125.023079 ms one-way",
        ),
        (
            "matrix diff verify/intended.csv files/net.csv",
            "no path differs",
        ),
    ] {
        let printed = run(&stored(""), line);
        assert!(printed.contains(expected), "{line}: {printed}");
    }
    for name in ["edge.yaml", "mixed.yaml"] {
        let inventory = inventory::parse(name, &text(stored("files").join(name))).unwrap();
        assert_eq!(inventory.hosts.len(), 4, "{name}");
    }
}
