//! Loads a timeline, follows its replay on a testbed, measures it, and judges each of its steps.
//! Also measures the rounds of `watch`, and records the traces that replays play.
//!
//! A [`ReplayTracker`] reports each step while a [`BackgroundMeasurement`] probes the paths, and
//! [`MeasuredReplay`] has the result. A [`TraceRecorder`] appends measurements to a trace:
//!
//! ```no_run
//! use std::path::Path;
//! use std::time::SystemTime;
//!
//! use longhaul_replay::{PathSample, TraceRecorder};
//!
//! let sample = PathSample::gap("paris", "tokyo");
//! TraceRecorder::new(Path::new("day.csv"))?.append(SystemTime::now(), &[sample])?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod error;
pub mod loading;
mod measurement;
mod measurement_loop;
mod measurement_thread;
mod network_file_settings;
mod path_sample;
mod progress_tracker;
mod recording;
mod recording_tail;
mod results;
mod slow_rounds;

pub use error::ReplayError;
pub use measurement::BackgroundMeasurement;
pub use measurement_thread::{MeasurementEvent, MeasurementHandle, RoundSchedule, WatchError};
pub use network_file_settings::NetworkFileSettings;
pub use path_sample::{PathSample, ProbeTimes};
pub use progress_tracker::{ReplayEndReason, ReplayFrontend, ReplayTracker};
pub use recording::{RecordingError, TraceRecorder};
pub use recording_tail::{LockedTail, RecordedLine, RecordingTail};
pub use results::MeasuredReplay;
