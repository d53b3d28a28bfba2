//! The agent of a node, which applies its delays, sends its probes and replays timelines.
//!
//! [`session::serve`] answers each [`protocol::Request`] with a [`protocol::Response`], as lines of
//! JSON. On shared hosts, a client process (the front) connects each session to a daemon (the
//! keeper). The keeper clears the node once its [`lease::LeaseTable`] has no lease left.
//!
//! ```
//! use longhaul_agent::protocol::{Request, RequestMessage};
//!
//! let message = RequestMessage { id: 1, request: Request::Clear, log: None };
//! assert_eq!(serde_json::to_string(&message)?, r#"{"id":1,"request":"clear"}"#);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

// Only the command line starts a keeper.
#![cfg_attr(not(feature = "cli"), allow(dead_code))]

#[cfg(test)]
extern crate self as longhaul_agent;

pub mod awake;
pub mod central_line;
mod daemon_stop;
mod daemon_upgrade;
pub mod difference;
pub mod entry_points;
mod handshake;
pub mod heartbeat;
pub mod hold_request;
mod host_kernel;
pub mod host_protocol;
pub mod intent;
pub mod interface_lock;
mod interim_process;
mod join;
mod keeper;
mod kernel_node;
pub mod lab_link;
pub mod lease;
pub mod line_io;
mod login_scope;
pub mod matrix_owner;
pub mod membership;
mod multicast_routes;
pub mod network_namespace;
mod observer;
mod orphan_cleanup;
#[cfg(feature = "cli")]
pub mod panic_command;
pub mod peer_routes;
pub mod peer_version;
pub mod pod_namespaces;
pub mod pod_start_gate;
pub mod predecessor;
mod privilege;
mod prober;
pub mod process_control;
pub mod protocol;
pub mod replay;
pub mod replay_steps;
pub mod request_failure;
mod scheduling_group;
pub mod session;
mod session_client;
pub mod stored_row;
pub mod supervised_process;
mod survey;
pub mod worker_restarts;
