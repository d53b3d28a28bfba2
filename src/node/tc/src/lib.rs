//! Applies impairments to the traffic control of a node, by netlink and BPF.
//!
//! [`impair()`] brings a [`TrafficControl`] to the state that a row asks for, or rolls back and
//! returns an [`ApplyError`]. [`KernelTc`] changes the real kernel, and starts a delay line where
//! one is needed.

pub mod abilities;
mod apply;
mod bpf;
pub mod bridge_table;
mod codec;
mod error;
pub mod fuzzing;
pub mod held_packet;
mod kernel;
pub mod namespaces;
pub mod netlink;
pub mod nftables;
pub mod tcp_sockets;
pub mod unix_sockets;

pub use apply::stop_capture;
pub use apply::{
    ApplyError, ApplyReport, PreparedChange, TrafficControl, apply, clear, impair, prepare,
    prepare_device,
};
pub use bpf::BpfError;
pub use error::TcError;
pub use kernel::{CentralLine, discard_fragments, divert_loopback};
pub use kernel::{
    DEVICE, InterimLine, KernelTc, RemovalReport, TrafficCounters, beside_others, examine,
    examine_for_line, filter_caveats, follow_hardware_address, is_up, remove_all, sweep, tidy,
};
pub use longhaul_line as line;

#[cfg(test)]
mod contract_tests;
#[cfg(test)]
mod fake;
#[cfg(test)]
mod test_oracle;
