//! Moves the keeper out of its login, whose processes systemd may kill at logout.

use std::process::Command;
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use longhaul_core::child::Start;

use crate::scheduling_group::group_of;

/// Timeout for systemd to answer, and again for it to move the process.
const SCOPE_TIMEOUT: Duration = Duration::from_secs(8);

const POLL_INTERVAL: Duration = Duration::from_millis(5);

#[derive(Debug, thiserror::Error)]
pub(crate) enum ScopeError {
    #[error("cannot read /proc: {0}")]
    Proc(#[from] io::Error),
    #[error("cannot run busctl: {0}")]
    Busctl(io::Error),
    #[error("systemd refuses it: {0}")]
    Refused(String),
    #[error("systemd has not started {0} in time")]
    Timeout(String),
}

/// Moves this process from a login's cgroup to a new scope, which ends with its last process.
pub(crate) fn leave(needs_weight: bool) -> Result<(), ScopeError> {
    if !is_inside() {
        return Ok(());
    }

    // Unless cgroup v1 has the CPU controller enabled here, a weight would make systemd enable it
    // for the whole machine. cgroup v2 has no real-time budgets.
    let groups = fs::read_to_string("/proc/self/cgroup")?;
    let has_cpu_group =
        group_of(&groups, "cpu").is_some_and(|group| group.starts_with("user.slice"));

    // Unlike `getpid`, this is the ID in systemd's PID namespace.
    let pid = fs::read_link("/proc/self")?.display().to_string();
    let scope = format!("longhaul-{pid}.scope");
    let output = scope_command(&scope, &pid, needs_weight && has_cpu_group)
        .collect_output()
        .map_err(ScopeError::Busctl)?;
    if !output.status.success() {
        let message = String::from_utf8_lossy(&output.stderr);
        return Err(ScopeError::Refused(message.trim().to_owned()));
    }

    // systemd answers before it moves the process, and earlier children would stay behind.
    let deadline = Instant::now() + SCOPE_TIMEOUT;
    while is_inside() {
        if Instant::now() > deadline {
            return Err(ScopeError::Timeout(scope));
        }
        thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

/// Returns `true` if this process belongs to a login that systemd manages.
pub(crate) fn is_inside() -> bool {
    // The test of `sd_booted`.
    fs::exists("/run/systemd/system").unwrap_or(false)
        && fs::read_to_string("/proc/self/cgroup").is_ok_and(|groups| is_login(&groups))
}

/// Judges the text of `/proc/self/cgroup`. Services and containers are excluded, as their managers
/// must find all of their processes.
fn is_login(groups: &str) -> bool {
    group_of(groups, "name=systemd")
        .or_else(|| group_of(groups, ""))
        .and_then(|group| group.strip_suffix(".scope"))
        .is_some_and(|group| group.starts_with("user.slice/"))
}

fn scope_command(scope: &str, pid: &str, is_heavy: bool) -> Command {
    let mut command = Command::new("busctl");
    command
        .arg(format!("--timeout={}", SCOPE_TIMEOUT.as_secs()))
        .args(["--allow-interactive-authorization=no", "--", "call"])
        .args(["org.freedesktop.systemd1", "/org/freedesktop/systemd1"])
        .args(["org.freedesktop.systemd1.Manager", "StartTransientUnit"])
        .args(["ssa(sv)a(sa(sv))", scope, "fail"]);

    if is_heavy {
        // Weights count among siblings, so the scope is in the root slice.
        command.args(["3", "Slice", "s", "-.slice", "CPUWeight", "t", "10000"]);
    } else {
        command.arg("1");
    }
    command.args(["PIDs", "au", "1", pid, "0"]);
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_scopes_of_users_are_logins() {
        for (unit, expected) in [
            ("user.slice/user-0.slice/session-4.scope", true),
            (
                "user.slice/user-0.slice/user@0.service/app.slice/vte-spawn-1.scope",
                true,
            ),
            ("user.slice/user-0.slice/user@0.service/ci.service", false),
            ("system.slice/docker-1.scope", false),
            ("kubepods/pod1/a", false),
            ("system.slice/longhaul-7.scope", false),
        ] {
            for groups in [
                format!("0::/{unit}\n"),
                format!("4:cpu:/\n1:name=systemd:/{unit}\n0::/\n"),
            ] {
                assert_eq!(is_login(&groups), expected, "{groups}");
            }
        }
    }
}
