//! Gives the keeper a heavy scheduling group of its own where its lines cannot run in real time.
//!
//! A line's niceness counts only within its group. That is its CPU cgroup, or its session's
//! autogroup if it is in the root cgroup. Kernels with `CONFIG_RT_GROUP_SCHED` refuse the real-time
//! class in the cgroups that systemd creates.

use std::process::Command;
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use longhaul_core::child::Start;
use longhaul_core::log::OrLog;
use longhaul_tc::line::CpuPriority;
use nix::unistd::Uid;

use crate::awake::has_quota;

const BEST_NICENESS: i32 = -20;
/// Without `CAP_SYS_ADMIN`, the kernel accepts one change of any autogroup in this interval.
const AUTOGROUP_INTERVAL: Duration = Duration::from_millis(100);
const AUTOGROUP_RETRIES: usize = 4;
/// Timeout for systemd to answer, and again for it to move the process.
const SCOPE_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

#[derive(Debug, thiserror::Error)]
enum ScopeError {
    #[error("cannot read /proc: {0}")]
    Proc(#[from] io::Error),
    #[error("cannot run busctl: {0}")]
    Busctl(io::Error),
    #[error("systemd refuses it: {0}")]
    Refused(String),
    #[error("systemd has not started {0} in time")]
    Timeout(String),
}

/// Raises the weight of this process and its future children, unless their lines run in real time.
/// The process must have just created its own session.
pub(crate) fn raise_weight() {
    let priority = CpuPriority::available();
    tracing::debug!(?priority, "tried the priority of delay lines");
    if priority != CpuPriority::Raised {
        return;
    }
    set_session_niceness(BEST_NICENESS).or_log("cannot raise the weight of the autogroup");
    // Leaving a cgroup would lift its quota.
    if Uid::effective().is_root() && !has_quota() {
        leave_login_scope().or_log("cannot create a systemd scope");
    }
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

/// Moves this process from a login's cgroup to a new scope, which ends with its last process.
fn leave_login_scope() -> Result<(), ScopeError> {
    if !is_in_login_cpu_group(&fs::read_to_string("/proc/self/cgroup")?)
        || fs::read_to_string("/proc/1/comm")?.trim() != "systemd"
    {
        return Ok(());
    }
    // Unlike `getpid`, this is the ID in systemd's PID namespace.
    let pid = fs::read_link("/proc/self")?.display().to_string();
    let scope = format!("longhaul-{pid}.scope");
    let output = scope_command(&scope, &pid)
        .collect_output()
        .map_err(ScopeError::Busctl)?;
    if !output.status.success() {
        let message = String::from_utf8_lossy(&output.stderr);
        return Err(ScopeError::Refused(message.trim().to_owned()));
    }
    // systemd answers before it moves the process, and earlier children would stay behind.
    let deadline = Instant::now() + SCOPE_TIMEOUT;
    while is_in_login_cpu_group(&fs::read_to_string("/proc/self/cgroup")?) {
        if Instant::now() > deadline {
            return Err(ScopeError::Timeout(scope));
        }
        thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

/// Returns `true` if the text of `/proc/self/cgroup` shows a login's scope, with the CPU controller
/// enabled above it. Otherwise a weight would make systemd enable it for the whole machine.
///
/// Services and containers are excluded, as their managers must find all of their processes. So is
/// cgroup v2, which has no real-time budgets.
fn is_in_login_cpu_group(groups: &str) -> bool {
    let is_login = group_of(groups, "name=systemd")
        .and_then(|group| group.rsplit_once('/'))
        .is_some_and(|(_, unit)| unit.starts_with("session-"));
    is_login && group_of(groups, "cpu").is_some_and(|group| group.starts_with("user.slice"))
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

/// Returns the command that creates `scope` with the highest weight. Weights count among siblings,
/// so the scope is in the root slice.
fn scope_command(scope: &str, pid: &str) -> Command {
    let mut command = Command::new("busctl");
    command
        .arg(format!("--timeout={}", SCOPE_TIMEOUT.as_secs()))
        .args(["--allow-interactive-authorization=no", "--", "call"])
        .args(["org.freedesktop.systemd1", "/org/freedesktop/systemd1"])
        .args(["org.freedesktop.systemd1.Manager", "StartTransientUnit"])
        .args(["ssa(sv)a(sa(sv))", scope, "fail", "3"])
        .args(["PIDs", "au", "1", pid])
        .args(["Slice", "s", "-.slice"])
        .args(["CPUWeight", "t", "10000"])
        .arg("0");
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leaves_only_a_login_with_a_cpu_group() {
        let login = "user.slice/user-0.slice/session-4.scope";
        let user_service = "user.slice/user-0.slice/user@0.service/ci.service";
        for (cpu, unit, expected) in [
            ("user.slice", login, true),
            (login, login, true),
            ("", login, false),
            ("slurm/job_7", login, false),
            ("user.slice", user_service, false),
            ("system.slice", "system.slice/ci.service", false),
            ("kubepods/pod1/a", "kubepods/pod1/a", false),
            ("longhaul-7.scope", "longhaul-7.scope", false),
        ] {
            let groups = format!("4:cpu,cpuacct:/{cpu}\n1:name=systemd:/{unit}\n");
            assert_eq!(is_in_login_cpu_group(&groups), expected, "{groups}");
        }
        assert!(!is_in_login_cpu_group(&format!("0::/{login}\n")));
    }
}
