//! HTTP: serving, balancing and sending requests.
//!
//! - [`serving`]: HTTP server infrastructure with client timeouts, used by the services and
//!   the proxy.
//! - [`workload`]: arrival and service-time models, synthetic services and open-loop load.
//! - [`proxy`]: the load balancer of a node, built on [`longhaul_policies::balance`].
//! - [`remote`]: runs these programs on a node on behalf of a remotely controlled trial.
//!
//! A [`proxy::ProxyConfig`] describes a proxy, and [`proxy::run()`] runs one.
//!
//! ```
//! let yaml = "apiVersion: longhaul/v1
//! listen: 127.0.0.1:8080
//! instances: instances.yaml
//! services: [{name: cart, policy: round-robin}]
//! ";
//! let config = longhaul_dataplane::proxy::parse("proxy.yaml", yaml)?;
//! assert!(config.services.contains_key("cart"));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod metrics_registry;
mod per_caller_map;
pub mod proxy;
pub mod remote;
pub mod serving;
pub mod workload;
