//! Parses and formats human-readable durations such as `20ms`, `1.5 h` and `1h 30m`.

use super::{Span, scaled_decimal};

/// Unit names and their values in nanoseconds.
const UNITS: [(&[&str], u64); 8] = [
    (&["ns", "nsec", "nanos"], 1),
    (&["us", "µs", "μs", "usec", "micros"], 1_000),
    (&["ms", "msec", "millis"], 1_000_000),
    (&["s", "sec", "secs", "second", "seconds"], 1_000_000_000),
    (&["m", "min", "mins", "minute", "minutes"], 60_000_000_000),
    (&["h", "hr", "hrs", "hour", "hours"], 3_600_000_000_000),
    (&["d", "day", "days"], 86_400_000_000_000),
    (&["w", "wk", "wks", "week", "weeks"], 604_800_000_000_000),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DurationParseError {
    /// The text is not a sequence of numbers with known units.
    Syntax,
    Negative,
}

/// Parses a duration into nanoseconds. If `plain` is given, a number without a unit is multiplied
/// by it.
pub fn parse_time(text: &str, plain: Option<u64>) -> Result<u128, DurationParseError> {
    let text = text.trim();
    if let Some(positive) = text.strip_prefix('-') {
        return Err(sum(positive, plain)
            .map_or(DurationParseError::Syntax, |_| DurationParseError::Negative));
    }
    sum(text, plain).ok_or(DurationParseError::Syntax)
}

fn sum(text: &str, plain: Option<u64>) -> Option<u128> {
    if let Some(ns) = plain.and_then(|plain| scaled_decimal(text, plain)) {
        return Some(ns);
    }
    let mut rest = text;
    let mut ns = None;
    while !rest.is_empty() {
        let end = rest.find(|c: char| !c.is_ascii_digit() && c != '.')?;
        let (number, tail) = rest.split_at(end);
        let tail = tail.trim_start();
        let end = tail
            .find(|c: char| !c.is_alphabetic())
            .unwrap_or(tail.len());
        let (unit, next) = tail.split_at(end);
        let (_, scale) = UNITS.iter().find(|(names, _)| names.contains(&unit))?;
        ns = Some(
            ns.unwrap_or(0u128)
                .checked_add(scaled_decimal(number, *scale)?)?,
        );
        rest = next.trim_start();
    }
    ns
}

/// Formats a duration in human-readable form: `0s`, `300ms`, `10m`, `1h30m`, `2.5s`.
pub fn write_moment(span: Span) -> String {
    const MINUTE: u64 = 60_000_000_000;
    let ns = span.as_nanos();
    if ns == 0 {
        return "0s".to_owned();
    }
    if ns < MINUTE {
        return span.to_string();
    }
    let hours = ns / (60 * MINUTE);
    let minutes = ns / MINUTE % 60;
    let rest = ns % MINUTE;
    [
        (hours, format!("{hours}h")),
        (minutes, format!("{minutes}m")),
        (rest, Span::from_nanos(rest).to_string()),
    ]
    .into_iter()
    .filter(|(count, _)| *count > 0)
    .map(|(_, text)| text)
    .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_human_durations() {
        for (text, ms) in [
            ("20ms", 20.0),
            (" 1.5 h ", 5_400_000.0),
            ("10m", 600_000.0),
            ("1min", 60_000.0),
            ("1h30m", 5_400_000.0),
            ("2days 3 hours 4s", 183_604_000.0),
            ("250µs", 0.25),
            ("1w", 604_800_000.0),
        ] {
            let found = parse_time(text, None).map(|ns| ns as f64 / 1e6);
            assert_eq!(found, Ok(ms), "{text}");
        }
        assert_eq!(parse_time("1.5", Some(1_000)), Ok(1_500));
    }

    #[test]
    fn rejects_invalid_durations() {
        for text in [
            "", "5", "h", "1h30", "1 2s", "1e3ms", "1..5s", "5parsec", "1M", "1h-2m", ".s",
        ] {
            assert_eq!(
                parse_time(text, None),
                Err(DurationParseError::Syntax),
                "{text}"
            );
        }
        assert_eq!(parse_time("-3ms", None), Err(DurationParseError::Negative));
        assert_eq!(parse_time("-x", None), Err(DurationParseError::Syntax));
    }
}
