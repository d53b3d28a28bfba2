//! Formats the values of metrics.

use crate::run::MetricDescription;
use crate::trial_outcome::{MetricDirection, MetricUnit, limits};
use longhaul_report::number;
use longhaul_report::statistics::{ConfidenceInterval, EstimateFormat, MeanEstimate, TrialValues};

impl MetricDescription {
    /// Returns the metric's description with its unit, for axes and table headers.
    pub(crate) fn heading(&self) -> String {
        match self.unit {
            MetricUnit::Share => format!("{} (%)", self.what),
            MetricUnit::Index => format!("{} (0 to 1)", self.what),
            MetricUnit::Factor | MetricUnit::Count => self.what.clone(),
            MetricUnit::PerSecond => format!("{} (1/s)", self.what),
            unit => format!("{} ({})", self.what, unit.name()),
        }
    }

    pub(crate) fn prefers(&self, a: f64, b: f64) -> bool {
        match self.better {
            MetricDirection::More => a > b,
            MetricDirection::Less => a < b,
        }
    }

    /// Clamps an interval to the metric's possible range.
    pub(crate) fn possible(&self, (low, high): (f64, f64)) -> (f64, f64) {
        let (min, max) = limits(&self.name, self.unit);
        (low.clamp(min, max), high.clamp(min, max))
    }

    pub(crate) fn is_percent(&self) -> bool {
        self.unit == MetricUnit::Share
    }

    fn factor(&self) -> f64 {
        if self.is_percent() { 100.0 } else { 1.0 }
    }

