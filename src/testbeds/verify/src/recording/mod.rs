//! Records the traces that reports read and replays play.
//!
//! ```no_run
//! use std::path::Path;
//! use std::time::SystemTime;
//!
//! use longhaul_verify::recording::{PathSample, TraceRecorder};
//!
//! let sample = PathSample::gap("paris", "tokyo");
//! TraceRecorder::new(Path::new("day.csv"))?.append(SystemTime::now(), &[sample])?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod example;
mod path_sample;
mod recorder;
mod tail;

pub use example::example_recording;
pub use path_sample::{PathSample, ProbeTimes};
pub use recorder::{RecordingError, TraceRecorder};
pub use tail::{LockedTail, RecordedLine, RecordingTail};
