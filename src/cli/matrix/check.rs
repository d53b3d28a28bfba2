//! `longhaul matrix check`: validates a file and prints a one-line summary.

use std::io::Write;
use std::process::ExitCode;

use clap::Args;
use serde_json::json;

use super::{MatrixSource, print_note};
use crate::cli::json_option::JsonOutputArgs;
use crate::cli::output_formatting::json_instead;
use crate::cli::shared_args::read_text;
use longhaul_console::output;
use longhaul_core::formats;
use longhaul_core::message::{Message, results};
use longhaul_core::terminal::EscapingWriter;
use longhaul_experiment_kinds::programs::LabPrograms;
use longhaul_formats::DelayUnit;
use longhaul_matrix::statistics::asymmetry;
use longhaul_network::intended::ImpairmentTableFiles;

/// Validate a matrix or impairment file, and print a summary
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  longhaul matrix check net.csv
  longhaul matrix check rtts.csv --split-rtt halves
  longhaul matrix check net.yaml --show
  cat net.csv | longhaul matrix check - --json

Exit code: 0 the file is valid, 2 it is invalid (the error shows the position).")]
pub(super) struct CheckArgs {
    #[command(flatten)]
    source: MatrixSource,
    #[command(flatten)]
    json: JsonOutputArgs,
    /// Also print the delay, loss and other impairments of every path
    #[arg(long)]
    show: bool,
}

pub(super) fn run(args: &CheckArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    let table_files = ImpairmentTableFiles::default();
    let intended = match args.source.intended(&table_files) {
        Err(_) if args.source.is_table_of_regions() => {
            let table = args.source.between_regions(&table_files)?;
            print_note(
                "this is a table of regions, whose diagonal has the delays within them; a lab needs \
                 an impairment file that names it as `matrix` and lists the nodes under `regions`",
            );
            table
        }
        other => other?,
    };
    let matrix = intended.matrix();
    if let Some(file) = args.source.impairment_file() {
        let programs =
            LabPrograms::parse(file, &read_text(file)?, matrix.names(), intended.regions())?;
        output::eprint(programs.iter().flat_map(LabPrograms::warnings));
    }
    let delays: Vec<_> = matrix
        .paths()
        .map(|(from, to)| matrix.delay(from, to))
        .collect();
    let min = delays.iter().copied().min().unwrap_or_default();
    let max = delays.iter().copied().max().unwrap_or_default();
    let is_symmetric = asymmetry(matrix).is_none();
    let nodes = matrix.len();
    let paths = nodes * (nodes - 1);
    let beyond = intended.beyond_delay();
    if json_instead(&args.json, out, formats::MATRIX_CHECK, || {
        let mut document = json!({
            "nodes": nodes,
            "paths": paths,
            "min_ms": min.as_millis_f64(),
            "max_ms": max.as_millis_f64(),
            "symmetric": is_symmetric,
        });
        if let Some(beyond) = &beyond {
            document["beyond_delay"] = json!(beyond);
        }
        document
    })? {
        return Ok(ExitCode::SUCCESS);
    }
    let shape = ["asymmetric", "symmetric"][usize::from(is_symmetric)];
    let mut range = DelayUnit::Ms.format(min.as_nanos());
    if min != max {
        range.extend(["–", &DelayUnit::Ms.format(max.as_nanos())]);
    }
    if args.show {
        write!(out, "{}", super::effective_impairments::paths(&intended))?;
    }

    let out = &mut EscapingWriter::new(out);
    output::print(
        out,
        results(beyond.map(|beyond| format!("other impairments: {beyond}"))),
    )?;
    output::print(out, intended.note_messages())?;
    output::print(
        out,
        [Message::result(format!(
            "ok: {nodes} nodes, {paths} paths, {range} ms one-way, {shape}"
        ))],
    )?;
    Ok(ExitCode::SUCCESS)
}
