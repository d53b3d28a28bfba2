//! The engine of experiments: plans, trials, run directories and reports.
//!
//! It knows no kind of experiment. Other crates add theirs to the [`kind_registry`].
//!
//! - [`plan`]: pure; parses and validates YAML into a [`plan::Plan`], and derives its trials.
//! - [`kind_traits`]: the traits that an experiment kind implements.
//! - [`run`]: the runner and the run directory.
//! - `campaign`: runs that are split over machines, merged, or repeated until they are decided.
//! - [`lab`]: shared code for trials with real processes.
//! - [`report`]: verdicts, tables, figures and the page that are derived from a run directory.

#[doc(hidden)]
pub mod campaign;
pub mod claims_page;
#[doc(hidden)]
pub mod compat;
pub mod execute;
pub mod failure_reason;
mod folder_listing;
pub mod kind_registry;
pub mod kind_traits;
pub mod lab;
pub mod link_change_event;
pub mod metric_validity;
pub mod plan;
mod plural;
pub mod program_failure;
pub mod report;
pub mod result_table;
pub mod run;
pub mod search;
pub mod time_scale;
pub mod trial_outcome;
pub mod trials;
