//! Arguments that several subcommands share: the matrix to read, the backend to use.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::{Args, ValueEnum};
use longhaul_agent::central_line::DelayLineMode;
use longhaul_console::backend_option::BackendArgs;

use super::matrix::MatrixSource;
use longhaul_core::limited_reader;
use longhaul_core::program::time;
use longhaul_core::units::{Delay, Probability, Rate, Rtt, Span};
use longhaul_formats::{Quantity, SheetChoice, read_table_file};
use longhaul_matrix::DelayMatrix;
use longhaul_measure::Tolerance;
use longhaul_network::intended::{ImpairmentTableFiles, IntendedNetwork, LookupNode};
use longhaul_shaping::{BackendChoice, BackendChoiceError};
use longhaul_testbed::MeasureOptions;
use longhaul_testbed::port::BackendChoices;
use longhaul_verify::default_probes;

/// Reads a file as text.
pub(super) fn read_text(path: &Path) -> anyhow::Result<String> {
    let text = limited_reader::read(path);
    // Format the error instead of chaining it: its message already includes the cause.
    text.map_err(|problem| anyhow::anyhow!("{}: {problem}", path.display()))
}

/// Reads a table as text. For a workbook, reads its only non-empty sheet.
pub(super) fn table_text(path: &Path) -> anyhow::Result<String> {
    Ok(read_table_file(path, SheetChoice::Only)?.text)
}

/// The matrix of a command that applies it, with what its paths do beyond delay.
#[derive(Debug, Clone, Args)]
pub(super) struct MatrixInputArgs {
    #[command(flatten)]
    source: MatrixSource,
    /// One-way delay of all paths, for a list of nodes such as app,db,cache in place of MATRIX
    #[arg(long, value_name = "TIME", conflicts_with_all = ["example", "rows", "split_rtt"])]
    delay: Option<Delay>,
    /// Like --delay, but as the round-trip time
    #[arg(long, value_name = "TIME", conflicts_with_all = ["delay", "example", "rows", "split_rtt"])]
    rtt: Option<Rtt>,
    /// Jitter for all paths, such as 2ms, or a matrix file with one value per path
    #[arg(long, value_name = "JITTER|FILE", value_parser = value_or_table::<Span>())]
    jitter: Option<PathBuf>,
    /// Packet loss for all paths, such as 1%, or a matrix file with one value per path
    #[arg(long, value_name = "LOSS|FILE", value_parser = value_or_table::<Probability>())]
    loss: Option<PathBuf>,
    /// Bandwidth for all paths, such as 10mbit, or a matrix file with one value per path
    #[arg(long, value_name = "RATE|FILE", value_parser = value_or_table::<Rate>())]
    rate: Option<PathBuf>,
    #[command(flatten)]
    sharing: LinkSharingArgs,
}

/// Returns a parser that rejects a mistyped value, which would otherwise be reported as a missing
/// file.
fn value_or_table<T: Quantity + 'static>() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(|path: PathBuf| {
        let text = path.to_string_lossy();
        let extension = path.extension().unwrap_or_default().to_string_lossy();
        let is_file_name = path.exists()
            || text == "-"
            || path.components().count() > 1
            || extension.starts_with(char::is_alphabetic);
        if !is_file_name {
            text.parse::<T>()
                .map_err(|error| format!("{error} (there is no file of that name either)"))?;
        }
        Ok::<_, String>(path)
    })
}

/// The option that keeps paths from sharing links.
#[derive(Debug, Clone, Copy, Default, Args)]
pub(super) struct LinkSharingArgs {
    /// Give each path the full bandwidth of its slowest link, instead of sharing links between
    /// paths
    #[arg(long)]
    unshared: bool,
}

impl LinkSharingArgs {
    /// Prints a note if the option is given, but the input has no links.
    pub(super) fn note_if_unused(self, has_links: bool) {
        if self.unshared && !has_links {
            super::matrix::print_note("--unshared has no effect, because the network has no links");
        }
    }

    pub(super) fn apply(self, intended: IntendedNetwork) -> IntendedNetwork {
        if self.unshared {
            intended.unshared()
        } else {
            intended
        }
    }
}

