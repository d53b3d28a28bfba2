//! Hints for commands and options that users know from other tools.

use std::ffi::OsString;
use std::path::Path;

use clap::error::{ContextKind, ContextValue, ErrorKind};

use super::usage_tips::Invocation;
use longhaul_core::units::Span;

const START_LAB: &str = "to start a lab, use `longhaul lab up`";
const OFFLINE: &str = "to go offline, use `longhaul partition --for 5s`, or from the start, \
                       `longhaul wrap --loss 100%`";
const STOP_LAB: &str = "to stop a lab, use `longhaul lab down`";

/// Returns a hint for an unknown command, given the first argument and the unknown word.
fn command_hint(first: &str, word: &str) -> Option<&'static str> {
    if first != word && first != "lab" {
        return None;
    }
    Some(match word {
        "start" if first == "lab" => {
            "to start a lab, use `longhaul lab up`; for a program that was stopped or killed, `longhaul lab restart`"
        }
        "start" | "create" => START_LAB,
        "stop" | "destroy" | "delete" | "rm" => STOP_LAB,
        "shell" | "ssh" | "enter" => {
            "to run a program on a node, use `longhaul lab exec NODE -- COMMAND`"
        }
        "init" => "`longhaul example DIR` writes starter files, and `longhaul plan new` a plan",
        "logs" => "`longhaul lab programs` shows where the output of a lab's programs is",
        "test" => "to run a test command with delays, use `longhaul ci`",
        "delay" | "latency" => {
            "to apply a delay matrix, use `longhaul apply`; to change one path, `longhaul set`"
        }
        "capture" | "tcpdump" => "to capture the packets of a node, use `longhaul lab capture`",
        "regions" | "profiles" => "`longhaul networks` lists the built-in regions and profiles",
        "offline" | "disconnect" => OFFLINE,
        "ping" => "to probe every path, use `longhaul measure`",
        "list" | "ls" => "to list the running labs, use `longhaul lab list`",
        "check" => "to check a file, use `longhaul matrix check` or `longhaul plan check`",
        "reset" => "to remove all delays, use `longhaul clear`",
        "tc" | "qdisc" | "netem" | "add" | "loss" | "jitter" => {
            "to impair a path, use `longhaul set FROM TO --delay 50ms`; for one command, `longhaul wrap`"
        }
        "kube" | "k8s" | "docker" | "compose" | "hosts" => {
            "choose the testbed with an option, as in `longhaul apply net.csv` with --hosts, --containers, --compose or --kube"
        }
        _ if word.contains('.') => {
            "name a command before the file, as in `longhaul lab up FILE` or `longhaul verify FILE`"
        }
        _ => return None,
    })
}

/// Returns a hint for an unknown argument of `command`, the first one or two arguments.
fn argument_hint(command: &[&str], argument: &str) -> Option<&'static str> {
    Some(match (command, argument) {
        (["set" | "wrap" | "apply" | "verify", ..] | ["lab", "up" | "run"], "--latency") => {
            "use --delay, which takes a one-way delay such as 50ms, or --rtt"
        }
        (["set" | "wrap" | "apply" | "verify", ..] | ["lab", "up" | "run"], "--bandwidth") => {
            "use --rate, such as --rate 10mbit"
        }
        (["set" | "wrap" | "apply" | "verify", ..] | ["lab", "up" | "run"], "--packet-loss") => {
            "use --loss, such as --loss 1%"
        }
        (["set" | "partition", ..], "--port" | "--service") => {
            "to impair one port, use --only 5432; to refuse its connections, `longhaul reject`"
        }
        (["wrap", ..], "--port" | "--host" | "--expose") => {
            "--only 5432 impairs one port or host, and --publish 5173 opens a server to the machine"
        }
        (["wrap" | "set", ..], "--offline") => OFFLINE,
        // There, clap suggests `--latency-unit`.
        (["matrix", ..], _) => return None,
        (_, "--latency" | "--delay" | "--rtt") => {
            "delays come from a matrix file; to change one path, use `longhaul set FROM TO --delay 50ms`, or to slow down one command, `longhaul wrap`"
        }
        (["ci" | "replay", ..], "--loss" | "--jitter" | "--rate")
        | (["apply" | "verify", ..] | ["lab", "up" | "run"], "--queue" | "--per-packet") => {
            "put it into an impairment file, or change a running testbed with `longhaul set`"
        }
        (["set" | "partition" | "heal", ..], "--from" | "--to" | "--src" | "--dst") => {
            "name the nodes without an option, as in `paris tokyo`"
        }
        (["lab", "forward"] | ["reject", ..], "--from") => {
            "use --client; if the pytest plugin ran this command, install the plugin of this release"
        }
        (["lab", "exec"], "-i" | "-t") => "leave it out; the command keeps this terminal",
        (_, "--debug") => "for a detailed log, use -vv or -vvv",
        (["measure", ..], "--every") => "to measure repeatedly, use `longhaul watch --every`",
        (_, "--lab") => "to choose one of several running labs, use --name",
        _ => return None,
    })
}

