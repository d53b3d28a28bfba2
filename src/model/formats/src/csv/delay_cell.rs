//! Parses the delay in one table cell into nanoseconds, with a specific error for each kind of
//! mistake.

use crate::error::{Kind, Problem, max_rtt};
pub(crate) use longhaul_core::sanitize::excerpt;
use longhaul_core::units::DelayUnit;
use longhaul_core::units::{Delay, UnitError, scaled_decimal};
use longhaul_matrix::MAX_DELAY;
use longhaul_sheet::{NumberFormatDetector, is_missing_value, trimmed};

/// Parses `text` into nanoseconds using the default number format. A unit in the text overrides
/// `unit`.
pub(crate) fn parse(text: &str, kind: Kind, unit: DelayUnit) -> Result<u64, Problem> {
    read(text, NumberFormatDetector::default(), kind, unit)
}

/// Parses a cell into nanoseconds using the file's number format, kind (one-way or round-trip) and
/// default unit.
pub(crate) fn read(
    cell: &str,
    numbers: NumberFormatDetector,
    kind: Kind,
    unit: DelayUnit,
) -> Result<u64, Problem> {
    let text = trimmed(cell);
    let Some(plain) = numbers.plain(text)? else {
        return Err(match text {
            "" => Problem::MissingDelay(kind, unit),
            _ => Problem::NotANumber(excerpt(text), kind, unit),
        });
    };
    let ns = match scaled_decimal(&plain, unit.nanos()) {
        Some(ns) => ns,
        None => match plain.parse::<Delay>() {
            Ok(delay) => u128::from(delay.as_nanos()),
            Err(error) => return Err(explain(text, &plain, kind, unit, &error)),
        },
    };
    let limit = match kind {
        Kind::OneWay => MAX_DELAY.as_nanos(),
        Kind::Rtt => max_rtt().as_nanos(),
    };
    match u64::try_from(ns) {
        Ok(ns) if ns <= limit => Ok(ns),
        _ => Err(Problem::TooLong(excerpt(text), kind, unit)),
    }
}

/// Returns `true` if `text` was meant as a number, valid or not, rather than as a name.
pub(crate) fn looks_like_number(text: &str) -> bool {
    if is_missing_value(text) && !text.eq_ignore_ascii_case("nan") {
        return false;
    }
    !matches!(
        parse(text, Kind::OneWay, DelayUnit::Ms),
        Err(Problem::MissingDelay(..) | Problem::NotADelay(..))
    )
}

/// Returns the reason why `text` is not a valid delay. `plain` is `text` in normalized form.
fn explain(text: &str, plain: &str, kind: Kind, unit: DelayUnit, error: &UnitError) -> Problem {
    let shown = excerpt(text);
    let unsigned = plain.strip_prefix(['-', '+']).unwrap_or(plain);
    match unsigned.to_ascii_lowercase().as_str() {
        "nan" => return Problem::NotANumber(shown, kind, unit),
        "inf" | "infinity" => return Problem::Infinite(shown, kind),
        _ => {}
    }
    let is_decimal = scaled_decimal(unsigned, 1).is_some();
    if is_decimal && plain.starts_with('-') || matches!(error, UnitError::Negative { .. }) {
        return Problem::Negative(shown, kind, unit);
    }
    let has_only_digits = plain
        .bytes()
        .all(|byte| byte.is_ascii_digit() || byte == b'.');
    if has_only_digits && plain.len() > 18 || matches!(error, UnitError::TooLarge { .. }) {
        return Problem::TooLong(shown, kind, unit);
    }
    Problem::NotADelay(shown, kind, unit)
}
#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn message(text: &str) -> String {
        let problem = parse(text, Kind::OneWay, DelayUnit::Ms).unwrap_err();
        problem.to_string()
    }

    #[test]
    fn cell_unit_overrides_file_unit() {
        for (text, unit, ns) in [
            ("20", DelayUnit::Ms, 20_000_000),
            (" 1.5 ", DelayUnit::Us, 1_500),
            ("20ms", DelayUnit::Us, 20_000_000),
            ("1.5 s", DelayUnit::Ns, 1_500_000_000),
            ("0.000001", DelayUnit::Ms, 1),
            ("60", DelayUnit::S, 60_000_000_000),
            ("1,5", DelayUnit::Ms, 1_500_000),
            ("5e-05", DelayUnit::S, 50_000),
            ("1.25E+01", DelayUnit::Us, 12_500),
        ] {
            let found = parse(text, Kind::OneWay, unit).unwrap();
            assert_eq!(found, ns, "{text} {unit}");
        }
        let longest = parse("120", Kind::Rtt, DelayUnit::S).unwrap();
        assert_eq!(longest, 120_000_000_000);
    }

    #[test]
    fn invalid_cells_have_specific_errors() {
        for case in [
            " => the cell is empty; write the one-way delay in milliseconds",
            "-nan => `-nan` is not a number; write the measured one-way delay in milliseconds",
            "N/A => `N/A` is not a number; write the measured one-way delay in milliseconds",
            "-Infinity => `-Infinity` is infinite; a one-way delay is at most 60s",
            "-2 => `-2` is negative; a one-way delay must be 0 or more milliseconds",
            "-2ms => `-2ms` is negative; a one-way delay must be 0 or more milliseconds",
            "-1,5 => `-1,5` is negative; a one-way delay must be 0 or more milliseconds",
            "+5 => `+5` is not a one-way delay; write a number of milliseconds such as 1.5, or a number and a unit such as 20ms",
            "1.2.3 => `1.2.3` is not a one-way delay; write a number of milliseconds such as 1.5, or a number and a unit such as 20ms",
            "61s => `61s` exceeds the maximum one-way delay of 60s; check the unit (values are read as milliseconds)",
        ] {
            let (text, expected) = case.split_once(" => ").unwrap();
            assert_eq!(message(text), expected);
        }
        for text in ["60000.000001", "1234567890123456789012"] {
            assert!(
                message(text).contains("exceeds the maximum one-way delay of 60s"),
                "{text}"
            );
        }
    }
    #[test]
    fn errors_truncate_long_cells() {
        assert!(message(&"x".repeat(100)).starts_with(&format!("`{}…` is not", "x".repeat(40))));
    }

    #[test]
    fn node_names_are_not_mistaken_for_numbers() {
        for name in ["a", "n1", "10.0.0.1", "us-east-1", "", "1e", "3com"] {
            assert!(!looks_like_number(name), "{name}");
        }
        for number in [
            "1",
            "-1",
            "nan",
            "inf",
            "1,5",
            "20ms",
            "1e9",
            "99999999999999999999",
        ] {
            assert!(looks_like_number(number), "{number}");
        }
    }
}
