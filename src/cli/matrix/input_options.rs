//! The options that select a matrix or network to read, and say how to read it.

mod node_list;
mod recordings;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::bail;
use clap::{Args, ValueEnum};

use super::input_notes::{noted, print_note};
use super::worksheet_option::SheetArg;
use crate::cli::output_formatting::stem;
use crate::cli::trace_selection::TraceSelectionArgs;
use longhaul_core::file_kind::FileKind;
use longhaul_formats::csv::{CsvOptions, to_csv};
use longhaul_formats::{
    NonDelayImpairments, Problem, ReadOptions, RegionTable, RowEnds, RttSplit, import, parse_table,
};
use longhaul_matrix::DelayMatrix;
use longhaul_network::intended::{
    ImpairmentTableFiles, IntendedNetwork, LookupNode, NetworkLoadError, is_impairment_file,
};
use longhaul_network::timeline::{TraceSample, TraceScan};
use longhaul_sheet::Sheet;

/// The built-in example matrix.
const EXAMPLE: &str = include_str!("../../../matrices/trade.csv");
const EXAMPLE_NAME: &str = "example.csv";

/// Returns the built-in matrix that `--example` selects.
pub(crate) fn example_matrix() -> anyhow::Result<DelayMatrix> {
    let options = ReadOptions::default();
    Ok(longhaul_formats::parse(
        EXAMPLE_NAME,
        EXAMPLE.as_bytes(),
        options,
    )?)
}

/// A delay matrix on a command line.
#[derive(Debug, Clone, Args)]
pub(crate) struct MatrixSource {
    /// Delay matrix (CSV, Excel, JSON, GML or GraphML), impairment file (.yaml), containerlab or
    /// Kollaps topology, or cloud regions (aws:us-east-1,eu-west-1); - reads standard input
    #[arg(value_name = "MATRIX", required_unless_present = "example")]
    matrix: Option<PathBuf>,
    /// Use the built-in example matrix: nine nodes, 3 to 40 ms apart
    #[arg(long, conflicts_with = "matrix")]
    example: bool,
    #[command(flatten)]
    split: SplitRtt,
}

impl MatrixSource {
    /// Creates a source that reads `file`.
    pub(in crate::cli) fn from_file(file: PathBuf, split: SplitRtt) -> Self {
        Self {
            matrix: Some(file),
            example: false,
            split,
        }
    }

    /// Reads the matrix, or only the delays of an impairment file or a topology.
    pub(crate) fn load(&self) -> anyhow::Result<DelayMatrix> {
        Ok(self
            .intended(&ImpairmentTableFiles::default())?
            .into_matrix())
    }

    /// Reads a matrix or an impairment file, together with tables of jitter, loss and rate.
    pub(crate) fn intended(
        &self,
        table_files: &ImpairmentTableFiles,
    ) -> anyhow::Result<IntendedNetwork> {
        let intended = IntendedNetwork::load_beside(
            self.file(),
            table_files,
            self.split.options(),
            |file: &Path| {
                let is_example = self.matrix.is_none() && file == Path::new(EXAMPLE_NAME);
                if is_example {
                    Ok(EXAMPLE.as_bytes().to_vec())
                } else {
                    self.split.read_file(file)
                }
            },
        )?;
        self.split.check_used()?;
        Ok(noted(intended, IntendedNetwork::matrix))
    }

    /// Like [`Self::intended`], but for a file that gives delays between regions instead of nodes.
    pub(crate) fn between_regions(
        &self,
        table_files: &ImpairmentTableFiles,
    ) -> anyhow::Result<IntendedNetwork> {
        let Some(file) = &self.matrix else {
            return self.intended(table_files);
        };
        let intended = self.split.between_regions(file, table_files)?;
        self.split.check_used()?;
        Ok(intended)
    }

