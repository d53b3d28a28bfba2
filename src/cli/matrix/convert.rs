//! `longhaul matrix convert`: the same matrix in another format, unit or layout.

use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

use clap::Args;

use super::SplitRtt;
use super::external_formats;
use super::input_notes::noted;
use super::input_options::shown;
use super::output_options::MatrixOutputArgs;
use longhaul_formats::{DelayUnit, FormatReader, NamedFormat, ReadOptions};

/// Convert a matrix to another format, unit or layout
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  longhaul matrix convert net.csv --to json
  longhaul matrix convert net.csv --unit us --no-names --delimiter tab
  longhaul matrix convert rtts.csv --split-rtt halves --output halves.csv
  longhaul matrix convert formats/graph.gml --ignore-unsupported -o graph.csv
  longhaul matrix convert net.csv --to gml
  longhaul matrix convert net.csv --to tcconfig --node paris > paris.json
  longhaul matrix convert --from tcconfig a=formats/a.json b=formats/b.json
  longhaul matrix convert --from table --split-rtt halves formats/cloud.csv
  longhaul matrix convert --from ping --split-rtt halves a,b=formats/ping.log
  cat net.csv | longhaul matrix convert - --unit us > us.csv

Delays are stored as whole nanoseconds, so conversions do not change them. Metadata lines are
kept.")]
pub(super) struct ConvertArgs {
    /// Delay matrix: a CSV, Excel, JSON, GML or GraphML file, a topology, or - for standard input;
    /// some --from formats take several files
    #[arg(value_name = "MATRIX", required = true)]
    matrices: Vec<String>,
    /// Input format, if it cannot be detected
    #[arg(long, value_name = "FORMAT", value_parser = external_formats::format())]
    from: Option<&'static NamedFormat>,
    #[command(flatten)]
    split: SplitRtt,
    /// Unit of the input's numbers, if the file does not state one: ms, us, s or ns
    #[arg(long, value_name = "UNIT")]
    latency_unit: Option<DelayUnit>,
    /// Ignore input properties other than delay, such as loss, and list them in a comment in the
    /// output
    #[arg(long)]
    ignore_unsupported: bool,
    #[command(flatten)]
    target: MatrixOutputArgs,
}

pub(super) fn run(args: &ConvertArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let options = ReadOptions {
        latency_unit: args.latency_unit,
        ignore_unsupported: args.ignore_unsupported,
        ..args.split.options()
    };
    let reader = args.from.map(|format| format.reader);
    if matches!(reader, None | Some(FormatReader::File(_))) {
        args.target.note_unused_addresses();
    }
    let matrix = match (args.from, &args.matrices[..]) {
        (
            Some(&NamedFormat {
                reader: FormatReader::File(parse),
                ..
            }),
            [file],
        ) => {
            let path = Path::new(file);
            let bytes = args.split.sheet.read_matrix(path)?;
            let matrix = parse(&shown(path), &bytes, options).map_err(anyhow::Error::from_boxed)?;
            noted(matrix, |matrix| matrix)
        }
        (Some(format), inputs) => {
            external_formats::read(format, inputs, args.target.addresses.as_deref(), options)?
        }
        (None, [file]) => {
            let network = args.split.network(Path::new(file), options)?;
            let others = network.beyond_delay();
            let mut matrix = network.into_matrix();
            if let Some(others) = others {
                anyhow::ensure!(
                    args.ignore_unsupported,
                    "{file} is an impairment file with more than delays ({others}), which a matrix \
                     cannot hold; add --ignore-unsupported to convert only the delays"
                );
                matrix.metadata.comments.push(format!("dropped: {others}"));
            }
            matrix
        }
        (None, files) => {
            anyhow::bail!(
                "expected one file, but got {}; name the output with --output, or to combine \
             several, give their format with --from",
                files.len()
            )
        }
    };
    args.split.check_used()?;
    args.target.write(&matrix, out)?;
    Ok(ExitCode::SUCCESS)
}
