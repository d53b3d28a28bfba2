//! Tests with files that release 0.8.0 (commit 4b5af88d) wrote or read. `fixtures/0.8.0.tar.gz`
//! holds them unchanged, without images, HTML pages and LaTeX tables.
//!
//! The runs `extending-*` are copies of `whole` whose extension to `files/extended-plan.yaml` was
//! killed while it moved the trials, and while it replaced the plan's files.

use longhaul_harness::skip_without_namespaces;

use crate::release_folder::{Folder, contents, read};
use crate::v0_2::text;

const RELEASE: &str = "0.8.0";

/// The metrics that are computing times.
const TIMED: [&str; 1] = ["decision"];

#[test]
fn run_is_reported_with_all_its_values() {
    let folder = Folder::with(RELEASE, &["whole"]);
    let printed = folder.run(0, "report whole --output paper");
    assert!(!printed.contains("warning"), "{printed}");
    folder.assert_metrics("paper", "whole");
    assert_eq!(
        read(&folder.join("paper/verdicts.json")),
        read(&folder.stored("whole/verdicts.json"))
    );
}

#[test]
fn plan_gives_the_same_results_again() {
    let folder = Folder::with(RELEASE, &["files", "whole"]);
    folder.run(0, "run files/plan.yaml --output new");
    folder.assert_metrics_except("new", "whole", &TIMED);
    folder.run(0, "compare whole new --metric meanTime --tolerance 5%");

    let description = read(&folder.join("new/plan.json"));
    assert_eq!(description["format"], "longhaul/experiment/v2");
    assert!(description["rules"].as_u64() >= Some(8), "{description}");
}

#[test]
fn interrupted_run_is_reported_and_resumed() {
    let folder = Folder::with(RELEASE, &["interrupted"]);
    let printed = folder.run(0, "report interrupted --output paper");
    assert!(printed.contains("5 of 8 trials"), "{printed}");
    let whole = text(folder.stored("whole/metrics.csv"));
    for row in text(folder.join("paper/metrics.csv")).lines() {
        assert!(whole.contains(row), "{row}");
    }

    let printed = folder.resume(0, "interrupted", "");
    assert!(printed.contains("\n3 trials run"), "{printed}");
    folder.assert_metrics_except("interrupted", "whole", &TIMED);
}

#[test]
fn interrupted_run_is_merged_with_a_new_one() {
    let folder = Folder::with(RELEASE, &["files", "interrupted"]);
    folder.run(0, "run files/plan.yaml --shard 1/1 --output new");
    folder.run(0, "merge interrupted new --output all");
    folder.assert_metrics_except("all", "whole", &TIMED);
}

#[test]
fn interrupted_extension_is_read_untouched_and_then_finished() {
    for run in ["extending-moving", "extending-replacing"] {
        let folder = Folder::with(RELEASE, &["files", "whole", run]);
        let before = contents(&folder.join(run));
        let printed = folder.run(0, &format!("report {run} --output paper"));
        assert!(printed.contains("8 of 12 trials"), "{printed}");
        folder.assert_metrics("paper", "whole");
        folder.run(0, &format!("compare whole {run} --tolerance 5%"));
        folder.run(0, &format!("claims {run}"));
        assert!(contents(&folder.join(run)) == before, "{run} has changed");

        let line = format!("run files/extended-plan.yaml --output {run} --resume");
        let printed = folder.run(0, &line);
        assert!(printed.contains("\n4 trials run"), "{printed}");
        folder.assert_metrics(run, "whole");
    }
}

#[test]
fn imported_application_is_placed() {
    let folder = Folder::with(RELEASE, &["files", "whole"]);
    folder.write(
        "nodes.yaml",
        "apiVersion: longhaul/v1\nnodes: {eu-west-1: {capacity: {cpu: 9, memory: 9Gi}}}\n",
    );
    let line = "place --traffic files/shop.yaml --matrix whole/matrices/p0-t0.csv \
                --capacities nodes.yaml";
    let printed = folder.run(0, line);
    assert!(printed.contains("KB·ms"), "{printed}");
}

#[test]
fn recording_of_targets_is_reported_and_replayed() {
    let folder = Folder::with(RELEASE, &["files"]);
    folder.run(0, "replay files/targets.csv --dry-run");

    let report = folder.run(0, "report files/targets.csv");
    for part in [
        "vm → localhost-8080: outage",
        "the port refuses connections",
    ] {
        assert!(report.contains(part), "{report}");
    }
}

#[test]
fn recording_of_targets_is_extended() {
    skip_without_namespaces!();
    let folder = Folder::with(RELEASE, &["files"]);
    folder.write("net.csv", ",a,b\na,0,1\nb,1,0\n");
    let _lab = folder.start_lab("net.csv");

    let program = env!("CARGO_BIN_EXE_longhaul");
    let measure =
        "measure --targets localhost,localhost:8080 --probes 3 --append files/targets.csv";
    // Nothing listens on the port, so the verdict is negative.
    let output = folder.output(&format!("lab exec a -- {program} {measure}"));

    let released = text(folder.stored("files/targets.csv"));
    let extended = text(folder.join("files/targets.csv"));
    let added = extended.strip_prefix(&released).unwrap();
    let rows = added.lines().filter(|line| !line.starts_with('#'));
    let cells: Vec<usize> = rows.map(|row| row.split(',').count()).collect();
    assert_eq!(cells, [8; 4], "{output:?}");
}
