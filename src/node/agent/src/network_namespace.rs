//! Enters the network namespace of a container or pod.
#![allow(unsafe_code)] // the owner of a namespace is asked for by ioctl, which has no safe wrapper

use std::fs::File;
use std::io;
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use nix::errno::Errno;
use nix::sched::{CloneFlags, setns};

/// The `NS_GET_USERNS` ioctl from `linux/nsfs.h`, which returns the owning user namespace.
const GET_OWNER: libc::Ioctl = 0xb701;

const OWN: &str = "/proc/self/ns/net";

/// Moves this process into the network namespace `file`, such as `/proc/PID/ns/net` or a file in
/// `/run/netns`. All other namespaces stay the same.
///
/// If this user lacks the privileges, as with rootless containers, the user namespace that owns the
/// network is entered first. The process must be single-threaded.
pub fn enter_network(file: &Path) -> Result<(), String> {
    let name = file.display();
    let target = File::open(file).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => format!("there is no network namespace {name}"),
        io::ErrorKind::PermissionDenied => denied(file),
        _ => format!("cannot open {name}: {error}"),
    })?;
    if is_own(&target).map_err(|error| format!("cannot inspect {name}: {error}"))? {
        return Err(format!(
            "{name} is the host's network namespace, so delaying this container's packets would \
             affect the whole host; give the container its own network"
        ));
    }
    match setns(target.as_fd(), CloneFlags::CLONE_NEWNET) {
        Err(Errno::EPERM) => enter_as_owner(&target).map_err(|_| denied(file)),
        Err(Errno::EINVAL) => Err(format!("{name} is not a network namespace")),
        entered => entered.map_err(|error| format!("cannot enter {name}: {error}")),
    }
}

fn denied(file: &Path) -> String {
    format!(
        "this user may not enter the network namespace {}: run longhaul as root, or as the user \
         who owns the container",
        file.display()
    )
}

fn is_own(target: &File) -> io::Result<bool> {
    let target = target.metadata()?;
    let own = std::fs::metadata(OWN)?;
    Ok((target.dev(), target.ino()) == (own.dev(), own.ino()))
}

fn enter_as_owner(target: &File) -> nix::Result<()> {
    // SAFETY: the ioctl takes no argument other than the request number, and returns a new
    // descriptor.
    let owner = Errno::result(unsafe { libc::ioctl(target.as_raw_fd(), GET_OWNER) })?;
    // SAFETY: the kernel has just created this descriptor for this call.
    let owner = unsafe { OwnedFd::from_raw_fd(owner) };
    setns(&owner, CloneFlags::CLONE_NEWUSER)?;
    setns(target.as_fd(), CloneFlags::CLONE_NEWNET)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn errors_explain_invalid_namespace() {
        for (file, expected) in [
            ("/nowhere", "there is no network namespace /nowhere"),
            (OWN, "is the host's network namespace"),
            ("/dev/null", "/dev/null is not a network namespace"),
        ] {
            let error = enter_network(Path::new(file)).unwrap_err();
            // Without privileges, the kernel refuses before it checks the file.
            let denied = error.contains("may not enter") && file == "/dev/null";
            assert!(error.contains(expected) || denied, "{error}");
        }
    }
}
