//! Relative and absolute timestamps in traces ([`Timestamp`]).

use std::time::UNIX_EPOCH;

use super::TimeOffsetError;
use super::time_offset::parse_nanos;

/// Values of at least this many seconds (the year 2001) are treated as Unix times, since no replay
/// lasts that long.
const FIRST_CLOCK_SECOND: u128 = 1_000_000_000;

/// A timestamp in a trace, in nanoseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Timestamp {
    /// Offset from the start of the replay.
    Since(u128),
    /// Time since the Unix epoch, written as a number or a date.
    Clock(u128),
}

impl Timestamp {
    /// Parses a timestamp; plain numbers are in units of `plain` nanoseconds. The default is
    /// seconds, except that 13, 16 and 19 digits mean Unix time in milli-, micro- and nanoseconds.
    pub(super) fn parse(text: &str, plain: Option<u64>) -> Result<Self, TimeOffsetError> {
        if let Some(ns) = date(text) {
            return Ok(Self::Clock(ns));
        }
        let digits = text
            .find(|c: char| !c.is_ascii_digit())
            .unwrap_or(text.len());
        let scale = plain.unwrap_or(match digits {
            13 => 1_000_000,
            16 => 1_000,
            19 => 1,
            _ => 1_000_000_000,
        });
        let ns = match text.parse::<u128>() {
            // Too many digits for `parse_nanos`.
            Ok(ns) if digits == 19 && scale == 1 => ns,
            _ => parse_nanos(text, scale)?,
        };

        // No clock is past the year 2554, so this is something else, such as `20261121100000`.
        if ns > u128::from(u64::MAX) {
            return Err(TimeOffsetError::TooLate(text.to_owned()));
        }
        Ok(if ns >= FIRST_CLOCK_SECOND * 1_000_000_000 {
            Self::Clock(ns)
        } else {
            Self::Since(ns)
        })
    }

    /// Returns the nanoseconds since the start of the replay or the Unix epoch.
    pub(super) fn nanos(self) -> u128 {
        let (Self::Since(ns) | Self::Clock(ns)) = self;
        ns
    }

    /// Returns `true` if the timestamp is absolute.
    pub(super) fn is_clock(self) -> bool {
        matches!(self, Self::Clock(_))
    }
}

/// Parses dates such as `2026-11-21`, `2026-11-21 10:00` or `2026-11-21T10:00:00.5+01:00` into
/// nanoseconds since the Unix epoch. The default zone is UTC.
fn date(text: &str) -> Option<u128> {
    let (day, time) = text
        .split_at_checked(10)
        .filter(|(day, _)| day.as_bytes()[4] == b'-')?;
    let (time, east) = split_zone(time.trim_start_matches(['T', 't', ' ']))?;
    let time = match time.len() {
        0 => "00:00:00".to_owned(),
        5 => format!("{time}:00"),
        _ => time.replace(',', "."),
    };
    let instant = humantime::parse_rfc3339_weak(&format!("{day} {time}")).ok()?;
    let ns = i128::try_from(instant.duration_since(UNIX_EPOCH).ok()?.as_nanos()).ok()?;
    u128::try_from(ns - i128::from(east) * 60_000_000_000).ok()
}

/// Returns `true` if a valid timestamp has a time of day, but no zone.
pub(super) fn lacks_zone(text: &str) -> bool {
    text.get(10..).is_some_and(|time| {
        time.contains(':') && split_zone(time).is_some_and(|(rest, _)| rest == time)
    })
}

/// Splits a time of day from its zone, given in minutes east of UTC.
fn split_zone(time: &str) -> Option<(&str, i32)> {
    if let Some(time) = ["Z", "z", "UTC", "GMT"]
        .into_iter()
        .find_map(|zone| time.strip_suffix(zone))
    {
        return Some((time.trim_end(), 0));
    }
    let Some(sign) = time.find(['+', '-', '−']) else {
        return Some((time, 0));
    };
    let (time, zone) = time.split_at(sign);
    let digits: String = zone.chars().skip(1).filter(|c| *c != ':').collect();
    let number: i32 = digits.parse().ok()?;
    let minutes = match digits.len() {
        2 if number < 24 => number * 60,
        4 if number < 2400 && number % 100 < 60 => number / 100 * 60 + number % 100,
        _ => return None,
    };
    let east = if zone.starts_with('+') { 1 } else { -1 };
    Some((time.trim_end(), east * minutes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_all_timestamp_formats() {
        for text in [
            "1700000000",
            "1700000000000",
            "1700000000000000",
            "1700000000000000000",
            "1700000000s",
            "2023-11-14T22:13:20Z",
            "2023-11-14 22:13:20",
            "2023-11-14 22:13:20.000 UTC",
            "2023-11-14 22:13:20,000",
            "2023-11-14T23:13:20+01:00",
            "2023-11-14 17:43:20-0430",
        ] {
            let expected = Ok(Timestamp::Clock(1_700_000_000_000_000_000));
            assert_eq!(Timestamp::parse(text, None), expected, "{text}");
        }
        for day in ["2023-11-14", "2023-11-14 00:00"] {
            let expected = Ok(Timestamp::Clock(1_699_920_000_000_000_000));
            assert_eq!(Timestamp::parse(day, None), expected, "{day}");
        }
        let scaled = Timestamp::parse("1700000000500", Some(1_000_000));
        assert_eq!(scaled, Ok(Timestamp::Clock(1_700_000_000_500_000_000)));
        assert_eq!(
            Timestamp::parse("1.5", None),
            Ok(Timestamp::Since(1_500_000_000))
        );
        for text in [
            "2023-13-14",
            "2023-11-14 25:00:00",
            "10:00:00",
            "14.11.2023",
            "2023-11-14 10:00 CET",
            "2023-11-14é",
            "2023-11-14 10:00+25:00",
            "2023-11-14 10:00+01:60",
            "20231114100000",
            "202311141000",
        ] {
            assert!(Timestamp::parse(text, None).is_err(), "{text}");
        }
    }
}
