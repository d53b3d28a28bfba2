//! Hints for commands and options that users know from other tools.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};

const START_LAB: &str = "to start a lab, use `longhaul lab up`";
const STOP_LAB: &str = "to stop a lab, use `longhaul lab down`";

/// Returns a hint for an unknown command, given the first argument and the unknown word.
fn command_hint(first: &str, word: &str) -> Option<&'static str> {
    if first != word && first != "lab" {
        return None;
    }
    Some(match word {
        "up" | "start" => START_LAB,
        "down" | "stop" => STOP_LAB,
        "exec" => "to run a program on a node, use `longhaul lab exec NODE -- COMMAND`",
        "init" => "`longhaul example DIR` writes starter files, and `longhaul plan new` a plan",
        "logs" => "`longhaul lab programs` shows where the output of a lab's programs is",
        "test" => "to run a test command with delays, use `longhaul ci`",
        "delay" | "latency" => {
            "to apply a delay matrix, use `longhaul apply`; to change one path, `longhaul set`"
        }
        "capture" | "tcpdump" => "to capture the packets of a node, use `longhaul lab capture`",
        "regions" | "profiles" => "`longhaul networks` lists the built-in regions and profiles",
        "ping" => "to probe every path, use `longhaul measure`",
        "list" | "ls" => "to list the running labs, use `longhaul lab list`",
        "check" => "to check a file, use `longhaul matrix check` or `longhaul plan check`",
        "reset" => "to remove all delays, use `longhaul clear`",
        "version" => "use `longhaul --version`",
        "apply" | "set" | "status" | "measure" | "clear" | "partition" => {
            "this is a top-level command; leave out `lab`"
        }
        _ => return None,
    })
}

/// Returns a hint for an unknown argument of `command`, the first one or two arguments.
fn argument_hint(command: &[&str], argument: &str) -> Option<&'static str> {
    Some(match (command, argument) {
        (["set" | "wrap", ..], "--latency") => {
            "use --delay, which takes a one-way delay such as 50ms, or --rtt"
        }
        (["set" | "wrap" | "apply" | "verify", ..] | ["lab", "up" | "run"], "--bandwidth") => {
            "use --rate, such as --rate 10mbit"
        }
        (["set" | "wrap" | "apply" | "verify", ..] | ["lab", "up" | "run"], "--packet-loss") => {
            "use --loss, such as --loss 1%"
        }
        (["set", ..], "--port" | "--service") => {
            "to impair one port, apply an impairment file with a rule such as `service: tcp:5432`, or use `longhaul reject`"
        }
        // There, clap suggests `--latency-unit`.
        (["matrix", ..], _) => return None,
        (_, "--latency" | "--delay" | "--rtt") => {
            "delays come from a matrix file; to change one path, use `longhaul set FROM TO --delay 50ms`, or to slow down one command, `longhaul wrap`"
        }
        (["ci" | "replay", ..], "--loss" | "--jitter" | "--rate")
        | (["apply" | "verify", ..] | ["lab", "up" | "run"], "--queue") => {
            "put it into an impairment file, or change a running testbed with `longhaul set`"
        }
        (["lab", "exec" | "run"], word) if !word.starts_with('-') => {
            "put `--` before the command to run"
        }
        (["heal", ..], "--all") => "without arguments, `longhaul heal` ends all partitions",
        (["lab", "up"], "-d") => "use --detach",
        (_, "--lab") => "to choose one of several running labs, use --name",
        _ => return None,
    })
}

/// Replaces clap's suggestions, which go by spelling, if the mistake is a known one.
pub(in crate::cli) fn with_hint(mut error: clap::Error, arguments: &[OsString]) -> clap::Error {
    let words: Vec<&str> = arguments
        .iter()
        .skip(1)
        .map_while(|word| word.to_str())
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
            argument_hint(command, &argument)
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
    }
    error
}
