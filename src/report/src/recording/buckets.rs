//! Reduces the samples of a path to a bounded number of buckets of equal width.

use std::time::Duration;

use super::sample::{Sample, to_delay, to_probability};
use super::{Bucket, DelaySpread};

const SLICES: usize = 5;

/// A bucket that can still be merged with others.
#[derive(Debug, Clone, Copy)]
struct OpenBucket {
    first: u64,
    last: u64,
    /// Typical value of each fifth of the sorted delays. The middle one estimates the median.
    slices: [f32; SLICES],
    low: f32,
    high: f32,
    min: f32,
    max: f32,
    worst_loss: f32,
    loss_sum: f32,
    delays: u32,
    measured: u32,
}

impl OpenBucket {
    fn new(samples: &[Sample], delays: &mut Vec<f32>) -> Self {
        let mut bucket = Self {
            first: samples[0].at,
            last: samples[samples.len() - 1].at,
            slices: [0.0; SLICES],
            low: f32::INFINITY,
            high: 0.0,
            min: f32::INFINITY,
            max: 0.0,
            worst_loss: 0.0,
            loss_sum: 0.0,
            delays: 0,
            measured: 0,
        };
        delays.clear();
        for sample in samples {
            // `min` and `max` ignore NaN.
            bucket.min = bucket.min.min(sample.min);
            bucket.max = bucket.max.max(sample.max);
            bucket.worst_loss = bucket.worst_loss.max(sample.loss);
            bucket.loss_sum += sample.loss.max(0.0);
            bucket.measured += u32::from(sample.is_measured());
            if sample.has_delay() {
                bucket.delays += 1;
                delays.push(sample.delay);
            }
        }
        delays.sort_unstable_by(f32::total_cmp);
        if let Some(&high) = delays.last() {
            bucket.low = delays[0];
            bucket.high = high;
            bucket.slices = std::array::from_fn(|slice| {
                delays[((2 * slice + 1) * delays.len() - 1) / (2 * SLICES)]
            });
        }
        bucket
    }

    fn absorb(&mut self, other: &Self) {
        self.slices = self.merged_slices(other);
        self.first = self.first.min(other.first);
        self.last = self.last.max(other.last);
        self.low = self.low.min(other.low);
        self.high = self.high.max(other.high);
        self.min = self.min.min(other.min);
        self.max = self.max.max(other.max);
        self.worst_loss = self.worst_loss.max(other.worst_loss);
        self.loss_sum += other.loss_sum;
        self.delays = self.delays.saturating_add(other.delays);
        self.measured = self.measured.saturating_add(other.measured);
    }

    fn merged_slices(&self, other: &Self) -> [f32; SLICES] {
        let total = (self.delays as f32 + other.delays as f32).max(1.0);
        let mut parts = [self, other].map(|bucket| {
            bucket
                .slices
                .map(|value| (value, bucket.delays as f32 / total))
        });
        let parts = parts.as_flattened_mut();
        parts.sort_unstable_by(|a, b| a.0.total_cmp(&b.0));
        let mut slices = [0.0; SLICES];
        let mut position = 0.0_f32;
        for &(value, width) in &*parts {
            for (index, slice) in slices.iter_mut().enumerate() {
                let start = index as f32;
                let overlap = (position + width).min(start + 1.0) - position.max(start);
                *slice += value * overlap.max(0.0);
            }
            position += width;
        }
        slices
    }

    fn close(&self) -> Bucket {
        Bucket {
            first: Duration::from_nanos(self.first),
            last: Duration::from_nanos(self.last),
            delay: (self.delays > 0).then(|| DelaySpread {
                median: to_delay(self.slices[SLICES / 2].clamp(self.low, self.high)),
                low: to_delay(self.low),
                high: to_delay(self.high),
                min: to_delay(self.min.min(self.low)),
                max: to_delay(self.max.max(self.high)),
            }),
            worst_loss: to_probability(self.worst_loss),
            mean_loss: to_probability(self.loss_sum / self.measured.max(1) as f32),
            measured: self.measured,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Buckets {
    /// A bucket is 2^`shift` nanoseconds wide, so that widening merges whole buckets.
    shift: u32,
    open: Vec<OpenBucket>,
}

impl Buckets {
    /// Adds samples that are sorted by time.
    pub(super) fn add(&mut self, samples: &[Sample], limit: usize) {
        while groups(samples, self.shift).nth(limit).is_some() {
            self.shift += 1;
        }
        let mut delays = Vec::new();
        let added = groups(samples, self.shift).map(|group| OpenBucket::new(group, &mut delays));
        let mut all: Vec<_> = self.open.iter().copied().chain(added).collect();
        all.sort_by_key(|bucket| bucket.first);
        loop {
            all.dedup_by(|later, earlier| {
                let is_same = later.first >> self.shift == earlier.first >> self.shift;
                if is_same {
                    earlier.absorb(later);
                }
                is_same
            });
            if all.len() <= limit {
                break;
            }
            self.shift += 1;
        }
        // The copy has no spare capacity.
        self.open = all.as_slice().to_vec();
    }

    pub(super) fn finish(self) -> Vec<Bucket> {
        self.open.iter().map(OpenBucket::close).collect()
    }
}

fn groups(samples: &[Sample], shift: u32) -> impl Iterator<Item = &[Sample]> {
    samples.chunk_by(move |a, b| a.at >> shift == b.at >> shift)
}

/// Returns the medians of the buckets that have one, in milliseconds.
pub(super) fn medians(buckets: &[Bucket]) -> impl Iterator<Item = f64> {
    buckets
        .iter()
        .filter_map(|bucket| Some(bucket.delay?.median.as_millis_f64()))
}

/// Returns the buckets that start in `start..end`.
pub(super) fn between(buckets: &[Bucket], start: u64, end: u64) -> &[Bucket] {
    let [first, last] = [start, end]
        .map(|time| buckets.partition_point(|bucket| bucket.first < Duration::from_nanos(time)));
    &buckets[first..last]
}
