//! Finds where two strategies' curves cross in a sweep.
//!
//! The crossing lies between the last swept value at which one strategy's mean is significantly
//! greater and the first at which the other's is.

use std::cmp::Ordering;

use super::operand::ComparisonOperand;
use crate::plan::number_and_unit;
use crate::report::results::RunResults;
use crate::report::verdict::judgement::{Verdict, VerdictWithEvidence};
use longhaul_report::number;
use longhaul_report::statistics::{ConfidenceInterval, DistributionAssumption, IntervalMethod};

/// The comparison of two strategies' means at one swept value.
#[derive(Debug, Clone, Copy, PartialEq)]
struct CurveComparison {
    value: f64,
    order: ObservedOrder,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum ObservedOrder {
    /// The difference is significant: its whole confidence interval lies on one side of 0.
    Sure {
        is_greater: bool,
        /// Mean difference between the strategies; `None` if one of their means is infinite.
        mean: Option<f64>,
        assumption: Option<DistributionAssumption>,
    },
    Unsure(Option<f64>),
    /// The difference in a single trial, which has no confidence interval.
    Single(f64),
    Unmeasured,
}

impl ObservedOrder {
    fn new(first: &ComparisonOperand, second: &ComparisonOperand, method: IntervalMethod) -> Self {
        match (first.missing_values, second.missing_values) {
            (Some(missing_values), None) if missing_values.is_certain() => {
                return infinite_order(true);
            }
            (None, Some(missing_values)) if missing_values.is_certain() => {
                return infinite_order(false);
            }
            (None, None) => {}
            _ => return Self::Unsure(None),
        }
        let Some(estimate) = first.values.minus(&second.values).estimate() else {
            return Self::Unmeasured;
        };
        let mean = estimate.mean;
        match method.difference(&first.values, &second.values) {
            None if estimate.n == 1 => Self::Single(mean),
            Some(ConfidenceInterval {
                ends: (low, high),
                assumption,
            }) if low > 0.0 || high < 0.0 => Self::Sure {
                is_greater: low > 0.0,
                mean: Some(mean),
                assumption,
            },
            _ => Self::Unsure(Some(mean)),
        }
    }

