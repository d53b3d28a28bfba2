//! Parses timeline offsets such as `90`, `300ms`, `10m` and `1.5h`, which count from the start of
//! the replay.

use longhaul_core::units::{DurationParseError, Span, parse_time};

/// The latest instant that a timeline may have: 366 days.
pub const LATEST: Span = Span::from_millis(366 * 24 * 3_600_000);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TimeOffsetError {
    #[error(
        "`{0}` is not a time; write seconds, or a number and a unit such as 300ms, 90s, 10m or 2h"
    )]
    Syntax(String),
    #[error("`{0}` is negative; times count from the start of the replay")]
    Negative(String),
    #[error(
        "`{0}` is more than 366 days after the start; times count from the start of the replay"
    )]
    TooLate(String),
}

/// Parses an offset from the start of the replay: plain seconds, or a number with a unit.
pub fn parse_moment(text: &str) -> Result<Span, TimeOffsetError> {
    let ns = parse_nanos(text, 1_000_000_000)?;
    u64::try_from(ns)
        .ok()
        .map(Span::from_nanos)
        .filter(|span| *span <= LATEST)
        .ok_or_else(|| TimeOffsetError::TooLate(text.trim().to_owned()))
}

/// Parses a time into nanoseconds; plain numbers are in units of `plain` nanoseconds.
pub(super) fn parse_nanos(text: &str, plain: u64) -> Result<u128, TimeOffsetError> {
    parse_time(text, Some(plain)).map_err(|problem| match problem {
        DurationParseError::Syntax => TimeOffsetError::Syntax(text.trim().to_owned()),
        DurationParseError::Negative => TimeOffsetError::Negative(text.trim().to_owned()),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use longhaul_core::units::write_moment;

    use super::*;

    #[test]
    fn plain_numbers_are_seconds() {
        for (text, ns) in [
            ("0", 0),
            ("90", 90_000_000_000),
            (" 1.5 ", 1_500_000_000),
            ("300ms", 300_000_000),
            ("10m", 600_000_000_000),
            ("10 min", 600_000_000_000),
            ("1.5h", 5_400_000_000_000),
            ("1d", 86_400_000_000_000),
            ("7us", 7_000),
        ] {
            assert_eq!(parse_moment(text).map(Span::as_nanos), Ok(ns), "{text}");
        }
    }

    #[test]
    fn invalid_instants_give_specific_errors() {
        for case in [
            "soon => `soon` is not a time; write seconds, or a number and a unit such as 300ms, 90s, 10m or 2h",
            " => `` is not a time; write seconds, or a number and a unit such as 300ms, 90s, 10m or 2h",
            "-1s => `-1s` is negative; times count from the start of the replay",
            "1700000000 => `1700000000` is more than 366 days after the start; times count from the start of the \
             replay",
        ] {
            let (text, message) = case.split_once(" => ").unwrap();
            let found = parse_moment(text).map_err(|error| error.to_string());
            assert_eq!(found, Err(message.to_owned()));
        }
    }

    #[test]
    fn formats_instants_compactly() {
        for (ms, text) in [
            (0, "0s"),
            (300, "300ms"),
            (2_500, "2.5s"),
            (600_000, "10m"),
            (5_400_000, "1h30m"),
            (3_600_500, "1h500ms"),
        ] {
            assert_eq!(write_moment(Span::from_millis(ms)), text);
        }
    }
}
