//! The [`ExperimentKind`] and [`Scenario`] implementations for service chains.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::build_scenario::scenario;
use super::metrics::{FAILURE_METRICS, validity};
use super::{ChainsScenario, METRICS, figures, simulate};
use crate::shared_plan_fields::describe_profile;
use longhaul_experiment::kind_traits::{
    ExperimentKind, FigureInput, KindReportSections, ReportParameters, Scenario, SimulationResult,
    Trial, TrialClock, TrialError,
};
use longhaul_experiment::metric_validity::MetricValidity;
use longhaul_experiment::plan::{
    PlanBuildError, PlanErrorKind, PolicyDescriptor, ScenarioInput, Strategy,
};
use longhaul_experiment::trial_outcome::MetricSpec;
use longhaul_external_policies::PolicyConnection;
use longhaul_policies::chains::{self, Place, Solver, integer_program};
use longhaul_policies::parameters::Value as Parameter;
use longhaul_report::page::Block;

/// Name of this kind's section in a plan.
const NAME: &str = "chains";

/// The experiment kind in which requests visit chains of services.
pub(crate) static KIND: ChainsKind = ChainsKind;

pub(crate) struct ChainsKind;

impl ExperimentKind for ChainsKind {
    fn name(&self) -> &'static str {
        NAME
    }

    fn title(&self) -> &'static str {
        "Scheduling chains of services"
    }

    fn template(&self) -> &'static str {
        include_str!("template.yaml")
    }

    fn policies(&self) -> Vec<PolicyDescriptor> {
        chains::policies()
            .map(|policy| PolicyDescriptor {
                kind: NAME,
                name: policy.name,
                what: policy.what,
                parameters: policy.parameters,
            })
            .collect()
    }

    fn program(&self) -> Option<PolicyDescriptor> {
        Some(PolicyDescriptor::program(NAME))
    }

    fn metrics(&self) -> Option<&'static [MetricSpec]> {
        Some(&FAILURE_METRICS)
    }

    fn scenario(&self, input: &ScenarioInput) -> Result<Arc<dyn Scenario>, PlanBuildError> {
        Ok(Arc::new(scenario(input)?))
    }

    fn read_report_parameters(&self, stored: Value) -> serde_json::Result<ReportParameters> {
        ReportParameters::read::<ChainsReportParameters>(NAME, stored)
    }
}

/// Scenario parameters that the figures need.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ChainsReportParameters {
    /// Total service time of a request, in milliseconds.
    pub work_ms: f64,
}

impl Scenario for ChainsScenario {
    fn metrics(&self) -> &'static [MetricSpec] {
        if self.failures.is_empty() {
            &METRICS
        } else {
            &FAILURE_METRICS
        }
    }

    fn describe(&self) -> Vec<(String, String)> {
        let hosts = format!(
            "{}, each with {} cores and up to {} concurrent requests ({} services × {} replicas)",
            self.services * self.replicas,
            self.cores,
            self.actors,
            self.services,
            self.replicas
        );
        let link = format!(
            "{} delay within a region, {}, {} bytes per message, latencies scaled by {}",
            self.link.within_region, self.link.rate, self.message, self.link.latency_factor
        );
        let mut rows = [
            ("duration", self.duration.to_string()),
            ("requests", describe_profile(&self.load)),
            ("hosts", hosts),
            ("processing time per service", self.work.to_string()),
            ("links", link),
            ("latency limit per chain", self.within.to_string()),
            ("power of a busy core", format!("{} W", self.core_power)),
        ]
        .map(|(name, value)| (name.to_owned(), value))
        .to_vec();
        rows.extend(
            self.events
                .iter()
                .map(|(at, link)| (format!("at {at}"), link.describe())),
        );
        if !self.failures.is_empty() {
            rows.push((
                "time until a failed host is avoided".to_owned(),
                self.detection.to_string(),
            ));
        }
        rows.extend(
            self.failures
                .iter()
                .map(|(at, failure)| (format!("at {at}"), failure.describe())),
        );
        rows
    }

    fn report_parameters(&self) -> ReportParameters {
        let work_ms = self.work.as_millis_f64() * self.services as f64;
        ReportParameters::new(NAME, ChainsReportParameters { work_ms })
    }

    /// Returns `true` for strategies with a real `solver`, whose computing time is measured by the
    /// wall clock.
    fn is_timed(&self, strategy: &Strategy) -> bool {
        strategy
            .parameters
            .iter()
            .any(|(name, value)| name == "solver" && value != Parameter::Choice("assumed"))
    }

    fn check(&self, strategy: &Strategy) -> Result<(), PlanErrorKind> {
        let policy = chains::find(strategy.policy.name);
        let place = policy.map(|policy| (policy.place)(&strategy.parameters));
        match place {
            Some(Place::Central(central))
                if central.solver == Solver::Milp
                    && !integer_program::fits(self.services, self.replicas) =>
            {
                Err(PlanErrorKind::Bounds {
                    what: "replicas",
                    value: self.replicas.to_string(),
                    wanted: "smaller for `solver: milp`, whose memory use grows with the square \
                        of `replicas`; reduce it or use `solver: labels`",
                })
            }
            _ => Ok(()),
        }
    }

    fn simulate(&self, trial: &Trial, clock: TrialClock) -> Result<SimulationResult, TrialError> {
        let policy = trial.strategy.policy.name;
        let policy = chains::find(policy).ok_or(TrialError::UnknownPolicy(policy))?;
        simulate::simulate(self, policy, trial, clock)
    }

    fn simulate_program(
        &self,
        trial: &Trial,
        _: TrialClock,
        connection: &mut dyn PolicyConnection,
    ) -> Option<Result<SimulationResult, TrialError>> {
        Some(simulate::simulate_program(self, trial, connection).map_err(TrialError::Program))
    }
}

impl KindReportSections for ChainsReportParameters {
    fn headlines(&self) -> Vec<&str> {
        vec!["makespan", "unfinished", "schedulerLoad", "emissions"]
    }

    fn figures(&self, input: &FigureInput) -> Vec<Block> {
        figures::figures(self, input)
    }

    fn shared(&self) -> &'static str {
        "receive the same requests"
    }

    fn validity(&self, metric: &str) -> MetricValidity {
        validity(metric)
    }

    fn caveat(&self) -> Option<&'static str> {
        Some(
            "Whether the central scheduler or the sidecars are faster depends on the decision \
             times that the plan assumes for them. The sweep shows where the result changes. \
             Links never saturate, and lost requests are not retried.",
        )
    }
}
