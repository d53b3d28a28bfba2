//! Loads the plan of a run, with the overrides that its options and a resumed run imply.

use super::error::SessionError;
use super::options::RunOptions;
use super::resources::{PlanAdjustments, RunResources};
use crate::campaign;
use crate::trials::Plan;

impl RunOptions {
    /// Loads the plan with the repetitions that the options and a resumed run imply.
    pub(super) fn load(&self, resources: &dyn RunResources) -> Result<Plan, SessionError> {
        let mut adjustments = PlanAdjustments {
            repetitions: self.seeds,
        };
        let mut plan = resources.load_plan(&adjustments)?;
        let reached = self.resumed().and_then(campaign::reached_repetitions);
        if self.adopts_repetitions(reached, plan.repetitions) {
            adjustments.repetitions = reached;
            plan = resources.load_plan(&adjustments)?;
        }
        Ok(plan)
    }

    /// Returns `true` if the run continues with the repetitions that `--until-decided` has reached.
    fn adopts_repetitions(&self, reached: Option<u32>, planned: u32) -> bool {
        reached > Some(planned) && !self.sets_repetitions && self.seeds.is_none()
    }

    /// Selects the trial that the plan names, unless the options select others.
    pub(super) fn select_trial_of(&mut self, plan: &Plan) {
        let selection = &mut self.selection;
        if selection.trial.is_empty() && selection.only.is_empty() && self.seeds.is_none() {
            selection.trial.extend(plan.trial.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resumed_run_keeps_its_repetitions_unless_the_user_sets_them() {
        let mut options = RunOptions::default();
        assert!(options.adopts_repetitions(Some(8), 2));
        assert!(!options.adopts_repetitions(Some(8), 10));
        assert!(!options.adopts_repetitions(None, 2));
        options.seeds = Some(2);
        assert!(!options.adopts_repetitions(Some(8), 2));
        options.seeds = None;
        options.sets_repetitions = true;
        assert!(!options.adopts_repetitions(Some(8), 2));
    }

    #[test]
    fn search_ignores_the_trial_of_the_plan() {
        let plan = Plan {
            trial: Some("p0-t0-r7-s0".to_owned()),
            ..Plan::default()
        };
        let mut options = RunOptions {
            seeds: Some(20),
            ..RunOptions::default()
        };
        options.select_trial_of(&plan);
        assert_eq!(options.selection.trial, [""; 0]);
        options.seeds = None;
        options.select_trial_of(&plan);
        assert_eq!(options.selection.trial, ["p0-t0-r7-s0"]);
    }
}
