//! Reads the parents, memory use and CPU time of processes from `/proc`.

use std::time::Duration;

use nix::unistd::Pid;
use procfs::process::Process;

use longhaul_core::processes::{self};
use longhaul_netns::AGENT_COMMAND;

/// Returns the PIDs of a lab's agents, given the PID of the process that keeps the lab running.
pub(crate) fn agents_of(holder: i32) -> Vec<i32> {
    let mut agents = descendants(holder);
    agents.retain(|pid| {
        let words = Process::new(*pid).and_then(|process| process.cmdline());
        words.is_ok_and(|words| words.get(1).is_some_and(|word| word == AGENT_COMMAND))
    });
    agents
}

/// Returns the PIDs of this process's descendants whose command name is `program`.
pub(crate) fn descendants_running(program: &str) -> Vec<i32> {
    let mut found = descendants(std::process::id().cast_signed());
    found.retain(|pid| {
        processes::stat(Pid::from_raw(*pid)).is_some_and(|stat| stat.comm == program)
    });
    found
}

/// Returns the total CPU time of all threads of `pids` in nanoseconds, including packet processing
/// that the kernel does in their context. Returns `None` if the kernel does not report it.
pub(crate) fn busy_nanos(pids: &[i32]) -> Option<u64> {
    let mut total = None;
    for pid in pids {
        let threads = Process::new(*pid).ok()?.tasks().ok()?;
        // A thread that has just exited is skipped.
        for times in threads.flatten().flat_map(|thread| thread.schedstat()) {
            total = Some(total.unwrap_or(0) + times.sum_exec_runtime);
        }
    }
    total
}

/// Returns the user and system time of a process, with the resolution of a clock tick.
pub(crate) fn cpu_time(pid: i32) -> Duration {
    let ticks = processes::stat(Pid::from_raw(pid)).map_or(0, |stat| stat.utime + stat.stime);
    Duration::from_millis(ticks * 1_000 / procfs::ticks_per_second())
}

/// Returns the resident set size of a process, in bytes.
pub(crate) fn resident_bytes(pid: i32) -> Option<u64> {
    Some(Process::new(pid).ok()?.status().ok()?.vmrss? * 1024)
}

/// Like [`resident_bytes`], but shared pages are divided among the processes that use them.
pub(crate) fn proportional_bytes(pid: i32) -> Option<u64> {
    let rollup = Process::new(pid).ok()?.smaps_rollup().ok()?;
    let total = rollup.memory_map_rollup.iter().next()?;
    total.extension.map.get("Pss").copied()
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
        assert!(resident_bytes(me).unwrap() > 100_000);
        assert!(proportional_bytes(me).unwrap() > 100_000);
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
