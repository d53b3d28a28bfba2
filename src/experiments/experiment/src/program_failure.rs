//! [`ProgramFailure`]: the failure of a user's program in a trial. Performs no I/O.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum FailureKind {
    /// The system under test has failed a check or a load, or has crashed. The trial never runs
    /// again, as a race may not recur.
    Violation,
    /// A check has shown neither that the system is right nor that it is wrong.
    Undecided,
    /// The trial could not test the system, and may be tried again.
    Setup,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    pub kind: FailureKind,
    /// The line that all failures with the same cause share. It names no node.
    pub reason: String,
    /// The full message, possibly on several lines.
    pub message: String,
}

impl Failure {
    pub fn new(kind: FailureKind, reason: impl Into<String>, message: impl Into<String>) -> Self {
        Self {
            kind,
            reason: reason.into(),
            message: message.into(),
        }
    }

    /// Creates a failure of the set-up, whose reason is the first line of its message.
    pub fn setup(message: String) -> Self {
        let reason = generalized(message.lines().next().unwrap_or_default());
        Self::new(FailureKind::Setup, reason, message)
    }

    pub fn is_violation(&self) -> bool {
        self.kind == FailureKind::Violation
    }

    pub fn is_undecided(&self) -> bool {
        self.kind == FailureKind::Undecided
    }

    /// Adds another failure of the same trial. Either one can make it a violation.
    #[must_use]
    pub fn and(mut self, other: &Self) -> Self {
        if other.is_violation() {
            self.kind = FailureKind::Violation;
        }
        self.message.extend(["\n  also, ", &other.message]);
        self
    }
}

/// The failure of a user's program, which ends only its own trial.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{}", .failure.message)]
pub struct ProgramFailure {
    pub failure: Failure,
    /// The messages exchanged with the program so far, if they were recorded.
    pub conversation: Vec<u8>,
    /// The tail of the program's standard error.
    pub errors: String,
}

impl ProgramFailure {
    /// Creates a failure without a transcript, for programs that write logs instead.
    pub fn new(failure: Failure) -> Self {
        Self {
            failure,
            conversation: Vec::new(),
            errors: String::new(),
        }
    }
}

/// Removes from a line of output what varies between trials: numbers, lists and temporary folders.
pub fn generalized(line: &str) -> String {
    without_numbers(&without_lists(&without_folder(line)))
}

/// Replaces the content of brackets with `N` if it has numbers. A long list may lack its end.
fn without_lists(text: &str) -> String {
    let parts = text
        .split_inclusive([']', '}'])
        .map(|part| match part.split_once(['[', '{']) {
            Some((before, list))
                if list.contains(|c: char| c.is_ascii_digit()) && !list.contains(':') =>
            {
                format!("{before}[N]")
            }
            _ => part.to_owned(),
        });
    parts.collect()
}

/// Removes the random part from the paths of a trial's folders, such as `{scratch}`.
fn without_folder(text: &str) -> String {
    const PREFIX: &str = "/lhrun";
    let mut parts = text.split(PREFIX);
    let mut result = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        result.extend([PREFIX, part.trim_start_matches(char::is_alphanumeric)]);
    }
    result
}

/// Replaces each number, and each list of numbers, with `N`.
fn without_numbers(text: &str) -> String {
    let mut result = String::new();
    let mut rest = text;
    while let Some(start) = rest.find(|c: char| c.is_ascii_digit()) {
        result.extend([&rest[..start], "N"]);
        rest = &rest[start..];
        let run = rest
            .find(|c: char| !c.is_ascii_digit() && !"., ".contains(c))
            .unwrap_or(rest.len());
        rest = &rest[rest[..run].trim_end_matches(['.', ',', ' ']).len()..];
    }
    result + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generalized_output_keeps_only_its_words() {
        for (line, expected) in [
            ("lost 15 of 25 writes: [3, 4]", "lost N of N writes: [N]"),
            ("lost ['a-1', 'b-2'] in 0.5 s", "lost [N] in N s"),
            ("no /tmp/lhrunpeQ7nB/out/n2", "no /tmp/lhrun/out/nN"),
        ] {
            assert_eq!(generalized(line), expected);
        }
    }

    #[test]
    fn violation_outweighs_other_failures() {
        let violation = Failure::new(FailureKind::Violation, "crashed", "db crashed");
        let both = Failure::setup("no history".to_owned()).and(&violation);
        assert!(both.is_violation());
        assert_eq!(both.message, "no history\n  also, db crashed");
    }
}
