//! Checks that the current version opens the files that the first release (commit 607e6be) wrote or
//! read.
//!
//! `fixtures/0.1.0.tar.gz` holds that version's files, without images. Its stored experiment lacks
//! the last of four trials.

#![allow(clippy::unwrap_used)]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use longhaul_agent_client::inventory;
use longhaul_core::storage::output_directory::{OutputCommand, made_by};
use longhaul_harness::fixtures;

fn stored() -> PathBuf {
    fixtures::folder("0.1.0")
}

fn longhaul(folder: &Path, line: &str) -> Output {
    Command::new(env!("CARGO_BIN_EXE_longhaul"))
        .envs(longhaul_harness::ENVIRONMENT)
        .args(line.split(' '))
        .current_dir(folder)
        .output()
        .unwrap()
}

fn printed(output: &Output) -> String {
    String::from_utf8([output.stdout.as_slice(), &output.stderr].concat()).unwrap()
}

/// Copies a folder recursively.
pub(crate) fn copy(folder: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(folder).unwrap().flatten() {
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}

#[test]
fn first_release_files_are_read() {
    for (line, expected) in [
        (
            "matrix check net.csv",
            "ok: 2 nodes, 2 paths, 3–4 ms one-way, asymmetric",
        ),
        (
            "matrix check net.json",
            "ok: 2 nodes, 2 paths, 3–4 ms one-way, asymmetric",
        ),
        (
            "matrix check net.gml",
            "ok: 2 nodes, 2 paths, 3–4 ms one-way, asymmetric",
        ),
        (
            "matrix check net.graphml",
            "ok: 2 nodes, 2 paths, 3–4 ms one-way, asymmetric",
        ),
        ("matrix check verify/measured.csv", "ok: 2 nodes, 2 paths"),
        (
            "matrix check impaired.yaml",
            "other impairments: jitter on 2 paths, loss on 1",
        ),
        (
            "matrix diff verify/intended.csv run/matrices/p0-t0.csv",
            "no path differs",
        ),
        ("replay --dry-run day.yaml", "2 steps for 2 nodes"),
        ("replay --dry-run trace.csv", "2 steps for 2 nodes"),
        ("plan check plan.yaml", "4 trials: 2 repetitions, seed 1"),
        (
            "place --traffic traffic.csv --matrix net.csv --capacities nodes.yaml --services services.yaml --current placement.yaml",
            "0 moves",
        ),
        (
            "proxy --config proxy.yaml --check",
            "services: 1, instances: 1",
        ),
    ] {
        let output = longhaul(&stored(), line);
        assert!(
            output.status.success() && printed(&output).contains(expected),
            "{line}: {}",
            printed(&output)
        );
    }
}

#[test]
fn run_from_first_release_can_be_resumed() {
    let folders = [
        ("verify", OutputCommand::Verify),
        ("replay", OutputCommand::Replay),
        ("run", OutputCommand::Run),
    ];
    for (name, maker) in folders {
        assert_eq!(made_by(&stored().join(name)), Some(maker), "{name}");
    }
    let folder = tempfile::tempdir().unwrap();
    copy(&stored(), folder.path());
    let output = longhaul(folder.path(), "report run --output paper");
    assert!(
        printed(&output).contains("3 of 4 trials"),
        "{}",
        printed(&output)
    );
    let output = longhaul(folder.path(), "run plan.yaml --output run --resume");
    assert_eq!(output.status.code(), Some(0), "{}", printed(&output));
    for expected in [
        "trials run by longhaul 0.1.0 (607e6beabea3) (3 trials) and longhaul ",
        "? unclear: none is lost",
    ] {
        assert!(
            printed(&output).contains(expected),
            "{expected}: {}",
            printed(&output)
        );
    }
    let trial = |folder: &Path| fs::read(folder.join("run/trials/p0-t0-r0-s0/trial.json")).unwrap();
    assert_eq!(trial(folder.path()), trial(&stored()), "it ran again");
}

/// The second release (commit e2ccf95) still called itself 0.1.0. Its archive holds the files that
/// it wrote, without images and HTML pages.
#[test]
fn generates_reports_for_second_release_runs() {
    let folder = tempfile::tempdir().unwrap();
    copy(&fixtures::folder("0.1.0+e2ccf95"), folder.path());
    for (name, maker) in [
        ("verify", OutputCommand::Verify),
        ("replay", OutputCommand::Replay),
    ] {
        assert_eq!(made_by(&folder.path().join(name)), Some(maker), "{name}");
    }
    for (run, expected) in [
        ("dreams-cost", "16 figures"),
        ("trade-adaptive", "22 figures"),
        ("mesh-crossing", "20 figures"),
    ] {
        let output = longhaul(folder.path(), &format!("report {run} --output paper-{run}"));
        assert!(
            output.status.success() && printed(&output).contains(expected),
            "{run}: {}",
            printed(&output)
        );
        assert!(
            folder
                .path()
                .join(format!("paper-{run}/report.html"))
                .exists(),
            "{run}"
        );
    }
}

#[test]
fn first_release_inventory_is_read() {
    let text = fs::read_to_string(stored().join("hosts.yaml")).unwrap();
    assert_eq!(
        inventory::parse("hosts.yaml", &text).unwrap().hosts.len(),
        2
    );
}
