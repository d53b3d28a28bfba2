//! Groups the failures of trials by their reason. Performs no I/O.

/// The words after a check's name if it has shown neither that the system is right nor wrong.
pub const UNDECIDED: &str = "is undecided";

/// Returns `true` for the message of a trial that has not passed, but is no failure of the system.
// Released text: `FailedTrial` and saved runs hold only the message of a failure.
pub fn is_undecided(message: &str) -> bool {
    message
        .split_once(": ")
        .is_some_and(|(subject, _)| subject.starts_with("check ") && subject.ends_with(UNDECIDED))
}

/// Parts of the messages of built-in checks that had nothing to judge.
const MISSING_EVIDENCE: [&str; 3] = [
    "the history is empty",
    "there is nothing to check",
    "no read follows",
];

/// Returns `true` for a failure of the system under test: a check or a load has failed, or a server
/// has crashed. Other failures are those of the set-up, and may be tried again.
// Released text: see `is_undecided`.
pub fn is_violation(message: &str) -> bool {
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
// Released text: see `is_undecided`.
pub fn reason(message: &str) -> String {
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
        Some((subject, detail)) => format!(
            "{}: {}",
            without_nodes(subject),
            without_numbers(&without_lists(&without_folder(detail)))
        ),
        None => without_nodes(line),
    }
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
