//! The options that select the file and format to which a matrix is written.

use std::io::{IsTerminal, Write};
use std::path::{Path, PathBuf};

use anyhow::bail;
use clap::{Args, ValueEnum};

use super::external_formats;
use super::input_notes::print_note;
use crate::cli::terminal::EscapingWriter;
use longhaul_core::storage;
use longhaul_formats::DelayUnit;
use longhaul_formats::csv::{CsvOptions, Delimiter, to_csv};
use longhaul_matrix::DelayMatrix;

const DEFAULT_DEVICE: &str = "eth0";

/// Output file and format of a matrix.
#[derive(Debug, Clone, Args)]
pub(super) struct MatrixOutputArgs {
    /// File to write, or - for standard output
    #[arg(long, short, value_name = "FILE", default_value = "-")]
    pub(super) output: PathBuf,
    /// Output format [default: from the file extension (.json, .gml, .graphml), otherwise csv]
    #[arg(long, value_name = "FORMAT")]
    to: Option<MatrixFileFormat>,
    /// Node whose outgoing delays are written, for --to tcconfig
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// File of `name,address` lines with the nodes' addresses [default: the addresses that a lab
    /// assigns]
    #[arg(long, value_name = "FILE")]
    pub(super) addresses: Option<PathBuf>,
    /// Network interface of the node, for --to tcconfig
    #[arg(long, value_name = "NAME", default_value = DEFAULT_DEVICE)]
    device: String,
    /// Unit of the delays in CSV output: ms, us, s or ns
    #[arg(long, default_value = "ms")]
    unit: DelayUnit,
    /// Omit the node names from CSV
    #[arg(long)]
    no_names: bool,
    /// Field separator in CSV
    #[arg(long, value_name = "DELIMITER", default_value = "comma")]
    delimiter: DelimiterArg,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum MatrixFileFormat {
    /// Comma-separated values, with metadata in `#` lines
    Csv,
    /// JSON object: `{"names": …, "unit": "ns", "delays_ns": …}`
    Json,
    /// Complete directed graph, with a `latency` on each edge
    Gml,
    /// The same graph as `gml`, in XML
    Graphml,
    /// Settings file for tcconfig, with the outgoing delays of --node
    Tcconfig,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum DelimiterArg {
    Comma,
    Semicolon,
    Tab,
}

impl MatrixOutputArgs {
    /// Prints a note if `--addresses` is given but the output format ignores it. Call this only for
    /// input that has no addresses.
    pub(super) fn note_unused_addresses(&self) {
        if self.format() != MatrixFileFormat::Tcconfig && self.addresses.is_some() {
            print_note(
                "--addresses has no effect: it only applies to --to tcconfig and to input that \
                 identifies nodes by address",
            );
        }
    }

    /// Writes the matrix; `out` is standard output.
    pub(super) fn write(&self, matrix: &DelayMatrix, out: &mut dyn Write) -> anyhow::Result<()> {
        if self.format() != MatrixFileFormat::Csv && self.csv_options() != CsvOptions::default() {
            bail!(
                "--unit, --delimiter and --no-names only apply to CSV; remove them, or add --to csv"
            );
        }
        if self.format() != MatrixFileFormat::Tcconfig && self.node.is_some() {
            bail!("--node only applies to --to tcconfig; remove the option");
        }
        if self.format() != MatrixFileFormat::Tcconfig && self.device != DEFAULT_DEVICE {
            print_note("--device has no effect: it only applies to --to tcconfig");
        }
        let text = match self.format() {
            MatrixFileFormat::Csv => to_csv(matrix, self.csv_options()),
            MatrixFileFormat::Json => longhaul_formats::to_json(matrix),
            MatrixFileFormat::Gml => longhaul_formats::to_gml(matrix),
            MatrixFileFormat::Graphml => longhaul_formats::to_graphml(matrix),
            MatrixFileFormat::Tcconfig => external_formats::row(
                matrix,
                self.node.as_deref(),
                self.addresses.as_deref(),
                &self.device,
            )?,
        };
        if self.output == Path::new("-") {
            // Pipes get the exact bytes; on a terminal, control characters are escaped.
            let is_terminal = std::io::stdout().is_terminal();
            let written = if is_terminal {
                EscapingWriter::new(out).write_all(text.as_bytes())
            } else {
                out.write_all(text.as_bytes())
            };
            return Ok(written?);
        }
        Ok(storage::write(&self.output, text)?)
    }

    fn format(&self) -> MatrixFileFormat {
        let by_name = match self
            .output
            .extension()
            .and_then(|extension| extension.to_str())
        {
            Some("json") => MatrixFileFormat::Json,
            Some("gml") => MatrixFileFormat::Gml,
            Some("graphml") => MatrixFileFormat::Graphml,
            _ => MatrixFileFormat::Csv,
        };
        self.to.unwrap_or(by_name)
    }

    fn csv_options(&self) -> CsvOptions {
        let delimiter = match self.delimiter {
            DelimiterArg::Comma => Delimiter::Comma,
            DelimiterArg::Semicolon => Delimiter::Semicolon,
            DelimiterArg::Tab => Delimiter::Tab,
        };
        CsvOptions {
            unit: self.unit,
            names: !self.no_names,
            delimiter,
        }
    }
}
