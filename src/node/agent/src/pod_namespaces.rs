//! Network namespaces of this node's pods.
//!
//! Container runtimes pin each pod's network namespace with a file; containerd and CRI-O use the
//! same folder. A pod's namespace is identified by its address, so neither the runtime's socket nor
//! the node's processes are needed.

use std::fs::File;
use std::io;
use std::net::IpAddr;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, bail};
use nix::sched::{CloneFlags, setns};

use longhaul_tc::netlink::{Connection, link};

/// Directory in which container runtimes bind-mount the network namespaces of pods.
const FOLDER: &str = "/run/netns";

/// Network namespace of the calling thread.
const OWN: &str = "/proc/thread-self/ns/net";

/// Moves the calling thread into the network namespace `file`, which needs `CAP_SYS_ADMIN`. The
/// process should be single-threaded, as `/proc/self/net` shows the namespace of its main thread.
fn join(file: &Path) -> io::Result<()> {
    setns(File::open(file)?.as_fd(), CloneFlags::CLONE_NEWNET)?;
    Ok(())
}

/// Moves the calling thread into the network namespace of the pod with this address. Returns the
/// interface that has the address.
pub fn enter(address: IpAddr) -> anyhow::Result<String> {
    let mut found: Option<(PathBuf, String)> = None;
    for file in files()? {
        // A pod can be deleted at any time.
        if join(&file).is_err() {
            continue;
        }
        let Some(interface) = interface_with(address)? else {
            continue;
        };
        if let Some((other, _)) = &found {
            bail!(
                "two network namespaces have the address {address}: {} and {}",
                other.display(),
                file.display()
            );
        }
        found = Some((file, interface));
    }
    let (file, interface) = found.ok_or_else(|| {
        anyhow!(
            "no network namespace in {FOLDER} has the address {address}: the pod has terminated, \
             or the container runtime keeps namespaces elsewhere"
        )
    })?;
    join(&file).with_context(|| format!("cannot enter {}", file.display()))?;
    Ok(interface)
}

/// Returns `true` if a pod's network has been torn down. The calling thread must be in its
/// namespace.
pub(crate) fn is_gone(address: IpAddr) -> bool {
    matches!(interface_with(address), Ok(None))
}

/// Runs `work` in the network namespace of each pod, then returns to the original one.
pub(crate) fn in_each(mut work: impl FnMut(&Path) -> anyhow::Result<()>) -> anyhow::Result<()> {
    let own = File::open(OWN).context(OWN)?;
    let mut outcome = Ok(());
    for file in files()? {
        if join(&file).is_ok() {
            outcome = outcome.and(work(&file));
        }
    }
    // Switch back, as staying in a pod's namespace would keep it alive after the pod is deleted.
    setns(own.as_fd(), CloneFlags::CLONE_NEWNET)
        .context("cannot return to the original network namespace")?;
    outcome
}

fn files() -> anyhow::Result<Vec<PathBuf>> {
    let entries = std::fs::read_dir(FOLDER).with_context(|| {
        format!(
            "cannot read {FOLDER}; it must be mounted from the node, as in the manifest set `pods`"
        )
    })?;
    Ok(entries.flatten().map(|entry| entry.path()).collect())
}

/// Returns the interface in the current network namespace that has `address`.
fn interface_with(address: IpAddr) -> anyhow::Result<Option<String>> {
    let mut kernel = Connection::open()?;
    for link in link::list(&mut kernel)? {
        if link::addresses(&mut kernel, &link)?.contains(&address) {
            return Ok(Some(link.name));
        }
    }
    Ok(None)
}
