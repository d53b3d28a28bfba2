//! Runs the program under test.

use std::path::Path;
use std::process::{Command, Output};

fn command(folder: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_longhaul"));
    command
        .envs(longhaul_harness::ENVIRONMENT)
        .args(args)
        .current_dir(folder);
    command
}

/// Runs `longhaul` with `args` in `folder`.
pub(crate) fn longhaul(folder: &Path, args: &[&str]) -> Output {
    command(folder, args).output().unwrap()
}

/// Like [`longhaul`], but reports also get their PNG and PDF files.
pub(crate) fn with_all_pictures(folder: &Path, args: &[&str]) -> Output {
    let mut command = command(folder, args);
    command.env_remove(longhaul_harness::SVG_ONLY);
    command.output().unwrap()
}

/// Runs a command line, checks its exit code, and returns what it printed.
#[track_caller]
pub(crate) fn expect_exit(folder: &Path, line: &str, code: i32) -> String {
    let output = longhaul(folder, &line.split(' ').collect::<Vec<_>>());
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {printed}");
    printed
}
