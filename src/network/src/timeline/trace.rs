//! Parses traces: CSV lines of `time,from,to[,delay,jitter,loss,rate,queue]` that set a path from
//! an instant on, and of `time,node[,up,down,queue]` that set a node's access link.
//!
//! A path keeps its values until its next line. Before its first line it follows the matrix named
//! by `# base: FILE`, or is unimpaired. Lines and columns may come in any order. Times are seconds
//! from the start of the replay, or absolute times, the earliest of which is the start. Delays and
//! jitters are milliseconds. The header, a `# unit: us` line or the value itself can give another
//! unit.

mod header;
mod impairment_columns;
mod line_parser;
mod link_columns;
mod path_values;
mod shared_links;
mod to_timeline;
mod views;

pub use header::is_trace;
pub(super) use path_values::{PathLine, PathValues};
pub use views::{DelaySeries, TraceViewError};

use super::TimeOffsetError;
use super::time_offset::LATEST;
use super::timestamp::Timestamp;
use super::trace_error::{TraceError, TraceErrorKind};
use crate::intended::RateOrNone;
use line_parser::TraceReader;
use longhaul_core::topology::NodeName;
use longhaul_core::units::{Rate, Span};
use longhaul_formats::RttSplit;
use longhaul_shaping::{DeliveryTimes, Impairment, QueueConfig};
use longhaul_sheet::Sheet;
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
    parse_trace_for(file, text, split, None, false)
}

/// Like [`parse_trace_with`]. If a `target` is given, all lines are for it. If it
/// `has_given_base`, names may be those of regions.
pub fn parse_trace_for(
    file: &str,
    text: &str,
    split: Option<RttSplit>,
    target: Option<&TraceTarget>,
    has_given_base: bool,
) -> Result<Trace, TraceError> {
    let sheet = Sheet::from_text(file, text.strip_prefix('\u{feff}').unwrap_or(text))?;
    let mut rows = sheet.rows();
    let Some(header) = rows.next() else {
        return Err(TraceError::in_file(file, TraceErrorKind::Empty));
    };
    let mut reader = TraceReader::new(&sheet, &header, split, target)?;
    reader.has_given_base = has_given_base;
    let mut lines = Vec::new();
    for row in rows {
        lines.push(reader.line(&row)?);
    }
    reader.check_last_notes()?;
    if lines.is_empty() {
        return Err(TraceError::in_file(file, TraceErrorKind::Empty));
    }
    let start = start(&sheet, &lines)?;
    let mut entries = Vec::new();
    let mut node_entries = Vec::new();
    let mut shared_links = Vec::new();
    for (when, line) in lines {
        let since = when.nanos().saturating_sub(start);
        let at = Span::from_nanos(u64::try_from(since).unwrap_or(u64::MAX));
        if at > LATEST {
            let too_late = TimeOffsetError::TooLate(format!("{}s", since / 1_000_000_000));
            return Err(TraceError::at_line(file, line.number(), too_late));
        }
        match line {
            TraceLine::Path(entry) => entries.push(PathLine { at, ..entry }),
            TraceLine::Node(entry) => node_entries.push(NodeEntry { at, ..entry }),
            TraceLine::Link(entry) => shared_links.push(LinkTraceLine { at, ..*entry }),
        }
    }
    if reader.has_round_trips {
        path_values::add_reverse_paths(&mut entries);
    }
    entries.sort_by_key(|entry| entry.at);
    node_entries.sort_by_key(|entry| entry.at);
    shared_links.sort_by_key(|entry| entry.at);
    let gaps = entries.iter().filter(|entry| entry.values.delay.is_none());
    let without_delay = gaps.map(|entry| entry.line).collect();
    let lifted = path_values::fill_gaps(&mut entries, &mut node_entries);
    Ok(Trace {
        file: file.to_owned(),
        paths: entries,
        links: node_entries,
        shared_links,
        rates: Vec::new(),
        notes: reader.remarks(&header, &lifted),
        has_round_trips: reader.has_round_trips,
        names: reader.name_index.into_names(),
        base: reader.base,
        without_delay,
    })
}

/// Returns the earliest timestamp if all timestamps are absolute, or 0 if all are relative. Fails
/// if they are mixed.
fn start(sheet: &Sheet<'_>, lines: &[(Timestamp, TraceLine)]) -> Result<u128, TraceError> {
    let Some((first, entry)) = lines.first() else {
        return Ok(0);
    };
    if let Some((when, other)) = lines
        .iter()
        .find(|(when, _)| when.is_clock() != first.is_clock())
    {
        let problem = TraceErrorKind::TwoClocks {
            first: entry.number(),
            is_clock: when.is_clock(),
        };
        return Err(TraceError::at_line(sheet.file(), other.number(), problem));
    }
    let earliest = lines.iter().map(|(when, _)| when.nanos()).min();
    Ok(earliest.filter(|_| first.is_clock()).unwrap_or(0))
}

impl Trace {
    /// Creates a trace without lines; `file` is the name used in error messages.
    pub fn empty(file: &str) -> Self {
        Self::from_entries(file, Vec::new())
    }

    /// Creates a trace from entries in chronological order.
    pub(super) fn from_entries(file: &str, entries: Vec<TraceEntry>) -> Self {
        let mut names: Vec<NodeName> = Vec::new();
        for name in entries.iter().flat_map(|entry| [&entry.from, &entry.to]) {
            if !names.contains(name) {
                names.push(name.clone());
            }
        }
        let paths = entries.into_iter().map(|entry| PathLine {
            line: entry.line,
            at: entry.at,
            from: entry.from,
            to: entry.to,
            is_implied: false,
            values: PathValues {
                whole: Some(Box::new(entry.does)),
                ..PathValues::default()
            },
        });
        Self {
            file: file.to_owned(),
            paths: paths.collect(),
            names,
            ..Self::default()
        }
    }

    /// Returns the trace lines that set a path, in chronological order.
    pub fn entries(&self) -> Vec<TraceEntry> {
        self.paths.iter().map(PathLine::entry).collect()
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
    #[doc(hidden)]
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
mod tests;
