//! Checks that all builds in the workspace share their compiled crates.

use std::collections::BTreeSet;
use std::process::Command;

/// Returns each package of a selection with its features.
fn features(selection: &[&str]) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--locked", "--prefix=none", "--format={p} {f}"])
        .args(selection)
        .current_dir(crate::ROOT)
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

/// Cargo compiles a crate with other options once a program links it, and not only macros.
#[test]
fn tests_link_no_crate_that_only_macros_use() {
    let compiled = features(&["--edges=normal,build"]);
    let linked = features(&["--edges=normal,no-proc-macro"]);
    let in_tests = features(&["--edges=normal,dev,no-proc-macro"]);
    let repeated = &(&compiled - &linked) & &in_tests;
    assert!(repeated.is_empty(), "{repeated:?}");
}

#[test]
fn tests_use_the_profile_of_cargo_run() {
    assert!(!include_str!("../../../Cargo.toml").contains("[profile.test"));
}

/// An override for a package makes Cargo forget the profile's `strip`. Cargo's plan shows that
/// without an optimised build.
#[test]
fn release_build_of_the_program_is_stripped() {
    let output = Command::new(env!("CARGO"))
        .args(["build", "--locked", "--release", "--bin=longhaul"])
        .args(["-Zunstable-options", "--unit-graph"])
        .env("RUSTC_BOOTSTRAP", "1")
        .current_dir(crate::ROOT)
        .output()
        .expect("Cargo starts");
    assert!(output.status.success(), "{output:?}");

    let plan = String::from_utf8_lossy(&output.stdout);
    let mut units = plan.split(r#""pkg_id""#);
    let program = units
        .find(|unit| unit.contains(r#""kind":["bin"]"#))
        .expect("a program");
    assert!(program.contains(r#""symbols""#), "{program}");
}
