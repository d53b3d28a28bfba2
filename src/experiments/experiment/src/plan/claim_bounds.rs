//! Parses the bounds of claims in the unit of their metric, distinguishing fractions from
//! percentages.

use longhaul_core::sanitize::excerpt;
use longhaul_core::units::{Rate, Span};
use longhaul_core::yaml::{Located, YamlLocation};

use super::claim_document::ClaimDocument;
use super::document::{RawBounds, SweepAxisDocument};
use super::error::{LocatedPlanError, PlanErrorKind, out_of_range};
use super::value_conversion::number_and_unit;
use crate::trial_outcome::{MetricSpec, MetricUnit, limits};

/// Relative tolerance of a claim that uses `about`.
const ABOUT_TOLERANCE: f64 = 0.1;

/// The label and values of a sweep axis.
pub(crate) struct SweepAxis<'a> {
    pub(super) label: &'a str,
    pub(super) values: Vec<String>,
}

impl<'a> SweepAxis<'a> {
    pub(crate) fn new(axis: &'a SweepAxisDocument) -> Self {
        Self {
            label: axis.label.as_ref().unwrap_or(&axis.vary.value),
            values: axis
                .over
                .value
                .0
                .iter()
                .map(|(name, _)| name.clone())
                .collect(),
        }
    }

    /// Returns the minimum, maximum and unit of the values, or `None` unless all are numbers in one
    /// unit.
    fn range(&self) -> Option<(f64, f64, &str)> {
        let (first, unit) = number_and_unit(self.values.first()?)?;
        let mut low = first;
        let mut high = first;
        for text in &self.values {
            let (number, _) = number_and_unit(text).filter(|(_, other)| *other == unit)?;
            low = low.min(number);
            high = high.max(number);
        }
        Some((low, high, unit))
    }
}

/// Bounds of a claim: `between`, `about`, or one or both of `atLeast` and `atMost`. An open end is
/// infinite.
pub(super) struct ClaimBounds<'a> {
    claim: &'a ClaimDocument,
}

/// The unit in which a claim's bounds are written, with its parser and hints for error messages.
struct BoundFormat {
    read: fn(&str) -> Option<f64>,
    /// Error hint that shows how to write a pair of bounds.
    both: &'static str,
    /// Error hint that shows how to write a single bound.
    single: &'static str,
}

const SHARE: BoundFormat = BoundFormat {
    read: share,
    both: "numbers or percentages, such as [0.9, 100%]",
    single: "a number or a percentage, such as 0.9 or 90%",
};
const TIME: BoundFormat = BoundFormat {
    read: milliseconds,
    both: "times, such as [150ms, 170ms]",
    single: "a time, such as 150ms",
};
const SECONDS: BoundFormat = BoundFormat {
    read: seconds,
    both: "times, such as [0.5s, 2s]",
    single: "a time, such as 0.5s",
};
const NUMBER: BoundFormat = BoundFormat {
    read: plain,
    both: "numbers, such as [1, 2.5]",
    single: "a number, such as 2.5",
};
const RATIO: BoundFormat = BoundFormat {
    read: share,
    both: "numbers or percentages, such as [0.5, 120%]",
    single: "a number or a percentage, such as 1.4 or 140%",
};

/// Returns the unit of a metric that counts in multiples of `BITS` per second.
fn bit_rate<const BITS: u32>() -> BoundFormat {
    BoundFormat {
        read: |text| {
            plain(text).or_else(|| {
                Some(text.parse::<Rate>().ok()?.bits_per_second() as f64 / f64::from(BITS))
            })
        },
        both: "rates, such as [40mbit, 50mbit]",
        single: "a rate, such as 40mbit",
    }
}