    fn mean(self) -> Option<f64> {
        match self {
            Self::Sure { mean, .. } | Self::Unsure(mean) => mean,
            Self::Single(mean) => Some(mean),
            Self::Unmeasured => None,
        }
    }
}

fn infinite_order(is_greater: bool) -> ObservedOrder {
    ObservedOrder::Sure {
        is_greater,
        mean: None,
        assumption: Some(DistributionAssumption::Deterministic),
    }
}

/// Returns both strategies at each value of the axis `over`, in ascending order. Other axes are
/// fixed at their first values. Returns nothing if the values have different units.
pub(super) fn sides(
    results: &RunResults,
    topology: Option<&str>,
    metric: &str,
    (of, with): (&str, &str),
    over: &str,
) -> Vec<(f64, [ComparisonOperand; 2])> {
    let mut points = Vec::new();
    let mut first = None;
    for (number, point) in results.description.points.iter().enumerate() {
        let (own, others): (Vec<_>, Vec<_>) =
            point.varied.iter().partition(|(label, _)| label == over);
        let Some((value, unit)) = own.first().and_then(|(_, value)| number_and_unit(value)) else {
            continue;
        };
        let (first_others, first_unit) = first.get_or_insert_with(|| (others.clone(), unit));
        if *first_others != others {
            continue;
        }
        if *first_unit != unit {
            return Vec::new();
        }
        let sides = [of, with].map(|strategy| ComparisonOperand {
            name: format!("{strategy} at {value}{unit}"),
            ..ComparisonOperand::new(results, number, metric, strategy, topology)
        });
        points.push((value, sides));
    }
    points.sort_by(|a, b| a.0.total_cmp(&b.0));
    points
}

/// Judges whether the curves cross within `bounds`.
pub(super) fn judge(
    bounds: (f64, f64),
    names: (&str, &str),
    operands: &[(f64, [ComparisonOperand; 2])],
    method: IntervalMethod,
) -> VerdictWithEvidence {
    let points: Vec<CurveComparison> = operands
        .iter()
        .map(|(value, [first, second])| CurveComparison {
            value: *value,
            order: ObservedOrder::new(first, second, method.among(operands.len())),
        })
        .collect();
    let assumptions = points.iter().filter_map(|point| match point.order {
        ObservedOrder::Sure { assumption, .. } => assumption,
        _ => None,
    });
    locate(bounds, names, points.clone()).assuming(assumptions)
}

fn locate(
    bounds: (f64, f64),
    (of, with): (&str, &str),
    mut points: Vec<CurveComparison>,
) -> VerdictWithEvidence {
    // Drop trailing points at which both are infinite and cannot be compared.
    while points.len() > 2
        && points
            .last()
            .is_some_and(|last| last.order == ObservedOrder::Unsure(None))
    {
        points.pop();
    }
    if let Some((from, to)) = sure_change(&points) {
        return within(bounds, &points[from..=to]);
    }
    if points.len() < 2
        || points
            .iter()
            .any(|point| point.order == ObservedOrder::Unmeasured)
    {
        return VerdictWithEvidence::new(
            Verdict::Unclear,
            "some swept values have no result, or their units differ",
        );
    }
    if points
        .iter()
        .any(|point| matches!(point.order, ObservedOrder::Single(_)))
    {
        return VerdictWithEvidence::new(
            Verdict::Unclear,
            "a single trial per swept value gives no interval; add repetitions",
        );
    }
    let order = points.iter().find_map(|point| match point.order {
        ObservedOrder::Sure { is_greater, .. } => Some(is_greater),
        _ => None,
    });
    match order {
        Some(is_greater)
            if !points
                .iter()
                .any(|point| matches!(point.order, ObservedOrder::Unsure(_))) =>
        {
            let (greater, less) = if is_greater { (of, with) } else { (with, of) };
            let seen = format!(
                "the curves do not cross: {greater} is greater than {less} at every swept value"
            );
            VerdictWithEvidence::new(Verdict::NotHeld, seen)
        }
        _ => VerdictWithEvidence::new(
            Verdict::Unclear,
            "at some swept values it is uncertain which strategy has the greater mean",
        ),
    }
}

/// Returns the indices of the last sweep point before the curves cross and the first one after,
/// counting only points with a significant difference.
fn sure_change(points: &[CurveComparison]) -> Option<(usize, usize)> {
    let mut last = None;
    for (number, point) in points.iter().enumerate() {
        match (point.order, last) {
            (ObservedOrder::Sure { is_greater, .. }, Some((from, before)))
                if is_greater != before =>
            {
                return Some((from, number));
            }
            (ObservedOrder::Sure { is_greater, .. }, _) => last = Some((number, is_greater)),
            (ObservedOrder::Unmeasured, _) => return None,
            _ => {}
        }
    }
    None
}

/// Judges a crossing that lies between the first and the last of `points`.
fn within((low, high): (f64, f64), points: &[CurveComparison]) -> VerdictWithEvidence {
    let from = points[0].value;
    let to = points[points.len() - 1].value;
    let verdict = if low <= from && to <= high {
        Verdict::Held
    } else if to < low || high < from {
        Verdict::NotHeld
    } else {
        Verdict::Unclear
    };
    let between = format!("between {} and {}", plain(from), plain(to));
    let seen = match straight_line(points) {
        Some(near) => format!("{between}, at {} by linear interpolation", plain(near)),
        None => between,
    };
    VerdictWithEvidence::new(verdict, seen)
}

/// Returns the swept value at which the mean difference crosses zero, by linear interpolation.
fn straight_line(points: &[CurveComparison]) -> Option<f64> {
    points.windows(2).find_map(|pair| {
        let before = pair[0].order.mean()?;
        let after = pair[1].order.mean()?;
        let from = pair[0].value;
        let to = pair[1].value;
        let is_crossed = before.total_cmp(&0.0) != after.total_cmp(&0.0)
            && before.total_cmp(&0.0) != Ordering::Equal;
        is_crossed.then(|| from + (to - from) * before / (before - after))
    })
}

/// Formats a number with one decimal if it needs one.
fn plain(value: f64) -> String {
    let decimals = usize::from(value.fract().abs() >= 0.05);
    number(value, decimals, false)
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Held, NotHeld, Unclear};
    use super::*;
    use crate::report::results::MissingValues;
    use longhaul_report::statistics::TrialValues;

