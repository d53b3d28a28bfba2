//! The known biases of a trial's values: an overloaded machine, and rows that a metric leaves out.

use std::collections::BTreeMap;

use crate::kind_traits::TrialRecord;
use crate::lab::{HealthQuantity, HealthRow};
use crate::metric_validity::{ExcludedRows, Flaw, OverloadSymptom, Requirement};
use crate::plan::TrialId;
use crate::result_table::TableRow;
use crate::run::{DirectoryError, MetricDescription, RunDirectory};
use crate::trial_outcome::{MetricDirection, MetricUnit};

#[derive(Debug, Clone)]
pub(super) struct TrialBiases {
    health: Vec<HealthRow>,
    excluded: Vec<ExcludedRows>,
}

impl TrialBiases {
    pub(super) fn excluded(&self, metric: &str) -> Option<&ExcludedRows> {
        self.excluded.iter().find(|rows| rows.metric == metric)
    }

    /// Returns the share of the requests or packets that show a symptom.
    pub(super) fn share(&self, symptom: OverloadSymptom) -> f64 {
        let packets = self.value(HealthQuantity::PacketsDelayed);
        let lost = self.value(HealthQuantity::OverloadLostPackets);
        let (affected, all) = match symptom {
            OverloadSymptom::LateRequests => (
                self.value(HealthQuantity::RequestsLate),
                self.value(HealthQuantity::Requests),
            ),
            OverloadSymptom::LatePackets => {
                (self.value(HealthQuantity::OverloadLatePackets), packets)
            }
            OverloadSymptom::LostPackets => (lost, packets + lost),
        };
        affected / all.max(affected).max(1.0)
    }

    /// Estimates the change of a metric if no request had been sent late. A few late requests move
    /// only shares of good requests and the tail of the latency.
    pub(super) fn stall_correction(&self, metric: &MetricDescription) -> f64 {
        let late = self.share(OverloadSymptom::LateRequests);
        match (metric.unit, metric.better) {
            (MetricUnit::Share, MetricDirection::More) => late,
            (MetricUnit::Milliseconds, _) if metric.name == "p99" && late > 0.01 => {
                -self.value(HealthQuantity::LatenessP99Ms)
            }
            _ => 0.0,
        }
    }

    /// Returns a quantity, or 0 if the version that ran the trial did not record it.
    fn value(&self, what: HealthQuantity) -> f64 {
        self.health
            .iter()
            .find(|row| row.what == what && row.value.is_finite())
            .map_or(0.0, |row| row.value)
    }
}

/// Returns the worst symptom of overload whose mean over these trials is not negligible.
pub(super) fn overload(trials: &[&TrialBiases]) -> Option<Flaw> {
    OverloadSymptom::ALL
        .into_iter()
        .filter_map(|symptom| {
            Requirement::NoOverload(symptom).flaw(mean(trials, |trial| trial.share(symptom)))
        })
        .reduce(Flaw::worse)
}

/// Returns the mean of a quantity, or 0 without trials.
pub(super) fn mean(trials: &[&TrialBiases], quantity: impl Fn(&TrialBiases) -> f64) -> f64 {
    trials.iter().copied().map(quantity).sum::<f64>() / trials.len().max(1) as f64
}

/// Reads the biases of the trials that record any. Simulated trials do not.
pub(super) fn read(
    directory: &RunDirectory,
    records: &[TrialRecord],
) -> Result<BTreeMap<TrialId, TrialBiases>, DirectoryError> {
    let mut all = BTreeMap::new();
    for record in records {
        let biases = TrialBiases {
            health: rows(directory, record)?,
            excluded: rows(directory, record)?,
        };
        if !biases.health.is_empty() || !biases.excluded.is_empty() {
            all.insert(record.trial_id(), biases);
        }
    }
    Ok(all)
}

fn rows<R: TableRow>(
    directory: &RunDirectory,
    record: &TrialRecord,
) -> Result<Vec<R>, DirectoryError> {
    if !record.tables.iter().any(|name| name == R::TABLE) {
        return Ok(Vec::new());
    }
    let table = directory.table(record, R::TABLE)?;
    table.read().map_err(|error| DirectoryError::Content {
        path: directory
            .path()
            .join(format!("trials/{}/{}.csv", record.id, R::TABLE)),
        what: error.to_string(),
    })
}
