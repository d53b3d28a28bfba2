//! Runs code in another network namespace.

use std::fs::File;
use std::os::fd::AsFd;
use std::os::fd::OwnedFd;
use std::{io, panic, thread};

use nix::sched::{CloneFlags, setns};

pub fn open(pid: u32) -> io::Result<File> {
    File::open(format!("/proc/{pid}/ns/net"))
}

/// Runs `body` on a thread in `namespace`. The sockets that it opens stay there.
pub fn run_in<T: Send>(
    namespace: impl AsFd + Send,
    body: impl FnOnce() -> io::Result<T> + Send,
) -> io::Result<T> {
    thread::scope(|scope| {
        let inside = thread::Builder::new().spawn_scoped(scope, || {
            setns(namespace, CloneFlags::CLONE_NEWNET)?;
            body()
        })?;
        inside
            .join()
            .unwrap_or_else(|cause| panic::resume_unwind(cause))
    })
}

pub struct NodeNamespaces {
    /// The lab's user namespace; `None` if the lab runs as root and has no separate one.
    pub user: Option<OwnedFd>,
    /// The lab's mount namespace, in which `/etc/hosts` lists the nodes.
    pub mount: OwnedFd,
    /// The lab's PID namespace. Processes in it are killed when the lab ends.
    pub pid: OwnedFd,
    pub net: OwnedFd,
}

impl NodeNamespaces {
    /// Returns the descriptors in the order in which they are sent between processes.
    pub fn into_fds(self) -> Vec<OwnedFd> {
        let mut fds = vec![self.mount, self.pid, self.net];
        fds.extend(self.user);
        fds
    }

    /// The inverse of [`into_fds`](Self::into_fds). Returns `None` if there are too few
    /// descriptors.
    pub fn from_fds(fds: Vec<OwnedFd>) -> Option<Self> {
        let mut fds = fds.into_iter();
        let mount = fds.next()?;
        let pid = fds.next()?;
        let net = fds.next()?;
        Some(Self {
            user: fds.next(),
            mount,
            pid,
            net,
        })
    }
}
