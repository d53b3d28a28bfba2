//! Chooses the failures of a search that are examined, and replays and shrinks them.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use super::error::SessionError;
use super::passes::RunSession;
use crate::execute::FailedTrial;
use crate::lab::InterruptedError;
use crate::run::RunDirectory;
use crate::search::{FailureInvestigation, ReplayOutcome, ShrinkOutcome};

/// Maximum number of failures that one search examines.
const MAX_EXAMINED: usize = 3;

/// The result of examining a failed trial.
#[derive(Debug)]
pub struct FailureFindings {
    pub replay: ReplayOutcome,
    /// `None` if shrinking is turned off, or if the replay has not reproduced the failure.
    pub shrink: Option<ShrinkOutcome>,
}

impl RunSession<'_> {
    /// Prepares for [`Self::examine`], and returns the failures to examine: the first of each
    /// strategy and reason.
    pub fn begin_examination<'f>(&self, failed: &'f [FailedTrial]) -> Vec<&'f FailedTrial> {
        if !self.options().until_failure {
            return distinct(failed, MAX_EXAMINED);
        }
        // The first failure has stopped the other trials through this flag.
        self.stop_flag().store(false, Ordering::Relaxed);
        distinct(failed, 1)
    }

    /// Replays and shrinks a failure. `steps` receives a description of each step. Returns `None`
    /// if the user interrupts it, or if this process runs no trials in virtual time.
    pub fn examine(
        &self,
        directory: &RunDirectory,
        trial: &FailedTrial,
        steps: &(dyn Fn(&str) + Sync),
    ) -> Result<Option<FailureFindings>, SessionError> {
        let environment = &self.prepared.environment;
        let (Some(guest), Some(machine)) = (&environment.platform.guest, &environment.machine)
        else {
            return Ok(None);
        };
        let options = self.options();
        let investigation = FailureInvestigation {
            plan: self.plan(),
            directory,
            guest,
            machine,
            version: options.version,
            workers: options.workers(false),
            stop: self.stop_flag(),
            steps,
        };
        match findings(&investigation, trial, !options.no_shrink) {
            Ok(found) => Ok(Some(found)),
            Err(error) if error.is::<InterruptedError>() => Ok(None),
            Err(error) => Err(SessionError::Investigation(error)),
        }
    }
}

fn distinct(failed: &[FailedTrial], limit: usize) -> Vec<&FailedTrial> {
    let mut seen = BTreeSet::new();
    failed
        .iter()
        .filter(|trial| !trial.failure.is_undecided())
        .filter(|trial| seen.insert((&trial.strategy, &trial.failure.reason)))
        .take(limit)
        .collect()
}

fn findings(
    investigation: &FailureInvestigation,
    trial: &FailedTrial,
    shrinks: bool,
) -> anyhow::Result<FailureFindings> {
    let replay = investigation.replay(trial)?;
    let shrink = (shrinks && replay != ReplayOutcome::Different)
        .then(|| investigation.shrink(trial))
        .transpose()?;
    Ok(FailureFindings { replay, shrink })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::TrialId;
    use crate::program_failure::Failure;
    use crate::program_failure::FailureKind::{Undecided, Violation};

    #[test]
    fn first_failure_of_each_strategy_and_reason_is_examined() {
        let failed = [
            (0, "a", Undecided, "check order is undecided"),
            (1, "a", Violation, "load failed"),
            (2, "a", Violation, "load failed"),
            (3, "b", Violation, "load failed"),
            (4, "a", Violation, "check order failed"),
        ]
        .map(|(repetition, strategy, kind, reason)| FailedTrial {
            id: TrialId {
                point: 0,
                topology: 0,
                repetition,
                strategy: 0,
            },
            strategy: strategy.to_owned(),
            failure: Failure::new(kind, reason, format!("{reason} in trial {repetition}")),
        });
        assert_eq!(distinct(&failed, 5), [&failed[1], &failed[3], &failed[4]]);
        assert_eq!(distinct(&failed, 1), [&failed[1]]);
    }
}
