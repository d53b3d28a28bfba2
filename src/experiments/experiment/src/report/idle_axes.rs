//! Finds the axes of a sweep that changed no result. Identical trials would look like robustness.

use std::collections::BTreeMap;

use super::results::RunResults;
use crate::kind_traits::TrialRecord;

impl RunResults<'_> {
    /// Returns a note for each axis whose values all gave the same metrics in every trial.
    pub(super) fn idle_axes(&self) -> Vec<String> {
        let points = &self.description.points;
        let Some(first) = points
            .get(1)
            .filter(|_| !self.description.metrics.is_empty())
        else {
            return Vec::new();
        };
        let labels = first.varied.iter().map(|(label, _)| label).enumerate();
        labels
            .filter(|(axis, _)| self.is_idle(*axis))
            .map(|(_, label)| {
                format!("the sweep of {label} had no effect: all its values gave identical trials")
            })
            .collect()
    }

    fn is_idle(&self, axis: usize) -> bool {
        let mut firsts: BTreeMap<_, (&TrialRecord, _)> = BTreeMap::new();
        let mut has_compared = false;
        for record in self.records.iter().filter(|record| record.point > 0) {
            let Some(point) = self.description.points.get(record.point) else {
                continue;
            };
            let mut others: Vec<_> = point.varied.iter().collect();
            let value = others.remove(axis);
            let key = (others, record.place(), record.strategy);
            let (first, first_value) = *firsts.entry(key).or_insert((record, value));
            if first.metrics != record.metrics {
                return false;
            }
            has_compared |= first_value != value;
        }
        has_compared
    }
}
