//! Gives the keeper a heavy scheduling group of its own where its lines cannot run in real time.
//!
//! A line's niceness counts only within its group. That is its CPU cgroup, or its session's
//! autogroup if it is in the root cgroup. Kernels with `CONFIG_RT_GROUP_SCHED` refuse the real-time
//! class in the cgroups that systemd creates.

use std::time::Duration;
use std::{fs, io, thread};

use longhaul_core::log::OrLog;
use longhaul_tc::line::CpuPriority;

const BEST_NICENESS: i32 = -20;
/// Without `CAP_SYS_ADMIN`, the kernel accepts one change of any autogroup in this interval.
const AUTOGROUP_INTERVAL: Duration = Duration::from_millis(100);
const AUTOGROUP_RETRIES: usize = 4;

/// Raises the weight of this process and its future children, unless their lines run in real time.
/// The process must have just created its own session. Returns `true` if it needs the weight.
pub(crate) fn raise_weight() -> bool {
    let priority = CpuPriority::available();
    tracing::debug!(?priority, "tried the priority of delay lines");
    if priority != CpuPriority::Raised {
        return false;
    }

    set_session_niceness(BEST_NICENESS).or_log("cannot raise the weight of the autogroup");
    true
}

/// Sets the niceness of this session's autogroup. Fails if the kernel has no autogroups.
pub(crate) fn set_session_niceness(niceness: i32) -> io::Result<()> {
    let mut retries = AUTOGROUP_RETRIES;
    loop {
        match fs::write("/proc/self/autogroup", niceness.to_string()) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock && retries > 0 => {
                retries -= 1;
                thread::sleep(AUTOGROUP_INTERVAL);
            }
            result => return result,
        }
    }
}

/// Returns the cgroup of `controller` in the text of `/proc/self/cgroup`. The unified hierarchy has
/// an empty name.
pub(crate) fn group_of<'a>(groups: &'a str, controller: &str) -> Option<&'a str> {
    groups
        .lines()
        .filter_map(|line| line.split_once(':')?.1.split_once(':'))
        .find(|(names, _)| names.split(',').any(|name| name == controller))
        .map(|(_, group)| group.trim_start_matches('/'))
}
