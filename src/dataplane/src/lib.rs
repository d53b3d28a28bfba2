//! HTTP: serving, balancing and sending requests.
//!
//! - [`serving`]: HTTP server infrastructure with client timeouts, used by the services and
//!   the proxy.
//! - [`workload`]: arrival and service-time models, synthetic services and open-loop load.
//! - [`proxy`]: the load balancer of a node, built on [`longhaul_policies::balance`].
//! - [`remote`]: runs these programs on a node on behalf of a remotely controlled trial.

mod metrics_registry;
mod per_caller_map;
pub mod proxy;
pub mod remote;
pub mod serving;
pub mod workload;
