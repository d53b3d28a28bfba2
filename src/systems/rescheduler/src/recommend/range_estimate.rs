//! Uncertain quantities and their arithmetic. Performs no I/O.

/// An expected value, and the range in which the true value lies.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct RangeEstimate {
    pub low: f64,
    pub expected: f64,
    pub high: f64,
}

impl RangeEstimate {
    pub(super) fn exact(value: f64) -> Self {
        Self {
            low: value,
            expected: value,
            high: value,
        }
    }

    /// Combines alternatives, each with its probability. There must be at least one.
    pub(super) fn one_of(alternatives: impl Iterator<Item = (Self, f64)>) -> Self {
        let mut all = Self {
            low: f64::INFINITY,
            expected: 0.0,
            high: f64::NEG_INFINITY,
        };
        for (one, probability) in alternatives {
            all.low = all.low.min(one.low);
            all.expected += probability * one.expected;
            all.high = all.high.max(one.high);
        }
        all
    }

    pub(super) fn plus(self, other: Self) -> Self {
        Self {
            low: self.low + other.low,
            expected: self.expected + other.expected,
            high: self.high + other.high,
        }
    }

    /// Multiplies by a factor that is not negative.
    pub(super) fn times(self, factor: Self) -> Self {
        Self {
            low: (self.low * factor.low).min(self.low * factor.high),
            expected: self.expected * factor.expected,
            high: (self.high * factor.low).max(self.high * factor.high),
        }
    }

    pub fn range(self) -> [f64; 2] {
        [self.low, self.high]
    }
}
