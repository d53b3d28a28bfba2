//! Tests that every command and option in the help of an earlier release is still accepted.

use std::fs;

use clap::{Command, CommandFactory};
use longhaul::cli::Cli;
use longhaul_harness::fixtures;

/// Returns `true` if `line`, such as `lab up --detach`, names a command or one of its options.
fn is_offered(mut command: &Command, line: &str) -> bool {
    for word in line.split_whitespace() {
        if let Some(option) = word.strip_prefix("--") {
            return command.get_arguments().any(|argument| {
                argument.get_long() == Some(option)
                    || argument
                        .get_all_aliases()
                        .is_some_and(|aliases| aliases.contains(&option))
            });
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
    for (release, count) in [
        ("0.1.0+e2ccf95", 430),
        ("0.2.0", 630),
        ("0.3.0", 804),
        ("0.4.0", 898),
        ("0.5.0", 979),
        ("0.6.0", 1149),
        ("0.7.0", 1292),
    ] {
        let list = fs::read_to_string(fixtures::folder(release).join("commands.txt")).unwrap();
        assert_eq!(list.lines().count(), count);
        let missing: Vec<&str> = list
            .lines()
            .filter(|line| !is_offered(&command, line))
            .collect();
        assert!(missing.is_empty(), "{release} offered {missing:?}");
    }
}
