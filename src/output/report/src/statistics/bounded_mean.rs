//! A confidence bound for the mean of any distribution between 0 and 1, by betting (Waudby-Smith
//! and Ramdas, 2024).
//!
//! A gambler stakes a fixed share of their capital on each value `x`, and gets the stake back
//! multiplied by `x / m`. If the mean is at most `m`, the capital does not grow in expectation. By
//! Markov's inequality it then reaches `1 / risk` with a probability of at most `risk`.

/// Stakes, each with its share of the initial capital. High stakes win if the values hardly vary.
const STAKES: [(f64, f64); 6] = [
    (1.0, 0.5),
    (0.8, 0.1),
    (0.5, 0.1),
    (0.25, 0.1),
    (0.1, 0.1),
    (0.02, 0.1),
];

/// Returns a bound that exceeds the mean with a probability of at most `risk`. Each value counts
/// `weight` times.
pub(super) fn lower_bound(values: &[f64], weight: f64, risk: f64) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let counted: Vec<(f64, f64)> = sorted
        .chunk_by(|a, b| a.total_cmp(b).is_eq())
        .map(|equal| (equal[0], equal.len() as f64 * weight))
        .collect();
    let mut low = 0.0;
    let mut high = 1.0;
    for _ in 0..20 {
        let mean = f64::midpoint(low, high);
        if capital(&counted, mean) * risk >= 1.0 {
            low = mean;
        } else {
            high = mean;
        }
    }
    low
}

fn capital(counted: &[(f64, f64)], mean: f64) -> f64 {
    let mut capital = 0.0;
    for (stake, share) in STAKES {
        let mut growth = 0.0;
        for (value, count) in counted {
            growth += count * (1.0 - stake + stake * value / mean).ln();
        }
        capital += share * growth.exp();
    }
    capital
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sums the binomial probabilities of all samples whose bound is wrong.
    #[test]
    fn risk_holds_for_every_coin() {
        for n in [2, 5, 20, 60] {
            let bounds: Vec<f64> = (0..=n)
                .map(|heads| {
                    let values: Vec<f64> = (0..n).map(|toss| f64::from(toss < heads)).collect();
                    lower_bound(&values, 1.0, 0.025)
                })
                .collect();
            for mean in (1..200).map(|step| f64::from(step) / 200.0) {
                let mut probability = (1.0 - mean).powi(n);
                let mut risk = 0.0;
                for (heads, bound) in (0..).zip(&bounds) {
                    risk += probability * f64::from(*bound > mean);
                    probability *=
                        f64::from(n - heads) / f64::from(heads + 1) * mean / (1.0 - mean);
                }
                assert!(risk <= 0.025, "{n} {mean}: {risk}");
            }
        }
    }

    #[test]
    fn bound_without_failures_is_near_that_of_clopper_and_pearson() {
        let gap = 0.025_f64.powf(0.01) - lower_bound(&[1.0; 100], 1.0, 0.025);
        assert!((0.0..0.007).contains(&gap), "{gap}");
    }
}
