//! Tips for any usage error, taken from the options and examples of the command concerned.

use std::cmp::Reverse;
use std::error::Error as _;
use std::net::AddrParseError;
use std::num::{ParseFloatError, ParseIntError};

use clap::Command;
use clap::error::{ContextKind, ContextValue, ErrorKind};

use longhaul_core::topology::lookup;

const MAX_EXAMPLES: usize = 2;

/// Other names for options, with ours. The first one that the command has applies.
const SYNONYMS: &[(&[&str], &[&str])] = &[
    (&["--duration", "--time", "--timeout"], &["for"]),
    (&["--docker", "--podman"], &["containers", "compose"]),
    (&["--k8s", "--kubernetes", "--cluster"], &["kube"]),
    (&["--ssh", "--inventory"], &["hosts"]),
    (&["--loop"], &["repeat"]),
    (&["--count", "--samples", "-c"], &["probes"]),
    (&["--runs", "--repeat", "--trials"], &["repetitions"]),
    (&["--background", "--daemon", "-d"], &["detach"]),
    (&["--bidirectional", "--symmetric"], &["both"]),
    (&["--port"], &["listen"]),
    (
        &["--save", "--out", "--output", "-o", "-w"],
        &["output", "csv"],
    ),
    (&["--format"], &["to", "json"]),
    (&["--within"], &["time-limit", "slo", "local-delay"]),
    (&["--delays", "-d"], &["matrix"]),
    (&["--from", "-f"], &["current", "client"]),
    (&["--nodes"], &["capacities"]),
    (&["--rate"], &["request-rate"]),
    (&["--interval"], &["every"]),
    (&["--source"], &["metrics"]),
    (&["--regions"], &["region-file"]),
    (&["--on"], &["engine"]),
    (&["--patience"], &["timeout"]),
];

/// A command line, with the innermost command that it names.
pub(super) struct Invocation<'a> {
    command: &'a Command,
    /// The command as it is typed, such as `longhaul lab up`.
    name: String,
    words: &'a [&'a str],
}

