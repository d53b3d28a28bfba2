//! Summaries of samples, and tests of their differences. Performs no I/O.

use serde::{Deserialize, Serialize};

/// The count, sum and sum of squares of some values. Unlike means, these can be added.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Moments {
    pub(crate) count: f64,
    sum: f64,
    squares: f64,
}

impl Moments {
    /// Returns the summary of a value that occurred `count` times.
    pub(crate) fn repeated(value: f64, count: f64) -> Self {
        Self {
            count,
            sum: count * value,
            squares: count * value * value,
        }
    }

    pub(crate) fn add(&mut self, other: Self) {
        self.count += other.count;
        self.sum += other.sum;
        self.squares += other.squares;
    }

    /// Returns the summary of `count` values with the same distribution, or of zeros if it is
    /// empty.
    pub(crate) fn with_count(self, count: f64) -> Self {
        let factor = if self.is_empty() {
            0.0
        } else {
            count / self.count
        };
        Self {
            count,
            sum: self.sum * factor,
            squares: self.squares * factor,
        }
    }

    /// Returns the summary after `offset` is added to each value.
    pub(crate) fn shifted(self, offset: f64) -> Self {
        Self {
            count: self.count,
            sum: self.sum + self.count * offset,
            squares: self.squares + offset * (2.0 * self.sum + self.count * offset),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.count <= 0.0
    }

    pub(crate) fn mean(self) -> Option<f64> {
        (!self.is_empty()).then(|| self.sum / self.count)
    }

    pub(crate) fn variance(self) -> f64 {
        let deviations = self.squares - self.sum * self.mean().unwrap_or_default();
        deviations.max(0.0) / (self.count - 1.0).max(1.0)
    }

    /// Returns the standard score of the rise of the mean since `before`, by Student's test with
    /// separate variances. It is 0 unless both sides have two values.
    pub(crate) fn rise_score(self, before: Self) -> f64 {
        if self.count.min(before.count) < 2.0 {
            return 0.0;
        }
        let rise = self.sum / self.count - before.sum / before.count;
        let variance = self.variance() / self.count + before.variance() / before.count;
        let freedom = self.count + before.count - 2.0;
        // Wallace's normal approximation of Student's distribution (1959).
        let squared = freedom * (rise * rise / variance.max(1e-12) / freedom).ln_1p();
        (squared.sqrt() * (8.0 * freedom + 1.0) / (8.0 * freedom + 3.0)).copysign(rise)
    }
}

impl FromIterator<f64> for Moments {
    fn from_iter<I: IntoIterator<Item = f64>>(values: I) -> Self {
        let mut all = Self::default();
        for value in values {
            all.add(Self::repeated(value, 1.0));
        }
        all
    }
}

/// Returns the log-likelihood ratio of the observed share of failures against `probability`. A
/// share this far from it has a probability of at most `exp(-ratio)`.
pub(crate) fn log_likelihood_ratio(failed: f64, good: f64, probability: f64) -> f64 {
    [(failed, probability), (good, 1.0 - probability)]
        .into_iter()
        .filter(|(count, _)| *count > 0.0)
        .map(|(count, share)| count * (count / (failed + good) / share).ln())
        .sum()
}

/// Returns the standard score of the difference between two shares, by the G-test. Each side gives
/// the numbers of cases with and without a property.
pub(crate) fn share_score(sides: [[f64; 2]; 2]) -> f64 {
    let share = (sides[0][0] + sides[1][0]) / sides.as_flattened().iter().sum::<f64>();
    let ratios = sides.map(|[with, without]| log_likelihood_ratio(with, without, share));
    (2.0 * (ratios[0] + ratios[1])).max(0.0).sqrt()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn score_matches_the_table_of_students_distribution() {
        // The standard error is 1, and 3.143 is the 99 % quantile for six degrees of freedom.
        let values = [-1.0, -1.0, 1.0, 1.0].map(|value| value * 1.5_f64.sqrt());
        let after = Moments::from_iter(values.map(|value| value + 3.143));
        let score = after.rise_score(Moments::from_iter(values));
        assert!((score - 2.326).abs() < 0.01, "{score}");
    }
}
