//! The work of `longhaul run`: completes its options, resumes a run, runs the missing trials here
//! or as a job, adds repetitions until the claims are decided, and examines failures.
//!
//! A [`PreparedRun`] validates the options without creating the run directory, and a
//! [`RunSession`] then runs it. The caller supplies the plan and the testbeds through
//! [`RunResources`], and shows the progress through a [`SessionObserver`].

mod cluster_job;
mod environment;
mod error;
mod failure_search;
mod load_plan;
mod local_trials;
mod observer;
mod options;
mod passes;
mod prepared_run;
mod resources;
mod trial_selection;

pub use cluster_job::JobOutcome;
pub use error::SessionError;
pub use failure_search::FailureFindings;
pub use observer::{SessionEvent, SessionObserver, TrialObserver};
pub use options::{JobOptions, RunOptions};
pub use passes::{RunPassOutcome, RunSession, SessionOutcome};
pub use prepared_run::PreparedRun;
pub use resources::{PlanAdjustments, RunResources};
pub use trial_selection::TrialSelection;
