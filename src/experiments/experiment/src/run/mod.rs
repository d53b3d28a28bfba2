//! The run directory, which stores a plan, its inputs and the results of its trials.

mod copy_trials;
mod create;
mod delay_files;
mod description;
mod directory;
mod earlier_failures;
mod error;
mod file_operations;
mod layout;
mod lock;
mod missing_trials;
mod network_consistency;
mod network_settings;
mod open;
mod plan_file_copies;
mod platform;
pub(crate) mod program_files;
mod program_inputs;
mod provenance;
mod provenance_mismatch;
mod resume;
mod tcp_file;
mod trial_record;

pub use description::{MetricDescription, RunDescription};
pub use directory::RunDirectory;
pub(crate) use error::describe_settings;
pub use error::{DirectoryError, UnusableFolderReason};
pub use file_operations::write_atomic;
pub(crate) use file_operations::{file_error, read_json, remove};
pub use layout::CONVERSATION;
pub(crate) use layout::TRIALS;
#[doc(hidden)]
pub use lock::RunLock;
pub(crate) use missing_trials::{list_trials, missing_trials};
pub(crate) use network_consistency::NetworkConsistencyCheck;
pub(crate) use network_settings::TrialNetworkSettings;
pub use plan_file_copies::PlanFileCopies;
pub use platform::{ExecutionPlatform, GuestKernel};
pub use program_inputs::{Executable, InputDigests};
pub(crate) use provenance::Provenance;
pub use provenance_mismatch::ProvenanceMismatch;
pub use trial_record::versions;
pub(crate) use trial_record::{occurrences, with_other_program};
