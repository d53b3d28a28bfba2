//! Quantities with units: one-way [`Delay`], round-trip [`Rtt`], signed [`Deviation`], [`Span`],
//! [`Moment`], [`Rate`] and [`Probability`], all in integers.
//!
//! One-way delay and round-trip time are different types on purpose: an addition or comparison that
//! mixes them does not compile. Everything is integer nanoseconds, so a value survives any number
//! of conversions unchanged.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::sanitize::excerpt;

mod declared_unit;
mod delay_unit;
mod duration_format;
mod moment;
mod probability;
mod rate;

pub use declared_unit::DeclaredUnit;
pub use delay_unit::{DelayUnit, UnknownUnit};
pub use duration_format::{DurationParseError, parse_time, write_moment};
pub use moment::Moment;
pub use probability::Probability;

const NS_PER_MS: f64 = 1_000_000.0;

/// An error parsing a quantity.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnitError {
    #[error("`{}` is not a {what}; write a number and a unit, such as {example}", excerpt(.text))]
    Syntax {
        /// Expected quantity, such as "delay".
        what: &'static str,
        text: String,
        /// An example of valid input.
        example: &'static str,
    },
    #[error("`{}` is negative; a {what} must be zero or more", excerpt(.text))]
    Negative { what: &'static str, text: String },
    #[error(
        "`{}` is ambiguous: tc reads this unit as bytes, other tools as bits; write {bits} if you \
         mean bits, or {bytes} if you mean bytes",
        excerpt(.text)
    )]
    BitsOrBytes {
        text: String,
        /// The rate if the ambiguous unit is read as bits per second.
        bits: Rate,
        /// The rate if the ambiguous unit is read as bytes per second.
        bytes: Rate,
    },
    #[error("`{}` is too large for a {what}{}", excerpt(.text), limit_hint(.what))]
    TooLarge { what: &'static str, text: String },
}

/// Names the maximum of a quantity, if it is one that users reach.
fn limit_hint(what: &str) -> &'static str {
    if what == "probability" {
        "; write at most 100%"
    } else {
        ""
    }
}

/// Defines a newtype over unsigned nanoseconds, with the conversions common to all time types.
macro_rules! nanoseconds {
    ($(#[$doc:meta])* $name:ident, $what:literal) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(u64);

        impl $name {
            pub const ZERO: Self = Self(0);

            pub const fn from_nanos(ns: u64) -> Self {
                Self(ns)
            }

            pub const fn from_micros(us: u64) -> Self {
                Self(us * 1_000)
            }

            pub const fn from_millis(ms: u64) -> Self {
                Self(ms * 1_000_000)
            }

            /// Converts from milliseconds, rounding to the nearest nanosecond. Returns `None` if
            /// the value is negative, not finite, or about 2^53 ns or more.
            pub fn from_millis_f64(ms: f64) -> Option<Self> {
                let ns = (ms * NS_PER_MS).round();
                #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
                (ns.is_finite() && (0.0..9.0e15).contains(&ns)).then_some(Self(ns as u64))
            }

            pub const fn as_nanos(self) -> u64 {
                self.0
            }

            /// Returns the value in milliseconds, for printing and plotting.
            pub fn as_millis_f64(self) -> f64 {
                self.0 as f64 / NS_PER_MS
            }

            pub const fn as_duration(self) -> Duration {
                Duration::from_nanos(self.0)
            }
        }

        impl fmt::Display for $name {
            /// Formats the shortest exact form: `20ms`, `1.5ms`, `250us`, `2s`.
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(&format_nanos(self.0))
            }
        }

        impl FromStr for $name {
            type Err = UnitError;

            fn from_str(text: &str) -> Result<Self, UnitError> {
                parse_nanos($what, text).map(Self)
            }
        }
    };
}

nanoseconds! {
    /// A one-way delay: the time that a packet takes from one node to another.
    Delay, "delay"
}

nanoseconds! {
    /// A round-trip time. Deliberately not comparable with a [`Delay`].
    Rtt, "round-trip time"
}

nanoseconds! {
    /// A span of time that is neither a delay nor a round trip: an interval, a timeout, a
    /// tolerance.
    Span, "duration"
}

