//! Runs code in another network namespace.

use std::collections::BTreeSet;
use std::fs::File;
use std::net::IpAddr;
use std::os::fd::AsFd;
use std::{io, panic, thread};

use nix::ifaddrs::getifaddrs;
use nix::sched::{CloneFlags, setns};

pub(crate) fn open(pid: u32) -> io::Result<File> {
    File::open(format!("/proc/{pid}/ns/net"))
}

/// Runs `body` on a thread in `namespace`. The sockets that it opens stay there.
pub(crate) fn run_in<T: Send>(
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

/// Returns the addresses of the calling thread's namespace.
pub(crate) fn own_addresses() -> io::Result<BTreeSet<IpAddr>> {
    let addresses = getifaddrs()?.filter_map(|interface| {
        let address = interface.address?;
        let ipv4 = address.as_sockaddr_in().map(|address| address.ip().into());
        ipv4.or_else(|| Some(address.as_sockaddr_in6()?.ip().into()))
    });
    Ok(addresses.collect())
}
