//! The values that the lines of a trace give to paths, and the handling of missing samples.

use std::collections::{BTreeMap, BTreeSet};

use super::{NodeEntry, TraceEntry};
use crate::intended::{PathRule, RateOrNone};
use longhaul_core::topology::NodeName;
use longhaul_core::units::{Delay, Probability, Span};
use longhaul_shaping::{Impairment, QueueConfig};
use longhaul_sheet::is_missing_value;

/// The values of a path or link from one instant on. The base supplies those that are `None`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct PathValues {
    pub(crate) delay: Option<Delay>,
    pub(crate) jitter: Option<Span>,
    pub(crate) is_jitter_deviation: bool,
    pub(crate) loss: Option<Probability>,
    pub(crate) rate: Option<RateOrNone>,
    pub(crate) queue: Option<QueueConfig>,
    /// Values from additional columns such as `duplicate`.
    pub(crate) rule: Option<Box<PathRule>>,
}

/// A trace line that sets a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PathLine {
    pub(crate) line: u64,
    pub(crate) at: Span,
    pub(crate) from: NodeName,
    pub(crate) to: NodeName,
    pub(crate) values: PathValues,
    /// True for the other half of a round trip, which yields to lines for that direction.
    pub(crate) is_implied: bool,
}

impl PathValues {
    pub(super) fn is_empty(&self) -> bool {
        *self
            == Self {
                is_jitter_deviation: self.is_jitter_deviation,
                ..Self::default()
            }
    }

    /// Returns the values for the other half of a round trip.
    pub(super) fn reversed(&self) -> Self {
        const JITTER_FIELDS: [&str; 3] = ["distribution", "jitter_correlation", "keep_order"];
        Self {
            delay: self.delay,
            jitter: self.jitter,
            is_jitter_deviation: self.is_jitter_deviation,
            rule: (self.rule.as_ref())
                .map(|rule| Box::new(rule.filtered(|field| JITTER_FIELDS.contains(&field)))),
            ..Self::default()
        }
    }

    /// Returns the impairment without a base and without the additional columns.
    pub(crate) fn impairment(&self) -> Impairment {
        let mut impairment = Impairment::delay(self.delay.unwrap_or_default())
            .with_loss(self.loss.unwrap_or_default().into())
            .with_rate(self.rate.and_then(|rate| rate.0))
            .with_queue(self.queue);
        impairment.jitter.span = self.jitter.unwrap_or_default();
        impairment
    }
}

impl PathLine {
    pub(super) fn entry(&self) -> TraceEntry {
        TraceEntry {
            line: self.line,
            at: self.at,
            from: self.from.clone(),
            to: self.to.clone(),
            does: self.values.impairment(),
        }
    }

    /// Returns the line for the other half of a round trip.
    fn reversed(&self) -> Self {
        Self {
            line: self.line,
            at: self.at,
            from: self.to.clone(),
            to: self.from.clone(),
            is_implied: true,
            values: self.values.reversed(),
        }
    }
}

/// Returns `true` if a cell marks a missing sample, as `NaN` does. A dash and `none` switch a value
/// off instead, and so does an empty jitter or loss.
pub(super) fn is_gap(cell: &str) -> bool {
    let word = cell.trim().trim_matches(['-', '–', '—', '−']);
    is_missing_value(cell) && !word.is_empty() && !word.eq_ignore_ascii_case("none")
}

/// Returns `true` if the cell of a rate keeps the previous value, as an empty delay does.
pub(super) fn keeps_rate(cell: &str) -> bool {
    cell.is_empty() || is_gap(cell)
}

/// Removes a fraction of zero, as in the `1500.0` that data frames write for a count.
pub(super) fn without_zero_fraction(text: &str) -> &str {
    match text.split_once('.') {
        Some((whole, fraction)) if fraction.bytes().all(|digit| digit == b'0') => whole,
        _ => text,
    }
}

/// Returns `true` for a bare 0, which needs no unit.
pub(super) fn is_zero(text: &str) -> bool {
    without_zero_fraction(text) == "0"
}

/// Replaces missing samples with the previous value of their path or node. The lines are in
/// chronological order.
pub(super) fn fill_gaps(paths: &mut [PathLine], nodes: &mut [NodeEntry]) {
    let mut latest: BTreeMap<_, &PathValues> = BTreeMap::new();
    for PathLine {
        from, to, values, ..
    } in paths
    {
        let path = (&*from, &*to);
        if let Some(previous) = latest.get(&path) {
            values.delay = values.delay.or(previous.delay);
            values.jitter = values.jitter.or(previous.jitter);
            values.loss = values.loss.or(previous.loss);
            values.rate = values.rate.or(previous.rate);
        }
        latest.insert(path, values);
    }
    let mut latest: BTreeMap<&NodeName, &NodeEntry> = BTreeMap::new();
    for entry in nodes {
        if let Some(previous) = latest.get(&entry.node) {
            entry.up = entry.up.or(previous.up);
            entry.down = entry.down.or(previous.down);
        }
        latest.insert(&entry.node, entry);
    }
}

/// Gives the other half of each round trip to the reverse path, unless that has lines of its own.
pub(super) fn add_reverse_paths(lines: &mut Vec<PathLine>) {
    let mut listed = BTreeSet::new();
    for line in &*lines {
        listed.insert((line.from.clone(), line.to.clone()));
    }
    for index in 0..lines.len() {
        let reversed = lines[index].reversed();
        if !listed.contains(&(reversed.from.clone(), reversed.to.clone())) {
            lines.push(reversed);
        }
    }
}

/// Sorts by time and then by line number, without the copy that a stable sort makes.
pub(super) fn sort_by_time(lines: &mut [PathLine]) {
    lines.sort_unstable_by_key(|line| (line.at, line.is_implied, line.line));
}
