//! Experiments with arbitrary real programs. A plan starts them, puts them under load, injects
//! faults and measures the results.

mod build;
mod command;
mod document;
mod events;
mod figures;
mod json;
mod kind;
mod lab;
mod lab_file;
mod measure;
mod mentioned;
mod output;
mod template;
mod words;

pub(crate) use kind::KIND;
pub use lab_file::{LIST, LabProgram, LabProgramList, LabPrograms};

use std::path::PathBuf;

use self::command::{Command, Ready};
use self::events::Change;
use self::measure::Measure;
use longhaul_core::units::{Moment, Span};
use longhaul_experiment::outcome::Metric;

/// The programs of a plan and the events that affect them.
#[derive(Debug, Clone)]
pub struct Programs {
    /// Commands that run in order before the trial's clock starts.
    prepare: Vec<Preparation>,
    /// Time between all programs being ready and the start of the trial's clock.
    warm_up: Span,
    /// Time during which the load runs.
    duration: Span,
    start: Vec<Service>,
    load: Vec<Command>,
    events: Vec<(Moment, Change)>,
    measures: Vec<Measure>,
    /// All metrics that are computed from the programs' output and result files.
    metrics: Vec<Metric>,
    /// Files next to the plan that programs need although no command names them.
    files: Vec<PathBuf>,
}

/// A program that runs as long as the trial.
#[derive(Debug, Clone)]
struct Service {
    name: String,
    command: Command,
    ready: Option<Ready>,
}

/// A setup command that runs to completion before the trial's clock starts.
#[derive(Debug, Clone)]
struct Preparation {
    command: Command,
    /// Index of the program that must be ready first.
    after: Option<usize>,
}

#[cfg(test)]
mod tests;