    fn unit_word(&self) -> &'static str {
        match self.unit {
            MetricUnit::Share => " %",
            MetricUnit::Index | MetricUnit::Factor | MetricUnit::Count => "",
            MetricUnit::Milliseconds => " ms",
            MetricUnit::Seconds => " s",
            MetricUnit::Bytes => " bytes",
            MetricUnit::Kilobytes => " kB",
            MetricUnit::Megabytes => " MB",
            MetricUnit::PerSecond => "/s",
            MetricUnit::BitsPerSecond => " bit/s",
            MetricUnit::KilobitsPerSecond => " kbit/s",
            MetricUnit::MegabitsPerSecond => " Mbit/s",
            MetricUnit::GigabitsPerSecond => " Gbit/s",
            MetricUnit::KilobyteMilliseconds => " KB·ms",
            MetricUnit::Joules => " J",
            MetricUnit::Micrograms => " µg",
        }
    }

    /// Returns the number of decimals that shows two significant digits of the confidence
    /// interval's half-width. Without an interval, returns the unit's default.
    fn decimals(&self, half: Option<f64>) -> usize {
        let (usual, max) = match self.unit {
            MetricUnit::Share => (1, 2),
            MetricUnit::Index => (3, 3),
            MetricUnit::Factor
            | MetricUnit::Joules
            | MetricUnit::Seconds
            | MetricUnit::GigabitsPerSecond => (2, 3),
            MetricUnit::Milliseconds
            | MetricUnit::PerSecond
            | MetricUnit::KilobitsPerSecond
            | MetricUnit::MegabitsPerSecond
            | MetricUnit::Kilobytes
            | MetricUnit::Megabytes => (1, 3),
            MetricUnit::KilobyteMilliseconds => (0, 3),
            MetricUnit::Count
            | MetricUnit::Micrograms
            | MetricUnit::Bytes
            | MetricUnit::BitsPerSecond => (0, 1),
        };
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // clamped
        match half
            .map(|half| half * self.factor())
            .filter(|half| *half > 0.0)
        {
            Some(half) => (1.0 - half.log10().floor()).clamp(0.0, f64::from(max)) as usize,
            None => usual,
        }
    }

    pub(crate) fn value(&self, value: f64) -> String {
        // Show two digits of a time that would round to zero.
        let small = self.unit == MetricUnit::Milliseconds && value > 0.0 && value < 0.1;
        let is_fraction = matches!(self.unit, MetricUnit::Count | MetricUnit::Micrograms)
            && value.abs() < 10.0
            && value.fract() != 0.0;
        // Calls without sizes have small costs, which need three digits to differ.
        let is_small_cost = self.unit == MetricUnit::KilobyteMilliseconds && value.abs() < 100.0;
        let decimals = if is_fraction {
            2
        } else if is_small_cost {
            self.decimals(Some(value.abs() / 10.0))
        } else if small {
            self.decimals(Some(value)).max(1)
        } else {
            self.decimals(None)
        };
        format!(
            "{}{}",
            number(value * self.factor(), decimals, false),
            self.unit_word()
        )
    }

    /// Formats the mean of `values` with the range of the trials, without the unit.
    pub(crate) fn bare(&self, values: &TrialValues) -> Option<String> {
        self.format_trials(values, "")
    }

    /// Formats the mean of `values` with its unit and the range of the trials.
    pub(super) fn with_range(&self, values: &TrialValues) -> Option<String> {
        self.format_trials(values, self.unit_word())
    }

    fn format_trials(&self, values: &TrialValues, unit: &str) -> Option<String> {
        let mean = values.estimate()?.mean;
        let (low, high) = values.range().unwrap_or((mean, mean));
        // Show two digits of the range, and of a small mean.
        let decimals = self.decimals(Some(high - low)).max(self.decimals(None));
        let small = if self.unit == MetricUnit::KilobyteMilliseconds {
            Some(mean.abs() / 10.0)
        } else {
            (mean.abs() < 1.0).then_some(mean.abs())
        };
        let format = EstimateFormat {
            unit,
            decimals: decimals.max(self.decimals(small)),
            ..self.printed(None)
        };
        Some(format.with_range(mean, (low, high)))
    }

    /// Formats a mean with the interval of a verdict.
    pub(super) fn with_ends(&self, mean: f64, interval: Option<(f64, f64)>) -> String {
        let half = interval.map(|(low, high)| (high - low) / 2.0);
        let format = EstimateFormat {
            // A wide interval must not hide the difference between two means.
            decimals: self.decimals(half).max(self.decimals(None)),
            ..self.printed(half)
        };
        match interval {
            Some(ends) => format.with_ends(mean, ends),
            None => format.text(MeanEstimate {
                n: 1,
                mean,
                sd: 0.0,
                half,
            }),
        }
    }

    /// Formats a difference with its confidence interval, in percentage points if the metric is a
    /// percentage.
    pub(crate) fn difference(&self, estimate: MeanEstimate) -> String {
        self.printed_difference(estimate.half).text(estimate)
    }

    /// Formats a difference with the interval of a verdict.
    pub(super) fn difference_with(
        &self,
        mean: f64,
        interval: Option<ConfidenceInterval>,
    ) -> String {
        let half = interval.map(|ConfidenceInterval { ends, .. }| (ends.1 - ends.0) / 2.0);
        let printed = self.printed_difference(half);
        match interval {
            Some(interval) => printed.with_ends(mean, interval.ends),
            None => printed.text(MeanEstimate {
                n: 1,
                mean,
                sd: 0.0,
                half,
            }),
        }
    }

    fn printed_difference(&self, half: Option<f64>) -> EstimateFormat<'static> {
        let (min, max) = limits(&self.name, self.unit);
        let unit = if self.is_percent() {
            " points"
        } else {
            self.unit_word()
        };
        EstimateFormat {
            unit,
            limits: (min - max, max - min),
            signed: true,
            ..self.printed(half)
        }
    }

    fn printed(&self, half: Option<f64>) -> EstimateFormat<'static> {
        EstimateFormat {
            decimals: self.decimals(half),
            factor: self.factor(),
            unit: self.unit_word(),
            limits: limits(&self.name, self.unit),
            signed: false,
        }
    }
}
