//! Loads a timeline, follows its replay on a testbed, measures it, and judges each of its steps.
//!
//! A [`ReplayTracker`] reports each step while a [`BackgroundMeasurement`] probes the paths, and
//! [`MeasuredReplay`] has the result.

mod error;
pub mod loading;
mod measurement;
mod network_file_settings;
mod progress_tracker;
mod results;

pub use error::ReplayError;
pub use measurement::BackgroundMeasurement;
pub use network_file_settings::NetworkFileSettings;
pub use progress_tracker::{ReplayEndReason, ReplayFrontend, ReplayTracker};
pub use results::MeasuredReplay;
