//! The confidence intervals on which verdicts rest.
//!
//! No interval holds for the mean of every unbounded distribution (Bahadur and Savage, 1956), so
//! each one names its [`DistributionAssumption`].

use serde::{Deserialize, Serialize};

use super::bounded_mean::lower_bound;
use super::student_t::{critical, tail_at};
use super::{MeanEstimate, RatioOfMeans, TrialValues};

/// Student's interval grows by this share, divided by √n, on both sides, but at most doubles. That
/// covers the skew of an exponential distribution, which a small sample often does not show.
const HIDDEN_SKEW: f64 = 2.6;

/// The same share for the side of a metric's high values, where times and counts have long tails.
/// It covers a log-normal distribution with σ = 1.
const LONG_TAIL: f64 = 5.5;

/// Weight of the sample's skewness, where it asks for more. Rare events then get about the bound of
/// Clopper and Pearson.
const VISIBLE_SKEW: f64 = 1.4;

/// Equal values have an interval once they rule out that this share of all trials differs.
const RARE: f64 = 0.05;

/// Relative difference up to which values count as equal.
const ROUNDING: f64 = 1e-12;

/// A condition under which an interval holds. A user can state the first two.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum DistributionAssumption {
    Normal,
    Deterministic,
    #[serde(skip_deserializing)]
    ModerateSkew,
    #[serde(skip_deserializing)]
    NoRareOutcome,
    /// All trials share one draw of random nodes.
    #[serde(skip_deserializing)]
    TypicalDraw,
}

impl DistributionAssumption {
    pub fn name(self) -> &'static str {
        match self {
            Self::Normal => "normal values",
            Self::Deterministic => "determinism",
            Self::ModerateSkew => "moderate skew",
            Self::NoRareOutcome => "no rare outcome",
            Self::TypicalDraw => "a typical draw",
        }
    }

    pub fn meaning(self) -> &'static str {
        match self {
            Self::Normal => "trials vary symmetrically and without outliers, or not at all",
            Self::Deterministic => "further trials would give the same result",
            Self::ModerateSkew => "there is no rare, extreme outcome that the trials missed",
            Self::NoRareOutcome => "all trials agree, but up to 5 % of further ones could differ",
            Self::TypicalDraw => {
                "all trials share their random nodes or their order of services, so another draw may give another verdict"
            }
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ConfidenceInterval {
    pub ends: (f64, f64),
    /// `None` if the interval holds for any independent trials.
    pub assumption: Option<DistributionAssumption>,
}

/// Settings for computing intervals. A single value has no interval, nor have a few equal values of
/// an unbounded metric.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct IntervalMethod {
    /// The risk that the true value lies beyond one end of the interval.
    pub tail: f64,
    /// The possible values of the metric.
    pub range: (f64, f64),
    /// The assumption that the user has stated.
    pub assume: Option<DistributionAssumption>,
    /// The number of times that each value counts. Above 1, it predicts a larger sample.
    pub weight: f64,
}

impl IntervalMethod {
    /// Returns the method of 95 % intervals at interim analysis `look`, or at the only one if that
    /// is 0.
    pub fn new(range: (f64, f64), assume: Option<DistributionAssumption>, look: u32) -> Self {
        Self {
            tail: tail_at(look),
            range,
            assume,
            weight: 1.0,
        }
    }

    /// Divides the risk among `count` intervals, so that they hold together.
    #[must_use]
    pub fn among(self, count: usize) -> Self {
        Self {
            tail: self.tail / count.max(1) as f64,
            ..self
        }
    }

    pub fn mean(self, values: &TrialValues) -> Option<ConfidenceInterval> {
        self.interval(
            &values.independent(),
            self.range_of(&[values]),
            resolution(values),
            1.0,
        )
    }

    /// Returns the interval of the mean of the paired differences.
    pub fn difference(
        self,
        first: &TrialValues,
        second: &TrialValues,
    ) -> Option<ConfidenceInterval> {
        let (min, max) = self.range_of(&[first, second]);
        let differences = first.minus(second).independent();
        let lean = lean(&first.independent(), &second.independent(), 1.0);
        self.interval(
            &differences,
            (min - max, max - min),
            resolution(first),
            lean,
        )
    }

