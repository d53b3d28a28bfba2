//! Receives termination signals through a `signalfd`, so that commands can shut down cleanly.

use std::cell::Cell;
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};

/// Signals within this interval count as one: `timeout(1)` signals the program and then its whole
/// process group.
const DEBOUNCE: Duration = Duration::from_millis(500);

/// A queue of blocked termination signals.
pub(super) struct SignalQueue {
    queue: SignalFd,
    /// Arrival time of the last signal that was not a duplicate.
    last: Cell<Option<Instant>>,
}

/// Clears the signal mask in the child, which would otherwise inherit the signals that this process
/// blocks.
#[allow(unsafe_code)] // `pre_exec` runs between fork and exec.
pub(super) fn unblocked(command: &mut Command) -> &mut Command {
    // SAFETY: only `sigprocmask` is called, which is allowed between fork and exec.
    unsafe { command.pre_exec(|| Ok(SigSet::empty().thread_set_mask()?)) }
}

impl SignalQueue {
    /// Blocks and queues `SIGTERM`, `SIGINT` and `SIGHUP` for this thread and those it spawns.
    /// `SIGHUP` is left alone if it is ignored, as under `nohup`.
    pub(super) fn take() -> anyhow::Result<Self> {
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let all = [Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP];
        Self::take_only(&all[..if ignores_hangups(&status) { 2 } else { 3 }])
    }

    /// Like [`Self::take`], but only for `signals`. Others keep their default action.
    pub(super) fn take_only(signals: &[Signal]) -> anyhow::Result<Self> {
        let set: SigSet = signals.iter().copied().collect();
        set.thread_block().context("cannot block signals")?;
        let queue = SignalFd::with_flags(&set, SfdFlags::SFD_CLOEXEC | SfdFlags::SFD_NONBLOCK)
            .context("cannot create a signalfd")?;
        Ok(Self {
            queue,
            last: Cell::default(),
        })
    }

    /// Waits up to `timeout` for a signal, and returns its number.
    pub(super) fn wait(&self, timeout: Duration) -> Option<u8> {
        let timeout = PollTimeout::try_from(timeout).unwrap_or(PollTimeout::MAX);
        // An interrupted poll only shortens the wait; callers check the time themselves.
        let _ = poll(
            &mut [PollFd::new(self.queue.as_fd(), PollFlags::POLLIN)],
            timeout,
        );
        let signal = self.queue.read_signal().ok().flatten()?;
        let now = Instant::now();
        if !is_new(self.last.get(), now) {
            return None;
        }
        self.last.set(Some(now));
        Some(u8::try_from(signal.ssi_signo).unwrap_or(0))
    }

    /// Blocks until a signal arrives, and returns its number.
    fn next(&self) -> u8 {
        loop {
            if let Some(signal) = self.wait(Duration::MAX) {
                return signal;
            }
        }
    }

    /// Calls `end` on a separate thread at the first signal. A second signal exits the process at
    /// once.
    pub(super) fn end_early(
        self,
        end: impl FnOnce() + Send + 'static,
    ) -> anyhow::Result<FirstSignalSlot> {
        let first = FirstSignalSlot::default();
        let received = first.clone();
        spawn_handler(move || {
            received.0.store(self.next(), Ordering::SeqCst);
            end();
            exit_on(self.next());
        })?;
        Ok(first)
    }
}

/// Installs a handler that stops the user's policy programs and their descendants before this
/// process exits on a signal.
pub(super) fn end_programs_first() -> anyhow::Result<()> {
    let signals = SignalQueue::take()?;
    spawn_handler(move || exit_on(signals.next()))
}

/// Stops all policy programs, and exits with the code for `signal`.
fn exit_on(signal: u8) -> ! {
    longhaul_external::policy_process::end_all();
    std::process::exit(i32::from(128 + signal));
}

fn spawn_handler(handler: impl FnOnce() + Send + 'static) -> anyhow::Result<()> {
    thread::Builder::new()
        .name("signals".to_owned())
        .spawn(handler)
        .context("cannot start the signal handler thread")?;
    Ok(())
}

/// Returns `true` if the text of `/proc/PID/status` shows `SIGHUP`, bit 0 of the mask, as ignored.
fn ignores_hangups(status: &str) -> bool {
    let mask = status
        .lines()
        .find_map(|line| line.strip_prefix("SigIgn:"))
        .and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| mask & 1 == 1)
}

/// Returns `true` if a signal arriving `now` is distinct from the one that arrived at `last`.
fn is_new(last: Option<Instant>, now: Instant) -> bool {
    last.is_none_or(|last| now.duration_since(last) >= DEBOUNCE)
}

/// Shared slot for the number of the first signal received.
#[derive(Debug, Clone, Default)]
pub(super) struct FirstSignalSlot(Arc<AtomicU8>);

impl FirstSignalSlot {
    pub(super) fn number(&self) -> Option<u8> {
        Some(self.0.load(Ordering::SeqCst)).filter(|number| *number > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_ignored_sighup() {
        let status = |mask| format!("Name:\tx\nSigIgn:\t{mask}\nSigCgt:\t1\n");
        assert!(ignores_hangups(&status("0000000000001001")));
        assert!(!ignores_hangups(&status("0000000000001000")) && !ignores_hangups(""));
    }

    #[test]
    fn signals_in_quick_succession_count_as_one() {
        let first = Instant::now();
        assert!(is_new(None, first));
        assert_eq!(
            [0, 1, 499, 500, 10_000]
                .map(|ms| is_new(Some(first), first + Duration::from_millis(ms))),
            [false, false, false, true, true]
        );
    }
}
