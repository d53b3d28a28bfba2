//! Help layout: common options first, the others under headings, and prose wrapped to the terminal.

mod command_hints;
#[cfg(test)]
mod command_reference;
mod layout;
mod usage_tips;

use std::ffi::OsString;
use std::fmt::Write as _;

use clap::builder::StyledStr;
use clap::builder::styling::Styles;
use clap::error::ErrorKind;
use clap::{Arg, ArgAction, Command, CommandFactory};

use super::Cli;
use super::testbed_selection::TESTBED_OPTIONS;
pub(super) use command_hints::with_hint;
use layout::{COMMON, GROUPS, HEADINGS, RARE};

/// Maximum number of examples that `-h` shows.
const MAX_SHORT_EXAMPLES: usize = 4;

/// Returns all commands, with their options under headings. Parsing needs no headings.
pub(super) fn command() -> Command {
    Cli::command().mut_subcommands(with_headings)
}

/// Assigns help headings to the options of a command and its subcommands.
fn with_headings(command: Command) -> Command {
    let headings: Vec<_> = HEADINGS
        .iter()
        .filter(|(_, needed, _)| needed.iter().all(|id| has_option(&command, id)))
        .collect();
    command.mut_subcommands(with_headings).mut_args(|arg| {
        let heading = headings
            .iter()
            .find(|(_, _, options)| options.contains(&arg.get_id().as_str()));
        match heading {
            Some((title, _, _)) if !arg.is_positional() => arg.help_heading(*title),
            _ => arg,
        }
    })
}

fn has_option(command: &Command, id: &str) -> bool {
    command.get_arguments().any(|arg| arg.get_id() == id)
}

/// Returns the formatted help if `error` is clap's response to a request for help.
pub(super) fn requested_help(error: &clap::Error, arguments: &[OsString]) -> Option<clap::Error> {
    let is_help = matches!(
        error.kind(),
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
    );
    if !is_help {
        return None;
    }
    let mut args = arguments.to_vec();
    if !args.iter().any(|arg| arg == "-h" || arg == "--help")
        && let Some(index) = args.iter().position(|arg| arg == "help")
    {
        args.remove(index);
        args.push("--help".into());
    }
    let is_short = !args.iter().any(|arg| arg == "--help");
    let command = lay_out(command(), is_short).help_template(overview(is_short));
    command.try_get_matches_from(args).err()
}

/// Lays out the help of a command for a terminal. The short help shows only the common options.
fn lay_out(command: Command, is_short: bool) -> Command {
    let name = command.get_name().to_owned();
    let has_more = command.get_arguments().any(|arg| is_rare(&name, arg));
    let more = if has_more || command.get_name() == "longhaul" {
        "Print help (`--help` shows all options)"
    } else {
        "Print help"
    };
    let help = Arg::new("help").short('h').long("help");
    let notes = command.get_after_help().map(ToString::to_string);
    let testbeds = testbed_line(&command).unwrap_or_default();
    let command = command
        .disable_help_flag(true)
        .mut_subcommands(|subcommand| lay_out(subcommand, is_short))
        .mut_args(|arg| {
            if !is_short {
                with_values(arg)
            } else if is_rare(&name, &arg) {
                arg.hide(true)
            } else {
                arg.help_heading(None)
            }
        })
        .arg(help.action(ArgAction::HelpShort).help(more));
    match notes {
        Some(notes) if is_short && has_more => {
            command.after_help(testbeds + &first_examples(&notes))
        }
        Some(notes) => command.after_help(unwrapped(&notes)),
        None => command,
    }
}

/// Returns the paragraph of the short help that names the testbeds besides labs, if there are any.
fn testbed_line(command: &Command) -> Option<String> {
    if !has_option(command, "hosts") {
        return None;
    }

    let mut kinds = Vec::new();
    for (kind, refinement) in TESTBED_OPTIONS {
        let refinement = refinement.and_then(|id| option_usage(command, id));
        let suffix = refinement.map_or_else(String::new, |usage| format!(" [{usage}]"));
        kinds.extend(option_usage(command, kind).map(|usage| usage + &suffix));
    }
    Some(format!("Other testbeds:\n  {}\n\n", kinds.join(", ")))
}

/// Formats an option as in `--compose FILE`, unless the command lacks or hides it.
fn option_usage(command: &Command, id: &str) -> Option<String> {
    let arg = command
        .get_arguments()
        .find(|arg| arg.get_id() == id && !arg.is_hide_set())?;
    let long = arg.get_long()?;
    let needs_value = arg.get_action().takes_values() && !arg.is_require_equals_set();
    Some(match arg.get_value_names() {
        Some([value, ..]) if needs_value => format!("--{long} {value}"),
        _ => format!("--{long}"),
    })
}

