//! The compact form of a sample. The analysis computes with times in nanoseconds, delays in
//! milliseconds and loss as a fraction.

use std::time::Duration;

use longhaul_core::outage_cause::OutageCause;
use longhaul_core::units::{Delay, Probability, nanos};
use longhaul_network::timeline::TraceSample;

use super::Period;

pub(super) const HOUR: u64 = 3_600_000_000_000;
/// Number of probes that a sample is taken to have if its file does not say.
const USUAL_PROBES: f64 = 5.0;

/// Missing values are NaN.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sample {
    pub at: u64,
    pub delay: f32,
    pub min: f32,
    pub max: f32,
    pub loss: f32,
    /// Zero if unknown.
    pub probes: u32,
    /// The sample has values without probes of its own: it is the return half of round trips.
    pub is_reply: bool,
    /// All probes were lost, and there are enough of them with those of the neighbours.
    pub is_outage: bool,
    pub cause: Option<OutageCause>,
}

impl Sample {
    pub(super) fn has_delay(&self) -> bool {
        !self.delay.is_nan()
    }

    pub(super) fn has_loss(&self) -> bool {
        !self.loss.is_nan()
    }

    pub(super) fn is_measured(&self) -> bool {
        self.has_delay() || self.has_loss()
    }

    pub(super) fn is_all_lost(&self) -> bool {
        self.loss >= 1.0
    }

    pub(super) fn probes_or_usual(&self) -> f64 {
        match self.probes {
            0 => USUAL_PROBES,
            probes => f64::from(probes),
        }
    }

    pub(super) fn has_values_of(&self, other: &Self) -> bool {
        let bits = |sample: &Self| [sample.delay, sample.loss].map(f32::to_bits);
        bits(self) == bits(other)
    }

    /// Returns the round trip of which this sample is one half.
    pub(super) fn to_round_trip(self) -> Self {
        Self {
            delay: 2.0 * self.delay,
            min: 2.0 * self.min,
            max: 2.0 * self.max,
            loss: 1.0 - (1.0 - self.loss).powi(2),
            ..self
        }
    }
}

impl From<TraceSample> for Sample {
    fn from(sample: TraceSample) -> Self {
        Self {
            at: nanos(sample.at),
            delay: narrow(sample.delay.map(Delay::as_millis_f64)),
            min: narrow(sample.min.map(Delay::as_millis_f64)),
            max: narrow(sample.max.map(Delay::as_millis_f64)),
            loss: narrow(sample.loss.map(Probability::as_f64)),
            probes: sample.probes.unwrap_or(0),
            is_reply: sample.probes == Some(0) && sample.loss.is_some(),
            is_outage: false,
            cause: sample.cause,
        }
    }
}

/// Marks the outages among samples that are sorted by time. One or two probes are all lost by
/// chance too often to call that an outage.
pub(super) fn mark_outages(samples: &mut [Sample]) {
    for run in samples.chunk_by_mut(|a, b| a.is_all_lost() && b.is_all_lost()) {
        let probes: u64 = run.iter().map(|sample| u64::from(sample.probes)).sum();
        for sample in run {
            sample.is_outage = sample.is_all_lost() && !matches!(probes, 1 | 2);
        }
    }
}

/// Returns the samples, which are sorted by time, that were taken in `period`.
pub(super) fn within(samples: &[Sample], period: Period) -> &[Sample] {
    let [start, end] = [period.start, period.end]
        .map(|edge| samples.partition_point(|sample| sample.at < nanos(edge)));
    &samples[start..end.max(start)]
}

/// Returns the mean loss of the samples that state one.
pub(super) fn mean_loss(samples: &[Sample]) -> Option<f64> {
    let losses = samples.iter().filter(|sample| sample.has_loss());
    let count = losses.clone().count();
    let sum: f64 = losses.map(|sample| f64::from(sample.loss)).sum();
    (count > 0).then(|| sum / count as f64)
}

pub(super) fn median_delay(samples: &[Sample]) -> Option<f64> {
    let delays = samples.iter().filter(|sample| sample.has_delay());
    median(delays.map(|sample| f64::from(sample.delay)))
}

#[allow(clippy::cast_possible_truncation)] // seven digits exceed the precision of a measurement
fn narrow(value: Option<f64>) -> f32 {
    value.map_or(f32::NAN, |value| value as f32)
}

pub(super) fn period(start: u64, end: u64) -> Period {
    Period {
        start: Duration::from_nanos(start),
        end: Duration::from_nanos(end),
    }
}

/// Rounds to microseconds, the precision of a recording.
pub(super) fn to_delay(ms: impl Into<f64>) -> Delay {
    Delay::from_millis_f64((ms.into() * 1e3).round() / 1e3).unwrap_or(Delay::ZERO)
}

/// Rounds to millionths.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // from 0 to a million
pub(super) fn to_probability(share: impl Into<f64>) -> Probability {
    let millionths = (share.into().clamp(0.0, 1.0) * 1e6).round() as u32;
    Probability::from_billionths(millionths * 1000).unwrap_or(Probability::ONE)
}

pub(super) fn percentile(values: impl Iterator<Item = f64>, percent: usize) -> Option<f64> {
    let mut values: Vec<f64> = values.collect();
    let rank = values.len().checked_sub(1)? * percent / 100;
    Some(*values.select_nth_unstable_by(rank, f64::total_cmp).1)
}

pub(super) fn median(values: impl Iterator<Item = f64>) -> Option<f64> {
    percentile(values, 50)
}
