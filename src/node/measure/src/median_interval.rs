//! The exact confidence interval of a median. Performs no I/O.

pub use longhaul_core::percentiles::nearest_rank as percentile;

/// Probability in each tail of a 95 % interval.
const TAIL: f64 = 0.025;

/// Returns the distribution-free 95 % confidence interval of the median of independent, sorted
/// samples.
///
/// Its ends are two of the samples, chosen by the binomial distribution. Returns `None` for fewer
/// than 6 samples, where even the full range covers less.
pub fn median_interval<T: Copy>(ascending: &[T]) -> Option<(T, T)> {
    dependent_median_interval(ascending, 1.0)
}

/// Like [`median_interval`], if `inflation` samples are worth one independent sample.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // At most the number of samples.
pub(crate) fn dependent_median_interval<T: Copy>(
    ascending: &[T],
    inflation: f64,
) -> Option<(T, T)> {
    let n = ascending.len();
    let independent = (n as f64 / inflation) as usize;
    let low = lower_rank(independent)?.checked_sub(1)? * n / independent;
    Some((ascending[low], ascending[n - 1 - low]))
}

/// Returns the largest 1-based rank `k` for which fewer than `k` of `n` samples fall below the
/// median with probability at most [`TAIL`].
fn lower_rank(n: usize) -> Option<usize> {
    // Use logarithms, as 0.5^n underflows to zero beyond 1,074 samples.
    let mut ln_probability = n as f64 * 0.5f64.ln();
    let mut cumulated = 0.0;
    let mut rank = None;
    for below in 0..n {
        cumulated += ln_probability.exp();
        if cumulated > TAIL {
            break;
        }
        rank = Some(below + 1);
        ln_probability += ((n - below) as f64).ln() - ((below + 1) as f64).ln();
    }
    rank
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    #[test]
    fn ranks_match_sign_test_table() {
        // Ranks of the 95 % interval of the median as printed in tables of the sign test.
        for (n, low) in [
            (6, 1),
            (8, 1),
            (9, 2),
            (10, 2),
            (12, 3),
            (15, 4),
            (20, 6),
            (25, 8),
            (30, 10),
            (100, 40),
        ] {
            assert_eq!(lower_rank(n), Some(low), "n = {n}");
        }
        for n in 0..6 {
            assert_eq!(lower_rank(n), None, "n = {n}");
        }
        assert_eq!(lower_rank(100_000), Some(49_690));
    }

    #[test]
    fn interval_has_nominal_coverage() {
        let mut rng = ChaCha8Rng::seed_from_u64(7);
        for n in [6, 10, 25] {
            let rounds = 4_000;
            let covered = (0..rounds)
                .filter(|_| {
                    // Squares of uniform numbers: a skewed distribution whose median is 0.25.
                    let mut values: Vec<f64> =
                        (0..n).map(|_| rng.random::<f64>().powi(2)).collect();
                    values.sort_by(f64::total_cmp);
                    let (low, high) = median_interval(&values).unwrap();
                    (low..=high).contains(&0.25)
                })
                .count();
            let share = covered as f64 / f64::from(rounds);
            assert!((0.94..=0.99).contains(&share), "n = {n}: {share}");
        }
    }

    proptest! {
        #[test]
        fn interval_contains_sample_median(mut values in prop::collection::vec(any::<u32>(), 6..200)) {
            values.sort_unstable();
            let (low, high) = median_interval(&values).unwrap();
            let median = percentile(&values, 50).unwrap();
            prop_assert!(low <= median && median <= high);
        }
    }
}
