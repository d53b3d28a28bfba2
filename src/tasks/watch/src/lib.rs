//! Measures the rounds of `watch`, and records the traces that replays play.
//!
//! A [`TraceRecorder`] appends measurements to a trace:
//!
//! ```no_run
//! use std::path::Path;
//! use std::time::SystemTime;
//!
//! use longhaul_watch::{PathSample, TraceRecorder};
//!
//! let sample = PathSample::gap("paris", "tokyo");
//! TraceRecorder::new(Path::new("day.csv"))?.append(SystemTime::now(), &[sample])?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod example_recording;
mod measurement_loop;
mod measurement_thread;
mod path_sample;
mod recording;
mod recording_tail;
mod slow_rounds;

pub use example_recording::example_recording;
pub use measurement_thread::{MeasurementEvent, MeasurementHandle, RoundSchedule, WatchError};
pub use path_sample::{PathSample, ProbeTimes};
pub use recording::{RecordingError, TraceRecorder};
pub use recording_tail::{LockedTail, RecordedLine, RecordingTail};
