//! Infers the time that each sample stands for, and from it the gaps and outages of a path.

use std::ops::Range;

use super::Period;
use super::sample::{Sample, period};

/// Number of intervals on each side from which the local interval is inferred.
const NEIGHBOURS: usize = 16;
/// Number of similar intervals in a row that show a schedule.
const STEADY: usize = 6;

/// Returns the end of each sample's period: the next sample, or one interval later if lines are
/// missing. The times of the lines `outside` the window tell a new interval from a gap.
///
/// Also returns `true` if the period of such a line reaches the first sample.
pub(super) fn sample_ends(samples: &[Sample], outside: &[u64]) -> (Vec<u64>, bool) {
    let mut times: Vec<u64> = samples.iter().map(|sample| sample.at).collect();
    times.extend(outside);
    times.sort_unstable();
    times.dedup();
    let intervals: Vec<u64> = times
        .array_windows()
        .map(|[first, second]| second - first)
        .collect();

    let first = times.partition_point(|&time| time < samples[0].at);
    let mut ends = Vec::with_capacity(samples.len());
    for (index, group) in (first..).zip(samples.chunk_by(|a, b| a.at == b.at)) {
        let covered = covered_time(&intervals, index).max(1);
        ends.extend(group.iter().map(|sample| sample.at.saturating_add(covered)));
    }

    let starts_on_time = first > 0 && covered_time(&intervals, first - 1) == intervals[first - 1];
    (ends, starts_on_time)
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

/// Returns the periods `within` that no measurement covers.
pub(super) fn gaps(samples: &[Sample], ends: &[u64], within: Range<u64>) -> Vec<Period> {
    let measured = runs(samples, ends, Sample::is_measured);
    let starts = std::iter::once(within.start).chain(measured.iter().map(|run| run.end));
    let ends = measured.iter().map(|run| run.start).chain([within.end]);

    starts
        .zip(ends)
        .filter(|(start, end)| start < end)
        .map(|(start, end)| period(start, end))
        .collect()
}

pub(super) fn outages(samples: &[Sample], ends: &[u64]) -> Vec<Period> {
    let runs = runs(samples, ends, |sample| sample.is_outage).into_iter();
    runs.map(|run| period(run.start, run.end)).collect()
}

/// Joins the periods of the `selected` samples.
fn runs(samples: &[Sample], ends: &[u64], selected: fn(&Sample) -> bool) -> Vec<Range<u64>> {
    let mut runs: Vec<Range<u64>> = Vec::new();
    for (sample, &end) in samples.iter().zip(ends) {
        if !selected(sample) {
            continue;
        }
        match runs.last_mut() {
            Some(last) if sample.at <= last.end => last.end = last.end.max(end),
            _ => runs.push(sample.at..end),
        }
    }
    runs
}
