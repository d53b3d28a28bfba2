//! Helpers that introduce one mistake at a time into a valid document, and run `longhaul` on it.

use std::process::Command;

use longhaul_harness::messages::matches;

/// The exit code and standard error of a command.
pub(crate) type Outcome = (Option<i32>, String);

/// Runs `longhaul` in a folder with these files.
pub(crate) fn longhaul(command: &str, files: &[(&str, impl AsRef<[u8]>)]) -> Outcome {
    run(command, files).0
}

/// Like [`longhaul`], but also returns standard output.
pub(crate) fn run(command: &str, files: &[(&str, impl AsRef<[u8]>)]) -> (Outcome, String) {
    let folder = tempfile::tempdir().unwrap();
    for (name, content) in files {
        std::fs::write(folder.path().join(name), content).unwrap();
    }
    let mut longhaul = Command::new(env!("CARGO_BIN_EXE_longhaul"));
    let output = longhaul
        .args(command.split(' '))
        .current_dir(&folder)
        .output()
        .unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    ((output.status.code(), stderr), stdout)
}

/// Returns `true` if the exit code is 2, and there is exactly one line of error for each pattern.
fn has_errors((code, stderr): &Outcome, patterns: &[&str]) -> bool {
    *code == Some(2)
        && stderr.lines().count() == patterns.len()
        && stderr
            .lines()
            .zip(patterns)
            .all(|(line, pattern)| matches(line, &format!("error: {pattern}")))
}

/// Asserts that a command has rejected its input with these errors and no others.
#[track_caller]
pub(crate) fn assert_errors(outcome: &Outcome, patterns: &[&str]) {
    assert!(
        has_errors(outcome, patterns),
        "\nexpected {patterns:#?}\nfound {outcome:?}"
    );
}

/// Asserts that the document is accepted, and that it is rejected after introducing each mistake.
///
/// Each mistake consists of the text to replace in the document (possibly all of it), its
/// replacement, and the decisive parts of the message, separated by ` … `.
pub(crate) fn assert_refused(
    check: impl Fn(&str) -> Outcome,
    document: &str,
    mistakes: &[(&str, &str, &str)],
) {
    assert_eq!(check(document), (Some(0), String::new()), "{document}");
    let mut wrong = Vec::new();
    for (text, mistake, message) in mistakes {
        assert_eq!(
            document.matches(text).count(),
            1,
            "`{text}` has to be in the document once"
        );
        let answer = check(&document.replace(text, mistake));
        if !has_errors(&answer, &[message]) {
            wrong.push(format!(
                "`{text}` → `{mistake}`\n  expected {message}\n  found    {answer:?}"
            ));
        }
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}
