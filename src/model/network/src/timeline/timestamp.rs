//! Relative and absolute timestamps in traces ([`Timestamp`]).

use jiff::fmt::temporal::Pieces;
use jiff::tz::{Offset, TimeZone};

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
    let (day, time) = split_date(text)?;
    // Programs print zones as in `10:00 UTC` and `10:00 +0100`, and ISO 8601 has neither form.
    let mut time = time.to_owned();
    if !time.is_ascii() || time.contains([' ', 'T']) {
        for (printed, iso) in [(" ", ""), ("UTC", "Z"), ("GMT", "Z"), ("−", "-")] {
            time = time.replace(printed, iso);
        }
    }
    time.insert_str(0, day);
    let pieces = Pieces::parse(&time).ok()?;
    let offset = pieces.to_numeric_offset().unwrap_or(Offset::UTC);
    // A zone's name, as in `[Europe/Paris]`, is not looked up.
    if pieces.time_zone_annotation().is_some() || offset.seconds().abs() >= 86_400 {
        return None;
    }

    let civil = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    let instant = offset.to_timestamp(civil).ok()?;
    instant.as_nanosecond().try_into().ok()
}

/// Returns `true` if a valid timestamp is a date without a zone.
fn lacks_zone(text: &str) -> bool {
    split_date(text).is_some_and(|(_, time)| !time.contains(['+', '-', '−', 'Z', 'z', 'T']))
}

/// Parses the times of a log in the order of its rows. Those without a zone are local.
#[derive(Debug, Default)]
pub(super) struct LogClock {
    /// `None` stands for UTC.
    zone: Option<TimeZone>,
    /// The last three local times, the latest first, in nanoseconds since the Unix epoch.
    recent: [Option<i128>; 3],
}

impl LogClock {
    pub(super) fn new(zone: Option<TimeZone>) -> Self {
        Self {
            zone,
            recent: [None; 3],
        }
    }

    /// Like [`Timestamp::parse`], in the zone of the log.
    pub(super) fn parse(
        &mut self,
        text: &str,
        plain: Option<u64>,
    ) -> Result<Timestamp, TimeOffsetError> {
        let parsed = Timestamp::parse(text, plain)?;
        if !lacks_zone(text) {
            return Ok(parsed);
        }
        Ok(self
            .localize(parsed.nanos())
            .map_or(parsed, Timestamp::Clock))
    }

    /// Converts a time that was read as UTC. If clocks went back, it has two meanings, and the rows
    /// before it decide.
    fn localize(&mut self, as_utc: u128) -> Option<u128> {
        let zone = self.zone.as_ref()?;
        let instant = jiff::Timestamp::from_nanosecond(as_utc.try_into().ok()?).ok()?;
        let meanings = zone.to_ambiguous_timestamp(Offset::UTC.to_datetime(instant));
        let first = meanings.compatible().ok()?.as_nanosecond();
        let second = meanings.later().ok()?.as_nanosecond();

        let is_second = (self.expected())
            .is_some_and(|expected| second.abs_diff(expected) <= first.abs_diff(expected));
        let time = if is_second { second } else { first };
        self.recent = [Some(time), self.recent[0], self.recent[1]];
        time.try_into().ok()
    }

    /// Predicts the next time. Of the last two steps, the longer one may have been a gap.
    fn expected(&self) -> Option<i128> {
        let steps =
            (self.recent.array_windows()).filter_map(|&[later, earlier]| Some(later? - earlier?));
        Some(self.recent[0]? + steps.min_by_key(|step| step.abs()).unwrap_or(0))
    }
}

/// Splits a date after the separator before its time of day. Returns `None` for a number, although
/// `20261121` is a date in ISO 8601.
fn split_date(text: &str) -> Option<(&str, &str)> {
    let is_date = text.as_bytes().get(4) == Some(&b'-');
    is_date.then(|| text.split_at_checked(11).unwrap_or((text, "")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the minutes since the local midnight of the night in which Berlin's clocks go back.
    fn minutes_in_berlin(times: &str) -> Vec<u128> {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").ok();
        let mut clock = LogClock::new(zone);
        let midnight = date("2026-10-24T22:00Z").expect("the date is valid");
        let minutes = times.split(' ').map(|time| {
            let parsed = clock.parse(&format!("2026-10-25 {time}"), None);
            (parsed.expect("the time is valid").nanos() - midnight) / 60_000_000_000
        });
        minutes.collect()
    }

    #[test]
    fn order_of_rows_resolves_the_hour_that_repeats() {
        for (times, minutes) in [
            (
                "01:45 02:15 02:45 02:15 02:45 03:15",
                &[105, 135, 165, 195, 225, 255][..],
            ),
            (
                "02:50 02:50 02:55 02:55 02:00 02:00",
                &[170, 170, 175, 175, 180, 180],
            ),
            ("00:00 01:00 02:00 02:00 03:00", &[0, 60, 120, 180, 240]),
            (
                "03:05 03:00 02:55 02:30 02:05 02:55",
                &[245, 240, 235, 210, 185, 175],
            ),
            ("00:00 00:05 02:10 02:15", &[0, 5, 130, 135]),
            ("01:00Z 01:00+01:00", &[180, 120]),
        ] {
            assert_eq!(minutes_in_berlin(times), minutes, "{times}");
        }
    }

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
            "2023-11-14 22:13:20 GMT",
            "2023-11-14 23:13:20 +0100",
            "2023-11-14T21:13:20−01",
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
            "2023-11-14T10:00[Europe/Paris]",
            "2023-02-30",
            "1969-12-31",
            "2023-11-14 10:00+25:00",
            "2023-11-14 10:00+01:60",
            "20231114100000",
            "202311141000",
        ] {
            assert!(Timestamp::parse(text, None).is_err(), "{text}");
        }
    }
}
