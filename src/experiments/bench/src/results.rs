//! Benchmark results: repeated values, their median, and comparisons with baselines. Performs no
//! I/O.

use serde::Serialize;

use longhaul_measure::median_interval;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub(super) enum ResultUnit {
    #[serde(rename = "ns")]
    Nanos,
    #[serde(rename = "us")]
    Micros,
    #[serde(rename = "ms")]
    Millis,
    #[serde(rename = "s")]
    Seconds,
    #[serde(rename = "MB")]
    Megabytes,
    #[serde(rename = "percent_of_a_cpu")]
    CpuPercent,
    #[serde(rename = "percent")]
    Percent,
    #[serde(rename = "Gbit/s")]
    Gigabits,
    /// CPU time per kilobyte.
    #[serde(rename = "ns/kB")]
    NanosPerKilobyte,
    #[serde(rename = "kpackets/s")]
    KiloPackets,
    #[serde(rename = "requests")]
    Requests,
    #[serde(rename = "krequests/s")]
    KiloRequests,
    /// Millions of simulated events per second.
    #[serde(rename = "Mevents/s")]
    MegaEvents,
    #[serde(rename = "packets")]
    Packets,
    /// Number of kernel or delay-line objects that were added, changed or deleted.
    #[serde(rename = "writes")]
    Writes,
    /// The exponent with which a measured value grows with the input size.
    #[serde(rename = "exponent")]
    Exponent,
    #[serde(rename = "Mbit/s")]
    Megabits,
    #[serde(rename = "runs")]
    Runs,
    #[serde(rename = "times")]
    Times,
}

impl ResultUnit {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Nanos => "ns",
            Self::Micros => "µs",
            Self::Millis => "ms",
            Self::Seconds => "s",
            Self::Megabytes => "MB",
            Self::CpuPercent | Self::Percent => "%",
            Self::Gigabits => "Gbit/s",
            Self::NanosPerKilobyte => "ns/kB",
            Self::KiloPackets | Self::KiloRequests => "k/s",
            Self::MegaEvents => "M/s",
            Self::Packets => "packets",
            Self::Requests => "requests",
            Self::Writes => "writes",
            Self::Exponent => "exponent",
            Self::Megabits => "Mbit/s",
            Self::Runs => "runs",
            Self::Times => "times",
        }
    }

    pub(super) fn show(self, value: f64) -> String {
        format!("{} {}", self.digits(value), self.name())
    }

    pub(super) fn digits(self, value: f64) -> String {
        let decimals = match self {
            // From one second on, fractions of a millisecond are noise.
            Self::Millis if value.abs() >= 1_000.0 => 0,
            Self::Packets | Self::Requests | Self::Writes | Self::Runs => 0,
            Self::Nanos
            | Self::Micros
            | Self::KiloPackets
            | Self::KiloRequests
            | Self::NanosPerKilobyte => 1,
            _ => 2,
        };
        format!("{value:.decimals$}")
    }
}

pub(super) fn sorted(values: &[f64]) -> Vec<f64> {
    let mut ascending = values.to_vec();
    ascending.sort_by(f64::total_cmp);
    ascending
}

/// Returns the median, or NaN if there are no values. Infinite outliers do not affect it.
pub(super) fn median(values: &[f64]) -> f64 {
    let ascending = sorted(values);
    let count = ascending.len();
    if count == 0 {
        return f64::NAN;
    }
    f64::midpoint(ascending[(count - 1) / 2], ascending[count / 2])
}

/// How longhaul's result is compared with the baseline (the kernel without longhaul, or another
/// program).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum BaselineComparison {
    /// longhaul's result divided by the baseline result.
    Ratio,
    /// The baseline's time divided by longhaul's time.
    Speedup,
    Difference,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum TargetDirection {
    AtMost,
    AtLeast,
}

/// The quantity that a target applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum TargetQuantity {
    /// The median of longhaul's own values.
    Value,
    /// The ratio or difference between longhaul and the baseline.
    Relation,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(super) struct PerformanceTarget {
    pub(super) bound: TargetDirection,
    /// The threshold, in the row's unit, or as a ratio or difference to the baseline.
    pub(super) value: f64,
    pub(super) of: TargetQuantity,
}

