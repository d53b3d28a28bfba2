//! Passes on the samples of a trace without keeping them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use super::input::{TraceInput, TraceOptions, TraceSummary};
use super::line_parser::SampleSpread;
use super::selector::Selector;
use super::{PathLine, SelectionError, TraceLine};
use crate::timeline::trace_error::TraceError;
use longhaul_core::outage_cause::OutageCause;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::{Delay, Probability};

/// Number of times that are kept for a path on each side of the window.
const TIMES_OUTSIDE: usize = 8;

/// One line of a path. A value is `None` if the line has none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TraceSample {
    /// The time since the Unix epoch if the trace has dates, or else since its start.
    pub at: Duration,
    /// An index into [`TraceScan::names`].
    pub from: usize,
    pub to: usize,
    pub delay: Option<Delay>,
    pub min: Option<Delay>,
    pub max: Option<Delay>,
    pub loss: Option<Probability>,
    pub probes: Option<u32>,
    /// The reason why all probes were lost, if the recording has one.
    pub cause: Option<OutageCause>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TraceScan {
    /// The nodes of the samples, in order of first mention.
    pub names: Vec<NodeName>,
    pub has_dates: bool,
    /// True for samples at intervals, and false for values that hold until the next line.
    pub is_measured: bool,
    /// The window, if one is given, with its lookback, and clipped to the first and last time of the
    /// whole file. It is on the clock of [`TraceSample::at`].
    pub covered: Option<Range<Duration>>,
    /// The start of the window, if the samples of a lookback precede it.
    pub since: Option<Duration>,
    /// The times of the nearest lines before and after that, by `from` and `to`.
    pub times_outside: BTreeMap<(usize, usize), Vec<Duration>>,
    /// The current time, if the trace has dates and the window is not over.
    pub now: Option<Duration>,
    pub notes: Vec<String>,
}

fn to_duration(ns: u128) -> Duration {
    u64::try_from(ns).map_or_else(
        |_| Duration::from_millis(u64::try_from(ns / 1_000_000).unwrap_or(u64::MAX)),
        Duration::from_nanos,
    )
}

/// Numbers the nodes of the selected lines.
#[derive(Default)]
struct SampledNodes {
    names: Vec<NodeName>,
    /// The index in `names` of each node of the file.
    indices: Vec<Option<usize>>,
}

impl SampledNodes {
    fn index(&mut self, node: NodeIndex, name: &NodeName) -> usize {
        if self.indices.len() <= node {
            self.indices.resize(node + 1, None);
        }
        *self.indices[node].get_or_insert_with(|| {
            self.names.push(name.clone());
            self.names.len() - 1
        })
    }

    fn find(&self, node: NodeIndex) -> Option<usize> {
        *self.indices.get(node)?
    }

    fn sample(
        &mut self,
        time: u128,
        ends: [NodeIndex; 2],
        line: &PathLine,
        spread: SampleSpread,
    ) -> TraceSample {
        TraceSample {
            at: to_duration(time),
            from: self.index(ends[0], &line.from),
            to: self.index(ends[1], &line.to),
            delay: line.values.delay,
            min: spread.min,
            max: spread.max,
            loss: line.values.loss,
            probes: spread.probes,
            cause: None,
        }
    }
}

/// The times of each path before the window and after it, the nearest first.
#[derive(Default)]
struct TimesOutside(BTreeMap<[NodeIndex; 2], [Vec<u128>; 2]>);

impl TimesOutside {
    fn add(&mut self, ends: [NodeIndex; 2], time: u128, selector: &Selector<'_>) {
        let (side, edge) = match (selector.lookback_start(), selector.until) {
            (Some(start), _) if time < start => (0, start),
            (_, Some(until)) if time >= until => (1, until),
            _ => return,
        };
        let times = &mut self.0.entry(ends).or_default()[side];
        if let Err(rank) =
            times.binary_search_by_key(&time.abs_diff(edge), |other| other.abs_diff(edge))
            && rank < TIMES_OUTSIDE
        {
            times.truncate(TIMES_OUTSIDE - 1);
            times.insert(rank, time);
        }
    }

    fn finish(self, nodes: &SampledNodes) -> BTreeMap<(usize, usize), Vec<Duration>> {
        let mut paths = BTreeMap::new();
        for ([from, to], sides) in self.0 {
            if let Some(path) = nodes.find(from).zip(nodes.find(to)) {
                paths.insert(path, sides.into_iter().flatten().map(to_duration).collect());
            }
        }
        paths
    }
}

impl TraceInput<'_> {
    /// Passes the selected lines of paths to `each`, in the order of the file. Unless the trace is
    /// measured, the values in force at the start of the window follow them.
    ///
    /// Also returns `true` if the delays are halves of the file's round-trip times.
    pub fn scan(
        self,
        options: &TraceOptions<'_>,
        each: &mut dyn FnMut(TraceSample),
    ) -> Result<(TraceScan, bool), TraceError> {
        let (scan, summary) = self.scan_with_summary(options, each)?;
        Ok((scan, summary.has_round_trips))
    }

    pub(super) fn scan_with_summary(
        self,
        options: &TraceOptions<'_>,
        each: &mut dyn FnMut(TraceSample),
    ) -> Result<(TraceScan, TraceSummary), TraceError> {
        let mut selector = Selector::new(options);
        let mut nodes = SampledNodes::default();
        let mut outside = TimesOutside::default();
        let mut set_at_start = BTreeSet::new();
        let mut has_other_lines = false;
        let mut summary = self.read(options, &mut |parsed| {
            let is_selected = selector.accepts(&parsed)?;
            if !is_selected {
                if !matches!(parsed.line, TraceLine::Path(_)) {
                    return Ok(false);
                }
                if !selector.is_in_lookback(&parsed) {
                    outside.add(parsed.ends, parsed.when.nanos(), &selector);
                    return Ok(false);
                }
            }
            let TraceLine::Path(line) = &parsed.line else {
                has_other_lines = true;
                return Ok(false);
            };
            let time = parsed.when.nanos();
            if selector.since == Some(time) && line.values.delay.is_some() {
                set_at_start.insert(parsed.ends);
            }
            each(TraceSample {
                cause: parsed.cause,
                ..nodes.sample(time, parsed.ends, line, parsed.spread)
            });
            Ok(is_selected)
        })?;
        selector.finish(&mut summary)?;
        let is_measured = selector.is_measured(&summary);
        if let Some(since) = selector.since.filter(|_| !is_measured) {
            for (ends, earlier) in &selector.earlier {
                if !set_at_start.contains(ends) {
                    each(nodes.sample(since, *ends, &earlier.line, SampleSpread::default()));
                }
            }
        }
        if nodes.names.is_empty() {
            return Err(selector.error(SelectionError::NoPaths));
        }
        if has_other_lines {
            summary
                .notes
                .push("the lines for nodes and links are left out".to_owned());
        }
        let now = options.selection.now;
        let is_open = selector.until.is_none_or(|until| until > now.as_nanos());
        let scan = TraceScan {
            now: (selector.has_dates && is_open).then_some(now),
            times_outside: outside.finish(&nodes),
            names: nodes.names,
            has_dates: selector.has_dates,
            is_measured,
            covered: selector
                .covered(selector.lookback_start())
                .map(|part| to_duration(part.start)..to_duration(part.end)),
            since: (selector.since)
                .filter(|_| !options.selection.lookback.is_zero())
                .map(to_duration),
            notes: std::mem::take(&mut summary.notes),
        };
        Ok((scan, summary))
    }
}
