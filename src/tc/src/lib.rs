//! Traffic control: the [`TrafficControl`] trait, its implementations, and `apply`, which reaches
//! a desired state or rolls back.

pub mod abilities;
mod apply;
mod bpf;
mod codec;
mod error;
mod fake;
#[doc(hidden)]
pub mod fuzzing;
mod kernel;
#[doc(hidden)]
pub mod namespaces;
pub mod netlink;
#[doc(hidden)]
pub mod nftables;
#[doc(hidden)]
pub mod tcp_sockets;
#[doc(hidden)]
pub mod unix_sockets;

pub use apply::{
    ApplyError, ApplyReport, PreparedChange, TrafficControl, apply, clear, impair, prepare,
    prepare_device,
};
pub use bpf::BpfError;
pub use error::TcError;
pub use fake::FakeTc;
#[doc(hidden)]
pub use kernel::{CentralLine, divert_loopback};
pub use kernel::{
    DEVICE, InterimLine, KernelTc, RemovalReport, TrafficCounters, beside_others, examine,
    examine_for_line, follow_hardware_address, is_up, remove_all, sweep, tidy,
};
pub use longhaul_line as line;

#[cfg(test)]
mod contract_tests;
#[cfg(test)]
mod test_oracle;
