//! The requests of the model application, and the probes and traffic totals that report them.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rand::RngExt;

use super::cluster::{Cluster, Pod, START};
use super::scenario::{API, Defect, HUB, NODES, ProbePath, Sensor};
use super::server::Server;
use crate::api::{ApiClient, ApiError};
use crate::cluster::ClusterSnapshot;
use crate::controller::TrafficAndDelaySource;
use crate::measured_delays::MeasuredDelays;
use crate::probe::schedule::Slot;
use crate::probe::{ProbeRequest, ProbeSample, ProbeSeries};
use crate::statistics::Moments;
use crate::test_fixtures::at;
use crate::time::Timestamp;
use crate::traffic::prometheus::{MetricQueries, MetricReadings};
use crate::traffic::{TrafficEdge, TrafficEndpoint, TrafficError, TrafficGraph};

const SLOW_MS: f64 = 2_000.0;
const REQUESTS_PER_SECOND: f64 = 50.0;
/// The probes in a second of their slot. A failed one takes the time of four.
const PROBES_PER_SECOND: usize = 8;
const PAGE_BYTES: f64 = 700.0;
const ERROR_BYTES: f64 = 150.0;

/// Returns the round trip from a node to the database outside the cluster.
fn database_ms(node: &str) -> f64 {
    if node == HUB { 30.0 } else { 1.0 }
}

/// The requests of one second.
#[derive(Debug, Clone, Default)]
pub(super) struct Second {
    requests: f64,
    /// The response time that users experience.
    pub(super) mean_ms: f64,
    /// The share of their requests that fail, without the scenario's noise.
    pub(super) failure_share: f64,
    /// True if a pod with a defect received requests.
    pub(super) is_harmed: bool,
    /// The round trips of the calls to the database.
    queries: Moments,
    probes: Vec<Option<f64>>,
}

#[derive(Debug)]
pub(super) struct Application {
    /// The factor on the request rate, and so on the response time.
    pub(super) load: f64,
    /// The calls from `api` to the database for each request of a user. Probes cause none.
    pub(super) queries: f64,
    seconds: Vec<Second>,
    /// The fraction of a failure that carries over to the next probe.
    carry: f64,
}

impl Default for Application {
    fn default() -> Self {
        Self {
            load: 1.0,
            queries: 0.0,
            seconds: Vec::new(),
            carry: 0.0,
        }
    }
}

impl Application {
    pub(super) fn last(&self, seconds: u64) -> &[Second] {
        &self.seconds[self
            .seconds
            .len()
            .saturating_sub(seconds.try_into().unwrap())..]
    }
}

impl Cluster {
    fn endpoints(&self, workload: usize) -> Vec<&Pod> {
        self.pods
            .iter()
            .filter(|pod| pod.workload == workload && pod.is_routed)
            .collect()
    }

    /// Returns the mean time and the share of failures of requests that call one endpoint of each
    /// Service on their path.
    fn respond(&self, path: ProbePath) -> (f64, f64) {
        let fronts = self.endpoints(0);
        let mut mean_ms = 2.0;
        let mut success = 1.0;
        for workload in (1..self.deployments.len()).filter(|workload| path.reaches(*workload)) {
            let endpoints = self.endpoints(workload);
            let count = endpoints.len().max(1) as f64;
            let mut working = 0.0;
            for pod in endpoints {
                let defect = if path == ProbePath::Full {
                    pod.defect(&self.scenario, self.now)
                } else {
                    Defect::None
                };
                if defect == Defect::Slow {
                    mean_ms += SLOW_MS / count;
                }
                for front in &fronts {
                    let ms = self
                        .network
                        .round_trip_ms(front.node.unwrap(), pod.node.unwrap());
                    mean_ms += ms / fronts.len() as f64 / count;
                }
                let has_exited = pod.deleted.is_some() && !self.deployments[workload].spec.has_hook;
                if defect != Defect::Failing && pod.ready_since.is_some() && !has_exited {
                    working += 1.0;
                }
            }
            success *= working / count;
        }
        (mean_ms * self.application.load, 1.0 - success)
    }

    /// Serves one second of requests.
    pub(super) fn serve(&mut self) {
        let mut second = Second {
            requests: REQUESTS_PER_SECOND * self.application.load,
            ..Second::default()
        };
        (second.mean_ms, second.failure_share) = self.respond(ProbePath::Full);
        let endpoints = self.endpoints(API);
        for pod in &endpoints {
            let queries = self.application.queries / endpoints.len() as f64;
            let ms = database_ms(pod.node.unwrap());
            second.mean_ms += queries * ms;
            second
                .queries
                .add(Moments::repeated(ms, queries * second.requests));
            second.is_harmed |= pod.defect(&self.scenario, self.now) != Defect::None;
        }
        let (probe_ms, failure_share) = self.respond(self.scenario.probe_path);
        let mut used = 0;
        while used < PROBES_PER_SECOND && !Slot::at(at(self.now)).is_quiet() {
            let carry = &mut self.application.carry;
            *carry = carry.fract() + failure_share;
            let is_answered = *carry < 1.0 && !self.noise.random_bool(self.scenario.noise);
            second
                .probes
                .push(is_answered.then_some(probe_ms * [0.97, 1.01, 0.99, 1.03][used % 4]));
            used += if is_answered { 1 } else { 4 };
        }
        self.application.seconds.push(second);
    }

