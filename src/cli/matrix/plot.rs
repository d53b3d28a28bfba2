//! `longhaul matrix plot`: a heat map, or a map of the links, as SVG, PNG or PDF.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use clap::Args;

use super::input_options::MatrixSource;
use crate::cli::overwrite_protection::write_picture;
use crate::cli::unused_inputs;
use longhaul_core::sanitize::shown_path;
use longhaul_core::units::Delay;
use longhaul_network::intended::ImpairmentTableFiles;
use longhaul_network::timeline::Trace;
use longhaul_report::HeatMap;
use longhaul_report::plot::{LinkMap, PathHistory, delay_history, heat_map, link_map};

/// Plot a delay matrix as a heat map, or a trace over time, in SVG, PNG or PDF.
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  longhaul matrix plot trade.csv --output trade.svg
  longhaul matrix plot trade.csv --output trade.png --title 'Table I'
  longhaul matrix plot trace.csv --output trace.png")]
pub(super) struct PlotArgs {
    #[command(flatten)]
    source: MatrixSource,
    /// File to write; the extension (.svg, .png, .pdf) selects the format
    #[arg(long, short, alias = "out", value_name = "FILE")]
    output: PathBuf,
    /// Draw the network's links instead of a heat map, with the number of paths that use each link
    #[arg(long)]
    links: bool,
    /// Title of the plot
    #[arg(
        long,
        default_value = "One-way delay",
        default_value_if("links", "true", "Links and routes")
    )]
    title: String,
    /// Scale factor for PNG output; at 1, the image is about 820 pixels wide [default: 2]
    #[arg(long, value_name = "FACTOR")]
    scale: Option<f32>,
}

pub(super) fn run(args: &PlotArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let extension = args.output.extension().unwrap_or_default();
    if args.scale.is_some() && !extension.eq_ignore_ascii_case("png") {
        unused_inputs::warn("--scale has no effect on SVG and PDF files, which have no pixels");
    }
    if let Some(trace) = args.source.trace()? {
        return plot_trace(args, &trace, out);
    }
    let intended = args.source.intended(&ImpairmentTableFiles::default())?;
    let matrix = intended.matrix();
    let stem = args.source.stem();
    let svg = if args.links {
        let routed = intended.clone().for_lab();
        let topology = routed.topology().with_context(|| {
            format!("{} has no links; remove --links", args.source.source_name())
        })?;
        link_map(&LinkMap::from_routes(&args.title, &stem, topology))
    } else {
        heat_map(&HeatMap::from_matrix(&args.title, &stem, matrix))
    };
    write_picture(&args.output, &svg, args.scale.unwrap_or(2.0))?;
    writeln!(
        out,
        "wrote {} ({} nodes)",
        shown_path(&args.output),
        matrix.len()
    )?;
    Ok(ExitCode::SUCCESS)
}

fn plot_trace(args: &PlotArgs, trace: &Trace, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let name = args.source.source_name();
    anyhow::ensure!(
        !args.links,
        "{name} is a trace, which has no links to draw; remove --links"
    );
    let paths = trace.delay_series().into_iter().map(|series| {
        let samples = series.samples.into_iter();
        PathHistory {
            name: format!("{} → {}", series.from, series.to),
            samples: samples
                .map(|(at, delay)| {
                    (
                        at.as_duration().as_secs_f64(),
                        delay.map(Delay::as_millis_f64),
                    )
                })
                .collect(),
        }
    });
    let paths: Vec<PathHistory> = paths.collect();
    let count = paths.len();
    anyhow::ensure!(count > 0, "{name} has no delays of paths to draw");
    let svg = delay_history(&args.title, &args.source.stem(), paths);
    write_picture(&args.output, &svg, args.scale.unwrap_or(2.0))?;
    writeln!(
        out,
        "wrote {} (paths over time: {count})",
        shown_path(&args.output)
    )?;
    Ok(ExitCode::SUCCESS)
}
