//! [`RoundTrips`]: how often a call waits for the network.

use std::fmt;

use longhaul_core::units::Span;

/// The mean number of round trips of a call, in steps of 0.01.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RoundTrips(u32);

impl RoundTrips {
    pub const ZERO: Self = Self(0);
    pub const ONE: Self = Self(100);
    pub(crate) const MAX: f64 = 1_000.0;

    /// Returns the nearest number that a call can have.
    pub fn nearest(count: f64) -> Self {
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // Clamped.
        Self((count.clamp(0.0, Self::MAX) * 100.0).round() as u32)
    }

    pub fn as_f64(self) -> f64 {
        f64::from(self.0) / 100.0
    }

    /// Returns the time that these round trips take if each takes `one`.
    pub fn of(self, one: Span) -> Span {
        let nanos = u128::from(one.as_nanos()) * u128::from(self.0) / 100;
        Span::from_nanos(nanos.try_into().unwrap_or(u64::MAX))
    }

    /// Returns the round trips besides that of the request itself.
    #[must_use]
    pub const fn beyond_first(self) -> Self {
        Self(self.0.saturating_sub(Self::ONE.0))
    }

    /// Returns the whole number for the call that follows `earlier` ones, so that the mean is right.
    pub const fn in_turn(self, earlier: u64) -> u64 {
        let (hundredths, turn) = (self.0 as u64, earlier % 100);
        hundredths * (turn + 1) / 100 - hundredths * turn / 100
    }
}

impl fmt::Display for RoundTrips {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_f64().fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fraction_is_spread_over_the_calls() {
        let trips = RoundTrips::nearest(1.25);
        assert_eq!([0, 1, 2, 3].map(|turn| trips.in_turn(turn)), [1, 1, 1, 2]);
        assert_eq!(trips.of(Span::from_millis(8)), Span::from_millis(10));
    }
}
