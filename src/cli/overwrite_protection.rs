//! Overwrite protection for output options.
//!
//! A file that users may edit, or that longhaul did not write for the same purpose, is replaced
//! only with `--force`. This is checked before a command starts.

use std::path::{Path, PathBuf};

use anyhow::ensure;
use clap::{Arg, ArgAction, ArgMatches, Command};

use longhaul_core::sanitize::shown_path;
use longhaul_core::storage::{self, overwrite_policy::OutputKind};
use longhaul_netns::capture;
use longhaul_report::plot::{ENDINGS, converted, png};

/// Options that name an output file, as `(command, option, content)`. An entry also applies to the
/// command's subcommands.
const OUTPUTS: [(&str, &str, OutputKind); 16] = [
    ("wrap", "capture", OutputKind::Binary(capture::FILE_HEADER)),
    (
        "lab capture",
        "output",
        OutputKind::Binary(capture::FILE_HEADER),
    ),
    ("compare", "plot", OutputKind::Picture),
    ("measure", "csv", OutputKind::Editable),
    ("place", "output", OutputKind::Editable),
    ("place", "plot", OutputKind::Picture),
    ("traffic", "output", OutputKind::Editable),
    ("traffic", "plot", OutputKind::Picture),
    ("matrix convert", "output", OutputKind::Editable),
    ("matrix generate", "output", OutputKind::Editable),
    ("matrix plot", "output", OutputKind::Picture),
    ("load", "csv", OutputKind::Requests),
    ("man", "folder", OutputKind::ManPage),
    ("plan new", "output", OutputKind::Editable),
    ("import", "output", OutputKind::Editable),
    ("", "json", OutputKind::Json),
];

/// Adds `--force` to `command` and its subcommands if they write files. `parent` is the path of the
/// parent command.
pub(super) fn with_force(parent: &str, command: Command) -> Command {
    let path = format!("{parent} {}", command.get_name())
        .trim_start()
        .to_owned();
    let writes = command
        .get_arguments()
        .any(|option| content(&path, option.get_id().as_str()).is_some());
    let command = command.mut_subcommands(|subcommand| with_force(&path, subcommand));
    if !writes {
        return command;
    }
    let force = Arg::new("force").long("force").action(ArgAction::SetTrue);
    command.arg(
        force.help(
            "Overwrite output files that you may have edited, or that longhaul did not create",
        ),
    )
}

fn content(command: &str, option: &str) -> Option<OutputKind> {
    let (_, _, content) = OUTPUTS
        .iter()
        .find(|(parent, id, _)| *id == option && is_within(command, parent))?;
    Some(*content)
}

/// Returns `true` if `command` is `parent` or one of its subcommands.
fn is_within(command: &str, parent: &str) -> bool {
    command
        .strip_prefix(parent)
        .is_some_and(|rest| parent.is_empty() || rest.is_empty() || rest.starts_with(' '))
}

/// Fails if the command would replace a protected file, or write two outputs to one file.
pub(super) fn check(matches: &ArgMatches) -> anyhow::Result<()> {
    let mut names = Vec::new();
    let mut matches = matches;
    while let Some((name, subcommand)) = matches.subcommand() {
        names.push(name);
        matches = subcommand;
    }
    let command = names.join(" ");
    let force = matches
        .try_get_one::<bool>("force")
        .ok()
        .flatten()
        .is_some_and(|force| *force);
    // A recording is only extended, so no other output may take its place.
    let recording = matches.try_get_one::<PathBuf>("append").ok().flatten();
    let mut files =
        Vec::from_iter(recording.map(|file| file.canonicalize().unwrap_or_else(|_| file.clone())));
    for option in matches.ids().map(clap::Id::as_str) {
        let Some(kind) = content(&command, option) else {
            continue;
        };
        let Ok(Some(file)) = matches.try_get_one::<PathBuf>(option) else {
            continue;
        };
        if kind == OutputKind::ManPage {
            check_pages(file, force)?;
            continue;
        }
        ensure!(
            kind != OutputKind::Picture || is_picture(file),
            "--{option} {}: expected a file name that ends in .svg, .png or .pdf",
            shown_path(file)
        );
        check_file(&command, option, file, kind, force)?;
        let real = file.canonicalize().unwrap_or_else(|_| file.clone());
        let is_file = std::fs::metadata(&real)
            .map_or(file != Path::new(storage::STDOUT), |file| file.is_file());
        ensure!(
            !is_file || storage::is_output(file) || !files.contains(&real),
            "two outputs would be written to {}; name another file for --{option}",
            shown_path(file)
        );
        files.push(real);
    }
    Ok(())
}

/// Returns `true` if the file's extension is that of a supported image format.
fn is_picture(file: &Path) -> bool {
    ENDINGS.contains(&extension(file).as_str())
}

