//! Explains why the system refuses namespaces, and names the command that allows them.
//!
//! The kernel answers most refusals with the same error number, so [`diagnose`] combines the
//! [`NamespaceSetupError`] with [`SystemSettings`] about the process and its system.

mod diagnosis;
mod failure_cause;
mod suggested_fixes;
mod system_settings;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::{fmt, fs, io};

use nix::errno::Errno;
use nix::ifaddrs::getifaddrs;
use nix::sched::{CloneFlags, unshare};

pub use diagnosis::{Diagnosis, diagnose};
pub use system_settings::SystemSettings;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Namespace {
    User,
    Mount,
    Network,
    Pid,
    Ipc,
    Uts,
}

impl Namespace {
    const ALL: [Self; 6] = [
        Self::User,
        Self::Mount,
        Self::Network,
        Self::Pid,
        Self::Ipc,
        Self::Uts,
    ];

    /// The name in `/proc/self/ns` and in the sysctl `user.max_*_namespaces`.
    const fn kernel_name(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::Mount => "mnt",
            Self::Network => "net",
            Self::Pid => "pid",
            Self::Ipc => "ipc",
            Self::Uts => "uts",
        }
    }

    /// Creates a namespace of this kind for the calling thread.
    pub fn create(self) -> Result<(), NamespaceSetupError> {
        let flag = match self {
            Self::User => CloneFlags::CLONE_NEWUSER,
            Self::Mount => CloneFlags::CLONE_NEWNS,
            Self::Network => CloneFlags::CLONE_NEWNET,
            Self::Pid => CloneFlags::CLONE_NEWPID,
            Self::Ipc => CloneFlags::CLONE_NEWIPC,
            Self::Uts => CloneFlags::CLONE_NEWUTS,
        };
        unshare(flag).map_err(|errno| NamespaceSetupError::new(SetupStep::Create(self), errno))
    }
}

impl fmt::Display for Namespace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::User => "user",
            Self::Mount => "mount",
            Self::Network => "network",
            Self::Pid => "PID",
            Self::Ipc => "IPC",
            Self::Uts => "UTS",
        })
    }
}

/// A step in setting up namespaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SetupStep {
    OpenProc,
    Create(Namespace),
    MapIds,
    Mount,
    WriteSysctl,
    CreateInterface,
    /// Any step: the kernel killed the process with `SIGSYS`.
    SystemCall,
}

impl fmt::Display for SetupStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OpenProc => f.write_str("open /proc/self"),
            Self::Create(namespace) => write!(f, "create a new {namespace} namespace"),
            Self::MapIds => f.write_str("map the user into a user namespace"),
            Self::Mount => f.write_str("change the mounts of a mount namespace"),
            Self::WriteSysctl => f.write_str("write the sysctls of a network namespace"),
            Self::CreateInterface => f.write_str("create an interface in a network namespace"),
            Self::SystemCall => f.write_str("make a system call that namespaces need"),
        }
    }
}

/// A namespace setup step that the kernel refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("cannot {step} ({})", errno.desc())]
pub struct NamespaceSetupError {
    step: SetupStep,
    errno: Errno,
}

impl NamespaceSetupError {
    /// The failure of a process that was killed with `SIGSYS`.
    pub const KILLED: Self = Self::new(SetupStep::SystemCall, Errno::EPERM);

    pub const fn new(step: SetupStep, errno: Errno) -> Self {
        Self { step, errno }
    }

    pub fn from_io(step: SetupStep, error: &io::Error) -> Self {
        let errno = error.raw_os_error().map_or(Errno::EIO, Errno::from_raw);
        Self::new(step, errno)
    }

    /// Returns `true` if the step failed for lack of permission.
    pub const fn is_denied(self) -> bool {
        matches!(self.errno, Errno::EPERM | Errno::EACCES | Errno::EROFS)
    }
}

/// Moves the calling, single-threaded process into a new user namespace, in which its user and
/// group have the numbers `uid` and `gid`.
pub fn enter_user_namespace(uid: u32, gid: u32) -> Result<(), NamespaceSetupError> {
    let uid_map = format!("{uid} {} 1", nix::unistd::geteuid());
    let gid_map = format!("{gid} {} 1", nix::unistd::getegid());
    Namespace::User.create()?;
    for (path, text) in [
        ("/proc/self/setgroups", "deny"),
        ("/proc/self/uid_map", &uid_map),
        ("/proc/self/gid_map", &gid_map),
    ] {
        fs::write(path, text)
            .map_err(|error| NamespaceSetupError::from_io(SetupStep::MapIds, &error))?;
    }
    Ok(())
}

/// Returns the addresses of the calling thread's network namespace.
pub fn own_addresses() -> io::Result<BTreeSet<IpAddr>> {
    let addresses = getifaddrs()?.filter_map(|interface| {
        let address = interface.address?;
        let ipv4 = address.as_sockaddr_in().map(|address| address.ip().into());
        ipv4.or_else(|| Some(address.as_sockaddr_in6()?.ip().into()))
    });
    Ok(addresses.collect())
}
