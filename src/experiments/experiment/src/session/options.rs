//! [`RunOptions`]: the options of a run, and the decisions that follow from them.

use std::path::{Path, PathBuf};

use super::error::SessionError;
use super::trial_selection::TrialSelection;
use crate::campaign::engine::JobEngine;
use crate::execute::virtual_time::RecordingMode;
use crate::trials::Plan;

/// The options of `longhaul run`, whose help describes them.
#[derive(Clone, Default)]
#[allow(clippy::struct_excessive_bools)] // They are flags.
pub struct RunOptions {
    /// The version of longhaul, which the run records.
    pub version: &'static str,
    pub revision: Option<&'static str>,
    pub output: Option<PathBuf>,
    pub resume: bool,
    pub dry_run: bool,
    pub workers: Option<u16>,
    /// True if the user has overridden the plan's repetitions.
    pub sets_repetitions: bool,
    pub selection: TrialSelection,
    /// The number of repetitions up to which the run grows while claims are unclear.
    pub until_decided: Option<u32>,
    pub seeds: Option<u32>,
    pub until_failure: bool,
    pub no_shrink: bool,
    pub record: bool,
    /// `None` if this process runs the trials.
    pub job: Option<JobOptions>,
}

/// The options of a run whose trials are submitted to a cluster's scheduler.
#[derive(Clone)]
pub struct JobOptions {
    pub engine: &'static dyn JobEngine,
    pub shards: Option<u16>,
    pub detach: bool,
    pub engine_options: Vec<String>,
    pub image: Option<String>,
    /// The options of the kernel, as arguments for each shard's command.
    pub kernel_arguments: Vec<String>,
}

impl RunOptions {
    /// Returns `true` if the run looks for failures.
    pub fn is_search(&self) -> bool {
        let selection = &self.selection;
        self.until_failure
            || self.seeds.is_some() && selection.trial.is_empty() && selection.shard.is_none()
    }

    /// Returns the recording that the user has asked for.
    pub fn recording(&self) -> RecordingMode {
        match (self.record, self.until_failure) {
            (true, _) => RecordingMode::All,
            (false, true) => RecordingMode::Failed,
            (false, false) => RecordingMode::None,
        }
    }

    /// Returns the directory of the run that is resumed.
    pub(super) fn resumed(&self) -> Option<&Path> {
        self.output.as_deref().filter(|_| self.resume)
    }

    /// Returns the number of trials to run in parallel. This is 1 if `exclusive` is set, because
    /// such trials would disturb each other.
    pub(super) fn workers(&self, exclusive: bool) -> usize {
        if exclusive {
            return 1;
        }
        self.workers.map_or_else(
            || std::thread::available_parallelism().map_or(1, usize::from),
            usize::from,
        )
    }

    /// Fails if an option has no effect on `plan`.
    pub(super) fn check(&self, plan: &Plan) -> Result<(), SessionError> {
        if plan.testbed.is_real_time() && self.workers.is_some() && self.job.is_none() {
            return Err(SessionError::WorkersInRealTime);
        }
        let mut claims = plan.claims.iter();
        if self.until_decided.is_some() && claims.all(|claim| claim.expectation.metric().is_none())
        {
            return Err(SessionError::NothingToDecide);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::TestbedKind;

    #[test]
    fn replay_of_one_seed_is_no_search() {
        let mut options = RunOptions {
            seeds: Some(20),
            ..RunOptions::default()
        };
        assert!(options.is_search());
        options.selection.trial.push("p0-t0-r7-s0".to_owned());
        assert!(!options.is_search());
        options.until_failure = true;
        assert!(options.is_search());
    }

    #[test]
    fn options_without_effect_are_rejected() {
        let mut plan = Plan {
            testbed: TestbedKind::Lab,
            ..Plan::default()
        };
        let mut options = RunOptions {
            workers: Some(2),
            ..RunOptions::default()
        };
        assert!(matches!(
            options.check(&plan),
            Err(SessionError::WorkersInRealTime)
        ));
        plan.testbed = TestbedKind::Virtual;
        assert!(options.check(&plan).is_ok());
        options.until_decided = Some(8);
        assert!(matches!(
            options.check(&plan),
            Err(SessionError::NothingToDecide)
        ));
    }
}
