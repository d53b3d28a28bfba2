//! Runs trials, sequentially or in parallel, and stores their results in a run directory.

mod admission;
mod delays;
mod description;
mod directory;
mod error;
mod failure;
mod files;
mod inputs;
mod lock;
mod missing;
mod network;
mod platform;
mod program;
pub(crate) mod program_files;
mod provenance;
mod record;
mod resume;
mod retry;
mod runner;
mod simulation;
mod sources;
mod tcp;
mod transfer;

pub(crate) use admission::Admission;
pub use description::{
    Description, MetricDescription, PointDescription, StrategyDescription, TopologyDescription,
};
pub use directory::{CONVERSATION, RunDirectory};
pub(crate) use directory::{STARTING, TRIALS};
pub(crate) use error::describe_settings;
pub use error::{DirectoryError, Refusal};
pub use failure::ProgramFailure;
pub use files::write_atomic;
pub(crate) use files::{file_error, read_json, remove};
pub use inputs::{Inputs, Tool};
#[doc(hidden)]
pub use lock::RunLock;
pub(crate) use missing::{list_trials, missing_trials};
pub(crate) use network::{Backends, Network};
pub use platform::{Guest, Platform};
pub use program::with_program;
pub use provenance::Difference;
pub(crate) use provenance::Provenance;
pub use record::{TrialRecord, versions};
pub(crate) use record::{occurrences, with_other_program};
pub(crate) use runner::failed;
pub use runner::{Ended, ExecuteError, Executor, FailedTrial, RunError, run};
pub(crate) use simulation::simulated;
pub use simulation::{Simulation, reading};
pub use sources::Sources;
pub use tcp::TcpRecord;
