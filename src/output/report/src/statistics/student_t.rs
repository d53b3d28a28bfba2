//! Student's t distribution for integer degrees of freedom: the closed-form CDF (Abramowitz and
//! Stegun 26.7.3 and 26.7.4), and quantiles by bisection. `statrs` would add seven packages for
//! this one distribution.

use std::f64::consts::{FRAC_2_PI, FRAC_PI_2};

/// Cap on the degrees of freedom. Beyond it the series is long, and t equals the normal
/// distribution to five digits.
const MAX_DEGREES: usize = 100_000;

/// Returns the CDF at `t` for `degrees` degrees of freedom.
pub fn cumulative(t: f64, degrees: usize) -> f64 {
    let degrees = degrees.clamp(1, MAX_DEGREES);
    let angle = (t.abs() / (degrees as f64).sqrt()).atan();
    let (sine, cosine) = angle.sin_cos();
    // The share of the distribution within ±t.
    let within = if degrees % 2 == 1 {
        if degrees == 1 {
            FRAC_2_PI * angle
        } else {
            FRAC_2_PI * (angle + sine * series(cosine, 1, degrees - 2))
        }
    } else {
        sine * series(cosine, 0, degrees - 2)
    };
    if t < 0.0 {
        0.5 - within / 2.0
    } else {
        0.5 + within / 2.0
    }
}

/// Sums the cosine series over every second power from `first` to `last`: 1 + ½ cos² + (1·3)/(2·4)
/// cos⁴ + … for even powers, cos + ⅔ cos³ + … for odd ones.
fn series(cosine: f64, first: usize, last: usize) -> f64 {
    let mut term = if first == 1 { cosine } else { 1.0 };
    let mut sum = term;
    for degree in (first + 2..=last).step_by(2) {
        term *= cosine * cosine * (degree - 1) as f64 / degree as f64;
        sum += term;
        if term < 1e-18 {
            break;
        }
    }
    sum
}

/// Returns the 97.5th percentile, the critical value for a two-sided 95 % interval.
pub fn quantile_975(degrees: usize) -> f64 {
    // The quantile is largest for one degree of freedom, where it is tan(0.475 π) = 12.7.
    bisect(0.975, degrees, (0.475 * 2.0 * FRAC_PI_2).tan() + 1e-6)
}

/// Returns the two-sided critical value for interim analysis number `look` of a sequential
/// experiment.
///
/// Analysis `k` spends `1 / (k (k + 1))` of the 5 % error rate. These fractions sum to one, so the
/// intervals of all analyses hold jointly at 95 %, whenever sampling stops. A `look` of 0 means
/// that there is only one analysis.
pub(super) fn factor(degrees: usize, look: u32) -> f64 {
    if look == 0 {
        return quantile_975(degrees);
    }
    critical(degrees, tail_at(look))
}

/// Returns the risk that interim analysis `look` may take on each side.
pub(super) fn tail_at(look: u32) -> f64 {
    0.025 / (f64::from(look) * (f64::from(look) + 1.0)).max(1.0)
}

/// Returns the value that t exceeds with the probability `tail`, which is at most 2.5 %.
pub(super) fn critical(degrees: usize, tail: f64) -> f64 {
    // More degrees take longer, and would narrow an interval by less than 1 %.
    bisect(1.0 - tail, degrees.min(500), 1.0 / tail)
}

fn bisect(probability: f64, degrees: usize, mut high: f64) -> f64 {
    let mut low = 1.9;
    for _ in 0..60 {
        let middle = f64::midpoint(low, high);
        if cumulative(middle, degrees) < probability {
            low = middle;
        } else {
            high = middle;
        }
    }
    f64::midpoint(low, high)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_interim_analyses_have_wider_intervals() {
        // Tables give 2.634 for 98.75 % and 3.169 for 99.5 % at ten degrees of freedom.
        assert!((factor(10, 1) - 2.634).abs() < 1e-3);
        assert!(factor(10, 2) > 3.169 && factor(10, 3) > factor(10, 2));
    }

    /// Compares with the standard table of two-sided 95 % critical values, to three decimals.
    #[test]
    fn quantiles_match_textbook_table() {
        let table = [
            (1, 12.706),
            (2, 4.303),
            (3, 3.182),
            (4, 2.776),
            (5, 2.571),
            (6, 2.447),
            (7, 2.365),
            (8, 2.306),
            (9, 2.262),
            (10, 2.228),
            (15, 2.131),
            (20, 2.086),
            (24, 2.064),
            (29, 2.045),
            (30, 2.042),
            (60, 2.000),
            (120, 1.980),
            (1_000, 1.962),
        ];
        for (degrees, expected) in table {
            let found = quantile_975(degrees);
            assert!(
                (found - expected).abs() <= 0.000_5,
                "{degrees}: {found}, not {expected}"
            );
        }
        assert!((quantile_975(1_000_000) - 1.959_96).abs() < 1e-4);
    }

    #[test]
    fn cdf_is_symmetric_and_matches_cauchy() {
        for t in [-3.0f64, -0.5, 0.0, 1.0, 20.0] {
            assert!((cumulative(t, 1) - (0.5 + t.atan() / std::f64::consts::PI)).abs() < 1e-12);
            for degrees in 1..40 {
                assert!((cumulative(t, degrees) + cumulative(-t, degrees) - 1.0).abs() < 1e-12);
            }
        }
    }

    fn unscaled_density(v: f64, x: f64) -> f64 {
        (1.0 + x * x / v).powf(-(v + 1.0) / 2.0)
    }

    fn density_area(v: f64, high: f64) -> f64 {
        let steps = 20_000;
        let step = high / f64::from(steps);
        (0..steps)
            .map(|index| unscaled_density(v, (f64::from(index) + 0.5) * step) * step)
            .sum::<f64>()
    }

    fn tail_area(v: f64, x: f64) -> f64 {
        (x / v.sqrt()).powf(-v) / v * v.sqrt()
    }

    /// Integrates the density (Abramowitz and Stegun 26.7.1) numerically as an independent check.
    #[test]
    fn cdf_matches_integrated_density() {
        for degrees in [2usize, 3, 5, 8, 13, 29] {
            let v = degrees as f64;
            // The area to the right of 0 is one half. The tail beyond 40 is approximated.
            let half = density_area(v, 40.0) + tail_area(v, 40.0);
            for t in [0.3, 1.0, 2.5] {
                let expected = 0.5 + 0.5 * density_area(v, t) / half;
                assert!(
                    (cumulative(t, degrees) - expected).abs() < 2e-5,
                    "{degrees} {t}"
                );
            }
        }
    }
}
