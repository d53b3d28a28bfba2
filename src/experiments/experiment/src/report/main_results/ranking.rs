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
    /// The number of conditions in which it is the best, or 0 if no other strategy ever is.
    leads: usize,
    /// True if the main claim names the strategy.
    is_claimed: bool,
}

impl MainResults<'_> {
    /// States the first metric's values by strategy. A few conditions get a ranking each, and many
    /// share one with the range of each strategy.
    pub(in crate::report) fn ranking(&self) -> Option<String> {
        let metric = self.metrics.first()?;
        let strategies = &self.results.written().strategies;
        if let Some(extremes) = self.extremes().filter(|_| strategies.len() == 1) {
            return Some(extremes);
        }

        let observations = self.observations(metric);
        observations
            .iter()
            .find(|observation| observation.mean.is_some() || observation.caveat.is_some())?;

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
        let leaders: Vec<usize> = observations
            .chunks(strategies.len())
            .filter_map(|condition| leader(metric, condition))
            .collect();
        let has_one_leader = leaders.iter().all(|leader| *leader == leaders[0]);

        let mut claims = self.results.description.claims.iter();
        let claim = claims.find(|claim| claim.expectation.metric().is_some());

        let mut entries = Vec::new();
        for (index, strategy) in strategies.iter().enumerate() {
            if records.iter().any(|record| record.strategy == index) {
                let own = observations[index..].iter().step_by(strategies.len());
                entries.push(Entry {
                    name: &strategy.name,
                    observations: own.collect(),
                    leads: leaders
                        .iter()
                        .filter(|leader| !has_one_leader && **leader == index)
                        .count(),
                    is_claimed: claim
                        .is_some_and(|claim| claim.expectation.names_strategy(&strategy.name)),
                });
            }
        }
        list_best(metric, entries)
    }
}

/// Returns the index of the only observation with the best valid mean.
fn leader(metric: &MetricDescription, observations: &[Observation]) -> Option<usize> {
    let means: Vec<(usize, f64)> = (0..)
        .zip(observations)
        .filter(|(_, observation)| observation.is_whole)
        .filter_map(|(index, observation)| Some((index, observation.mean?)))
        .collect();
    let (index, _) = means.iter().find(|(index, mean)| {
        let mut others = means.iter().filter(|(other, _)| other != index);
        others.all(|(_, other)| metric.prefers(*mean, *other))
    })?;
    Some(*index)
}

/// Lists the best entries, the worst, and those of the main claim. Entries with invalid or missing
/// values come last, and these values rank nothing, as they flatter.
fn list_best(metric: &MetricDescription, mut entries: Vec<Entry>) -> String {
    entries.sort_by(|a, b| {
        let by_sum = match metric.better {
            MetricDirection::Less => a.sum().total_cmp(&b.sum()),
            MetricDirection::More => b.sum().total_cmp(&a.sum()),
        };
        let by_values = b.means().count().cmp(&a.means().count());
        a.gaps().cmp(&b.gaps()).then(by_values).then(by_sum)
    });

    let middle = MAX_VALUES - 1..entries.len().saturating_sub(1);
    let marked: Vec<(&Entry, bool)> = (0..)
        .zip(&entries)
        .map(|(rank, entry)| (entry, middle.contains(&rank) && !entry.is_claimed))
        .collect();
    let parts: Vec<String> = marked
        .chunk_by(|(_, may_omit), (_, may_omit_next)| *may_omit && *may_omit_next)
        .map(|run| match run {
            [(entry, _)] => entry.text(metric),
            omitted => format!("{} more", omitted.len()),
        })
        .collect();
    parts.join(", ")
}

impl Entry<'_> {
    fn means(&self) -> impl Iterator<Item = f64> {
        self.observations
            .iter()
            .filter_map(|observation| observation.mean)
    }

    /// Returns the sum of the valid means.
    fn sum(&self) -> f64 {
        let valid = self.observations.iter().filter(|it| it.is_whole);
        valid.filter_map(|observation| observation.mean).sum()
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

        let leads = (self.leads > 0).then(|| format!("best in {}", counted(self.leads, "case")));
        let notes: Vec<String> = leads.into_iter().chain(caveat).collect();
        let caveat = (!notes.is_empty()).then(|| notes.join(", "));

        let name = self.name;
        match (values, caveat) {
            (Some(values), None) => format!("{name} {values}"),
            (Some(values), Some(caveat)) => format!("{name} {values} ({caveat})"),
            (None, Some(caveat)) => format!("{name} ({caveat})"),
            (None, None) => format!("{name} (no value)"),
        }
    }
}
