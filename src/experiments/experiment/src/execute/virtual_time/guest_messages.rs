//! The request and response that host and guest exchange for a trial in virtual time. Both run the
//! same longhaul binary. Performs no I/O.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::program_failure::ProgramFailure;
use crate::result_table::ResultTable;
use crate::trial_outcome::{CaveatSubject, TrialOutcome};

/// Name of the response file, one of the files that the guest returns.
pub(super) const ANSWER: &str = "answer.json";

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct GuestRequest {
    pub(super) trial: String,
    pub(super) settings: Vec<(String, String)>,
    pub(super) records: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum GuestResponse {
    Done(TransferredOutcome),
    ProgramFailed(ProgramFailure),
    Failed(String),
}

type TransferredTable = (String, Vec<String>, Vec<Vec<String>>);

/// An [`TrialOutcome`] with floats stored as bits, since JSON has no NaN and may round the last
/// digit.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct TransferredOutcome {
    numbers: [BTreeMap<String, u64>; 2],
    tables: [Vec<TransferredTable>; 2],
    simulated: Option<Box<Self>>,
    caveats: Vec<String>,
    caveat_subjects: Vec<(usize, CaveatSubject)>,
}

impl From<TrialOutcome> for TransferredOutcome {
    fn from(outcome: TrialOutcome) -> Self {
        Self {
            numbers: [outcome.metrics, outcome.clocked].map(|numbers| {
                numbers
                    .into_iter()
                    .map(|(name, number)| (name, number.to_bits()))
                    .collect()
            }),
            tables: [outcome.tables, outcome.evidence].map(|tables| {
                tables
                    .into_iter()
                    .map(|table| (table.name, table.columns, table.rows))
                    .collect()
            }),
            simulated: outcome
                .simulated
                .map(|simulated| Box::new((*simulated).into())),
            caveats: outcome.caveats,
            caveat_subjects: outcome.caveat_subjects,
        }
    }
}

impl From<TransferredOutcome> for TrialOutcome {
    fn from(written: TransferredOutcome) -> Self {
        let [metrics, clocked] = written.numbers.map(|numbers| {
            numbers
                .into_iter()
                .map(|(name, bits)| (name, f64::from_bits(bits)))
                .collect()
        });
        let [tables, evidence] = written.tables.map(|tables| {
            tables
                .into_iter()
                .map(|(name, columns, rows)| ResultTable {
                    name,
                    columns,
                    rows,
                })
                .collect()
        });
        Self {
            metrics,
            clocked,
            tables,
            evidence,
            simulated: written
                .simulated
                .map(|simulated| Box::new((*simulated).into())),
            caveats: written.caveats,
            caveat_subjects: written.caveat_subjects,
        }
    }
}

/// Name of the run directory inside the guest.
pub(super) const RUN: &str = "run";
