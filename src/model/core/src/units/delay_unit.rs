//! [`DelayUnit`]: the time unit of a delay file, with exact decimal formatting.

use std::fmt;
use std::str::FromStr;

use serde::Serialize;

use super::decimal;

/// The time unit that applies to a file's numbers unless they have their own unit suffix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum DelayUnit {
    Ns,
    Us,
    /// Milliseconds, the default for files that declare no unit.
    #[default]
    Ms,
    S,
}

/// An unrecognized delay unit.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown unit `{0}`; {remedy}", remedy = unit_remedy(.0))]
pub struct UnknownUnit(pub String);

fn unit_remedy(unit: &str) -> &'static str {
    match unit.to_lowercase().trim_start_matches(['k', 'm', 'g', 'i']) {
        "b" | "bytes" | "bit" | "bit/s" | "bps" | "%" => {
            "this is no table of delays, so check the order of the files"
        }
        _ => "write ms, us, s or ns",
    }
}

/// Lowercase names of each unit in English, German, French and Spanish.
const NAMES: [(DelayUnit, &str); 4] = [
    (
        DelayUnit::Ns,
        "ns nsec nsecs nanos nanosecond nanoseconds nanosekunden nanosecondes",
    ),
    (
        DelayUnit::Us,
        "us usec usecs micros microsecond microseconds mikrosekunden microsecondes microsegundos",
    ),
    (
        DelayUnit::Ms,
        "ms msec msecs millis millisecond milliseconds millisekunden millisecondes milisegundos",
    ),
    (
        DelayUnit::S,
        "s sec secs second seconds sekunden secondes segundos",
    ),
];
impl DelayUnit {
    pub const fn nanos(self) -> u64 {
        match self {
            Self::Ns => 1,
            Self::Us => 1_000,
            Self::Ms => 1_000_000,
            Self::S => 1_000_000_000,
        }
    }

    /// Returns the unit's symbol, such as `ms`.
    pub const fn symbol(self) -> &'static str {
        match self {
            Self::Ns => "ns",
            Self::Us => "us",
            Self::Ms => "ms",
            Self::S => "s",
        }
    }

    /// Returns the unit's plural name, such as `milliseconds`.
    pub const fn plural(self) -> &'static str {
        match self {
            Self::Ns => "nanoseconds",
            Self::Us => "microseconds",
            Self::Ms => "milliseconds",
            Self::S => "seconds",
        }
    }

    /// Formats `ns` exactly in this unit, without trailing zeros: 1,500,000 ns is `1.5` ms.
    pub fn format(self, ns: u64) -> String {
        decimal(ns, self.nanos())
    }
}

impl fmt::Display for DelayUnit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.symbol())
    }
}

impl FromStr for DelayUnit {
    type Err = UnknownUnit;

    fn from_str(text: &str) -> Result<Self, UnknownUnit> {
        let text = text.trim();
        // Normalize the micro sign, the Greek mu, and two-word spellings.
        let name = text
            .to_lowercase()
            .replace(['µ', 'μ'], "u")
            .replace("o second", "osecond")
            .replace("i second", "isecond");
        NAMES
            .iter()
            .find(|(_, names)| names.split(' ').any(|known| known == name))
            .map(|(unit, _)| *unit)
            .ok_or_else(|| UnknownUnit(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::super::scaled_decimal;
    use super::*;
    use proptest::prelude::*;

    const ALL: [DelayUnit; 4] = [DelayUnit::Ns, DelayUnit::Us, DelayUnit::Ms, DelayUnit::S];

    #[test]
    fn format_omits_trailing_zeros() {
        for (unit, ns, text) in [
            (DelayUnit::Ms, 0, "0"),
            (DelayUnit::Ms, 1_500_000, "1.5"),
            (DelayUnit::Ms, 1, "0.000001"),
            (DelayUnit::S, 60_000_000_000, "60"),
            (DelayUnit::Us, 1_050, "1.05"),
            (DelayUnit::Ns, 7, "7"),
        ] {
            assert_eq!(unit.format(ns), text);
        }
    }

    #[test]
    fn parses_known_units_only() {
        for unit in ALL {
            assert_eq!(unit.symbol().parse(), Ok(unit));
        }
        for text in ["µs", "μs", "usec", "Micro seconds", "US", "Mikrosekunden"] {
            assert_eq!(text.parse(), Ok(DelayUnit::Us));
        }
        let min: Result<DelayUnit, _> = "min".parse();
        assert_eq!(min, Err(UnknownUnit("min".to_owned())));
    }

    proptest! {
        #[test]
        fn formatted_decimals_round_trip_exactly(ns in 0u64..200_000_000_000, which in 0usize..4) {
            let unit = ALL[which];
            prop_assert_eq!(scaled_decimal(&unit.format(ns), unit.nanos()), Some(u128::from(ns)));
        }
    }
}
