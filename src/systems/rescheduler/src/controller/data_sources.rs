//! The sources of the controller's measurements: traffic, delays, probes and metrics.

use std::time::Duration;

use crate::api::{ApiClient, ApiError};
use crate::cluster::ClusterSnapshot;
use crate::http_client::HttpsClient;
use crate::measured_delays::MeasuredDelays;
use crate::probe::{ProbeRequest, ProbeSeries, Prober};
use crate::traffic::prometheus::{MetricQueries, MetricReadings, PrometheusClient};
use crate::traffic::{self, TrafficError, TrafficGraph};

/// The controller's view of everything but the API server.
pub trait TrafficAndDelaySource {
    /// Returns the traffic of a snapshot's namespace in a window that ends now. `probes` is the
    /// number of probes in that window, if the namespace is probed.
    fn traffic(
        &self,
        api: &dyn ApiClient,
        snapshot: &ClusterSnapshot,
        window: Duration,
        probes: Option<usize>,
    ) -> Result<TrafficGraph, TrafficError>;
    /// Returns the latest measured delays.
    fn delays(&self) -> Result<Option<MeasuredDelays>, ApiError>;
    fn probe(&self, request: ProbeRequest) -> Box<dyn ProbeSeries>;
    /// Evaluates the operator's own queries.
    fn metrics(
        &self,
        api: &dyn ApiClient,
        queries: &MetricQueries,
        namespace: &str,
        window: Duration,
    ) -> MetricReadings;
}

/// The sources of traffic and delay data, which are chosen when the rescheduler is installed.
pub struct DataSources<'a> {
    /// The Prometheus server to query. If `None`, the traffic agents are used.
    pub prometheus: Option<&'a PrometheusClient>,
    /// Returns the latest measured delays.
    pub delays: &'a (dyn Fn() -> Result<Option<MeasuredDelays>, ApiError> + Sync),
    /// The client for probes with TLS.
    pub https: HttpsClient,
}

impl TrafficAndDelaySource for DataSources<'_> {
    fn traffic(
        &self,
        api: &dyn ApiClient,
        snapshot: &ClusterSnapshot,
        window: Duration,
        probes: Option<usize>,
    ) -> Result<TrafficGraph, TrafficError> {
        traffic::observe(api, self.prometheus, snapshot, window, probes)
    }

    fn delays(&self) -> Result<Option<MeasuredDelays>, ApiError> {
        (self.delays)()
    }

    fn metrics(
        &self,
        api: &dyn ApiClient,
        queries: &MetricQueries,
        namespace: &str,
        window: Duration,
    ) -> MetricReadings {
        queries.read(api, self.prometheus, namespace, window)
    }

    fn probe(&self, request: ProbeRequest) -> Box<dyn ProbeSeries> {
        let https = self.https;
        Box::new(Prober::start(request.name.clone(), move || {
            request.send(https)
        }))
    }
}
