//! Options and fields that have no effect.
//!
//! Such an input gets a warning if the result is correct without it, and is refused otherwise.

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};

use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::sanitize::OneLine;

/// Options that have an effect only together with one of the options in `needs`.
struct Dependency {
    commands: &'static [&'static str],
    options: &'static [&'static str],
    /// The warning names the first.
    needs: &'static [&'static str],
}

/// The options of [`DEPENDENCIES`] that would have changed the network or the load.
const ESSENTIAL: &[&str] = &[
    "from-creation",
    "host-region",
    "local-delay",
    "map",
    "mix",
    "no-protect",
    "seed",
];

/// A given option that lacks the option on which it depends.
#[derive(Debug, thiserror::Error)]
#[error("--{option} has no effect without --{needed}")]
struct UnusedOption {
    option: &'static str,
    needed: &'static str,
}

const TESTBED_COMMANDS: &[&str] = &[
    "apply",
    "clear",
    "heal",
    "measure",
    "panic",
    "partition",
    "replay",
    "run",
    "set",
    "status",
    "verify",
    "watch",
];
const MATRIX_COMMANDS: &[&str] = &["apply", "replay", "verify"];

/// Many of these options also have clap's `requires`. That is not enough, because clap waives it if
/// the required option conflicts with one that is given.
const DEPENDENCIES: &[Dependency] = &[
    Dependency {
        commands: TESTBED_COMMANDS,
        options: &["project", "host-region"],
        needs: &["compose"],
    },
    Dependency {
        commands: TESTBED_COMMANDS,
        options: &["push"],
        needs: &["hosts"],
    },
    Dependency {
        commands: MATRIX_COMMANDS,
        options: &["map", "no-protect", "nodes-only"],
        needs: &["kube", "context", "kubeconfig", "selector", "pods"],
    },
    Dependency {
        commands: MATRIX_COMMANDS,
        options: &["local-delay", "object-name"],
        needs: &["pods"],
    },
    Dependency {
        commands: &["apply", "replay"],
        options: &["from-creation"],
        needs: &["objects"],
    },
    Dependency {
        commands: &["replay"],
        options: &["tolerance", "interval", "output", "ipv6"],
        needs: &["measure"],
    },
    Dependency {
        commands: &["lab run"],
        options: &["seed"],
        needs: &["virtual"],
    },
    Dependency {
        commands: &["load"],
        options: &["mix"],
        needs: &["application"],
    },
    Dependency {
        commands: &["run"],
        options: &["shards", "detach", "engine-option", "image"],
        needs: &["engine"],
    },
    Dependency {
        commands: &["run"],
        options: &["no-shrink"],
        needs: &["until-failure", "seeds"],
    },
    Dependency {
        commands: &["move"],
        options: &[
            "prometheus-credentials",
            "prometheus-cluster",
            "metrics",
            "names",
        ],
        needs: &["prometheus"],
    },
];

/// Prints a warning of the form "INPUT has no effect …".
pub(super) fn warn(message: &str) {
    output::eprint([Message::warning(OneLine(message))]);
}

/// Refuses, or warns about, each given option that lacks the option on which it depends.
pub(super) fn check_options(root: &Command, matches: &ArgMatches) -> anyhow::Result<()> {
    for unused in unused_options(root, matches) {
        anyhow::ensure!(
            !ESSENTIAL.contains(&unused.option),
            "{unused}; remove --{}",
            unused.option
        );
        warn(&unused.to_string());
    }
    Ok(())
}

fn unused_options(mut command: &Command, mut matches: &ArgMatches) -> Vec<UnusedOption> {
    let mut names = Vec::new();
    while let Some((name, inner)) = matches.subcommand()
        && let Some(subcommand) = command.find_subcommand(name)
    {
        names.push(name);
        command = subcommand;
        matches = inner;
    }
    let path = names.join(" ");
    let given: Vec<&str> = command
        .get_arguments()
        .filter(|arg| matches.value_source(arg.get_id().as_str()) == Some(ValueSource::CommandLine))
        .filter_map(Arg::get_long)
        .collect();
    let mut unused = Vec::new();
    for dependency in DEPENDENCIES {
        let is_met = dependency.needs.iter().any(|name| given.contains(name));
        if is_met || !dependency.commands.contains(&path.as_str()) {
            continue;
        }
        let needed = dependency.needs[0];
        for option in dependency.options {
            if given.contains(option) {
                unused.push(UnusedOption { option, needed });
            }
        }
    }
    unused
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use clap::CommandFactory;

    use super::*;
    use crate::cli::Cli;

    fn warnings(line: &str) -> Vec<String> {
        let words = std::iter::once("longhaul").chain(line.split(' '));
        let matches = Cli::command().try_get_matches_from(words).unwrap();
        let unused = unused_options(&Cli::command(), &matches);
        unused.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn only_options_that_change_the_result_are_refused() {
        for (line, is_refused) in [
            ("status --hosts edge.yaml --host-region eu", true),
            (
                "load http://127.0.0.1:8080/ --service shop --mix buy=1",
                true,
            ),
            ("status --compose compose.yaml --push", false),
        ] {
            let words = std::iter::once("longhaul").chain(line.split(' '));
            let matches = Cli::command().try_get_matches_from(words).unwrap();
            let checked = check_options(&Cli::command(), &matches);
            assert_eq!(checked.is_err(), is_refused, "{line}");
        }
    }

    #[test]
    fn dependencies_name_existing_options() {
        let root = Cli::command();
        for dependency in DEPENDENCIES {
            for path in dependency.commands {
                let command = path
                    .split(' ')
                    .fold(&root, |parent, name| parent.find_subcommand(name).unwrap());
                let known: Vec<&str> = command.get_arguments().filter_map(Arg::get_long).collect();
                for option in dependency.options.iter().chain(dependency.needs) {
                    assert!(known.contains(option), "{path} --{option}");
                }
            }
        }
    }

    #[test]
    fn waived_requirements_are_found() {
        for (line, expected) in [
            (
                "load http://127.0.0.1:8080/ --service shop --mix buy=1",
                "--mix has no effect without --application",
            ),
            (
                "status --compose compose.yaml --push",
                "--push has no effect without --hosts",
            ),
            (
                "status --hosts edge.yaml --project shop",
                "--project has no effect without --compose",
            ),
        ] {
            assert_eq!(warnings(line), [expected]);
        }
    }

    #[test]
    fn defaults_and_used_options_get_no_warning() {
        for line in [
            "replay day.csv",
            "replay day.csv --measure --tolerance 1ms",
            "apply net.csv --context edge --map sorted",
            "run plan.yaml --seeds 9 --no-shrink",
            "ci --matrix net.csv --project shop -- true",
        ] {
            assert!(warnings(line).is_empty(), "{line}");
        }
    }
}