fn format_of(metric: Option<&MetricSpec>) -> BoundFormat {
    match metric.map(|metric| metric.unit) {
        Some(MetricUnit::BitsPerSecond) => bit_rate::<1>(),
        Some(MetricUnit::KilobitsPerSecond) => bit_rate::<1_000>(),
        Some(MetricUnit::MegabitsPerSecond) => bit_rate::<1_000_000>(),
        Some(MetricUnit::GigabitsPerSecond) => bit_rate::<1_000_000_000>(),
        Some(MetricUnit::Share | MetricUnit::Index) => SHARE,
        Some(MetricUnit::Milliseconds) => TIME,
        Some(MetricUnit::Seconds) => SECONDS,
        _ => NUMBER,
    }
}

/// Parses the limits of a figure's y axis, which are written like the bounds of a claim.
pub(super) fn axis_range(
    written: &Located<RawBounds>,
    metric: Option<&MetricSpec>,
) -> Result<(f64, f64), LocatedPlanError> {
    let format = format_of(metric);
    let (low, high) = &written.value;
    let text = format!("{} to {}", excerpt(low), excerpt(high));
    let invalid = |wanted| out_of_range(written.spot, "yRange", &text, wanted);
    let range = (format.read)(low).zip((format.read)(high));
    let range = range.ok_or_else(|| invalid(format.both))?;
    metric.map_or(Ok(()), |metric| {
        possible(metric, written.spot, high, range.1)
    })?;
    if range.0 < range.1 {
        Ok(range)
    } else {
        Err(invalid("in ascending order"))
    }
}

impl<'a> ClaimBounds<'a> {
    /// Returns a claim's bounds, or `None` if it has none.
    pub(super) fn from_claim(claim: &'a ClaimDocument) -> Result<Option<Self>, LocatedPlanError> {
        let single = claim.at_least.as_ref().or(claim.at_most.as_ref());
        if let Some(about) = claim
            .about
            .as_ref()
            .filter(|_| claim.between.is_some() || single.is_some())
        {
            return Err((
                about.spot,
                PlanErrorKind::Form(
                    "`about` sets both bounds of the claim; remove its other bounds".to_owned(),
                ),
            ));
        }
        if let Some(up_to) = &claim.up_to
            && (claim.between.is_some() || claim.about.is_some() || single.is_some())
        {
            let text = "`upTo` sets both bounds of the claim; remove its other bounds";
            return Err((up_to.spot, PlanErrorKind::Form(text.to_owned())));
        }
        match (&claim.between, single) {
            (None, None) if claim.about.is_none() && claim.up_to.is_none() => Ok(None),
            (Some(_), Some(single)) => Err((single.spot, PlanErrorKind::BetweenAndOne)),
            _ => Ok(Some(Self { claim })),
        }
    }

    /// Parses the bounds on a metric's mean, in the metric's unit.
    pub(super) fn for_metric(
        &self,
        metric: Option<&MetricSpec>,
    ) -> Result<(f64, f64), LocatedPlanError> {
        self.read(&format_of(metric), 0.0, |location, text, value| {
            metric.map_or(Ok(()), |metric| possible(metric, location, text, value))
        })
    }

    /// Parses the bounds of a ratio; `0.5` and `50%` are equivalent.
    pub(super) fn for_ratio(&self) -> Result<(f64, f64), LocatedPlanError> {
        self.read(&RATIO, 1.0, |_, _, _| Ok(()))
    }

