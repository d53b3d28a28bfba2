//! `longhaul completions` and `longhaul man`: generate shell completions and man pages.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use clap::{Args, Command};
use clap_complete::Shell;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};

use super::{help, shell_completion};
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::remedy;

/// Print a shell completion script.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  source <(longhaul completions bash)                   # for this shell
  mkdir -p ~/.zfunc && longhaul completions zsh > ~/.zfunc/_longhaul
  longhaul completions fish > longhaul.fish

To enable completions in every new shell, save the script to
~/.local/share/bash-completion/completions/longhaul, to ~/.config/fish/completions/longhaul.fish,
or, as _longhaul, to a directory in zsh's $fpath. The script calls `longhaul`, so it also completes
the names of labs, nodes and policies.")]
pub(super) struct CompletionArgs {
    /// Target shell
    shell: Shell,
}

/// Write man pages, one for each command.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  longhaul man ~/.local/share/man/man1 && man longhaul-verify")]
pub(super) struct ManArgs {
    /// Output directory; created if missing
    folder: PathBuf,
}

pub(super) fn run_completions(
    args: &CompletionArgs,
    out: &mut dyn Write,
) -> anyhow::Result<ExitCode> {
    out.write_all(shell_completion::script(args.shell).as_bytes())?;
    Ok(ExitCode::SUCCESS)
}

pub(super) fn run_man(args: &ManArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    std::fs::create_dir_all(&args.folder)
        .map_err(remedy::writing)
        .with_context(|| format!("cannot create the folder {}", args.folder.display()))?;
    let mut command = help::command().disable_help_subcommand(true);
    command.build();
    write_pages(command, &args.folder)
        .map_err(remedy::writing)
        .with_context(|| format!("cannot write man pages to {}", args.folder.display()))?;
    output::print(
        out,
        [Message::result(format!(
            "wrote man pages to {}",
            args.folder.display()
        ))],
    )?;
    Ok(ExitCode::SUCCESS)
}

/// Writes the man pages of a command and all its visible subcommands.
fn write_pages(command: Command, folder: &Path) -> io::Result<()> {
    for subcommand in command
        .get_subcommands()
        .filter(|subcommand| !subcommand.is_hide_set())
    {
        write_pages(subcommand.clone(), folder)?;
    }
    let has_commands = command.has_subcommands();
    let notes = command.get_after_help().map(ToString::to_string);
    let man = Man::new(command);
    let mut page = Vec::new();
    man.render_title(&mut page)?;
    man.render_name_section(&mut page)?;
    man.render_synopsis_section(&mut page)?;
    man.render_description_section(&mut page)?;
    man.render_options_section(&mut page)?;
    if has_commands {
        man.render_subcommands_section(&mut page)?;
    }
    notes_sections(&notes.unwrap_or_default()).to_writer(&mut page)?;
    std::fs::write(folder.join(man.get_filename()), page)
}

/// Converts the help text that follows a command's options into the man page sections EXAMPLES,
/// NOTES and EXIT STATUS.
fn notes_sections(notes: &str) -> Roff {
    let notes = help::unwrapped(notes);
    let mut roff = Roff::new();
    let mut last = "";
    for line in notes.lines().filter(|line| !line.is_empty()) {
        let (section, text) = match line.strip_prefix("Exit code: ") {
            Some(codes) => ("EXIT STATUS", codes),
            None if line.starts_with("Example") || line.starts_with(' ') => ("EXAMPLES", line),
            None => ("NOTES", line),
        };
        let is_example = section == "EXAMPLES";
        if section != last {
            if last == "EXAMPLES" {
                roff.control("fi", []);
            }
            roff.control("SH", [section]);
            if is_example {
                roff.control("nf", []);
            }
        } else if !is_example {
            roff.control("PP", []);
        }
        if !(is_example && line.starts_with("Example")) {
            roff.text([roman(text.trim_start())]);
        }
        last = section;
    }
    if last == "EXAMPLES" {
        roff.control("fi", []);
    }
    roff
}
