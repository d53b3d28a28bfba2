//! `longhaul report` for recordings.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::ensure;
use clap::Args;

use super::check_memory::{CheckMemory, rotated_files};
use super::exit_codes::yes_or_no;
use super::json_option::JsonOutputArgs;
use super::matrix::print_note;
use super::trace_selection::TraceSelectionArgs;
use longhaul_console::output::{self, Level};
use longhaul_core::message::Message;
use longhaul_core::sanitize::shown_path;
use longhaul_core::storage;
use longhaul_core::storage::output_directory;
use longhaul_core::storage::overwrite_policy::OutputKind;
use longhaul_network::timeline::{LogError, SkippedLines, TraceSelection, scan_logs};
use longhaul_report::recording::{Analysis, HistoryBuilder, LOOKBACK};
use longhaul_report::recording_report::{self, PAGE_START};

/// The options of `report` that apply only to recordings.
#[derive(Debug, Clone, Args)]
pub(super) struct RecordingReportArgs {
    /// Print only what is wrong now, and exit with 1 if anything is or the recording has stopped
    #[arg(long)]
    check: bool,
    /// With --check, print only what began or ended since the previous run
    #[arg(long, requires = "check")]
    changes: bool,
    #[command(flatten)]
    selection: TraceSelectionArgs,
    #[command(flatten)]
    json: JsonOutputArgs,
}

/// The parts of a recording that could not be read.
struct Omissions {
    lines: Option<SkippedLines>,
    files: Vec<LogError>,
}

impl Omissions {
    /// Prints the warnings that an earlier check has not.
    fn warn(&self, mut memory: Option<&mut CheckMemory>) {
        let has_lines = self.lines.is_some();
        let knows_lines = (memory.as_mut()).is_some_and(|own| own.replace_skipped(has_lines));
        if !knows_lines && let Some(skipped) = &self.lines {
            warn_of_skipped(skipped);
        }

        let knows_files = memory.is_some_and(|own| own.replace_unreadable(!self.files.is_empty()));
        if !knows_files && let Some(first) = self.files.first() {
            output::eprint([Message::warning(match self.files.len() {
                1 => format!("1 rotated file is skipped: {first}"),
                count => format!("{count} rotated files are skipped; the first: {first}"),
            })]);
        }
    }
}

impl RecordingReportArgs {
    /// Fails if an option is given for the run in `folder`.
    pub(super) fn refuse_for_run(&self, folder: &Path) -> anyhow::Result<()> {
        let folder = shown_path(folder);
        ensure!(
            !self.selection.is_given(),
            "--since, --until and --path apply to a recording, but {folder} is a run; remove them"
        );
        ensure!(
            !self.check && !self.json.is_wanted(),
            "--check and --json apply to a recording, but {folder} is a run; its verdicts are in \
             verdicts.json"
        );
        Ok(())
    }

    fn read(&self, files: &[PathBuf]) -> Result<(Analysis, Omissions), LogError> {
        let rotated = rotated_files(files);
        let read_part = |selection: &TraceSelectionArgs| {
            let mut builder = HistoryBuilder::default();
            let selection = TraceSelection {
                lookback: LOOKBACK,
                ..selection.selection()
            };
            let scan = scan_logs(files, &rotated, selection, &mut |sample| {
                builder.add(sample);
            })?;
            for note in &scan.trace.notes {
                print_note(&format!("{}: {note}", files[0].display()));
            }
            Ok((
                builder.analyse(scan.trace, scan.has_round_trips),
                Omissions {
                    lines: scan.skipped,
                    files: scan.unreadable,
                },
            ))
        };

        read_part(&self.selection).or_else(|error| {
            if !self.check || !matches!(&error, LogError::Trace(cause) if cause.is_outside_trace())
            {
                return Err(error);
            }
            // The recording may have stopped before `--since`.
            match read_part(&self.selection.without_window()) {
                Ok(all) if all.0.history.has_stopped() && !self.selection.has_end() => Ok(all),
                _ => Err(error),
            }
        })
    }
}

/// Leaves out the pages of earlier reports, which a pattern such as `day.csv*` may match.
fn without_pages(files: &[PathBuf]) -> Vec<PathBuf> {
    let mut logs = files.to_vec();
    logs.retain(|file| !has_extension(file, &["html"]) || !is_page(file));
    if logs.is_empty() {
        files.to_vec()
    } else {
        logs
    }
}

fn is_page(file: &Path) -> bool {
    let kind = OutputKind::Binary(PAGE_START.as_bytes());
    file.is_file() && storage::may_replace(file, kind, false).is_ok_and(|is_own| is_own)
}

fn warn_of_skipped(skipped: &SkippedLines) {
    output::eprint([Message::warning(match skipped.count {
        1 => format!("1 invalid line is skipped: {}", skipped.first),
        count => format!(
            "{count} invalid lines are skipped; the first is {}",
            skipped.first
        ),
    })]);
}

