//! Errors of runs and reports.

use std::io;
use std::path::PathBuf;

use longhaul_core::sanitize::{excerpt, shown_path};
use longhaul_formats::ReadError;
use longhaul_network::compat::{FromEngine, released};
use longhaul_report::plot::PlotError;

use crate::execute::{self, ExecuteError};
use crate::report;
use crate::run::{self, describe_settings};

#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    #[error("cannot {operation} {}: {error}", shown_path(.path))]
    File {
        operation: &'static str,
        path: PathBuf,
        error: io::Error,
    },
    #[error("{}: not in the format that longhaul writes: {}", shown_path(.path), excerpt(.what))]
    Content { path: PathBuf, what: String },
    #[error("{} contains a run of a different plan; name a new directory with --output", shown_path(.0))]
    OtherPlan(PathBuf),
    #[error("`{}` has changed since the run in {} was started; name a new directory with --output", excerpt(.name), shown_path(.run))]
    OtherInput { run: PathBuf, name: String },
    #[error("{} is outside the plan's folder; copy it into that folder", shown_path(.0))]
    OutsidePlan(PathBuf),
    #[error("`files` lists {}, which does not exist in the plan's folder", shown_path(.0))]
    MissingInput(PathBuf),
    #[error("{} contains a run {}; name a new directory with --output, or use the same options as that run", shown_path(.path), describe_settings(.settings))]
    OtherSettings {
        path: PathBuf,
        settings: Vec<(String, String)>,
    },
    #[error("{} is not a run directory: it has no plan.json; name a directory created by `longhaul run`", shown_path(.0))]
    NoRun(PathBuf),
    #[error("{} already exists and is not a run directory; name a new directory with --output", shown_path(.0))]
    Taken(PathBuf),
    #[error("{} contains trials of {strategy} that used a different version of its program; name a new directory with --output", shown_path(.path))]
    OtherProgram { path: PathBuf, strategy: String },
    #[error("{} already contains a run; add --resume to continue it", shown_path(.0))]
    Unasked(PathBuf),
}

impl FromEngine for DirectoryError {
    type Engine = run::DirectoryError;

    fn from_engine(error: Self::Engine) -> Self {
        use run::DirectoryError as Engine;
        match error {
            Engine::File {
                operation,
                path,
                error,
            } => Self::File {
                operation,
                path,
                error,
            },
            Engine::Content { path, what } => Self::Content { path, what },
            Engine::OtherPlan(path) => Self::OtherPlan(path),
            Engine::OtherInput { run, name } => Self::OtherInput { run, name },
            Engine::OutsidePlan(path) => Self::OutsidePlan(path),
            Engine::MissingInput(path) => Self::MissingInput(path),
            Engine::OtherSettings { path, settings } => Self::OtherSettings { path, settings },
            Engine::NoRun(path) => Self::NoRun(path),
            Engine::Taken(path) => Self::Taken(path),
            Engine::OtherProgram { path, strategy } => Self::OtherProgram { path, strategy },
            Engine::Unasked(path) => Self::Unasked(path),
            Engine::OtherProvenance { path, difference } => Self::File {
                operation: "use",
                path,
                error: io::Error::other(format!("the run was started with {difference}")),
            },
            Engine::Refused { path, reason } => Self::File {
                operation: "use",
                path,
                error: io::Error::other(reason),
            },
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum RunError {
    #[error("trial {id} ({strategy} on {topology}): {error}")]
    Trial {
        id: String,
        strategy: String,
        topology: String,
        error: ExecuteError,
    },
    #[error(transparent)]
    Directory(#[from] DirectoryError),
}

impl FromEngine for RunError {
    type Engine = execute::RunError;

    fn from_engine(error: Self::Engine) -> Self {
        use crate::execute::RunError as Engine;
        match error {
            Engine::Trial {
                id,
                strategy,
                topology,
                error,
            } => Self::Trial {
                id,
                strategy,
                topology,
                error,
            },
            Engine::Directory(error) => Self::Directory(released(error)),
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum ReportError {
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    Matrix(#[from] ReadError),
    #[error("figure {name}: {error}")]
    Plot { name: String, error: PlotError },
}

impl FromEngine for ReportError {
    type Engine = report::ReportError;

    fn from_engine(error: Self::Engine) -> Self {
        use report::ReportError as Engine;
        match error {
            Engine::Matrix(error) => Self::Matrix(error),
            Engine::Plot { name, error } => Self::Plot { name, error },
            Engine::Directory(error) => Self::Directory(released(error)),
        }
    }
}
