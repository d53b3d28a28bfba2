//! The [`ExperimentKind`] and [`Scenario`] implementations for domain management.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::build_scenario::managing;
use super::metrics::METRICS;
use super::{DomainsScenario, NAME, POLICIES, decision_order, simulate};
use longhaul_core::units::{Moment, Span};
use longhaul_experiment::kind_traits::{
    ExperimentKind, RealProcessScenario, ReportParameters, Scenario, SimulationResult, Trial,
    TrialClock,
};
use longhaul_experiment::plan::{PlanBuildError, PolicyDescriptor, ScenarioInput};
use longhaul_experiment::trial_outcome::{MetricSpec, TrialOutcome};

/// The experiment kind in which domain managers agree on migrations.
pub(crate) static KIND: DomainsKind = DomainsKind;

pub(crate) struct DomainsKind;

impl ExperimentKind for DomainsKind {
    fn name(&self) -> &'static str {
        NAME
    }

    fn title(&self) -> &'static str {
        "Managing domains"
    }

    fn template(&self) -> &'static str {
        include_str!("template.yaml")
    }

    fn policies(&self) -> Vec<PolicyDescriptor> {
        POLICIES.to_vec()
    }

    fn metrics(&self) -> Option<&'static [MetricSpec]> {
        Some(&METRICS)
    }

    fn scenario(&self, input: &ScenarioInput) -> Result<Arc<dyn Scenario>, PlanBuildError> {
        Ok(Arc::new(managing(input)?))
    }

    fn facts(&self, written: Value) -> serde_json::Result<ReportParameters> {
        ReportParameters::read::<DomainsReportParameters>(NAME, written)
    }
}

impl Scenario for DomainsScenario {
    fn metrics(&self) -> &'static [MetricSpec] {
        super::metrics(!self.limits.is_empty())
    }

    fn words(&self) -> Vec<(String, String)> {
        self.in_words().0
    }

    fn facts(&self) -> ReportParameters {
        let facts = DomainsReportParameters {
            duration: self.duration,
            events: self
                .events
                .iter()
                .map(|(at, change)| (*at, change.words()))
                .collect(),
        };
        ReportParameters::from_report(NAME, facts)
    }

    fn simulate(&self, trial: &Trial, _: TrialClock) -> Result<SimulationResult, String> {
        simulate::simulate(self, trial).map_err(|error| error.to_string())
    }

    fn compare(&self, lab: &mut TrialOutcome, simulated: &TrialOutcome) {
        lab.tables.push(decision_order::beside(lab, simulated));
    }

    fn live(&self) -> Option<&dyn RealProcessScenario> {
        Some(self)
    }
}

/// Scenario parameters that the figures need. Times are in nanoseconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct DomainsReportParameters {
    pub(super) duration: Span,
    pub(super) events: Vec<(Moment, String)>,
}
