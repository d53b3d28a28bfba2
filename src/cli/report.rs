//! `longhaul report`: regenerates the report of a run from its directory.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;

use longhaul_core::storage::output_directory::{self, OutputCommand};
use longhaul_core::terminal;
use longhaul_experiment::report;
use longhaul_experiment::run::{RunDescription, RunDirectory};
use longhaul_report::plot::PageFormat;

/// Write the report of a run, with verdicts, tables and figures.
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  longhaul run plan.yaml --output runs/one
  longhaul report runs/one                       # writes runs/one/report.html
  longhaul report runs/one --output paper/runs   # does not modify the run
  longhaul report runs/one --output paper/runs --width 85mm --no-titles

Writes report.html, metrics.csv, every figure as SVG, PNG and PDF in figures/, and LaTeX tables in
tables/. The output is reproducible and needs no network access. For an unfinished run, the report
covers the finished trials.
Exit code: 0 the report was written, even if claims fail; 2 the directory is not a run, or is not writable.")]
pub(super) struct ReportArgs {
    /// Directory of the run
    run: PathBuf,
    /// Output directory [default: the run's directory]
    #[arg(long, short, alias = "out", value_name = "DIR")]
    output: Option<PathBuf>,
    /// Width of the images in figures/, such as 85mm for one column of a paper [default: page
    /// width]
    #[arg(long, value_name = "WIDTH", value_parser = parse_width)]
    width: Option<f64>,
    /// Omit the titles from the images in figures/, for documents that add their own captions
    #[arg(long)]
    no_titles: bool,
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
    let (directory, description) = RunDirectory::existing(&args.run)?;
    let output = args.output.as_ref().unwrap_or(&args.run);
    if !is_same(output, &args.run) {
        output_directory::check(output, OutputCommand::Report)?;
    }
    conclude(&directory, &description, output, args.format(), out)?;
    Ok(ExitCode::SUCCESS)
}

/// Prints the verdicts of a run, then writes its report into `output`.
pub(super) fn conclude(
    directory: &RunDirectory,
    description: &RunDescription,
    output: &Path,
    format: PageFormat,
    out: &mut dyn Write,
) -> anyhow::Result<()> {
    let report = report::make(directory, description)?;
    // Print first, as the disk may be full. A closed pipe, as in `… | head`, must not prevent
    // writing the files.
    let summary = report.summary(terminal::columns(std::io::stdout()));
    let printed = out.write_all(summary.as_bytes()).and_then(|()| out.flush());
    let figures = report.write(output, format)?;
    printed?;
    writeln!(
        out,
        "\nwrote {} and {figures} figures in {}",
        output.join("report.html").display(),
        output.join("figures/").display()
    )?;
    Ok(())
}

fn is_same(a: &Path, b: &Path) -> bool {
    a == b
        || a.canonicalize()
            .is_ok_and(|a| b.canonicalize().is_ok_and(|b| a == b))
}
