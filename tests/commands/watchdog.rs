//! Tests `tests/scripts/watchdog` with a real suite, as it relies on the order of Rust's test
//! runner.

use std::fs;
use std::process::Command;

const SUITE: &str = "#[test] fn last() {}\n#[test] fn first() {}\n#[test] fn hangs() { loop { std::thread::park(); } }";

#[test]
fn hung_test_is_ended_and_named() {
    let folder = tempfile::tempdir().expect("a folder");
    fs::write(folder.path().join("suite.rs"), SUITE).expect("written");
    let compiled = Command::new("rustc")
        .args(["--test", "suite.rs"])
        .current_dir(&folder)
        .status();
    assert!(compiled.expect("rustc starts").success());
    for (threads, expected) in [(1, "first hangs"), (2, "first last hangs")] {
        let output = Command::new(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/tests/scripts/watchdog"
        ))
        .args([
            "times",
            "--",
            "./suite",
            &format!("--test-threads={threads}"),
        ])
        .env("LONGHAUL_TEST_TIMEOUT", "3")
        .current_dir(&folder)
        .output()
        .expect("the watchdog starts");
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        let printed = String::from_utf8_lossy(&output.stdout);
        let hung: Vec<&str> = printed
            .lines()
            .filter(|line| line.starts_with("HUNG"))
            .collect();
        assert_eq!(hung, ["HUNG: hangs was ended after 3 s"], "{output:?}");
        let times = fs::read_to_string(folder.path().join("times")).expect("the durations");
        let names: Vec<&str> = times
            .lines()
            .filter_map(|line| line.split(' ').nth(1))
            .collect();
        assert_eq!(names.join(" "), expected);
    }
}
