//! Counts the planned trials that gave no value. The others are no fair sample then, because the
//! worst trials are the likeliest to fail.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Add;

use serde::Serialize;

use super::results::RunResults;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TrialCounts {
    pub planned: usize,
    pub failed: usize,
    /// Trials that succeeded only after they had failed.
    pub retried: usize,
    /// Trials that finished without a value of the metric.
    pub empty: usize,
    pub not_run: usize,
}

impl TrialCounts {
    /// Returns `true` if a trial ran but gave no value.
    pub(crate) fn has_losses(self) -> bool {
        self.failed + self.retried + self.empty > 0
    }

    pub(crate) fn is_complete(self) -> bool {
        !self.has_losses() && self.not_run == 0
    }
}

impl Add for TrialCounts {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            planned: self.planned + other.planned,
            failed: self.failed + other.failed,
            retried: self.retried + other.retried,
            empty: self.empty + other.empty,
            not_run: self.not_run + other.not_run,
        }
    }
}

impl fmt::Display for TrialCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts: Vec<String> = [
            (self.failed, "failed"),
            (self.retried, "failed in an earlier attempt"),
            (self.empty, "had no value"),
            (self.not_run, "did not run"),
        ]
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, what)| format!("{count} of {} trials {what}", self.planned))
        .collect();
        f.write_str(&parts.join(", "))
    }
}

impl RunResults<'_> {
    /// Counts a strategy's trials at a sweep point, on one topology or on all. A value that is
    /// [absent](Self::absent) for a known reason is a result, and does not count as empty.
    pub(super) fn counts(
        &self,
        point: usize,
        strategy: usize,
        metric: &str,
        topology: Option<usize>,
    ) -> TrialCounts {
        let is_selected = |other| topology.is_none_or(|topology| topology == other);
        let topologies = topology.map_or(self.description.points[point].topologies.len(), |_| 1);
        let planned = topologies * self.description.repetitions as usize;
        let mut finished = 0;
        let mut empty = 0;
        for record in self
            .records_for(point, strategy)
            .filter(|record| is_selected(record.topology))
        {
            finished += 1;
            empty += usize::from(!record.metric(metric).is_some_and(f64::is_finite));
        }
        let [failed, retried] = [&self.conditions.failed, &self.conditions.retried].map(|ids| {
            ids.iter()
                .filter(|id| {
                    id.point == point && id.strategy == strategy && is_selected(id.topology)
                })
                .count()
        });
        let absent = self.absent(point, strategy, metric, topology);
        TrialCounts {
            planned,
            failed,
            retried,
            empty: empty - absent.map_or(0, |absent| absent.count),
            not_run: planned.saturating_sub(finished + failed),
        }
    }

    /// Describes the trials that ran, but that a mean leaves out.
    pub(super) fn omitted(
        &self,
        point: usize,
        strategy: usize,
        metric: &str,
        topology: Option<usize>,
    ) -> Option<String> {
        let counts = self.counts(point, strategy, metric, topology);
        match (
            self.absent(point, strategy, metric, topology),
            counts.has_losses(),
        ) {
            (Some(absent), true) => Some(format!("{absent}, {counts}")),
            (Some(absent), false) => Some(absent.to_string()),
            (None, has_losses) => has_losses.then(|| counts.to_string()),
        }
    }

    /// Returns notes on each strategy's failed and empty trials, over all sweep points.
    pub(super) fn loss_notes(&self) -> Vec<String> {
        let mut totals: BTreeMap<(&str, &str), TrialCounts> = BTreeMap::new();
        for (index, point) in self.description.points.iter().enumerate() {
            for (number, strategy) in point.strategies.iter().enumerate() {
                for metric in &self.description.metrics {
                    let total = totals.entry((&strategy.name, &metric.name)).or_default();
                    *total = *total + self.counts(index, number, &metric.name, None);
                }
            }
        }
        let mut groups: BTreeMap<(&str, String), Vec<&str>> = BTreeMap::new();
        for ((strategy, metric), total) in totals {
            // A metric that no trial has, such as the recovery from no event, has no mean to bias.
            if total.has_losses() && total.empty + total.not_run < total.planned {
                groups
                    .entry((strategy, total.to_string()))
                    .or_default()
                    .push(metric);
            }
        }
        groups
            .into_iter()
            .map(|((strategy, total), metrics)| {
                format!(
                    "{strategy}: {total}; these trials are excluded from the means of {}",
                    metrics.join(", ")
                )
            })
            .collect()
    }
}
