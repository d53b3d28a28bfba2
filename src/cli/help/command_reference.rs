//! Generates the command reference of the manual, and checks that the page is up to date.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;

use clap::{Arg, Command};

use super::{GROUPS, lay_out};

const PAGE: &str = "docs/reference/commands.md";

/// Environment variable that makes the test write the page.
const UPDATE: &str = "LONGHAUL_UPDATE_DOCS";

const INTRODUCTION: &str = "\
# Commands

This page is generated from the help, and describes each option once. `longhaul COMMAND --help` adds
details and exit codes. [Conventions](conventions.md) lists the environment variables.
Every command takes [`-q`/`--quiet` and `-v`/`--verbose`](conventions.md#output).
";

/// The section for shared options that have no heading in the help.
const GENERAL: &str = "General";

/// An option or a positional argument.
struct Entry {
    name: String,
    heading: String,
    /// The item of a Markdown list.
    line: String,
}

impl Entry {
    fn new(arg: &Arg) -> Self {
        let syntax = arg.to_string();
        let short = arg
            .get_short()
            .map_or_default(|short| format!("`-{short}`/"));
        let mut help = arg.get_help().map_or_default(ToString::to_string);
        if arg.get_action().takes_values() {
            let values: Vec<_> = arg
                .get_possible_values()
                .iter()
                .filter(|value| !value.is_hide_set() && !arg.is_hide_possible_values_set())
                .map(|value| format!("`{}`", value.get_name()))
                .collect();
            if !values.is_empty() {
                let _ = write!(help, " ({})", values.join(", "));
            }
            let defaults: Vec<_> = arg
                .get_default_values()
                .iter()
                .map(|value| value.to_string_lossy())
                .collect();
            if !defaults.is_empty() && !arg.is_hide_default_value_set() {
                let _ = write!(help, " [default: {}]", defaults.join(","));
            }
        }
        Self {
            line: format!("- {short}`{syntax}`: {}\n", escape(&help)),
            name: arg.get_long().map_or(syntax, |long| format!("--{long}")),
            heading: arg.get_help_heading().unwrap_or(GENERAL).to_owned(),
        }
    }
}

/// Keeps Markdown from interpreting the text outside of code spans.
fn escape(help: &str) -> String {
    let mut parts: Vec<_> = help
        .split('`')
        .map(|part| part.replace("\n-", "\n  -"))
        .collect();
    for part in parts.iter_mut().step_by(2) {
        *part = part.replace('<', "&lt;").replace('*', "\\*");
    }
    parts.join("`")
}

struct CommandSection {
    group: &'static str,
    name: String,
    about: String,
    usage: String,
    examples: Vec<String>,
    entries: Vec<Entry>,
}

fn usage(command: &Command) -> String {
    let text = command.clone().render_usage().to_string();
    let lines = text.trim_start_matches("Usage:").lines().map(str::trim);
    lines.collect::<Vec<_>>().join("\n")
}

/// Returns the lines of the help's first paragraph of examples.
fn examples(command: &Command) -> Vec<String> {
    let notes = command.get_after_help().map(ToString::to_string);
    notes
        .unwrap_or_default()
        .lines()
        .skip_while(|line| !line.starts_with("Example"))
        .skip(1)
        .map_while(|line| line.strip_prefix("  "))
        .map(str::to_owned)
        .collect()
}

fn collect(
    sections: &mut Vec<CommandSection>,
    group: &'static str,
    parent: &str,
    command: &Command,
) {
    let name = format!("{parent} {}", command.get_name());
    let entries: Vec<_> = command
        .get_positionals()
        .chain(command.get_arguments().filter(|arg| !arg.is_positional()))
        .filter(|arg| {
            !arg.is_hide_set()
                && !arg.is_global_set()
                && arg.get_long() != Some("help")
                && arg.get_short() != Some('h')
        })
        .map(Entry::new)
        .collect();
    if !command.has_subcommands() || !entries.is_empty() {
        let about = command.get_about().map_or_default(ToString::to_string);
        sections.push(CommandSection {
            group,
            name: name.clone(),
            about,
            usage: usage(command),
            examples: examples(command),
            entries,
        });
    }
    for subcommand in command.get_subcommands().filter(|one| !one.is_hide_set()) {
        collect(sections, group, &name, subcommand);
    }
}

/// The options that several commands have, by the heading under which they first appear.
type SharedOptions<'a> = BTreeMap<&'a str, Vec<&'a Entry>>;

/// Returns the shared options. Of those with one name, only the most common one is shared, so that
/// the name identifies it.
fn shared_options(sections: &[CommandSection]) -> SharedOptions<'_> {
    let all: Vec<_> = sections
        .iter()
        .flat_map(|section| &section.entries)
        .collect();
    let mut counts = BTreeMap::<_, usize>::new();
    for entry in &all {
        *counts.entry(&entry.line).or_default() += 1;
    }
    let mut repeated: Vec<_> = all
        .into_iter()
        .filter(|entry| counts[&entry.line] > 1)
        .collect();
    repeated.sort_by_key(|entry| (&entry.name, Reverse(counts[&entry.line])));
    repeated.dedup_by(|a, b| a.name == b.name);
    let mut shared = SharedOptions::new();
    for entry in repeated {
        shared.entry(&entry.heading).or_default().push(entry);
    }
    shared
}

