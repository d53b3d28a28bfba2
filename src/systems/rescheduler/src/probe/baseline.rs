//! A short comparison of one URL's responses before and after a migration between zones.

use std::thread;
use std::time::Duration;

use super::{ProbeRequest, ProbeSample};
use crate::curl_client;
use crate::verdict::{
    MeasurementWindow, ProbeMeasurement, ResponseStats, RollbackThresholds, judge,
};

const PROBES: usize = 20;
const INTERVAL: Duration = Duration::from_millis(250);

/// A deterioration of the responses that calls for a rollback.
#[derive(Debug, thiserror::Error)]
pub enum ResponseRegression {
    #[error("all requests to {url} fail: {cause}")]
    Unreachable { url: String, cause: String },
    /// The response time or the failure rate rose. Holds a description.
    #[error("{0}")]
    Worse(String),
}

/// Response statistics of a URL, measured before a change.
#[derive(Debug, Clone, Copy)]
pub struct ResponseBaseline(Option<ProbeMeasurement>);

fn send_series(url: &str) -> Vec<ProbeSample> {
    let request = ProbeRequest {
        url: url.to_owned(),
        ..ProbeRequest::default()
    };
    std::iter::repeat_with(|| {
        thread::sleep(INTERVAL);
        request.send(curl_client::get)
    })
    .take(PROBES)
    .collect()
}

impl ResponseBaseline {
    /// Sends a series of probes, which takes five seconds or more.
    pub fn measure(url: &str) -> Self {
        Self(ProbeMeasurement::new(&send_series(url)))
    }

    /// Probes `url` again, and returns an error if the responses are so much worse than `before`
    /// that the controller would roll back. Without a baseline, only failed requests are
    /// considered.
    pub fn compare(before: Option<&Self>, url: &str) -> Result<(), ResponseRegression> {
        let samples = send_series(url);
        let after = ProbeMeasurement::new(&samples)
            .map(|after| after.all)
            .filter(|after| after.good > 0.0)
            .ok_or_else(|| ResponseRegression::Unreachable {
                url: url.to_owned(),
                cause: samples[0].error().unwrap_or_default().to_owned(),
            })?;
        let before = before.and_then(|before| before.0).map_or(
            ResponseStats {
                good: PROBES as f64,
                failed: 0.0,
                ..after
            },
            |before| before.all,
        );
        let [before, after] = [before, after].map(MeasurementWindow::from_responses);
        match judge(before, after, RollbackThresholds::default()) {
            (verdict, change) if verdict.is_harmful() => Err(ResponseRegression::Worse(change)),
            _ => Ok(()),
        }
    }
}
