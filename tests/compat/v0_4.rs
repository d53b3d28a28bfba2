//! Tests with files that release 0.4.0 (commit a64db269) wrote or read. `fixtures/0.4.0.tar.gz`
//! holds them unchanged, without images, HTML pages, LaTeX tables and captures.

use std::os::unix::fs::symlink;

use longhaul_core::storage::output_directory::{OutputCommand, made_by};
use longhaul_harness::{fixtures, programs, skip_without_namespaces};
use serde_json::Value;

use crate::json_fields::missing;
use crate::release_folder::{Folder, read};
use crate::v0_2::{assert_same_fields, text};

const RELEASE: &str = "0.4.0";

#[test]
fn search_and_its_shrunk_run_are_reported() {
    let folder = Folder::with(RELEASE, &["search"]);
    for (run, paper) in [("search", "all"), ("search/shrunk/p0-t0-r4-s0", "one")] {
        folder.run(0, &format!("report {run} --output {paper}"));
        folder.assert_metrics(paper, run);
        let released = read(&folder.stored(run).join("verdicts.json"));
        let current = read(&folder.join(paper).join("verdicts.json"));
        assert_eq!(missing(&released, &current), None, "{run}");
    }
}

#[test]
fn plan_of_search_is_accepted() {
    let printed = Folder::with(RELEASE, &["files"]).run(0, "run files/plan.yaml --dry-run");
    assert!(printed.contains("sentinel"), "{printed}");
}

#[test]
fn starter_run_is_reported() {
    let folder = Folder::with(RELEASE, &["starter"]);
    folder.run(0, "report starter --output paper");
    folder.assert_metrics("paper", "starter");
}

#[test]
fn run_with_a_single_draw_is_not_resumed() {
    Folder::with(RELEASE, &["interrupted"])
        .assert_not_resumed("interrupted", "one draw of random nodes");
}

#[test]
fn verification_of_links_keeps_released_fields() {
    skip_without_namespaces!();
    let folder = Folder::with(RELEASE, &["files"]);
    let released = folder.stored("verify-links");
    assert_eq!(made_by(&released), Some(OutputCommand::Verify));
    // The verdict on the link's rate depends on the machine's load.
    let output = folder.output("verify files/sites.yaml --tolerance 1s --output new");
    assert!(folder.join("new/result.json").exists(), "{output:?}");
    // A link that a busy machine has kept from being judged has nulls for its figures.
    let result = folder.join("new/result.json");
    let mut document = read(&result);
    let stored = read(&released.join("result.json"));
    for (name, value) in document["links"][0].as_object_mut().unwrap() {
        if value.is_null() {
            *value = stored["links"][0][name].clone();
        }
    }
    std::fs::write(result, document.to_string()).unwrap();
    assert_same_fields(&released, &folder.join("new"));
}

#[test]
fn lab_commands_keep_released_fields() {
    skip_without_namespaces!();
    let folder = Folder::with(RELEASE, &["files"]);
    let outputs = [
        ("lab up files/sites.yaml --detach", "lab-up"),
        ("partition a", "partition"),
        ("set --link atlantic --rate 2mbit", "set-link"),
        ("status", "status"),
        ("heal", "heal"),
    ]
    .map(|(line, name)| (name, folder.output(&format!("{line} --json"))));
    folder.run(0, "lab down");
    for (name, output) in outputs {
        assert!(output.status.success(), "{name}: {output:?}");
        let current: Value = serde_json::from_slice(&output.stdout).unwrap();
        let released = read(&folder.stored(&format!("files/{name}.json")));
        assert_eq!(missing(&released, &current), None, "{name}");
        assert_eq!(current["format"], released["format"]);
    }
}

#[test]
fn recommendation_keeps_released_fields_and_is_read() {
    programs::require("python3");
    let folder = Folder::with(RELEASE, &["traffic"]);
    for name in ["kubectl", "pods.txt", "edges.csv", "delays.csv"] {
        let input = fixtures::folder("0.3.0").join("traffic").join(name);
        symlink(input, folder.join(name)).unwrap();
    }
    let released = "traffic/saved/recommendation.json";
    let line = "place --kube --namespace shop --traffic edges.csv --matrix delays.csv \
                --pin gateway --by bytes";
    let current = folder.assert_fields(line, released);
    let stored: Value = text(folder.stored(released)).parse().unwrap();
    assert_eq!(current["moves"][0]["pod"], stored["moves"][0]["pod"]);
    // The stand-in's Deployment is not settled, so the move is read and then refused.
    let line = format!("move --kube --namespace shop --recommendation {released} --dry-run");
    let printed = folder.run(1, &line);
    assert!(printed.contains("cart n2 → n1: Refused"), "{printed}");
}
