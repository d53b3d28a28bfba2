//! Formats numbers and counts for tables and plots, and chooses round values for axes.

use std::fmt::Display;

use longhaul_core::units::{Delay, Probability};

/// Formats a count with its noun: `1 path`, `2,000 paths`.
pub(super) fn counted(count: impl Display, noun: &str) -> String {
    let count = thousands(count);
    let plural = if count == "1" { "" } else { "s" };
    format!("{count} {noun}{plural}")
}

/// Formats a number with fixed decimals, a Unicode minus sign and, if `signed`, a plus sign. Never
/// gives "−0".
pub fn number(value: f64, decimals: usize, signed: bool) -> String {
    let digits = format!("{:.decimals$}", value.abs());
    let zero = digits.bytes().all(|byte| matches!(byte, b'0' | b'.'));
    match (value < 0.0 && !zero, signed && !zero) {
        (true, _) => format!("−{digits}"),
        (false, true) => format!("+{digits}"),
        (false, false) => digits,
    }
}

/// Formats a delay with about three digits: `0.125 ms`, `25.1 ms`, `180 ms`.
pub(super) fn delay_text(delay: Delay) -> String {
    let millis = delay.as_millis_f64();
    let limits = [0.9995, 9.995, 99.95].into_iter();
    let decimals = limits.filter(|limit| millis < *limit).count();
    format!("{millis:.decimals$} ms")
}

/// Formats a loss with about two digits. Partial loss is never rounded to 0 % or 100 %.
pub(super) fn loss_text(loss: Probability) -> String {
    match loss.as_f64() * 100.0 {
        _ if loss == Probability::ZERO => "0 %".to_owned(),
        _ if loss == Probability::ONE => "100 %".to_owned(),
        percent if percent < 0.01 => "under 0.01 %".to_owned(),
        percent if percent < 0.995 => format!("{percent:.2} %"),
        percent if percent < 9.95 => format!("{percent:.1} %"),
        percent if percent < 99.5 => format!("{percent:.0} %"),
        _ => "over 99 %".to_owned(),
    }
}

/// Formats an integer with thousands separators: `39,800`.
pub(super) fn thousands(count: impl Display) -> String {
    let digits = count.to_string();
    let groups: Vec<_> = digits
        .as_bytes()
        .rchunks(3)
        .rev()
        .map(String::from_utf8_lossy)
        .collect();
    groups.join(",")
}

/// Returns about `wanted` round tick values (steps of 1, 2 or 5 times a power of ten) in the range,
/// and the decimals needed to print them.
pub(super) fn ticks(low: f64, high: f64, wanted: usize) -> (Vec<f64>, usize) {
    let raw = (high - low) / wanted.max(1) as f64;
    if !raw.is_finite() || raw <= 0.0 {
        return (vec![low], 0);
    }
    let power = raw.log10().floor();
    let unit = 10f64.powf(power);
    let factor = [1.0, 2.0, 5.0]
        .into_iter()
        .find(|factor| factor * unit >= raw * 0.999_999);
    let step = factor.unwrap_or(10.0) * unit;
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    let decimals = (-step.log10().floor()).clamp(0.0, 9.0) as usize;
    let first = (low / step - 1e-9).ceil();
    let marks = (0..=wanted * 3)
        .map(|index| (first + index as f64) * step)
        .take_while(|mark| *mark <= high + step * 1e-9);
    (marks.collect(), decimals)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn number_has_no_negative_zero() {
        let texts = [-1.26, -0.04, 0.0, 2.0].map(|value| number(value, 1, true));
        assert_eq!(texts, ["−1.3", "0.0", "0.0", "+2.0"]);
    }

    #[test]
    fn counts_have_thousands_separators() {
        assert_eq!(
            [0, 999, 1_000, 999_000, 16_773_120].map(|count: u32| thousands(count)),
            ["0", "999", "1,000", "999,000", "16,773,120"]
        );
    }

    proptest! {
        #[test]
        fn ticks_are_round_and_within_range(low in -1e4f64..1e4, span in 1e-3f64..1e5, wanted in 2usize..9) {
            let (marks, decimals) = ticks(low, low + span, wanted);
            prop_assert!(marks.len() <= wanted + 1);
            for mark in marks {
                prop_assert!(mark >= low - span * 1e-6 && mark <= low + span * (1.0 + 1e-6));
                let scaled = mark * 10f64.powi(i32::try_from(decimals).unwrap());
                prop_assert!((scaled - scaled.round()).abs() < 1e-3);
            }
        }
    }
}
