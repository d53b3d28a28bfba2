//! `longhaul report`: regenerates the report of a run from its directory, or reports a recording.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::bail;
use clap::Args;

use super::exit_codes::yes_or_no;
use super::recording_report::{self, RecordingReportArgs, has_extension};
use super::unused_inputs;
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::sanitize::shown_path;
use longhaul_core::storage::output_directory::{self, OutputCommand};
use longhaul_core::terminal;
use longhaul_experiment::report;
use longhaul_experiment::run::{RunDescription, RunDirectory};
use longhaul_report::plot::PageFormat;

/// Write the report of a run, or of a recording of delay and loss.
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  longhaul run plan.yaml --output runs/one
  longhaul report runs/one                       # writes runs/one/report.html
  longhaul report week.csv                       # writes week.html
  longhaul report runs/one --output paper/runs --width 85mm --no-titles
  longhaul report week.csv --since 2026-12-03 --path oslo --output oslo.html
  longhaul report ping.log                       # the output of ping -D
  longhaul report day.csv* --check --changes     # from cron, with rotated files

For a run, writes report.html, metrics.csv, every figure as SVG, PNG and PDF in figures/, and LaTeX
tables in tables/. The output is reproducible and needs no network access. For an unfinished run,
the report covers the finished trials.

For a recording from `measure --append` or `watch --append`, a table such as time,rtt, or a log of `ping -D`, prints what is wrong now and what changed before, and writes one page with the graphs of the paths. With --check or --json, the page needs --output.

Exit code: 0 the report was written, even if claims fail or there are incidents; 1 with --check, something is wrong now; 2 the input is not a run or a recording, or the output is not writable.")]
pub(super) struct ReportArgs {
    /// Directory of a run, or the files of a recording, which may be gzipped
    #[arg(required = true)]
    run: Vec<PathBuf>,
    /// Output directory, or .html file for a recording [default: the directory of the run or
    /// recording]
    #[arg(long, short, value_name = "PATH")]
    output: Option<PathBuf>,
    /// Width of the images in figures/, such as 85mm for one column of a paper [default: page
    /// width]
    #[arg(long, value_name = "WIDTH", value_parser = parse_width)]
    width: Option<f64>,
    /// Omit the titles from the images in figures/, for documents that add their own captions
    #[arg(long)]
    no_titles: bool,
    #[command(flatten)]
    recording: RecordingReportArgs,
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
    let [run] = args.run.as_slice() else {
        return report_recording(args, out);
    };
    if is_recording(run) {
        return report_recording(args, out);
    }

    let (directory, description) = RunDirectory::for_reading(run)?;
    args.recording.refuse_for_run(run)?;
    let output = args.output.as_ref().unwrap_or(run);
    if !is_same(output, run) {
        output_directory::check(output, OutputCommand::Report)?;
    }
    let answer = conclude(&directory, &description, output, args.format(), out)?;
    output::print(out, answer)?;
    Ok(ExitCode::SUCCESS)
}

/// The extension of a missing or mistaken file selects the more helpful error.
fn is_recording(input: &Path) -> bool {
    if input.exists() {
        !input.is_dir() && !has_extension(input, &["yaml", "yml", "json"])
    } else {
        input == Path::new("-") || has_extension(input, &["csv", "tsv", "gz", "log"])
    }
}

fn report_recording(args: &ReportArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    if let Some(folder) = args.run.iter().find(|input| input.is_dir()) {
        bail!(
            "{} is a folder; name one run, or only the files of a recording",
            shown_path(folder)
        );
    }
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
    recording_report::run(&args.recording, &args.run, args.output.as_deref(), out)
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

/// Names the failures of the run in `folder` as a whole: violated invariants and unused delays.
/// Returns `code`, or 1 in place of 0 if there are any.
pub(super) fn judge_run(
    folder: &Path,
    code: ExitCode,
    out: &mut dyn Write,
) -> anyhow::Result<ExitCode> {
    let (directory, description) = RunDirectory::existing(folder)?;
    let mut failures = report::violated_invariants(&directory, &description)?;
    if report::has_unused_delays(&directory, &description)? {
        failures.push(
            "no packet was delayed in any trial; let the load reach its server by the name of \
             another node, not by localhost"
                .to_owned(),
        );
    }
    let lines = failures
        .iter()
        .map(|text| Message::failure(format!("FAIL: {text}")));
    output::print(out, lines)?;

    Ok(if code == ExitCode::SUCCESS {
        yes_or_no(failures.is_empty())
    } else {
        code
    })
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

pub(super) fn is_same(a: &Path, b: &Path) -> bool {
    a == b
        || a.canonicalize()
            .is_ok_and(|a| b.canonicalize().is_ok_and(|b| a == b))
}
