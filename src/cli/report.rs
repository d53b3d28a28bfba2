//! `longhaul report`: regenerates the report of a run from its directory, or reports a recording.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::ensure;
use clap::Args;

use super::trace_selection::TraceSelectionArgs;
use super::unused_inputs;
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::sanitize::shown_path;
use longhaul_core::storage::output_directory::{self, OutputCommand};
use longhaul_core::storage::overwrite_policy::OutputKind;
use longhaul_core::{storage, terminal};
use longhaul_experiment::report;
use longhaul_experiment::run::{RunDescription, RunDirectory};
use longhaul_report::plot::PageFormat;
use longhaul_report::recording::HistoryBuilder;
use longhaul_report::recording_report::{self, PAGE_START};

/// Write the report of a run, or of a recording of delay and loss.
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  longhaul run plan.yaml --output runs/one
  longhaul report runs/one                       # writes runs/one/report.html
  longhaul report day.csv                        # writes day.html
  longhaul report runs/one --output paper/runs --width 85mm --no-titles
  longhaul report day.csv --since 2h --path oslo --output oslo.html

For a run, writes report.html, metrics.csv, every figure as SVG, PNG and PDF in figures/, and LaTeX
tables in tables/. The output is reproducible and needs no network access. For an unfinished run,
the report covers the finished trials.

For a recording from `measure --append` or `watch --append`, prints what changed, where and when, and writes one page with the graphs of the paths.

Exit code: 0 the report was written, even if claims fail or there are incidents; 2 the input is not a run or a recording, or the output is not writable.")]
pub(super) struct ReportArgs {
    /// Directory of a run, or file of a recording
    run: PathBuf,
    /// Output directory, or .html file for a recording [default: the directory of the run or
    /// recording]
    #[arg(long, short, alias = "out", value_name = "PATH")]
    output: Option<PathBuf>,
    /// Width of the images in figures/, such as 85mm for one column of a paper [default: page
    /// width]
    #[arg(long, value_name = "WIDTH", value_parser = parse_width)]
    width: Option<f64>,
    /// Omit the titles from the images in figures/, for documents that add their own captions
    #[arg(long)]
    no_titles: bool,
    #[command(flatten)]
    selection: TraceSelectionArgs,
}

