//! Tests how `tests/run` counts skips and resumes, with small steps in a repository of their own.
#![allow(clippy::unwrap_used)]

use std::fs;
use std::process::Command;

use tempfile::TempDir;

use crate::programs;

const RUNNER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/runner.sh");

/// Runs these steps and the summary. Returns `true` if they pass, and the output.
fn run(folder: &TempDir, steps: &str) -> (bool, String) {
    let output = Command::new("bash")
        .arg("-c")
        .arg(format!("set -uo pipefail\n. \"$0\"\n{steps}\nsummarise"))
        .arg(RUNNER)
        .current_dir(folder)
        .env_clear()
        .env("PATH", programs::search_path())
        .output()
        .unwrap();
    (
        output.status.success(),
        String::from_utf8(output.stdout).unwrap(),
    )
}

#[test]
fn skips_are_grouped_and_fail_only_in_ci() {
    let folder = tempfile::tempdir().unwrap();
    for (reason, passes_in_ci) in [
        ("needs root", true),
        ("needs user namespaces (a: b)", false),
    ] {
        let log = format!(
            "SKIP: m::one: {reason}\nSKIP: m::two: {reason}\nSKIP: m::two: {reason}\n\
             test result: ok. 5 passed; 0 failed; 0 ignored\n"
        );
        fs::write(folder.path().join("log"), log).unwrap();

        let (passes, printed) = run(&folder, "tests suite cat log");
        assert!(passes, "{printed}");
        assert!(
            printed.contains(&format!("\nSKIPPED 2: {reason}\n")),
            "{printed}"
        );
        assert_eq!(printed.contains("to run these tests, "), !passes_in_ci);
        assert!(
            printed.ends_with("\n3 passed, 0 failed, 2 skipped\n"),
            "{printed}"
        );

        assert_eq!(run(&folder, "CI=1; tests suite cat log").0, passes_in_ci);
    }
}

#[test]
fn only_complete_passes_of_the_same_clean_commit_are_reused() {
    const COMMIT: &str = "git -c user.name=test -c user.email=test commit -q --allow-empty -m test";
    const STEPS: &str = r#"rm -f target/ran
enable_resuming
mark='printf "$0 " >> target/ran'
prepare setup sh -c "$mark" setup
step pass sh -c "$mark" pass
step fail sh -c "$mark; false" fail
step skip sh -c "$mark; echo SKIP: tool: missing" skip
tests empty sh -c "$mark" empty"#;
    if programs::find_or_skip("git").is_none() {
        return;
    }

    let folder = tempfile::tempdir().unwrap();
    let init = format!("git init -q; echo target > .gitignore; git add .; {COMMIT}");
    for (change, is_reused) in [
        (init.as_str(), false),
        ("", true),
        ("export PROPTEST_RNG_SEED=2", false),
        ("tier=other", false),
        ("touch new", false),
        ("", false),
        ("rm new", true),
        (COMMIT, false),
    ] {
        let (passes, printed) = run(&folder, &format!("{change}\n{STEPS}"));

        let ran = fs::read_to_string(folder.path().join("target/ran")).unwrap();
        let pass = if is_reused { "" } else { "pass " };
        assert_eq!(ran, format!("setup {pass}fail skip empty "), "{change}");
        assert_eq!(printed.contains("this commit: pass\n"), is_reused);
        assert!(
            !passes && printed.ends_with("\n2 passed, 2 failed, 1 skipped\n"),
            "{printed}"
        );
    }
}
