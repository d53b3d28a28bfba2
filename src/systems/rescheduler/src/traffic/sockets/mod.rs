//! Measures traffic without a service mesh, from the `tcp_info` of the pods' sockets.
//!
//! Only the server's socket identifies both pods, because the client's socket has the address of
//! the Service. The client's socket therefore counts only if no agent sees the server. An agent on
//! each node reads the sockets of every pod at the end of each slot of the probes' schedule, and
//! listens for close events to catch the sockets that dumps would miss. Connection tracking could
//! not count calls.

mod address_book;
mod agent_discovery;
mod assembly;
mod call_count_error;
mod collect_reports;
mod kubelet_probes;
mod report;
mod sock_diag;
mod socket_tracker;
mod traffic_agent;
mod traffic_history;

pub(super) use assembly::SOURCE;
pub(super) use collect_reports::observe;
pub use traffic_agent::TrafficAgent;

/// The name of the traffic agents' pods.
const NAME: &str = "longhaul-traffic";

/// The port on which an agent listens.
pub const PORT: u16 = 9104;
