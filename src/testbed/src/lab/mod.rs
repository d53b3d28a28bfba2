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
#[doc(hidden)]
pub mod capture;
mod client;
mod connect_filter;
mod connection_rejection;
mod control_protocol;
mod delay_gap_log;
#[doc(hidden)]
pub mod exec;
mod feature_checks;
mod final_lateness;
#[doc(hidden)]
pub mod fuzzing;
mod gateway;
mod health_check;
mod interface_setup;
mod job_evidence;
mod lab_folder;
mod lab_lookup;
mod lab_process;
mod link_counters;
mod lock_queue;
mod masquerade;
mod name_mounts;
mod name_servers;
mod name_service;
mod namespaces;
mod network;
mod node_marker;
#[doc(hidden)]
pub mod port_forward;
mod preflight;
pub mod program;
#[doc(hidden)]
pub mod program_control;
mod proxy_exceptions;
pub(crate) mod registry;
mod rejecting_route;
mod request_relay;
mod socket_relay;
mod stop_relay;
mod tcp_settings;
mod unix_connections;
mod uplink;
mod uplink_choice;
mod uplink_error;
mod uplink_main;
mod uplink_pasta;
#[doc(hidden)]
pub mod wrap;

use std::{fmt, io};

use crate::TestbedError;
use longhaul_agent::awake::{self, AwakeGuard, AwakePolicy};

#[doc(hidden)]
pub use adapter::LabSelector;
pub use client::{HostNetworkAccess, Lab};
pub use control_protocol::LabInfo;
#[doc(hidden)]
pub use control_protocol::LabOptions;
#[doc(hidden)]
pub use feature_checks::LabFeatures;
#[doc(hidden)]
pub use final_lateness::final_lateness_note;
#[doc(hidden)]
pub use health_check::{LabHealthChecker, LabProblem};
pub use lab_lookup::find_running;
#[doc(hidden)]
pub use lab_lookup::{LAB_VARIABLE, check_nesting, find_except_wrappers, temporary_name};
#[doc(hidden)]
pub use lab_process::set_own_name;
pub use lab_process::{AGENT_COMMAND, HOLDER_COMMAND, main as holder_main, own_program};
#[doc(hidden)]
pub use link_counters::{LinkLoad, LinkUsage, SharedLinks};
pub use longhaul_agent::entry_points::NODE_INTERFACE;
#[doc(hidden)]
pub use name_service::{lab_lookup_rules, name_notes};
pub use namespaces::{
    NodeNamespaces, enter, enter_network, enter_user, name_host, place_in, settle_in,
};
#[doc(hidden)]
pub use node_marker::enclosing_lab;
#[doc(hidden)]
pub use preflight::preflight;
#[doc(hidden)]
pub use proxy_exceptions::proxy_exceptions;
pub use registry::{MOUNT_POINT, check_name, folder, living};
#[doc(hidden)]
pub use tcp_settings::{EffectiveTcpSettings, unapplied_tcp_note};
#[doc(hidden)]
pub use unix_connections::watch_connections;
pub use uplink::UPLINK_COMMAND;
pub use uplink_main::main as uplink_main;

/// Keeps this machine's CPUs out of idle states until the result is dropped. Returns `None` if that
/// is disabled or would not help.
#[doc(hidden)]
pub fn keep_awake() -> Result<Option<AwakeGuard>, TestbedError> {
    let is_wanted = awake::is_wanted().map_err(|error| error.to_string())?;
    is_wanted
        .then(|| AwakeGuard::start(own_program(), AwakePolicy::Always))
        .transpose()
        .map_err(system(
            "cannot start the process that keeps the CPUs from idling",
        ))
}

fn system(operation: impl fmt::Display) -> impl FnOnce(io::Error) -> TestbedError {
    move |source| format!("{operation}: {source}").into()
}

fn holder_error(what: impl fmt::Display) -> TestbedError {
    format!("the lab process {what}").into()
}