impl PerformanceTarget {
    fn is_reached(self, value: f64) -> bool {
        match self.bound {
            TargetDirection::AtMost => value <= self.value,
            TargetDirection::AtLeast => value >= self.value,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Verdict {
    Met,
    NotMet,
    /// The target is not met, but the repetitions are too few or too noisy to be sure.
    Unclear,
    NoTarget,
    NotMeasured,
}

/// One row of a result table, with one value per repetition for longhaul and for the baseline.
#[derive(Debug, Clone)]
pub(super) struct ResultRow {
    /// The row's group. With `what`, it identifies the row in JSON, so neither may be reworded.
    pub(super) measurement: String,
    pub(super) what: String,
    /// Text that the table shows instead of `measurement`.
    pub(super) heading: Option<String>,
    /// Text that the table shows instead of `what`.
    pub(super) label: Option<String>,
    pub(super) unit: ResultUnit,
    pub(super) longhaul: Vec<f64>,
    /// Baseline results: the same measurement without longhaul or with another program. May be
    /// empty.
    pub(super) plain: Vec<f64>,
    pub(super) relation: BaselineComparison,
    pub(super) target: Option<PerformanceTarget>,
    /// The reason why the row has no values, if it has none.
    pub(super) problem: Option<String>,
}

impl ResultRow {
    pub(super) fn new(
        measurement: impl Into<String>,
        what: impl Into<String>,
        unit: ResultUnit,
    ) -> Self {
        Self {
            measurement: measurement.into(),
            what: what.into(),
            heading: None,
            label: None,
            unit,
            longhaul: Vec::new(),
            plain: Vec::new(),
            relation: BaselineComparison::Ratio,
            target: None,
            problem: None,
        }
    }

    /// Creates a row without values that shows `problem` instead.
    pub(super) fn not_measured(
        measurement: impl Into<String>,
        what: impl Into<String>,
        problem: impl Into<String>,
    ) -> Self {
        Self {
            problem: Some(problem.into()),
            // The unit is never shown without values.
            ..Self::new(measurement, what, ResultUnit::Packets)
        }
    }

    /// Returns the row, or a "not measured" row if there is a `problem`.
    pub(super) fn unless(self, problem: Option<&str>) -> Self {
        match problem {
            Some(problem) => Self {
                heading: self.heading,
                label: self.label,
                ..Self::not_measured(self.measurement, self.what, problem)
            },
            None => self,
        }
    }

    /// Sets the text that the table shows instead of `what`.
    pub(super) fn with_label(self, label: impl Into<String>) -> Self {
        Self {
            label: Some(label.into()),
            ..self
        }
    }

    pub(super) fn with_values(self, longhaul: impl IntoIterator<Item = f64>) -> Self {
        Self {
            longhaul: longhaul.into_iter().collect(),
            ..self
        }
    }

    pub(super) fn beside(
        self,
        relation: BaselineComparison,
        plain: impl IntoIterator<Item = f64>,
    ) -> Self {
        Self {
            plain: plain.into_iter().collect(),
            relation,
            ..self
        }
    }

    /// Adds longhaul's value and the baseline's value for one repetition.
    pub(super) fn push(&mut self, longhaul: f64, plain: f64) {
        self.longhaul.push(longhaul);
        self.plain.push(plain);
    }

    /// Returns longhaul's values if `is_longhaul` is set, and the baseline values otherwise.
    pub(super) fn side(&mut self, is_longhaul: bool) -> &mut Vec<f64> {
        if is_longhaul {
            &mut self.longhaul
        } else {
            &mut self.plain
        }
    }

    fn with_target(self, bound: TargetDirection, value: f64, of: TargetQuantity) -> Self {
        Self {
            target: Some(PerformanceTarget { bound, value, of }),
            ..self
        }
    }

    pub(super) fn at_most(self, value: f64) -> Self {
        self.with_target(TargetDirection::AtMost, value, TargetQuantity::Value)
    }

    pub(super) fn at_least(self, value: f64) -> Self {
        self.with_target(TargetDirection::AtLeast, value, TargetQuantity::Value)
    }

    /// Sets the target: the ratio or difference to the baseline must be at most `value`.
    pub(super) fn relation_at_most(self, value: f64) -> Self {
        self.with_target(TargetDirection::AtMost, value, TargetQuantity::Relation)
    }

    /// Sets the target: the ratio or difference to the baseline must be at least `value`.
    pub(super) fn relation_at_least(self, value: f64) -> Self {
        self.with_target(TargetDirection::AtLeast, value, TargetQuantity::Relation)
    }

    /// Returns the median ratio or difference to the baseline, computed per repetition. If longhaul
    /// and the baseline have different numbers of values, compares their medians instead.
    pub(super) fn compared(&self) -> Option<f64> {
        Some(median(&self.pairs())).filter(|value| value.is_finite())
    }

    /// Returns the 95% confidence interval of [`compared`](Self::compared), or `None` with fewer
    /// than 6 repetitions.
    pub(super) fn interval(&self) -> Option<(f64, f64)> {
        median_interval(&sorted(&self.pairs()))
            .filter(|(low, high)| low.is_finite() && high.is_finite())
    }

    /// Returns the ratio or difference between longhaul and the baseline for each repetition.
    fn pairs(&self) -> Vec<f64> {
        if self.longhaul.len() != self.plain.len() {
            return vec![self.relate(median(&self.longhaul), median(&self.plain))];
        }
        self.longhaul
            .iter()
            .zip(&self.plain)
            .map(|(longhaul, plain)| self.relate(*longhaul, *plain))
            .collect()
    }

    fn relate(&self, longhaul: f64, plain: f64) -> f64 {
        match self.relation {
            BaselineComparison::Ratio => longhaul / plain,
            BaselineComparison::Speedup => plain / longhaul,
            BaselineComparison::Difference => longhaul - plain,
        }
    }

    /// Compares the measured values with the target.
    pub(super) fn verdict(&self) -> Verdict {
        if self.longhaul.is_empty() && (self.plain.is_empty() || self.target.is_some()) {
            return Verdict::NotMeasured;
        }
        let Some(target) = self.target else {
            return Verdict::NoTarget;
        };
        let value = match target.of {
            TargetQuantity::Value => Some(median(&self.longhaul)),
            TargetQuantity::Relation => self.compared(),
        };
        match (value, target.of, self.interval()) {
            (None, ..) => Verdict::NotMeasured,
            (Some(value), ..) if target.is_reached(value) => Verdict::Met,
            (_, TargetQuantity::Relation, None) => Verdict::Unclear,
            (_, TargetQuantity::Relation, Some((low, high)))
                if target.is_reached(low) || target.is_reached(high) =>
            {
                Verdict::Unclear
            }
            _ => Verdict::NotMet,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::float_cmp)]
    use super::*;

    fn row(relation: BaselineComparison, longhaul: &[f64], plain: &[f64]) -> ResultRow {
        ResultRow::new("x", "y", ResultUnit::Gigabits)
            .with_values(longhaul.to_vec())
            .beside(relation, plain.to_vec())
    }

    #[test]
    fn per_repetition_comparison_cancels_drift() {
        use BaselineComparison::{Difference, Ratio, Speedup};
        for (relation, longhaul, plain, expected) in [
            // The machine slows down between pairs, but each pair gives 90%.
            (
                Ratio,
                &[9.0, 4.5, 1.8][..],
                &[10.0, 5.0, 2.0][..],
                Some(0.9),
            ),
            (Difference, &[9.0], &[10.0, 8.0], Some(0.0)),
            (Ratio, &[9.0], &[0.0], None),
            (Ratio, &[9.0], &[], None),
            (
                Speedup,
                &[2.0, 4.0, 8.0],
                &[200.0, 440.0, 720.0],
                Some(100.0),
            ),
        ] {
            assert_eq!(row(relation, longhaul, plain).compared(), expected);
        }
    }

    #[test]
    fn verdict_compares_values_with_target() {
        let row = row(
            BaselineComparison::Ratio,
            &[4.0, 5.0, 9.0],
            &[5.0, 5.0, 10.0],
        );
        assert_eq!(row.verdict(), Verdict::NoTarget);
        for (row, verdict) in [
            (row.clone().at_most(5.0), Verdict::Met),
            (row.clone().at_most(4.9), Verdict::NotMet),
            (row.clone().at_least(5.0), Verdict::Met),
            (row.clone().at_least(5.1), Verdict::NotMet),
            (row.clone().relation_at_least(0.9), Verdict::Met),
            (row.clone().relation_at_least(0.91), Verdict::Unclear),
            (row.clone().relation_at_most(0.9), Verdict::Met),
            (row.clone().with_values([]), Verdict::NoTarget),
            (
                row.clone().with_values([]).at_most(5.0),
                Verdict::NotMeasured,
            ),
            (
                row.beside(BaselineComparison::Ratio, [])
                    .relation_at_least(0.9),
                Verdict::NotMeasured,
            ),
            (
                ResultRow::not_measured("x", "y", "no z"),
                Verdict::NotMeasured,
            ),
        ] {
            assert_eq!(row.verdict(), verdict, "{row:?}");
        }
    }

    #[test]
    fn confidence_interval_matches_sign_test() {
        assert_eq!(
            row(BaselineComparison::Ratio, &[3.0, 1.0, 2.0], &[1.0; 3]).interval(),
            None
        );
        // For ten values, tables of the sign test give the second and the ninth as the bounds.
        let values: Vec<f64> = (1..=10).map(f64::from).collect();
        let ten = row(BaselineComparison::Ratio, &values, &[1.0; 10]);
        assert_eq!(ten.interval(), Some((2.0, 9.0)));
        assert_eq!(
            [5.5, 8.0, 9.5].map(|target| ten.clone().relation_at_least(target).verdict()),
            [Verdict::Met, Verdict::Unclear, Verdict::NotMet]
        );
    }
}
