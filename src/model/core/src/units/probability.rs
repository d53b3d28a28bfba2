//! [`Probability`]: a fraction of packets, stored in billionths and displayed as a percentage.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::{UnitError, decimal, is_plain_zero, scaled_decimal};

const WHOLE: u32 = 1_000_000_000;
const PER_CENT: u32 = WHOLE / 100;
const WHAT: &str = "probability";

/// A number from 0 to 1, in billionths.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(try_from = "u32", into = "u32")]
pub struct Probability(u32);

impl Probability {
    pub const ZERO: Self = Self(0);
    pub const ONE: Self = Self(WHOLE);

    /// Creates a probability from billionths. Returns `None` if it would exceed 1.
    pub const fn from_billionths(billionths: u32) -> Option<Self> {
        if billionths <= WHOLE {
            Some(Self(billionths))
        } else {
            None
        }
    }

    pub const fn billionths(self) -> u32 {
        self.0
    }

    /// Returns 1 minus the probability.
    #[must_use]
    pub const fn complement(self) -> Self {
        Self(WHOLE - self.0)
    }

    /// Converts to the kernel's representation, in which `u32::MAX` means 1, rounding to nearest.
    #[allow(clippy::cast_possible_truncation)] // at most 2^32 − 1
    pub const fn to_kernel_u32(self) -> u32 {
        ((self.0 as u64 * u32::MAX as u64 + WHOLE as u64 / 2) / WHOLE as u64) as u32
    }

    /// Returns the probability as a fraction from 0 to 1.
    pub fn as_f64(self) -> f64 {
        f64::from(self.0) / f64::from(WHOLE)
    }
}

impl TryFrom<u32> for Probability {
    type Error = UnitError;

    fn try_from(billionths: u32) -> Result<Self, UnitError> {
        Self::from_billionths(billionths).ok_or_else(|| UnitError::TooLarge {
            what: WHAT,
            text: format!("{billionths} billionths"),
        })
    }
}

impl From<Probability> for u32 {
    fn from(probability: Probability) -> Self {
        probability.0
    }
}

impl fmt::Display for Probability {
    /// Formats the shortest exact percentage: `5%`, `0.1%`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&(decimal(self.0.into(), PER_CENT.into()) + "%"))
    }
}

impl FromStr for Probability {
    type Err = UnitError;

    fn from_str(text: &str) -> Result<Self, UnitError> {
        if is_plain_zero(text) {
            return Ok(Self::ZERO);
        }
        let number = text
            .trim()
            .strip_suffix('%')
            .ok_or_else(|| syntax_error(text))?
            .trim_end();
        if number
            .strip_prefix('-')
            .is_some_and(|positive| scaled_decimal(positive, 1).is_some())
        {
            return Err(UnitError::Negative {
                what: WHAT,
                text: text.to_owned(),
            });
        }
        let billionths =
            scaled_decimal(number, u64::from(PER_CENT)).ok_or_else(|| syntax_error(text))?;
        u32::try_from(billionths)
            .ok()
            .and_then(Self::from_billionths)
            .ok_or_else(|| UnitError::TooLarge {
                what: WHAT,
                text: text.to_owned(),
            })
    }
}

fn syntax_error(text: &str) -> UnitError {
    UnitError::Syntax {
        what: WHAT,
        text: text.to_owned(),
        example: "0.5% or 10%",
    }
}

impl Probability {
    /// Returns the probability that at least one of two independent events occurs.
    #[must_use]
    pub fn either(self, other: Self) -> Self {
        let whole = u64::from(Self::ONE.billionths());
        let [a, b] = [self, other].map(|share| u64::from(share.complement().billionths()));
        u32::try_from((a * b + whole / 2) / whole)
            .ok()
            .and_then(Self::from_billionths)
            .unwrap_or_default()
            .complement()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn parses_percentages() {
        for (text, billionths) in [
            ("0.5%", 5_000_000),
            ("100%", WHOLE),
            ("0%", 0),
            ("0", 0),
            ("0.0", 0),
            (" 12.5 % ", 125_000_000),
            (".0000001%", 1),
        ] {
            assert_eq!(
                text.parse::<Probability>().map(Probability::billionths),
                Ok(billionths),
                "{text}"
            );
        }
    }

    #[test]
    fn rejects_invalid_probabilities() {
        for case in [
            "0.05 => `0.05` is not a probability; write a number and a unit, such as 0.5% or 10%",
            "0.5 => `0.5` is not a probability; write a number and a unit, such as 0.5% or 10%",
            "% => `%` is not a probability; write a number and a unit, such as 0.5% or 10%",
            "-1% => `-1%` is negative; a probability must be zero or more",
            "100.1% => `100.1%` is too large for a probability; write at most 100%",
        ] {
            let (text, message) = case.split_once(" => ").unwrap();
            assert_eq!(
                text.parse::<Probability>()
                    .map_err(|error| error.to_string()),
                Err(message.to_owned())
            );
        }
        assert!(crate::json::from_str::<Probability>("1000000001").is_err());
    }

    #[test]
    fn converts_to_kernel_scale() {
        assert_eq!(Probability::ONE.to_kernel_u32(), u32::MAX);
        assert_eq!(Probability::ZERO.to_kernel_u32(), 0);
        assert_eq!(
            "0.5%".parse().map(Probability::to_kernel_u32),
            Ok(0x0147_ae14)
        );
    }

    proptest! {
        #[test]
        fn printed_probabilities_parse_back(billionths in 0u32..=WHOLE) {
            let probability = Probability(billionths);
            prop_assert_eq!(probability.to_string().parse::<Probability>(), Ok(probability));
            prop_assert_eq!(probability.complement().complement(), probability);
        }
    }
}
