//! The requests of the model application, and the probes and traffic totals that report them.

use std::sync::Arc;
use std::time::Duration;

use longhaul_matrix::DelayMatrix;
use parking_lot::Mutex;

use super::cluster::{Cluster, START};
use super::scenario::{API, Defect, HUB, Sensor};
use super::server::Server;
use crate::api::{ApiClient, ApiError};
use crate::cluster::ClusterSnapshot;
use crate::controller::{RunningProbe, TrafficAndDelaySource};
use crate::test_fixtures::{at, delays};
use crate::time::Timestamp;
use crate::traffic::{TrafficEdge, TrafficEndpoint, TrafficError, TrafficGraph};

const ROUND_TRIP_MS: u64 = 20;
const SLOW_MS: f64 = 2_000.0;
const REQUESTS_PER_SECOND: f64 = 50.0;

/// The requests of one second.
#[derive(Debug, Clone, Copy)]
pub(super) struct Second {
    requests: f64,
    mean_ms: f64,
    pub(super) failure_share: f64,
    /// True if a pod with a defect received requests.
    pub(super) is_harmed: bool,
    probes: [Option<f64>; 4],
}

#[derive(Debug)]
pub(super) struct Application {
    /// The factor on the request rate, and so on the response time.
    pub(super) load: f64,
    seconds: Vec<Second>,
    /// The fraction of a failure that carries over to the next probe.
    carry: f64,
}

impl Default for Application {
    fn default() -> Self {
        Self {
            load: 1.0,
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
    /// Serves one second of requests. Each calls one endpoint of every Service.
    pub(super) fn serve(&mut self) {
        let mut mean_ms = 2.0;
        let mut success = 1.0;
        let mut is_harmed = false;
        for workload in 1..self.deployments.len() {
            let endpoints = self
                .pods
                .iter()
                .filter(|pod| pod.workload == workload && pod.is_routed);
            let count = endpoints.clone().count().max(1) as f64;
            let mut working = 0.0;
            for pod in endpoints {
                let defect = pod.defect(&self.scenario, self.now);
                is_harmed |= defect != Defect::None;
                if defect == Defect::Slow {
                    mean_ms += SLOW_MS / count;
                } else if pod.node != Some(HUB) {
                    mean_ms += ROUND_TRIP_MS as f64 / count;
                }
                let has_exited = pod.deleted.is_some() && !self.deployments[workload].spec.has_hook;
                if defect != Defect::Failing && pod.ready_since.is_some() && !has_exited {
                    working += 1.0;
                }
            }
            success *= working / count;
        }
        let Application {
            load,
            seconds,
            carry,
        } = &mut self.application;
        mean_ms *= *load;
        let failure_share = 1.0 - success;
        let probes = [0.97, 1.01, 0.99, 1.03].map(|noise| {
            *carry = carry.fract() + failure_share;
            (*carry < 1.0).then_some(mean_ms * noise)
        });
        seconds.push(Second {
            requests: REQUESTS_PER_SECOND * *load,
            mean_ms,
            failure_share,
            is_harmed,
            probes,
        });
    }
}

impl TrafficAndDelaySource for Server {
    fn traffic(
        &self,
        _: &dyn ApiClient,
        _: &ClusterSnapshot,
        window: Duration,
    ) -> Result<TrafficGraph, TrafficError> {
        let cluster = self.cluster.lock();
        let seconds = window.as_secs().min(cluster.now - START);
        let mut calls = 0.0;
        let mut failed = 0.0;
        let mut milliseconds = 0.0;
        for second in cluster.application.last(seconds) {
            calls += second.requests;
            failed += second.requests * second.failure_share;
            milliseconds += second.requests * second.mean_ms;
        }
        let is_meshed = cluster.scenario.sensor == Sensor::Mesh;
        let front = TrafficEndpoint::Workload("front".to_owned());
        let mut traffic = TrafficGraph::new("model", Duration::from_secs(seconds));
        let arriving = TrafficEdge {
            calls: Some(calls),
            failed: is_meshed.then_some(failed),
            milliseconds: is_meshed.then_some(milliseconds),
            ..TrafficEdge::default()
        };
        traffic.add(
            TrafficEndpoint::Node(HUB.to_owned()),
            front.clone(),
            &arriving,
        );
        for (index, workload) in cluster.scenario.workloads.iter().enumerate().skip(1) {
            let retries = if index == API { 2.0 * failed } else { 0.0 };
            let edge = TrafficEdge {
                calls: Some(calls + retries),
                ..TrafficEdge::default()
            };
            traffic.add(
                front.clone(),
                TrafficEndpoint::Workload(workload.name.to_owned()),
                &edge,
            );
        }
        Ok(traffic)
    }

    fn delays(&self) -> Result<Option<DelayMatrix>, ApiError> {
        Ok(Some(delays(3, |_, _| ROUND_TRIP_MS * 500)))
    }

    fn probe(&self, _: &str, _: Duration) -> Box<dyn RunningProbe> {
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

impl RunningProbe for ModelProbe {
    fn since(&self, start: Timestamp) -> Vec<Option<f64>> {
        let cluster = self.cluster.lock();
        let length = at(cluster.now).since(start.max(self.started));
        cluster
            .application
            .last(length.as_secs())
            .iter()
            .flat_map(|second| second.probes)
            .collect()
    }
}
