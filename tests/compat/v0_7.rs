//! Tests with files that release 0.7.0 (commit 40962d57) wrote or read. `fixtures/0.7.0.tar.gz`
//! holds them unchanged, without images, HTML pages and LaTeX tables.
//!
//! `tests/hosts/released_files.rs` uses the files that need hosts.

use std::fs;

use longhaul_harness::skip_without_namespaces;

use crate::release_folder::{Folder, read};
use crate::v0_2::text;
use crate::v0_6::assert_verdicts;

const RELEASE: &str = "0.7.0";

#[test]
fn run_is_reported() {
    let folder = Folder::with(RELEASE, &["whole"]);
    folder.run(0, "report whole --output paper");
    folder.assert_metrics("paper", "whole");
    assert_verdicts(&folder, "paper");
}

#[test]
fn run_is_a_baseline_for_new_runs() {
    let folder = Folder::with(RELEASE, &["files", "whole"]);
    // The plan violates its invariant "nothing moves".
    folder.run(1, "run files/plan.yaml --shard 1/1 --output same");
    folder.run(0, "compare whole same --metric meanTime --tolerance 5%");
}

#[test]
fn rescheduling_run_is_not_resumed() {
    Folder::with(RELEASE, &["interrupted"])
        .assert_not_resumed("interrupted", "the trigger ignored timeouts");
}

#[test]
fn placement_run_is_not_resumed() {
    Folder::with(RELEASE, &["placers"]).assert_not_resumed(
        "placers",
        "placers without `anew` moved nothing; calls without sizes cost nothing",
    );
}

#[test]
fn report_of_a_recording_keeps_its_fields_and_incidents() {
    let folder = Folder::with(RELEASE, &["files"]);
    let current = folder.assert_fields("report files/week.csv.gz", "files/week.json");
    let released = read(&folder.stored("files/week.json"));
    assert_eq!(current["incidents"], released["incidents"]);
}

#[test]
fn recording_of_targets_is_reported_and_replayed() {
    let folder = Folder::with(RELEASE, &["files"]);
    folder.run(0, "replay files/targets.csv --dry-run");

    let report = folder.run(0, "report files/targets.csv");
    assert!(report.contains("vm → localhost-8080: outage"), "{report}");
}

#[test]
fn recording_of_targets_is_extended() {
    skip_without_namespaces!();
    let folder = Folder::with(RELEASE, &["files"]);
    let _lab = folder.start_lab("files/net.csv");

    let program = env!("CARGO_BIN_EXE_longhaul");
    let measure =
        "measure --targets localhost,localhost:8080 --probes 3 --append files/targets.csv";
    // Nothing listens on the port, so the verdict is negative.
    let output = folder.output(&format!("lab exec paris -- {program} {measure}"));

    let released = text(folder.stored("files/targets.csv"));
    let extended = text(folder.join("files/targets.csv"));
    let added = extended.strip_prefix(&released).unwrap();
    let rows = added.lines().filter(|line| !line.starts_with('#'));
    let cells: Vec<usize> = rows.map(|row| row.split(',').count()).collect();
    assert_eq!(cells, [8; 4], "{output:?}");
}

#[test]
fn rejection_keeps_released_fields() {
    skip_without_namespaces!();
    let folder = Folder::with(RELEASE, &["files"]);
    let _lab = folder.start_lab("files/net.csv");

    folder.assert_fields("reject oslo:6379 --for 1h", "files/reject.json");
    fs::remove_file(folder.join("new.json")).unwrap();
    // Counts of zero are left out, so every node must have sent packets.
    folder.run(0, "measure --probes 2 --tolerance 1s");
    folder.assert_fields("status", "files/status.json");
}
