//! Runs the program under test.

use std::path::Path;
use std::process::{Command, Output};

/// Runs `longhaul` with `args` in `folder`.
pub(crate) fn longhaul(folder: &Path, args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_longhaul"))
        .envs(longhaul_harness::ENVIRONMENT)
        .args(args)
        .current_dir(folder)
        .output()
        .unwrap()
}

/// Runs a command line, checks its exit code, and returns what it printed.
#[track_caller]
pub(crate) fn expect_exit(folder: &Path, line: &str, code: i32) -> String {
    let output = longhaul(folder, &line.split(' ').collect::<Vec<_>>());
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {printed}");
    printed
}
