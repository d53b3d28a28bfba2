//! Parses the values of a sweep as numbers with a common unit.

use crate::plan::number_and_unit;
use longhaul_core::units::{Rate, Span};

#[derive(Debug, Clone, PartialEq)]
pub(super) struct NumericSweepValues {
    pub(super) values: Vec<f64>,
    /// The common unit; empty for plain numbers.
    pub(super) unit: String,
}

impl NumericSweepValues {
    /// Parses the texts. Returns `None` unless all are quantities of the same kind. A plain 0
    /// matches any unit.
    pub(super) fn parse(texts: &[&str]) -> Option<Self> {
        Self::parse_with(texts, "", |text| {
            text.parse().ok().filter(|value: &f64| value.is_finite())
        })
        .or_else(|| Self::times(texts))
        .or_else(|| {
            Self::parse_with(texts, "Mbit/s", |text| {
                Some(text.parse::<Rate>().ok()?.bits_per_second() as f64 / 1e6)
            })
        })
        .or_else(|| {
            let unit = texts
                .iter()
                .filter_map(|text| number_and_unit(text))
                .map(|(_, unit)| unit)
                .find(|unit| !unit.is_empty())?;
            let name = if unit == "/s" { "1/s" } else { unit };
            Self::parse_with(texts, name, |text| {
                number_and_unit(text)
                    .filter(|(_, own)| *own == unit)
                    .map(|(number, _)| number)
            })
        })
    }

    fn times(texts: &[&str]) -> Option<Self> {
        let times = Self::parse_with(texts, "ms", |text| {
            Some(text.parse::<Span>().ok()?.as_millis_f64())
        })?;
        if times.values.iter().any(|time| *time < 1_000.0) {
            return Some(times);
        }
        Some(Self {
            values: times.values.iter().map(|time| time / 1_000.0).collect(),
            unit: "s".to_owned(),
        })
    }

    fn parse_with(texts: &[&str], unit: &str, parse: impl Fn(&str) -> Option<f64>) -> Option<Self> {
        Some(Self {
            values: texts
                .iter()
                .map(|text| if *text == "0" { Some(0.0) } else { parse(text) })
                .collect::<Option<_>>()?,
            unit: unit.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_requires_a_common_unit() {
        for (texts, values, unit) in [
            (["1", "2.5"], [1.0, 2.5], ""),
            (["0", "0.5 %"], [0.0, 0.5], "%"),
            (["500us", "1s"], [0.5, 1_000.0], "ms"),
            (["1s", "2500ms"], [1.0, 2.5], "s"),
            (["500kbit", "1gbit"], [0.5, 1_000.0], "Mbit/s"),
            (["10/s", "20/s"], [10.0, 20.0], "1/s"),
            (["64kB", "150kB"], [64.0, 150.0], "kB"),
        ] {
            let numbers = NumericSweepValues::parse(&texts).expect("numbers");
            assert_eq!(
                (numbers.values, numbers.unit.as_str()),
                (values.to_vec(), unit)
            );
        }
        assert_eq!(NumericSweepValues::parse(&["1%", "5ms"]), None);
        assert_eq!(NumericSweepValues::parse(&["calm", "5"]), None);
    }
}
