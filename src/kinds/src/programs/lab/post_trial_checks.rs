//! Judges a trial after its loads have ended: runs the commands of `check`, and checks the
//! clients' history.

use std::collections::BTreeSet;
use std::time::Instant;

use anyhow::bail;

use super::TrialProcesses;
use super::environment::TrialEnvironment;
use super::running_program::{RunningProgram, TICK};
use crate::programs::history::{
    self, ClientOperation, ConsistencyCheck, ConsistencyViolation, MAX_OPERATIONS, Outcome,
};
use crate::programs::metric_definition::LOAD_GRACE;
use longhaul_experiment::lab::fault_tables::{OperationOutcome, OperationRow};
use longhaul_experiment::lab::lab_trial::LabTrial;
use longhaul_experiment::run::ProgramFailure;

/// Maximum distance of an operation from the start of the load, in seconds.
const MAX_DISTANCE_S: f64 = 1e7;
/// Maximum number of missed writes that are marked.
const MAX_MARKED: usize = 5;

impl TrialProcesses<'_> {
    /// Runs the commands of `check` in order, by default on the first node.
    pub(super) fn run_checks(&mut self, lab: &LabTrial) -> anyhow::Result<()> {
        let mut provided = BTreeSet::new();
        for check in &self.plan.checks {
            let mut nodes = self.site.nodes_of(check);
            if check.on.is_none() {
                nodes.truncate(1);
            }
            for node in nodes {
                if provided.insert(node) {
                    self.site.provide_all_results(lab, node)?;
                }
                let running = RunningProgram::start(lab, self.site, check, node, |_| {})?;
                self.finish_check(lab, running)?;
            }
        }
        Ok(())
    }

    fn finish_check(&mut self, lab: &LabTrial, mut check: RunningProgram) -> anyhow::Result<()> {
        let deadline = Instant::now() + LOAD_GRACE;
        loop {
            lab.check_stop()?;
            self.note_ends(lab)?;
            match check.ended()? {
                Some(0) => return Ok(()),
                Some(code) => return Err(check.exit_error(code)),
                None if Instant::now() > deadline => bail!(ProgramFailure::new(format!(
                    "{} still runs after {LOAD_GRACE:?}",
                    check.name()
                ))),
                None => std::thread::sleep(TICK),
            }
        }
    }
}

/// The operations of all clients of a trial.
#[derive(Default)]
pub(super) struct OperationHistory {
    operations: Vec<ClientOperation>,
    /// The Unix time at which the load started.
    start: f64,
    violation: Option<ConsistencyViolation>,
}

impl OperationHistory {
    /// Reads the files `history*.jsonl` in the results of all nodes.
    pub(super) fn read(site: &TrialEnvironment) -> anyhow::Result<Self> {
        let start = site.start.get().unwrap_or_default();
        let mut operations = Vec::new();
        for (client, file, text) in site.histories()? {
            let invalid = |problem: &str| {
                let message = format!("a history is invalid\n  {client}/{file}: {problem}");
                ProgramFailure::new(message)
            };
            let own = history::parse(&text).map_err(|error| invalid(&error.to_string()))?;
            let mut times = own.iter().flat_map(|one| [one.start, one.end]);
            if let Some(time) = times.find(|time| (time - start).abs() > MAX_DISTANCE_S) {
                bail!(invalid(&format!(
                    "the time {time} is too far from the start of the load ({start:.0}); use Unix times in seconds"
                )));
            }
            for mut operation in own {
                let node = operation.node.and_then(|name| site.node_called(&name));
                operation.node = Some(node.map_or(&client, |node| &site.names[node]).clone());
                operations.push(operation);
            }
            if operations.len() > MAX_OPERATIONS {
                bail!(invalid(&format!(
                    "a trial may have at most {MAX_OPERATIONS} operations"
                )));
            }
        }
        Ok(Self {
            operations,
            start,
            violation: None,
        })
    }

    pub(super) fn check(&mut self, properties: &[ConsistencyCheck]) -> Result<(), ProgramFailure> {
        for property in properties {
            if let Err(violation) = property.check(&self.operations) {
                let details = self.details(&violation);
                let message = format!("check {property} failed: {violation}{details}");
                self.violation = Some(violation);
                return Err(ProgramFailure::new(message));
            }
        }
        Ok(())
    }

    /// Describes the operations of a violation, as a further line of its message.
    fn details(&self, violation: &ConsistencyViolation) -> String {
        let Some(offending) = violation.offending() else {
            return String::new();
        };
        let missed = match violation.contradicted() {
            [] => String::new(),
            [only] => format!(" contradicts {}", self.describe(*only)),
            [first, more @ ..] => {
                format!(
                    " contradicts {} and {} more",
                    self.describe(*first),
                    more.len()
                )
            }
        };
        format!("\n  {}{missed}", self.describe(offending))
    }

    fn describe(&self, index: usize) -> String {
        let row = self.row(&self.operations[index]);
        let OperationRow { what, node, .. } = &row;
        let [from, until] = [row.from_s, row.until_s].map(|time| format!("{time:.3}"));
        if from == until {
            format!("{what} on {node} at {from} s")
        } else {
            format!("{what} on {node} from {from} to {until} s")
        }
    }

    fn row(&self, operation: &ClientOperation) -> OperationRow {
        OperationRow {
            node: operation.node.clone().unwrap_or_default(),
            what: operation.to_string(),
            from_s: operation.start - self.start,
            until_s: operation.end - self.start,
            mark: match operation.outcome {
                Outcome::Ok => OperationOutcome::Ok,
                Outcome::Failed => OperationOutcome::Failed,
                Outcome::Unknown => OperationOutcome::Unknown,
            },
        }
    }

    pub(super) fn rows(&self) -> Vec<OperationRow> {
        let mut rows: Vec<_> = self.operations.iter().map(|one| self.row(one)).collect();
        if let Some(violation) = &self.violation {
            // The first and the last of many show the time that is affected.
            let missed = violation.contradicted();
            for index in missed.iter().take(MAX_MARKED - 1).chain(missed.last()) {
                rows[*index].mark = OperationOutcome::Contradicted;
            }
            if let Some(index) = violation.offending() {
                rows[index].mark = OperationOutcome::Offending;
            }
        }
        rows.sort_by(|a, b| a.from_s.total_cmp(&b.from_s));
        rows
    }
}
