//! The lab: local network namespaces as nodes, connected by a bridge in a separate namespace.
//!
//! ```text
//! longhaul ──socket──► holder (keeps the lock, removes the entry) ──► init of a process namespace
//!                                                              ├─ the bridge's namespace
//!                                                              └─ agent n1 … agent nN, one in each node's namespace
//! ```
//!
//! A lab leaves nothing visible on the host: no `ip netns` entry, link or mount. If the holder dies
//! for any reason, the kernel destroys its PID namespace, and with it every agent, every program
//! run by `lab exec`, and all other namespaces.

mod adapter;
pub mod addressing;
pub mod capture;
mod client;
mod connect_filter;
mod control_protocol;
mod delay_gap_log;
pub mod exec;
mod fault_owners;
mod feature_checks;
mod final_lateness;
pub mod fuzzing;
pub mod gateway;
mod health_check;
pub mod interface_setup;
mod job_evidence;
mod lab_folder;
pub mod lab_lookup;
pub mod lab_process;
mod large_datagrams;
mod lock_queue;
pub mod loopback_counts;
pub mod masquerade;
pub mod name_mounts;
mod name_servers;
mod name_service;
pub mod namespaces;
mod network;
pub mod port_forward;
mod preflight;
pub mod program;
pub mod program_control;
mod proxy_exceptions;
pub mod registry;
mod rejecting_route;
mod request_relay;
pub mod socket_relay;
mod stop_relay;
mod tcp_settings;
mod trial_nodes;
mod unix_connections;
pub mod uplink;
pub mod uplink_choice;
pub mod uplink_error;
mod uplink_main;
pub mod uplink_pasta;
pub mod wrapper_lab;

use std::fmt;

use longhaul_testbed::TestbedError;

pub use adapter::LabSelector;
pub use client::{HostNetworkAccess, Lab};
pub use control_protocol::LabInfo;
pub use control_protocol::LabOptions;
pub use feature_checks::LabFeatures;
pub use final_lateness::final_lateness_note;
pub use health_check::{LabHealthChecker, LabProblem, TestStage};
pub use lab_lookup::find_running;
pub use lab_lookup::{check_nesting, find_except_wrappers, temporary_name};
pub use lab_process::{AGENT_COMMAND, HOLDER_COMMAND, main as holder_main};
pub use longhaul_agent::entry_points::NODE_INTERFACE;
pub use name_service::{lab_lookup_rules, name_notes};
pub use namespaces::{enter, enter_network, enter_user, name_host, place_in, settle_in};
pub use preflight::preflight;
pub use proxy_exceptions::proxy_exceptions;
pub use registry::{MOUNT_POINT, check_name, folder, living};
pub use tcp_settings::lab_tcp_settings;
pub use trial_nodes::launch_command;
pub use unix_connections::watch_connections;
pub use uplink::UPLINK_COMMAND;
pub use uplink_main::main as uplink_main;

fn holder_error(what: impl fmt::Display) -> TestbedError {
    format!("the lab process {what}").into()
}
