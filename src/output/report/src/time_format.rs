//! Formats the times of a recording, and chooses calendar ticks for a time axis. Dates are in UTC.

use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::Offset;

use crate::number_format::{number, ticks};
use crate::recording::{History, Period};

const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;
const UNITS: [(u64, &str); 4] = [(DAY, "d"), (HOUR, "h"), (MINUTE, "min"), (1, "s")];

/// The Unix epoch is a Thursday.
const FIRST_MONDAY: u64 = 4 * DAY;
/// Maximum number of steps along an axis, so that full dates fit side by side.
const MAX_STEPS: u64 = 8;
/// Distances between ticks, as multiples of a unit in seconds.
const STEPS: [(u64, &[u64]); 4] = [
    (1, &[1, 2, 5, 10, 15, 30]),
    (MINUTE, &[1, 2, 5, 10, 15, 30]),
    (HOUR, &[1, 2, 3, 6, 12]),
    (DAY, &[1, 2, 7, 14]),
];
const MONTH_STEPS: [usize; 9] = [1, 2, 3, 6, 12, 24, 60, 120, 1_200];

/// Converts a time since the Unix epoch. The latest timestamp is in the year 9999.
pub(crate) fn timestamp(at: Duration) -> Timestamp {
    Timestamp::UNIX_EPOCH
        .checked_add(at)
        .unwrap_or(Timestamp::MAX)
}

/// Formats a time since the Unix epoch, with milliseconds if it has any.
pub(crate) fn rfc3339(at: Duration) -> String {
    let decimals = if at.subsec_millis() == 0 { 0 } else { 3 };
    format!("{:.decimals$}", timestamp(at))
}

fn strftime(seconds: u64, format: &str) -> String {
    timestamp(Duration::from_secs(seconds))
        .strftime(format)
        .to_string()
}

fn date(seconds: u64) -> String {
    strftime(seconds, "%F")
}

pub(crate) fn time_of_day(seconds: u64, has_seconds: bool) -> String {
    strftime(seconds, if has_seconds { "%T" } else { "%R" })
}

/// Formats a duration in its two largest units: `1 h 5 min`.
pub(crate) fn duration_text(duration: Duration) -> String {
    let seconds = duration.as_secs_f64();
    for (&(large, large_name), &(small, small_name)) in UNITS.iter().zip(&UNITS[1..]) {
        let count = (seconds / small as f64).round();
        let per_large = (large / small) as f64;
        let whole = (count / per_large).floor();
        let rest = count % per_large;
        if whole > 0.0 && rest > 0.0 {
            return format!("{whole} {large_name} {rest} {small_name}");
        }
        if whole > 0.0 {
            return format!("{whole} {large_name}");
        }
    }
    let precision = if seconds < 1.0 { 1_000.0 } else { 10.0 };
    format!("{} s", (seconds * precision).round() / precision)
}

/// Formats times as precisely as the samples of a recording allow.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TimeFormat {
    has_dates: bool,
    has_seconds: bool,
    /// The text after each time or period.
    zone: &'static str,
}

impl TimeFormat {
    pub(crate) fn new(history: &History) -> Self {
        Self {
            has_dates: history.has_dates,
            // Samples from cron can be slightly less than a minute apart.
            has_seconds: history.interval.is_none_or(|step| step.as_secs() < 55),
            zone: "",
        }
    }

    /// Returns a format for lines that are read without a heading, which would name the zone.
    pub(crate) fn with_zone(self) -> Self {
        Self {
            zone: " UTC",
            ..self
        }
    }

    pub(crate) fn time(self, at: Duration) -> String {
        self.bare_time(at) + self.zone
    }

    fn bare_time(self, at: Duration) -> String {
        if !self.has_dates {
            return duration_text(at);
        }
        let clock = time_of_day(at.as_secs(), self.has_seconds);
        format!("{} {clock}", date(at.as_secs()))
    }

    /// Formats a period as `2027-01-12 14:00 to 15:00 (1 h)`.
    pub(crate) fn period(self, period: Period) -> String {
        if period.length().is_zero() {
            return self.time(period.start);
        }
        let start = self.bare_time(period.start);
        if !self.has_dates {
            return format!("{start} to {}", self.time(period.end));
        }
        let end = if period.start.as_secs() / DAY == period.end.as_secs() / DAY {
            time_of_day(period.end.as_secs(), self.has_seconds)
        } else {
            self.bare_time(period.end)
        };
        let length = duration_text(period.length());
        format!("{start} to {end}{} ({length})", self.zone)
    }
}

