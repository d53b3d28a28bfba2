//! Checks that all builds in the workspace share their compiled crates.

use std::collections::BTreeSet;
use std::process::Command;

/// Returns each package of a selection with its features.
fn features(selection: &[&str]) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--locked", "--prefix=none", "--format={p} {f}"])
        .args(selection)
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .expect("Cargo starts");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout)
        .lines()
        .map(|line| line.trim_end_matches(" (*)").to_owned())
        .collect()
}

#[test]
fn all_builds_use_the_same_features() {
    let widest = features(&["--workspace", "--edges=normal,build,dev"]);
    let narrowest = features(&["--package=longhaul-features", "--edges=normal,build"]);
    let repeated: Vec<_> = narrowest
        .difference(&widest)
        .filter_map(|line| line.split(' ').next())
        .collect();
    assert_eq!(
        repeated,
        ["longhaul-kubernetes"],
        "add the crates that enable their other features to tests/features/Cargo.toml"
    );
}

#[test]
fn tests_use_the_profile_of_cargo_run() {
    assert!(!include_str!("../../Cargo.toml").contains("[profile.test"));
}