    /// Returns the interval of the ratio of the means of paired trials.
    pub fn ratio(self, first: &TrialValues, second: &TrialValues) -> Option<ConfidenceInterval> {
        let dividends = first.paired_with(second).independent();
        let divisors = second.paired_with(first).independent();
        let pairs: Vec<(f64, f64)> = dividends.iter().copied().zip(divisors.clone()).collect();
        let value = dividends.iter().sum::<f64>() / divisors.iter().sum::<f64>();
        if value.is_nan() || pairs.len() < 2 {
            return None;
        }
        let slope = if value.is_finite() { value } else { 0.0 };
        let residuals: Vec<f64> = pairs.iter().map(|(x, y)| x - slope * y).collect();
        let range = match self.range_of(&[first, second]) {
            (min, _) if min < 0.0 => (min, f64::INFINITY),
            range => range,
        };
        let is_equal = are_equal(&residuals, resolution(first));
        let assumption = self.assumption(range, is_equal);
        let ends = if assumption.is_none() {
            let dividend = self.among(2).bounded(&dividends, range);
            let divisor = self.among(2).bounded(&divisors, range);
            (dividend.0 / divisor.1, dividend.1 / divisor.0)
        } else if is_equal {
            self.exact(value, pairs.len())?
        } else {
            let (down, up) = self.factors(
                &residuals,
                MeanEstimate::from_samples(&residuals)?,
                lean(&dividends, &divisors, slope),
            );
            (
                RatioOfMeans::with_factor(&pairs, down)?.interval?.0,
                RatioOfMeans::with_factor(&pairs, up)?.interval?.1,
            )
        };
        Some(ConfidenceInterval { ends, assumption })
    }

    /// Returns the metric's range, or no limits if a value contradicts it.
    fn range_of(self, samples: &[&TrialValues]) -> (f64, f64) {
        let possible = self.range.0 - ROUNDING..=self.range.1 + ROUNDING;
        let mut values = samples.iter().flat_map(|cells| cells.iter());
        if values.all(|(_, value)| possible.contains(&value)) {
            self.range
        } else {
            (f64::NEG_INFINITY, f64::INFINITY)
        }
    }

    fn assumption(self, (min, max): (f64, f64), is_equal: bool) -> Option<DistributionAssumption> {
        match self.assume {
            Some(DistributionAssumption::Normal) => self.assume,
            Some(DistributionAssumption::Deterministic) if is_equal => self.assume,
            _ if (max - min).is_finite() => None,
            _ if is_equal => Some(DistributionAssumption::NoRareOutcome),
            _ => Some(DistributionAssumption::ModerateSkew),
        }
    }

    fn interval(
        self,
        values: &[f64],
        range: (f64, f64),
        resolution: f64,
        lean: f64,
    ) -> Option<ConfidenceInterval> {
        if values.len() < 2 {
            return None;
        }
        let is_equal = are_equal(values, resolution);
        let assumption = self.assumption(range, is_equal);
        let (low, high) = if assumption.is_none() {
            self.bounded(values, range)
        } else if is_equal {
            let value = if values[0].abs() > resolution {
                values[0]
            } else {
                0.0
            };
            self.exact(value, values.len())?
        } else {
            let estimate = MeanEstimate::from_samples(values)?;
            let error = estimate.sd / (values.len() as f64).sqrt();
            let (down, up) = self.factors(values, estimate, lean);
            (estimate.mean - down * error, estimate.mean + up * error)
        };
        Some(ConfidenceInterval {
            ends: (low.max(range.0), high.min(range.1)),
            assumption,
        })
    }

    fn exact(self, value: f64, count: usize) -> Option<(f64, f64)> {
        let risk_of_missing = (1.0 - RARE).powf(count as f64 * self.weight);
        (self.assume.is_some() || risk_of_missing <= self.tail).then_some((value, value))
    }

