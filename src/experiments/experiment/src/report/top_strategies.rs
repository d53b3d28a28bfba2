//! Restricts the figures of a run with many strategies to the best ones. Tables still list all.

use std::cmp::Ordering;

use crate::kind_traits::{TrialRecord, TrialTables};
use crate::plan::TrialId;
use crate::run::{MetricDescription, RunDescription};

use super::results::{RunMetadata, RunResults};

/// Maximum number of strategies that remain distinguishable in a figure.
pub const MAX_PICTURED: usize = 30;

/// The subset of a run's results that is shown in figures.
pub(super) struct TopStrategyResults {
    description: RunDescription,
    records: Vec<TrialRecord>,
    simulated: Vec<TrialRecord>,
    metadata: RunMetadata,
    /// The selected strategies' trials of the plan as written.
    pub(super) trials: Vec<TrialTables>,
    /// A notice for the page that explains the selection.
    pub(super) notice: String,
}

impl TopStrategyResults {
    /// Selects the best strategies by `metric`. Returns `None` if all can be drawn.
    pub(super) fn select(
        results: &RunResults,
        trials: &[TrialTables],
        metric: Option<&MetricDescription>,
    ) -> Option<Self> {
        let all = results.written().strategies.len();
        if all <= MAX_PICTURED {
            return None;
        }
        let kept = best(results, metric, all);
        let mut description = results.description.clone();
        for point in &mut description.points {
            point.strategies = kept
                .iter()
                .filter_map(|number| point.strategies.get(*number).cloned())
                .collect();
        }
        let trials = trials.iter().filter_map(|trial| {
            Some(TrialTables {
                record: renumbered(&kept, &trial.record)?,
                tables: trial.tables.clone(),
            })
        });
        let by = metric.map_or_else(
            || "first".to_owned(),
            |metric| format!("best by mean {}", metric.what),
        );
        let mut metadata = results.metadata.clone();
        metadata.failed = metadata
            .failed
            .iter()
            .filter_map(|id| {
                let strategy = kept.binary_search(&id.strategy).ok()?;
                Some(TrialId { strategy, ..*id })
            })
            .collect();
        Some(Self {
            description,
            metadata,
            records: results
                .records
                .iter()
                .filter_map(|record| renumbered(&kept, record))
                .collect(),
            simulated: results
                .simulated
                .iter()
                .filter_map(|record| renumbered(&kept, record))
                .collect(),
            trials: trials.collect(),
            notice: format!(
                "The run has {all} strategies. Figures show the {MAX_PICTURED} {by}. Tables and \
                 metrics.csv have all of them."
            ),
        })
    }

    pub(super) fn results(&self) -> RunResults<'_> {
        RunResults {
            metadata: self.metadata.clone(),
            description: &self.description,
            records: self.records.clone(),
            simulated: self.simulated.clone(),
        }
    }
}

fn renumbered(kept: &[usize], record: &TrialRecord) -> Option<TrialRecord> {
    let strategy = kept.binary_search(&record.strategy).ok()?;
    Some(TrialRecord {
        strategy,
        ..record.clone()
    })
}

/// Returns the sorted indices of the strategies to draw.
fn best(results: &RunResults, metric: Option<&MetricDescription>, all: usize) -> Vec<usize> {
    let mut ranked: Vec<(usize, Option<f64>)> = (0..all)
        .map(|strategy| (strategy, mean(results, metric, strategy)))
        .collect();
    // The sort is stable, so ties keep the plan's order.
    ranked.sort_by(|(_, a), (_, b)| match (a, b, metric) {
        (Some(a), Some(b), Some(metric)) if metric.prefers(*a, *b) => Ordering::Less,
        (Some(a), Some(b), Some(metric)) if metric.prefers(*b, *a) => Ordering::Greater,
        _ => a.is_none().cmp(&b.is_none()),
    });
    let mut kept: Vec<usize> = ranked
        .into_iter()
        .take(MAX_PICTURED)
        .map(|(strategy, _)| strategy)
        .collect();
    kept.sort_unstable();
    kept
}

fn mean(results: &RunResults, metric: Option<&MetricDescription>, strategy: usize) -> Option<f64> {
    Some(results.cells(0, strategy, &metric?.name).estimate()?.mean)
}
