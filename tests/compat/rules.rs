//! Tests with stored runs whose rules differ from the current ones.

use std::fs;

use serde_json::Value;

use crate::files::copy;
use crate::release_folder::{Folder, contents, read};
use crate::v0_2::text;

const WARNING: &str = "has known wrong results";

fn edit_description(folder: &Folder, run: &str, field: &str, value: impl Into<Value>) {
    let file = format!("{run}/plan.json");
    let mut description = read(&folder.join(&file));
    description[field] = value.into();
    folder.write(&file, &description.to_string());
}

#[test]
fn only_affected_runs_get_a_warning() {
    for (release, run, error) in [
        ("0.1.0", "run", None),
        ("0.1.0+e2ccf95", "mesh-crossing", Some("`within`")),
        ("0.1.0+e2ccf95", "trade-adaptive", Some("never recovered")),
        ("0.2.0", "chains", None),
        ("0.3.0", "merged", None),
        ("0.3.0", "virtual", Some("in virtual time")),
        ("0.4.0", "search", Some("dead or paused programs")),
        ("0.5.0", "workload", None),
        ("0.7.0", "placers", Some("calls without sizes")),
        ("0.8.0", "whole", None),
    ] {
        let folder = Folder::with(release, &[run]);
        let claims = folder.output(&format!("claims {run}"));
        let outputs = [
            folder.run(0, &format!("report {run}")),
            text(folder.join(run).join("report.html")),
            String::from_utf8(claims.stdout).unwrap(),
            String::from_utf8(claims.stderr).unwrap(),
        ];
        for output in outputs {
            assert_eq!(output.contains(WARNING), error.is_some(), "{run}: {output}");
            assert!(
                output.contains(error.unwrap_or_default()),
                "{run}: {output}"
            );
        }
    }
}

#[test]
fn comparison_names_the_run_with_wrong_results() {
    let folder = Folder::with("0.7.0", &["files", "whole"]);
    // The plan violates its invariant "nothing moves".
    folder.run(1, "run files/plan.yaml --shard 1/1 --output new");
    for line in ["compare whole new", "compare new whole --json"] {
        let printed = folder.run(0, line);
        assert!(
            printed.contains(&format!("warning: whole {WARNING}")),
            "{printed}"
        );
        assert!(!printed.contains(&format!("new {WARNING}")), "{printed}");
    }
}

/// Up to 0.8.0, a repeat kept the rules of its original under the new version's name.
#[test]
fn repeat_by_earlier_rules_gets_their_warning() {
    let folder = Folder::with("0.5.0", &["moves"]);
    edit_description(&folder, "moves", "version", "0.8.0");
    let printed = folder.run(0, "claims moves");
    assert!(printed.contains("the order of services"), "{printed}");
}

#[test]
fn repeat_uses_the_current_rules_and_says_so() {
    let folder = Folder::with("0.5.0", &["interrupted"]);
    let printed = folder.run(0, "run interrupted/plan.yaml --output again --quiet");
    assert_eq!(
        printed.matches("uses the current rules").count(),
        1,
        "{printed}"
    );

    fs::copy(
        folder.join("interrupted/plan.yaml"),
        folder.join("copy.yaml"),
    )
    .unwrap();
    let printed = folder.run(0, "run copy.yaml --output elsewhere");
    assert!(!printed.contains("rules"), "{printed}");
    let [again, elsewhere] = ["again", "elsewhere"].map(|run| {
        let metrics = text(folder.join(run).join("metrics.csv"));
        // `decision` is a computing time.
        let rows = metrics.lines().filter(|row| !row.contains(",decision,"));
        rows.collect::<Vec<_>>().join("\n")
    });
    assert_eq!(again, elsewhere);
    assert!(!folder.run(0, "claims again").contains(WARNING));
}

#[test]
fn runs_are_merged_only_by_the_same_rules() {
    let folder = Folder::with("0.7.0", &["files", "interrupted", "whole"]);
    // The plan violates its invariant "nothing moves".
    folder.run(1, "run files/plan.yaml --shard 1/2 --output new");
    let before = contents(&folder.join(""));
    for runs in [
        "interrupted new --output all",
        "new --output interrupted",
        "interrupted --output new",
    ] {
        let printed = folder.run(2, &format!("merge {runs}"));
        for part in ["interrupted ran by rules that new has", "leave it out"] {
            assert!(printed.contains(part), "{printed}");
        }
        assert!(contents(&folder.join("")) == before, "{runs}");
    }

    let printed = folder.run(1, "merge interrupted whole --output all");
    assert!(printed.contains(WARNING), "{printed}");
}

#[test]
fn unaffected_shard_is_merged_with_a_new_one() {
    let folder = Folder::with("0.3.0", &["files", "shards"]);
    folder.run(0, "run files/plan.yaml --shard 2/2 --output new");
    folder.run(0, "merge shards/1 new --output all");
    folder.assert_metrics("all", "merged");
}

#[test]
fn interrupted_extension_by_earlier_rules_is_read_but_not_finished() {
    let folder = Folder::with("0.5.0", &["moves"]);
    // The state in which the staged trials are about to replace those of the run.
    let staged = folder.join("moves/.extension-replacing/trials");
    copy(&folder.join("moves/trials"), &staged);
    fs::remove_dir_all(folder.join("moves/trials")).unwrap();

    folder.assert_not_resumed("moves", "the order of services");
    let printed = folder.run(0, "report moves --output paper");
    assert!(printed.contains("the order of services"), "{printed}");
    folder.assert_metrics("paper", "moves");
}

#[test]
fn run_of_a_newer_version_is_not_continued() {
    let folder = Folder::with("0.8.0", &["files"]);
    folder.run(0, "run files/plan.yaml --shard 1/4 --output new");
    edit_description(&folder, "new", "rules", 1000);
    folder.run(0, "claims new");
    let mut refusals = vec![
        folder.resume(2, "new", ""),
        folder.run(2, "merge new --output all"),
    ];
    edit_description(&folder, "new", "format", "longhaul/experiment/v1000");
    refusals.push(folder.run(2, "claims new"));
    for printed in refusals {
        assert!(printed.contains("upgrade longhaul"), "{printed}");
    }
}
