//! Runs trials in the simulator, in a lab or in virtual time, and stores them in a run directory.

mod drawn_links;
mod estimate;
pub mod external_program;
mod lab_executor;
mod policy_program;
mod runner;
mod simulation_executor;
pub mod virtual_time;

pub use estimate::{about, estimate};
pub use lab_executor::{LabExecutor, ProgressCallback};
pub use policy_program::with_program;
pub use runner::{ExecuteError, FailedTrial, RunError, RunSummary, TrialExecutor, run};
pub use simulation_executor::{SimulationExecutor, reading};
