//! [`FlowDelaySpread`]: an offset to the delay that is constant within a flow.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::stream_ids::mixed;
use longhaul_core::units::{Span, UnitError};
use longhaul_matrix::MAX_DELAY;

/// Number of quantiles to which more samples are reduced.
const QUANTILES: usize = 65;
/// Maximum number of offsets in a list.
const MAX_OFFSETS: usize = 1_024;

/// The distribution from which each flow gets its offset.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FlowDelaySpread {
    /// Offsets in nanoseconds at evenly spaced quantiles, from the lowest to the highest.
    offsets: Arc<[i64]>,
    /// The seed of the whole network, so that both directions of a flow get the same quantile.
    #[serde(default)]
    pub(crate) seed: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FlowDelaySpreadError {
    #[error(transparent)]
    Unit(#[from] UnitError),
    #[error(
        "a delay spread needs at least 2 values (at most {MAX_OFFSETS} in a list), but this one has {0}"
    )]
    Count(usize),
    #[error(
        "the offsets of a delay spread must not decrease; list them from the lowest to the highest"
    )]
    Order,
    #[error("an offset in a delay spread exceeds the maximum of {MAX_DELAY}")]
    TooWide,
}

impl FlowDelaySpread {
    /// Creates a spread from the offsets at evenly spaced quantiles, in nanoseconds.
    pub fn new(offsets: Vec<i64>) -> Result<Self, FlowDelaySpreadError> {
        if !(2..=MAX_OFFSETS).contains(&offsets.len()) {
            return Err(FlowDelaySpreadError::Count(offsets.len()));
        }
        if !offsets.is_sorted() {
            return Err(FlowDelaySpreadError::Order);
        }
        if offsets
            .iter()
            .any(|offset| offset.unsigned_abs() > MAX_DELAY.as_nanos())
        {
            return Err(FlowDelaySpreadError::TooWide);
        }
        Ok(Self {
            offsets: offsets.into(),
            seed: 0,
        })
    }

    /// Creates the spread of measured delays, in nanoseconds, around their mean.
    #[allow(clippy::cast_possible_truncation)] // Saturates, and `new` checks the range.
    pub fn from_samples(samples: &[f64]) -> Result<Self, FlowDelaySpreadError> {
        let mean = samples.iter().sum::<f64>() / samples.len() as f64;
        let mut sorted: Vec<i64> = samples
            .iter()
            .map(|ns| (ns - mean).round() as i64)
            .collect();
        sorted.sort_unstable();
        if sorted.len() <= QUANTILES {
            return Self::new(sorted);
        }
        // The middle of each slice, so that a single outlier does not stretch the outermost one.
        let middles = (0..QUANTILES).map(|slice| (2 * slice + 1) * sorted.len() / (2 * QUANTILES));
        Self::new(middles.map(|index| sorted[index]).collect())
    }

    /// Returns the offset in nanoseconds for a hash that both directions of a flow have in common.
    pub fn offset(&self, flow: u64) -> i64 {
        self.quantile(mixed(flow ^ mixed(self.seed)) as f64 / u64::MAX as f64)
    }

    /// Returns the offset in nanoseconds below which a share `rank` of all flows lies.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // Bounded by the offsets.
    pub fn quantile(&self, rank: f64) -> i64 {
        let position = rank.clamp(0.0, 1.0) * self.offsets.len().saturating_sub(1) as f64;
        let low = self.offsets.get(position as usize).copied().unwrap_or(0);
        let high = self
            .offsets
            .get(position as usize + 1)
            .copied()
            .unwrap_or(low);
        low + ((high - low) as f64 * position.fract()).round() as i64
    }

    /// Returns by how much the earliest flow is faster than the path's delay.
    pub fn below(&self) -> Span {
        Span::from_nanos(self.quantile(0.0).min(0).unsigned_abs())
    }

    /// Returns by how much the latest flow is slower than the path's delay.
    pub fn above(&self) -> Span {
        Span::from_nanos(self.quantile(1.0).max(0).unsigned_abs())
    }

    /// Returns `true` if no flow gets an offset.
    pub fn is_zero(&self) -> bool {
        self.offsets.iter().all(|offset| *offset == 0)
    }

