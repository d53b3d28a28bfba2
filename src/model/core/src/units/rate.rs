//! Parses and formats a [`Rate`] with decimal (SI) prefixes: `10mbit`, `1.5 Gbit/s`, `100 Mbps`.

use std::fmt;
use std::str::FromStr;

use super::{Rate, UnitError, decimal, scaled_decimal};

/// Output units and their values in bits per second.
const UNITS: [(&str, u64); 4] = [
    ("gbit", 1_000_000_000),
    ("mbit", 1_000_000),
    ("kbit", 1_000),
    ("bit", 1),
];
/// Unit prefixes and their multipliers. Longer prefixes come first so that they match first.
const PREFIXES: [(&str, u64); 7] = [
    ("kilo", 1_000),
    ("mega", 1_000_000),
    ("giga", 1_000_000_000),
    ("k", 1_000),
    ("m", 1_000_000),
    ("g", 1_000_000_000),
    ("", 1),
];
const WHAT: &str = "rate";
const EXAMPLE: &str = "10mbit, 1.5gbit or 500kbit";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RateUnit {
    /// An unambiguous unit, with its value in bits per second.
    Bits(u64),
    /// A unit such as lowercase `mbps`, which means bytes to tc and bits elsewhere. The value
    /// assumes bits.
    BitsOrBytes(u64),
    /// Not a rate unit.
    Unknown,
}

impl RateUnit {
    /// Returns the unit's value in bits per second, reading ambiguous units as bits.
    pub(super) fn bits(self) -> Option<u64> {
        match self {
            Self::Bits(bits) | Self::BitsOrBytes(bits) => Some(bits),
            Self::Unknown => None,
        }
    }
}

/// Parses a unit such as `mbit`, `Mbit/s`, `Mb/s`, `Mbps` or `megabits per second`. A capital `B`
/// or the word `byte` means bytes.
pub(super) fn rate_unit(name: &str) -> RateUnit {
    let lower = name.to_lowercase();
    let known = PREFIXES.iter().find_map(|(prefix, scale)| {
        let stem = lower.strip_prefix(prefix)?;
        let written = name.get(prefix.len()..)?;
        let has_capital = name.contains(char::is_uppercase) && name.contains(char::is_lowercase);
        Some(match stem {
            "byte/s" | "bytes/s" | "bytes per second" => RateUnit::Bits(8 * scale),
            "b/s" | "bps" if has_capital && written.starts_with('B') => RateUnit::Bits(8 * scale),
            "bit" | "bits" | "bit/s" | "bits/s" | "bits per second" | "b/s" => {
                RateUnit::Bits(*scale)
            }
            "bps" if has_capital => RateUnit::Bits(*scale),
            "bps" => RateUnit::BitsOrBytes(*scale),
            _ => return None,
        })
    });
    known.unwrap_or(RateUnit::Unknown)
}

impl fmt::Display for Rate {
    /// Formats the rate in its shortest exact form.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bits = self.bits_per_second();
        let (unit, scale) = UNITS
            .iter()
            .copied()
            .find(|(_, scale)| bits >= *scale)
            .unwrap_or(("bit", 1));
        f.pad(&(decimal(bits, scale) + unit))
    }
}

impl FromStr for Rate {
    type Err = UnitError;

    fn from_str(text: &str) -> Result<Self, UnitError> {
        let trimmed = text.trim();
        let end = trimmed
            .find(char::is_alphabetic)
            .ok_or_else(|| syntax_error(text))?;
        let (number, unit) = trimmed.split_at(end);
        match rate_unit(unit) {
            RateUnit::Bits(scale) => scaled_rate(number, scale, text),
            RateUnit::BitsOrBytes(scale) => {
                let bits = scaled_rate(number, scale, text)?;
                let bytes = scaled_rate(number, 8 * scale, text)?;
                Err(UnitError::BitsOrBytes {
                    text: text.to_owned(),
                    bits,
                    bytes,
                })
            }
            RateUnit::Unknown => Err(syntax_error(text)),
        }
    }
}

/// Parses `number` in units of `scale` bits per second. `text` is the whole input, for errors.
fn scaled_rate(number: &str, scale: u64, text: &str) -> Result<Rate, UnitError> {
    let bits = scaled_decimal(number.trim_end(), scale).ok_or_else(|| syntax_error(text))?;
    let bits = u64::try_from(bits).map_err(|_| UnitError::TooLarge {
        what: WHAT,
        text: text.to_owned(),
    })?;
    Ok(Rate::from_bits_per_second(bits))
}

fn syntax_error(text: &str) -> UnitError {
    UnitError::Syntax {
        what: WHAT,
        text: text.to_owned(),
        example: EXAMPLE,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn parses_rates() {
        for (text, bits) in [
            ("10mbit", 10_000_000),
            ("1.5 Gbit", 1_500_000_000),
            ("64kbit", 64_000),
            ("800bit", 800),
            ("100 Mbit/s", 100_000_000),
            ("100Mbps", 100_000_000),
            ("100 Mb/s", 100_000_000),
            ("1.5 Gbps", 1_500_000_000),
            ("100 MB/s", 800_000_000),
            ("100 megabits per second", 100_000_000),
        ] {
            assert_eq!(
                text.parse::<Rate>().map(Rate::bits_per_second),
                Ok(bits),
                "{text}"
            );
        }
        for case in [
            "10mbps => `10mbps` is ambiguous: tc reads this unit as bytes, other tools as bits; write 10mbit if you mean bits, or 80mbit if you mean bytes\
             ",
            "100M => `100M` is not a rate; write a number and a unit, such as 10mbit, 1.5gbit or 500kbit",
            "0 => `0` is not a rate; write a number and a unit, such as 10mbit, 1.5gbit or 500kbit",
        ] {
            let (text, message) = case.split_once(" => ").unwrap();
            assert_eq!(
                text.parse::<Rate>().map_err(|error| error.to_string()),
                Err(message.to_owned())
            );
        }
    }

    proptest! {
        #[test]
        fn printed_rates_parse_back(bits in 0u64..1_000_000_000_000_000) {
            let rate = Rate::from_bits_per_second(bits);
            prop_assert_eq!(rate.to_string().parse::<Rate>(), Ok(rate));
        }
    }
}
