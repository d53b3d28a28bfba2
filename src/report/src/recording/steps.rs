//! Removes spikes from a batch of delays, and locates the samples at which the level may step.

use std::ops::Range;

use super::sample::{HOUR, percentile};

/// Numbers of samples that are compared on each side of a step.
pub(super) const WINDOWS: [usize; 3] = [MIN_SAMPLES, 8, 24];
/// Standard errors that make a step a candidate, for each window.
const CANDIDATE_ERRORS: [f64; 3] = [7.0, 5.0, 4.5];
/// Anything shorter is a spike.
pub(super) const MIN_SAMPLES: usize = 3;
/// Number of samples from which noise is estimated.
const NOISE_BLOCK: usize = 256;

/// Returns the smallest change worth reporting for a delay, in milliseconds.
pub(super) fn smallest_change(level: f64) -> f64 {
    (0.03 * level).max(0.8)
}

/// Difference between the means of two adjacent windows.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Contrast {
    pub size: f64,
    pub standard_error: f64,
}

pub(super) struct Series {
    /// Delays without spikes.
    pub values: Vec<f64>,
    /// Distance of each raw delay from the median of its neighbourhood.
    pub residuals: Vec<f64>,
    /// Standard deviation around each sample.
    pub noise: Vec<f64>,
    prefix_sums: Vec<f64>,
}

impl Series {
    pub(super) fn new(raw: &[f64]) -> Self {
        let noise = local_noise(raw);
        let mut values = Vec::with_capacity(raw.len());
        let mut residuals = Vec::with_capacity(raw.len());
        let mut prefix_sums = vec![0.0];
        for (index, &delay) in raw.iter().enumerate() {
            let first = index.saturating_sub(2).min(raw.len().saturating_sub(5));
            let tolerance = 3.0 * noise[index];
            let level = raw[first..]
                .first_chunk()
                .map_or(delay, |five| local_level(five, tolerance));
            // Spikes point upwards, so a far lower delay at either end is a level that was cut off.
            let is_cut_off =
                index != first + 2 && level - delay > 2.0 * tolerance + smallest_change(level);
            let level = if is_cut_off { delay } else { level };
            let residual = (delay - level).abs();
            let value = if residual > tolerance { level } else { delay };
            values.push(value);
            residuals.push(residual);
            prefix_sums.push(prefix_sums[index] + value);
        }
        Self {
            values,
            residuals,
            noise,
            prefix_sums,
        }
    }

    /// Estimates the standard deviation of noise that consecutive samples share.
    pub(super) fn slow_noise(&self) -> f64 {
        let [near, far] = [1, (self.values.len() / 8).clamp(1, 12)].map(|lag| {
            let distances = self
                .values
                .windows(lag + 1)
                .map(|run| (run[lag] - run[0]).abs());
            percentile(distances, 50).unwrap_or(0.0)
        });
        (far * far - near * near).max(0.0).sqrt()
    }

    pub(super) fn mean(&self, range: Range<usize>) -> f64 {
        (self.prefix_sums[range.end] - self.prefix_sums[range.start]) / range.len() as f64
    }

    /// Compares up to `window` samples before and from `index`, which is strictly inside `bounds`.
    pub(super) fn contrast(&self, index: usize, window: usize, bounds: Range<usize>) -> Contrast {
        let before = window.min(index - bounds.start);
        let after = window.min(bounds.end - index);
        Contrast {
            size: self.mean(index..index + after) - self.mean(index - before..index),
            standard_error: self.noise[index]
                * ((before + after) as f64 / (before * after) as f64).sqrt(),
        }
    }

    /// Returns the largest difference between two whole windows that meet at one of `indices`.
    pub(super) fn largest_contrast(&self, indices: Range<usize>, window: usize) -> f64 {
        let sums = &self.prefix_sums;
        let end = indices.end.min(self.values.len().saturating_sub(window));
        let largest = (indices.start.max(window)..end)
            .map(|index| (sums[index + window] - 2.0 * sums[index] + sums[index - window]).abs())
            .fold(0.0, f64::max);
        largest / window as f64
    }

    /// Returns the candidates for steps, the `pauses` and both ends of the series, in order.
    pub(super) fn cuts(&self, pauses: &[usize]) -> Vec<usize> {
        let mut cuts = [&[0], pauses, &[self.values.len()]].concat();
        for (window, errors) in WINDOWS.into_iter().zip(CANDIDATE_ERRORS) {
            for stretch in 1..cuts.len() {
                let mut start = cuts[stretch - 1];
                while let Some(cut) = self.first_step(start..cuts[stretch], window, errors) {
                    cuts.push(cut);
                    start = cut;
                }
            }
            cuts.sort_unstable();
        }
        cuts
    }

    fn first_step(&self, bounds: Range<usize>, window: usize, errors: f64) -> Option<usize> {
        let mut best = None;
        let mut best_score = 0.0_f64;
        for index in bounds.start + 1..bounds.end {
            if best.is_some_and(|best| index > best + window) {
                break;
            }
            let contrast = self.contrast(index, window, bounds.clone());
            let limit =
                (errors * contrast.standard_error).max(0.7 * smallest_change(self.values[index]));
            if contrast.size.abs() <= limit {
                continue;
            }
            // The noise is cancelled, as its estimate may change right at the step.
            let score = contrast.size * self.noise[index] / contrast.standard_error;
            if score * best_score < 0.0 {
                break;
            }
            if score.abs() > best_score.abs() {
                best = Some(index);
                best_score = score;
            }
        }
        best
    }
}

/// Returns the median, unless it is far above the level that three samples in a row reach.
fn local_level(five: &[f64; 5], tolerance: f64) -> f64 {
    let [first, second, centre, fourth, fifth] = *five;
    let low = first.min(second).max(fourth.min(fifth));
    let high = first.max(second).min(fourth.max(fifth));
    let median = centre.clamp(low.min(high), low.max(high));
    let sustained = low.max(second.min(fourth)).min(centre);
    let is_dip = centre < first.min(second).min(fourth).min(fifth) - tolerance;
    if median - sustained > tolerance && !is_dip {
        sustained
    } else {
        median
    }
}

/// Estimates noise from the differences of consecutive delays, which steps and spikes hardly move.
fn local_noise(raw: &[f64]) -> Vec<f64> {
    /// 80th percentile of the distance between two standard normal values.
    const NORMAL_DISTANCE: f64 = 1.812;
    let blocks = (raw.len() / NOISE_BLOCK).max(1);
    let mut noise = Vec::with_capacity(raw.len());
    for number in 0..blocks {
        let block = &raw[noise.len()..(number + 1) * raw.len() / blocks];
        let distances = block.windows(2).map(|pair| (pair[1] - pair[0]).abs());
        let deviation = percentile(distances, 80).unwrap_or(0.0) / NORMAL_DISTANCE;
        let small_sample_margin = 1.0 + 8.0 / block.len() as f64;
        noise.resize(
            noise.len() + block.len(),
            (deviation * small_sample_margin).max(0.001),
        );
    }
    noise
}

/// Returns the samples that follow a pause in which a daily cycle can move the delay.
pub(super) fn pauses(times: &[u64]) -> Vec<usize> {
    (2..times.len())
        .filter(|&index| {
            let interval = times[index] - times[index - 1];
            let previous = times[index - 1] - times[index.saturating_sub(4)];
            interval > previous.max(HOUR / 3)
        })
        .collect()
}
