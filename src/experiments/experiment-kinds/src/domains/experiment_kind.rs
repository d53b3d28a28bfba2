//! The [`ExperimentKind`] and [`Scenario`] implementations for domain management.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::build_scenario::managing;
use super::metrics::METRICS;
use super::{DomainsScenario, NAME, POLICIES, TimelineEvent, decision_order, simulate};
use longhaul_core::units::{Moment, Span};
use longhaul_experiment::kind_traits::{
    ExperimentKind, RealProcessScenario, ReportParameters, Scenario, SimulationResult, Trial,
    TrialClock, TrialError,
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

    fn read_report_parameters(&self, stored: Value) -> serde_json::Result<ReportParameters> {
        ReportParameters::read::<DomainsReportParameters>(NAME, stored)
    }
}

impl Scenario for DomainsScenario {
    fn metrics(&self) -> &'static [MetricSpec] {
        super::metrics(!self.limits.is_empty())
    }

    fn describe(&self) -> Vec<(String, String)> {
        self.description().0
    }

    fn report_parameters(&self) -> ReportParameters {
        let parameters = DomainsReportParameters {
            duration: self.duration,
            events: self
                .events
                .iter()
                .map(|(at, change)| (*at, change.describe()))
                .collect(),
            has_restarts: self
                .events
                .iter()
                .any(|(_, event)| matches!(event, TimelineEvent::Restart(_))),
        };
        ReportParameters::new(NAME, parameters)
    }

    fn simulate(&self, trial: &Trial, _: TrialClock) -> Result<SimulationResult, TrialError> {
        simulate::simulate(self, trial).map_err(|error| TrialError::Start(error.into()))
    }

    fn compare(&self, lab: &mut TrialOutcome, simulated: &TrialOutcome) {
        lab.tables.push(decision_order::beside(lab, simulated));
    }

    fn real_processes(&self) -> Option<&dyn RealProcessScenario> {
        Some(self)
    }
}

/// Scenario parameters that the figures need. Times are in nanoseconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct DomainsReportParameters {
    pub(super) duration: Span,
    pub(super) events: Vec<(Moment, String)>,
    pub(super) has_restarts: bool,
}
