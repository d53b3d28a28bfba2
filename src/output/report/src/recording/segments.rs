//! Splits the delays of a path at the change points that its noise does not explain.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::change_points::SegmentCosts;
use super::finding::NEW_NORMAL;
use super::sample::{median, percentile};

/// Width of the running median, and of the two sides that show whether a change is abrupt.
const WINDOW: usize = 5;
/// A level with this many samples must differ by twice the resolution, and a shorter one by more.
const BRIEF: f64 = 8.0;
/// Log-likelihood ratio that rules out a run of outliers, per logarithm of the path's length.
const EVIDENCE: f64 = 2.5;
/// Size of an abrupt change, in standard deviations of the path's usual ups and downs.
const ABRUPT: f64 = 6.0;
/// Relative change that counts even if it is gradual. A daily cycle of 10 % stays below it.
const GRADUAL: f64 = 0.25;
/// The same between levels that are too long for a daily cycle.
const LASTING: f64 = 0.2;
/// Maximum number of samples that stand for a segment, which keeps merging linear in time.
const MAX_SUMMARISED: usize = 256;
/// Ratio of the standard deviation to the median absolute deviation of a normal distribution.
const DEVIATIONS_PER_MAD: f64 = 1.48;

/// Consecutive samples at one level.
#[derive(Debug, Clone)]
pub(super) struct Segment {
    pub range: Range<usize>,
    pub level: f64,
    /// A robust estimate of the samples' standard deviation.
    pub deviation: f64,
}

/// Returns the smallest change of a one-way delay that is worth naming, in milliseconds.
pub(super) fn resolution(level: f64) -> f64 {
    0.2 + 0.003 * level
}

/// Returns a bounded number of evenly spaced `delays`.
pub(super) fn representatives(delays: &[f64]) -> impl Iterator<Item = f64> + Clone {
    // An odd stride does not follow a path that alternates between two delays.
    let stride = delays.len().div_ceil(MAX_SUMMARISED) | 1;
    delays.iter().copied().step_by(stride)
}

/// The delays of a path, in milliseconds, and what is usual for them.
pub(super) struct Series<'a> {
    times: &'a [u64],
    delays: &'a [f64],
    smoothed: Vec<f64>,
    /// Distances of the samples from the running median, in ascending order.
    residuals: Vec<f64>,
    /// Standard deviation of the running median's change within a window.
    wander: f64,
    interval: f64,
}

impl<'a> Series<'a> {
    pub(super) fn new(times: &'a [u64], delays: &'a [f64]) -> Self {
        let smoothed = running_median(delays);
        let mut residuals: Vec<f64> = delays
            .iter()
            .zip(&smoothed)
            .map(|(delay, smooth)| (delay - smooth).abs())
            .collect();
        residuals.sort_unstable_by(f64::total_cmp);

        let changes = smoothed.windows(WINDOW + 1);
        let wander = median(changes.map(|window| (window[WINDOW] - window[0]).abs()));
        let interval = median(
            times
                .array_windows()
                .map(|[first, second]| (second - first) as f64),
        );
        // In a very short series, most windows include the only change.
        let wander = if delays.len() < 6 * WINDOW {
            percentile(residuals.iter().copied(), 75)
        } else {
            wander
        };

        Self {
            times,
            delays,
            smoothed,
            residuals,
            wander: DEVIATIONS_PER_MAD * wander.unwrap_or(0.0),
            interval: interval.unwrap_or(1.0),
        }
    }

    /// Returns the size of a lasting step that the series just reveals at `level`.
    pub(super) fn smallest_step(&self, level: f64) -> f64 {
        resolution(level).max(ABRUPT * self.wander)
    }

    pub(super) fn segments(&self) -> Vec<Segment> {
        let Some(usual) = median(self.delays.iter().copied()) else {
            return Vec::new();
        };

        let costs = SegmentCosts::new(&self.smoothed, 0.8 * resolution(usual));
        let mut bounds = [vec![0], costs.change_points(), vec![self.delays.len()]].concat();
        bounds = self.without_weak_changes(&bounds);
        for index in 1..bounds.len() - 1 {
            bounds[index] = costs.refine(bounds[index], bounds[index - 1]..bounds[index + 1]);
        }

        let segments = bounds.windows(2);
        segments
            .map(|pair| self.segment(pair[0]..pair[1]))
            .collect()
    }

    fn segment(&self, range: Range<usize>) -> Segment {
        let samples = representatives(&self.delays[range.clone()]);
        let level = median(samples.clone()).unwrap_or(0.0);
        let distance = median(samples.map(|delay| (delay - level).abs()));
        Segment {
            range,
            level,
            deviation: DEVIATIONS_PER_MAD * distance.unwrap_or(0.0),
        }
    }

