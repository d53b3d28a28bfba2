//! Derives the kind and the reason of a failure, for which runs up to 0.8.0 have only a message.

use std::path::Path;

use crate::program_failure::{Failure, FailureKind, generalized};
use crate::run::error::DirectoryError;
use crate::run::file_operations::{read, read_json};
use crate::run::layout::{FAILURE_MESSAGE, FAILURE_RECORD};

/// Reads the failure in the folder of a failed trial.
pub(in crate::run) fn failure(folder: &Path) -> Result<Failure, DirectoryError> {
    let record = folder.join(FAILURE_RECORD);
    if record.exists() {
        return read_json(&record);
    }
    let message = read(&folder.join(FAILURE_MESSAGE))?;
    let kind = if is_violation(&message) {
        FailureKind::Violation
    } else if is_undecided(&message) {
        FailureKind::Undecided
    } else {
        FailureKind::Setup
    };
    Ok(Failure::new(kind, reason(&message), message.trim_end()))
}

/// Returns `true` for the message of a trial that has not passed, but is no failure of the system.
fn is_undecided(message: &str) -> bool {
    message.split_once(": ").is_some_and(|(subject, _)| {
        subject.starts_with("check ") && subject.ends_with("is undecided")
    })
}

/// Parts of the messages of built-in checks that had nothing to judge.
const MISSING_EVIDENCE: [&str; 3] = [
    "the history is empty",
    "there is nothing to check",
    "no read follows",
];

/// Returns `true` for a failure of the system under test: a check or a load has failed, or a server
/// has crashed. Other failures are those of the set-up, and may be tried again.
fn is_violation(message: &str) -> bool {
    message.split("\n  also, ").any(|part| {
        let line = part.lines().next().unwrap_or_default();
        let (subject, detail) = line.split_once(": ").unwrap_or((line, ""));
        if subject.starts_with("check ") && subject.ends_with(" failed") {
            return !MISSING_EVIDENCE.iter().any(|words| detail.contains(words));
        }
        let is_judge = ["check-", "load-"].iter().any(|prefix| {
            subject
                .strip_prefix(*prefix)
                .is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
        });
        subject.contains(" has ended by itself ")
            || (is_judge && subject.contains(" has ended with "))
    })
}

/// Reduces the message of a failure to what the failures with the same cause have in common: all
/// words of its program, but no nodes, numbers, lists or advice.
fn reason(message: &str) -> String {
    let mut line = message.lines().next().unwrap_or_default();
    if !line.contains(" has ended with ") {
        line = line.split("; ").next().unwrap_or_default();
    }
    line = line.split("; its log is ").next().unwrap_or_default();
    // The last words of a server name the cause, unless a signal has surprised it.
    let has_last_words = line.contains(" has ended by itself ")
        && (!line.contains("(SIG") || line.contains("(SIGABRT"));
    let last_words = message
        .split_once("; its last output: ")
        .filter(|_| has_last_words)
        .and_then(|(_, words)| words.lines().next());
    match line
        .split_once(": ")
        .or(last_words.map(|words| (line, words)))
    {
        Some((subject, detail)) => format!("{}: {}", without_nodes(subject), generalized(detail)),
        None => without_nodes(line),
    }
}

fn without_nodes(text: &str) -> String {
    let mut words = text.split(' ');
    let mut kept = Vec::new();
    while let Some(word) = words.next() {
        if word == "on" && !kept.is_empty() {
            words.next();
        } else {
            kept.push(word);
        }
    }
    kept.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_of_the_setup_are_no_violations() {
        for (message, expected) in [
            ("load-1 on a has ended with exit code 1: lost", true),
            (
                "db on b has ended by itself with exit code 1\n  at 1 s",
                true,
            ),
            (
                "check x failed: the history is empty\n  also, check-1 on a has ended with 1",
                true,
            ),
            ("load-balancer on a has ended with exit code 1", false),
            ("web is not ready on n1 within 60s", false),
        ] {
            assert_eq!(is_violation(message), expected, "{message}");
        }
    }

    #[test]
    fn reason_keeps_the_cause_and_drops_what_varies() {
        for (message, expected) in [
            (
                "load-1 on n2 has ended with exit code 1: lost 15 of 25 writes: [3, 4]",
                "load-1 has ended with exit code 1: lost N of N writes: [N]",
            ),
            (
                "load-1 on a has ended with exit code 1: AssertionError: lost ['a-1', 'b-2']; late",
                "load-1 has ended with exit code 1: AssertionError: lost [N]; late",
            ),
            (
                "db on b has ended by itself with exit code 1\n  at 1.7 s; its last output: bad term 4",
                "db has ended by itself with exit code 1: bad term N",
            ),
            (
                "load-1 on a has ended with exit code 1: lost [3, 4, 17] in 0.5 s",
                "load-1 has ended with exit code 1: lost [N] in N s",
            ),
            (
                "etcd on b has ended by itself with exit code 139 (SIGSEGV)\n  at 1.7 s",
                "etcd has ended by itself with exit code 139 (SIGSEGV)",
            ),
            (
                "check-1 on a has ended with exit code 1: no /tmp/lhrunpeQ7nB/allResults/n2",
                "check-1 has ended with exit code 1: no /tmp/lhrun/allResults/nN",
            ),
            (
                "web is not ready on n1 within 60s; its log is run/failed/p0-t0-r3-s0",
                "web is not ready within 60s",
            ),
        ] {
            assert_eq!(reason(message), expected);
        }
    }
}