/// The option that selects the delay line of a new lab.
#[derive(Debug, Clone, Copy, Default, Args)]
pub(super) struct DelayLineArgs {
    /// Whether a new lab holds delayed packets in one queue for all nodes, or in one queue per
    /// node [default: auto]
    #[arg(long, value_enum, value_name = "LAYOUT")]
    line: Option<DelayLineLayout>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum DelayLineLayout {
    /// Use `central` for large labs without netem, otherwise `per-node`
    Auto,
    /// One queue for all nodes; always used if paths share links
    Central,
    /// One queue per node
    PerNode,
}

impl DelayLineArgs {
    pub(super) fn choice(self) -> DelayLineMode {
        match self.line {
            None | Some(DelayLineLayout::Auto) => DelayLineMode::Auto,
            Some(DelayLineLayout::Central) => DelayLineMode::Central,
            Some(DelayLineLayout::PerNode) => DelayLineMode::PerNode,
        }
    }

    /// Like [`Self::choice`], with a warning if a lab with this network cannot follow it.
    pub(super) fn choice_for(self, intended: &IntendedNetwork) -> DelayLineMode {
        if self.choice() == DelayLineMode::PerNode && intended.shares_links() {
            super::unused_inputs::warn(
                "--line has no effect, as paths that share links need the central line; add \
                 --unshared for a line per node",
            );
        }
        self.choice()
    }

    /// Fails if the option is given although the command starts no lab.
    pub(super) fn check(self, starts_lab: bool) -> anyhow::Result<()> {
        anyhow::ensure!(
            starts_lab || self.line.is_none(),
            "--line only applies when a new lab is started; remove the option"
        );
        Ok(())
    }
}

impl MatrixInputArgs {
    /// Reads the network of a new lab.
    pub(super) fn for_lab(&self) -> anyhow::Result<IntendedNetwork> {
        Ok(self.table_for(None)?.for_lab())
    }

    fn uniform_delay(&self) -> Option<Delay> {
        self.delay.or(self.rtt.map(|rtt| rtt.split_evenly().1))
    }

    fn table_files(&self) -> ImpairmentTableFiles {
        ImpairmentTableFiles {
            jitter: self.jitter.clone(),
            loss: self.loss.clone(),
            rate: self.rate.clone(),
        }
    }

    /// Reads the matrix for a testbed. If the testbed's `nodes` are given, the file may specify
    /// delays between their regions instead of between nodes.
    pub(super) fn table_for(
        &self,
        nodes: Option<&[LookupNode]>,
    ) -> anyhow::Result<IntendedNetwork> {
        let table_files = self.table_files();
        let table = if let Some(delay) = self.uniform_delay() {
            self.source.uniform(delay, &table_files)?
        } else {
            self.source.refuse_node_list()?;
            match nodes {
                Some(nodes) => self.source.for_members(&table_files, nodes)?,
                None => self.source.intended(&table_files)?,
            }
        };

        self.sharing.note_if_unused(table.has_links());
        Ok(self.sharing.apply(table))
    }

    /// Creates an input without jitter, loss or rate tables.
    pub(super) const fn from_source(source: MatrixSource, sharing: LinkSharingArgs) -> Self {
        Self {
            source,
            delay: None,
            rtt: None,
            jitter: None,
            loss: None,
            rate: None,
            sharing,
        }
    }

    /// Fails if the matrix comes from a pipe. The command-line option `option` needs a file, since
    /// another process reads the matrix again.
    pub(super) fn require_file(&self, option: &str) -> anyhow::Result<()> {
        let name = self.source_name();
        let is_stream = name == "-"
            || ["/dev/fd/", "/dev/stdin", "/proc/"]
                .iter()
                .any(|prefix| name.starts_with(prefix));
        anyhow::ensure!(
            !is_stream,
            "{option} cannot read a pipe; save the matrix to a file"
        );
        Ok(())
    }

    /// Returns the path of the input if it is an impairment file.
    pub(super) fn impairment_file(&self) -> Option<&Path> {
        self.source
            .impairment_file()
            .filter(|_| self.uniform_delay().is_none())
    }

    /// Returns the default name of a lab or run, derived from the file name.
    pub(super) fn stem(&self) -> String {
        self.source.stem()
    }

    /// Returns the file name of the matrix, for messages and records.
    pub(super) fn source_name(&self) -> String {
        self.source.source_name()
    }
}

/// The backend option of commands that apply a matrix.
#[derive(Debug, Clone, Default, Args)]
pub(super) struct NodeBackendArgs {
    #[command(flatten)]
    all: BackendArgs,
    /// Backend for a node or region, overriding --backend; may be given several times
    #[arg(long, value_name = "NODE=BACKEND")]
    node_backend: Vec<NodeBackend>,
}

/// A backend choice for one node, written as `n2=userspace`.
#[derive(Debug, Clone)]
struct NodeBackend {
    node: String,
    choice: BackendChoice,
}

#[derive(Debug, thiserror::Error)]
enum ParseNodeBackendError {
    #[error("expected NODE=BACKEND, such as n2=userspace")]
    Syntax,
    #[error(transparent)]
    Backend(#[from] BackendChoiceError),
}

impl FromStr for NodeBackend {
    type Err = ParseNodeBackendError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (node, backend) = text.rsplit_once('=').ok_or(ParseNodeBackendError::Syntax)?;
        Ok(Self {
            node: node.to_owned(),
            choice: backend.parse()?,
        })
    }
}

impl NodeBackendArgs {
    /// Returns `true` if netem is explicitly requested for any node.
    pub(super) fn asks_for_netem(&self) -> bool {
        self.node_backend
            .iter()
            .map(|entry| entry.choice)
            .chain([self.all.choice()])
            .any(|choice| choice == BackendChoice::Netem)
    }

