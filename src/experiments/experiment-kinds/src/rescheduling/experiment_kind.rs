//! The [`ExperimentKind`] and [`Scenario`] implementations for rescheduling.

use std::sync::{Arc, LazyLock};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::build_scenario::rescheduling;
use super::metrics::METRICS;
use super::trial_driver::PlacementDecider;
use super::{ReschedulingScenario, cluster, later_delays, load_test, simulate};
use longhaul_core::units::{Moment, Span};
use longhaul_experiment::kind_traits::{
    ExperimentKind, RealProcessScenario, ReportParameters, Scenario, SimulationResult, Trial,
    TrialClock, TrialError,
};
use longhaul_experiment::plan::{PlanBuildError, PolicyDescriptor, ScenarioInput};
use longhaul_experiment::trial_outcome::MetricSpec;
use longhaul_external_policies::PolicyConnection;
use longhaul_matrix::DelayMatrix;
use longhaul_policies::placement;

/// Name of this kind's section in a plan.
const NAME: &str = "rescheduling";

static METRICS_WITH_LOAD_TEST: LazyLock<Vec<MetricSpec>> =
    LazyLock::new(|| [METRICS.as_slice(), &load_test::METRICS].concat());

/// The experiment kind that moves an application's services while it runs.
pub(crate) static KIND: ReschedulingKind = ReschedulingKind;

pub(crate) struct ReschedulingKind;

impl ExperimentKind for ReschedulingKind {
    fn name(&self) -> &'static str {
        NAME
    }

    fn title(&self) -> &'static str {
        "Rescheduling services"
    }

    fn template(&self) -> &'static str {
        include_str!("template.yaml")
    }

    fn policies(&self) -> Vec<PolicyDescriptor> {
        placement::policies()
            .map(|policy| PolicyDescriptor {
                kind: NAME,
                name: policy.name,
                what: policy.what,
                parameters: policy.parameters,
            })
            .collect()
    }

    fn metrics(&self) -> Option<&'static [MetricSpec]> {
        Some(METRICS_WITH_LOAD_TEST.as_slice())
    }

    fn simulates_rates(&self) -> bool {
        true
    }

    fn program(&self) -> Option<PolicyDescriptor> {
        Some(PolicyDescriptor::program(NAME))
    }

    fn scenario(&self, input: &ScenarioInput) -> Result<Arc<dyn Scenario>, PlanBuildError> {
        input.warn_of_idle_placers();
        if cluster::has_manifests(input) {
            return Ok(Arc::new(cluster::ClusterScenario::read(input)?));
        }
        Ok(Arc::new(rescheduling(input)?))
    }

    fn read_report_parameters(&self, stored: Value) -> serde_json::Result<ReportParameters> {
        ReportParameters::read::<ReschedulingReportParameters>(NAME, stored)
    }
}

impl Scenario for ReschedulingScenario {
    fn metrics(&self) -> &'static [MetricSpec] {
        if self.load_test.steps.is_empty() {
            METRICS.as_slice()
        } else {
            METRICS_WITH_LOAD_TEST.as_slice()
        }
    }

    fn describe(&self) -> Vec<(String, String)> {
        let mut description = self.description();
        self.layout.describe(&self.application, &mut description);
        self.load_test.describe(&mut description);
        description.0
    }

    fn report_parameters(&self) -> ReportParameters {
        let parameters = ReschedulingReportParameters {
            duration: self.duration,
            warm_up: self.warm_up,
            target: self.trigger.rule.target,
            window: self.trigger.window,
            requests: Vec::from_iter(
                self.application
                    .operations()
                    .0
                    .into_iter()
                    .map(str::to_owned),
            ),
            is_estimate: self.is_estimate,
            ignores_load: self.ignores_load,
            changes: self.path_changes().collect(),
        };
        ReportParameters::new(NAME, parameters)
    }

    fn later_delays(&self) -> Vec<(String, &DelayMatrix)> {
        later_delays(&self.changes)
    }

    fn simulate(&self, trial: &Trial, clock: TrialClock) -> Result<SimulationResult, TrialError> {
        let policy = trial.strategy.policy.name;
        let policy = placement::find(policy).ok_or(TrialError::UnknownPolicy(policy))?;
        let decider = PlacementDecider::policy(policy, trial);
        simulate::simulate(self, decider, trial, clock)
    }

    fn simulate_program(
        &self,
        trial: &Trial,
        clock: TrialClock,
        connection: &mut dyn PolicyConnection,
    ) -> Option<Result<SimulationResult, TrialError>> {
        let decider = PlacementDecider::program(connection, trial).map_err(TrialError::Program);
        Some(decider.and_then(|decider| simulate::simulate(self, decider, trial, clock)))
    }

    fn real_processes(&self) -> Option<&dyn RealProcessScenario> {
        Some(self)
    }
}

/// Scenario parameters that the figures need. Times are in nanoseconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ReschedulingReportParameters {
    pub(super) duration: Span,
    pub(super) warm_up: Span,
    /// Target for the mean response time.
    pub(super) target: Span,
    /// Length of the sliding window over which response times are averaged.
    pub(super) window: Span,
    pub(super) requests: Vec<String>,
    /// Times at which delays change.
    pub(super) changes: Vec<Moment>,
    /// True if the application's round trips are not measured.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_estimate: bool,
    /// True if the plan varies the load, although no call computes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) ignores_load: bool,
}
