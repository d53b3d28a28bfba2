//! Loads the plan of `longhaul run`, and completes the options with what it implies.

use super::RunArgs;
use crate::cli::plan::load;
use longhaul_experiment::campaign;
use longhaul_experiment::plan::{PlanOverride, TestbedKind};
use longhaul_experiment::run::RunDirectory;
use longhaul_experiment::trials::Plan;

/// The field of a plan that gives each repetition its own random nodes.
const REDRAW: &str = "redraw";

impl RunArgs {
    /// Loads the plan, and returns it with the options that it completes.
    pub(super) fn load(&self) -> anyhow::Result<(Self, Plan)> {
        let mut args = self.clone();
        args.settings = self.settings.with_repetitions(self.seeds);
        args.settings.resumed = self.output.clone().filter(|_| self.resume);
        let mut plan = load(&self.plan, &args.settings)?;
        let reached = (args.settings.resumed.as_deref()).and_then(campaign::reached_repetitions);
        if reached > Some(plan.repetitions) && !args.settings.sets_repetitions() {
            args.settings = args.settings.with_repetitions(reached);
            plan = load(&self.plan, &args.settings)?;
        }
        if self.seeds.is_some()
            && plan.testbed == TestbedKind::Virtual
            && plan.shares_random_links()
            && !self.resumes_without(REDRAW)?
        {
            args.settings.set_default(PlanOverride::new(REDRAW, true));
            plan = load(&self.plan, &args.settings)?;
        }
        if self.trial.is_empty() && self.only.is_empty() && self.seeds.is_none() {
            args.trial.extend(plan.trial.clone());
        }
        Ok((args, plan))
    }

    /// Returns `true` if a run is resumed that began without a setting of this path.
    fn resumes_without(&self, path: &str) -> anyhow::Result<bool> {
        let run = self.output.as_ref().filter(|_| self.resume);
        let Some(run) = run.filter(|run| run.join("plan.json").exists()) else {
            return Ok(false);
        };
        let settings = RunDirectory::recorded_settings(run)?;
        Ok(settings.iter().all(|setting| setting.path() != path))
    }
}
