//! The traffic between a namespace's workloads, read from Prometheus, the kernel's socket counters
//! or a file.

mod csv_file;
pub mod prometheus;
mod promql;
mod replica_traffic;
pub mod sockets;
mod waypoint_proxies;
mod workload_graph;

pub use csv_file::HEADER;
pub use promql::{MetricSourceQueries, SOURCES, WorkloadNameMap};
pub(crate) use replica_traffic::{ReplicaRouting, ReplicaTraffic, shares};
pub use workload_graph::{TrafficEdge, TrafficEndpoint, TrafficGraph};

use longhaul_core::sanitize::OneLine;

use crate::api::ApiError;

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
