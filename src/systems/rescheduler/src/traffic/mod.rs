//! The traffic between a namespace's workloads, read from Prometheus, the kernel's socket counters
//! or a file.

mod csv_file;
mod entry_points;
mod ignored_callers;
pub mod prometheus;
mod promql;
mod replica_traffic;
pub mod sockets;
mod waypoint_proxies;
mod workload_graph;

pub use csv_file::HEADER;
pub use entry_points::ScarceTraffic;
pub use ignored_callers::{CallerPattern, IgnoredCallers, InvalidCallerPattern};
pub use promql::{MetricSourceQueries, SOURCES, WorkloadNameMap};
pub(crate) use replica_traffic::{ReplicaRouting, ReplicaTraffic, shares};
pub(crate) use workload_graph::CallSamples;
pub use workload_graph::{TrafficEdge, TrafficEndpoint, TrafficGraph};

use std::time::Duration;

use longhaul_core::sanitize::OneLine;

use self::prometheus::PrometheusClient;
use crate::api::{ApiClient, ApiError};
use crate::cluster::ClusterSnapshot;

/// Returns the users' traffic in the window that ends now, from Prometheus or else from the agents.
/// A caller that probes the namespace passes the number of probes that it sent in the window.
pub fn observe(
    api: &dyn ApiClient,
    prometheus: Option<&PrometheusClient>,
    snapshot: &ClusterSnapshot,
    window: Duration,
    probes: Option<usize>,
) -> Result<TrafficGraph, TrafficError> {
    let is_detecting = prometheus.is_some_and(|client| client.sources.len() > 1);
    let mut traffic = match prometheus
        .map(|client| client.observe(api, &snapshot.namespace, window))
    {
        // Without a mesh, Prometheus serves only the operator's own queries.
        Some(Err(missing @ TrafficError::NoSeries { .. })) if is_detecting => {
            let mut traffic = match sockets::observe(api, snapshot, window, probes.is_some()) {
                Err(TrafficError::NoAgents) => return Err(missing),
                result => result?,
            };
            let note =
                "Prometheus has no mesh metrics for this window, so the traffic agents were used";
            traffic.notes.push(note.to_owned());
            traffic
        }
        Some(result) => result?,
        None => sockets::observe(api, snapshot, window, probes.is_some())?,
    };
    traffic.remove_probes(probes.unwrap_or_default());
    Ok(traffic)
}

/// A failure to observe traffic. Missing data is always an error, never zero traffic.
#[derive(Debug, thiserror::Error)]
pub enum TrafficError {
    /// An error in an input file: a traffic table, a query file or a name mapping.
    #[error("{}", OneLine(.0))]
    File(String),
    #[error("cannot query Prometheus at {address}: {cause}")]
    Prometheus {
        address: String,
        cause: prometheus::QueryError,
    },
    #[error(
        "Prometheus has no series from {sources} for the namespace {namespace} in the last \
         {window}; check the namespace, and use a window of at least four scrape intervals"
    )]
    NoSeries {
        sources: String,
        namespace: String,
        window: String,
    },
    #[error(
        "this cluster has no traffic agents; install them (longhaul manifests traffic | kubectl \
         apply -f -), or pass the address of a service mesh's Prometheus with --prometheus"
    )]
    NoAgents,
    #[error("several namespaces have traffic agents ({0}); remove those that you did not install")]
    AmbiguousAgents(String),
    #[error(transparent)]
    Cluster(#[from] prometheus::ClusterError),
    #[error(
        "the traffic of the node {node} is unknown: {cause}; see: kubectl --namespace \
         longhaul-traffic get pods --output wide"
    )]
    Agent { node: String, cause: String },
    #[error("the namespace {0} has no running pods")]
    NoPods(String),
    #[error(transparent)]
    Api(#[from] ApiError),
}