/// Returns a hint for `word`, a positional argument for which the command has no room.
fn surplus_hint(words: &[&str], word: &str) -> Option<&'static str> {
    let position = words.iter().rposition(|other| *other == word)?;
    Some(match (&words[..position], word) {
        (["lab", "run", ..] | ["ci", ..] | ["policy", "try", ..], _) if !words.contains(&"--") => {
            "put `--` before the command to run"
        }
        (["ci", ..], _) => {
            "name a lab's file with --lab, or give --matrix and --compose for a Compose project"
        }
        (["run", ..], _) if words.contains(&"--") => {
            "`run` takes a plan; to run a command, use `longhaul wrap` or `longhaul lab run`"
        }
        ([.., "--hosts" | "--containers", names], _)
            if !names.contains(',') && !Path::new(names).exists() =>
        {
            "separate the names with commas, as in web1,db1"
        }
        (["set", .., "--delay", _], _) if word.parse::<Span>().is_ok() => {
            "jitter has its own option, as in --delay 100ms --jitter 10ms"
        }
        (["set", ..], _) if word.contains('.') && Path::new(word).exists() => {
            "quote '*', which the shell replaces with file names; to apply a file, use `longhaul apply`"
        }
        (["set", ..], _) => {
            "name FROM and TO, and give each change as an option, as in `longhaul set paris oslo,tokyo --delay 100ms --loss 1%`"
        }
        (["partition", ..], _) if word.parse::<Span>().is_ok() => {
            "give the duration with --for, as in --for 10s"
        }
        (["partition" | "heal", ..], _) => {
            "a partition has two sides; join the nodes of a side with commas, as in `paris,oslo tokyo`"
        }
        (["lab", "capture", ..], _) => {
            "a capture takes one node and no filter; filter later, as in `tcpdump -r FILE port 80`"
        }
        (["clear"], _) => {
            "to undo the changes to one path, use `longhaul set FROM TO --clear`; to choose a lab, --name"
        }
        (["measure"], _) if word.contains('.') => {
            "`measure` probes a running testbed; to emulate and measure a file, use `longhaul verify FILE`"
        }
        (["measure" | "watch"], _) => {
            "to probe a router or a server, use --targets; choose a lab with --name, or hosts with --hosts"
        }
        (["status"], _) => {
            "leave it out, as the command covers all nodes; choose a lab with --name, or hosts with --hosts"
        }
        _ => return None,
    })
}

/// Replaces clap's suggestions, which go by spelling, with the hint for a known mistake, or else
/// with tips from the command's help.
pub(in crate::cli) fn with_hint(mut error: clap::Error, arguments: &[OsString]) -> clap::Error {
    let words: Vec<&str> = arguments
        .iter()
        .skip(1)
        .map_while(|word| word.to_str())
        .skip_while(|word| ["-v", "-vv", "-vvv", "--verbose", "-q", "--quiet"].contains(word))
        .collect();
    let command = &words[..words.len().min(2)];
    let subject = error
        .get(ContextKind::InvalidSubcommand)
        .or_else(|| error.get(ContextKind::InvalidArg))
        .cloned();
    let hint = match (error.kind(), subject, command) {
        (ErrorKind::InvalidSubcommand, Some(ContextValue::String(word)), [first, ..]) => {
            command_hint(first, &word)
        }
        (ErrorKind::UnknownArgument, Some(ContextValue::String(argument)), _) => {
            if argument.starts_with('-') {
                argument_hint(command, &argument)
            } else {
                surplus_hint(&words, &argument)
            }
        }
        (ErrorKind::MissingRequiredArgument, Some(ContextValue::Strings(missing)), ["set", ..]) => {
            // clap lists the whole group of options that change something.
            let missing = missing.into_iter().map(|name| {
                if name.contains("--delay ") {
                    "a change, such as --delay 50ms, --loss 1% or --clear".to_owned()
                } else {
                    name
                }
            });
            error.insert(
                ContextKind::InvalidArg,
                ContextValue::Strings(missing.collect()),
            );
            error.remove(ContextKind::Usage);
            None
        }
        (_, _, ["place", ..]) if words.contains(&"-n") && !words.contains(&"--kube") => {
            Some("-n names a namespace, for --kube; name a file of nodes with --capacities")
        }
        (ErrorKind::MissingRequiredArgument, _, ["lab", "stop"]) => Some(STOP_LAB),
        (ErrorKind::MissingRequiredArgument, _, ["apply", "--loss" | "--jitter" | "--rate"]) => {
            Some(
                "to change all paths of a running testbed, use `longhaul set '*' '*'` with this option",
            )
        }
        _ => None,
    };
    if let Some(hint) = hint {
        error.remove(ContextKind::SuggestedSubcommand);
        // After a suggestion, the usage line shows the suggested option.
        if error.remove(ContextKind::SuggestedArg).is_some() {
            error.remove(ContextKind::Usage);
        }
        error.insert(
            ContextKind::Suggested,
            ContextValue::StyledStrs(vec![hint.into()]),
        );
    } else if error.use_stderr() {
        // clap's own tip is to pass an unknown option as a value, which is rarely the intent.
        error.remove(ContextKind::Suggested);
        let tips = Invocation::new(&super::command(), &words).tips(&mut error);
        if !tips.is_empty() {
            let tips = tips.into_iter().map(Into::into).collect();
            error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tips));
        }
    }
    error
}