    /// Passes the selected samples to `each` and prints the notes, if the file is a trace.
    pub(super) fn scan_trace(
        &self,
        each: &mut dyn FnMut(TraceSample),
    ) -> anyhow::Result<Option<TraceScan>> {
        let Some(file) = &self.matrix else {
            return Ok(None);
        };
        let Some((scan, has_round_trips)) = self.split.scan(file, each)? else {
            return Ok(None);
        };
        self.split.check_used()?;
        let name = self.source_name();
        let unused = if has_round_trips {
            self.split.for_one_way_delays()
        } else {
            self.split.clone()
        };
        if let Some(why) = unused.without_tables() {
            bail!("{name} is a trace: {why}");
        }
        Ok(Some(scan))
    }

    /// Returns `true` if the file is a table whose corner says `region`.
    pub(super) fn is_table_of_regions(&self) -> bool {
        let file = self.matrix.as_deref().filter(|file| file.is_file());
        let table = file.filter(|file| recordings::open(file).is_none());
        let bytes = table.and_then(|file| self.split.sheet.read_matrix(file).ok());
        let text = String::from_utf8_lossy(bytes.as_deref().unwrap_or_default());
        let header = Sheet::from_text("", &*text)
            .ok()
            .and_then(|sheet| sheet.rows().next());
        header.is_some_and(|header| header.get(0).to_lowercase().starts_with("region"))
    }

    /// Like [`Self::between_regions`], but the rules of an impairment file may also name `nodes`.
    pub(in crate::cli) fn for_members(
        &self,
        table_files: &ImpairmentTableFiles,
        nodes: &[LookupNode],
    ) -> anyhow::Result<IntendedNetwork> {
        let Some(file) = &self.matrix else {
            return self.intended(table_files);
        };
        let intended = self.split.for_members(file, table_files, nodes)?;
        self.split.check_used()?;
        Ok(intended)
    }

    fn file(&self) -> &Path {
        self.matrix.as_deref().unwrap_or(Path::new(EXAMPLE_NAME))
    }

    /// Returns the path of the input if it is an impairment file.
    pub(crate) fn impairment_file(&self) -> Option<&Path> {
        self.matrix
            .as_deref()
            .filter(|file| is_impairment_file(file))
    }

    /// Returns the default name of a lab or run, derived from the file name.
    pub(crate) fn stem(&self) -> String {
        match self.node_list() {
            // Otherwise the text after the last dot would count as an extension.
            Some(list) => stem(Path::new(&format!("{list}.csv")), "lab"),
            None => stem(self.file(), "lab"),
        }
    }

    /// Returns the file name of the matrix, for messages and records.
    pub(crate) fn source_name(&self) -> String {
        self.file().display().to_string()
    }
}