    /// Parses the bounds. `neutral` is the value that means no gain.
    fn read(
        &self,
        format: &BoundFormat,
        neutral: f64,
        check: impl Fn(YamlLocation, &str, f64) -> Result<(), LocatedPlanError>,
    ) -> Result<(f64, f64), LocatedPlanError> {
        if let Some(written) = &self.claim.between {
            let (low, high) = each(written, format.read, format.both)?;
            check(written.spot, &written.value.0, low)?;
            check(written.spot, &written.value.1, high)?;
            return ascending(written, (low, high));
        }
        let single = |field, at: &Option<Located<String>>| {
            let Some(Located { value: text, spot }) = at else {
                return Ok(None);
            };
            let value = (format.read)(text)
                .ok_or_else(|| out_of_range(*spot, field, &excerpt(text), format.single))?;
            check(*spot, text, value)?;
            Ok(Some(value))
        };
        if let Some(value) = single("about", &self.claim.about)? {
            return Ok(around(value, value));
        }
        if let Some(value) = single("upTo", &self.claim.up_to)? {
            return Ok(around(value, value - neutral));
        }
        let low = single("atLeast", &self.claim.at_least)?.unwrap_or(f64::NEG_INFINITY);
        let high = single("atMost", &self.claim.at_most)?.unwrap_or(f64::INFINITY);
        match &self.claim.at_most {
            Some(at) if low > high => {
                let wanted = "greater than or equal to atLeast";
                Err(out_of_range(at.spot, "atMost", &excerpt(&at.value), wanted))
            }
            _ => Ok((low, high)),
        }
    }
}

/// Returns the bounds within a tenth of `size` around `value`.
fn around(value: f64, size: f64) -> (f64, f64) {
    let tolerance = ABOUT_TOLERANCE * size.abs();
    (decimal(value - tolerance), decimal(value + tolerance))
}

/// Rounds to twelve digits, which removes the errors of binary arithmetic.
pub(crate) fn decimal(value: f64) -> f64 {
    format!("{value:.11e}").parse().unwrap_or(value)
}

/// Checks that the value does not exceed the metric's maximum. This catches `90` written for `90%`.
fn possible(
    metric: &MetricSpec,
    location: YamlLocation,
    text: &str,
    value: f64,
) -> Result<(), LocatedPlanError> {
    let (_, max) = limits(&metric.name, metric.unit);
    if value <= max {
        return Ok(());
    }
    let fix = if value <= 100.0 {
        format!("{value}% or {}", value / 100.0)
    } else {
        "at most 100%".to_owned()
    };
    let problem = PlanErrorKind::MoreThanAll {
        metric: metric.name.to_string(),
        value: excerpt(text),
        cure: fix,
    };
    Err((location, problem))
}

/// Parses the bounds on where two strategies' curves cross in a sweep. The unit of the swept values
/// is optional.
pub(super) fn for_crossing(
    written: &Located<RawBounds>,
    axis: Option<&SweepAxis>,
) -> Result<(f64, f64), LocatedPlanError> {
    const WANTED: &str = "numbers in the same unit as the swept values";
    let range = axis.and_then(SweepAxis::range);
    let (low, high) = each(
        written,
        |text: &str| {
            let (number, unit) = number_and_unit(text)?;
            match range {
                Some((.., own)) if unit.is_empty() || unit == own => Some(number),
                None if unit.is_empty() => Some(number),
                _ => None,
            }
        },
        WANTED,
    )?;
    let touches = |factor: f64| {
        range.is_some_and(|(from, to, _)| low * factor <= to && from <= high * factor)
    };
    // Reject a mix-up of fractions and percentages, such as 0.9 for a sweep from 80% to 99%, or 90
    // for one from 0.8 to 0.99.
    if range.is_some_and(|(_, to, unit)| unit == "%" && high <= 1.0 || unit.is_empty() && to <= 1.0)
        && !touches(1.0)
        && (touches(100.0) || touches(0.01))
    {
        return Err(invalid_range(written, WANTED));
    }
    ascending(written, (low, high))
}

/// Returns `true` if a text is a number or a percentage.
pub(super) fn is_number(text: &str) -> bool {
    share(text).is_some()
}

fn each(
    written: &Located<RawBounds>,
    read: impl Fn(&str) -> Option<f64>,
    wanted: &'static str,
) -> Result<(f64, f64), LocatedPlanError> {
    let (low, high) = &written.value;
    read(low)
        .zip(read(high))
        .ok_or_else(|| invalid_range(written, wanted))
}

fn ascending(
    written: &Located<RawBounds>,
    (low, high): (f64, f64),
) -> Result<(f64, f64), LocatedPlanError> {
    if low <= high {
        Ok((low, high))
    } else {
        Err(invalid_range(written, "in ascending order"))
    }
}