    /// Replaces each offset, in nanoseconds. `change` must keep their order.
    #[must_use]
    pub fn map(&self, change: impl Fn(i64) -> i64) -> Self {
        Self {
            offsets: self.offsets.iter().copied().map(change).collect(),
            seed: self.seed,
        }
    }

    /// Returns the text from which `parse` restores the spread.
    pub fn to_list(&self) -> String {
        let offsets: Vec<String> = self.offsets.iter().copied().map(write_offset).collect();
        format!("[{}]", offsets.join(", "))
    }
}

fn write_offset(nanos: i64) -> String {
    let sign = if nanos < 0 { "-" } else { "" };
    format!("{sign}{}", Span::from_nanos(nanos.unsigned_abs()))
}

fn parse_offset(text: &str) -> Result<i64, UnitError> {
    let text = text.trim();
    let span: Span = text.strip_prefix(['-', '+']).unwrap_or(text).parse()?;
    let nanos = i64::try_from(span.as_nanos()).unwrap_or(i64::MAX);
    Ok(if text.starts_with('-') { -nanos } else { nanos })
}

/// Parses `3ms` for offsets between -3 and 3 ms, or a list such as `[-2ms, 0ms, 5ms]`.
impl FromStr for FlowDelaySpread {
    type Err = FlowDelaySpreadError;

    fn from_str(text: &str) -> Result<Self, FlowDelaySpreadError> {
        let text = text.trim();
        if let Some(list) = text
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']'))
        {
            return Self::new(
                list.split(',')
                    .map(parse_offset)
                    .collect::<Result<_, _>>()?,
            );
        }
        let span: Span = text.parse()?;
        let nanos = i64::try_from(span.as_nanos()).unwrap_or(i64::MAX);
        Self::new(vec![-nanos, nanos])
    }
}

/// Formats the range, as in `3ms` or `-2ms to 5ms`.
impl fmt::Display for FlowDelaySpread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let low = self.quantile(0.0);
        let high = self.quantile(1.0);
        if self.offsets.len() == 2 && low == -high {
            return f.write_str(&write_offset(high));
        }
        write!(f, "{} to {}", write_offset(low), write_offset(high))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn flows_follow_the_quantiles() {
        let spread: FlowDelaySpread = "[-2ms, 0ms, 6ms]".parse().unwrap();
        let mut offsets: Vec<i64> = (0..100_000).map(|flow| spread.offset(flow)).collect();
        offsets.sort_unstable();
        for (rank, millis) in [(0, -2), (25_000, -1), (50_000, 0), (75_000, 3), (99_999, 6)] {
            let error = offsets[rank] - millis * 1_000_000;
            assert!(error.abs() < 60_000, "{rank}: {error}");
        }
    }

    #[test]
    fn samples_are_centred_and_an_outlier_stretches_nothing() {
        let spread = FlowDelaySpread::from_samples(&[30e6, 34e6, 32e6]).unwrap();
        assert_eq!(spread.to_list(), "[-2ms, 0ms, 2ms]");
        let mut samples = vec![30e6; 999];
        samples.push(1_030e6);
        assert_eq!(
            FlowDelaySpread::from_samples(&samples).unwrap().to_string(),
            "-1ms to -1ms"
        );
    }

    #[test]
    fn invalid_lists_are_refused() {
        assert_eq!(
            "[1ms]".parse::<FlowDelaySpread>(),
            Err(FlowDelaySpreadError::Count(1))
        );
        assert_eq!(
            "[2ms, 1ms]".parse::<FlowDelaySpread>(),
            Err(FlowDelaySpreadError::Order)
        );
        assert_eq!(
            "61s".parse::<FlowDelaySpread>(),
            Err(FlowDelaySpreadError::TooWide)
        );
        assert!("-3ms".parse::<FlowDelaySpread>().is_err());
    }

    proptest! {
        #[test]
        fn lists_round_trip(mut offsets in prop::collection::vec(-9_000_000_000..9_000_000_000i64, 2..9)) {
            offsets.sort_unstable();
            let spread = FlowDelaySpread::new(offsets).unwrap();
            prop_assert_eq!(spread.to_list().parse::<FlowDelaySpread>(), Ok(spread));
        }
    }
}
