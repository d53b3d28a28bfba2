//! Converts the results of a plug-in to scores from 0 to 100.

/// Scales values from 0..=1 to scores, optionally rounded to integers.
pub(super) fn marks(values: &[f64], rounded: bool) -> Vec<f64> {
    values
        .iter()
        .map(|value| {
            let score = (100.0 * value).clamp(0.0, 100.0);
            if rounded { score.round() } else { score }
        })
        .collect()
}

/// Returns scores in which the `chosen` node wins regardless of the other values.
///
/// The chosen node gets its own score. Every other node gets 99% of its own score or of the
/// winner's, whichever is lower. With rounding, the others stay at least 1 below the winner.
pub(super) fn favoured(chosen: usize, values: &[f64], rounded: bool) -> Vec<f64> {
    let own = marks(&values[chosen..=chosen], rounded)[0].max(if rounded { 1.0 } else { 1e-9 });
    values
        .iter()
        .enumerate()
        .map(|(index, value)| {
            let score = 99.0 * value.min(own / 100.0).max(0.0);
            if index == chosen {
                own
            } else if rounded {
                score.round().min(own - 1.0)
            } else {
                score
            }
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn chosen_node_scores_strictly_highest(
            values in prop::collection::vec(0.0f64..=1.0, 1..20), chosen in 0usize..20, rounded: bool,
        ) {
            let chosen = chosen % values.len();
            let scores = favoured(chosen, &values, rounded);
            for (index, score) in scores.iter().enumerate() {
                prop_assert!((0.0..=100.0).contains(score), "{scores:?}");
                prop_assert!(index == chosen || *score < scores[chosen], "{scores:?} with {chosen}");
            }
        }
    }

    #[test]
    fn scores_round_to_nearest() {
        for (scores, expected) in [
            (marks(&[0.393_650_8, 1.2, -1.0], true), [39.0, 100.0, 0.0]),
            (favoured(0, &[0.40, 0.90, 0.2], true), [40.0, 39.0, 20.0]),
            (favoured(0, &[0.40, 0.90, 0.2], false), [40.0, 39.6, 19.8]),
        ] {
            for (score, expected) in scores.iter().zip(expected) {
                assert!((score - expected).abs() < 1e-9, "{scores:?}");
            }
        }
    }
}