impl Delay {
    /// Adds the reverse delay `back` to get the round-trip time.
    pub const fn round_trip(self, back: Self) -> Rtt {
        Rtt(self.0 + back.0)
    }

    /// Returns `self` (measured) minus `intended`.
    pub fn deviation(self, intended: Self) -> Deviation {
        Deviation::between(self.0, intended.0)
    }
}

impl Rtt {
    /// Splits the round trip into two equal one-way delays. An odd nanosecond goes to the first.
    pub const fn split_evenly(self) -> (Delay, Delay) {
        (Delay(self.0.div_ceil(2)), Delay(self.0 / 2))
    }

    /// Returns `self` (measured) minus `expected`.
    pub fn deviation(self, expected: Self) -> Deviation {
        Deviation::between(self.0, expected.0)
    }
}

/// A signed difference of two delays or of two round-trip times: measured minus intended.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Deviation(i64);

impl Deviation {
    fn between(measured: u64, intended: u64) -> Self {
        let measured = i64::try_from(measured).unwrap_or(i64::MAX);
        let intended = i64::try_from(intended).unwrap_or(i64::MAX);
        Self(measured.saturating_sub(intended))
    }

    pub const fn from_nanos(ns: i64) -> Self {
        Self(ns)
    }

    pub const fn as_nanos(self) -> i64 {
        self.0
    }

    /// Returns the signed value in milliseconds, for printing and plotting.
    pub fn as_millis_f64(self) -> f64 {
        self.0 as f64 / NS_PER_MS
    }

    pub const fn magnitude(self) -> Span {
        Span(self.0.unsigned_abs())
    }
}

/// A data rate in bits per second.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Rate(u64);

impl Rate {
    pub const fn from_bits_per_second(bits: u64) -> Self {
        Self(bits)
    }

    /// Creates a rate from gigabits (10^9 bits) per second.
    pub const fn from_gigabits(gbit: u64) -> Self {
        Self(gbit * 1_000_000_000)
    }

    pub const fn bits_per_second(self) -> u64 {
        self.0
    }

    /// Returns bytes per second, rounded down, as the kernel expects.
    pub const fn bytes_per_second(self) -> u64 {
        self.0 / 8
    }
}

/// Returns a duration in nanoseconds, or `u64::MAX` if it is longer than that (about 584 years).
pub fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

fn format_nanos(ns: u64) -> String {
    let (unit, scale) = match ns {
        0 => return "0ms".to_owned(),
        _ if ns >= 1_000_000_000 => ("s", 1_000_000_000),
        _ if ns >= 1_000_000 => ("ms", 1_000_000),
        _ if ns >= 1_000 => ("us", 1_000),
        _ => ("ns", 1),
    };
    decimal(ns, scale) + unit
}

/// Formats `number / scale` exactly, without trailing zeros: 1,500 / 1,000 is `1.5`. `scale` must
/// be a power of ten.
fn decimal(number: u64, scale: u64) -> String {
    let whole = number / scale;
    let rest = number % scale;
    if rest == 0 {
        return whole.to_string();
    }
    let digits = scale.ilog10() as usize;
    let fraction = format!("{rest:0digits$}");
    format!("{whole}.{}", fraction.trim_end_matches('0'))
}

/// Returns `true` if `text` is a plain zero, which needs no unit.
pub fn is_plain_zero(text: &str) -> bool {
    let text = text.trim();
    text.contains('0')
        && text.bytes().all(|byte| b"0.".contains(&byte))
        && scaled_decimal(text, 1).is_some()
}

fn parse_nanos(what: &'static str, text: &str) -> Result<u64, UnitError> {
    if is_plain_zero(text) {
        return Ok(0);
    }
    let ns = parse_time(text, None).map_err(|problem| match problem {
        DurationParseError::Syntax => UnitError::Syntax {
            what,
            text: text.to_owned(),
            example: "20ms, 1.5s or 250us",
        },
        DurationParseError::Negative => UnitError::Negative {
            what,
            text: text.to_owned(),
        },
    })?;
    u64::try_from(ns).map_err(|_| UnitError::TooLarge {
        what,
        text: text.to_owned(),
    })
}

