//! Measures and adds latencies in a Kubernetes cluster.
//!
//! [`manifests()`] renders a [`ManifestSet`]. Its agents apply a [`NodeDelaysSpec`] or
//! [`PodDelaysSpec`], or each report their round trips in a [`LatenciesObject`]. Commands reach
//! these objects through [`kubectl::Kubectl`]. The feature `cluster` adds the programs that run in
//! the cluster.
//!
//! ```no_run
//! use std::time::SystemTime;
//!
//! use longhaul_kubernetes::{kubectl::Kubectl, latencies};
//!
//! let objects = Kubectl::default().latencies()?;
//! if let Some(matrix) = latencies(&objects, SystemTime::now()).matrix {
//!     println!("{}", matrix.round_trip(0, 1));
//! }
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

#[cfg(feature = "cluster")]
pub mod cluster;
mod cluster_ip_delays;
#[cfg(feature = "cluster")]
mod connectivity_monitor;
pub mod cron_job;
mod delay_changes;
mod delay_lifetime;
mod delay_verification;
pub mod kubectl;
mod latency_matrix;
mod manifests;
#[cfg(feature = "cluster")]
mod metrics;
mod node_delays;
mod node_latencies;
mod node_measurement;
mod node_timeline;
mod peer_selection;
mod pod_delays;
mod pod_delays_state;
mod pod_delays_validation;
mod pod_discovery;
mod pod_networks;
pub mod pod_options;
#[cfg(feature = "cluster")]
mod pod_start_sync;
#[cfg(feature = "cluster")]
mod proxy_files;
#[cfg(feature = "cluster")]
mod qos_labels;
pub mod recorded_paths;
mod region_pod;
mod row_assignment;
#[cfg(feature = "cluster")]
pub mod scheduler_extender;
#[cfg(test)]
mod schema_tests;
mod serde_units;
mod service_entrances;
mod service_ports;
mod spec_parsing;
mod stored_intent;
#[cfg(test)]
mod stored_objects_tests;
pub mod testbeds;
pub mod workloads;
#[cfg(feature = "cluster")]
mod zone_latencies;

pub use delay_lifetime::instant;
pub use latency_matrix::{ClusterLatencies, PathRtt, latencies, measured_matrix};
pub use manifests::{
    DEFAULT_IMAGE, DEFAULT_SCHEDULER_IMAGE, KubernetesVersion, ManifestOptions, ManifestSet,
    manifests, parse_image,
};
pub use node_delays::{
    DELAYS_KIND, DELAYS_PLURAL, NodeDelaysSpec, NodeDelaysStatus, Path, UnvalidatedNodeDelays,
    ValidatedSpec,
};
pub use node_latencies::{
    CONFIG_MAP, Condition, GROUP, KIND, KubernetesObject, LatenciesObject, Metadata,
    NodeLatenciesSpec, NodeLatenciesStatus, PLURAL, PathLatency, Peer, VERSION, read_row,
};
pub use node_timeline::NodeTimeline;
pub use peer_selection::{MAX_FULL_MESH_NODES, MeasuringAgent, peers_of};
pub use pod_delays::{
    NodeState, POD_DELAYS_KIND, POD_DELAYS_NAME, POD_DELAYS_PLURAL, PodDelaysSpec, PodDelaysStatus,
    RegionDelays, RegionPath, UnsupportedImpairment,
};
pub use pod_discovery::{PODS, PodError, PodQuery, REGION};
pub use region_pod::{RegionPod, region_of};
pub use spec_parsing::SpecError;

/// The testbed name used by all agent sessions on a cluster's nodes.
pub const TESTBED: &str = "kubernetes";
