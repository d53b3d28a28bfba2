//! [`Moment`]: a point in time relative to the start of a run, and its arithmetic with durations.

use std::fmt;
use std::ops::{Add, AddAssign};

use serde::{Deserialize, Serialize};

use super::{Delay, Rtt, Span};

/// A point in time, in nanoseconds since the start of a run. It comes from the event clock in a
/// simulation and from the monotonic clock in a live run, so the same logic works for both.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Moment(u64);

impl Moment {
    pub const START: Self = Self(0);

    /// Returns the moment `ns` nanoseconds after the start.
    pub const fn from_nanos(ns: u64) -> Self {
        Self(ns)
    }

    /// Returns the moment `ms` milliseconds after the start.
    pub const fn from_millis(ms: u64) -> Self {
        Self(ms * 1_000_000)
    }

    pub const fn as_nanos(self) -> u64 {
        self.0
    }

    /// Returns the seconds since the start, for printing and plotting.
    pub fn as_secs_f64(self) -> f64 {
        self.0 as f64 / 1e9
    }

    /// Returns the time elapsed since `earlier`, or zero if `earlier` is later.
    pub const fn since(self, earlier: Self) -> Span {
        Span::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl Add<Span> for Moment {
    type Output = Self;

    fn add(self, span: Span) -> Self {
        Self(self.0.saturating_add(span.as_nanos()))
    }
}

impl AddAssign<Span> for Moment {
    fn add_assign(&mut self, span: Span) {
        *self = *self + span;
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Span::from_nanos(self.0).fmt(f)
    }
}

impl Span {
    pub const fn from_secs(seconds: u64) -> Self {
        Self::from_millis(seconds * 1_000)
    }

    /// Returns the span in seconds, for printing and plotting.
    pub fn as_secs_f64(self) -> f64 {
        self.as_nanos() as f64 / 1e9
    }

    /// Subtracts `other`, saturating at zero.
    #[must_use]
    pub const fn saturating_sub(self, other: Self) -> Self {
        Self::from_nanos(self.as_nanos().saturating_sub(other.as_nanos()))
    }
}

impl Add for Span {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self::from_nanos(self.as_nanos().saturating_add(other.as_nanos()))
    }
}

/// Converts a one-way delay so that it can be added to a request's duration.
impl From<Delay> for Span {
    fn from(delay: Delay) -> Self {
        Self::from_nanos(delay.as_nanos())
    }
}

/// Converts a round-trip time so that it can be added to a request's duration.
impl From<Rtt> for Span {
    fn from(rtt: Rtt) -> Self {
        Self::from_nanos(rtt.as_nanos())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moment_and_span_arithmetic() {
        let start = Moment::from_millis(5);
        let later = start + Span::from_millis(7);
        assert_eq!(later, Moment::from_millis(12));
        assert_eq!(later.since(start), Span::from_millis(7));
        assert_eq!(start.since(later), Span::ZERO);
        let found = Moment::from_nanos(u64::MAX) + Span::from_secs(1);
        assert_eq!(found, Moment::from_nanos(u64::MAX));
        assert_eq!(later.to_string(), "12ms");
    }
}
