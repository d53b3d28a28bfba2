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

pub mod api;
pub mod cluster;
pub mod controller;
pub mod credentials;
mod curl_client;
pub mod http_client;
mod kubernetes_events;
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
