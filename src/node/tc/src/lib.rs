//! Applies impairments to the traffic control of a node, by netlink and BPF.
//!
//! [`impair()`] brings a [`TrafficControl`] to the state that a row asks for, or rolls back and
//! returns an [`ApplyError`]. [`KernelTc`] changes the real kernel, and starts a delay line where
//! one is needed. [`FakeTc`] replaces it in tests.
//!
//! ```
//! use longhaul_shaping::{Backend, Impairment, KernelCapabilities, Row, RowPath};
//! use longhaul_tc::{FakeTc, impair};
//!
//! let tokyo = RowPath::to(&["10.77.0.4/32".parse()?], Impairment::delay("115ms".parse()?));
//! let row = Row::from_iter([tokyo]);
//! let capabilities = KernelCapabilities::all();
//! let mut tc = FakeTc::new();
//! assert!(impair(&mut tc, &row, Backend::Netem, &capabilities)?.operations > 0);
//! // Applying the same row again writes nothing.
//! assert_eq!(impair(&mut tc, &row, Backend::Netem, &capabilities)?.operations, 0);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub mod abilities;
mod apply;
mod bpf;
pub mod bridge_table;
mod codec;
mod error;
mod fake;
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
pub use fake::FakeTc;
pub use kernel::{CentralLine, discard_fragments, divert_loopback};
pub use kernel::{
    DEVICE, InterimLine, KernelTc, RemovalReport, TrafficCounters, beside_others, examine,
    examine_for_line, filter_caveats, follow_hardware_address, is_up, remove_all, sweep, tidy,
};
pub use longhaul_line as line;

#[cfg(test)]
mod contract_tests;
#[cfg(test)]
mod test_oracle;
