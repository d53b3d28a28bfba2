//! Suspends and resumes the descendants of the calling process, and checks the effect.
//!
//! The result of `kill` proves nothing: it succeeds for a group even if a security module denies
//! the signal to some of its processes.

use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use procfs::process::Process;

use super::{StateReport, process_tree};
use longhaul_core::processes::{self, descendants};

/// Timeout for all processes to act on a signal.
const TIMEOUT: Duration = Duration::from_secs(5);

const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The target of `kill` that stands for all other processes of the PID namespace.
const ALL: Pid = Pid::from_raw(-1);

/// Suspends the program. `plain` means that it has no PID namespace.
pub(super) fn stop(plain: bool) -> StateReport {
    if plain {
        process_tree::stop();
    } else {
        let _ = kill(ALL, Signal::SIGSTOP);
    }
    confirm(Signal::SIGSTOP, is_stopped, StateReport::Stopped)
}

/// Resumes the program. `plain` means that it has no PID namespace.
pub(super) fn resume(plain: bool) -> StateReport {
    if plain {
        process_tree::resume();
    } else {
        let _ = kill(ALL, Signal::SIGCONT);
    }
    confirm(Signal::SIGCONT, is_resumed, StateReport::Running)
}

/// Asks all other processes of the program's PID namespace to exit, even suspended ones.
pub(super) fn request_exit() {
    let _ = kill(ALL, Signal::SIGTERM).and_then(|()| kill(ALL, Signal::SIGCONT));
}

/// Waits until `has_effect` holds for the threads of each descendant.
fn confirm(
    signal: Signal,
    has_effect: fn(&[ThreadState]) -> bool,
    success: StateReport,
) -> StateReport {
    let Some(own) = own_pid() else {
        return StateReport::Failed(format!(
            "cannot check whether {signal} took effect, because /proc is unavailable; mount /proc"
        ));
    };
    let deadline = Instant::now() + TIMEOUT;
    while let Some(pid) = descendants(own)
        .into_iter()
        .find(|pid| !has_effect(&threads(*pid)))
    {
        if Instant::now() > deadline {
            let name = processes::stat(pid).map_or_default(|stat| stat.comm);
            return StateReport::Failed(format!(
                "{signal} had no effect on `{name}`; if AppArmor confines it, add \
                 `signal (receive) peer=*longhaul,` to its profile"
            ));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    success
}

/// Returns this process's ID in `/proc`, which in some containers shows an outer PID namespace.
fn own_pid() -> Option<Pid> {
    Some(Pid::from_raw(Process::myself().ok()?.pid))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ThreadState {
    /// The thread runs, or sleeps until an event or a signal arrives.
    Active,
    /// The thread waits in the kernel, as for a disk or in `vfork`, and handles signals afterwards.
    Blocked {
        has_pending_stop: bool,
    },
    Stopped,
    /// The thread waits for its tracer.
    Traced,
}

impl ThreadState {
    /// Interprets a state's letter and the mask of the process's pending signals. Returns `None`
    /// for a thread that has exited.
    fn new(state: char, pending: u64) -> Option<Self> {
        match state {
            'Z' | 'X' => None,
            'T' => Some(Self::Stopped),
            't' => Some(Self::Traced),
            'D' => Some(Self::Blocked {
                has_pending_stop: pending & (1 << (libc::SIGSTOP - 1)) != 0,
            }),
            _ => Some(Self::Active),
        }
    }
}

fn threads(pid: Pid) -> Vec<ThreadState> {
    let threads = Process::new(pid.as_raw()).and_then(|process| process.tasks());
    threads
        .into_iter()
        .flatten()
        .filter_map(|thread| processes::status(Pid::from_raw(thread.ok()?.tid)))
        .filter_map(|status| ThreadState::new(status.state.chars().next()?, status.shdpnd))
        .collect()
}

/// Returns `true` if no thread of a process can execute its code any more.
fn is_stopped(threads: &[ThreadState]) -> bool {
    threads.iter().all(|thread| match thread {
        ThreadState::Active => false,
        // The signal is no longer pending once another thread has begun to stop the process.
        ThreadState::Blocked { has_pending_stop } => {
            *has_pending_stop || threads.contains(&ThreadState::Stopped)
        }
        ThreadState::Stopped | ThreadState::Traced => true,
    })
}

fn is_resumed(threads: &[ThreadState]) -> bool {
    !threads.contains(&ThreadState::Stopped)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_is_stopped_if_no_thread_can_continue() {
        let stop = 1u64 << (libc::SIGSTOP - 1);
        for (states, pending, expected) in [
            ("TT", 0, true),
            ("ZT", 0, true),
            ("Z", 0, true),
            ("DT", 0, true),
            ("D", stop, true),
            ("D", stop << 1, false),
            ("DS", stop, false),
            ("ZS", 0, false),
            ("TR", 0, false),
        ] {
            let threads: Vec<ThreadState> = states
                .chars()
                .filter_map(|state| ThreadState::new(state, pending))
                .collect();
            assert_eq!(is_stopped(&threads), expected, "{states} {pending}");
        }
    }
}
