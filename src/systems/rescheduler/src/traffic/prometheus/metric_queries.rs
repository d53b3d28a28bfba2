//! The operator's own queries for the latency and the errors of an application.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use longhaul_core::sanitize::short;

use super::{PrometheusClient, QueryError, samples};
use crate::api::ApiClient;

/// The reason why a query's result is no evidence.
#[derive(Debug, thiserror::Error)]
enum MetricError {
    #[error("needs a server; name one with --prometheus")]
    NoServer,
    #[error("failed: {0}")]
    Query(#[from] QueryError),
    #[error("has a warning: {}", short(.0, 300))]
    Warning(String),
    #[error("has no data; check its names, and that the window holds four scrapes")]
    Empty,
    #[error("returns {0} series; aggregate them to one, as with max(...)")]
    Several(usize),
    #[error("returns {0}; a latency must be in seconds, and errors a share from 0 to 1")]
    OutOfRange(f64),
    #[error("has a range that would reach back before the moves; use [$window]")]
    LongRange,
    #[error("is stale: its last sample is {0:.0} s old")]
    Stale(f64),
    #[error("hides the age of its samples; select them with avg_over_time(NAME[$window])")]
    UnknownAge,
}

/// Queries that each return one series. They may contain `$namespace` and `$window`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MetricQueries {
    /// The 95th percentile of the users' response times, in seconds.
    pub latency: Option<String>,
    /// The share of requests that fail, from 0 to 1.
    pub errors: Option<String>,
}

/// The results of [`MetricQueries`] for one window.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct MetricReadings {
    pub(crate) queries: MetricQueries,
    pub latency_ms: Option<f64>,
    pub error_share: Option<f64>,
    problems: Vec<String>,
}

impl MetricReadings {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Describes the queries that have no usable value.
    pub fn problem(&self) -> Option<String> {
        (!self.problems.is_empty()).then(|| self.problems.join("; "))
    }
}

impl MetricQueries {
    pub fn is_empty(&self) -> bool {
        self.latency.is_none() && self.errors.is_none()
    }

    /// Evaluates the queries for the window that ends now.
    pub fn read(
        &self,
        api: &dyn ApiClient,
        prometheus: Option<&PrometheusClient>,
        namespace: &str,
        window: Duration,
    ) -> MetricReadings {
        let mut problems = Vec::new();
        let queries = [
            ("latency", &self.latency, 86_400.0),
            ("error", &self.errors, 1.0),
        ];
        let [seconds, error_share] = queries.map(|(name, template, max)| {
            let query = template
                .as_ref()?
                .replace("$namespace", namespace)
                .replace("$window", &format!("{}s", window.as_secs()));
            prometheus
                .ok_or(MetricError::NoServer)
                .and_then(|client| client.fresh_value(api, &query, window, max))
                .inspect_err(|error| problems.push(format!("the {name} query {error}")))
                .ok()
        });
        MetricReadings {
            queries: self.clone(),
            latency_ms: seconds.map(|seconds| seconds * 1e3),
            error_share,
            problems,
        }
    }
}

impl PrometheusClient {
    /// Returns the value of a query, if its samples lie in the window.
    fn fresh_value(
        &self,
        api: &dyn ApiClient,
        query: &str,
        window: Duration,
        max: f64,
    ) -> Result<f64, MetricError> {
        let range = longest_range(query);
        if range > Some(window) {
            return Err(MetricError::LongRange);
        }
        let value = self.single_value(api, query)?;
        if !(0.0..=max).contains(&value) {
            return Err(MetricError::OutOfRange(value));
        }
        // Without a range, Prometheus repeats the last sample for five minutes. Anything but a
        // plain selector has the time of its evaluation.
        if range.is_none() {
            let age = self.single_value(api, &format!("time() - timestamp({query}\n)"))?;
            if age <= 0.0 {
                return Err(MetricError::UnknownAge);
            }
            if age > window.as_secs_f64() {
                return Err(MetricError::Stale(age));
            }
        }
        Ok(value)
    }

    fn single_value(&self, api: &dyn ApiClient, query: &str) -> Result<f64, MetricError> {
        let credentials = self.read_credentials()?;
        let mut warnings = Vec::new();
        let found = samples(
            &self.send(api, &credentials, query)?,
            &credentials,
            &mut warnings,
        )?;
        if let Some(warning) = warnings.pop() {
            return Err(MetricError::Warning(warning));
        }
        match found.as_slice() {
            [only] if !only.value.is_nan() => Ok(only.value),
            [] | [_] => Err(MetricError::Empty),
            several => Err(MetricError::Several(several.len())),
        }
    }
}

fn longest_range(query: &str) -> Option<Duration> {
    query
        .split('[')
        .skip(1)
        .filter_map(|rest| humantime::parse_duration(rest.split([']', ':']).next()?).ok())
        .max()
}