fn invalid_range(written: &Located<RawBounds>, wanted: &'static str) -> LocatedPlanError {
    let (low, high) = &written.value;
    let value = format!("{} to {}", excerpt(low), excerpt(high));
    out_of_range(written.spot, "between", &value, wanted)
}

fn plain(text: &str) -> Option<f64> {
    text.trim()
        .parse()
        .ok()
        .filter(|number: &f64| number.is_finite())
}

fn share(text: &str) -> Option<f64> {
    match text.trim().strip_suffix('%') {
        Some(percent) => Some(plain(percent)? / 100.0),
        None => plain(text),
    }
}

fn milliseconds(text: &str) -> Option<f64> {
    plain(text).or_else(|| Some(text.parse::<Span>().ok()?.as_millis_f64()))
}

fn seconds(text: &str) -> Option<f64> {
    plain(text).or_else(|| Some(text.parse::<Span>().ok()?.as_secs_f64()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written((low, high): (&str, &str)) -> Located<RawBounds> {
        Located {
            value: (low.to_owned(), high.to_owned()),
            spot: YamlLocation::File,
        }
    }

    #[test]
    fn bounds_use_metric_unit() {
        use MetricUnit::{Count, Milliseconds, Share};
        for (name, unit, text, bounds) in [
            ("clientsOk", Share, ("0.9", "100%"), Some((0.9, 1.0))),
            ("clientsOk", Share, ("90", "100"), None),
            ("busiest", Share, ("0.5", "1.2"), Some((0.5, 1.2))),
            ("p90", Milliseconds, ("150", "0.17s"), Some((150.0, 170.0))),
            ("moves", Count, ("0", "50%"), None),
        ] {
            let metric = unit.more(name, "");
            let claim = ClaimDocument {
                between: Some(written(text)),
                ..ClaimDocument::default()
            };
            let parsed = ClaimBounds { claim: &claim };
            assert_eq!(
                parsed.for_metric(Some(&metric)).ok(),
                bounds,
                "{name} {text:?}"
            );
        }
    }

    #[test]
    fn single_bound_leaves_other_end_infinite() {
        for (min, max, bounds) in [
            (Some(at("1.4")), None, Some((1.4, f64::INFINITY))),
            (None, Some(at("51.7%")), Some((f64::NEG_INFINITY, 0.517))),
            (Some(at("0.5")), Some(at("2")), Some((0.5, 2.0))),
            (Some(at("2")), Some(at("0.5")), None),
            (Some(at("much")), None, None),
        ] {
            let claim = ClaimDocument {
                at_least: min,
                at_most: max,
                ..ClaimDocument::default()
            };
            assert_eq!(
                ClaimBounds { claim: &claim }.for_ratio().ok(),
                bounds,
                "{claim:?}"
            );
        }
    }

    fn at(text: &str) -> Located<String> {
        Located {
            value: text.to_owned(),
            spot: YamlLocation::File,
        }
    }

    #[test]
    fn crossing_bounds_use_sweep_unit() {
        for (values, text, bounds) in [
            (["80%", "99%"], ("90", "95%"), Some((90.0, 95.0))),
            (["80%", "99%"], ("0.9", "0.95"), None),
            (["0.8", "0.99"], ("90", "95"), None),
            (["0.1%", "2%"], ("0.5", "1"), Some((0.5, 1.0))),
            (["1/s", "5000/s"], ("400/s", "480"), Some((400.0, 480.0))),
            (["1/s", "5000/s"], ("400ms", "480"), None),
        ] {
            let axes = SweepAxis {
                label: "it",
                values: values.map(str::to_owned).to_vec(),
            };
            assert_eq!(
                for_crossing(&written(text), Some(&axes)).ok(),
                bounds,
                "{values:?} {text:?}"
            );
        }
    }
}
