//! Describes a command for the log, without secrets. Its variables and input are never shown.

use std::borrow::Cow;
use std::path::Path;
use std::process::Command;

use crate::sanitize::short;
use crate::shell_quoting::quoted;

/// Programs whose arguments are shown. A user's replacement for one of them, such as `sshpass`, may
/// take a secret in any form.
const TOOLS: [&str; 18] = [
    "curl",
    "docker",
    "docker-compose",
    "getent",
    "iptables",
    "kubectl",
    "mkfs.ext4",
    "modprobe",
    "nerdctl",
    "pasta",
    "podman",
    "podman-compose",
    "sacct",
    "sbatch",
    "scancel",
    "scontrol",
    "squeue",
    "ssh",
];

/// Parts of the names of options and variables whose values are hidden.
const SENSITIVE: [&str; 10] = [
    "--export",
    "authorization",
    "credential",
    "localcommand",
    "passw",
    "proxycommand",
    "secret",
    "setenv",
    "token",
    "_key",
];

const HIDDEN: &str = "<hidden>";

/// Maximum number of characters of an argument, without and with details.
const MAX_ARGUMENT: [usize; 2] = [100, 2_000];

pub(super) fn without_arguments(command: &Command) -> String {
    let program = command.get_program().to_string_lossy();
    // A user may have written a whole command line or an assignment in place of the program.
    let name = program.split([' ', '=']).next().unwrap_or_default();
    match command.get_args().len() {
        0 => name.to_owned(),
        _ => format!("{name} {HIDDEN}"),
    }
}

pub(super) fn redacted(command: &Command, is_detailed: bool) -> String {
    let program = Path::new(command.get_program());
    let name = program.file_name().unwrap_or_default().to_string_lossy();
    let mut arguments = command
        .get_args()
        .map(|argument| argument.to_string_lossy());
    if program == Path::new("/proc/self/exe") || name.starts_with("longhaul") {
        // Later arguments carry users' commands.
        return format!("longhaul {}", arguments.next().unwrap_or_default());
    }
    if !TOOLS.contains(&&*name) {
        return without_arguments(command);
    }
    let mut arguments = join_quoted(arguments).into_iter();
    let mut words = vec![program.display().to_string()];
    while let Some(argument) = arguments.next() {
        let is_bare_option = argument.starts_with("--") && !argument.contains('=');
        if name == "ssh" && argument == "-o" && !is_detailed {
            // All connections have the same long list.
            arguments.next();
        } else if is_bare_option && sensitive_end(&argument).is_some() {
            words.push(argument);
            words.extend(arguments.next().map(|_| HIDDEN.to_owned()));
        } else {
            words.push(quoted(&short(
                &redact(&argument),
                MAX_ARGUMENT[usize::from(is_detailed)],
            )));
        }
    }
    words.join(" ")
}

/// Joins the arguments from an opening quote to the closing one. Splitting a variable at every
/// space separates a quoted secret from the name of its option.
fn join_quoted<'a>(arguments: impl Iterator<Item = Cow<'a, str>>) -> Vec<String> {
    let mut joined: Vec<String> = Vec::new();
    for argument in arguments {
        match joined.last_mut() {
            Some(last)
                if ['\'', '"']
                    .iter()
                    .any(|quote| last.matches(*quote).count() % 2 == 1) =>
            {
                last.push(' ');
                last.push_str(&argument);
            }
            _ => joined.push(argument.into_owned()),
        }
    }
    joined
}

/// Returns the position after the first sensitive word.
fn sensitive_end(text: &str) -> Option<usize> {
    let text = text.to_ascii_lowercase();
    SENSITIVE
        .iter()
        .filter_map(|word| Some(text.find(word)? + word.len()))
        .min()
}

/// Hides the user and the query of a URL, and everything after a sensitive word.
fn redact(argument: &str) -> String {
    let mut text = argument.to_owned();
    if let Some(start) = text.find("://").map(|scheme_end| scheme_end + "://".len()) {
        if let Some(length) = text[start..].rfind('@') {
            text.replace_range(start..start + length, HIDDEN);
        }
        if let Some(length) = text[start..].find('?') {
            text.replace_range(start + length + 1.., HIDDEN);
        }
    }
    if let Some(end) = sensitive_end(&text).filter(|end| *end < text.len()) {
        text.replace_range(end.., HIDDEN);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe(line: &str, is_detailed: bool) -> String {
        let words: Vec<&str> = line.split('|').collect();
        redacted(
            Command::new(words[0]).args(&words[1..]).env("A", "hunter2"),
            is_detailed,
        )
    }

    #[test]
    fn shows_the_arguments_of_tools() {
        assert_eq!(
            describe("kubectl|get|pods|-o|json", false),
            "kubectl get pods -o json"
        );
        assert_eq!(
            describe("ssh|-o|Port=2|--|web1|true", false),
            "ssh -- web1 true"
        );
        assert!(describe("ssh|-o|Port=2|--|web1|true", true).contains("Port=2"));
    }

    #[test]
    fn hides_secrets() {
        for line in [
            "kubectl|--token|hunter2|get",
            "kubectl|--password=hunter2",
            "kubectl|--server=https://ada:a@hunter2@host/",
            "curl|https://host/?k=hunter2",
            "curl|-H|Authorization: Bearer hunter2",
            "ssh|-o|ProxyCommand=sshpass -p hunter2 ssh jump",
            "ssh|-o|'ProxyCommand=sshpass|-p|hunter2'|web1",
            "ssh|-oSetEnv=A=hunter2",
            "sbatch|--export=A=hunter2",
            "sshpass|-p|hunter2|ssh",
            "mysql -phunter2",
            "/proc/self/exe|run-tree|mysql|-phunter2",
        ] {
            let shown = describe(line, true) + &describe(line, false);
            assert!(!shown.contains("hunter2"), "{shown}");
        }
    }
}
