//! Summary statistics: means with confidence intervals, and quantiles for box plots.

mod bounded_mean;
mod estimate_format;
mod interval_method;
mod paired_trials;
mod ratio_of_means;
mod student_t;

pub use estimate_format::EstimateFormat;
pub use interval_method::{ConfidenceInterval, DistributionAssumption, IntervalMethod};
pub use longhaul_core::percentiles::interpolated as quantile;
pub use paired_trials::{MIN_TOPOLOGIES, TrialValues, interval_words};
pub use ratio_of_means::RatioOfMeans;
pub use student_t::{cumulative, quantile_975};

/// A sample mean with its confidence interval.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct MeanEstimate {
    pub n: usize,
    /// The sample mean.
    pub mean: f64,
    /// The sample standard deviation (divisor n − 1); 0 for a single value.
    pub sd: f64,
    /// The half-width of the mean's 95 % confidence interval by Student's t; `None` for a single
    /// value.
    pub half: Option<f64>,
}

impl MeanEstimate {
    /// Estimates the mean of independent samples, ignoring non-finite ones. Returns `None` if none
    /// remain.
    pub fn from_samples(values: &[f64]) -> Option<Self> {
        Self::at_look(values, 0)
    }

    fn at_look(values: &[f64], look: u32) -> Option<Self> {
        let values = finite(values);
        let n = values.len();
        if n == 0 {
            return None;
        }
        let mean = values.iter().sum::<f64>() / n as f64;
        let squares: f64 = values.iter().map(|value| (value - mean).powi(2)).sum();
        let sd = (squares / (n - 1).max(1) as f64).sqrt();
        let half = (n > 1).then(|| student_t::factor(n - 1, look) * sd / (n as f64).sqrt());
        Some(Self { n, mean, sd, half })
    }

    /// Returns the bounds of the confidence interval, or the mean twice if there is none.
    pub fn bounds(&self) -> (f64, f64) {
        let half = self.half.unwrap_or(0.0);
        (self.mean - half, self.mean + half)
    }
}

/// The minimum, quartiles and maximum of a sample, as drawn in a box plot.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct FiveNumberSummary {
    /// The minimum.
    pub low: f64,
    /// The first quartile.
    pub lower: f64,
    /// The median.
    pub median: f64,
    pub upper: f64,
    /// The maximum.
    pub high: f64,
}

impl FiveNumberSummary {
    /// Summarizes samples in any order, ignoring non-finite ones. Returns `None` if none remain.
    pub fn from_samples(values: &[f64]) -> Option<Self> {
        let mut values = finite(values);
        values.sort_by(f64::total_cmp);
        Some(Self {
            low: quantile(&values, 0.0)?,
            lower: quantile(&values, 0.25)?,
            median: quantile(&values, 0.5)?,
            upper: quantile(&values, 0.75)?,
            high: quantile(&values, 1.0)?,
        })
    }
}

fn finite(values: &[f64]) -> Vec<f64> {
    values
        .iter()
        .copied()
        .filter(|value| value.is_finite())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Uses the ten paired differences of Student's sleep data (1908, drug 2 minus drug 1): mean
    /// 1.58, standard deviation 1.23, confidence interval 0.7001 to 2.4599.
    #[test]
    fn confidence_interval_matches_published_example() {
        let gains = [1.2, 2.4, 1.3, 1.3, 0.0, 1.0, 1.8, 0.8, 4.6, 1.4];
        let estimate = MeanEstimate::from_samples(&gains).expect("ten values");
        assert!(
            (estimate.mean - 1.58).abs() < 1e-12 && (estimate.sd - 1.229_995).abs() < 1e-6,
            "{estimate:?}"
        );
        let (low, high) = estimate.bounds();
        assert!(
            (low - 0.700_114).abs() < 1e-5 && (high - 2.459_886).abs() < 1e-5,
            "{low} {high}"
        );
    }

    #[test]
    fn handles_single_and_empty_samples() {
        assert_eq!(
            MeanEstimate::from_samples(&[3.0]),
            Some(MeanEstimate {
                n: 1,
                mean: 3.0,
                sd: 0.0,
                half: None
            })
        );
        assert_eq!(
            MeanEstimate::from_samples(&[f64::NAN, 3.0]).map(|estimate| estimate.n),
            Some(1)
        );
        assert_eq!(
            (
                MeanEstimate::from_samples(&[]),
                FiveNumberSummary::from_samples(&[f64::INFINITY])
            ),
            (None, None)
        );
    }

    /// Reference values from R: `quantile(c(1, 2, 4, 8, 16, 32))` gives 1, 2.5, 6, 14, 32.
    #[test]
    fn quartiles_match_r_reference_values() {
        let summary =
            FiveNumberSummary::from_samples(&[32.0, 1.0, 4.0, 2.0, 16.0, 8.0]).expect("six values");
        assert_eq!(
            summary,
            FiveNumberSummary {
                low: 1.0,
                lower: 2.5,
                median: 6.0,
                upper: 14.0,
                high: 32.0
            }
        );
    }

    proptest! {
        #[test]
        fn shifting_values_shifts_interval(values in prop::collection::vec(-100f64..100.0, 2..30), by in -1e3f64..1e3) {
            let moved: Vec<f64> = values.iter().map(|value| value + by).collect();
            let original = MeanEstimate::from_samples(&values).expect("some");
            let shifted = MeanEstimate::from_samples(&moved).expect("some");
            prop_assert!((original.mean + by - shifted.mean).abs() < 1e-8);
            prop_assert!((original.half.expect("two") - shifted.half.expect("two")).abs() < 1e-8);
        }
    }
}
