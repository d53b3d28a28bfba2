//! Tests that every command and option in the help of the last release is still accepted.

use clap::{Command, CommandFactory};
use longhaul::Cli;
use longhaul_harness::fixtures;

/// Returns `true` if `line`, such as `lab up --detach`, names a command or one of its options.
fn is_offered(mut command: &Command, line: &str) -> bool {
    for word in line.split_whitespace() {
        if let Some(option) = word.strip_prefix("--") {
            return command
                .get_arguments()
                .any(|argument| argument.get_long() == Some(option));
        }
        match command.find_subcommand(word) {
            Some(subcommand) => command = subcommand,
            None => return false,
        }
    }
    true
}

#[test]
fn released_options_are_still_accepted() {
    let mut command = Cli::command();
    command.build();
    assert!(!is_offered(&command, "lab up --no-such-option"));
    assert!(!is_offered(&command, "lab sideways"));

    let list = fixtures::text("0.8.0", "commands.txt");
    assert!(list.contains(
        "
lab up --detach
"
    ));
    let missing: Vec<&str> = list
        .lines()
        .filter(|line| !is_offered(&command, line))
        .collect();
    assert!(missing.is_empty(), "0.8.0 offered {missing:?}");
}
