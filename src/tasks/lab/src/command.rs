//! Configures a `Command` to run inside a node.
//!
//! The program stays a direct child in the caller's PID namespace, so that its ID, signals and exit
//! status work as usual. The lab's helper process (the broker) kills it when the lab ends.
#![allow(unsafe_code)] // `Command::pre_exec` runs between fork and exec.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::Weak;

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, setns, unshare};
use nix::unistd::{AccessFlags, access, sethostname};

use longhaul_testbed::network_namespace::NodeNamespaces;

/// Makes `command` enter the node's namespaces before it executes. Spawning fails if `node` is an
/// error, or once the lab has been dropped.
pub(crate) fn start_in(
    command: &mut Command,
    node: io::Result<NodeNamespaces>,
    host_name: String,
    lab: Weak<()>,
) {
    // Only an `errno` reaches the caller of `spawn`.
    let node = node.map_err(|error| {
        error
            .raw_os_error()
            .map_or(Errno::ENETDOWN, Errno::from_raw)
    });
    // SAFETY: the closure makes only system calls and one atomic load, and does not allocate.
    unsafe {
        command.pre_exec(move || match &node {
            Ok(_) if lab.strong_count() == 0 => Err(Errno::ENETDOWN.into()),
            Ok(namespaces) => Ok(enter(namespaces, &host_name)?),
            Err(errno) => Err((*errno).into()),
        });
    }
}

fn enter(namespaces: &NodeNamespaces, host_name: &str) -> nix::Result<()> {
    // Entering a mount namespace resets the working directory.
    let mut directory = [0; libc::PATH_MAX as usize];
    // SAFETY: the kernel writes at most the buffer's length.
    let length =
        unsafe { libc::syscall(libc::SYS_getcwd, directory.as_mut_ptr(), directory.len()) };
    Errno::result(length)?;

    if let Some(user) = &namespaces.user {
        setns(user, CloneFlags::CLONE_NEWUSER)?;
    }
    setns(&namespaces.net, CloneFlags::CLONE_NEWNET)?;
    // The lab's mount namespace has the hosts file with the names of the nodes.
    setns(&namespaces.mount, CloneFlags::CLONE_NEWNS)?;
    unshare(CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWUTS)?;
    // The lab shares its mounts, so later changes would reach all nodes.
    let none = None::<&str>;
    mount(none, c"/", none, MsFlags::MS_REC | MsFlags::MS_SLAVE, none)?;
    // The lab's `/proc` shows only the lab's processes, so unmount it to expose the machine's.
    if access(c"/proc/self", AccessFlags::F_OK).is_err() {
        umount2(c"/proc", MntFlags::MNT_DETACH)?;
    }
    // Best effort: containers may forbid mounting `/sys` and setting the host name, and few
    // programs need either.
    let _ = mount(
        Some(c"sysfs"),
        c"/sys",
        Some(c"sysfs"),
        MsFlags::empty(),
        None::<&str>,
    );
    let _ = sethostname(host_name);

    // SAFETY: `getcwd` has written a string that ends in a zero byte.
    Errno::result(unsafe { libc::chdir(directory.as_ptr()) }).map(drop)
}
