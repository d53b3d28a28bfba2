//! Signals all descendants of the calling process, for programs without a PID namespace.
//!
//! The caller must be a subreaper, so that orphans remain its descendants regardless of their
//! session.

use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

use longhaul_core::processes::descendants;

/// Time to wait for killed processes to exit.
const KILL_WAIT: Duration = Duration::from_millis(1);

/// Suspends all descendants and returns them. Suspended processes cannot fork, so a few rounds find
/// them all.
pub(super) fn stop() -> Vec<Pid> {
    let mut stopped = Vec::new();
    loop {
        let all = descendants(Pid::this());
        let new: Vec<Pid> = all
            .iter()
            .copied()
            .filter(|pid| !stopped.contains(pid))
            .collect();
        if new.is_empty() {
            return all;
        }
        send(&new, Signal::SIGSTOP);
        stopped.extend(new);
    }
}

pub(super) fn resume() {
    send(&descendants(Pid::this()), Signal::SIGCONT);
}

/// Kills and reaps all descendants.
pub(super) fn end() {
    loop {
        while let Ok(WaitStatus::Exited(..) | WaitStatus::Signaled(..)) =
            waitpid(None, Some(WaitPidFlag::WNOHANG))
        {}
        let all = stop();
        if all.is_empty() {
            return;
        }
        send(&all, Signal::SIGKILL);
        std::thread::sleep(KILL_WAIT);
    }
}

fn send(all: &[Pid], signal: Signal) {
    for pid in all {
        // The process may have exited in the meantime.
        let _ = kill(*pid, signal);
    }
}
