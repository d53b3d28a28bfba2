//! Measures the rounds of `watch`.
//!
//! A [`MeasurementHandle`] follows a [`RoundSchedule`] on a thread of its own, and reports each
//! [`MeasurementEvent`].

mod measurement_loop;
mod measurement_thread;
mod slow_rounds;

pub use measurement_thread::{MeasurementEvent, MeasurementHandle, RoundSchedule, WatchError};
