//! [`PreparedRun`]: a plan with options that have been checked against it.

use std::collections::BTreeSet;

use super::cluster_job;
use super::environment::RunEnvironment;
use super::error::SessionError;
use super::options::RunOptions;
use super::resources::{PlanAdjustments, RunResources};
use crate::kind_traits::Trial;
use crate::trials::Plan;

/// A run that is ready to start.
///
/// The plan is always one that `resources` has loaded. Only its repetitions change afterwards,
/// so the checks and the environment stay valid.
pub struct PreparedRun<'a> {
    pub(super) options: RunOptions,
    pub(super) resources: &'a dyn RunResources,
    pub(super) environment: RunEnvironment,
    plan: Plan,
    /// The IDs of `--skip`, which are read once because the file may be a pipe.
    skipped: BTreeSet<String>,
}

impl<'a> PreparedRun<'a> {
    /// Loads the plan and checks the options. The run directory is neither created nor changed.
    pub fn new(
        mut options: RunOptions,
        resources: &'a dyn RunResources,
    ) -> Result<Self, SessionError> {
        let plan = options.load(resources)?;
        options.select_trial_of(&plan);
        let skipped = options.selection.skipped()?;
        // This rejects unknown strategies and trials.
        options.selection.trials(&plan, &skipped)?;
        options.check(&plan)?;
        cluster_job::check(&options, resources, &plan)?;
        let environment = RunEnvironment::new(&options, resources, &plan)?;
        Ok(Self {
            options,
            resources,
            environment,
            plan,
            skipped,
        })
    }

    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// Returns the selected trials, including those that a resumed run already has.
    pub fn trials(&self) -> Result<Vec<Trial<'_>>, SessionError> {
        self.options.selection.trials(&self.plan, &self.skipped)
    }

    pub(super) fn set_repetitions(&mut self, count: u32) -> Result<(), SessionError> {
        let adjustments = PlanAdjustments {
            repetitions: Some(count),
        };
        self.plan = self.resources.load_plan(&adjustments)?;
        Ok(())
    }
}
