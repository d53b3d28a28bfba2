//! The engine of experiments: it expands a plan into trials, runs them, stores their results in a
//! run directory, and derives a report from that directory.
//!
//! It knows no kind of experiment. Other crates, such as `longhaul-experiment-kinds`, add theirs to
//! the [`kind_registry`], and a program must link one of them to load a plan.
//!
//! # Layers
//!
//! Each layer imports only those before it, which `tests/tidy` checks.
//!
//! 1. [`plan`] parses the parts that all plans have, such as a [`plan::Topology`] or a
//!    [`plan::Claim`].
//! 2. [`lab`] gives real processes their nodes and network, as a [`lab::lab_trial::LabTrial`].
//! 3. [`kind_traits`] defines an [`ExperimentKind`](kind_traits::ExperimentKind), whose
//!    [`Scenario`](kind_traits::Scenario) runs a [`Trial`](kind_traits::Trial).
//! 4. [`trials`] resolves a plan with its kind into a [`trials::Plan`], and lists its trials.
//! 5. [`run`] stores a plan and its results in a [`run::RunDirectory`].
//! 6. [`execute`] fills that directory, with an [`execute::TrialExecutor`] for each testbed.
//! 7. [`report`] derives verdicts, tables and figures from it, as a [`report::Report`].
//! 8. `campaign` splits and merges runs, and [`search`] replays and shrinks failures.
//! 9. `session` combines all of these into the work of `longhaul run`.
//!
//! Plain values, such as a [`trial_outcome::TrialOutcome`], come before the first layer.
//!
//! # Example
//!
//! ```no_run
//! use std::path::Path;
//! use std::sync::atomic::AtomicBool;
//!
//! use longhaul_experiment::execute::{self, SimulationExecutor};
//! use longhaul_experiment::report;
//! use longhaul_experiment::run::{RunDescription, RunDirectory};
//! use longhaul_experiment::trials::Plan;
//!
//! let plan = Plan::load(Path::new("plan.yaml"), longhaul_formats::read_bytes)?;
//! let description = RunDescription::new(&plan, env!("CARGO_PKG_VERSION"));
//! let directory = RunDirectory::open(Path::new("runs/first"), &plan, &description, false)?;
//!
//! let trials: Vec<_> = plan.trials().collect();
//! let executor = SimulationExecutor::from_plan(&plan);
//! let stop = AtomicBool::new(false);
//! execute::run(&trials, &directory, &executor, 1, &stop, &|_, _| ())?;
//!
//! for claim in report::make(&directory, &description)?.judged {
//!     println!("{}: {}", claim.says, claim.verdict.word());
//! }
//! # anyhow::Ok(())
//! ```

pub mod campaign;
pub mod claims_page;
pub mod execute;
mod folder_listing;
pub mod kind_registry;
pub mod kind_traits;
pub mod lab;
pub mod link_change_event;
pub mod metric_validity;
pub mod plan;
pub mod plural;
pub mod program_failure;
pub mod report;
pub mod result_table;
pub mod run;
pub mod search;
pub mod session;
pub mod time_scale;
pub mod traces_file;
pub mod trial_outcome;
pub mod trials;
