//! `longhaul matrix`: check, describe, convert, make and compare delay matrices.

mod check;
mod convert;
mod diff;
mod effective_impairments;
mod external_formats;
mod generate;
mod input_notes;
mod input_options;
mod output_options;
mod plot;
mod show;
mod stats;
mod worksheet_option;

pub(in crate::cli) use input_notes::{print_note, print_warning};
pub(crate) use input_options::{MatrixSource, SplitRtt, example_matrix};
pub(crate) use show::terminal_colour;

use std::io::Write;
use std::process::ExitCode;

use clap::{Args, Subcommand};

use super::terminal::EscapingWriter;

/// Check, describe, convert, generate, compare and plot matrices.
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  longhaul matrix check net.csv
  longhaul matrix generate random --nodes 9 --seed 7 --output mine.csv
  longhaul matrix convert net.csv --to json | jq .delays_ns
  longhaul matrix diff net.csv heavy.csv --tolerance 1ms")]
pub(crate) struct MatrixArgs {
    #[command(subcommand)]
    command: MatrixCommand,
}

#[derive(Debug, Clone, Subcommand)]
enum MatrixCommand {
    Check(check::CheckArgs),
    Stats(stats::StatsArgs),
    Convert(convert::ConvertArgs),
    Generate(generate::GenerateArgs),
    Diff(diff::DiffArgs),
    Show(show::ShowArgs),
    Plot(plot::PlotArgs),
}

/// Runs the subcommand and writes its result to `out`. Returns exit code 0 on success and 1 if a
/// comparison fails; invalid input is an error.
pub(crate) fn run(args: MatrixArgs, out: &mut dyn Write) -> anyhow::Result<ExitCode> {
    match args.command {
        MatrixCommand::Check(args) => check::run(&args, &mut EscapingWriter::new(out)),
        MatrixCommand::Stats(args) => stats::run(&args, &mut EscapingWriter::new(out)),
        MatrixCommand::Convert(args) => convert::run(&args, out),
        MatrixCommand::Generate(args) => generate::run(args, out),
        MatrixCommand::Diff(args) => diff::run(&args, &mut EscapingWriter::new(out)),
        MatrixCommand::Show(args) => show::run(&args, out),
        MatrixCommand::Plot(args) => plot::run(&args, &mut EscapingWriter::new(out)),
    }
}
