//! Judges a trial after its loads have ended: runs the commands of `check`, and reads the
//! clients' history.

use std::collections::BTreeSet;
use std::time::Instant;

use anyhow::bail;

use super::TrialProcesses;
use super::environment::TrialEnvironment;
use super::running_program::{RunningProgram, TICK};
use crate::programs::history::{History, MAX_BYTES};
use crate::programs::metric_definition::LOAD_GRACE;
use longhaul_core::text_decoding::decode;
use longhaul_experiment::lab::lab_trial::LabTrial;
use longhaul_experiment::program_failure::{Failure, FailureKind, ProgramFailure};

impl TrialProcesses<'_> {
    /// Runs the commands of `check` in order, by default on the first node.
    pub(super) fn run_checks(&mut self, lab: &LabTrial) -> anyhow::Result<()> {
        let mut provided = BTreeSet::new();
        for check in &self.plan.checks {
            let mut nodes = self.environment.nodes_of(check);
            if check.on.is_none() {
                nodes.truncate(1);
            }
            for node in nodes {
                if provided.insert(node) {
                    self.environment.provide_all_results(lab, node)?;
                }
                let running = RunningProgram::start(lab, self.environment, check, node, |_| {})?;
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
                Some(code) => return Err(check.exit_error(code, FailureKind::Violation)),
                None if Instant::now() > deadline => bail!(check.timeout_failure(LOAD_GRACE)),
                None => std::thread::sleep(TICK),
            }
        }
    }
}

/// Reads the files `history*.jsonl` in the results of all nodes.
pub(super) fn read_history(environment: &TrialEnvironment) -> anyhow::Result<History> {
    let mut history = History::starting_at(environment.start.get().unwrap_or_default());
    let mut bytes = 0;
    for (client, name, file) in environment.histories()? {
        let invalid = |problem: String| {
            ProgramFailure::new(Failure::setup(format!(
                "a history is invalid\n  {client}/{name}: {problem}"
            )))
        };
        bytes += file.metadata()?.len();
        if bytes > MAX_BYTES {
            bail!(invalid(format!(
                "the histories of a trial may have at most {MAX_BYTES} bytes"
            )));
        }
        let lane = |node: &str| Some(environment.names[environment.node_called(node)?].clone());
        let content = std::fs::read(&file)?;
        let text = decode(&content).map_err(|error| invalid(error.to_string()))?;
        history
            .add(&text, &client, lane)
            .map_err(|error| invalid(error.to_string()))?;
    }
    Ok(history)
}
