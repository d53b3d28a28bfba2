//! Tests of `longhaul example`, which must never replace a user's files.

use std::fs;

use crate::program::{expect_exit, longhaul};

#[test]
fn example_command_is_idempotent_and_keeps_user_edits() {
    let folder = tempfile::tempdir().unwrap();
    for _ in 0..2 {
        let output = longhaul(folder.path(), &["example", "first"]);
        let printed = String::from_utf8(output.stdout).unwrap();
        assert!(
            printed.ends_with("try: cd first && longhaul verify net.csv\n"),
            "{printed}"
        );
    }
    let first = folder.path().join("first");
    assert!(
        [
            "net.csv",
            "net.yaml",
            "edge.yaml",
            "plan.yaml",
            "servers/shop.yaml"
        ]
        .into_iter()
        .all(|name| first.join(name).exists())
    );

    fs::write(first.join("net.csv"), "mine").unwrap();
    fs::remove_file(first.join("plan.yaml")).unwrap();
    let refused = longhaul(folder.path(), &["example", "first"]);
    let printed = String::from_utf8(refused.stderr).unwrap();
    assert_eq!(refused.status.code(), Some(2));
    assert_eq!(
        printed,
        "error: first/net.csv already exists with other content; name a new folder\n"
    );
    assert_eq!(fs::read(first.join("net.csv")).unwrap(), b"mine");
    assert!(!first.join("plan.yaml").exists());
}

#[test]
fn example_files_point_to_the_schemas_that_the_command_prints() {
    let temporary = tempfile::tempdir().unwrap();
    let folder = temporary.path();
    // A file that only lacks the line is not a user's edit.
    let plain = include_str!("../../examples/first/net.yaml");
    fs::write(folder.join("net.yaml"), plain).unwrap();
    expect_exit(folder, "example .", 0);
    for (name, kind, field) in [
        ("plan.yaml", "plan", "strategies"),
        ("dreams/plan.yaml", "plan", "domains"),
        ("net.yaml", "impairments", "paths"),
        ("lab.yaml", "lab", "programs"),
        ("day.yaml", "schedule", "every"),
        ("edge.yaml", "inventory", "hosts"),
        ("servers/domains.yaml", "domains", "affinities"),
    ] {
        let path = folder.join(name);
        let text = fs::read_to_string(&path).unwrap();
        let line = text.lines().next().unwrap();
        let target = line.strip_prefix("# yaml-language-server: $schema=");
        let written = fs::read(path.parent().unwrap().join(target.unwrap())).unwrap();
        assert_eq!(written, longhaul(folder, &["schema", kind]).stdout);
        let schema: serde_json::Value = serde_json::from_slice(&written).unwrap();
        assert!(schema["properties"][field].is_object(), "{name}");
    }
    let refusal = expect_exit(folder, "schema matrix", 2);
    assert!(refusal.contains("inventory"), "{refusal}");
}

#[test]
fn paper_examples_run_from_an_empty_folder_and_equal_their_written_plans() {
    for name in ["trade", "qedgeproxy", "dreams"] {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        // A shard has no report, which would take most of the time.
        let options = "--set testbed=simulation --seed 7 --repetitions 1 --shard 1/1 --output out";
        expect_exit(folder, &format!("run --example {name} {options}"), 0);
        assert!(folder.join("out/trials/p0-t0-r0-s0/trial.json").exists());
        assert_eq!(fs::read_dir(folder).unwrap().count(), 1);
        expect_exit(folder, "plan check out/plan.yaml", 0);

        expect_exit(folder, "example .", 0);
        for plan in [format!("--example {name}"), format!("{name}/plan.yaml")] {
            let printed = expect_exit(folder, &format!("run {plan} {options} --resume"), 0);
            assert!(printed.contains("\n0 trials run"), "{printed}");
        }
    }
}

#[test]
fn run_needs_either_a_plan_or_a_known_example() {
    let folder = tempfile::tempdir().unwrap();
    for (line, expected) in [
        ("run", "PLAN"),
        ("run plan.yaml --example trade", "--example"),
        ("run --example other", "qedgeproxy"),
        (
            "run --example trade --set topologies.0.matrix=mine.csv",
            "mine.csv",
        ),
    ] {
        let printed = expect_exit(folder.path(), line, 2);
        assert!(printed.contains(expected), "{line}: {printed}");
    }
}
