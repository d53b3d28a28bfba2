//! The outcome of comparing two runs, and the tolerance by which it is judged.

use std::path::PathBuf;
use std::str::FromStr;

use serde::Serialize;

use crate::plan::number_and_unit;
use crate::report::ReportError;
use crate::report::trial_counts::TrialCounts;
use crate::run::MetricDescription;
use longhaul_core::message::Message;
use longhaul_core::sanitize::{excerpt, shown_path};
use longhaul_report::statistics::DistributionAssumption;

#[derive(Debug, thiserror::Error)]
pub enum ComparisonError {
    #[error(transparent)]
    Report(#[from] ReportError),
    #[error("metric `{}` is missing from one of the runs, or its units differ; their common metrics are: {}", excerpt(.0), .1)]
    Metric(String, String),
    #[error("{} and {} have no trials with the same strategy, topology and swept values", shown_path(.0), shown_path(.1))]
    Disjoint(PathBuf, PathBuf),
    #[error(
        "--tolerance does not match the unit of `{0}`, which is {1}; use a percentage, or choose \
         metrics with --metric"
    )]
    Unit(String, &'static str),
    #[error(
        "{0} has only one pair of trials, too few for a confidence interval; run both plans with \
         --repetitions 3 or more"
    )]
    TooFew(String),
}

/// The reason why a comparison without a regression does not pass.
#[derive(Debug, thiserror::Error)]
pub enum NoVerdict {
    #[error(
        "no {0} could be judged against --tolerance; repeat both runs with more --repetitions, or \
         narrow the intervals with --assume"
    )]
    TooFewRepetitions(String),
    #[error(
        "no {0} could be judged against --tolerance, as the runs are not comparable; record the \
         baseline again"
    )]
    Incomparable(String),
}

/// The largest deterioration that does not count as a regression.
#[derive(Debug, Clone, PartialEq)]
pub enum RegressionTolerance {
    /// A fraction of the baseline run's mean.
    Relative(f64),
    /// An absolute amount and its unit. An empty unit means the metric's own.
    Absolute(f64, String),
}

#[derive(Debug, thiserror::Error)]
#[error(
    "expected a percentage of the earlier mean, such as 5%, or an absolute amount, such as 2ms"
)]
pub struct InvalidTolerance;

impl FromStr for RegressionTolerance {
    type Err = InvalidTolerance;

    fn from_str(text: &str) -> Result<Self, InvalidTolerance> {
        match number_and_unit(text).ok_or(InvalidTolerance)? {
            (percent, "%") => Ok(Self::Relative(percent / 100.0)),
            (size, unit) => Ok(Self::Absolute(size, unit.to_owned())),
        }
    }
}

impl RegressionTolerance {
    pub(super) fn size(
        &self,
        metric: &MetricDescription,
        before: f64,
    ) -> Result<f64, ComparisonError> {
        match self {
            Self::Relative(share) => Ok(share * before.abs()),
            Self::Absolute(size, unit) if unit.is_empty() || unit == metric.unit.name() => {
                Ok(*size)
            }
            Self::Absolute(size, unit) => {
                let factor = metric.unit.factor_from(unit).ok_or_else(|| {
                    ComparisonError::Unit(metric.name.clone(), metric.unit.name())
                })?;
                Ok(size * factor)
            }
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ChangeVerdict {
    Better,
    /// The whole confidence interval of the change is within the tolerance.
    Same,
    /// The metric got worse, but possibly by no more than the tolerance.
    Worse,
    /// The metric got worse, and the whole confidence interval of the change is beyond the
    /// tolerance.
    Regression,
    /// Trials or valid values that the earlier run has are missing in the later one.
    Missing,
    Unclear,
}

impl ChangeVerdict {
    pub fn word(self) -> &'static str {
        match self {
            Self::Better => "better",
            Self::Same => "same",
            Self::Worse => "worse",
            Self::Regression => "REGRESSION",
            Self::Missing => "MISSING",
            Self::Unclear => "unclear",
        }
    }

    /// Judges the confidence interval of a change, where higher values are worse.
    pub(super) fn judge((low, high): (f64, f64), tolerance: Option<f64>) -> Self {
        match tolerance {
            Some(tolerance) if low > tolerance => Self::Regression,
            _ if high < 0.0 => Self::Better,
            _ if high <= tolerance.unwrap_or(0.0) => Self::Same,
            _ if low > 0.0 => Self::Worse,
            _ => Self::Unclear,
        }
    }
}

/// The comparison of one metric for one strategy at one sweep point. Numbers are in the metric's
/// unit.
#[derive(Debug, Clone, Serialize)]
pub struct MetricComparison {
    pub metric: String,
    pub unit: &'static str,
    pub strategy: String,
    pub varied: String,
    pub pairs: usize,
    pub before: Option<f64>,
    pub after: Option<f64>,
    /// The 95 % confidence interval of the difference, after minus before.
    pub interval: Option<(f64, f64)>,
    pub change: ChangeVerdict,
    /// The difference beyond which a change is a regression.
    pub tolerance: Option<f64>,
    pub assumes: Option<DistributionAssumption>,
    /// The trials of the earlier and of the later run.
    pub trials: [TrialCounts; 2],
    /// `false` if the runs' draws differ in a way that repetitions do not average out.
    #[serde(skip)]
    pub(super) is_comparable: bool,
    #[serde(skip)]
    pub(super) p_value: f64,
    /// The formatted values before and after, and their difference.
    #[serde(skip)]
    pub texts: [String; 3],
}

impl MetricComparison {
    /// Returns the assumption and the trials without a value, as text.
    pub fn remarks(&self) -> String {
        let assumes = self
            .assumes
            .map(|assumption| format!("assumes {}", assumption.name()));
        let gaps = ["before", "after"]
            .into_iter()
            .zip(self.trials)
            .filter(|(_, counts)| !counts.is_complete())
            .map(|(run, counts)| format!("{run}: {counts}"));
        let equal = (self.pairs > 1 && self.interval.is_none())
            .then(|| "all differences are equal".to_owned());
        assumes
            .into_iter()
            .chain(equal)
            .chain(gaps)
            .collect::<Vec<_>>()
            .join("; ")
    }

    pub fn case(&self) -> String {
        if self.varied.is_empty() {
            self.strategy.clone()
        } else {
            format!("{}, {}", self.strategy, self.varied)
        }
    }
}

#[derive(Debug, Clone, Serialize)]
pub struct RunComparison {
    pub rows: Vec<MetricComparison>,
    /// The limits of the verdicts, as warnings, and their assumptions. They have no labels.
    pub notes: Vec<Message>,
    /// The known wrong results of the two runs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Identifies a case to compare by its swept values and its strategy's name.
pub(super) type ComparisonKey = (String, String);
