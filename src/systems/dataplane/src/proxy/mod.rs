//! The load balancer of a node. For each request it asks a policy of [`longhaul_policies::balance`]
//! for an instance, forwards the request and reports the outcome to the policy.
//!
//! `config`, `instances`, `protocol` and `headers` are pure. The rest runs on one thread: hyper on
//! both sides, a watched instance file, UDP probes to peers, and metrics on a local socket.

mod access_log;
mod admin_client;
mod admin_socket;
mod balanced_service;
pub mod command;
mod config;
mod config_document;
mod error_response;
mod fast_path;
mod fast_path_handover;
mod forward;
mod header_forwarding;
mod http1_connection;
mod http1_parser;
mod http2_pool;
mod http_version;
mod in_flight_request;
mod instance_file;
mod max_forwards;
mod metrics;
mod request_body;
mod request_sender;
mod response_body;
mod resumed_stream;
mod rtt_probes;
mod run;
mod shared_state;
mod traffic_counters;
mod upstream;
mod watch;

pub use admin_client::{ask_instances, ask_traffic};
pub use config::{
    AdminAddress, BalancerConfig, ConfigError, ProbeSettings, ProxyConfig, ProxyLimits,
    ServiceConfig, Timeouts, parse,
};
pub use http_version::UpstreamProtocol;
pub use instance_file::{InstanceEntry, InstanceList, MAX_INSTANCES, parse_instances, parse_list};
pub use run::{ListenAddresses, ProxyError, check, run};