fn extension(file: &Path) -> String {
    file.extension()
        .unwrap_or_default()
        .to_string_lossy()
        .to_ascii_lowercase()
}

/// Writes a picture in the format given by the file's extension. `scale` is the number of PNG
/// pixels per SVG unit.
pub(super) fn write_picture(file: &Path, svg: &str, scale: f32) -> anyhow::Result<()> {
    let bytes = match extension(file).as_str() {
        // Use the requested scale, even if the image gets very large.
        "png" => png(svg, scale)?,
        extension => converted(svg, extension, scale)?,
    };
    Ok(storage::write(file, bytes)?)
}

fn check_pages(folder: &Path, force: bool) -> anyhow::Result<()> {
    for page in std::fs::read_dir(folder)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
    {
        let name = page.file_name().unwrap_or_default().to_string_lossy();
        let is_longhaul_page = name.starts_with("longhaul") && name.ends_with(".1");
        ensure!(
            !is_longhaul_page
                || storage::may_replace(&page, OutputKind::ManPage, force).unwrap_or(true),
            "{} already exists and was not written by `longhaul man`; name another folder, or add --force",
            shown_path(&page)
        );
    }
    Ok(())
}

fn check_file(
    command: &str,
    option: &str,
    file: &Path,
    kind: OutputKind,
    force: bool,
) -> anyhow::Result<()> {
    // The command itself refuses a file that it cannot write.
    if storage::may_replace(file, kind, force).unwrap_or(true) {
        return Ok(());
    }
    ensure!(
        kind != OutputKind::Editable,
        "--{option} would replace {}, which you may have edited; name another file, or add --force",
        shown_path(file)
    );
    let other = if option == "json" {
        "name another file, put --json at the end"
    } else {
        "name another file"
    };
    anyhow::bail!(
        "--{option} would replace {}, which `longhaul {command} --{option}` did not write; {other}, or add --force",
        shown_path(file)
    )
}

#[cfg(test)]
mod tests {
    use std::any::TypeId;

    use clap::CommandFactory;

    use super::*;
    use crate::cli::Cli;

    /// Options that name files or folders to read.
    const INPUTS: [&str; 46] = [
        // Written only if it is empty or holds the state of a CPU.
        "node_cpu",
        // Never replaced, and extended only if it is a trace.
        "append",
        "base",
        "prometheus_credentials",
        "recommendation",
        "after",
        "before",
        "intro",
        "skip",
        "names",
        "timeline",
        "addresses",
        "application",
        "cities",
        "compose",
        "config",
        "delayed",
        "delays",
        "files",
        "first",
        "from",
        "hosts",
        "inventory",
        "jitter",
        "kubeconfig",
        "lab",
        "loss",
        "matrix",
        "members",
        "nodes",
        "pairs",
        "plan",
        "plans",
        "rate",
        "regions",
        "replay",
        "run",
        "runs",
        "second",
        "services",
        "source",
        "table",
        "tcconfig",
        "trace",
        "traces",
        "traffic",
    ];

    /// Output options with their own overwrite protection: directories, which
    /// [`longhaul_core::storage::output_directory`] checks, and the page that `longhaul claims`
    /// checks itself.
    const FOLDERS: [(&str, &str); 13] = [
        ("place", "patch"),
        ("history", "output"),
        ("merge", "output"),
        ("place", "save"),
        ("example", "folder"),
        ("claims", "output"),
        ("verify", "out"),
        ("replay", "out"),
        ("run", "output"),
        ("report", "output"),
        ("bench proxy", "out"),
        ("ci", "out"),
        ("lab run", "out"),
    ];

    /// Returns `command` and all its subcommands, each with its path.
    fn commands(parent: &str, command: &Command) -> Vec<(String, Command)> {
        let subcommand = command.get_subcommands().flat_map(|subcommand| {
            let path = format!("{parent} {}", subcommand.get_name())
                .trim_start()
                .to_owned();
            commands(&path, subcommand)
        });
        std::iter::once((parent.to_owned(), command.clone()))
            .chain(subcommand)
            .collect()
    }

    #[test]
    fn every_path_option_is_listed_as_input_or_output() {
        let mut outputs = 0;
        for (path, command) in commands("", &Cli::command()) {
            for option in command
                .get_arguments()
                .filter(|option| option.get_value_parser().type_id() == TypeId::of::<PathBuf>())
            {
                let id = option.get_id().as_str();
                if content(&path, id).is_some() {
                    outputs += 1;
                    assert!(
                        command
                            .get_arguments()
                            .any(|option| option.get_id() == "force"),
                        "{path}: no --force"
                    );
                    continue;
                }
                let is_folder = FOLDERS.contains(&(path.as_str(), id));
                assert!(
                    is_folder || INPUTS.contains(&id),
                    "`{path}` has a new option {id}: is it written?"
                );
            }
        }
        assert!(outputs >= OUTPUTS.len(), "{outputs}");
    }
}