/// Returns the ticks of a time axis, each as seconds with a label.
pub(crate) fn time_ticks(period: Period, has_dates: bool) -> Vec<(f64, String)> {
    if !has_dates {
        return elapsed_ticks(period);
    }
    let first = period.start.as_secs() + u64::from(period.start.subsec_nanos() > 0);
    let last = period.end.as_secs();
    let step = STEPS
        .into_iter()
        .flat_map(|(unit, counts)| counts.iter().map(move |count| count * unit))
        .find(|step| step * MAX_STEPS >= period.length().as_secs());
    let Some(step) = step else {
        return month_ticks(first, last);
    };
    let origin = if step > 2 * DAY { FIRST_MONDAY } else { 0 };
    let mut at = origin + first.saturating_sub(origin).next_multiple_of(step);
    let mut marks = Vec::new();
    while at <= last {
        let label = if at.is_multiple_of(DAY) {
            date(at)
        } else {
            time_of_day(at, step < MINUTE)
        };
        marks.push((at as f64, label));
        at += step;
    }
    marks
}

fn month_ticks(first: u64, last: u64) -> Vec<(f64, String)> {
    let step = MONTH_STEPS
        .into_iter()
        .find(|months| *months as u64 * 31 * DAY * MAX_STEPS >= last - first)
        .unwrap_or(12_000);
    let format = if step < 12 { "%Y-%m" } else { "%Y" };
    ((1970_usize * 12).next_multiple_of(step)..)
        .step_by(step)
        .map_while(month_start)
        .skip_while(|at| *at < first)
        .take_while(|at| *at <= last)
        .map(|at| (at as f64, strftime(at, format)))
        .collect()
}

/// Returns the Unix time at which a month starts. Months count from January of the year 0.
fn month_start(month: usize) -> Option<u64> {
    let year = i16::try_from(month / 12).ok()?;
    let month = i8::try_from(month % 12 + 1).ok()?;
    let midnight = Date::new(year, month, 1).ok()?.at(0, 0, 0, 0);
    let start = Offset::UTC.to_timestamp(midnight).ok()?;
    u64::try_from(start.as_second()).ok()
}

fn elapsed_ticks(period: Period) -> Vec<(f64, String)> {
    let (unit, name) = UNITS
        .into_iter()
        .find(|(unit, _)| period.length().as_secs() >= 3 * unit)
        .unwrap_or(UNITS[3]);
    let unit = unit as f64;
    let start = period.start.as_secs_f64() / unit;
    let (marks, decimals) = ticks(start, period.end.as_secs_f64() / unit, 8);
    marks
        .into_iter()
        .map(|mark| {
            (
                mark * unit,
                format!("{} {name}", number(mark, decimals, false)),
            )
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Friday, 2027-01-15 08:00.
    const START: u64 = 1_800_000_000;

    fn labels(seconds: u64) -> Vec<String> {
        let period = Period {
            start: Duration::from_secs(START),
            end: Duration::from_secs(START + seconds),
        };
        time_ticks(period, true)
            .into_iter()
            .map(|(_, label)| label)
            .collect()
    }

    #[test]
    fn ticks_follow_the_calendar() {
        assert_eq!(labels(30)[..2], ["08:00:00", "08:00:05"]);
        assert_eq!(labels(DAY)[4..7], ["21:00", "2027-01-16", "03:00"]);
        assert_eq!(labels(30 * DAY)[..2], ["2027-01-18", "2027-01-25"]);
        assert_eq!(labels(365 * DAY)[..2], ["2027-03", "2027-05"]);
        assert_eq!(labels(3_650 * DAY)[..2], ["2028", "2030"]);
        for power in 1..32 {
            let labels = labels(1 << power);
            assert!((2..=9).contains(&labels.len()), "{power}: {labels:?}");
        }
    }

    #[test]
    fn timestamps_have_milliseconds_only_if_needed() {
        let start = Duration::from_secs(START);
        for (micros, text) in [
            (999, "2027-01-15T08:00:00Z"),
            (500_999, "2027-01-15T08:00:00.500Z"),
        ] {
            assert_eq!(rfc3339(start + Duration::from_micros(micros)), text);
        }
        assert!(rfc3339(Duration::MAX).starts_with("9999-12-"));
    }

    #[test]
    fn durations_are_rounded_to_two_units() {
        for (millis, text) in [
            (250, "0.25 s"),
            (299_900, "5 min"),
            (3_910_000, "1 h 5 min"),
            (2_591_700_000, "30 d"),
        ] {
            assert_eq!(duration_text(Duration::from_millis(millis)), text);
        }
    }
}
