//! A process that keeps a network namespace alive for a test.

use std::io::Read;
use std::process::{Child, Command, Stdio};

use crate::programs;

/// A child process that owns a new network namespace. It exits when this is dropped, or when the
/// test dies.
#[derive(Debug)]
pub struct Holder(Child);

impl Holder {
    /// Creates a network namespace in the current user namespace.
    pub fn network() -> Self {
        Self::spawn(&mut programs::command("unshare"))
    }

    /// Creates a network namespace by running `unshare`, whose command line must end with the
    /// `unshare` program and any options for it. Returns once the namespace exists.
    pub fn spawn(unshare: &mut Command) -> Self {
        let child = unshare
            .args(["--net", "sh", "-c", "echo; exec cat"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap_or_else(|error| panic!("cannot run {unshare:?}: {error}"));
        let mut holder = Self(child);
        let mut stdout = holder.0.stdout.take().expect("a pipe");
        stdout
            .read_exact(&mut [0])
            .unwrap_or_else(|error| panic!("{unshare:?} created no namespace: {error}"));
        holder
    }

    pub fn id(&self) -> u32 {
        self.0.id()
    }

    /// Returns the path of the namespace, for `nsenter --net` and `setns`.
    pub fn path(&self) -> String {
        format!("/proc/{}/ns/net", self.id())
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
