//! `longhaul matrix plot`: a heat map, a map of the links, or graphs of a trace.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use clap::Args;

use super::input_options::MatrixSource;
use crate::cli::overwrite_protection::write_picture;
use crate::cli::unused_inputs;
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_core::sanitize::shown_path;
use longhaul_network::intended::ImpairmentTableFiles;
use longhaul_report::HeatMap;
use longhaul_report::plot::{LinkMap, heat_map, link_map};
use longhaul_report::recording::{History, HistoryBuilder};
use longhaul_report::recording_report::{self, MAX_PICTURE_GRAPHS};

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
    #[arg(long, short, value_name = "FILE")]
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
    let mut builder = HistoryBuilder::default();
    if let Some(scan) = args.source.scan_trace(&mut |sample| builder.add(sample))? {
        return plot_trace(args, &builder.finish(scan), out);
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
    output::print(
        out,
        [Message::result(format!(
            "wrote {} ({} nodes)",
            shown_path(&args.output),
            matrix.len()
        ))],
    )?;
    Ok(ExitCode::SUCCESS)
}

fn plot_trace(args: &PlotArgs, history: &History, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let name = args.source.source_name();
    anyhow::ensure!(
        !args.links,
        "{name} is a trace, which has no links to draw; remove --links"
    );
    let count = history.paths.len();
    let svg = recording_report::picture(history, &args.title, &args.source.stem());
    write_picture(&args.output, &svg, args.scale.unwrap_or(2.0))?;
    output::print(
        out,
        [Message::result(format!(
            "wrote {} (paths over time: {count})",
            shown_path(&args.output)
        ))],
    )?;
    if count > MAX_PICTURE_GRAPHS {
        output::print(
            out,
            [Message::note(format!(
                "drew the {MAX_PICTURE_GRAPHS} paths that changed most; select others with --path"
            ))],
        )?;
    }
    Ok(ExitCode::SUCCESS)
}
