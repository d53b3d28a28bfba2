//! Generates the command reference of the manual, and checks that the page is up to date.

use std::fmt::Write;
use std::path::Path;

use clap::{Command, CommandFactory};

use super::{Cli, GROUPS, lay_out};

const PAGE: &str = "docs/reference/commands.md";

/// Environment variable that makes the test write the page.
const UPDATE: &str = "LONGHAUL_UPDATE_DOCS";

const INTRODUCTION: &str = "\
# Commands

`longhaul COMMAND -h` prints the common options of a command, and `--help` prints all of them. This
page is generated from that help. [Conventions](conventions.md) lists the exit codes and environment
variables.
";

fn page() -> String {
    let mut root = lay_out(Cli::command(), false)
        .disable_help_subcommand(true)
        .term_width(100);
    root.build();
    let mut text = INTRODUCTION.to_owned();
    for (title, common, others) in GROUPS {
        let _ = write!(text, "\n## {title}\n");
        for name in common.iter().chain(others) {
            if let Some(command) = root.find_subcommand(name) {
                add_command(&mut text, "longhaul", command);
            }
        }
    }
    text
}

fn add_command(text: &mut String, parent: &str, command: &Command) {
    let name = format!("{parent} {}", command.get_name());
    let help = command.clone().render_help().to_string();
    let _ = write!(text, "\n### {name}\n\n```text\n");
    for line in help.trim_end().lines() {
        let _ = writeln!(text, "{}", line.trim_end());
    }
    text.push_str("```\n");
    for subcommand in command.get_subcommands() {
        if !subcommand.is_hide_set() {
            add_command(text, &name, subcommand);
        }
    }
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
