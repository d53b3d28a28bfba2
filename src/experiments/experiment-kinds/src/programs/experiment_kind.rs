//! The [`ExperimentKind`] and [`Scenario`] implementations for real programs.

use std::sync::Arc;

use serde_json::Value;

use super::build::programs;
use super::events::fault_kinds;
use super::fault::FaultKind;
use super::figures::ProgramsReportParameters;
use super::referenced_files::dependencies;
use super::{ProgramsScenario, figures};
use longhaul_core::units::Moment;
use longhaul_experiment::kind_traits::{
    CommandDependencies, ExperimentKind, FigureInput, KindReportSections, RealProcessScenario,
    ReportParameters, Scenario, SimulationResult, Trial, TrialClock, TrialError,
};
use longhaul_experiment::plan::{
    PlanBuildError, PolicyDescriptor, ScenarioInput, Strategy, TestbedKind, TestbedLabels,
};
use longhaul_experiment::trial_outcome::MetricSpec;
use longhaul_netns::program::ResourceLimits;
use longhaul_report::page::Block;

/// Name of this kind's section in a plan.
const NAME: &str = "programs";

/// Error message for an attempt to simulate this kind.
const NOT_SIMULATED: &str =
    "real programs cannot be simulated; set `testbed` to lab, virtual, hosts or kubernetes";

/// Maximum number of metrics that get their own figure.
const MAX_HEADLINES: usize = 6;

/// The experiment kind that runs real programs on the nodes of a lab.
pub(crate) static KIND: ProgramsKind = ProgramsKind;

pub(crate) struct ProgramsKind;

impl ExperimentKind for ProgramsKind {
    fn name(&self) -> &'static str {
        NAME
    }

    fn title(&self) -> &'static str {
        "Real programs"
    }

    fn template(&self) -> &'static str {
        include_str!("template.yaml")
    }

    fn policies(&self) -> Vec<PolicyDescriptor> {
        Vec::new()
    }

    fn unnamed(&self) -> Option<PolicyDescriptor> {
        Some(PolicyDescriptor {
            kind: NAME,
            name: NAME,
            what: "the plan's own programs, with parameters",
            parameters: &[],
        })
    }

    fn draws_faults(&self) -> bool {
        true
    }

    fn scenario(&self, input: &ScenarioInput) -> Result<Arc<dyn Scenario>, PlanBuildError> {
        Ok(Arc::new(programs(input)?))
    }

    fn read_report_parameters(&self, stored: Value) -> serde_json::Result<ReportParameters> {
        ReportParameters::read::<ProgramsReportParameters>(NAME, stored)
    }
}

impl Scenario for ProgramsScenario {
    fn notes(&self) -> Vec<String> {
        self.shell_warnings().collect()
    }

    fn metrics(&self) -> &[MetricSpec] {
        &self.metrics
    }

    fn describe(&self) -> Vec<(String, String)> {
        self.description().0
    }

    fn report_parameters(&self) -> ReportParameters {
        let events = self.events.iter();
        let headlines = self.metrics.iter().take(MAX_HEADLINES);
        let drawn = self
            .definitions
            .iter()
            .filter(|measure| measure.is_drawn())
            .map(|measure| (measure.name.clone(), measure.axis.clone()));
        let parameters = ProgramsReportParameters {
            duration: self.duration,
            events: events
                .map(|(at, change)| (*at, change.describe(self)))
                .collect(),
            headlines: headlines.map(|metric| metric.name.to_string()).collect(),
            drawn: drawn.collect(),
        };
        ReportParameters::new(NAME, parameters)
    }

    fn unsupported(&self, testbed: TestbedLabels) -> Option<&'static str> {
        let testbed = TestbedKind::from(testbed);
        if testbed == TestbedKind::Virtual
            && self
                .commands()
                .iter()
                .any(|command| command.limits != ResourceLimits::default())
        {
            return Some(
                "in virtual time, computation takes no time and --memory limits all programs \
                 together; remove `cores` and `memory`",
            );
        }
        if testbed.is_simulated() {
            return Some(NOT_SIMULATED);
        }
        let drawn = self.faults.iter().flat_map(|faults| faults.kinds.clone());
        let mut kinds = drawn.chain(fault_kinds(&self.events));
        (testbed != TestbedKind::Virtual && kinds.any(FaultKind::needs_virtual_time))
            .then_some("`powerLoss` and `skew` work only in virtual time; set `testbed: virtual`")
    }

    fn dependencies(&self, strategy: &Strategy) -> CommandDependencies {
        dependencies(self, &strategy.free)
    }

    fn simulate(&self, _: &Trial, _: TrialClock) -> Result<SimulationResult, TrialError> {
        Err(TrialError::NotSimulated(NOT_SIMULATED))
    }

    fn real_processes(&self) -> Option<&dyn RealProcessScenario> {
        Some(self)
    }
}

impl KindReportSections for ProgramsReportParameters {
    fn headlines(&self) -> Vec<&str> {
        self.headlines.iter().map(String::as_str).collect()
    }

    fn figures(&self, input: &FigureInput) -> Vec<Block> {
        figures::figures(self, input)
    }

    fn timeline(&self) -> &[(Moment, String)] {
        &self.events
    }

    fn shared(&self) -> &'static str {
        "run one after the other on the same nodes"
    }
}
