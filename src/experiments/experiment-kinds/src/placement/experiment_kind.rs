//! The [`ExperimentKind`] and [`Scenario`] implementations for placement.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::build_scenario::placing;
use super::metrics::{PROCESSOR_TIME, validity};
use super::plan_schema::PlacementDocument;
use super::scenario_description::describe;
use super::solve::solve;
use super::{
    ALIKE_METRICS, InitialPlacement, METRICS, PlacementScenario, ServiceSource, compare, figures,
};
use longhaul_core::yaml::Located;
use longhaul_experiment::kind_traits::{
    ExperimentKind, FigureInput, KindReportSections, ReportParameters, Scenario, SimulationResult,
    Trial, TrialClock, TrialError, TrialRecord,
};
use longhaul_experiment::metric_validity::{MetricValidity, Occasions};
use longhaul_experiment::plan::{
    NodeDraw, PlanBuildError, PolicyDescriptor, ScenarioInput, Strategy,
};
use longhaul_experiment::trial_outcome::MetricSpec;
use longhaul_external_policies::PolicyConnection;
use longhaul_external_policies::common_messages::parameters;
use longhaul_external_policies::placement_protocol::ProgramPlacer;
use longhaul_policies::placement::{self, Setting};
use longhaul_report::page::Block;

/// Name of this kind's section in a plan.
const NAME: &str = "placement";

/// The experiment kind that assigns services to nodes.
pub(crate) static KIND: PlacementKind = PlacementKind;

pub(crate) struct PlacementKind;

#[derive(Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
struct PlanSections {
    /// Experiment in which policies assign services to nodes.
    placement: Located<PlacementDocument>,
}

#[cfg(feature = "schema")]
longhaul_core::written_as!(PlacementScenario: PlanSections);

impl ExperimentKind for PlacementKind {
    fn name(&self) -> &'static str {
        NAME
    }

    fn title(&self) -> &'static str {
        "Placing services"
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

    fn program(&self) -> Option<PolicyDescriptor> {
        Some(PolicyDescriptor::program(NAME))
    }

    fn scenario(&self, input: &ScenarioInput) -> Result<Arc<dyn Scenario>, PlanBuildError> {
        let own: PlanSections = input.parse()?;
        input.undisturbed()?;
        let scenario = placing(&own.placement.value, input)?;
        if scenario.start != InitialPlacement::Nowhere {
            input.warn_of_idle_placers();
        }

        input.draws(NodeDraw::Order);
        Ok(Arc::new(scenario))
    }

    fn read_report_parameters(&self, stored: Value) -> serde_json::Result<ReportParameters> {
        ReportParameters::read::<PlacementReportParameters>(NAME, stored)
    }
}

/// Scenario parameters that the placement figures need.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PlacementReportParameters {
    /// True if all services are identical members of one group, like the pods of the network-aware
    /// scheduler study.
    pub alike: bool,
    /// Number of services on each topology.
    pub services: Vec<usize>,
    pub timed: bool,
}

impl Scenario for PlacementScenario {
    fn metrics(&self) -> &'static [MetricSpec] {
        if self.is_alike() {
            &ALIKE_METRICS
        } else {
            &METRICS
        }
    }

    fn describe(&self) -> Vec<(String, String)> {
        describe(self)
    }

    fn report_parameters(&self) -> ReportParameters {
        let services = match &self.services {
            ServiceSource::Graph { graph, .. } => vec![graph.services.len()],
            ServiceSource::Generated(generated) => vec![generated.services],
            ServiceSource::Alike { counts, .. } => counts.clone(),
        };
        let parameters = PlacementReportParameters {
            alike: self.is_alike(),
            services,
            timed: self.time.is_some(),
        };
        ReportParameters::new(NAME, parameters)
    }

    fn simulate(&self, trial: &Trial, clock: TrialClock) -> Result<SimulationResult, TrialError> {
        let name = trial.strategy.policy.name;
        let policy = placement::find(name).ok_or(TrialError::UnknownPolicy(name))?;
        let setting = Setting {
            parameters: trial.strategy.parameters.clone(),
            stream: trial.streams.stream("policy", 0),
        };
        let outcome = solve(self, trial, clock, &mut *placement::build(policy, setting))?;
        Ok(SimulationResult { outcome, events: 0 })
    }

    fn simulate_program(
        &self,
        trial: &Trial,
        clock: TrialClock,
        connection: &mut dyn PolicyConnection,
    ) -> Option<Result<SimulationResult, TrialError>> {
        Some(self.solve_by_program(trial, clock, connection))
    }

    fn is_timed(&self, _: &Strategy) -> bool {
        true
    }
}

impl PlacementScenario {
    /// Runs a trial in which an external program places the services. Overloaded nodes are counted
    /// in the same way as for built-in policies.
    fn solve_by_program(
        &self,
        trial: &Trial,
        clock: TrialClock,
        connection: &mut dyn PolicyConnection,
    ) -> Result<SimulationResult, TrialError> {
        let parameters = parameters(&trial.strategy.free);
        let mut placer = ProgramPlacer::start(connection, &parameters, program_seed(trial), false)?;
        let mut outcome = solve(self, trial, clock, &mut placer)?;
        // The clock counts only longhaul's own process.
        outcome
            .clocked
            .insert(PROCESSOR_TIME.name.to_string(), f64::NAN);
        placer.check()?;
        Ok(SimulationResult { outcome, events: 0 })
    }
}

/// Returns the seed of an external placer. It has 53 bits because some JSON parsers read numbers as
/// floats.
pub(crate) fn program_seed(trial: &Trial) -> u64 {
    trial.streams.below("program", 0).seed() >> 11
}

impl KindReportSections for PlacementReportParameters {
    fn headlines(&self) -> Vec<&str> {
        if self.alike {
            vec!["time", "latency", "cpuAllocated", "memoryAllocated"]
        } else {
            vec!["ratio", "missed", "time"]
        }
    }

    fn figures(&self, input: &FigureInput) -> Vec<Block> {
        figures::figures(self, input)
    }

    fn validity(&self, metric: &str) -> MetricValidity {
        validity(metric)
    }

    fn occasions(&self, metric: &str) -> Option<Occasions> {
        matches!(metric, "cost" | "ratio").then_some(Occasions {
            metrics: &["cost", "startCost"],
            noun: "call between nodes",
        })
    }

    fn is_idle(&self, record: &TrialRecord) -> bool {
        // New services do not count as moves.
        record.metric("moves") == Some(0.0) && record.metric("cost") == record.metric("startCost")
    }

    fn shared(&self) -> &'static str {
        "solve the same problem"
    }

    fn caveat(&self) -> Option<&'static str> {
        Some(
            "Placements are computed, not deployed. Their cost is traffic times delay, not the \
             latency that users would see. Computing times depend on this machine and its other \
             load, and vary between runs. Trials are timed one at a time.",
        )
    }

    fn compare(&self, records: &mut [TrialRecord]) {
        compare(records);
    }
}
