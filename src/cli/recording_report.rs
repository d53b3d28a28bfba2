//! `longhaul report` for recordings.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::ensure;
use clap::Args;

use super::exit_codes::yes_or_no;
use super::json_option::JsonOutputArgs;
use super::trace_selection::TraceSelectionArgs;
use longhaul_console::output::{self, Level};
use longhaul_core::sanitize::shown_path;
use longhaul_core::storage;
use longhaul_core::storage::output_directory;
use longhaul_core::storage::overwrite_policy::OutputKind;
use longhaul_network::timeline::TraceError;
use longhaul_report::recording::{History, HistoryBuilder};
use longhaul_report::recording_report::{self, PAGE_START};

/// The options of `report` that apply only to recordings.
#[derive(Debug, Clone, Args)]
pub(super) struct RecordingReportArgs {
    /// Print only what is wrong now, and exit with 1 if anything is or the recording has stopped
    #[arg(long)]
    check: bool,
    #[command(flatten)]
    selection: TraceSelectionArgs,
    #[command(flatten)]
    json: JsonOutputArgs,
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

    fn read(&self, files: &[PathBuf]) -> anyhow::Result<History> {
        let read_part = |selection: &TraceSelectionArgs| {
            let mut builder = HistoryBuilder::default();
            let scan = selection.scan(files, &mut |sample| builder.add(sample))?;
            anyhow::Ok(builder.finish(scan))
        };

        read_part(&self.selection).or_else(|error| {
            let cause = error.downcast_ref::<TraceError>();
            if !self.check || !cause.is_some_and(TraceError::is_outside_trace) {
                return Err(error);
            }
            // The recording may have stopped before `--since`.
            match read_part(&self.selection.without_window()) {
                Ok(history) if history.has_stopped() && !self.selection.has_end() => Ok(history),
                _ => Err(error),
            }
        })
    }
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

    let history = args.read(files)?;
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
        let text = recording_report::page(&history, &name, &args.selection.as_flags());
        write_page(file, &text).map(|()| shown_path(file))
    });
    let is_alarm = args.check && history.needs_attention();
    let is_json_printed = args
        .json
        .write_instead_of_text(out, || recording_report::json(&history))?;
    if !is_json_printed && !is_page_printed {
        let page = written.as_ref().and_then(|outcome| outcome.as_deref().ok());
        let messages = if args.check {
            recording_report::alarm(&history, &name)
        } else {
            recording_report::summary(&history, &name, page)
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
