//! [`RatioOfMeans`]: the ratio of two means of paired values, with its 95 % interval by Fieller's
//! theorem.
//!
//! This differs from the mean of per-pair ratios, which small divisors dominate and a zero divisor
//! leaves undefined.

use super::MeanEstimate;
use super::student_t::factor;
use crate::number_format::number;

/// The ratio of the means of two non-negative quantities.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct RatioOfMeans {
    /// Number of pairs.
    pub n: usize,
    /// The ratio; infinite if the divisor's mean is 0, and NaN if both means are.
    pub value: f64,
    /// Ends of the interval; `None` for a single pair. The upper end is infinite if the divisor's
    /// mean may be 0.
    pub interval: Option<(f64, f64)>,
}

impl RatioOfMeans {
    /// Estimates the ratio from independent `(dividend, divisor)` pairs. Returns `None` if there
    /// are no pairs.
    pub(super) fn at_look(pairs: &[(f64, f64)], look: u32) -> Option<Self> {
        Self::with_factor(pairs, factor(pairs.len().saturating_sub(1), look))
    }

    /// Estimates the ratio with the critical value `factor`.
    pub(super) fn with_factor(pairs: &[(f64, f64)], factor: f64) -> Option<Self> {
        let (dividends, divisors): (Vec<f64>, Vec<f64>) = pairs.iter().copied().unzip();
        let dividend = MeanEstimate::from_samples(&dividends)?;
        let divisor = MeanEstimate::from_samples(&divisors)?;
        let value = dividend.mean / divisor.mean;
        let interval = dividend.half.map(|_| {
            if value.is_finite() {
                fieller(pairs, value, divisor, factor)
            } else if dividend.mean > factor * dividend.sd / (pairs.len() as f64).sqrt() {
                (f64::INFINITY, f64::INFINITY)
            } else {
                (0.0, f64::INFINITY)
            }
        });
        Some(Self {
            n: pairs.len(),
            value,
            interval,
        })
    }

    /// Returns `2.02 ± 0.07 times`, or `3.39 [2.61–4.25] times` if the interval is not symmetric.
    pub fn text(&self) -> String {
        if self.value.is_nan() {
            return "no ratio: both means are 0".to_owned();
        }
        let value = format_ratio(self.value);
        let Some((low, high)) = self.interval.filter(|(low, _)| low.is_finite()) else {
            return format!("{value} times");
        };
        let half = format_ratio(high - self.value);
        if high.is_finite() && half == format_ratio(self.value - low) {
            format!("{value} ± {half} times")
        } else {
            format!(
                "{value} [{}–{}] times",
                format_ratio(low),
                format_ratio(high)
            )
        }
    }
}

fn format_ratio(value: f64) -> String {
    if value.is_finite() {
        number(value, 2, false)
    } else {
        "∞".to_owned()
    }
}

/// Returns Fieller's confidence interval around `value`: the ratios r for which a t-test does not
/// reject a zero mean of dividend − r × divisor.
fn fieller(pairs: &[(f64, f64)], value: f64, divisor: MeanEstimate, factor: f64) -> (f64, f64) {
    let n = pairs.len() as f64;
    let scale = factor.powi(2) / (n * (n - 1.0));
    // With r = value + d the test is a d² + 2 b d − c ≤ 0. Residuals keep the sums exact where the
    // pairs are proportional.
    let mut a = divisor.mean.powi(2);
    let mut b = 0.0;
    let mut c = 0.0;
    for (x, y) in pairs {
        let residual = x - value * y;
        let deviation = y - divisor.mean;
        a -= scale * deviation.powi(2);
        b += scale * residual * deviation;
        c += scale * residual.powi(2);
    }
    let root = (b * b + a * c).sqrt();
    let floor = value.min(0.0);
    if a > 0.0 {
        let low = value - (b + root) / a;
        return (low.max(floor), value + (root - b) / a);
    }
    // The divisor's mean may be 0: at most one side is bounded.
    if root.is_nan() || b == 0.0 {
        (floor, f64::INFINITY)
    } else if b > 0.0 {
        (floor, value + c / (b + root))
    } else {
        ((value + c / (b - root)).max(floor), f64::INFINITY)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn ratio(dividends: &[f64], divisors: &[f64]) -> RatioOfMeans {
        let pairs: Vec<_> = dividends.iter().copied().zip(divisors.to_vec()).collect();
        RatioOfMeans::at_look(&pairs, 0).expect("pairs")
    }

    /// For Student's sleep data, paired t-tests of first − r × second accept every r from −0.485 to
    /// 0.657.
    #[test]
    fn fieller_interval_matches_t_tests_on_published_data() {
        let first = [0.7, -1.6, -0.2, -1.2, -0.1, 3.4, 3.7, 0.8, 0.0, 2.0];
        let second = [1.9, 0.8, 1.1, 0.1, -0.1, 4.4, 5.5, 1.6, 4.6, 3.4];
        assert_eq!(ratio(&first, &second).text(), "0.32 [0.00–0.66] times");
    }

    #[test]
    fn handles_small_and_zero_divisors() {
        let mostly_small = [2.0, 2.0, 2.0, 2.0, 2.0, 2.0, 2.0, 2.0, 100.0, 100.0];
        for (dividends, divisors, text) in [
            (&[10.0; 10][..], &mostly_small[..], "0.46 [0.20–∞] times"),
            (
                &[50.0, 50.0, 1.0, 1.0],
                &[0.0, 0.0, 2.0, 2.0],
                "25.50 [0.00–∞] times",
            ),
            (&[5.0, 6.0, 5.0], &[0.0; 3], "∞ times"),
            (&[0.0, 9.0, 0.0], &[0.0; 3], "∞ [0.00–∞] times"),
            (&[0.0; 3], &[0.0; 3], "no ratio: both means are 0"),
            (&[3.0, 3.0], &[2.0, 2.0], "1.50 ± 0.00 times"),
            (&[3.0], &[2.0], "1.50 times"),
        ] {
            assert_eq!(ratio(dividends, divisors).text(), text);
        }
    }

    proptest! {
        #[test]
        fn bounds_match_paired_t_test(
            pairs in prop::collection::vec((1f64..100.0, 1f64..100.0), 2..12),
        ) {
            let ratio = RatioOfMeans::at_look(&pairs, 0).expect("pairs");
            let (low, high) = ratio.interval.expect("two");
            prop_assert!(low <= ratio.value && ratio.value <= high);
            for end in [low, high].into_iter().filter(|end| *end > 0.0 && end.is_finite()) {
                let differences: Vec<f64> = pairs.iter().map(|(x, y)| x - end * y).collect();
                let estimate = MeanEstimate::from_samples(&differences).expect("some");
                let half = estimate.half.expect("two");
                prop_assert!((estimate.mean.abs() - half).abs() <= 1e-6 * (1.0 + half), "{end}: {estimate:?}");
            }
        }
    }
}
