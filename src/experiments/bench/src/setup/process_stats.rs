//! Reads the parents, memory use and CPU time of processes from `/proc`.

use std::fs;
use std::time::Duration;

use nix::unistd::{Pid, SysconfVar, sysconf};

use longhaul_core::processes::{self, ProcStat};
use longhaul_netns::AGENT_COMMAND;

/// Returns the PIDs of a lab's agents, given the PID of the process that keeps the lab running.
pub(crate) fn agents_of(holder: i32) -> Vec<i32> {
    let mut agents = descendants(holder);
    agents.retain(|pid| {
        let cmdline = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        cmdline.split(|byte| *byte == 0).nth(1) == Some(AGENT_COMMAND.as_bytes())
    });
    agents
}

/// Returns the PIDs of this process's descendants whose command name is `program`.
pub(crate) fn descendants_running(program: &str) -> Vec<i32> {
    let mut found = descendants(std::process::id().cast_signed());
    found.retain(|pid| {
        let name = fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
        name.trim_end() == program
    });
    found
}

/// Returns the total CPU time of all threads of `pids` in nanoseconds, including packet processing
/// that the kernel does in their context. Returns `None` if the kernel does not report it.
pub(crate) fn busy_nanos(pids: &[i32]) -> Option<u64> {
    let mut total = None;
    for pid in pids {
        let threads = fs::read_dir(format!("/proc/{pid}/task")).ok()?;
        for thread in threads.filter_map(Result::ok) {
            // Skip a thread that has just exited.
            let Ok(text) = fs::read_to_string(thread.path().join("schedstat")) else {
                continue;
            };
            let nanos: u64 = text.split_whitespace().next()?.parse().ok()?;
            total = Some(total.unwrap_or(0) + nanos);
        }
    }
    total
}

/// Returns the user and system time of a process, with the resolution of a clock tick.
pub(crate) fn cpu_time(pid: i32) -> Duration {
    let ticks = ProcStat::read(Pid::from_raw(pid)).map_or(0, |stat| stat.ticks);
    let ticks = u32::try_from(ticks).unwrap_or(u32::MAX);
    let hertz = sysconf(SysconfVar::CLK_TCK).ok().flatten().unwrap_or(100);
    Duration::from_secs(1) * ticks / u32::try_from(hertz).unwrap_or(100)
}

/// Reads a field such as `VmRSS:   5120 kB` from `/proc/<pid>/<file>`, in bytes.
pub(crate) fn memory(pid: i32, file: &str, field: &str) -> Option<u64> {
    let text = fs::read_to_string(format!("/proc/{pid}/{file}")).ok()?;
    let rest = text.lines().find_map(|line| line.strip_prefix(field))?;
    let kilobytes: u64 = rest.split_whitespace().next()?.parse().ok()?;
    Some(kilobytes * 1024)
}

fn descendants(ancestor: i32) -> Vec<i32> {
    processes::descendants(Pid::from_raw(ancestor))
        .into_iter()
        .map(Pid::as_raw)
        .collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn reads_own_memory_and_cpu_time() {
        let me = std::process::id().cast_signed();
        assert!(memory(me, "status", "VmRSS:").unwrap() > 100_000);
        assert_eq!(busy_nanos(&[]), None);
        let before = busy_nanos(&[me]);
        let start = std::time::Instant::now();
        while cpu_time(me).is_zero() || before.is_some() && busy_nanos(&[me]) == before {
            assert!(start.elapsed() < Duration::from_secs(10));
        }
    }

    #[test]
    fn finds_children_by_name() {
        let mut child = std::process::Command::new("cat")
            .stdin(std::process::Stdio::piped())
            .spawn()
            .unwrap();
        let found = descendants_running("cat");
        drop(child.stdin.take());
        child.wait().unwrap();
        assert!(found.contains(&child.id().cast_signed()), "{found:?}");
    }
}
