//! [`Scenario`] and the [`Trial`] that it runs. They share a file because a trial refers to its
//! sweep point, which holds the scenario.

use std::any::Any;
use std::fmt::{Debug, Display};
use std::sync::Arc;

use super::report_sections::ReportParameters;
use crate::lab::lab_trial::LabTrial;
use crate::plan::{PlanErrorKind, Strategy, TestbedLabels, Topology, TrialId};
use crate::time_scale::TimeScale;
use crate::trial_outcome::{MetricSpec, TrialOutcome};
use longhaul_core::units::Span;
use longhaul_external_policies::{PolicyConnection, ReplyError};
use longhaul_matrix::DelayMatrix;
use longhaul_policies::placement::ProblemError;
use longhaul_sim::RandomStreams;

/// An experiment that runs on the topologies of a plan.
pub trait Scenario: Any + Debug + Send + Sync {
    /// Returns the metrics that this scenario's trials report.
    fn metrics(&self) -> &[MetricSpec];

    /// Describes the scenario as name-value pairs.
    fn describe(&self) -> Vec<(String, String)>;

    /// Returns the scenario parameters that the report needs.
    fn report_parameters(&self) -> ReportParameters;

    /// Returns why trials cannot run on `testbed` and what to use instead, or `None` if they can.
    fn unsupported(&self, _testbed: TestbedLabels) -> Option<&'static str> {
        None
    }

    /// Checks that this scenario supports a strategy. The caller adds the source location to the
    /// error.
    fn check(&self, _strategy: &Strategy) -> Result<(), PlanErrorKind> {
        Ok(())
    }

    /// Returns the delay matrices that take effect during a trial, with their labels.
    fn later_delays(&self) -> Vec<(String, &DelayMatrix)> {
        Vec::new()
    }

    /// Returns notes on settings that may not have the effect that they suggest.
    fn notes(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns the files and programs that a strategy's commands need.
    fn dependencies(&self, _strategy: &Strategy) -> CommandDependencies {
        CommandDependencies::default()
    }

    /// Runs a trial in the simulator.
    fn simulate(&self, trial: &Trial, clock: TrialClock) -> Result<SimulationResult, TrialError>;

    /// Runs a trial whose policy is an external program. Returns `None` if this kind does not
    /// support external programs.
    fn simulate_program(
        &self,
        _trial: &Trial,
        _clock: TrialClock,
        _connection: &mut dyn PolicyConnection,
    ) -> Option<Result<SimulationResult, TrialError>> {
        None
    }

    /// Returns `true` if the strategy's computing time is measured. Such trials run one at a time.
    fn is_timed(&self, _strategy: &Strategy) -> bool {
        false
    }

    /// Adds the comparison with the simulation to the outcome of a lab trial.
    fn compare(&self, _lab: &mut TrialOutcome, _simulated: &TrialOutcome) {}

    /// Returns the implementation that uses real processes, or `None` if this kind can only be
    /// simulated.
    fn real_processes(&self) -> Option<&dyn RealProcessScenario> {
        None
    }
}

/// An experiment that runs with real processes.
pub trait RealProcessScenario {
    /// Checks that a lab can run the experiment at the given time scale.
    fn check(&self, scale: TimeScale) -> Result<(), PlanErrorKind>;

    /// Returns the duration of a trial, in plan time.
    fn duration(&self) -> Span;

    /// Runs a trial. All of its programs have exited when this returns, even on error.
    fn run(&self, trial: &Trial, lab: LabTrial) -> anyhow::Result<TrialOutcome>;
}

/// One point of a sweep: the plan with one combination of varied values.
#[derive(Debug, Clone)]
pub struct SweepPoint {
    /// The swept values as `(axis label, value)` pairs; empty for the plan as written.
    pub varied: Vec<(String, String)>,
    pub topologies: Vec<Topology>,
    pub strategies: Vec<Strategy>,
    pub scenario: Arc<dyn Scenario>,
}

#[derive(Debug, Clone, Copy)]
pub struct Trial<'a> {
    pub id: TrialId,
    /// The trial's sweep point.
    pub point: &'a SweepPoint,
    pub topology: &'a Topology,
    pub strategy: &'a Strategy,
    /// Random number streams. For a given topology and repetition, they are the same for all
    /// strategies and sweep points, which therefore see the same clients, instances and service
    /// times.
    pub streams: RandomStreams,
    /// Random streams for choosing nodes. With `redraw: false`, they are the same in all
    /// repetitions.
    pub layout: RandomStreams,
}

impl Trial<'_> {
    /// Returns the layout of a repetition with these `streams` that draws its own nodes.
    pub(crate) fn own_layout(streams: RandomStreams) -> RandomStreams {
        streams.below("layout", 0)
    }

    /// Returns `false` if all repetitions share their layout, as with `redraw: false`.
    pub fn has_own_layout(&self) -> bool {
        self.layout == Self::own_layout(self.streams)
    }
}

/// The programs and files that a plan's commands refer to.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CommandDependencies {
    /// Executables of the commands.
    pub programs: Vec<String>,
    /// Arguments that may name files next to the plan.
    pub files: Vec<String>,
    /// Files that must exist next to the plan.
    pub needed: Vec<String>,
}

/// The reason why a trial has no outcome.
#[derive(Debug, thiserror::Error)]
pub enum TrialError {
    /// The strategy's external program failed.
    #[error("the program {0}")]
    Program(#[from] ReplyError),
    #[error(transparent)]
    Problem(#[from] ProblemError),
    #[error("`{0}` is not a policy for this kind of experiment")]
    UnknownPolicy(&'static str),
    /// The scenario needs real processes, for the given reason.
    #[error("{0}")]
    NotSimulated(&'static str),
    #[error("the solver finds no route within {0}; raise `chains.within`")]
    NoRoute(Span),
    /// A simulated process could not start.
    #[error(transparent)]
    Start(Box<dyn std::error::Error + Send + Sync>),
}

/// A scenario's description as human-readable name-value pairs.
#[derive(Default)]
pub struct ScenarioDescription(pub Vec<(String, String)>);

impl ScenarioDescription {
    pub fn add(&mut self, name: &str, value: impl Display) {
        self.0.push((name.to_owned(), value.to_string()));
    }
}

/// The result of a simulated trial.
#[derive(Debug, Clone, PartialEq)]
pub struct SimulationResult {
    pub outcome: TrialOutcome,
    /// Number of events that the simulator processed, which may be 0.
    pub events: u64,
}

/// A reading of the wall clock and the CPU clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TrialClockReading {
    /// Wall time since an arbitrary origin.
    pub elapsed: Span,
    /// CPU time of all threads of this process since an arbitrary origin.
    pub processor: Span,
}

/// A function that reads the wall clock and the CPU clock. Policies with a time limit call it
/// often.
pub type TrialClock<'a> = &'a (dyn Fn() -> TrialClockReading + Sync);
