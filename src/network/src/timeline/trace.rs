//! Parses traces: CSV lines of `time,from,to,delay[,jitter,loss,rate,queue]` that set a path from
//! an instant on, and of `time,node[,up,down,queue]` that set a node's access link.
//!
//! A path keeps its values until its next line. Before its first line it follows the matrix named
//! by `# base: FILE`, or is unimpaired. Lines and columns may come in any order. Times are seconds
//! from the start of the replay, or absolute times, the earliest of which is the start. Delays and
//! jitters are milliseconds. The header, a `# unit: us` line or the value itself can give another
//! unit.

mod columns;
mod fields;
mod links;
mod steps;

use std::collections::BTreeMap;

use super::MomentError;
use super::clock::Timestamp;
use super::moment::LATEST;
use super::trace_error::{TraceError, TraceProblem};
use crate::intended::{PathRule, RateOrNone};
use columns::Reader;
use longhaul_core::sheet::{Field, Sheet};
use longhaul_core::topology::NodeName;
use longhaul_core::units::Span;
use longhaul_shaping::{Impairment, Queue};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trace {
    file: String,
    /// Trace lines that set a path, sorted by time and then by line number.
    entries: Vec<TraceEntry>,
    /// Trace lines that set an access link, sorted by time and then by line number.
    links: Vec<NodeEntry>,
    /// The path fields that the file has columns for; `None` if each entry replaces the path's
    /// whole impairment.
    fields: Option<Vec<Field>>,
    /// Values from additional columns such as `duplicate`, as one rule per line number.
    rules: BTreeMap<u64, PathRule>,
    /// Node names in order of first mention.
    names: Vec<NodeName>,
    base: Option<String>,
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
    /// The uplink rate, or `None` if the trace has no such column.
    pub(super) up: Option<RateOrNone>,
    pub(super) down: Option<RateOrNone>,
    pub(super) queue: Option<Queue>,
}

enum Line {
    Path(TraceEntry),
    Node(NodeEntry),
}

impl Line {
    const fn number(&self) -> u64 {
        match self {
            Self::Path(entry) => entry.line,
            Self::Node(entry) => entry.line,
        }
    }
}

/// Parses a trace; `file` is the name used in error messages.
pub fn parse_trace(file: &str, text: &str) -> Result<Trace, TraceError> {
    let sheet = Sheet::from_text(file, text.strip_prefix('\u{feff}').unwrap_or(text))?;
    let mut rows = sheet.rows();
    let Some(header) = rows.next() else {
        return Err(TraceError::in_file(file, TraceProblem::Empty));
    };
    let mut reader = Reader::new(&sheet, &header)?;
    let mut lines = Vec::new();
    for row in rows {
        lines.push(reader.line(&row)?);
    }
    let fields = reader.fields();
    let rules = std::mem::take(&mut reader.rules);
    let (names, base) = reader.finish()?;
    if lines.is_empty() {
        return Err(TraceError::in_file(file, TraceProblem::Empty));
    }
    let start = start(&sheet, &lines)?;
    let mut entries = Vec::new();
    let mut node_entries = Vec::new();
    for (when, line) in lines {
        let since = when.nanos().saturating_sub(start);
        let at = Span::from_nanos(u64::try_from(since).unwrap_or(u64::MAX));
        if at > LATEST {
            let too_late = MomentError::TooLate(format!("{}s", since / 1_000_000_000));
            return Err(TraceError::at_line(file, line.number(), too_late));
        }
        match line {
            Line::Path(entry) => entries.push(TraceEntry { at, ..entry }),
            Line::Node(entry) => node_entries.push(NodeEntry { at, ..entry }),
        }
    }
    entries.sort_by_key(|entry| entry.at);
    node_entries.sort_by_key(|entry| entry.at);
    Ok(Trace {
        file: file.to_owned(),
        entries,
        links: node_entries,
        fields: Some(fields),
        rules,
        names,
        base,
    })
}

/// Returns the earliest timestamp if all timestamps are absolute, or 0 if all are relative. Fails
/// if they are mixed.
fn start(sheet: &Sheet<'_>, lines: &[(Timestamp, Line)]) -> Result<u128, TraceError> {
    let Some((first, entry)) = lines.first() else {
        return Ok(0);
    };
    if let Some((when, other)) = lines
        .iter()
        .find(|(when, _)| when.is_clock() != first.is_clock())
    {
        let problem = TraceProblem::TwoClocks {
            first: entry.number(),
            is_clock: when.is_clock(),
        };
        return Err(TraceError::at_line(sheet.file(), other.number(), problem));
    }
    let earliest = lines.iter().map(|(when, _)| when.nanos()).min();
    Ok(earliest.filter(|_| first.is_clock()).unwrap_or(0))
}

impl Trace {
    /// Creates a trace from entries in chronological order.
    pub(super) fn from_entries(file: &str, entries: Vec<TraceEntry>) -> Self {
        let mut names: Vec<NodeName> = Vec::new();
        for name in entries.iter().flat_map(|entry| [&entry.from, &entry.to]) {
            if !names.contains(name) {
                names.push(name.clone());
            }
        }
        Self {
            file: file.to_owned(),
            entries,
            links: Vec::new(),
            fields: None,
            rules: BTreeMap::new(),
            names,
            base: None,
        }
    }

    /// Returns the trace lines that set a path, in chronological order.
    pub fn entries(&self) -> &[TraceEntry] {
        &self.entries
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
        let mut instants: Vec<Span> = self.entries.iter().map(|entry| entry.at).collect();
        instants.extend(self.links.iter().map(|entry| entry.at));
        instants.sort_unstable();
        instants.dedup();
        instants
    }

    /// Creates an error that refers to the whole file.
    pub(super) fn error(&self, problem: impl Into<TraceProblem>) -> TraceError {
        TraceError::in_file(&self.file, problem)
    }
}

#[cfg(test)]
mod tests;
