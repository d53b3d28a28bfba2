//! Measures traffic without a service mesh, from the `tcp_info` of the sockets that pods have
//! accepted.
//!
//! Only the server's socket identifies both pods, because the client's socket has the address of
//! the Service. An agent on each node dumps the sockets of every pod periodically, and listens for
//! close events to catch the sockets that dumps would miss.

mod agent_discovery;
mod call_count_error;
mod collect_reports;
mod sock_diag;
mod socket_tracker;
mod traffic_agent;
mod traffic_history;

pub use collect_reports::observe;
pub use traffic_agent::TrafficAgent;

/// The name of the traffic agents' pods.
const NAME: &str = "longhaul-traffic";

/// The port on which an agent listens.
pub const PORT: u16 = 9104;
