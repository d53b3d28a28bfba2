//! The status of a `Rescheduler` as its clients read it. Performs no I/O.

use serde::Deserialize;

use longhaul_core::units::Span;

use super::custom_resource::Status;

/// A `Rescheduler` object, of which only the status is read.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct ReschedulerOverview {
    status: Status,
}

impl ReschedulerOverview {
    /// Returns why the controller is not ready, or `None` if it is.
    pub fn problem(&self) -> Option<&str> {
        match self
            .status
            .conditions
            .iter()
            .find(|condition| condition.kind == "Ready")
        {
            Some(ready) if ready.status == "True" => None,
            Some(ready) => Some(&ready.message),
            None => Some("the rescheduler has not checked the namespace yet"),
        }
    }

    /// Returns the mean response time in the last window, if any request was answered.
    pub fn response_time(&self) -> Option<Span> {
        self.status.response_time.as_ref()?.parse().ok()
    }

    /// Returns the number of rollbacks whose moves are still barred.
    pub fn rollbacks(&self) -> usize {
        // All moves of one rollback are barred with the same timestamp.
        self.status
            .budget
            .barred
            .chunk_by(|a, b| a.at == b.at)
            .count()
    }

    /// Returns the relative error of the last predicted gain.
    pub fn prediction_error(&self) -> Option<f64> {
        let gain = self.status.last_gain?;
        Some((1.0 - gain.observed_ms / gain.predicted_ms).abs())
    }
}
