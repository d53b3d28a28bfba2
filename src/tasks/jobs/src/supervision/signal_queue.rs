//! Receives termination signals through a `signalfd`, so that commands can shut down cleanly.

use std::cell::Cell;
use std::os::fd::AsFd;
use std::time::{Duration, Instant};

use longhaul_core::child::queue_signals;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use procfs::process::Process;

use super::SupervisionError;

/// Signals within this interval count as one: `timeout(1)` signals the program and then its whole
/// process group.
const DEBOUNCE: Duration = Duration::from_millis(500);

/// A queue of blocked termination signals.
pub struct SignalQueue {
    queue: SignalFd,
    /// Arrival time of the last signal that was not a duplicate.
    last: Cell<Option<Instant>>,
}

impl SignalQueue {
    /// Blocks and queues `SIGTERM`, `SIGINT` and `SIGHUP` for this thread and those it spawns.
    /// `SIGHUP` is left alone if it is ignored, as under `nohup`.
    pub fn take() -> Result<Self, SupervisionError> {
        let ignored = ignored_signals();
        let all = [Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP];
        Self::take_only(
            &all[..if is_in_mask(ignored, Signal::SIGHUP) {
                2
            } else {
                3
            }],
        )
    }

    /// Like [`Self::take`], but leaves every ignored signal alone, such as `SIGINT` in a script's
    /// background job.
    pub fn take_unless_ignored() -> Result<Self, SupervisionError> {
        let ignored = ignored_signals();
        let mut signals = vec![Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP];
        signals.retain(|signal| !is_in_mask(ignored, *signal));
        Self::take_only(&signals)
    }

    /// Like [`Self::take`], but only for `signals`. Others keep their default action.
    pub fn take_only(signals: &[Signal]) -> Result<Self, SupervisionError> {
        let set: SigSet = signals.iter().copied().collect();
        let queue =
            queue_signals(&set, SfdFlags::SFD_NONBLOCK).map_err(SupervisionError::SignalFd)?;
        Ok(Self {
            queue,
            last: Cell::default(),
        })
    }

    /// Waits up to `timeout` for a signal, and returns its number.
    pub fn wait(&self, timeout: Duration) -> Option<u8> {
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
    pub fn next(&self) -> u8 {
        loop {
            if let Some(signal) = self.wait(Duration::MAX) {
                return signal;
            }
        }
    }
}

/// Returns the mask of the signals that this process ignores.
fn ignored_signals() -> u64 {
    let status = Process::myself().and_then(|process| process.status());
    status.map_or(0, |status| status.sigign)
}

fn is_in_mask(mask: u64, signal: Signal) -> bool {
    (mask >> (signal as u32 - 1)) & 1 == 1
}

/// Returns `true` if a signal arriving `now` is distinct from the one that arrived at `last`.
fn is_new(last: Option<Instant>, now: Instant) -> bool {
    last.is_none_or(|last| now.duration_since(last) >= DEBOUNCE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_ignored_sighup() {
        assert!(is_in_mask(0x1001, Signal::SIGHUP));
        assert!(!is_in_mask(0x1002, Signal::SIGHUP));
        // The Rust runtime ignores this signal.
        assert!(is_in_mask(ignored_signals(), Signal::SIGPIPE));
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
