//! Counts the planned trials that gave no valid value. The others are no fair sample then, because
//! the worst trials are the likeliest to fail.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Add;

use serde::Serialize;

use super::results::{RunResults, split_key};
use super::trial_biases::{self, TrialBiases};
use crate::kind_traits::TrialRecord;
use crate::metric_validity::{Flaw, Requirement};
use crate::plural::counted;

#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TrialCounts {
    pub planned: usize,
    pub failed: usize,
    /// Trials that succeeded only after they had failed. They count like any other.
    pub retried: usize,
    /// Trials that finished without a value of the metric.
    pub empty: usize,
    pub not_run: usize,
    /// Trials that miss a [`Requirement`] of the metric.
    pub invalid: usize,
    #[serde(skip)]
    pub(crate) flaw: Option<Flaw>,
    /// The overload of the machine. It is also the `flaw`, unless the metric has one of its own.
    #[serde(skip)]
    pub(crate) overload: Option<Flaw>,
    /// The rows to which the metric's filter was applied.
    #[serde(skip)]
    pub(crate) rows: usize,
    #[serde(skip)]
    pub(crate) excluded_rows: usize,
}

impl TrialCounts {
    /// Appends the number of excluded rows to a text, if there are any.
    pub(crate) fn with_exclusions(self, text: String) -> String {
        match self.exclusions() {
            Some(exclusions) => format!("{text}; {exclusions}"),
            None => text,
        }
    }

    pub(crate) fn exclusions(self) -> Option<String> {
        (self.excluded_rows > 0).then(|| {
            let percent = 100.0 * self.excluded_rows as f64 / self.rows as f64;
            format!(
                "{} of {} rows excluded ({percent:.1} %)",
                self.excluded_rows, self.rows
            )
        })
    }

    /// Counts overloaded trials as valid, for comparisons that have a tolerance of their own.
    pub(crate) fn tolerating_overload(mut self) -> Self {
        if self.flaw == self.overload {
            self.invalid = 0;
            self.flaw = None;
        }
        self
    }

    /// Marks `trials` as invalid because the machine was overloaded.
    pub(crate) fn add_overload(&mut self, flaw: Flaw, trials: usize) {
        self.overload.get_or_insert(flaw);
        self.flaw.get_or_insert(flaw);
        self.invalid = self.invalid.max(trials);
    }

    /// Returns `true` if a trial ran but gave no valid value.
    pub(crate) fn has_losses(self) -> bool {
        self.failed + self.empty + self.invalid > 0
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
            invalid: self.invalid + other.invalid,
            flaw: self.flaw.into_iter().chain(other.flaw).reduce(Flaw::worse),
            overload: self
                .overload
                .into_iter()
                .chain(other.overload)
                .reduce(Flaw::worse),
            rows: self.rows + other.rows,
            excluded_rows: self.excluded_rows + other.excluded_rows,
        }
    }
}

