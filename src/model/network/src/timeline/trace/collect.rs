//! Collects the selected lines of a file into a [`Trace`] that starts at 0.

use std::collections::BTreeSet;

use super::input::{TraceInput, TraceOptions};
use super::path_values::{add_reverse_paths, fill_gaps, sort_by_time};
use super::selector::{Selector, saturating_span};
use super::{LinkTraceLine, NodeEntry, PathLine, SelectionError, Trace, TraceLine, TraceSelection};
use crate::timeline::trace_error::TraceError;
use crate::timeline::{LATEST, TimeOffsetError};
use longhaul_core::topology::NodeName;
use longhaul_core::units::Span;

/// The nanoseconds before the first selected line from which times count until the start is known.
/// Absolute times need not fit into a [`Span`].
const HEADROOM: u128 = 1 << 63;

/// The times of the selected lines, in nanoseconds.
struct Extent {
    origin: u128,
    start: u128,
    end: u128,
    /// The first line with the time `end`.
    last_line: u64,
}

impl Extent {
    fn new(time: u128) -> Self {
        Self {
            origin: time.saturating_sub(HEADROOM),
            start: u128::MAX,
            end: 0,
            last_line: 0,
        }
    }

    fn offset(&self, time: u128) -> Span {
        saturating_span(time.saturating_sub(self.origin))
    }

    /// Includes a line, and returns its offset. Fails as soon as the replay gets too long.
    fn add(&mut self, time: u128, line: u64, selector: &Selector<'_>) -> Result<Span, TraceError> {
        let since = selector.since.unwrap_or(0);
        let start = if selector.has_dates {
            time.max(since)
        } else {
            since
        };
        self.start = self.start.min(start);
        if time > self.end {
            self.end = time;
            self.last_line = line;
        }
        let length = self.end.saturating_sub(self.start);
        if saturating_span(length) > LATEST {
            let problem = TimeOffsetError::TooLate(format!("{}s", length / 1_000_000_000));
            return Err(TraceError {
                line: self.last_line,
                ..selector.error(problem)
            });
        }
        Ok(self.offset(time))
    }
}

impl TraceInput<'_> {
    /// Parses the selected part. It starts with the values that were in force at that time.
    pub fn parse(self, options: &TraceOptions<'_>) -> Result<Trace, TraceError> {
        let mut selector = Selector::new(options);
        let mut trace = Trace::empty(options.file);
        let mut extent: Option<Extent> = None;
        let mut summary = self.read(options, &mut |parsed| {
            if !selector.accepts(&parsed)? {
                return Ok(false);
            }
            let time = parsed.when.nanos();
            let line = parsed.line.number();
            let at = extent
                .get_or_insert_with(|| Extent::new(time))
                .add(time, line, &selector)?;
            match parsed.line {
                TraceLine::Path(entry) => trace.paths.push(PathLine { at, ..entry }),
                TraceLine::Node(entry) => trace.links.push(NodeEntry { at, ..entry }),
                // The lines of a link build on each other, so the last one is not its state.
                TraceLine::Link(_) if selector.since.is_some_and(|since| time < since) => {
                    return Err(TraceError::at_line(
                        options.file,
                        line,
                        SelectionError::SkippedLink,
                    ));
                }
                TraceLine::Link(entry) => trace.shared_links.push(LinkTraceLine { at, ..*entry }),
            }
            Ok(true)
        })?;
        selector.finish(&mut summary)?;
        let measured = (options.selection.has_window() && selector.is_measured(&summary))
            .then(|| ends(trace.paths.iter().filter(|line| !line.values.is_empty())));
        let mut extent = extent.unwrap_or_else(|| Extent::new(selector.since.unwrap_or(0)));
        for earlier in selector.earlier.values() {
            let at = extent.add(earlier.time, earlier.line.line, &selector)?;
            trace.paths.push(PathLine {
                at,
                ..earlier.line.clone()
            });
        }
        trace.names = summary.names;
        trace.base = summary.base;
        trace.has_round_trips = summary.has_round_trips;
        trace.notes = summary.notes;
        trace.notes.extend(summary.gap_notes);
        if let Some(measured) = measured.filter(|nodes| !nodes.is_empty()) {
            trace.keep_measured(&measured);
        }
        if options.selection.is_given() {
            trace.keep_selected_nodes(&options.selection);
        }
        trace.sort_and_fill();
        trace.start_at(extent.offset(extent.start));
        trace.window_length = (selector.until.filter(|until| *until <= selector.latest))
            .map(|until| saturating_span(until.saturating_sub(extent.start)).min(LATEST));
        Ok(trace)
    }
}

