//! Infers the time that each sample stands for, and from it the gaps and outages of a path.

use std::cmp::Reverse;
use std::ops::Range;
use std::time::Duration;

use super::Period;
use super::sample::{Sample, nanos, period};

/// Number of intervals on each side from which the local interval is inferred.
const NEIGHBOURS: usize = 16;
/// Number of similar intervals in a row that show a schedule.
const STEADY: usize = 6;
/// Number of samples at each edge of a window that are compared with the lines beyond it.
const EDGE: usize = 4;
/// Number of samples that are kept for that comparison.
const EDGE_CONTEXT: usize = 3 * EDGE;

/// Returns the end of each sample's period: the next sample, or one interval later if lines are
/// missing. The samples are sorted by time.
pub(super) fn sample_ends(samples: &[Sample]) -> Vec<u64> {
    let intervals: Vec<u64> = samples
        .windows(2)
        .map(|pair| pair[1].at - pair[0].at)
        .filter(|&interval| interval > 0)
        .collect();
    let mut ends = Vec::with_capacity(samples.len());
    for (index, group) in samples.chunk_by(|a, b| a.at == b.at).enumerate() {
        let end = group[0]
            .at
            .saturating_add(covered_time(&intervals, index).max(1));
        ends.extend(group.iter().map(|_| end));
    }
    ends
}

fn covered_time(intervals: &[u64], index: usize) -> u64 {
    let before = &intervals[index.saturating_sub(NEIGHBOURS)..index];
    let Some(&interval) = intervals.get(index) else {
        return quartiles(before)[1];
    };
    let after = &intervals[index + 1..intervals.len().min(index + 1 + NEIGHBOURS)];
    let shortest = before.last().into_iter().chain(after.first()).min();
    let Some(&shortest) = shortest.filter(|&&shortest| shortest < interval / 8 * 5) else {
        return interval;
    };
    // Both sides must agree, or the interval has merely changed.
    let mut usual = None;
    for side in [before, after] {
        if side.len() < 2 {
            continue;
        }
        let quartiles = quartiles(side);
        let [low, middle, high] = quartiles.map(|value| value as f64);
        let is_jitter = interval as f64 <= 1.6 * high + 2.0 * (high - low).min(middle);
        let is_late_sample = interval as f64 + (shortest as f64) < 2.6 * middle;
        if is_jitter || is_late_sample {
            return interval;
        }
        usual.get_or_insert(quartiles[1]);
    }
    usual.unwrap_or(interval)
}

/// Returns the interval of each stretch of evenly spaced samples.
pub(super) fn steady_intervals(intervals: &[u64]) -> impl Iterator<Item = u64> {
    (0..intervals.len() / STEADY).filter_map(move |index| {
        let stretch = &intervals[index * STEADY..][..STEADY];
        let middle = quartiles(stretch)[1];
        stretch
            .iter()
            .all(|interval| interval.abs_diff(middle) < middle / 5)
            .then_some(middle)
    })
}

fn quartiles(intervals: &[u64]) -> [u64; 3] {
    let mut sorted = [0; NEIGHBOURS];
    sorted[..intervals.len()].copy_from_slice(intervals);
    sorted[..intervals.len()].sort_unstable();
    [1, 2, 3].map(|quarter| sorted[intervals.len().saturating_sub(1) * quarter / 4])
}

#[derive(Debug, Default)]
pub(super) struct Coverage {
    /// Gaps are derived from these periods at the end, as a later batch may fill one.
    measured: Vec<Range<u64>>,
    outages: Vec<Range<u64>>,
    /// The earliest and the latest samples, in order.
    edges: Vec<Sample>,
    pub dropped: usize,
}

impl Coverage {
    pub(super) fn add(&mut self, samples: &[Sample], ends: &[u64]) {
        for (sample, &end) in samples.iter().zip(ends) {
            self.cover(sample, end);
        }
        let mut all = [&self.edges, samples].concat();
        all.sort_by_key(|sample| sample.at);
        let (earliest, rest) = all.split_at(EDGE_CONTEXT.min(all.len()));
        self.edges = [earliest, &rest[rest.len().saturating_sub(EDGE_CONTEXT)..]].concat();
    }

    fn cover(&mut self, sample: &Sample, end: u64) {
        if sample.is_measured() {
            append(&mut self.measured, sample.at..end);
        }
        if sample.is_outage() {
            append(&mut self.outages, sample.at..end);
        }
    }

    /// Judges the edges of a window again with the times of the lines `outside`, which tell a new
    /// interval from a gap. Returns the time around the samples in which no line is due.
    pub(super) fn revise_edges(&mut self, outside: &[Duration]) -> Range<u64> {
        let edges = std::mem::take(&mut self.edges);
        let mut times: Vec<u64> = edges.iter().map(|sample| sample.at).collect();
        times.extend(outside.iter().copied().map(nanos));
        times.sort_unstable();
        times.dedup();
        let intervals: Vec<u64> = times.windows(2).map(|pair| pair[1] - pair[0]).collect();
        let mut complete = edges[0].at..edges[0].at;
        for (position, sample) in edges.iter().enumerate() {
            if position < EDGE || position + EDGE >= edges.len() {
                let index = times.partition_point(|&time| time < sample.at);
                complete.end = sample.at.saturating_add(covered_time(&intervals, index));
                self.cover(sample, complete.end);
            }
        }
        if let Some(previous) = times.iter().rposition(|&time| time < complete.start)
            && covered_time(&intervals, previous) == intervals[previous]
        {
            complete.start = times[previous];
            self.measured.push(complete.start..edges[0].at);
        }
        complete
    }

    /// Keeps the `limit` longest gaps and outages.
    pub(super) fn shrink(&mut self, limit: usize) {
        unite(&mut self.measured);
        let mut gaps: Vec<_> = self
            .measured
            .windows(2)
            .map(|pair| pair[0].end..pair[1].start)
            .collect();
        let closed = split_off_shortest(&mut gaps, limit);
        self.dropped += closed.len();
        self.measured.extend(closed);
        unite(&mut self.measured);

        unite(&mut self.outages);
        self.dropped += split_off_shortest(&mut self.outages, limit).len();
    }

    pub(super) fn gaps(&self, within: Range<u64>) -> Vec<Period> {
        let starts = std::iter::once(within.start).chain(self.measured.iter().map(|run| run.end));
        let ends = self
            .measured
            .iter()
            .map(|run| run.start)
            .chain([within.end]);
        starts
            .zip(ends)
            .filter(|(start, end)| start < end)
            .map(|(start, end)| period(start, end))
            .collect()
    }

    pub(super) fn outages(&self) -> impl Iterator<Item = Period> {
        self.outages.iter().map(|run| period(run.start, run.end))
    }
}

fn append(runs: &mut Vec<Range<u64>>, run: Range<u64>) {
    match runs.last_mut() {
        Some(last) if (last.start..=last.end).contains(&run.start) => {
            last.end = last.end.max(run.end);
        }
        _ => runs.push(run),
    }
}

fn unite(runs: &mut Vec<Range<u64>>) {
    runs.sort_by_key(|run| run.start);
    for run in std::mem::take(runs) {
        append(runs, run);
    }
}

fn split_off_shortest(runs: &mut Vec<Range<u64>>, limit: usize) -> Vec<Range<u64>> {
    runs.sort_by_key(|run| Reverse(run.end - run.start));
    runs.split_off(limit.min(runs.len()))
}
