//! The [`ExperimentKind`] and [`Scenario`] implementations for request balancing.

use std::any::Any;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::build_scenario::balancing;
use super::metrics::{METRICS, metrics};
use super::simulate::{simulate, simulate_program};
use super::{BalancingScenario, TimelineEvent};
use longhaul_core::units::{Moment, Span};
use longhaul_experiment::kind_traits::{
    ExperimentKind, RealProcessScenario, ReportParameters, Scenario, SimulationResult, Trial,
    TrialClock, TrialError,
};
use longhaul_experiment::plan::{PlanBuildError, PolicyDescriptor, ScenarioInput};
use longhaul_experiment::trial_outcome::MetricSpec;
use longhaul_external_policies::PolicyConnection;
use longhaul_matrix::DelayMatrix;
use longhaul_policies::balance;

/// Name of the plan section that configures a balancing experiment.
const NAME: &str = "balancing";

/// The experiment kind that balances requests among the instances of a service.
pub(crate) static KIND: BalancingKind = BalancingKind;

pub(crate) struct BalancingKind;

impl ExperimentKind for BalancingKind {
    fn name(&self) -> &'static str {
        NAME
    }

    fn title(&self) -> &'static str {
        "Balancing requests"
    }

    fn template(&self) -> &'static str {
        include_str!("template.yaml")
    }

    fn policies(&self) -> Vec<PolicyDescriptor> {
        balance::policies()
            .map(|policy| PolicyDescriptor {
                kind: NAME,
                name: policy.name,
                what: policy.what,
                parameters: policy.parameters,
            })
            .collect()
    }

    fn metrics(&self) -> Option<&'static [MetricSpec]> {
        Some(&METRICS)
    }

    fn program(&self) -> Option<PolicyDescriptor> {
        Some(PolicyDescriptor::program(NAME))
    }

    fn scenario(&self, input: &ScenarioInput) -> Result<Arc<dyn Scenario>, PlanBuildError> {
        Ok(Arc::new(balancing(input)?))
    }

    fn read_report_parameters(&self, stored: Value) -> serde_json::Result<ReportParameters> {
        ReportParameters::read::<BalancingReportParameters>(NAME, stored)
    }
}

impl BalancingScenario {
    /// Returns the scenario and policy of `trial`, or `None` if it is not a balancing trial.
    pub fn from_trial<'a>(trial: &Trial<'a>) -> Option<(&'a Self, &'static balance::Policy)> {
        let scenario: &dyn Any = &*trial.point.scenario;
        let policy = balance::find(trial.strategy.policy.name)?;
        Some((scenario.downcast_ref()?, policy))
    }
}

impl Scenario for BalancingScenario {
    fn metrics(&self) -> &'static [MetricSpec] {
        metrics(!self.events.is_empty())
    }

    fn describe(&self) -> Vec<(String, String)> {
        self.description().0
    }

    fn report_parameters(&self) -> ReportParameters {
        let parameters = BalancingReportParameters {
            duration: self.duration,
            warm_up: self.warm_up,
            within: self.qos.within,
            at_least: self.qos.at_least,
            window: self.qos.window,
            events: self
                .events
                .iter()
                .map(|(at, change)| (*at, change.describe()))
                .collect(),
        };
        ReportParameters::new(NAME, parameters)
    }

    fn later_delays(&self) -> Vec<(String, &DelayMatrix)> {
        self.events
            .iter()
            .filter_map(|(at, change)| match change {
                TimelineEvent::Matrix(new) => {
                    Some((format!("{}, from {at} on", new.label()), &new.matrix))
                }
                _ => None,
            })
            .collect()
    }

    fn simulate(&self, trial: &Trial, _: TrialClock) -> Result<SimulationResult, TrialError> {
        let policy = trial.strategy.policy.name;
        let policy = balance::find(policy).ok_or(TrialError::UnknownPolicy(policy))?;
        Ok(simulate(self, policy, trial))
    }

    fn simulate_program(
        &self,
        trial: &Trial,
        _: TrialClock,
        connection: &mut dyn PolicyConnection,
    ) -> Option<Result<SimulationResult, TrialError>> {
        Some(simulate_program(self, trial, connection).map_err(TrialError::Program))
    }

    fn real_processes(&self) -> Option<&dyn RealProcessScenario> {
        Some(self)
    }
}

/// Scenario parameters that the figures need. Times are in nanoseconds.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct BalancingReportParameters {
    pub(super) duration: Span,
    pub(super) warm_up: Span,
    /// Latency bound within which a request counts as answered in time.
    pub(super) within: Span,
    /// Required fraction of requests answered in time.
    pub(super) at_least: f64,
    /// Length of the sliding window over which the fraction of requests answered in time is
    /// computed.
    pub(super) window: Span,
    pub(super) events: Vec<(Moment, String)>,
}
