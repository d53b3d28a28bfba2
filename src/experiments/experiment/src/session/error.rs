//! [`SessionError`]: why a run cannot start or continue.

use std::io;
use std::path::PathBuf;

use crate::campaign::engine::EngineError;
use crate::execute::RunError;
use crate::report::ReportError;
use crate::run::DirectoryError;
use longhaul_core::sanitize::excerpt;
use longhaul_core::storage::output_directory::OutputDirectoryError;
use longhaul_uml::UmlError;

/// The advice for an option that requires virtual time.
pub(super) const USE_VIRTUAL_TIME: &str =
    "set `testbed: virtual` in the plan, or add --set testbed=virtual";

#[derive(Debug, thiserror::Error)]
pub enum SessionError {
    #[error("cannot read {}", .file.display())]
    SkipList { file: PathBuf, source: io::Error },
    #[error("the plan has no strategy `{name}`; its strategies are {}", .known.join(", "))]
    UnknownStrategy { name: String, known: Vec<String> },
    #[error("the plan has no trial `{name}`; its trial IDs range from p0-t0-r0-s0 to {last}")]
    UnknownTrial { name: String, last: String },
    #[error(
        "--workers only applies to simulation and virtual time; lab trials run one at a time, so \
         that they do not disturb each other"
    )]
    WorkersInRealTime,
    #[error(
        "--until-decided needs a claim (an expected result) in the plan; add one under `claims:`"
    )]
    NothingToDecide,
    #[error(
        "--seeds and --record require virtual time; {}. In real time, search with --repetitions N \
         --until-failure",
        USE_VIRTUAL_TIME
    )]
    NeedsVirtualTime,
    #[error("--until-failure does not apply to simulations; set `testbed` to lab or virtual")]
    SearchInSimulation,
    #[error(
        "both the plan and an option set {field}; replace the option with --set {field}=VALUE",
        field = excerpt(.0)
    )]
    KernelOptionSetTwice(String),
    #[error(
        "--engine only applies to trials in simulation, labs and virtual time, but the plan has \
         `testbed: {0}`"
    )]
    JobOnRemoteTestbed(&'static str),
    #[error("{} has a submitted job whose results are not merged yet", .run.display())]
    UnmergedJob { run: PathBuf, engine: &'static str },
    #[error(
        "cannot fetch the remaining results of job {id} (to continue without them, delete {})",
        .folder.display()
    )]
    UnreadJob {
        id: String,
        folder: PathBuf,
        source: Box<EngineError>,
    },
    #[error(
        "{error}\njob {id} may still be running, and {left} trials are not merged; attach again, \
         or delete {} if the job has ended",
        .folder.display()
    )]
    LostJob {
        id: String,
        folder: PathBuf,
        left: usize,
        error: Box<EngineError>,
    },
    #[error(transparent)]
    OutputDirectory(#[from] OutputDirectoryError),
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    Run(#[from] RunError),
    #[error(transparent)]
    Report(#[from] ReportError),
    #[error(transparent)]
    Engine(#[from] EngineError),
    #[error(transparent)]
    Kernel(#[from] UmlError),
    /// A failed trial could not be replayed or shrunk.
    #[error(transparent)]
    Investigation(anyhow::Error),
    /// The caller's resources or observer returned this error.
    #[error(transparent)]
    Caller(#[from] anyhow::Error),
}