    fn cells(values: &[f64]) -> ComparisonOperand {
        let values = values.iter().zip(0..);
        ComparisonOperand {
            values: TrialValues::new(values.map(|(value, repetition)| ((0, repetition), *value))),
            ..ComparisonOperand::default()
        }
    }

    fn endless() -> ComparisonOperand {
        ComparisonOperand {
            missing_values: Some(MissingValues {
                label: "saturated",
                count: 3,
                total: 3,
            }),
            ..ComparisonOperand::default()
        }
    }

    fn found(bounds: (f64, f64), operands: &[(f64, ComparisonOperand)]) -> (Verdict, String) {
        let zero = cells(&[0.0; 3]);
        let points = operands.iter().map(|(value, side)| CurveComparison {
            value: *value,
            order: ObservedOrder::new(
                side,
                &zero,
                IntervalMethod::new(
                    (0.0, f64::INFINITY),
                    Some(DistributionAssumption::Normal),
                    0,
                ),
            ),
        });
        let VerdictWithEvidence { verdict, seen, .. } =
            locate(bounds, ("one", "other"), points.collect());
        (verdict, seen.to_string())
    }

    /// At 437.5 requests/s, a central scheduler with its queue adds as much latency as nine
    /// sidecars. The curve is not linear between the measured values.
    #[test]
    fn crossing_lies_between_points_where_ranking_flips() {
        let coarse = sides(&[300.0, 420.0, 460.0]);
        let seen = "between 420 and 460, at 431.2 by linear interpolation".to_owned();
        assert_eq!(found((420.0, 460.0), &coarse), (Held, seen));
        for (bounds, verdict) in [
            ((437.0, 438.0), Unclear),
            ((0.0, 400.0), NotHeld),
            ((461.0, 500.0), NotHeld),
        ] {
            assert_eq!(found(bounds, &coarse).0, verdict, "{bounds:?}");
        }
        // Points with an uncertain order widen the interval.
        let fine = sides(&[420.0, 430.0, 437.5, 440.0, 460.0]);
        let (verdict, seen) = found((430.0, 440.0), &fine);
        assert_eq!(verdict, Held, "{seen}");
    }

    fn queueing_gap(rate: f64) -> f64 {
        2.0 + rate * 0.004 / (2.0 * (1.0 - rate * 0.002)) - 9.0
    }

    fn sides(rates: &[f64]) -> Vec<(f64, ComparisonOperand)> {
        rates
            .iter()
            .map(|&rate| {
                let gap = queueing_gap(rate);
                (rate, cells(&[gap - 0.1, gap, gap + 0.1]))
            })
            .collect()
    }

    #[test]
    fn no_crossing_if_ranking_never_flips() {
        for (case, before, after, verdict) in [
            ("never", cells(&[1.0; 3]), cells(&[2.0; 3]), NotHeld),
            ("one has no end", cells(&[-1.0; 3]), endless(), Held),
            (
                "it was greater before",
                cells(&[1.0; 3]),
                endless(),
                NotHeld,
            ),
            (
                "in one trial",
                cells(&[-1.0, 1.0, 1.0]),
                cells(&[1.0; 3]),
                Unclear,
            ),
            ("not measured yet", cells(&[1.0; 3]), cells(&[]), Unclear),
            ("one trial", cells(&[1.0]), cells(&[-1.0]), Unclear),
        ] {
            let sides = [(400.0, before), (500.0, after)];
            assert_eq!(found((0.0, 1e9), &sides).0, verdict, "{case}");
        }
    }
}