    /// Merges the segments between `bounds`, weakest change first, until all are significant.
    fn without_weak_changes(&self, bounds: &[usize]) -> Vec<usize> {
        let mut segments: BTreeMap<usize, Segment> = bounds
            .array_windows()
            .map(|[first, second]| (*first, self.segment(*first..*second)))
            .collect();
        // The bits of positive floats have the same order as the floats.
        let entry = |segments: &BTreeMap<usize, Segment>, point: usize| {
            let (_, before) = segments.range(..point).next_back()?;
            let strength = self.strength(before, segments.get(&point)?);
            (strength < 1.0).then_some((strength.to_bits(), point))
        };
        let mut weak: BTreeSet<_> = bounds
            .iter()
            .filter_map(|&point| entry(&segments, point))
            .collect();

        while let Some((_, point)) = weak.pop_first() {
            let start = segments.range(..point).next_back().map_or(0, |(at, _)| *at);
            let end = segments[&point].range.end;
            for outdated in [start, end]
                .into_iter()
                .filter_map(|at| entry(&segments, at))
            {
                weak.remove(&outdated);
            }

            segments.remove(&point);
            segments.insert(start, self.segment(start..end));
            weak.extend(
                [start, end]
                    .into_iter()
                    .filter_map(|at| entry(&segments, at)),
            );
        }

        segments.into_keys().chain([self.delays.len()]).collect()
    }

    /// Rates the change between two segments by its weakest test. It is significant from 1.
    fn strength(&self, before: &Segment, after: &Segment) -> f64 {
        let change = (after.level - before.level).abs();
        let base = before.level.min(after.level);
        let [short, long] = if before.range.len() <= after.range.len() {
            [before, after]
        } else {
            [after, before]
        };

        let brevity = BRIEF / short.range.len() as f64;
        let variance: f64 = [before, after]
            .map(|side| side.deviation.powi(2) / side.range.len() as f64)
            .iter()
            .sum();
        let size = change / (resolution(base) * (1.0 + brevity * brevity) + 2.0 * variance.sqrt());
        let windows = (short.range.len() / WINDOW).max(1) as f64;
        let gradual = if self.lasts_a_day(before) && self.lasts_a_day(after) {
            change / (LASTING * base)
        } else {
            change / (GRADUAL * base + ABRUPT * self.wander / windows.sqrt())
        };

        size.min(self.evidence(short, long.level))
            .min(self.abruptness(before, after).max(gradual))
            .abs()
    }

    fn lasts_a_day(&self, segment: &Segment) -> bool {
        self.times[segment.range.end - 1] - self.times[segment.range.start] > NEW_NORMAL
    }

    /// Tests whether more samples of a segment are far from `other` than outliers explain.
    fn evidence(&self, segment: &Segment, other: f64) -> f64 {
        let samples = representatives(&self.delays[segment.range.clone()]);
        let apart = samples
            .clone()
            .filter(|delay| (delay - segment.level).abs() < (delay - other).abs());
        let observed = (apart.count() as f64 / samples.count() as f64).clamp(1e-9, 1.0 - 1e-9);

        let total = self.residuals.len();
        let distance = (segment.level - other).abs() / 2.0;
        let outliers = total - self.residuals.partition_point(|size| *size < distance);
        let expected = ((outliers as f64 + 0.5) / total as f64).min(0.5);

        let divergence = observed * (observed / expected).ln()
            + (1.0 - observed) * ((1.0 - observed) / (1.0 - expected)).ln();
        segment.range.len() as f64 * divergence / (EVIDENCE * (total as f64).ln())
    }

    /// Returns the part of a change that happens within one window.
    pub(super) fn jump(&self, before: &Segment, after: &Segment) -> f64 {
        let point = after.range.start;
        let [last, first] = [
            before.range.start.max(point.saturating_sub(WINDOW))..point,
            point..after.range.end.min(point + WINDOW),
        ]
        .map(|side| median(self.delays[side].iter().copied()).unwrap_or(0.0));
        // A few spikes make a jump that is larger than the change.
        let change = after.level - before.level;
        ((first - last) * change.signum()).min(change.abs())
    }

    /// Compares the jump at a change with the path's wander, which is larger across a pause.
    fn abruptness(&self, before: &Segment, after: &Segment) -> f64 {
        let point = after.range.start;
        let missed = (self.times[point] - self.times[point - 1]) as f64 / self.interval - 1.0;
        let wander = self.wander * (1.0 + missed.max(0.0) / WINDOW as f64).sqrt();
        self.jump(before, after) / (ABRUPT * wander).max(f64::MIN_POSITIVE)
    }
}

fn running_median(values: &[f64]) -> Vec<f64> {
    (0..values.len())
        .map(|centre| {
            let mut window: [f64; WINDOW] = std::array::from_fn(|offset| {
                let index = (centre + offset).saturating_sub(WINDOW / 2);
                values[index.min(values.len() - 1)]
            });
            window.sort_unstable_by(f64::total_cmp);
            window[WINDOW / 2]
        })
        .collect()
}
