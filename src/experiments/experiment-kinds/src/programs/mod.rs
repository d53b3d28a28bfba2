//! Experiments with arbitrary real programs. A plan starts them, puts them under load, injects
//! faults and measures the results.

mod active_faults;
mod build;
mod command_template;
mod events;
mod experiment_kind;
mod fault;
mod figures;
pub mod history;
mod json_columns;
mod lab;
mod lab_file;
pub mod lab_supervisor;
mod metric_definition;
mod node_command;
mod plan_schema;
mod printed_metrics;
mod random_faults;
mod referenced_files;
mod scenario_description;

pub(crate) use experiment_kind::KIND;
pub use fault::MAX_FAULTS;
pub use lab_file::LabPrograms;

use std::path::PathBuf;

use self::events::TimelineEvent;
use self::history::ConsistencyCheck;
use self::metric_definition::MetricDefinition;
use self::node_command::{NodeCommand, ReadinessCheck, ReadyCondition};
use self::random_faults::FaultLimits;
use longhaul_core::units::{Moment, Span};
use longhaul_experiment::trial_outcome::MetricSpec;

/// The programs of a plan and the events that affect them.
#[derive(Debug, Clone)]
pub struct ProgramsScenario {
    /// Commands that run in order before the trial's clock starts.
    prepare: Vec<SetupCommand>,
    /// Time between all programs being ready and the start of the trial's clock.
    warm_up: Span,
    /// Time during which the load runs.
    duration: Span,
    start: Vec<LongRunningProgram>,
    load: Vec<NodeCommand>,
    workload: Option<Workload>,
    events: Vec<(Moment, TimelineEvent)>,
    /// The bounds of the faults that each trial draws, if it draws any.
    faults: Option<FaultLimits>,
    roles: Vec<NodeRoleQuery>,
    /// Commands that judge a trial after its loads have ended.
    checks: Vec<NodeCommand>,
    /// The built-in checks of the clients' history.
    consistency_checks: Vec<ConsistencyCheck>,
    definitions: Vec<MetricDefinition>,
    /// All metrics that are computed from the programs' output and result files.
    metrics: Vec<MetricSpec>,
    /// Files next to the plan that programs need although no command names them.
    files: Vec<PathBuf>,
}

/// Operations that longhaul generates, and performs through a user's program.
#[derive(Debug, Clone)]
struct Workload {
    adapter: NodeCommand,
    /// The nodes that are asked; `None` for all.
    servers: Option<Vec<longhaul_core::topology::NodeName>>,
    settings: longhaul_external_policies::workload::WorkloadSettings,
}

/// A program that runs as long as the trial.
#[derive(Debug, Clone)]
struct LongRunningProgram {
    name: String,
    command: NodeCommand,
    readiness: Option<ReadinessCheck>,
    restarts_on_failure: bool,
}

impl LongRunningProgram {
    /// Returns `true` if the program is ready once it listens on a port.
    fn listens(&self) -> bool {
        let condition = self.readiness.as_ref().map(|ready| &ready.condition);
        matches!(condition, Some(ReadyCondition::Port(_)))
    }

    /// Returns `true` if the program must not end by itself with this exit code. One without a
    /// readiness check that exits with 0 is a job, and not a server.
    fn is_crash(&self, code: i32) -> bool {
        !self.command.may_fail && (code != 0 || self.readiness.is_some())
    }
}

/// A name for the node that a command prints, such as `leader`.
#[derive(Debug, Clone)]
struct NodeRoleQuery {
    name: String,
    command: NodeCommand,
}

/// A setup command that runs to completion before the trial's clock starts.
#[derive(Debug, Clone)]
struct SetupCommand {
    command: NodeCommand,
    /// Index of the program that must be ready first.
    after: Option<usize>,
}

#[cfg(test)]
mod fault_tests;
#[cfg(test)]
mod tests;
