//! Threads that end a command, and then this process, when termination signals arrive.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::thread;

use anyhow::Context;

use longhaul_jobs::supervision::SignalQueue;

/// Hands a [`SignalQueue`] over to a handler thread.
pub(super) trait EndEarly {
    /// Calls `end` on a separate thread at the first signal. A second signal exits the process at
    /// once.
    fn end_early(self, end: impl FnOnce() + Send + 'static) -> anyhow::Result<FirstSignalSlot>;
}

impl EndEarly for SignalQueue {
    fn end_early(self, end: impl FnOnce() + Send + 'static) -> anyhow::Result<FirstSignalSlot> {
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
    longhaul_external_policies::policy_process::end_all();
    std::process::exit(i32::from(128 + signal));
}

fn spawn_handler(handler: impl FnOnce() + Send + 'static) -> anyhow::Result<()> {
    thread::Builder::new()
        .name("signals".to_owned())
        .spawn(handler)
        .context("cannot start the signal handler thread")?;
    Ok(())
}

/// Shared slot for the number of the first signal received.
#[derive(Debug, Clone, Default)]
pub(super) struct FirstSignalSlot(Arc<AtomicU8>);

impl FirstSignalSlot {
    pub(super) fn number(&self) -> Option<u8> {
        Some(self.0.load(Ordering::SeqCst)).filter(|number| *number > 0)
    }
}