/// Parses the decimal `number` and multiplies it by `scale`, rounding half up. Returns `None` if it
/// is not a plain decimal.
///
/// Matrix formats, which declare one unit for the whole file, use this to parse numbers the same
/// way.
pub fn scaled_decimal(number: &str, scale: u64) -> Option<u128> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    if (whole.is_empty() && fraction.is_empty())
        || !whole
            .bytes()
            .chain(fraction.bytes())
            .all(|byte| byte.is_ascii_digit())
        || whole.len() > 18
    {
        return None;
    }
    let kept = &fraction[..fraction.len().min(18)];
    let whole = parse_digits(whole);
    let numerator = parse_digits(kept);
    let denominator = 10u128.pow(u32::try_from(kept.len()).ok()?);
    let scale = u128::from(scale);
    Some(whole * scale + (numerator * scale * 2 + denominator) / (2 * denominator))
}

/// Parses ASCII digits. An empty string is 0.
fn parse_digits(digits: &str) -> u128 {
    digits
        .bytes()
        .fold(0, |value, byte| 10 * value + u128::from(byte - b'0'))
}

impl Span {
    /// Returns the standard deviation of the sum of two independent variables with these ones.
    #[must_use]
    pub fn hypot(self, other: Self) -> Self {
        let [a, b] = [self, other].map(|span| u128::from(span.as_nanos()).pow(2));
        Self::from_nanos(u64::try_from(a.saturating_add(b).isqrt()).unwrap_or(u64::MAX))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn long_durations_saturate() {
        assert_eq!(nanos(Duration::new(2, 5)), 2_000_000_005);
        assert_eq!(nanos(Duration::MAX), u64::MAX);
    }

    #[test]
    fn parses_delays_to_nanoseconds() {
        for (text, ns) in [
            ("20ms", 20_000_000),
            ("1.5 ms", 1_500_000),
            ("250us", 250_000),
            ("250µs", 250_000),
            ("2s", 2_000_000_000),
            ("1min", 60_000_000_000),
            (".5ms", 500_000),
            ("0.0000005ms", 1),
            ("0.0000004ms", 0),
            ("7ns", 7),
            ("0", 0),
            ("0.0", 0),
        ] {
            assert_eq!(text.parse::<Delay>().map(Delay::as_nanos), Ok(ns), "{text}");
        }
    }

    #[test]
    fn rejects_invalid_delays() {
        for case in [
            "20 => `20` is not a delay; write a number and a unit, such as 20ms, 1.5s or 250us",
            "ms => `ms` is not a delay; write a number and a unit, such as 20ms, 1.5s or 250us",
            "1e3ms => `1e3ms` is not a delay; write a number and a unit, such as 20ms, 1.5s or 250us",
            "-3ms => `-3ms` is negative; a delay must be zero or more",
            "99999999999999s => `99999999999999s` is too large for a delay",
        ] {
            let (text, message) = case.split_once(" => ").unwrap();
            assert_eq!(
                text.parse::<Delay>().map_err(|error| error.to_string()),
                Err(message.to_owned())
            );
        }
    }

    #[test]
    fn round_trip_split_keeps_odd_nanosecond() {
        let (there, back) = Rtt::from_nanos(7).split_evenly();
        assert_eq!((there.as_nanos(), back.as_nanos()), (4, 3));
    }

    #[test]
    fn deviations_are_signed() {
        let deviation = Delay::from_millis(9).deviation(Delay::from_millis(10));
        assert_eq!(deviation.as_nanos(), -1_000_000);
        assert_eq!(deviation.magnitude(), Span::from_millis(1));
    }

    proptest! {
        #[test]
        fn printed_delays_parse_back(ns in 0u64..100_000_000_000_000) {
            let delay = Delay::from_nanos(ns);
            prop_assert_eq!(delay.to_string().parse::<Delay>(), Ok(delay));
        }

        #[test]
        fn split_halves_sum_to_round_trip(ns in 0u64..1_000_000_000_000) {
            let (there, back) = Rtt::from_nanos(ns).split_evenly();
            prop_assert_eq!(there.round_trip(back), Rtt::from_nanos(ns));
        }
    }
}
