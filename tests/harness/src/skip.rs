//! Reports of skipped checks, which `tests/run` collects.

use std::fmt::Display;
use std::io::Write;

/// Start of every line that reports a skip.
const PREFIX: &str = "SKIP: ";

/// Reports that the calling test skips some or all of its checks.
pub fn skip(reason: impl Display) {
    let reason = reason.to_string().trim().replace('\n', "; ");
    report(&format!("{}: {reason}", crate::test_name()));
}

/// Returns `true` if the test runs as root, and reports a skip if it does not.
#[must_use]
pub fn root_or_skip() -> bool {
    let is_root = crate::is_root();
    if !is_root {
        // `tests/run` recognises this reason.
        skip("needs root");
    }
    is_root
}

/// Prints the skip reports found in the captured `output` of a child process.
pub(crate) fn forward(output: &str) {
    for line in output.lines().filter_map(|line| line.strip_prefix(PREFIX)) {
        report(line);
    }
}

fn report(line: &str) {
    // Write directly, because the test runner discards `eprintln!` output of passing tests. A
    // single write keeps the line from interleaving with the output of other threads.
    let line = format!("\n{PREFIX}{line}\n");
    std::io::stderr()
        .write_all(line.as_bytes())
        .expect("standard error is writable");
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use crate::namespaces;

    /// Re-executes itself twice: under a test runner that captures output, and from there through
    /// `rerun_under`.
    #[test]
    fn skip_survives_capture_and_rerun() {
        const TEST: &str = "skip::tests::skip_survives_capture_and_rerun";
        const CAPTURED: &str = "LONGHAUL_TEST_CAPTURED";
        if namespaces::is_inside() {
            super::skip("first line\nsecond line");
        } else if std::env::var_os(CAPTURED).is_some() {
            namespaces::rerun_under(&mut Command::new("env"), TEST, "1");
        } else {
            let output = Command::new(std::env::current_exe().expect("a path"))
                .args(["--exact", TEST])
                .env(CAPTURED, "1")
                .output()
                .expect("the test starts");
            assert!(output.status.success(), "{output:?}");
            assert_eq!(
                String::from_utf8_lossy(&output.stderr).trim(),
                format!("SKIP: {TEST}: first line; second line")
            );
        }
    }
}
