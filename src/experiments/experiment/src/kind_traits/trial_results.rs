//! The results of a finished trial, as a kind of experiment receives them for its report.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::plan::TrialId;
use crate::result_table::{ResultTable, TableRow};
use crate::trial_outcome::CaveatSubject;
use longhaul_report::statistics::TrialValues;

/// Content of `trial.json`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TrialRecord {
    pub id: String,
    /// The longhaul version that ran the trial. It is omitted if it equals the version in
    /// `plan.json`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Index of the sweep point.
    pub point: usize,
    pub topology: usize,
    pub repetition: u32,
    pub strategy: usize,
    /// Metric values. An undefined one, such as a percentile of no values, is `None`.
    pub metrics: BTreeMap<String, Option<f64>>,
    pub caveats: Vec<String>,
    /// The subjects of some caveats, each with the index of its caveat.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub caveat_subjects: Vec<(usize, CaveatSubject)>,
    pub tables: Vec<String>,
    /// Hash of the files that make up the strategy's external program.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<String>,
    /// The digest of the trial's inputs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
}

impl TrialRecord {
    /// Returns a metric's value, if it has one.
    pub fn metric(&self, name: &str) -> Option<f64> {
        *self.metrics.get(name)?
    }

    pub(crate) fn trial_id(&self) -> TrialId {
        TrialId {
            point: self.point,
            topology: self.topology,
            repetition: self.repetition,
            strategy: self.strategy,
        }
    }

    /// Returns the topology and repetition, by which trials of different strategies are paired.
    pub fn place(&self) -> (usize, u32) {
        (self.topology, self.repetition)
    }
}

/// A trial of the plan as written, with its tables by name.
#[derive(Debug, Clone)]
pub struct TrialTables {
    pub record: TrialRecord,
    pub tables: BTreeMap<String, ResultTable>,
}

impl TrialTables {
    /// Returns the rows of table `R`, or an empty list if it is missing or in another version's
    /// format.
    pub fn rows<R: TableRow>(&self) -> Vec<R> {
        let table = self.tables.get(R::TABLE);
        table
            .and_then(|table| table.read().ok())
            .unwrap_or_default()
    }
}

/// Collects a metric's values by topology and repetition.
pub(crate) fn cells<'a>(
    records: impl Iterator<Item = &'a TrialRecord>,
    metric: &str,
) -> TrialValues {
    TrialValues::new(records.filter_map(|record| Some((record.place(), record.metric(metric)?))))
}
