//! Commands that run in the background of a test.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// Returns the file for standard error that goes with the standard output `file`.
pub(crate) fn stderr_path(file: &Path) -> PathBuf {
    file.with_extension("err")
}

/// A running longhaul process. Dropping it kills the process.
pub(crate) struct Running(pub(crate) Child);

impl Running {
    /// Waits until the output in `file` contains `part`, and returns that output.
    pub(crate) fn wait_for_output(&mut self, file: &Path, part: &str) -> String {
        let started = Instant::now();
        loop {
            let output = fs::read_to_string(file).unwrap();
            if output.contains(part) {
                return output;
            }
            if let Some(status) = self.0.try_wait().unwrap() {
                let error = fs::read_to_string(stderr_path(file)).unwrap_or_default();
                panic!("longhaul ended with {status} without saying `{part}`: {output}\n{error}");
            }
            assert!(
                started.elapsed() < Duration::from_secs(300),
                "no `{part}` in: {output}"
            );
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(i32::try_from(self.0.id()).unwrap()), signal).unwrap();
    }

    /// Waits for the process to exit, and returns its exit code.
    pub(crate) fn end(mut self) -> Option<i32> {
        self.0.wait().unwrap().code()
    }

    /// Returns the ssh processes that this longhaul process has started.
    pub(crate) fn ssh_processes(&self) -> Vec<Pid> {
        children_of(self.0.id())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns the children of a process, or nothing if it has exited.
pub(super) fn children_of(process: u32) -> Vec<Pid> {
    let Ok(threads) = fs::read_dir(format!("/proc/{process}/task")) else {
        return Vec::new();
    };
    let children: String = threads
        .flatten()
        .filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok())
        .collect();
    children
        .split_whitespace()
        .map(|pid| Pid::from_raw(pid.parse().unwrap()))
        .collect()
}
