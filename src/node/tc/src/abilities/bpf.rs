//! Detects whether packets can be captured by a BPF program attached with TCX.

use nix::errno::Errno;

use crate::bpf::{BpfError, try_on};
use longhaul_shaping::CapabilityStatus;

const LOOPBACK: u32 = 1;

/// Loads the capture program, attaches it to the loopback interface of the calling thread's
/// namespace, and removes it again.
pub(super) fn tcx() -> CapabilityStatus {
    match try_on(LOOPBACK) {
        Ok(()) => CapabilityStatus::Present,
        Err(error) => CapabilityStatus::missing(error.to_string(), remedy(&error)),
    }
}

fn remedy(error: &BpfError) -> &'static str {
    match error.errno() {
        Some(Errno::EPERM | Errno::EACCES) => {
            "run as root; BPF needs CAP_BPF and CAP_NET_ADMIN outside any user namespace, so rootless labs cannot use it"
        }
        Some(Errno::ENOSYS) => "use a kernel with CONFIG_BPF_SYSCALL",
        _ => "use Linux 6.6 or later with CONFIG_BPF_SYSCALL and CONFIG_NET_XGRESS",
    }
}
