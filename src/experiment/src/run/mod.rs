//! Runs trials, sequentially or in parallel, and stores their results in a run directory.

mod copy_trials;
mod delay_files;
mod description;
mod directory;
mod earlier_failures;
mod error;
mod file_operations;
mod lock;
mod missing_trials;
mod network_consistency;
mod network_settings;
mod plan_file_copies;
mod platform;
mod policy_program;
mod program_failure;
pub(crate) mod program_files;
mod program_inputs;
mod provenance;
mod resume;
mod runner;
mod simulation_executor;
mod tcp_record;
mod trial_record;

pub use description::{
    MetricDescription, PointDescription, RunDescription, StrategyDescription, TopologyDescription,
};
pub use directory::{CONVERSATION, RunDirectory};
pub(crate) use directory::{STARTING, TRIALS};
pub(crate) use error::describe_settings;
pub use error::{DirectoryError, UnusableFolderReason};
pub use file_operations::write_atomic;
pub(crate) use file_operations::{file_error, read_json, remove};
#[doc(hidden)]
pub use lock::RunLock;
pub(crate) use missing_trials::{list_trials, missing_trials};
pub(crate) use network_consistency::NetworkConsistencyCheck;
pub(crate) use network_settings::{NodeBackends, TrialNetworkSettings};
pub use plan_file_copies::PlanFileCopies;
pub use platform::{ExecutionPlatform, GuestKernel};
pub use policy_program::with_program;
pub use program_failure::ProgramFailure;
pub use program_inputs::{Executable, InputDigests};
pub(crate) use provenance::Provenance;
pub use provenance::ProvenanceMismatch;
pub(crate) use runner::failed;
pub use runner::{ExecuteError, FailedTrial, RunError, RunSummary, TrialExecutor, run};
pub(crate) use simulation_executor::simulated;
pub use simulation_executor::{SimulationExecutor, reading};
pub use tcp_record::TcpRecord;
pub use trial_record::{TrialRecord, versions};
pub(crate) use trial_record::{occurrences, with_other_program};