/// Returns `true` if the short help of `command` leaves `arg` out.
fn is_rare(command: &str, arg: &Arg) -> bool {
    let id = arg.get_id().as_str();
    let is_common = COMMON
        .iter()
        .any(|(name, options)| *name == command && options.contains(&id));
    // `matrix generate regions --regions` is the number of regions.
    let is_named_like_command = id == command;
    !is_common
        && !is_named_like_command
        && !arg.is_positional()
        && (arg.get_help_heading().is_some() || RARE.contains(&id))
}

/// Appends the descriptions of an option's possible values to its help text.
fn with_values(arg: Arg) -> Arg {
    let values = arg.get_possible_values();
    let is_explained = values.iter().any(|value| value.get_help().is_some());
    let Some(help) = arg.get_help().filter(|_| is_explained) else {
        return arg;
    };
    let mut text = help.to_string();
    if let [default] = arg.get_default_values() {
        let _ = write!(text, " [default: {}]", default.display());
    }
    for value in values.iter().filter(|value| !value.is_hide_set()) {
        let _ = write!(text, "\n- {}", value.get_name());
        if let Some(help) = value.get_help() {
            let _ = write!(text, ": {help}");
        }
    }
    arg.help(text)
        .hide_possible_values(true)
        .hide_default_value(true)
}

/// Returns the heading and the first few lines of the examples in `notes`.
fn first_examples(notes: &str) -> String {
    let mut lines = notes
        .lines()
        .skip_while(|line| !line.starts_with("Example"))
        .take_while(|line| !line.is_empty());
    let heading = lines.next().unwrap_or_default();
    let few: Vec<&str> = lines.take(MAX_SHORT_EXAMPLES).collect();
    format!("{heading}\n{}", few.join("\n"))
}

/// Joins the lines of each prose paragraph, so that it wraps at the terminal's width. Indented
/// lines are kept.
pub(super) fn unwrapped(text: &str) -> String {
    let mut joined = String::new();
    let mut last = "";
    for line in text.lines() {
        if is_prose(last) && is_prose(line) && !line.starts_with("Exit code") {
            joined.push(' ');
        } else if !joined.is_empty() {
            joined.push('\n');
        }
        joined.push_str(line);
        last = line;
    }
    joined
}

fn is_prose(line: &str) -> bool {
    !line.is_empty() && !line.starts_with(' ')
}

/// Returns the template of the top-level help, which lists the commands in groups.
fn overview(is_short: bool) -> StyledStr {
    let command = Cli::command();
    let styles = Styles::default();
    let header = styles.get_header();
    let literal = styles.get_literal();
    let mut text = "{about}\n{usage-heading} {usage}\n".to_owned();
    for (title, common, others) in GROUPS {
        let others = if is_short { &[] } else { others };
        if common.is_empty() && others.is_empty() {
            continue;
        }
        if !is_short {
            text.push('\n');
        }
        let _ = writeln!(text, "{header}{title}:{header:#}");
        for name in common.iter().chain(others) {
            let about: String = command
                .find_subcommand(name)
                .and_then(Command::get_about)
                .map_or("Print the help of a command".into(), ToString::to_string);
            let _ = writeln!(text, "  {literal}{name:<11}{literal:#}  {about}");
        }
    }
    if is_short {
        text.push_str("\nTry `longhaul verify --example`. `longhaul --help` lists all commands.");
    } else {
        let _ = write!(
            text,
            "\n{header}Options:{header:#}\n{{options}}{{after-help}}"
        );
    }
    text.into()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn groups_list_every_command_once() {
        let mut grouped: Vec<&str> = GROUPS
            .iter()
            .flat_map(|(_, common, others)| common.iter().chain(*others))
            .copied()
            .collect();
        grouped.retain(|name| *name != "help");
        grouped.sort_unstable();
        let command = Cli::command();
        let mut names: Vec<&str> = command.get_subcommands().map(Command::get_name).collect();
        names.sort_unstable();
        assert_eq!(grouped, names);
    }

    #[test]
    fn unwraps_prose_but_not_examples() {
        let text = "Examples:\n  a\n  b\n\nOne line\nand another.\nExit code: 0 fine,\n1 not.";
        let joined = "Examples:\n  a\n  b\n\nOne line and another.\nExit code: 0 fine, 1 not.";
        assert_eq!(unwrapped(text), joined);
    }

    #[test]
    fn help_headings_refer_only_to_existing_options() {
        let mut ids = std::collections::BTreeSet::new();
        let mut commands = vec![Cli::command()];
        while let Some(command) = commands.pop() {
            ids.extend(command.get_arguments().map(|arg| arg.get_id().to_string()));
            commands.extend(command.get_subcommands().cloned());
        }
        let common = COMMON.iter().flat_map(|(_, options)| *options);
        for id in RARE.iter().chain(common) {
            assert!(ids.contains(*id), "{id}");
        }
        for (title, needed, options) in HEADINGS {
            for id in needed.iter().chain(*options) {
                assert!(ids.contains(*id), "{title}: {id}");
            }
        }
    }
}
