//! Nearest-rank and interpolated percentiles. All functions take values in ascending order.

/// Returns the nearest-rank percentile: the smallest value that at least `percent` % of the values
/// do not exceed. 0 gives the minimum. Returns `None` for an empty slice.
pub fn nearest_rank<T: Copy>(ascending: &[T], percent: u32) -> Option<T> {
    let rank = (ascending.len() as u128 * u128::from(percent))
        .div_ceil(100)
        .max(1);
    ascending.get(usize::try_from(rank).ok()? - 1).copied()
}

/// Like [`nearest_rank`], but takes a fraction from 0 to 1.
pub fn nearest_rank_of_share(ascending: &[f64], share: f64) -> Option<f64> {
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // a share of a length
    let rank = ((ascending.len() as f64 * share).ceil() as usize).clamp(1, ascending.len().max(1));
    ascending.get(rank - 1).copied()
}

/// Returns a linearly interpolated quantile (Hyndman and Fan's type 7, the default in R and
/// `NumPy`), or `None` for an empty slice.
pub fn interpolated(ascending: &[f64], share: f64) -> Option<f64> {
    let last = ascending.len().checked_sub(1)?;
    let position = share.clamp(0.0, 1.0) * last as f64;
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    // The position is between 0 and the last index.
    let below = (position.floor() as usize).min(last);
    let above = (below + 1).min(last);
    Some(ascending[below] + (position - below as f64) * (ascending[above] - ascending[below]))
}

/// Returns the median in nanoseconds, or 0 for an empty slice. For an even count, this is the
/// midpoint of the two middle samples.
pub fn median_ns<T>(ascending: &[T], ns: impl Fn(&T) -> u64) -> u64 {
    let upper = ascending.get(ascending.len() / 2).map_or(0, &ns);
    match ascending.get(ascending.len().saturating_sub(1) / 2) {
        Some(lower) => u64::midpoint(ns(lower), upper),
        None => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn nearest_rank_picks_existing_values() {
        let values: Vec<u32> = (1..=10).collect();
        for (percent, expected) in [
            (0, 1),
            (10, 1),
            (11, 2),
            (50, 5),
            (90, 9),
            (91, 10),
            (99, 10),
            (100, 10),
        ] {
            assert_eq!(nearest_rank(&values, percent), Some(expected), "p{percent}");
        }
        assert_eq!(
            (nearest_rank::<u32>(&[], 50), nearest_rank(&[7], 1)),
            (None, Some(7))
        );
        let values = [1.0, 2.0, 3.0];
        let found = [0.0, 0.5, 0.999, 1.0].map(|share| nearest_rank_of_share(&values, share));
        assert_eq!(found, [1.0, 2.0, 3.0, 3.0].map(Some));
        assert_eq!(nearest_rank_of_share(&[], 0.5), None);
    }

    /// In R, `quantile(c(1, 2, 4, 8, 16, 32))` returns 1, 2.5, 6, 14, 32.
    #[test]
    fn interpolated_quartiles_match_r() {
        let values = [1.0, 2.0, 4.0, 8.0, 16.0, 32.0];
        let quartiles = [0.0, 0.25, 0.5, 0.75, 1.0].map(|share| interpolated(&values, share));
        assert_eq!(quartiles, [1.0, 2.5, 6.0, 14.0, 32.0].map(Some));
        assert_eq!(interpolated(&[], 0.5), None);
    }

    proptest! {
        #[test]
        fn nearest_rank_matches_its_definition(
            mut values in prop::collection::vec(0u32..50, 1..60), percent in 1u32..=100
        ) {
            values.sort_unstable();
            let covers = |value: &&u32| values.iter().filter(|other| other <= value).count() * 100 >= values.len() * percent as usize;
            prop_assert_eq!(nearest_rank(&values, percent), values.iter().find(covers).copied());
        }

        #[test]
        fn interpolated_quantiles_are_monotonic(
            mut values in prop::collection::vec(-1e6f64..1e6, 1..40), a in 0.0f64..=1.0, b in 0.0f64..=1.0
        ) {
            values.sort_by(f64::total_cmp);
            let low = interpolated(&values, a.min(b));
            let high = interpolated(&values, a.max(b));
            prop_assert!(low <= high && low >= Some(values[0]) && high <= values.last().copied());
        }
    }
}
