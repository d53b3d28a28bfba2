//! Detects changes of a series' mean and variance with PELT (Killick, Fearnhead and Eckley, 2012,
//! <https://arxiv.org/abs/1101.1438>).

use std::ops::Range;

const MIN_SEGMENT: usize = 4;
/// Cost of a change point, in multiples of the logarithm of the series' length.
const PENALTY: f64 = 4.0;
/// Number of values within which a change must become the best explanation. Without this limit,
/// PELT takes quadratic time where nothing changes.
const HORIZON: usize = 48;

/// The Gaussian cost of the segments of a series.
pub(super) struct SegmentCosts {
    /// Sums of the first values, and of their squares.
    sums: Vec<[f64; 2]>,
    min_variance: f64,
}

/// A possible start of the last segment.
struct Candidate {
    start: usize,
    total: f64,
}

impl SegmentCosts {
    /// Differences below `resolution` cost almost nothing.
    pub(super) fn new(values: &[f64], resolution: f64) -> Self {
        let mut sums = Vec::with_capacity(values.len() + 1);
        let mut sum = [0.0; 2];
        sums.push(sum);
        for value in values {
            // Small numbers keep the variance precise.
            let offset = value - values[0];
            sum = [sum[0] + offset, sum[1] + offset * offset];
            sums.push(sum);
        }

        Self {
            sums,
            min_variance: resolution * resolution,
        }
    }

    fn cost(&self, start: usize, end: usize) -> f64 {
        let length = (end - start) as f64;
        let mean = (self.sums[end][0] - self.sums[start][0]) / length;
        let variance = (self.sums[end][1] - self.sums[start][1]) / length - mean * mean;
        length * (variance.max(0.0) + self.min_variance).ln()
    }

    /// Returns the index of the first value after each change, in ascending order.
    pub(super) fn change_points(&self) -> Vec<usize> {
        let length = self.sums.len() - 1;
        let penalty = PENALTY * (length as f64).ln();
        let mut best = vec![0.0; length + 1];
        let mut last_start = vec![0; length + 1];
        let mut candidates = Vec::new();

        for end in MIN_SEGMENT..=length {
            let start = end - MIN_SEGMENT;
            if start == 0 || start >= MIN_SEGMENT {
                candidates.push(Candidate { start, total: 0.0 });
            }

            let mut lowest = f64::INFINITY;
            for candidate in &mut candidates {
                candidate.total = best[candidate.start] + self.cost(candidate.start, end);
                if candidate.total < lowest {
                    lowest = candidate.total;
                    last_start[end] = candidate.start;
                }
            }

            best[end] = lowest + penalty;
            candidates.retain(|candidate| {
                candidate.total <= best[end]
                    && (candidate.start == last_start[end] || end - candidate.start < HORIZON)
            });
        }

        let mut points = Vec::new();
        let mut start = last_start[length];
        while start > 0 {
            points.push(start);
            start = last_start[start];
        }
        points.reverse();
        points
    }

    /// Returns the best place for the only change near `point`, within `range`.
    pub(super) fn refine(&self, point: usize, range: Range<usize>) -> usize {
        const MARGIN: usize = MIN_SEGMENT - 1;
        let start = range.start.max(point.saturating_sub(HORIZON));
        let end = range.end.min(point + HORIZON);

        (start + MARGIN..=end.saturating_sub(MARGIN))
            .map(|split| (self.cost(start, split) + self.cost(split, end), split))
            .min_by(|a, b| a.0.total_cmp(&b.0))
            .map_or(point, |(_, split)| split)
    }
}

#[cfg(test)]
mod tests {
    use longhaul_core::random::{RandomStreams, below, unit_interval};

    use super::*;

    /// Tries every start of every segment.
    fn optimal_partition(costs: &SegmentCosts, length: usize) -> Vec<usize> {
        let penalty = PENALTY * (length as f64).ln();
        let mut best = vec![(f64::INFINITY, Vec::new()); length + 1];
        best[0].0 = 0.0;
        for end in MIN_SEGMENT..=length {
            for start in 0..=end - MIN_SEGMENT {
                let total = best[start].0 + costs.cost(start, end) + penalty;
                if total < best[end].0 {
                    best[end] = (total, [&best[start].1[..], &[start]].concat());
                }
            }
        }
        best[length].1[1..].to_vec()
    }

    #[test]
    fn agrees_with_exhaustive_search() {
        for seed in 0..40 {
            let mut random = RandomStreams::new(seed).stream("series", 0);
            let mut values = Vec::new();
            for part in 0..=below(&mut random, 5) {
                let level = (10 * (part % 2) + 3 * below(&mut random, 3)) as f64;
                let length = 6 + below(&mut random, 90);
                values.extend((0..length).map(|_| level + unit_interval(&mut random)));
            }

            let costs = SegmentCosts::new(&values, 0.5);
            let expected = optimal_partition(&costs, values.len());
            assert_eq!(costs.change_points(), expected, "seed {seed}");
        }
    }
}
