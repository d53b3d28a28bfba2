//! Detects bimodal results, such as a mix of healthy and collapsed trials, whose mean is not
//! representative of any trial.

use longhaul_report::statistics::TrialValues;

/// Minimum gap between two distinct groups of trials, as a multiple of the larger of their ranges.
const MIN_GAP_RATIO: f64 = 8.0;

/// Maximum ratio of the lower group's mean to the upper group's mean for results to count as
/// bimodal.
const MAX_MEAN_RATIO: f64 = 0.7;

/// One mode of a bimodal result: the mean of a group of trials, and their number.
pub(super) type DistributionMode = (f64, usize);

/// Returns the two modes of a bimodal result, the more frequent first.
///
/// Returns `None` if the trials are similar, differ only by topology, or are fewer than four (three
/// if the metric is a fraction or an index).
pub(super) fn modes(trial_values: &TrialValues, is_share: bool) -> Option<[DistributionMode; 2]> {
    let mut values: Vec<((usize, u32), f64)> = trial_values.iter().collect();
    let min_trials = if is_share { 3 } else { 4 };
    if values.len() < min_trials || values.iter().any(|(_, value)| *value < 0.0) {
        return None;
    }
    values.sort_by(|(_, a), (_, b)| a.total_cmp(b));
    let gap = |index: &usize| values[*index].1 - values[*index - 1].1;
    let index = (1..values.len()).max_by(|a, b| gap(a).total_cmp(&gap(b)))?;
    let (low, high) = values.split_at(index);
    let is_apart = gap(&index) >= MIN_GAP_RATIO * spread(low).max(spread(high));
    let on_one_topology = low
        .iter()
        .any(|((here, _), _)| high.iter().any(|((there, _), _)| here == there));
    if !is_apart || !on_one_topology || mean(low) >= MAX_MEAN_RATIO * mean(high) {
        return None;
    }
    let mut groups = [(mean(low), low.len()), (mean(high), high.len())];
    groups.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    Some(groups)
}

/// Returns the range of a sorted, non-empty group.
fn spread(group: &[((usize, u32), f64)]) -> f64 {
    group[group.len() - 1].1 - group[0].1
}

fn mean(group: &[((usize, u32), f64)]) -> f64 {
    group.iter().map(|(_, value)| value).sum::<f64>() / group.len() as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn collapsed_trial_forms_second_mode() {
        let groups = modes(&cells_on(0, &[0.98, 0.1, 0.99, 0.98]), false).expect("two");
        assert_eq!((groups[0].1, groups[1].1), (3, 1));
        assert!((groups[1].0 - 0.1).abs() < 1e-12);
        for (case, values) in [
            ("alike", &[0.98, 0.99, 0.97][..]),
            ("spread", &[0.1, 0.4, 0.7, 0.9]),
            ("zeros", &[0.0; 4]),
            ("few", &[0.1, 0.9]),
            ("little apart", &[100.0, 100.1, 90.0]),
        ] {
            assert_eq!(modes(&cells_on(0, values), true), None, "{case}");
        }
        let three = cells_on(0, &[100.0, 101.0, 50.0]);
        assert!(modes(&three, true).is_some() && modes(&three, false).is_none());
        let values = [((0, 0), 0.9), ((0, 1), 0.91), ((1, 0), 0.1), ((1, 1), 0.11)];
        assert_eq!(
            modes(&TrialValues::new(values), true),
            None,
            "topologies differ"
        );
    }

    fn cells_on(topology: usize, values: &[f64]) -> TrialValues {
        let values = values.iter().zip(0..);
        TrialValues::new(values.map(|(value, repetition)| ((topology, repetition), *value)))
    }
}
