//! Captures the client's packets in the background.

use std::fs::File;
use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use super::joined;
use longhaul_netns::Lab;
use longhaul_netns::capture::{Capture, FILE_HEADER};
use longhaul_netns::wrapper_lab::CLIENT;
use longhaul_testbed::TestbedError;
use longhaul_testbed::error::system;

/// Interval between checks for the end of the capture.
const TICK: Duration = Duration::from_millis(20);

pub(super) struct Recording {
    stop: Arc<AtomicBool>,
    /// Returns the number of missed packets.
    writer: JoinHandle<io::Result<u64>>,
}

impl Recording {
    /// The process must be in the lab's user namespace already.
    pub(super) fn start(lab: &mut Lab, mut file: File) -> Result<Self, TestbedError> {
        file.write_all(FILE_HEADER)
            .map_err(system("cannot write the capture"))?;
        // The calling thread must stay in the machine's network.
        let mut capture =
            thread::scope(|scope| joined(scope.spawn(|| Capture::start(lab, CLIENT)).join()))?;
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let writer = thread::spawn(move || {
            while !stopped.load(Ordering::Relaxed) {
                capture.copy_to(&mut file, u64::MAX, TICK)?;
            }
            capture.finish(&mut file, u64::MAX)?;
            capture.missed()
        });
        Ok(Self { stop, writer })
    }

    /// Writes the remaining packets, and returns a warning if the file is incomplete.
    pub(super) fn finish(self) -> Option<String> {
        self.stop.store(true, Ordering::Relaxed);
        match joined(self.writer.join()) {
            Ok(0) => None,
            Ok(missed) => Some(format!(
                "the capture lacks {missed} packets, which came faster than they could be written"
            )),
            Err(error) => Some(format!("the capture is incomplete: {error}")),
        }
    }
}
