//! [`DeclaredUnit`]: the units that a table can declare in its headers, notes or top-left cell.

use super::DelayUnit;
use super::rate::rate_unit;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeclaredUnit {
    /// A time unit, for delays, jitter and timestamps.
    Time(DelayUnit),
    /// A percentage.
    PerCent,
    /// A data size unit, with its value in bytes.
    Bytes(u64),
    /// A data rate unit, with its value in bits per second.
    Rate(u64),
}

/// Data size units, with decimal (SI) prefixes.
const BYTES: [(&[&str], u64); 4] = [
    (&["b", "byte", "bytes", "octets"], 1),
    (&["kb", "kbyte", "kbytes", "kilobytes"], 1_000),
    (&["mb", "mbyte", "mbytes", "megabytes"], 1_000_000),
    (&["gb", "gbyte", "gbytes", "gigabytes"], 1_000_000_000),
];

impl DeclaredUnit {
    /// Parses a unit name in any case: `us`, `µs`, `Microseconds`, `%`, `KB`, `Mbit/s`, `mbps`.
    pub fn from_name(text: &str) -> Option<Self> {
        let lower = text.trim().to_lowercase();
        if let Ok(unit) = lower.parse::<DelayUnit>() {
            return Some(Self::Time(unit));
        }
        if ["%", "percent", "per cent", "pct"].contains(&lower.as_str()) {
            return Some(Self::PerCent);
        }
        let bytes = BYTES
            .iter()
            .find(|(names, _)| names.contains(&lower.as_str()));
        // A header such as `rate_mbps` means megabits, as it does in every program except tc.
        bytes
            .map(|(_, bytes)| Self::Bytes(*bytes))
            .or_else(|| rate_unit(text.trim()).bits().map(Self::Rate))
    }

    pub fn time(self) -> Option<DelayUnit> {
        if let Self::Time(unit) = self {
            Some(unit)
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_unit_spellings() {
        for (names, unit) in [
            (
                &[
                    "us",
                    "US",
                    "µs",
                    "μs",
                    "usec",
                    "Microseconds",
                    "micro seconds",
                ][..],
                DeclaredUnit::Time(DelayUnit::Us),
            ),
            (
                &["ms", "MS", "msec", "milliseconds"],
                DeclaredUnit::Time(DelayUnit::Ms),
            ),
            (&["%", "percent", "pct"], DeclaredUnit::PerCent),
            (&["KB", "kB", "kilobytes"], DeclaredUnit::Bytes(1_000)),
            (
                &[
                    "Mbit/s",
                    "mbit",
                    "Mbps",
                    "mbps",
                    "MBPS",
                    "Mb/s",
                    "megabits per second",
                ],
                DeclaredUnit::Rate(1_000_000),
            ),
            (&["MB/s", "MBps", "Mbyte/s"], DeclaredUnit::Rate(8_000_000)),
        ] {
            for name in names {
                assert_eq!(DeclaredUnit::from_name(name), Some(unit), "{name}");
            }
        }
        for name in ["", "min", "ticks", "m", "parsec", "bits of it"] {
            assert_eq!(DeclaredUnit::from_name(name), None, "{name}");
        }
    }
}