impl fmt::Display for TrialCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let overload = self.overload.filter(|_| self.overload != self.flaw);
        let parts: Vec<String> = [
            (self.failed, "failed"),
            (self.empty, "had no value"),
            (self.not_run, "did not run"),
        ]
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, what)| format!("{count} of {} {what}", counted(self.planned, "trial")))
        .chain(self.flaw.iter().chain(&overload).map(Flaw::to_string))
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
        let [failed, retried] = [&self.metadata.failed, &self.metadata.retried].map(|ids| {
            ids.iter()
                .filter(|id| {
                    id.point == point && id.strategy == strategy && is_selected(id.topology)
                })
                .count()
        });
        let absent = self.absent(point, strategy, metric, topology);
        let flaw = self.flaw(point, strategy, metric, topology);
        let mut counts = TrialCounts {
            planned,
            failed,
            retried,
            empty: empty - absent.map_or(0, |absent| absent.count),
            not_run: planned.saturating_sub(finished + failed),
            flaw,
            overload: self.overload(point, strategy, topology),
            ..TrialCounts::default()
        };
        let biases = self.biases(point, strategy, topology);
        for rows in biases.iter().filter_map(|trial| trial.excluded(metric)) {
            counts.rows += rows.rows;
            counts.excluded_rows += rows.excluded;
        }
        if flaw.is_some() {
            counts.invalid = self
                .records_for(point, strategy)
                .filter(|record| is_selected(record.topology))
                .filter(|record| self.flaw_of(record, metric).is_some())
                .count();
            // The flaw is the reason if all of them lack a value.
            if counts.invalid == finished && flaw != counts.overload {
                counts.empty = 0;
            }
        }
        counts
    }

    /// Returns a metric's requirement, and the share by which a trial misses it.
    fn shortfall(&self, record: &TrialRecord, key: &str) -> Option<(Requirement, f64)> {
        let (metric, request) = split_key(key);
        let parameters = &self.description.points.get(record.point)?.report_parameters;
        let requirement = parameters.sections().validity(metric).requirement?;
        let share = match (requirement, requirement.metric()) {
            (_, Some(name)) => requirement.shortfall(record.metric(&format!("{name}{request}"))?),
            (Requirement::AllTrials, _) => self.metadata.missing,
            _ => f64::from(u8::from(record.program.is_some())),
        };
        Some((requirement, share))
    }

    /// Returns the reason why a trial's value of a metric is invalid.
    pub(super) fn flaw_of(&self, record: &TrialRecord, metric: &str) -> Option<Flaw> {
        self.shortfall(record, metric)
            .and_then(|(requirement, share)| requirement.flaw(share))
            .or_else(|| trial_biases::overload(&[self.metadata.biases.get(&record.trial_id())?]))
    }

    /// Returns the biases of a strategy's trials on one topology, or on all.
    pub(super) fn biases(
        &self,
        point: usize,
        strategy: usize,
        topology: Option<usize>,
    ) -> Vec<&TrialBiases> {
        if self.metadata.biases.is_empty() {
            return Vec::new();
        }
        self.records_for(point, strategy)
            .filter(|record| topology.is_none_or(|topology| record.topology == topology))
            .filter_map(|record| self.metadata.biases.get(&record.trial_id()))
            .collect()
    }

    /// Returns the overload during a strategy's trials on a topology, or the worst on any.
    fn overload(&self, point: usize, strategy: usize, topology: Option<usize>) -> Option<Flaw> {
        (0..self.description.points.get(point)?.topologies.len())
            .filter(|index| topology.is_none_or(|topology| topology == *index))
            .filter_map(|index| trial_biases::overload(&self.biases(point, strategy, Some(index))))
            .reduce(Flaw::worse)
    }

    /// Returns the reason why a strategy's mean of a metric is invalid on a topology, or on any.
    pub(super) fn flaw(
        &self,
        point: usize,
        strategy: usize,
        metric: &str,
        topology: Option<usize>,
    ) -> Option<Flaw> {
        let mut by_topology: BTreeMap<usize, (Requirement, Vec<f64>)> = BTreeMap::new();
        for record in self.records_for(point, strategy) {
            if topology.is_none_or(|topology| record.topology == topology)
                && let Some((requirement, share)) = self.shortfall(record, metric)
            {
                let entry = by_topology.entry(record.topology);
                entry.or_insert((requirement, Vec::new())).1.push(share);
            }
        }
        by_topology
            .into_values()
            .filter_map(|(requirement, shares)| {
                requirement.flaw(shares.iter().sum::<f64>() / shares.len() as f64)
            })
            .reduce(Flaw::worse)
            .or_else(|| self.overload(point, strategy, topology))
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
                    // Invalid trials are part of the means.
                    *total = *total
                        + TrialCounts {
                            invalid: 0,
                            flaw: None,
                            overload: None,
                            ..self.counts(index, number, &metric.name, None)
                        };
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
        let retried = self.count_distinct(self.metadata.retried.iter().copied());
        let repaired = (retried > 0).then(|| {
            format!(
                "{retried} of {} failed in an earlier attempt, and count with their later \
                 result; earlier-failure.txt in each trial's folder has the reason",
                self.planned_in_words()
            )
        });
        groups
            .into_iter()
            .map(|((strategy, total), metrics)| {
                format!(
                    "{strategy}: {total}; these trials are excluded from the means of {}",
                    metrics.join(", ")
                )
            })
            .chain(repaired)
            .collect()
    }
}
