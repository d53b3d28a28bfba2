//! The traits through which plans, runs, reports and labs use an experiment kind. The
//! [registry](crate::kind_registry) lists the kinds.

mod report_sections;
mod scenario;
mod trial_results;

pub(crate) use report_sections::FlawLookup;
pub use report_sections::{
    FigureInput, KindReportSections, PointDescription, ReportParameters, StrategyDescription,
    TopologyDescription,
};
pub use scenario::{
    CommandDependencies, RealProcessScenario, Scenario, ScenarioDescription, SimulationResult,
    SweepPoint, Trial, TrialClock, TrialClockReading, TrialError,
};
pub(crate) use trial_results::cells;
pub use trial_results::{TrialRecord, TrialTables};

use std::sync::Arc;

use serde_json::Value;

use crate::plan::{PlanBuildError, PolicyDescriptor, ScenarioInput};
use crate::trial_outcome::MetricSpec;

/// A kind of experiment.
pub trait ExperimentKind: Sync {
    /// Returns the name of this kind's section in a plan.
    fn name(&self) -> &'static str;

    /// Returns the heading under which this kind's policies are listed.
    fn title(&self) -> &'static str;

    /// Returns a commented starter plan that needs no other file and runs within seconds.
    fn template(&self) -> &'static str;

    /// Returns the policies that a strategy may name.
    fn policies(&self) -> Vec<PolicyDescriptor>;

    /// Returns the policy for strategies that run an external program, if this kind supports them.
    fn program(&self) -> Option<PolicyDescriptor> {
        None
    }

    /// Returns the placeholder policy for strategies that have parameters but name no policy, if
    /// this kind supports them.
    fn unnamed(&self) -> Option<PolicyDescriptor> {
        None
    }

    /// Returns `true` if plans of this kind may have `faults`.
    fn draws_faults(&self) -> bool {
        false
    }

    /// Returns `true` if the simulation delays messages according to the rates of paths.
    fn simulates_rates(&self) -> bool {
        false
    }

    /// Returns the trial metrics, if they are the same for all plans. This allows claims to be
    /// validated even if the scenario is invalid.
    fn metrics(&self) -> Option<&'static [MetricSpec]> {
        None
    }

    /// Builds the scenario from a plan. Fails if any topology does not support it.
    fn scenario(&self, input: &ScenarioInput) -> Result<Arc<dyn Scenario>, PlanBuildError>;

    /// Deserializes the scenario parameters that a run directory stores for its report.
    fn read_report_parameters(&self, stored: Value) -> serde_json::Result<ReportParameters>;
}
