//! Other names for commands, which clap's aliases cannot express as they cross levels.

use std::ffi::OsString;

/// Words that can mean only one command, with that command.
const ALIASES: [(&[&str], &[&str]); 8] = [
    (&["down"], &["lab", "down"]),
    (&["exec"], &["lab", "exec"]),
    (&["lab", "verify"], &["verify", "--running-lab"]),
    (&["plan", "run"], &["run"]),
    (&["policy", "list"], &["policies"]),
    (&["policy", "ls"], &["policies"]),
    (&["up"], &["lab", "up"]),
    (&["version"], &["--version"]),
];

/// Top-level commands that use a lab by default, and so may also follow `lab`.
const LAB_COMMANDS: [&str; 10] = [
    "apply",
    "clear",
    "heal",
    "measure",
    "partition",
    "reject",
    "replay",
    "set",
    "status",
    "watch",
];

/// Replaces an alias in the arguments of a process by its command.
pub(super) fn resolve(mut arguments: Vec<OsString>) -> Vec<OsString> {
    // The options that may precede a command take no values.
    let Some(start) =
        (1..arguments.len()).find(|index| !arguments[*index].as_encoded_bytes().starts_with(b"-"))
    else {
        return arguments;
    };
    let words: Vec<&str> = arguments[start..]
        .iter()
        .map_while(|word| word.to_str())
        .collect();

    if matches!(words[..], ["lab", command, ..] if LAB_COMMANDS.contains(&command)) {
        arguments.remove(start);
    } else if let Some((alias, command)) =
        ALIASES.iter().find(|(alias, _)| words.starts_with(alias))
    {
        arguments.splice(
            start..start + alias.len(),
            command.iter().map(OsString::from),
        );
    }
    arguments
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arguments(line: &str) -> Vec<OsString> {
        format!("longhaul {line}")
            .split(' ')
            .map(OsString::from)
            .collect()
    }

    #[test]
    fn replaces_only_the_name_of_the_command() {
        for (typed, meant) in [
            ("lab status --json", "status --json"),
            ("-q up net.csv", "-q lab up net.csv"),
            ("lab verify net.csv", "verify --running-lab net.csv"),
            ("plan run up", "run up"),
            ("lab exec n1 lab status", "lab exec n1 lab status"),
            ("wrap version", "wrap version"),
            ("-h", "-h"),
        ] {
            assert_eq!(resolve(arguments(typed)), arguments(meant));
        }
    }
}
