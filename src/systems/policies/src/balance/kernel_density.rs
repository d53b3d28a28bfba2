//! Kernel density estimate of the probability that a latency is within a bound.
//!
//! μ = 1/n · Σ Φ((τ − xᵢ)/h) for samples xᵢ, with the standard normal distribution Φ and the
//! bandwidth h = max(hₘᵢₙ, 0.9 · min(sd, IQR/1.34) · n^(−1/5)), Silverman's rule of thumb.
//! QEdgeProxy's paper names neither kernel nor bandwidth.

use longhaul_core::percentiles::interpolated;
use longhaul_core::units::Span;

/// Estimates the fraction of latencies that are at most `within`, or returns `None` if there are no
/// samples.
///
/// `ascending` holds the sorted samples in milliseconds. `min_bandwidth` is also the kernel
/// bandwidth used if all samples are equal.
pub(super) fn success(ascending: &[f64], within: Span, min_bandwidth: Span) -> Option<f64> {
    if ascending.is_empty() {
        return None;
    }
    let bound = within.as_millis_f64();
    let width = bandwidth(ascending, min_bandwidth.as_millis_f64());
    let below = ascending
        .iter()
        .map(|sample| share_below(bound - sample, width));
    Some(below.sum::<f64>() / ascending.len() as f64)
}

/// Returns the kernel bandwidth (smoothing width) in milliseconds, by Silverman's rule.
fn bandwidth(ascending: &[f64], min_bandwidth: f64) -> f64 {
    let n = ascending.len() as f64;
    let mean = ascending.iter().sum::<f64>() / n;
    let squares: f64 = ascending.iter().map(|sample| (sample - mean).powi(2)).sum();
    let deviation = if ascending.len() < 2 {
        0.0
    } else {
        (squares / (n - 1.0)).sqrt()
    };
    let [lower, upper] =
        [0.25, 0.75].map(|share| interpolated(ascending, share).unwrap_or_default());
    let quartiles = (upper - lower) / 1.34;
    // If only one of the two measures of spread is 0, half of the samples are equal, but not all.
    // Use the other measure in that case.
    let spread = match (deviation > 0.0, quartiles > 0.0) {
        (true, true) => deviation.min(quartiles),
        (true, false) => deviation,
        (false, _) => quartiles,
    };
    // Skip the expensive `pow` in the common case of no spread.
    if spread > 0.0 {
        (0.9 * spread * libm::pow(n, -0.2)).max(min_bandwidth)
    } else {
        min_bandwidth
    }
}

/// Returns Φ(distance/width), or a step function for zero width. Uses libm for identical results on
/// every machine.
fn share_below(distance: f64, width: f64) -> f64 {
    if width > 0.0 {
        0.5 * libm::erfc(-distance / (width * std::f64::consts::SQRT_2))
    } else {
        f64::from(u8::from(distance >= 0.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn mu(samples: &[f64]) -> Option<f64> {
        success(samples, Span::from_millis(80), Span::from_millis(1))
    }

    #[test]
    fn estimates_match_known_examples() {
        let ten = [60.0, 65.0, 70.0, 75.0, 78.0, 79.0, 81.0, 85.0, 90.0, 120.0];
        let five = [70.0, 72.0, 74.0, 76.0, 78.0];
        for (samples, expected) in [
            (&ten[..], 0.56415),
            (&five, 0.96536),
            (&[80.0], 0.5),
            (&[50.0], 1.0),
            (&[40.0; 10], 1.0),
        ] {
            let found = mu(samples).expect("samples");
            assert!((found - expected).abs() < 5e-6, "{samples:?}: {found}");
        }
        assert!((bandwidth(&ten, 1.0) - 5.40316).abs() < 5e-6);
        assert!((bandwidth(&five, 1.0) - 1.94717).abs() < 5e-6);
        assert_eq!(mu(&[]), None);
    }

    fn unsmoothed_success(samples: &[f64]) -> Option<f64> {
        success(samples, Span::from_millis(80), Span::ZERO)
    }

    #[test]
    fn equal_samples_use_minimum_bandwidth() {
        for samples in [&[7.0][..], &[7.0; 5]] {
            assert!((bandwidth(samples, 1.5) - 1.5).abs() < 1e-12);
        }
        // Three quarters are equal, so only the standard deviation counts.
        assert!(bandwidth(&[7.0, 7.0, 7.0, 7.0, 7.0, 7.0, 7.0, 90.0], 1.0) > 10.0);
        assert_eq!(
            [unsmoothed_success(&[80.0]), unsmoothed_success(&[80.5])],
            [Some(1.0), Some(0.0)]
        );
    }

    fn density(samples: &[f64], width: f64, x: f64) -> f64 {
        samples
            .iter()
            .map(|sample| (-((x - sample) / width).powi(2) / 2.0).exp())
            .sum::<f64>()
            / (samples.len() as f64 * width * std::f64::consts::TAU.sqrt())
    }

    /// Compares with a numerical integration of the density.
    #[test]
    fn estimate_is_integral_of_density() {
        let samples = [30.0, 31.0, 55.0, 79.0, 83.0, 101.0];
        let width = bandwidth(&samples, 1.0);
        let area: f64 = (-200_000..80_000)
            .map(|step| density(&samples, width, (f64::from(step) + 0.5) / 1000.0) / 1000.0)
            .sum();
        assert!((mu(&samples).expect("samples") - area).abs() < 1e-6);
    }

    proptest! {
        #[test]
        fn estimate_grows_with_bound(
            mut samples in prop::collection::vec(0.0f64..1e6, 1..50),
            bound in 0u64..1_000_000,
            min_bandwidth in 0u64..10,
        ) {
            samples.sort_by(f64::total_cmp);
            let at = |ms| success(&samples, Span::from_millis(ms), Span::from_millis(min_bandwidth)).expect("samples");
            prop_assert!((0.0..=1.0).contains(&at(bound)), "{}", at(bound));
            prop_assert!(at(bound) <= at(bound + 1));
        }
    }
}