/// Options for tables that do not say everything themselves.
#[derive(Debug, Clone, Args)]
#[allow(clippy::struct_field_names)] // `--split-rtt` is the name of the option
pub(crate) struct SplitRtt {
    /// Method for converting a table of round-trip times (`# kind: rtt`) to one-way delays
    #[arg(long, value_name = "METHOD", num_args = 0..=1, default_missing_value = "halves")]
    split_rtt: Option<RttSplitArg>,
    /// Whether the rows of a table (or the outer keys in JSON) are senders or receivers [default:
    /// as declared in the file, or senders]
    #[arg(long, value_name = "ROLE")]
    rows: Option<RowOrientationArg>,
    #[command(flatten)]
    pub(in crate::cli) sheet: SheetArg,
    #[command(flatten)]
    pub(in crate::cli) selection: TraceSelectionArgs,
    #[arg(skip)]
    state: Arc<recordings::ReadState>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum RowOrientationArg {
    /// Each row lists the delays from one sender
    Senders,
    /// Each row lists the delays to one receiver
    Receivers,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum RttSplitArg {
    /// Each one-way delay is half of the round-trip time in its cell
    Halves,
}

impl SplitRtt {
    /// Reads a matrix from a file, or from standard input for `-`.
    pub(crate) fn load(&self, path: &Path) -> anyhow::Result<DelayMatrix> {
        let bytes = self.read_file(path)?;
        let network = self
            .parse_network(path, &bytes, self.options())
            .or_else(|error| {
                match self.imported_impairments(path, &bytes) {
                    // A path without a route has a delay of 0, and would pass for the fastest.
                    Some(others) if others.unreachable.is_empty() => {
                        self.intended_from(path, &bytes)
                    }
                    _ => Err(error),
                }
            })?;
        self.check_selection_used()?;
        if let Some(others) = network.beyond_delay() {
            print_note(&format!(
                "only the delays of {} are used, not its {others}",
                shown(path)
            ));
        }
        Ok(network.into_matrix())
    }

    /// Reads an impairment file as a whole, and of any other file only the delays.
    pub(super) fn network(
        &self,
        path: &Path,
        options: ReadOptions,
    ) -> anyhow::Result<IntendedNetwork> {
        self.parse_network(path, &self.read_file(path)?, options)
    }

    /// Reads two files for a comparison. If one has only delays, the rates of a graph or topology
    /// are dropped with a note, so that such a file equals its conversion to a matrix.
    pub(super) fn comparable(
        &self,
        first: &Path,
        second: &Path,
    ) -> anyhow::Result<[IntendedNetwork; 2]> {
        let files = [
            (first, self.read_file(first)?),
            (second, self.read_file(second)?),
        ];
        let both_have_impairments = files.iter().all(|(path, bytes)| {
            is_network_file(path, bytes) || self.imported_impairments(path, bytes).is_some()
        });
        let [first, second] = files.map(|(path, bytes)| {
            if both_have_impairments {
                return self.intended_from(path, &bytes);
            }
            match self.parse_network(path, &bytes, self.options()) {
                Err(_) if self.imported_impairments(path, &bytes).is_some() => {
                    self.intended_from(path, &bytes)
                }
                result => result,
            }
        });
        Ok([first?, second?])
    }

    /// Returns the impairments of a valid topology, graph or list that has more than delays.
    fn imported_impairments(&self, path: &Path, bytes: &[u8]) -> Option<NonDelayImpairments> {
        let others = import(&shown(path), bytes, self.options())
            .ok()?
            .impairments;
        (others != NonDelayImpairments::default()).then_some(others)
    }

    fn parse_network(
        &self,
        path: &Path,
        bytes: &[u8],
        options: ReadOptions,
    ) -> anyhow::Result<IntendedNetwork> {
        if is_network_file(path, bytes) {
            anyhow::ensure!(
                options.latency_unit.is_none(),
                "--latency-unit does not apply to an impairment file; remove the option"
            );
            return self.intended_from(path, bytes);
        }
        let matrix = longhaul_formats::parse(&shown(path), bytes, options)?;
        Ok(IntendedNetwork::plain(noted(matrix, |matrix| matrix)))
    }

    /// Fails if an option applied to none of the files that were read.
    pub(in crate::cli) fn check_used(&self) -> anyhow::Result<()> {
        self.sheet.check_used()?;
        self.check_selection_used()
    }

    /// Reads a matrix or an impairment file.
    pub(crate) fn intended(&self, path: &Path) -> anyhow::Result<IntendedNetwork> {
        Ok(noted(
            IntendedNetwork::load(path, self.options(), |file| self.read_file(file))?,
            IntendedNetwork::matrix,
        ))
    }

    /// Like [`Self::intended`], for a file whose `bytes` have been read already.
    pub(in crate::cli) fn intended_from(
        &self,
        path: &Path,
        bytes: &[u8],
    ) -> anyhow::Result<IntendedNetwork> {
        let intended = IntendedNetwork::load(path, self.options(), |file| {
            if file == path {
                Ok(bytes.to_vec())
            } else {
                self.read_file(file)
            }
        })?;
        Ok(noted(intended, IntendedNetwork::matrix))
    }

    /// Reads a matrix or an impairment file that gives delays between regions. The diagonal of a
    /// table may give the delay within each region.
    pub(crate) fn between_regions(
        &self,
        path: &Path,
        table_files: &ImpairmentTableFiles,
    ) -> anyhow::Result<IntendedNetwork> {
        // Read only once, as the path may be standard input.
        let table = self.read_file(path)?;
        let load = |table: &[u8], options| {
            let bytes = |file: &Path| {
                if file == path {
                    return Ok(table.to_vec());
                }
                self.read_file(file)
            };
            IntendedNetwork::load_beside(path, table_files, options, bytes)
        };
        let intended = load(&table, self.options());
        let has_diagonal = !is_impairment_file(path)
            && matches!(&intended, Err(NetworkLoadError::Matrix(error)) if matches!(*error.problem, Problem::Diagonal { .. }));
        if !has_diagonal {
            return Ok(noted(intended?, IntendedNetwork::matrix));
        }
        let name = path.display().to_string();
        let has_side_files = [&table_files.jitter, &table_files.loss, &table_files.rate]
            .into_iter()
            .any(Option::is_some);
        if self.rows.is_some() && has_side_files {
            bail!(
                "--rows cannot be combined with --jitter, --loss or --rate, because {name} has \
                 latencies within regions; transpose all the tables so that their rows are senders"
            );
        }
        let regions = RegionTable::parse(&name, &table, self.options())?;
        let within = (0..regions.names.len()).map(|region| regions.within(region));
        let between = parse_table(&name, &table, self.options())?;
        let between = to_csv(&noted(between, |matrix| matrix), CsvOptions::default());
        let intended = load(between.as_bytes(), ReadOptions::default())?;
        Ok(noted(intended, IntendedNetwork::matrix).with_within(within.collect()))
    }

    /// Like [`Self::between_regions`], but the rules of an impairment file may also name `nodes`.
    pub(in crate::cli) fn for_members(
        &self,
        path: &Path,
        table_files: &ImpairmentTableFiles,
        nodes: &[LookupNode],
    ) -> anyhow::Result<IntendedNetwork> {
        if !is_impairment_file(path) {
            return self.between_regions(path, table_files);
        }
        let intended = IntendedNetwork::load_for_members(
            path,
            table_files,
            self.options(),
            nodes,
            |file: &Path| self.read_file(file),
        )?;
        Ok(noted(intended, IntendedNetwork::matrix))
    }

    /// Returns the error message for using table options with a file that has no tables, or `None`
    /// if no table option is set.
    pub(crate) fn without_tables(&self) -> Option<&'static str> {
        if self.split_rtt.is_some() {
            return Some(
                "--split-rtt only applies to round-trip times, but these are one-way delays",
            );
        }
        self.rows.is_some().then_some(
            "--rows only applies to tables, but this file gives `from` and `to` for each path",
        )
    }

    /// Returns the options without `--split-rtt`.
    pub(in crate::cli) fn for_one_way_delays(&self) -> Self {
        Self {
            split_rtt: None,
            ..self.clone()
        }
    }

    pub(in crate::cli) fn options(&self) -> ReadOptions {
        let split_rtt = self.split_rtt.map(|RttSplitArg::Halves| RttSplit::Halves);
        let rows = self.rows.map(|rows| match rows {
            RowOrientationArg::Senders => RowEnds::Senders,
            RowOrientationArg::Receivers => RowEnds::Receivers,
        });
        ReadOptions {
            split_rtt,
            rows,
            ..ReadOptions::default()
        }
    }

    /// Formats the given options as flags, each preceded by a space. They become part of the
    /// command that is recorded in a generated matrix.
    pub(in crate::cli) fn as_flags(&self) -> String {
        let split = if self.split_rtt.is_some() {
            " --split-rtt halves"
        } else {
            ""
        };
        let rows = match self.rows {
            Some(RowOrientationArg::Senders) => " --rows senders",
            Some(RowOrientationArg::Receivers) => " --rows receivers",
            None => "",
        };
        format!(
            "{split}{rows}{}{}",
            self.sheet.as_flag(),
            self.selection.as_flags()
        )
    }
}

/// Returns `true` for an impairment file, but not for a topology that is also written in YAML.
fn is_network_file(path: &Path, bytes: &[u8]) -> bool {
    is_impairment_file(path) && FileKind::detect(bytes) == Some(FileKind::Network)
}

/// Returns the name of a file for error messages.
pub(super) fn shown(path: &Path) -> String {
    if path == Path::new("-") {
        "<stdin>".to_owned()
    } else {
        path.display().to_string()
    }
}
