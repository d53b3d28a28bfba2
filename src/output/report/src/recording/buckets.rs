//! Reduces the samples of a path to a bounded number of buckets of equal width.

use std::time::Duration;

use super::sample::{Sample, median, to_delay, to_probability};
use super::{Bucket, DelaySpread};

/// Returns at most `limit` buckets for samples that are sorted by time.
pub(super) fn reduce(samples: &[Sample], limit: usize) -> Vec<Bucket> {
    // A bucket is 2^`shift` nanoseconds wide.
    let groups = |shift: u32| samples.chunk_by(move |a, b| a.at >> shift == b.at >> shift);
    let shift = (0..u64::BITS).find(|&shift| groups(shift).nth(limit).is_none());
    groups(shift.unwrap_or(u64::BITS - 1)).map(bucket).collect()
}

fn bucket(samples: &[Sample]) -> Bucket {
    // `min` and `max` ignore NaN.
    let lowest = |value: fn(&Sample) -> f32| samples.iter().map(value).fold(f32::NAN, f32::min);
    let highest = |value: fn(&Sample) -> f32| samples.iter().map(value).fold(0.0, f32::max);

    let delays = samples.iter().filter(|sample| sample.has_delay());
    let delay = median(delays.map(|sample| f64::from(sample.delay))).map(|median| DelaySpread {
        median: to_delay(median),
        low: to_delay(lowest(|sample| sample.delay)),
        high: to_delay(highest(|sample| sample.delay)),
        min: to_delay(lowest(|sample| sample.delay.min(sample.min))),
        max: to_delay(highest(|sample| sample.delay.max(sample.max))),
    });
    let measured = samples.iter().filter(|sample| sample.is_measured()).count();
    let losses = samples.iter().map(|sample| f64::from(sample.loss.max(0.0)));

    Bucket {
        first: Duration::from_nanos(samples[0].at),
        last: Duration::from_nanos(samples[samples.len() - 1].at),
        delay,
        worst_loss: to_probability(highest(|sample| sample.loss)),
        mean_loss: to_probability(losses.sum::<f64>() / measured.max(1) as f64),
        measured: u32::try_from(measured).unwrap_or(u32::MAX),
    }
}
