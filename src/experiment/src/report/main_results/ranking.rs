//! States the values of a run's main metric by strategy, the best first.

use super::{MainResults, Observation};
use crate::plural::counted;
use crate::run::MetricDescription;
use crate::trial_outcome::MetricDirection;

/// Maximum number of values in a ranking.
const MAX_VALUES: usize = 8;

/// A strategy's results under some conditions.
struct Entry<'a> {
    name: &'a str,
    observations: Vec<&'a Observation>,
}

impl MainResults<'_> {
    /// States the first metric's values by strategy. A few conditions get a ranking each, and many
    /// share one with the range of each strategy.
    pub(in crate::report) fn ranking(&self) -> Option<String> {
        let metric = self.metrics.first()?;
        let strategies = &self.results.written().strategies;
        if strategies.len() == 1 {
            return self.extremes();
        }

        let observations = self.observations(metric);
        observations
            .iter()
            .find_map(|observation| observation.mean)?;

        let what = &metric.what;
        let count = self.conditions.len();
        if count == 1 {
            return Some(format!("{what}: {}", self.rank(metric, &observations)));
        }
        if observations.len() > MAX_VALUES {
            return Some(format!(
                "{what} in {count} cases: {}",
                self.rank(metric, &observations)
            ));
        }
        let conditions = self.conditions.iter();
        let parts: Vec<String> = conditions
            .zip(observations.chunks(strategies.len()))
            .map(|(condition, own)| {
                format!(
                    "for {}: {}",
                    condition.labels.join(", "),
                    self.rank(metric, own)
                )
            })
            .collect();
        Some(format!("{what} {}", parts.join("; ")))
    }

    /// Ranks the strategies that have run. `observations` has all strategies for each condition.
    fn rank(&self, metric: &MetricDescription, observations: &[Observation]) -> String {
        let strategies = &self.results.written().strategies;
        let records = &self.results.records;
        let mut entries = Vec::new();
        for (index, strategy) in strategies.iter().enumerate() {
            if records.iter().any(|record| record.strategy == index) {
                let own = observations[index..].iter().step_by(strategies.len());
                entries.push(Entry {
                    name: &strategy.name,
                    observations: own.collect(),
                });
            }
        }
        list_best(metric, entries)
    }
}

/// Lists the best entries. Those with invalid or missing values come last, as their means flatter.
fn list_best(metric: &MetricDescription, mut entries: Vec<Entry>) -> String {
    entries.sort_by(|a, b| {
        let by_sum = match metric.better {
            MetricDirection::Less => a.sum().total_cmp(&b.sum()),
            MetricDirection::More => b.sum().total_cmp(&a.sum()),
        };
        a.gaps().cmp(&b.gaps()).then(by_sum)
    });

    let shown = entries.iter().take(MAX_VALUES);
    let mut parts: Vec<String> = shown.map(|entry| entry.text(metric)).collect();
    if entries.len() > MAX_VALUES {
        parts.push(format!("and {} more", entries.len() - MAX_VALUES));
    }
    parts.join(", ")
}

impl Entry<'_> {
    fn means(&self) -> impl Iterator<Item = f64> {
        self.observations
            .iter()
            .filter_map(|observation| observation.mean)
    }

    fn sum(&self) -> f64 {
        self.means().sum()
    }

    /// Returns the number of conditions without a valid mean of all trials.
    fn gaps(&self) -> usize {
        let observations = self.observations.iter();
        observations
            .filter(|observation| !observation.is_whole || observation.mean.is_none())
            .count()
    }

    /// Formats the name with its value or range, and with the reason to distrust it.
    fn text(&self, metric: &MetricDescription) -> String {
        let low = self.means().reduce(f64::min).map(|mean| metric.value(mean));
        let high = self.means().reduce(f64::max).map(|mean| metric.value(mean));
        let values = low.zip(high).map(|(low, high)| {
            if low == high {
                low
            } else {
                format!("{low} to {high}")
            }
        });
        let caveat = match (&self.observations[..], self.gaps()) {
            ([only], _) => only.caveat.clone(),
            (_, 0) => None,
            (_, gaps) => Some(format!("invalid or missing in {}", counted(gaps, "case"))),
        };

        let name = self.name;
        match (values, caveat) {
            (Some(values), None) => format!("{name} {values}"),
            (Some(values), Some(caveat)) => format!("{name} {values} ({caveat})"),
            (None, Some(caveat)) => format!("{name} ({caveat})"),
            (None, None) => format!("{name} (no value)"),
        }
    }
}
