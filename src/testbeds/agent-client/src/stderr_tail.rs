//! [`StderrTail`]: the last words of an ssh process.

use std::fs::File;
use std::io::{Read, Write};
use std::process::ChildStderr;
use std::sync::{Condvar, Mutex};
use std::time::Duration;

use longhaul_core::log::OrLog;
use longhaul_core::sync::lock;

/// Timeout for the end of standard error, which a proxy or a master connection may keep open.
pub(super) const STDERR_TIMEOUT: Duration = Duration::from_secs(1);

/// Number of trailing bytes of standard error that are kept.
const MAX_STDERR: usize = 8 * 1024;

/// The end of a process's standard error.
#[derive(Default)]
pub struct StderrTail {
    bytes: Mutex<Vec<u8>>,
    pub(super) is_closed: Mutex<bool>,
    closed: Condvar,
}

impl StderrTail {
    /// Waits briefly for the stream to end, and returns its last part.
    pub fn text(&self) -> String {
        let guard = lock(&self.is_closed);
        drop(
            self.closed
                .wait_timeout_while(guard, STDERR_TIMEOUT, |is_closed| !*is_closed),
        );
        self.so_far()
    }

    pub(super) fn so_far(&self) -> String {
        String::from_utf8_lossy(&lock(&self.bytes)).into_owned()
    }

    pub(super) fn collect(&self, mut stderr: ChildStderr, mut copy: Option<File>) {
        let mut chunk = [0; 1024];
        while let Ok(length @ 1..) = stderr.read(&mut chunk) {
            self.append(&chunk[..length]);
            if let Some(file) = &mut copy {
                file.write_all(&chunk[..length])
                    .or_log("cannot store a program's error output");
            }
        }
        self.close();
    }

    pub(super) fn append(&self, chunk: &[u8]) {
        let mut bytes = lock(&self.bytes);
        bytes.extend_from_slice(chunk);
        let surplus = bytes.len().saturating_sub(MAX_STDERR);
        bytes.drain(..surplus);
    }

    pub(super) fn close(&self) {
        *lock(&self.is_closed) = true;
        self.closed.notify_all();
    }
}
