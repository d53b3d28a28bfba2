//! Compares the `console` blocks of the manual with real output, by means of
//! `tests/scripts/console`.

use std::io::Write;
use std::process::{Command, Output, Stdio};

use crate::programs;

/// The path of `tests/scripts/console`, for tests that are shell scripts.
pub const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/console");

/// Runs `tests/scripts/console` with these arguments and this standard input.
pub fn console(arguments: &[&str], input: &str) -> Output {
    let mut child = Command::new(programs::require("/usr/bin/python3"))
        .arg(SCRIPT)
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("Python starts");
    let mut stdin = child.stdin.take().expect("a pipe");
    // If the script exits early, its output has the reason.
    let _ = stdin.write_all(input.as_bytes());
    drop(stdin);
    child.wait_with_output().expect("the script ends")
}

/// Asserts that `tests/scripts/console` finds no fault.
#[track_caller]
pub fn assert_passes(arguments: &[&str], input: &str) {
    let output = console(arguments, input);
    // Write directly, because the test runner discards the printed output of passing tests.
    std::io::stderr()
        .write_all(&output.stdout)
        .expect("standard error is writable");
    let faults = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{faults}");
}

/// Asserts that `page` shows `printed` as the output of a command. `command` is the start of a
/// command in a block that is marked `checked in`, or the line number of any command.
#[track_caller]
pub fn assert_shown(page: &str, command: &str, printed: &str) {
    assert_passes(&["compare", page, command], printed);
}
