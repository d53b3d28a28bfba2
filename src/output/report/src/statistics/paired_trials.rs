//! Paired trials: the same topology and repetition under different strategies.

use std::collections::BTreeMap;

use super::{IntervalMethod, MeanEstimate, RatioOfMeans};

/// With at least this many topologies, each topology's mean is treated as one independent sample.
/// The confidence interval then generalizes to similar topologies, and extra repetitions cannot
/// narrow it unduly.
pub const MIN_TOPOLOGIES: usize = 3;

/// The values of one metric, one per topology and repetition.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct TrialValues {
    values: BTreeMap<(usize, u32), f64>,
    look: u32,
    /// The method of [`Self::interval`], if it is not Student's.
    method: Option<IntervalMethod>,
}

impl TrialValues {
    /// Collects values keyed by topology and repetition, ignoring non-finite ones.
    pub fn new(values: impl IntoIterator<Item = ((usize, u32), f64)>) -> Self {
        let finite = values.into_iter().filter(|(_, value)| value.is_finite());
        Self {
            values: finite.collect(),
            look: 0,
            method: None,
        }
    }

    /// Widens the confidence intervals for interim analysis number `look` of a sequential
    /// experiment, which adds trials until the result is clear.
    #[must_use]
    pub fn at_look(self, look: u32) -> Self {
        Self { look, ..self }
    }

    #[must_use]
    pub fn with_method(self, method: IntervalMethod) -> Self {
        Self {
            method: Some(method),
            ..self
        }
    }

    /// Returns the confidence interval of the mean, if there is one.
    pub fn interval(&self) -> Option<(f64, f64)> {
        match self.method {
            Some(method) => method.mean(self).map(|interval| interval.ends),
            None => self
                .estimate()
                .filter(|estimate| estimate.half.is_some())
                .map(|estimate| estimate.bounds()),
        }
    }

    /// Returns the confidence interval of the mean difference from `other`, if there is one.
    pub fn lead(&self, other: &Self) -> Option<(f64, f64)> {
        match self.method {
            Some(method) => method.difference(self, other).map(|interval| interval.ends),
            None => self.minus(other).interval(),
        }
    }

    /// Returns the minimum and maximum of the trials, if there are at least two.
    pub fn range(&self) -> Option<(f64, f64)> {
        let low = self.values.values().copied().reduce(f64::min)?;
        let high = self.values.values().copied().reduce(f64::max)?;
        (self.trials() > 1).then_some((low, high))
    }

    pub fn trials(&self) -> usize {
        self.values.len()
    }

    /// Returns the values, ordered by topology and repetition.
    pub fn values(&self) -> Vec<f64> {
        self.values.values().copied().collect()
    }

    #[must_use]
    pub fn on(&self, topology: usize) -> Self {
        let values = self.iter().filter(|((other, _), _)| *other == topology);
        Self {
            values: values.collect(),
            ..*self
        }
    }

    /// Returns the pairwise differences from `other` for the trials that both have.
    #[must_use]
    pub fn minus(&self, other: &Self) -> Self {
        self.with(other, |value, other| value - other)
    }

    fn with(&self, other: &Self, combine: fn(f64, f64) -> f64) -> Self {
        let both = self.iter();
        Self::new(both.filter_map(|(key, value)| Some((key, combine(value, other.get(key)?)))))
            .at_look(self.look.max(other.look))
    }

    pub fn get(&self, key: (usize, u32)) -> Option<f64> {
        self.values.get(&key).copied()
    }

    /// Iterates over the values with their topology and repetition.
    pub fn iter(&self) -> impl Iterator<Item = ((usize, u32), f64)> + '_ {
        self.values.iter().map(|(key, value)| (*key, *value))
    }

    /// Returns the values of the trials that `other` also has.
    #[must_use]
    pub fn paired_with(&self, other: &Self) -> Self {
        self.with(other, |value, _| value)
    }

    /// Moves all values to topology 0, so that two topologies can be paired by repetition.
    #[must_use]
    pub fn by_repetition(&self) -> Self {
        Self::new(
            self.iter()
                .map(|((_, repetition), value)| ((0, repetition), value)),
        )
        .at_look(self.look)
    }

    /// Returns this mean divided by the mean of `other`, using only the trials that both have.
    pub fn over(&self, other: &Self) -> Option<RatioOfMeans> {
        let dividends = self.paired_with(other).independent();
        let divisors = other.paired_with(self).independent();
        RatioOfMeans::at_look(
            &dividends.into_iter().zip(divisors).collect::<Vec<_>>(),
            self.look.max(other.look),
        )
    }

    /// Returns the independent samples: the per-topology means if there are at least three
    /// topologies, otherwise all values.
    pub(super) fn independent(&self) -> Vec<f64> {
        let mut topologies: BTreeMap<usize, Vec<f64>> = BTreeMap::new();
        for ((topology, _), value) in &self.values {
            topologies.entry(*topology).or_default().push(*value);
        }
        if topologies.len() < MIN_TOPOLOGIES {
            return self.values();
        }
        topologies
            .values()
            .map(|values| values.iter().sum::<f64>() / values.len() as f64)
            .collect()
    }

    /// Estimates the mean from the independent samples. Returns `None` if there are no values.
    pub fn estimate(&self) -> Option<MeanEstimate> {
        MeanEstimate::at_look(&self.independent(), self.look)
    }
}

/// Describes the samples that the confidence interval of [`TrialValues::estimate`] is based on,
/// such as `2 topologies × 4 repetitions`.
pub fn interval_words(topologies: usize, repetitions: u32) -> String {
    let repeated = plural(repetitions as usize, "repetition", "repetitions");
    match topologies {
        1 => repeated,
        _ if repetitions == 1 => plural(topologies, "topology", "topologies"),
        MIN_TOPOLOGIES.. => format!("{topologies} topologies, each averaged over {repeated}"),
        _ => format!("{topologies} topologies × {repeated}"),
    }
}

fn plural(count: usize, singular: &str, plural: &str) -> String {
    format!("{count} {}", if count == 1 { singular } else { plural })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cells(values: &[((usize, u32), f64)]) -> TrialValues {
        TrialValues::new(values.iter().copied())
    }

    #[test]
    fn differences_are_taken_between_matching_trials() {
        let first = cells(&[((0, 0), 5.0), ((0, 1), 7.0), ((1, 0), 9.0)]);
        let second = cells(&[((0, 0), 4.0), ((1, 0), 9.5), ((1, 1), 100.0)]);
        assert_eq!(first.minus(&second).values(), [1.0, -0.5]);
        assert_eq!(first.on(0).values(), [5.0, 7.0]);
    }

    #[test]
    fn averages_repetitions_per_topology() {
        let many = cells(&[
            ((0, 0), 1.0),
            ((0, 1), 3.0),
            ((1, 0), 4.0),
            ((2, 0), 6.0),
            ((2, 1), 6.0),
        ]);
        let estimate = many.estimate().expect("some");
        assert_eq!((estimate.n, estimate.mean), (3, 4.0), "means 2, 4 and 6");
        let few = many.on(0).estimate().expect("some");
        assert_eq!((few.n, few.mean), (2, 2.0));
        assert_eq!(
            interval_words(5, 5),
            "5 topologies, each averaged over 5 repetitions"
        );
        assert_eq!(interval_words(1, 3), "3 repetitions");
        assert_eq!(interval_words(2, 1), "2 topologies");
        assert_eq!(interval_words(2, 4), "2 topologies × 4 repetitions");
    }
}
