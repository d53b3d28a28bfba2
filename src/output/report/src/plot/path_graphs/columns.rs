//! Resamples a path's buckets to the pixel columns of its graph, and chooses the delay scale.

use std::ops::Range;
use std::time::Duration;

use longhaul_core::percentiles::nearest_rank;
use longhaul_core::units::{Delay, Probability};

use crate::recording::{Bucket, DelaySpread, History, PathHistory, Period};

/// Width of a graph in pixels.
pub(super) const COLUMNS: usize = 760;

/// Multiples of the medians' range up to which samples and single probes extend the scale.
const HEADROOM: f64 = 2.0;
/// Smallest range of the scale relative to its bottom, so that noise stays flat.
const MIN_RANGE: f64 = 0.1;
/// Height of the scale below its headroom, in multiples of the smallest notable change.
const MAX_CHANGES_PER_SCALE: f64 = 4.0;
/// With fewer buckets than this, none counts as a spike.
const MIN_BUCKETS_FOR_CLIPPING: usize = 5;

#[derive(Debug, Clone, Copy)]
pub(super) struct Column {
    pub(super) delay: Option<DelaySpread>,
    /// A share from 0 to 1.
    pub(super) mean_loss: f64,
    pub(super) worst_loss: Probability,
    pub(super) has_gap: bool,
}

/// Returns the period on the time axis, which gives the last sample as much room as the others.
pub(super) fn axis_period(history: &History) -> Period {
    let length = history.end.saturating_sub(history.start);
    let mut tail = history.interval.unwrap_or_default();
    if !history.is_measured {
        tail = tail.max(length / 20);
    }
    if tail.is_zero() {
        tail = Duration::from_secs(1);
    }
    Period {
        start: history.start,
        end: history.end.saturating_add(tail),
    }
}

fn column_at(axis: Period, at: Duration) -> usize {
    let offset = at.saturating_sub(axis.start).as_nanos();
    let column = offset * COLUMNS as u128 / axis.length().as_nanos();
    usize::try_from(column).unwrap_or(COLUMNS).min(COLUMNS)
}

/// Returns the columns of a period, which are at least one.
fn covered(axis: Period, start: Duration, end: Duration) -> Range<usize> {
    let first = column_at(axis, start).min(COLUMNS - 1);
    first..column_at(axis, end).max(first + 1)
}

pub(super) fn resample(history: &History, path: &PathHistory) -> Vec<Column> {
    let axis = axis_period(history);
    let tail = axis.end.saturating_sub(history.end);
    let mut contents: Vec<Vec<Bucket>> = vec![Vec::new(); COLUMNS];
    let mut held = None;
    for (index, mut bucket) in path.buckets.iter().copied().enumerate() {
        if !history.is_measured {
            held = bucket.delay.or(held);
            bucket.delay = held;
        }
        let end = match path.buckets.get(index + 1) {
            Some(next) => next.first,
            None if history.is_measured => bucket.last.saturating_add(tail),
            None => axis.end,
        };
        for content in &mut contents[covered(axis, bucket.first, end)] {
            content.push(bucket);
        }
    }
    let mut columns: Vec<Column> = contents.iter().map(|buckets| merge(buckets)).collect();
    for gap in &path.gaps {
        let end = if gap.end >= history.end
            && path.buckets.last().is_some_and(|last| last.measured == 0)
        {
            axis.end
        } else {
            gap.end
        };
        let range = covered(axis, gap.start, end);
        // The first column keeps its samples, which may be the only ones between two gaps.
        columns[range.start + 1..range.end].fill(merge(&[]));
        for column in &mut columns[range] {
            column.has_gap = true;
        }
    }
    columns
}

fn merge(buckets: &[Bucket]) -> Column {
    let mut samples = 0.0_f64;
    let mut lost = 0.0;
    let mut worst_loss = Probability::ZERO;
    for bucket in buckets {
        samples += f64::from(bucket.measured);
        lost += f64::from(bucket.measured) * bucket.mean_loss.as_f64();
        worst_loss = worst_loss.max(bucket.worst_loss);
    }
    Column {
        delay: merge_delays(buckets),
        mean_loss: lost / samples.max(1.0),
        worst_loss,
        has_gap: false,
    }
}

fn spreads(buckets: &[Bucket]) -> impl Iterator<Item = DelaySpread> {
    buckets.iter().filter_map(|bucket| bucket.delay)
}

fn sorted_medians(buckets: &[Bucket]) -> Vec<Delay> {
    let mut medians: Vec<Delay> = spreads(buckets).map(|spread| spread.median).collect();
    medians.sort_unstable();
    medians
}

pub(super) fn merge_delays(buckets: &[Bucket]) -> Option<DelaySpread> {
    let median = nearest_rank(&sorted_medians(buckets), 50)?;
    spreads(buckets).reduce(|a, b| DelaySpread {
        median,
        low: a.low.min(b.low),
        high: a.high.max(b.high),
        min: a.min.min(b.min),
        max: a.max.max(b.max),
    })
}

/// Returns the delay scale in milliseconds. Rare spikes of a recording lie above it.
pub(super) fn scale(history: &History, path: &PathHistory) -> Range<f64> {
    let Some(all) = merge_delays(&path.buckets) else {
        return 0.0..1.0;
    };
    let bottom = if history.is_measured {
        all.min.as_millis_f64()
    } else {
        0.0
    };

    let medians = sorted_medians(&path.buckets);
    let mut top = all.max.as_millis_f64();
    if history.is_measured && medians.len() >= MIN_BUCKETS_FOR_CLIPPING {
        let highest = highest_level(path, &medians, bottom);
        top = top.min(bottom + HEADROOM * (highest - bottom).max(MIN_RANGE * bottom));
    }

    let range = (top - bottom).max(MIN_RANGE * bottom);
    if range > 0.0 {
        (bottom - 0.1 * range).max(0.0)..bottom + 1.1 * range
    } else {
        0.0..1.0
    }
}

/// Returns the highest delay that the scale must include, in milliseconds. That is the level of
/// every change, unless a brief one would flatten the others.
fn highest_level(path: &PathHistory, sorted_medians: &[Delay], bottom: f64) -> f64 {
    let without_peak = &sorted_medians[..sorted_medians.len() - 1];
    let [frequent, usual] = [90, 98].map(|percent| {
        let level = nearest_rank(without_peak, percent);
        level.unwrap_or_default().as_millis_f64()
    });

    let mut highest = usual;
    let mut legible = f64::INFINITY;
    for change in &path.changes {
        let [low, high] = [
            change.before.min(change.after),
            change.before.max(change.after),
        ]
        .map(Delay::as_millis_f64);
        highest = highest.max(change.after.as_millis_f64());
        if high - low >= MIN_RANGE * low {
            legible = legible.min(high.max(bottom + MAX_CHANGES_PER_SCALE * (high - low)));
        }
    }
    highest.min(legible).max(frequent)
}
