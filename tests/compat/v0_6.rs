//! Tests with files that release 0.6.0 (commit b461295b) wrote or read. `fixtures/0.6.0.tar.gz`
//! holds them unchanged, without images, HTML pages and LaTeX tables.
//!
//! `tests/hosts/released_files.rs` uses the files that need hosts.

use longhaul_harness::skip_without_namespaces;
use serde_json::Value;

use crate::json_fields::missing;
use crate::release_folder::{Folder, read};
use crate::v0_2::text;

const RELEASE: &str = "0.6.0";

/// Asserts that `run` has the verdicts of the stored run, with all their fields.
pub(crate) fn assert_verdicts(folder: &Folder, run: &str) {
    let released = read(&folder.stored("whole/verdicts.json"));
    let current = read(&folder.join(run).join("verdicts.json"));
    assert_eq!(missing(&released, &current), None);

    let claims = current["claims"].as_array().unwrap();
    let verdicts: Vec<&Value> = claims.iter().map(|claim| &claim["verdict"]).collect();
    assert_eq!(verdicts, ["held", "notHeld", "held"]);
}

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
    let gate = "--metric meanTime --tolerance 5%";

    // The plan violates its invariant "nothing moves".
    folder.run(1, "run files/plan.yaml --shard 1/1 --output same");
    folder.run(0, &format!("compare whole same {gate}"));

    let slower = "--set rescheduling.service.time.fixed=20ms --shard 1/1";
    folder.run(1, &format!("run files/plan.yaml {slower} --output slower"));
    let printed = folder.run(1, &format!("compare whole slower {gate}"));
    assert!(printed.contains("REGRESSION"), "{printed}");
}

#[test]
fn rescheduling_run_is_not_resumed() {
    Folder::with(RELEASE, &["interrupted"])
        .assert_not_resumed("interrupted", "the trigger ignored timeouts");
}

#[test]
fn recording_keeps_its_incidents_and_statistics() {
    let folder = Folder::with(RELEASE, &["files"]);
    folder.run(0, "replay files/day.csv --dry-run");

    let stats = folder.assert_fields("matrix stats files/day.csv", "files/stats.json");
    let released = read(&folder.stored("files/stats.json"));
    assert_eq!(stats["one_way_ms"], released["one_way_ms"]);

    let current = folder.run(0, "report files/day.csv");
    for report in [text(folder.stored("files/report.txt")), current] {
        for incident in [
            &["tokyo", "outage", "16:58:22", "16:58:29"][..],
            &["paris", "oslo", "40.1", "80.1", "16:57:41", "16:57:57"],
            &["gap", "16:58:29", "16:58:34"],
            &["oslo", "gap", "16:58:43", "16:58:52"],
        ] {
            let names_it = |line: &str| incident.iter().all(|part| line.contains(part));
            assert!(report.lines().any(names_it), "{incident:?}: {report}");
        }
    }
}

#[test]
fn recording_is_extended() {
    skip_without_namespaces!();
    let folder = Folder::with(RELEASE, &["files"]);
    let _lab = folder.start_lab("files/net.csv");

    // The verdict depends on the machine's load.
    let output = folder.output("measure --probes 3 --append files/day.csv");

    let released = text(folder.stored("files/day.csv"));
    let extended = text(folder.join("files/day.csv"));
    let added = extended.strip_prefix(&released).unwrap();
    let cells: Vec<usize> = added.lines().map(|row| row.split(',').count()).collect();
    assert_eq!(cells, [8; 6], "{output:?}");
}