fn ends<'a>(lines: impl Iterator<Item = &'a PathLine>) -> BTreeSet<NodeName> {
    let mut nodes = BTreeSet::new();
    for line in lines {
        nodes.extend([line.from.clone(), line.to.clone()]);
    }
    nodes
}

impl Trace {
    /// Removes the paths of nodes that were not `measured`, such as a retired host.
    fn keep_measured(&mut self, measured: &BTreeSet<NodeName>) {
        let all = ends(self.paths.iter());
        let others: Vec<&NodeName> = all.difference(measured).collect();
        self.notes.extend(unmeasured_note(&others));
        self.paths
            .retain(|line| measured.contains(&line.from) && measured.contains(&line.to));
    }

    fn keep_selected_nodes(&mut self, selection: &TraceSelection) {
        let mut nodes = ends(self.paths.iter());
        if selection.paths.is_empty() {
            nodes.extend(self.links.iter().map(|entry| entry.node.clone()));
        }
        self.links.retain(|entry| nodes.contains(&entry.node));
        self.names.retain(|name| nodes.contains(name));
    }

    fn sort_and_fill(&mut self) {
        if self.has_round_trips {
            add_reverse_paths(&mut self.paths);
        }
        sort_by_time(&mut self.paths);
        self.links.sort_by_key(|entry| entry.at);
        self.shared_links.sort_by_key(|entry| entry.at);
        let gaps = self.paths.iter().filter(|line| line.values.delay.is_none());
        self.without_delay = gaps.map(|line| line.line).collect();
        fill_gaps(&mut self.paths, &mut self.links);
    }

    /// Makes `start` the time 0, and moves the lines that are still in force there.
    fn start_at(&mut self, start: Span) {
        drop_superseded(
            &mut self.paths,
            start,
            |line| line.at,
            |line| [line.from.clone(), line.to.clone()],
        );
        drop_superseded(
            &mut self.links,
            start,
            |entry| entry.at,
            |entry| entry.node.clone(),
        );
        let times = (self.paths.iter_mut().map(|line| &mut line.at))
            .chain(self.links.iter_mut().map(|entry| &mut entry.at))
            .chain(self.shared_links.iter_mut().map(|entry| &mut entry.at));
        for at in times {
            *at = at.saturating_sub(start);
        }
    }
}

/// Removes the sorted `lines` before `start` that a later one with the same key replaces by then.
fn drop_superseded<T, K: Ord>(
    lines: &mut Vec<T>,
    start: Span,
    time: impl Fn(&T) -> Span,
    key: impl Fn(&T) -> K,
) {
    let due = lines.partition_point(|line| time(line) <= start);
    let mut seen = BTreeSet::new();
    let backwards = lines[..due].iter().rev();
    let mut is_kept: Vec<bool> = backwards
        .map(|line| seen.insert(key(line)) || time(line) == start)
        .collect();
    lines.retain(|_| is_kept.pop().unwrap_or(true));
}

/// Returns the note that `nodes` are left out, if there are any.
pub(super) fn unmeasured_note(nodes: &[&NodeName]) -> Option<String> {
    const MAX_LISTED: usize = 10;
    let listed: Vec<&str> = nodes
        .iter()
        .take(MAX_LISTED)
        .map(|name| name.as_str())
        .collect();
    let more = if nodes.len() > MAX_LISTED {
        ", …"
    } else {
        ""
    };
    (!nodes.is_empty()).then(|| {
        format!(
            "nodes without a measurement in this time are left out: {}{more}",
            listed.join(", ")
        )
    })
}
