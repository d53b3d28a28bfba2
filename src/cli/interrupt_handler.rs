//! Handles Ctrl-C during a measurement: the first press stops it and keeps the partial results, and
//! the second exits the process.

use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

use super::signal_handler::{EndEarly, FirstSignalSlot};
use longhaul_console::output;
use longhaul_core::message::Message;
use longhaul_jobs::supervision::SignalQueue;
use longhaul_testbed::port::TestbedConnector;

/// Interval between requests to stop a measurement. The request is repeated because the measurement
/// may not have started yet.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// Signal handler that stops the current measurement instead of the process.
pub(super) struct InterruptHandler {
    signal: FirstSignalSlot,
    /// ID of the current measurement; 0 if there is none.
    run: Arc<AtomicU64>,
}

impl InterruptHandler {
    /// Starts handling signals. `connect` opens a second connection to the testbed, as the first is
    /// blocked waiting for results.
    pub(super) fn watch(connect: TestbedConnector) -> anyhow::Result<Self> {
        let run = Arc::new(AtomicU64::default());
        let current = Arc::clone(&run);
        let signal = SignalQueue::take()?.end_early(move || {
            output::eprint([Message::result(
                "\ninterrupted: reporting the partial results; press Ctrl-C again to exit at once",
            )]);
            // Use a separate thread, as connecting to hosts takes time.
            thread::spawn(move || finish_measurements(&current, &connect));
        })?;
        Ok(Self { signal, run })
    }

    /// Records the ID of the measurement that is starting.
    pub(super) fn set_run(&self, run: u64) {
        self.run.store(run, Ordering::SeqCst);
    }

    /// Returns `true` if a signal has arrived.
    pub(super) fn is_triggered(&self) -> bool {
        self.exit_code().is_some()
    }

    /// Returns 128 plus the signal number, as shells do, if a signal has arrived.
    pub(super) fn exit_code(&self) -> Option<ExitCode> {
        self.signal
            .number()
            .map(|signal| ExitCode::from(128 + signal))
    }
}

/// Repeatedly asks the testbed to stop the current measurement, until the testbed or this process
/// exits.
fn finish_measurements(current: &AtomicU64, connect: &TestbedConnector) {
    let Ok(mut testbed) = connect() else { return };
    loop {
        let run = current.load(Ordering::SeqCst);
        if run != 0 && testbed.finish_measuring(run).is_err() {
            return;
        }
        thread::sleep(RETRY_INTERVAL);
    }
}
