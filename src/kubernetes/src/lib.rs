//! Latencies between the nodes of a Kubernetes cluster.
//!
//! ```text
//! refresh ─► NodeLatencies/n1 … nN (peers) ─► agent of each node ─► status (round trips) ─► refresh ─► ConfigMap longhaul-matrix
//! ```

mod as_text;
#[cfg(feature = "cluster")]
pub mod cluster;
#[cfg(feature = "cluster")]
mod contact;
mod delays;
#[cfg(feature = "cluster")]
mod effect;
#[cfg(feature = "cluster")]
pub mod extender;
#[cfg(feature = "cluster")]
mod instances;
pub mod kubectl;
mod lifetime;
mod manifests;
mod matrix;
#[cfg(feature = "cluster")]
mod metrics;
mod networks;
mod objects;
mod peers;
mod pod_delays;
#[cfg(feature = "cluster")]
mod pod_peers;
mod pod_state;
mod pod_task;
mod pods;
#[cfg(feature = "cluster")]
mod qos;
mod region_pod;
#[cfg(test)]
mod schema_tests;
mod services;
mod spec;
#[doc(hidden)]
pub mod testbeds;
#[cfg(feature = "cluster")]
mod topology;
#[doc(hidden)]
pub mod workloads;

pub use delays::{
    DELAYS_KIND, DELAYS_PLURAL, Declared, DelaysObject, NodeDelaysSpec, NodeDelaysStatus, Path,
    Task,
};
pub use lifetime::instant;
pub use manifests::{
    DEFAULT_IMAGE, DEFAULT_SCHEDULER_IMAGE, ManifestOptions, Release, Set, manifests, parse_image,
};
pub use matrix::{Latencies, Round, latencies};
pub use networks::{PodNetworks, StrayPod};
pub use objects::{
    CONFIG_MAP, Condition, GROUP, KIND, Metadata, NodeLatenciesSpec, NodeLatenciesStatus, Object,
    PLURAL, PathLatency, Peer, Row, VERSION, read_row,
};
#[allow(deprecated)]
pub use peers::MAX_WHOLE;
pub use peers::{Agent, MAX_FULL_MESH_NODES, peers_of};
pub use pod_delays::{
    NodeState, NotKept, POD_DELAYS_KIND, POD_DELAYS_NAME, POD_DELAYS_PLURAL, PodDelaysSpec,
    PodDelaysStatus, RegionDelays, RegionPath,
};
pub use pods::{KeptDelays, PODS, PodChoice, PodError, REGION, RegionPodsError};
pub use region_pod::{RegionPod, region_of};
pub use spec::SpecError;

/// The testbed name used by all agent sessions on a cluster's nodes.
pub const TESTBED: &str = "kubernetes";
