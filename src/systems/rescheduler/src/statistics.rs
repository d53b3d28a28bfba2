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

    pub(crate) fn is_empty(&self) -> bool {
        self.count <= 0.0
    }

    pub(crate) fn mean(self) -> Option<f64> {
        (!self.is_empty()).then(|| self.sum / self.count)
    }

    pub(crate) fn variance(self) -> f64 {
        let deviations = self.squares - self.sum * self.mean().unwrap_or_default();
        // Rounding can make the difference negative if all values are nearly equal.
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

/// Counts of times in buckets that grow by 5 %, up to four minutes. Only used buckets are stored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TimeHistogram(Vec<(u8, u32)>);

impl TimeHistogram {
    const GROWTH: f64 = 1.05;

    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // The cast saturates.
    pub(crate) fn record(&mut self, ms: f64, count: u32) {
        self.increase((1.0 + ms).log(Self::GROWTH).round() as u8, count);
    }

    fn increase(&mut self, bucket: u8, count: u32) {
        match self.0.binary_search_by_key(&bucket, |(bucket, _)| *bucket) {
            Ok(index) => self.0[index].1 = self.0[index].1.saturating_add(count),
            Err(index) => self.0.insert(index, (bucket, count)),
        }
    }

    pub(crate) fn add(&mut self, other: &Self) {
        for (bucket, count) in &other.0 {
            self.increase(*bucket, *count);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn bucket_ms(bucket: u8) -> f64 {
        Self::GROWTH.powi(bucket.into()) - 1.0
    }

    /// Returns the numbers of times above `ms`, and of the others.
    pub(crate) fn split_at(&self, ms: f64) -> [f64; 2] {
        let mut counts = [0.0; 2];
        for (bucket, count) in &self.0 {
            counts[usize::from(Self::bucket_ms(*bucket) <= ms)] += f64::from(*count);
        }
        counts
    }

    /// Returns the 95th percentile, which needs 20 times.
    pub(crate) fn p95_ms(&self) -> Option<f64> {
        let mut times = self.0.iter().map(|(bucket, _)| Self::bucket_ms(*bucket));
        times.find(|ms| {
            let [slower, others] = self.split_at(*ms);
            slower + others >= 20.0 * slower.max(1.0)
        })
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
