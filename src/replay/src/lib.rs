//! Follows a replay on a testbed, measures it, and judges each of its steps. Also records the
//! traces that replays play.

mod error;
pub mod loading;
mod measurement;
mod measurement_thread;
mod network_file_settings;
mod progress_tracker;
mod recording;
mod results;

pub use error::ReplayError;
pub use measurement::BackgroundMeasurement;
pub use measurement_thread::{MeasurementEvent, MeasurementHandle, RoundSchedule, WatchError};
pub use network_file_settings::NetworkFileSettings;
pub use progress_tracker::{ReplayEndReason, ReplayFrontend, ReplayTracker};
pub use recording::{PathSample, RecordingError, TraceRecorder};
pub use results::MeasuredReplay;
