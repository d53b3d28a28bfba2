//! Observes the workloads of a Kubernetes namespace, recommends moves and carries them out.
//!
//! ```text
//! traffic ─┐
//! cluster ─┼─► recommend ─► controller ─► PodMove ─► moves
//! delays ──┘                    ▲
//! traffic, probe ─► verdict ────┘
//! ```
//!
//! All requests to a cluster go through the trait [`api::ApiClient`], so the command line
//! (`kubectl`) and the controller (`kube`) run the same code. This crate is not part of the public
//! API.
//!
//! A [`cluster::ClusterSnapshot`] and a [`traffic::TrafficGraph`] lead to a
//! [`recommend::Recommendation`]. Each of its moves becomes a [`moves::PodMove`], and the
//! [`controller::Controller`] repeats these steps.
//!
//! ```no_run
//! use std::time::Duration;
//!
//! use longhaul_rescheduler::{api::ApiClient, cluster::ClusterSnapshot, traffic};
//!
//! fn print_traffic(api: &dyn ApiClient) -> Result<(), Box<dyn std::error::Error>> {
//!     let snapshot = ClusterSnapshot::read(api, "shop")?;
//!     let graph = traffic::observe(api, None, &snapshot, Duration::from_secs(60), None)?;
//!     for (from, to, edge) in graph.assigned() {
//!         println!("{from} to {to}: {:?} bytes", edge.bytes());
//!     }
//!     Ok(())
//! }
//! ```

pub mod api;
pub mod cluster;
pub mod controller;
pub mod credentials;
mod curl_client;
pub mod http_client;
mod kubernetes_events;
pub mod measured_delays;
pub mod moves;
pub mod probe;
pub mod recommend;
#[cfg(test)]
mod simulation;
mod statistics;
#[cfg(test)]
mod test_fixtures;
pub mod time;
pub mod traffic;
mod verdict;
pub mod workload_locations;

/// The namespace in which experiment trials run. Every rescheduler manages it, but has permissions
/// there only while a trial grants them.
pub const TRIAL_NAMESPACE: &str = "longhaul-trial";
