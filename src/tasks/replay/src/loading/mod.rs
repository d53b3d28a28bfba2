//! Loads the timeline of a replay from its files.
//!
//! [`TimelineOptions::load`] reads the files through a [`TimelineReader`]. The resulting
//! [`LoadedTimeline`] is then bound to the nodes of a testbed.

mod error;
mod load_timeline;
mod loaded_timeline;
mod rate_trace;
mod reader;
#[cfg(test)]
mod tests;
pub mod wrapped_trace;

pub use error::TimelineLoadError;
pub use load_timeline::TimelineOptions;
pub use loaded_timeline::LoadedTimeline;
pub use rate_trace::{ParseTargetError, RateTrace, parse_link, parse_path};
pub use reader::{ReaderError, TimelineReader};