impl CommandSection {
    fn has(&self, entry: &Entry) -> bool {
        self.entries.iter().any(|own| own.line == entry.line)
    }

    /// Writes the section. An option of an `earlier` command is linked instead of repeated.
    fn write(&self, text: &mut String, shared: &SharedOptions, earlier: &[Self]) {
        let _ = writeln!(text, "\n### {}\n\n{}.\n", self.name, escape(&self.about));
        let _ = writeln!(text, "```text\n{}\n```\n", self.usage);
        if !self.examples.is_empty() {
            let _ = writeln!(
                text,
                "Examples:\n\n```text\n{}\n```\n",
                self.examples.join("\n")
            );
        }

        for entry in &self.entries {
            if shared.values().flatten().any(|one| one.line == entry.line) {
                continue;
            }
            match earlier.iter().find(|other| other.has(entry)) {
                Some(Self { name, .. }) => {
                    let command = name.trim_start_matches("longhaul ");
                    let _ = writeln!(
                        text,
                        "- `{}`: as for [`{command}`](#{})",
                        entry.name,
                        anchor(name)
                    );
                }
                None => text.push_str(&entry.line),
            }
        }
        let mut links = Vec::new();
        for (heading, entries) in shared {
            let names: Vec<_> = entries
                .iter()
                .filter(|entry| self.has(entry))
                .map(|entry| format!("`{}`", entry.name))
                .collect();
            let label = match names.len() {
                0 => continue,
                count if count == entries.len() && count > 2 => (*heading).to_owned(),
                _ => names.join(", "),
            };
            links.push(format!("[{label}](#shared-{})", anchor(heading)));
        }
        if !links.is_empty() {
            let _ = writeln!(text, "- Shared: {}", links.join(", "));
        }
    }
}

fn anchor(heading: &str) -> String {
    heading
        .to_lowercase()
        .replace(' ', "-")
        .replace([',', '(', ')', '`'], "")
}

fn page() -> String {
    let mut root = lay_out(super::command(), false).disable_help_subcommand(true);
    root.build();
    let mut sections = Vec::new();
    for (group, common, others) in GROUPS {
        for command in common
            .iter()
            .chain(others)
            .filter_map(|name| root.find_subcommand(name))
        {
            collect(&mut sections, group, "longhaul", command);
        }
    }
    let shared = shared_options(&sections);
    let mut text = INTRODUCTION.to_owned();
    for (index, section) in sections.iter().enumerate() {
        let earlier = &sections[..index];
        if earlier
            .last()
            .is_none_or(|last| last.group != section.group)
        {
            let _ = write!(text, "\n## {}\n", section.group);
        }
        section.write(&mut text, &shared, earlier);
    }
    text.push_str("\n## Shared options\n");
    for (heading, entries) in &shared {
        let _ = write!(text, "\n### Shared: {heading}\n\n");
        text.extend(entries.iter().map(|entry| entry.line.as_str()));
    }
    text.replace("\n\n\n", "\n\n")
}

#[test]
fn page_matches_help() -> std::io::Result<()> {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(PAGE);
    let page = page();
    if std::env::var_os(UPDATE).is_some() {
        std::fs::write(&file, &page)?;
    }
    assert!(
        std::fs::read_to_string(&file)? == page,
        "{PAGE} is outdated; run `{UPDATE}=1 cargo test --lib reference`"
    );
    Ok(())
}

#[test]
fn page_lists_benchmarks() {
    assert!(page().contains("\n### longhaul bench inject\n"));
}