    /// Returns the users' requests to the entry, as the scenario's sensor reports them.
    fn arrivals(&self, seconds: &[Second]) -> TrafficEdge {
        let mut total = TrafficEdge::default();
        for second in seconds {
            let failures = second.failure_share.max(self.scenario.noise);
            let mut edge = TrafficEdge {
                calls: Some(second.requests),
                ..TrafficEdge::default()
            };
            if self.scenario.sensor == Sensor::Mesh {
                edge.failed = Some(second.requests * failures);
                edge.milliseconds = Some(second.requests * second.mean_ms);
            } else if self.scenario.has_samples {
                let samples = &mut edge.samples;
                samples.response_ms = Moments::repeated(second.mean_ms, 8.0);
                samples.add_responses(PAGE_BYTES, 8.0 * (1.0 - failures));
                samples.add_responses(ERROR_BYTES, 8.0 * failures);
            }
            total.add(&edge);
        }
        total
    }
}

impl TrafficAndDelaySource for Server {
    fn traffic(
        &self,
        _: &dyn ApiClient,
        _: &ClusterSnapshot,
        window: Duration,
        _: Option<usize>,
    ) -> Result<TrafficGraph, TrafficError> {
        let cluster = self.cluster.lock();
        let length = window.as_secs().min(cluster.now - START);
        let seconds = cluster.application.last(length);
        let mut traffic = TrafficGraph::new("model", Duration::from_secs(length));
        let front = TrafficEndpoint::Workload("front".to_owned());
        let arriving = cluster.arrivals(seconds);
        traffic.add(TrafficEndpoint::Unknown, front.clone(), &arriving);
        if cluster.scenario.has_samples && cluster.scenario.sensor != Sensor::Mesh {
            let times = traffic
                .response_times
                .entry((TrafficEndpoint::Unknown, front.clone()))
                .or_default();
            for second in seconds {
                times.record(second.mean_ms, 8);
            }
        }
        let failed: f64 = seconds
            .iter()
            .map(|second| second.requests * second.failure_share)
            .sum();
        for (index, workload) in cluster.scenario.workloads.iter().enumerate().skip(1) {
            let retries = if index == API { 2.0 * failed } else { 0.0 };
            let edge = TrafficEdge {
                calls: arriving.calls.map(|calls| calls + retries),
                ..TrafficEdge::default()
            };
            traffic.add(
                front.clone(),
                TrafficEndpoint::Workload(workload.name.to_owned()),
                &edge,
            );
        }
        let database = TrafficEndpoint::Outside("192.0.2.99:5432".to_owned());
        let mut queries = TrafficEdge::default();
        for second in seconds {
            queries.samples.round_trip_ms.add(second.queries);
        }
        queries.calls = Some(queries.samples.round_trip_ms.count);
        traffic.add(
            TrafficEndpoint::Workload("api".to_owned()),
            database.clone(),
            &queries,
        );
        let known = NODES
            .into_iter()
            .filter(|node| {
                cluster.scenario.is_database_shared || cluster.count_on(API, Some(node)) > 0
            })
            .map(|node| (node.to_owned(), Moments::repeated(database_ms(node), 1.0)));
        traffic
            .outside_round_trips
            .insert(database, known.collect());
        Ok(traffic)
    }

    fn metrics(
        &self,
        _: &dyn ApiClient,
        queries: &MetricQueries,
        _: &str,
        window: Duration,
    ) -> MetricReadings {
        let mut readings = MetricReadings::default();
        if queries.latency.is_some() {
            let cluster = self.cluster.lock();
            let seconds = cluster.application.last(window.as_secs());
            let mut times: Vec<f64> = seconds.iter().map(|second| second.mean_ms).collect();
            times.sort_by(f64::total_cmp);
            readings.latency_ms = times.get(times.len() * 19 / 20).copied();
        }
        readings
    }

    fn delays(&self) -> Result<Option<MeasuredDelays>, ApiError> {
        let cluster = self.cluster.lock();
        Ok(Some(cluster.network.measurement(cluster.now)))
    }

    fn probe(&self, _: ProbeRequest) -> Box<dyn ProbeSeries> {
        Box::new(ModelProbe {
            cluster: Arc::clone(&self.cluster),
            started: at(self.cluster.lock().now),
        })
    }
}

struct ModelProbe {
    cluster: Arc<Mutex<Cluster>>,
    started: Timestamp,
}

impl ProbeSeries for ModelProbe {
    fn name(&self) -> &'static str {
        "/"
    }

    fn since(&self, start: Timestamp) -> Vec<ProbeSample> {
        let cluster = self.cluster.lock();
        let length = at(cluster.now).since(start.max(self.started));
        let times = cluster
            .application
            .last(length.as_secs())
            .iter()
            .flat_map(|second| &second.probes);
        times
            .map(|time| match *time {
                _ if cluster.scenario.probe_path == ProbePath::Blocked => {
                    ProbeSample::Rejected("cannot connect".to_owned())
                }
                Some(ms) => ProbeSample::Answered { ms, access_ms: 0.0 },
                None => ProbeSample::Failed("status 503".to_owned()),
            })
            .collect()
    }
}
