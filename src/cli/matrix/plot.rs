//! `longhaul matrix plot`: a heat map as SVG, PNG or PDF.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;

use super::files::MatrixSource;
use crate::cli::outputs::write_picture;
use longhaul_core::wording::shown_path;
use longhaul_report::HeatMap;
use longhaul_report::plot::heat_map;

/// Draw a delay matrix as a heat map into an SVG, PNG or PDF file.
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  longhaul matrix plot trade.csv --output trade.svg
  longhaul matrix plot trade.csv --output trade.png --title 'Table I'")]
pub(super) struct PlotArgs {
    #[command(flatten)]
    source: MatrixSource,
    /// File to write; the extension (.svg, .png, .pdf) selects the format
    #[arg(long, short, alias = "out", value_name = "FILE")]
    output: PathBuf,
    /// Title of the picture
    #[arg(long, default_value = "One-way delay")]
    title: String,
    /// Pixels of a PNG per unit of the picture, which is about 820 wide
    #[arg(long, value_name = "FACTOR", default_value_t = 2.0)]
    scale: f32,
}

pub(super) fn run(args: &PlotArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let matrix = args.source.load()?;
    let map = HeatMap::from_matrix(&args.title, &args.source.stem(), &matrix);
    write_picture(&args.output, &heat_map(&map), args.scale)?;
    writeln!(out, "{}: {} nodes", shown_path(&args.output), matrix.len())?;
    Ok(ExitCode::SUCCESS)
}
