//! Follows a replay on a testbed, measures it, and judges each of its steps.

mod error;
mod measurement;
mod network_file_settings;
mod progress_tracker;
mod results;

pub use error::ReplayError;
pub use measurement::BackgroundMeasurement;
pub use network_file_settings::NetworkFileSettings;
pub use progress_tracker::{ReplayEndReason, ReplayFrontend, ReplayTracker};
pub use results::MeasuredReplay;