/// Reports the recording in `files`, which are at least one.
pub(super) fn run(
    args: &RecordingReportArgs,
    files: &[PathBuf],
    output: Option<&Path>,
    out: &mut dyn Write,
) -> anyhow::Result<ExitCode> {
    if args.check && !output::is_verbose() {
        output::set_level(Level::Quiet);
    }
    ensure!(
        !(args.changes && args.json.is_printed()),
        "--changes and --json cannot both go to standard output; write --json=FILE"
    );
    let files = &without_pages(files)[..];
    let page = if output.is_some() || !(args.check || args.json.is_printed()) {
        Some(page_file(&files[0], output)?)
    } else {
        None
    };
    let is_page_printed = page.as_deref().is_some_and(storage::is_output);
    ensure!(
        !(is_page_printed && args.json.is_printed()),
        "the page and --json cannot both go to standard output; name a file for one of them"
    );
    ensure!(
        !(is_page_printed && args.changes),
        "the page and --changes cannot both go to standard output; name a file for the page"
    );

    // The memory comes first, so that overlapping checks see the recording in their order.
    let mut memory = (args.changes).then(|| CheckMemory::open(files, &args.selection.path_flags()));
    let (analysis, omissions) = args.read(files)?;
    let history = &analysis.history;
    omissions.warn(memory.as_mut());

    let name = match files {
        [first, rest @ ..] if !rest.is_empty() => {
            format!("{} and {} more", first.display(), rest.len())
        }
        _ => files[0].display().to_string(),
    };
    ensure!(
        !args.check || (history.is_measured && history.has_dates),
        "--check needs measurements with dates, which {name} lacks; record some with `longhaul \
         measure --append FILE`"
    );

    // Neither a full disk nor a closed pipe may prevent the other output.
    let written = page.as_deref().map(|file| {
        let text = recording_report::page(history, &name, &args.selection.as_flags());
        write_page(file, &text).map(|()| shown_path(file))
    });
    let is_alarm = args.check && history.needs_attention();
    let is_json_printed = args
        .json
        .write_instead_of_text(out, || recording_report::json(history))?;
    if let Some(memory) = memory {
        memory.report_changes(&analysis, &name, out)?;
    } else if !is_json_printed && !is_page_printed {
        let page = written.as_ref().and_then(|outcome| outcome.as_deref().ok());
        let messages = if args.check {
            recording_report::alarm(history, &name)
        } else {
            recording_report::summary(history, &name, page)
        };
        output::summarize(out, !is_alarm, messages)?;
    }
    written.transpose()?;

    Ok(yes_or_no(!is_alarm))
}

fn write_page(file: &Path, text: &str) -> anyhow::Result<()> {
    if let Some(folder) = file.parent()
        && !storage::is_output(file)
    {
        output_directory::make(folder)?;
    }
    Ok(storage::write(file, text)?)
}

pub(super) fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    let actual = path.extension().unwrap_or_default();
    extensions
        .iter()
        .any(|extension| actual.eq_ignore_ascii_case(extension))
}

fn is_stream(path: &Path) -> bool {
    path == Path::new("-")
        || path.parent() == Some(Path::new("/dev"))
        || path.starts_with("/dev/fd")
        || path
            .metadata()
            .is_ok_and(|found| !found.is_file() && !found.is_dir())
}

/// Returns the file for the page of `recording`. Fails if the page must not replace it.
fn page_file(recording: &Path, output: Option<&Path>) -> anyhow::Result<PathBuf> {
    let file = choose_page_file(recording, output)?;
    ensure!(
        storage::may_replace(&file, OutputKind::Binary(PAGE_START.as_bytes()), false)?,
        "{} already exists and is not the report of a recording; name another file with --output",
        shown_path(&file)
    );
    Ok(file)
}

fn choose_page_file(recording: &Path, output: Option<&Path>) -> anyhow::Result<PathBuf> {
    if let Some(output) = output
        && !output.is_dir()
        && !output.to_string_lossy().ends_with('/')
    {
        if has_extension(output, &["html", "htm"]) || is_stream(output) {
            return Ok(output.to_owned());
        }
        ensure!(
            output.extension().is_none() && !output.exists(),
            "--output {}: expected a directory or a file name that ends in .html; for a picture, use `longhaul matrix plot`",
            shown_path(output)
        );
    }
    ensure!(
        !is_stream(recording),
        "a recording from a pipe has no name for its page; pass --output FILE.html"
    );
    let beside = if has_extension(recording, &["gz"]) {
        recording.with_extension("").with_extension("html")
    } else {
        recording.with_extension("html")
    };
    Ok(match output {
        Some(folder) => folder.join(beside.file_name().unwrap_or_default()),
        None => beside,
    })
}
