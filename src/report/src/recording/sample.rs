//! The compact form of a sample. The analysis computes with times in nanoseconds, delays in
//! milliseconds and loss as a fraction.

use std::time::Duration;

use longhaul_core::units::{Delay, Probability};
use longhaul_network::timeline::TraceSample;

use super::Period;

pub(super) const HOUR: u64 = 3_600_000_000_000;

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

    /// One or two probes are all lost by chance too often to call that an outage.
    pub(super) fn is_outage(&self) -> bool {
        self.loss >= 1.0 && !matches!(self.probes, 1 | 2)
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
        }
    }
}

#[allow(clippy::cast_possible_truncation)] // seven digits exceed the precision of a measurement
fn narrow(value: Option<f64>) -> f32 {
    value.map_or(f32::NAN, |value| value as f32)
}

pub(super) fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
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
