//! Parses traces: CSV lines of `time,from,to[,delay,jitter,loss,rate,queue]` that set a path from
//! an instant on, and of `time,node[,up,down,queue]` that set a node's access link.
//!
//! A path keeps its values until its next line. Before its first line it follows the matrix named
//! by `# base: FILE`, or is unimpaired. Lines and columns may come in any order. Times are seconds
//! from the start of the replay, or absolute times, the earliest of which is the start. Delays and
//! jitters are milliseconds. The header, a `# unit: us` line or the value itself can give another
//! unit.

mod bad_lines;
mod collect;
mod header;
mod impairment_columns;
mod input;
mod line_parser;
mod link_columns;
mod log_files;
mod median_sketch;
mod medians;
mod path_values;
mod ping_logs;
mod recording;
mod scan;
mod selection;
mod selector;
mod shared_links;
mod to_timeline;
mod views;

pub use bad_lines::SkippedLines;
pub use header::is_trace;
pub use input::{TraceInput, TraceOptions};
pub use log_files::{LogError, LogScan, scan_logs};
pub(super) use path_values::{PathLine, PathValues};
pub use scan::{TraceSample, TraceScan};
pub use selection::{PathFilter, SelectionError, TimeBound, TraceSelection};
pub use views::{DelaySeries, TraceViewError};

use super::trace_error::{TraceError, TraceErrorKind};
use crate::intended::RateOrNone;
use longhaul_core::topology::NodeName;
use longhaul_core::units::{Rate, Span};
use longhaul_formats::RttSplit;
use longhaul_shaping::{DeliveryTimes, Impairment, QueueConfig};
pub(super) use shared_links::LinkTraceLine;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Trace {
    file: String,
    /// Trace lines that set a path, sorted by time and then by line number.
    pub(super) paths: Vec<PathLine>,
    /// Trace lines that set an access link, sorted by time and then by line number.
    links: Vec<NodeEntry>,
    /// Trace lines that change a shared link, sorted by time and then by line number.
    pub(super) shared_links: Vec<LinkTraceLine>,
    /// Rates from delivery traces, sorted by time.
    pub(super) rates: Vec<RateEntry>,
    /// Node names in order of first mention.
    names: Vec<NodeName>,
    base: Option<String>,
    has_round_trips: bool,
    /// The numbers of the path lines that have no delay of their own.
    without_delay: std::collections::BTreeSet<u64>,
    notes: Vec<String>,
    window_length: Option<Span>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TraceEntry {
    /// Line number, from 1.
    pub line: u64,
    /// Offset from the start of the replay.
    pub at: Span,
    pub from: NodeName,
    pub to: NodeName,
    /// Impairment of the path from this entry's time onwards.
    pub does: Impairment,
}

/// A trace line that sets a node's access link.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct NodeEntry {
    pub(super) line: u64,
    pub(super) at: Span,
    pub(super) node: NodeName,
    /// The uplink rate, or `None` for that of the base.
    pub(super) up: Option<RateOrNone>,
    pub(super) down: Option<RateOrNone>,
    pub(super) queue: Option<QueueConfig>,
}

/// The rate of a path from one instant on, by a delivery trace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RateEntry {
    pub(super) at: Span,
    pub(super) from: NodeName,
    pub(super) to: NodeName,
    pub(super) rate: Rate,
    pub(super) deliveries: Option<DeliveryTimes>,
}

/// The path or link of a trace whose lines name none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TraceTarget {
    Path(NodeName, NodeName),
    /// A link, or only its direction that starts at `from`.
    Link {
        name: String,
        from: Option<String>,
    },
}

enum TraceLine {
    Path(PathLine),
    Node(NodeEntry),
    Link(Box<LinkTraceLine>),
}

impl TraceLine {
    const fn number(&self) -> u64 {
        match self {
            Self::Path(entry) => entry.line,
            Self::Node(entry) => entry.line,
            Self::Link(entry) => entry.line,
        }
    }
}

/// Parses a trace; `file` is the name used in error messages.
pub fn parse_trace(file: &str, text: &str) -> Result<Trace, TraceError> {
    parse_trace_with(file, text, None)
}

/// Like [`parse_trace`], but accepts round-trip times if `split` says how to divide them.
pub fn parse_trace_with(
    file: &str,
    text: &str,
    split: Option<RttSplit>,
) -> Result<Trace, TraceError> {
    TraceInput::from_text(text).parse(&TraceOptions {
        file,
        split,
        ..TraceOptions::default()
    })
}

impl Trace {
    /// Creates a trace without lines; `file` is the name used in error messages.
    pub fn empty(file: &str) -> Self {
        Self {
            file: file.to_owned(),
            ..Self::default()
        }
    }

    /// Returns the trace lines that set a path, in chronological order.
    pub fn entries(&self) -> Vec<TraceEntry> {
        self.paths.iter().map(PathLine::entry).collect()
    }

    /// Returns the length of the selected part, if the file goes on after it.
    pub fn window_length(&self) -> Option<Span> {
        self.window_length
    }

    /// Returns notes on how the file was read.
    pub fn notes(&self) -> &[String] {
        &self.notes
    }

    /// Returns `true` if the delays are halves of the file's round-trip times.
    pub fn has_round_trips(&self) -> bool {
        self.has_round_trips
    }

    /// Returns `true` if the trace sets any delay.
    pub fn has_delays(&self) -> bool {
        self.paths.iter().any(|line| line.values.delay.is_some())
    }

    /// Returns `true` if the trace changes any link.
    pub fn changes_links(&self) -> bool {
        !self.shared_links.is_empty()
    }

    /// Returns the node names in order of first mention.
    pub fn names(&self) -> Vec<NodeName> {
        self.names.clone()
    }

    /// Returns the file path of the base matrix, as written in the trace.
    pub fn base(&self) -> Option<&str> {
        self.base.as_deref()
    }

    /// Returns the instants at which something changes, in order.
    pub fn instants(&self) -> Vec<Span> {
        let mut instants: Vec<Span> = self.paths.iter().map(|entry| entry.at).collect();
        instants.extend(self.rates.iter().map(|entry| entry.at));
        instants.extend(self.links.iter().map(|entry| entry.at));
        instants.extend(self.shared_links.iter().map(|entry| entry.at));
        instants.sort_unstable();
        instants.dedup();
        instants
    }

    /// Creates an error that refers to the whole file.
    pub(super) fn error(&self, problem: impl Into<TraceErrorKind>) -> TraceError {
        TraceError::in_file(&self.file, problem)
    }
}

#[cfg(test)]
mod link_tests;
#[cfg(test)]
mod recorded_tests;
#[cfg(test)]
mod scan_tests;
#[cfg(test)]
mod tests;
