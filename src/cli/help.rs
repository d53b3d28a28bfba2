//! Help layout: common options first, the others under headings, and prose wrapped to the terminal.

use std::ffi::OsString;
use std::fmt::Write as _;

use clap::builder::StyledStr;
use clap::builder::styling::Styles;
use clap::error::ErrorKind;
use clap::{Arg, ArgAction, Command, CommandFactory};

use super::Cli;

/// Help headings as `(title, required, options)`: in a command that has all `required` options, the
/// `options` are listed under `title`.
const HEADINGS: &[(&str, &[&str], &[&str])] = &[
    (
        "Tables",
        &["split_rtt"],
        &["split_rtt", "rows", "sheet", "jitter", "loss", "rate"],
    ),
    (
        "Delay elements",
        &["node_backend"],
        &["backend", "node_backend"],
    ),
    (
        "Timeline",
        &["every", "length"],
        &[
            "length",
            "until",
            "rate_trace",
            "interval",
            "tolerance",
            "ipv6",
        ],
    ),
    (
        "Access links and queues",
        &["up", "down"],
        &["up", "down", "queue"],
    ),
    (
        "Applications",
        &["asked_work"],
        &["asked_work", "application", "proxy", "call_timeout"],
    ),
    (
        "Probes",
        &["probes", "seed", "ipv6"],
        &["interval", "seed", "ipv6", "subtract_base"],
    ),
    (
        "Hosts and containers",
        &["push"],
        &["hosts", "compose", "project", "host_region", "push"],
    ),
    ("Lab", &["wait_timeout"], &["lab", "on", "outside"]),
    (
        "Compose",
        &["wait_timeout"],
        &[
            "project",
            "profile",
            "build",
            "wait_timeout",
            "keep",
            "volumes",
        ],
    ),
    (
        "Kubernetes",
        &["prometheus", "overload_price"],
        &[
            "kube",
            "context",
            "kubeconfig",
            "namespace",
            "prometheus",
            "source",
            "names",
            "over",
            "by",
            "pin",
            "save",
        ],
    ),
    (
        "Prometheus",
        &["prometheus_credentials"],
        &["prometheus_credentials", "prometheus_cluster"],
    ),
    (
        "Recommendation",
        &["prometheus", "steering"],
        &[
            "recommendation",
            "prometheus",
            "source",
            "names",
            "over",
            "by",
            "pin",
            "traffic",
            "delays",
            "split_rtt",
            "rows",
            "sheet",
            "policy",
            "set",
            "max_moves",
            "within",
            "seed",
        ],
    ),
    (
        "Kubernetes",
        &["kube", "selector"],
        &[
            "kube",
            "context",
            "kubeconfig",
            "selector",
            "pods",
            "namespace",
            "map",
            "no_protect",
            "nodes_only",
            "within",
            "objects",
            "from_creation",
            "object_name",
            "moves",
        ],
    ),
    (
        "Format",
        &["no_names"],
        &[
            "to",
            "node",
            "addresses",
            "device",
            "unit",
            "no_names",
            "delimiter",
        ],
    ),
    (
        "Requests",
        &["in_flight"],
        &[
            "trace",
            "application",
            "mix",
            "start_on_input",
            "service",
            "header",
            "method",
            "body",
            "http2",
            "connections",
            "in_flight",
            "timeout",
        ],
    ),
    (
        "Judgement",
        &["at_least", "lateness"],
        &["within", "at_least", "window", "lateness"],
    ),
    (
        "Search",
        &["overload_price"],
        &[
            "program",
            "set",
            "max_moves",
            "move_price",
            "overload_price",
            "weights",
            "within",
            "seed",
        ],
    ),
];

/// Groups of commands, most used first; `-h` shows only the first group.
const GROUPS: [(&str, &[&str]); 5] = [
    (
        "Latencies between nodes",
        &[
            "verify",
            "lab",
            "apply",
            "set",
            "partition",
            "heal",
            "replay",
            "measure",
            "watch",
            "status",
            "clear",
            "matrix",
            "example",
            "doctor",
        ],
    ),
    (
        "Experiments",
        &[
            "run", "merge", "report", "compare", "plan", "claims", "place", "policies", "policy",
        ],
    ),
    (
        "Hosts, containers and clusters",
        &["ci", "panic", "manifests", "traffic", "move"],
    ),
    ("Servers and load", &["load", "service", "proxy", "manager"]),
    ("More", &["bench", "kernel", "completions", "man", "help"]),
];

/// Maximum number of examples that `-h` shows.
const MAX_SHORT_EXAMPLES: usize = 5;

/// Assigns help headings to the options of a command and its subcommands.
pub(super) fn with_headings(command: Command) -> Command {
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
    let command = lay_out(Cli::command(), is_short).help_template(overview(is_short));
    command.try_get_matches_from(args).err()
}

/// Lays out the help of a command for a terminal. The short help shows only the common options.
fn lay_out(command: Command, is_short: bool) -> Command {
    let has_more = command
        .get_arguments()
        .any(|arg| arg.get_help_heading().is_some());
    let more = if has_more || command.get_name() == "longhaul" {
        "Print help (`-h` is short, `--help` has everything)"
    } else {
        "Print help"
    };
    let help = Arg::new("help").short('h').long("help");
    let notes = command.get_after_help().map(ToString::to_string);
    let command = command
        .disable_help_flag(true)
        .mut_subcommands(|subcommand| lay_out(subcommand, is_short))
        .mut_args(|arg| {
            let is_rare = arg.get_help_heading().is_some();
            with_values(arg).hide(is_short && is_rare)
        })
        .arg(help.action(ArgAction::HelpShort).help(more));
    match notes {
        Some(notes) if is_short && has_more => command.after_help(first_examples(&notes)),
        Some(notes) => command.after_help(unwrapped(&notes)),
        None => command,
    }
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
    let mut text = "{about}\n\n{usage-heading} {usage}\n\n".to_owned();
    let shown = if is_short { 1 } else { GROUPS.len() };
    for (title, names) in &GROUPS[..shown] {
        let _ = writeln!(text, "{header}{title}:{header:#}");
        for name in *names {
            let about: String = command
                .find_subcommand(name)
                .and_then(Command::get_about)
                .map_or("Print the help of a command".into(), ToString::to_string);
            let _ = writeln!(text, "  {literal}{name:<11}{literal:#}  {about}");
        }
        text.push('\n');
    }
    let _ = write!(
        text,
        "{header}Options:{header:#}\n{{options}}{{after-help}}"
    );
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
            .flat_map(|(_, names)| *names)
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
        for (title, needed, options) in HEADINGS {
            for id in needed.iter().chain(*options) {
                assert!(ids.contains(*id), "{title}: {id}");
            }
        }
    }
}