    pub(super) fn backends(&self) -> BackendChoices {
        BackendChoices {
            default: self.all.choice(),
            by_node: self
                .node_backend
                .iter()
                .map(|entry| (entry.node.clone(), entry.choice))
                .collect(),
        }
    }
}

/// Default number of probes per path.
const DEFAULT_PROBES: u32 = 10;

/// Default time between two probes of a path. Ten probes between 30 nodes then take 2.4 s.
const DEFAULT_INTERVAL: Span = Span::from_millis(8);

/// Options for probing.
#[derive(Debug, Clone, Copy, Args)]
pub(super) struct ProbeArgs {
    /// Number of probes per path [default: 10; fewer with more than 316 nodes]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=100_000))]
    probes: Option<u32>,
    /// Time between consecutive probes on each path [default: 8ms; 1s for targets]
    #[arg(long, value_name = "DURATION", value_parser = time(Span::from_micros(100), Span::from_secs(60)))]
    interval: Option<Span>,
    /// Random seed of the measurement
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// Probe over IPv6 instead of IPv4
    #[arg(long)]
    ipv6: bool,
}

impl ProbeArgs {
    /// Returns the options for measuring a testbed that has the delays of `matrix`.
    pub(super) fn options(&self, matrix: &DelayMatrix) -> MeasureOptions {
        MeasureOptions {
            probes: self.probes(matrix),
            warm_up: 1,
            interval: self.interval.unwrap_or(DEFAULT_INTERVAL),
            grace: MeasureOptions::grace_for(matrix),
            ipv6: self.ipv6,
            // The run ID is non-zero and derived from the seed. Labs never share a network, so it
            // need not be unique.
            run: self.seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 2,
        }
    }

    /// Returns `true` if all probe options have their default values.
    pub(super) fn is_default(&self) -> bool {
        self.probes.is_none_or(|probes| probes == DEFAULT_PROBES)
            && self.interval.is_none()
            && self.seed == 1
            && !self.ipv6
    }

    pub(super) fn probes(&self, matrix: &DelayMatrix) -> u32 {
        self.probes
            .unwrap_or_else(|| default_probes(matrix.len(), DEFAULT_PROBES))
    }

    /// Returns `true` if the user set the interval.
    pub(super) fn interval_is_given(&self) -> bool {
        self.interval.is_some()
    }

    pub(super) fn seed(&self) -> u64 {
        self.seed
    }
}

/// A tolerance on the command line: `5%`, `1ms` or `5%,1ms`.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct ToleranceArg(pub(super) Tolerance);

#[derive(Debug, thiserror::Error)]
#[error(
    "invalid tolerance `{0}`; expected a percentage, a duration or both, such as 5%, 1ms or \
     5%,1ms (the larger applies)"
)]
pub(super) struct ParseToleranceError(String);

impl FromStr for ToleranceArg {
    type Err = ParseToleranceError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut tolerance = Tolerance {
            relative: 0.0,
            absolute: Span::ZERO,
        };
        for part in text.split(',').map(str::trim) {
            match part.strip_suffix('%') {
                Some(share) => {
                    tolerance.relative = parse_share(share.trim())
                        .ok_or_else(|| ParseToleranceError(part.to_owned()))?;
                }
                None => {
                    tolerance.absolute = part
                        .parse()
                        .map_err(|_| ParseToleranceError(part.to_owned()))?;
                }
            }
        }
        Ok(Self(tolerance))
    }
}

fn parse_share(text: &str) -> Option<f64> {
    let share: f64 = text.parse().ok()?;
    (share.is_finite() && (0.0..=1_000.0).contains(&share)).then_some(share / 100.0)
}

impl fmt::Display for ToleranceArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the larger of {} % and {} on the median",
            self.0.relative * 100.0,
            self.0.absolute
        )
    }
}