impl<'a> Invocation<'a> {
    pub(super) fn new(mut command: &'a Command, words: &'a [&'a str]) -> Self {
        let mut name = "longhaul".to_owned();
        for word in words {
            let Some(inner) = command.find_subcommand(word) else {
                break;
            };
            command = inner;
            name = format!("{name} {}", inner.get_name());
        }
        Self {
            command,
            name,
            words,
        }
    }

    /// Removes the far-fetched suggestions from `error`, and returns the tips to show instead.
    pub(super) fn tips(&self, error: &mut clap::Error) -> Vec<String> {
        let argument = context(error, ContextKind::InvalidArg);
        match error.kind() {
            ErrorKind::InvalidSubcommand => {
                let word = context(error, ContextKind::InvalidSubcommand);
                if keep_similar(error, ContextKind::SuggestedSubcommand, &word) {
                    return Vec::new();
                }
                self.subcommands()
            }
            ErrorKind::UnknownArgument if argument.starts_with('-') => {
                self.for_unknown_option(error, &argument)
            }
            ErrorKind::UnknownArgument | ErrorKind::MissingRequiredArgument => {
                self.examples(&argument)
            }
            ErrorKind::ArgumentConflict => vec!["remove one of them".to_owned()],
            ErrorKind::InvalidValue => {
                let value = context(error, ContextKind::InvalidValue);
                keep_similar(error, ContextKind::SuggestedValue, &value);
                let option = argument.split(' ').next().unwrap_or_default();
                let description = self.describe(option.trim_start_matches('-'));
                Vec::from_iter(description.filter(|_| value.is_empty()))
            }
            ErrorKind::ValueValidation => Vec::from_iter(value_form(error)),
            _ => Vec::new(),
        }
    }

    fn for_unknown_option(&self, error: &mut clap::Error, option: &str) -> Vec<String> {
        let synonym = SYNONYMS
            .iter()
            .filter(|(others, _)| others.contains(&option))
            .flat_map(|(_, own)| *own)
            .find_map(|own| self.describe(own));
        // After a suggestion, the usage line shows the suggested option.
        if error.get(ContextKind::SuggestedArg).is_some() {
            error.remove(ContextKind::Usage);
        }
        if let Some(synonym) = synonym {
            error.remove(ContextKind::SuggestedArg);
            return vec![synonym];
        }
        if keep_similar(error, ContextKind::SuggestedArg, option) {
            return Vec::new();
        }
        if self.command.has_subcommands() {
            let mut tips = vec!["name the command first, and then its options".to_owned()];
            tips.extend(self.subcommands());
            return tips;
        }
        let common: Vec<String> = self
            .command
            .get_arguments()
            .filter(|arg| !arg.is_hide_set() && !super::is_rare(self.command.get_name(), arg))
            .filter_map(|arg| Some(format!("--{}", arg.get_long()?)))
            .collect();
        let mut tips = self.examples("");
        if !common.is_empty() {
            tips.insert(0, format!("the usual options are {}", common.join(", ")));
        }
        tips
    }

    /// Recommends the option `--long` with its help, if the command has it.
    fn describe(&self, long: &str) -> Option<String> {
        let mut options = self.command.get_arguments();
        let option = options.find(|arg| arg.get_long() == Some(long) && !arg.is_hide_set())?;
        Some(format!("use --{long}: {}", option.get_help()?))
    }

    fn subcommands(&self) -> Vec<String> {
        if self.name == "longhaul" {
            return vec!["`longhaul --help` lists all commands".to_owned()];
        }
        let names: Vec<&str> = self
            .command
            .get_subcommands()
            .filter(|command| !command.is_hide_set())
            .map(Command::get_name)
            .collect();
        let mut tips = vec![format!(
            "after `{}`, write one of {}",
            self.name,
            names.join(", ")
        )];
        tips.extend(self.examples(""));
        tips
    }

    /// Returns the examples of the help that have most of the options that are typed or `missing`.
    fn examples(&self, missing: &str) -> Vec<String> {
        let notes = self.command.get_after_help().map(ToString::to_string);
        let mut examples: Vec<&str> = notes
            .iter()
            .flat_map(|notes| notes.lines())
            .filter(|line| line.starts_with(' ') && line.contains(&self.name))
            .filter_map(|line| line.split(" #").next())
            .collect();
        examples.sort_by_key(|example| {
            let options = example.split(' ').filter(|word| word.starts_with("--"));
            let shared = options.filter(|word| self.words.contains(word) || missing.contains(word));
            Reverse(shared.count())
        });
        examples
            .iter()
            .take(MAX_EXAMPLES)
            .map(|example| format!("for example: {}", example.trim()))
            .collect()
    }
}

fn context(error: &clap::Error, kind: ContextKind) -> String {
    error.get(kind).map_or_default(ToString::to_string)
}

/// Keeps the suggestions that `typed` misspells, shortens or extends, and returns `true` if there
/// are any. clap alone would offer options that only look alike.
fn keep_similar(error: &mut clap::Error, kind: ContextKind, typed: &str) -> bool {
    let mut names = match error.remove(kind) {
        Some(ContextValue::String(name)) => vec![name],
        Some(ContextValue::Strings(names)) => names,
        _ => return false,
    };
    let typed = typed.trim_start_matches('-');
    names.retain(|name| {
        let name = name.trim_start_matches('-');
        name.contains(typed) || typed.starts_with(name) || lookup::suggest(typed, [name]).is_some()
    });
    if names.is_empty() {
        return false;
    }
    error.insert(kind, ContextValue::Strings(names));
    true
}

/// Describes a valid value if the message comes from clap or from the standard library.
fn value_form(error: &clap::Error) -> Option<String> {
    let source = error.source()?;
    let form = if source.is::<ParseIntError>() {
        "a whole number without a unit, such as 10"
    } else if source.is::<ParseFloatError>() {
        "a number without a unit, such as 1.5"
    } else if source.is::<AddrParseError>() && source.to_string().contains("socket") {
        "an IP address and a port, such as 127.0.0.1:8080"
    } else {
        let message = source.to_string();
        let (min, max) = message.split_once(" is not in ")?.1.split_once("..")?;
        return Some(match max.strip_prefix('=') {
            Some(max) => format!("write a number from {min} to {max}"),
            None => format!("the smallest value is {min}"),
        });
    };
    Some(format!("write {form}"))
}