    fn bounded(self, values: &[f64], (min, max): (f64, f64)) -> (f64, f64) {
        let width = max - min;
        let [above_min, below_max] = [min, max].map(|end| {
            let distances: Vec<f64> = values
                .iter()
                .map(|value| (value - end).abs() / width)
                .collect();
            width * lower_bound(&distances, self.weight, self.tail)
        });
        (min + above_min, max - below_max)
    }

    /// Returns the number of standard errors by which the interval reaches down and up.
    fn factors(self, values: &[f64], estimate: MeanEstimate, lean: f64) -> (f64, f64) {
        let count = values.len() as f64;
        let n = count * self.weight;
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // a count
        let student = critical(n.round() as usize - 1, self.tail) / self.weight.sqrt();
        if self.assume == Some(DistributionAssumption::Normal) {
            return (student, student);
        }
        let cubes = values
            .iter()
            .map(|value| ((value - estimate.mean) / estimate.sd).powi(3));
        let visible = VISIBLE_SKEW * cubes.sum::<f64>() / count / n.sqrt();
        let hidden = (HIDDEN_SKEW / n.sqrt()).min(1.0);
        let tail = LONG_TAIL * lean / n.sqrt();
        (
            student * (1.0 + hidden.max(-visible).max(-tail)),
            student * (1.0 + hidden.max(visible).max(tail)),
        )
    }
}

/// Returns the side on which `first − slope × second` can have a long tail: from 1 if only `first`
/// varies, to −1 if only `second` does.
fn lean(first: &[f64], second: &[f64], slope: f64) -> f64 {
    let [first, second] = [first, second].map(|values| {
        MeanEstimate::from_samples(values).map_or(0.0, |estimate| estimate.sd.powi(2))
    });
    let second = second * slope.powi(2);
    (first - second) / (first + second).max(f64::MIN_POSITIVE)
}

/// Returns the size of rounding errors in computations with these values.
fn resolution(values: &TrialValues) -> f64 {
    ROUNDING
        * values
            .iter()
            .map(|(_, value)| value.abs())
            .fold(0.0, f64::max)
}

fn are_equal(values: &[f64], resolution: f64) -> bool {
    values
        .iter()
        .all(|value| (value - values[0]).abs() <= resolution)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cells(values: &[f64]) -> TrialValues {
        TrialValues::new((0..).zip(values).map(|(index, value)| ((0, index), *value)))
    }

    fn unbounded(assume: Option<DistributionAssumption>) -> IntervalMethod {
        IntervalMethod::new((0.0, f64::INFINITY), assume, 0)
    }

    #[test]
    fn equal_values_need_many_trials_or_an_assumption() {
        assert_eq!(unbounded(None).mean(&cells(&[0.1; 71])), None);
        let stated = Some(DistributionAssumption::Deterministic);
        for (assume, values, assumption) in [
            (None, &[0.1; 72][..], DistributionAssumption::NoRareOutcome),
            (stated, &[0.1; 3], DistributionAssumption::Deterministic),
            (
                stated,
                &[0.1, 0.1, 0.2],
                DistributionAssumption::ModerateSkew,
            ),
        ] {
            let interval = unbounded(assume).mean(&cells(values)).expect("an interval");
            assert_eq!(interval.assumption, Some(assumption));
        }
    }

    #[test]
    fn rounding_errors_are_no_variation() {
        let base = cells(&[0.1, 0.7, 1.3]);
        assert_eq!(
            unbounded(None).difference(&cells(&[0.3, 0.9, 1.5]), &base),
            None
        );
        assert_eq!(unbounded(None).ratio(&cells(&[0.3, 2.1, 3.9]), &base), None);
    }

    #[test]
    fn range_is_ignored_if_values_contradict_it() {
        let share = IntervalMethod::new((0.0, 1.0), None, 0);
        let interval = share
            .mean(&cells(&[-5.0, -5.1, -4.9]))
            .expect("an interval");
        assert!(interval.ends.0 < -5.0 && interval.assumption.is_some());
    }
}