impl ReportArgs {
    fn format(&self) -> PageFormat {
        let has_heading = !self.no_titles;
        match self.width {
            Some(width) => PageFormat::column(width, has_heading),
            None => PageFormat {
                has_heading,
                ..PageFormat::default()
            },
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("expected a width from 40mm to 500mm, such as 85mm, 3.35in or 241pt")]
struct ParseWidthError;

/// Parses a width such as `85mm`, `8.5cm`, `3.35in` or `241pt` into millimetres.
fn parse_width(text: &str) -> Result<f64, ParseWidthError> {
    let units = [
        ("mm", 1.0),
        ("cm", 10.0),
        ("in", 25.4),
        ("pt", 25.4 / 72.27),
    ];
    units
        .into_iter()
        .find_map(|(unit, factor)| {
            let number: f64 = text.strip_suffix(unit)?.trim().parse().ok()?;
            Some(number * factor)
        })
        .filter(|width| (40.0..=500.0).contains(width))
        .ok_or(ParseWidthError)
}

pub(super) fn run(args: &ReportArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    if is_recording(&args.run) {
        report_recording(args, out)?;
        return Ok(ExitCode::SUCCESS);
    }
    let (directory, description) = RunDirectory::existing(&args.run)?;
    ensure!(
        !args.selection.is_given(),
        "--since, --until and --path apply to a recording, but {} is a run; remove them",
        shown_path(&args.run)
    );
    let output = args.output.as_ref().unwrap_or(&args.run);
    if !is_same(output, &args.run) {
        output_directory::check(output, OutputCommand::Report)?;
    }
    let answer = conclude(&directory, &description, output, args.format(), out)?;
    output::print(out, answer)?;
    Ok(ExitCode::SUCCESS)
}

fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    let actual = path.extension().unwrap_or_default();
    extensions
        .iter()
        .any(|extension| actual.eq_ignore_ascii_case(extension))
}

/// The extension of a missing or mistaken file selects the more helpful error.
fn is_recording(input: &Path) -> bool {
    if input.exists() {
        !input.is_dir() && !has_extension(input, &["yaml", "yml", "json"])
    } else {
        input == Path::new("-") || has_extension(input, &["csv", "tsv"])
    }
}

fn report_recording(args: &ReportArgs, out: &mut dyn Write) -> anyhow::Result<()> {
    for (option, is_given) in [
        ("--width", args.width.is_some()),
        ("--no-titles", args.no_titles),
    ] {
        if is_given {
            unused_inputs::warn(&format!(
                "{option} has no effect on the report of a recording, which is one page"
            ));
        }
    }
    let file = page_file(&args.run, args.output.as_deref())?;
    ensure!(
        storage::may_replace(&file, OutputKind::Binary(PAGE_START.as_bytes()), false)?,
        "{} already exists and is not the report of a recording; name another file with --output",
        shown_path(&file)
    );
    let mut builder = HistoryBuilder::default();
    let scan = args
        .selection
        .scan(&args.run, &mut |sample| builder.add(sample))?;
    let history = builder.finish(scan);
    let name = args.run.to_string_lossy();
    let page = recording_report::page(&history, &name, &args.selection.as_flags());
    if storage::is_output(&file) {
        return Ok(storage::write(&file, page)?);
    }
    // Neither a full disk nor a closed pipe may prevent the other output.
    let summary = recording_report::summary(&history, &name);
    let printed = output::print(out, summary.lines());
    if let Some(folder) = file.parent() {
        output_directory::make(folder)?;
    }
    storage::write(&file, page)?;
    printed?;
    output::print(out, [format!("\nwrote {}", shown_path(&file))])?;
    Ok(())
}

fn is_stream(path: &Path) -> bool {
    path == Path::new("-")
        || path.parent() == Some(Path::new("/dev"))
        || path.starts_with("/dev/fd")
        || path
            .metadata()
            .is_ok_and(|found| !found.is_file() && !found.is_dir())
}

/// Returns the file for the page of `recording`.
fn page_file(recording: &Path, output: Option<&Path>) -> anyhow::Result<PathBuf> {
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
    let beside = recording.with_extension("html");
    Ok(match output {
        Some(folder) => folder.join(beside.file_name().unwrap_or_default()),
        None => beside,
    })
}

/// Prints the verdicts of a run, then writes its report into `folder`. Returns the answer, with
/// which the caller ends.
pub(super) fn conclude(
    directory: &RunDirectory,
    description: &RunDescription,
    folder: &Path,
    format: PageFormat,
    out: &mut dyn Write,
) -> anyhow::Result<Vec<Message>> {
    let report = report::make(directory, description)?;
    let written = print_and_write(&report, folder, format, true, out)?;
    output::print(out, [Message::pointer(written)])?;
    Ok(report.answer())
}

/// Prints the summary and writes the files. Returns a line that names them.
pub(super) fn print_and_write(
    report: &report::Report,
    folder: &Path,
    format: PageFormat,
    is_success: bool,
    out: &mut dyn Write,
) -> anyhow::Result<String> {
    let columns = terminal::columns(std::io::stdout());
    let messages = if output::is_verbose() {
        let text = report.summary(columns) + "\n" + &report.closing_lines(folder);
        vec![Message::detail(text.trim_end())]
    } else {
        report.brief(columns)
    };

    // Print first, as the disk may be full. A closed pipe, as in `… | head`, must not prevent
    // writing the files.
    let printed = output::summarize(out, is_success, messages);
    let figures = report.write(folder, format)?;
    printed?;
    Ok(format!(
        "wrote {} and {figures} figures in {}",
        folder.join("report.html").display(),
        folder.join("figures/").display()
    ))
}

fn is_same(a: &Path, b: &Path) -> bool {
    a == b
        || a.canonicalize()
            .is_ok_and(|a| b.canonicalize().is_ok_and(|b| a == b))
}
