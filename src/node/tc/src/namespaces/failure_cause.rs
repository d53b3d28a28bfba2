//! The reasons why a system refuses to create or set up namespaces.

use std::fmt;

use super::Namespace;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum NamespaceFailureCause {
    NoProc,
    Unsupported(Namespace),
    /// A limit on the number of namespaces was reached. Its value is `None` if it was set outside
    /// this user namespace.
    Limit(Namespace, Option<u64>),
    UsernsClone,
    AppArmorRestriction,
    /// The symptoms match AppArmor's restriction of user namespaces, but its sysctl is not visible.
    LikelyAppArmorRestriction,
    AppArmorProfile(String),
    SeLinux(String),
    Seccomp,
    Chroot,
    MissingCapability(&'static str),
    ReadOnlySysctls,
    Unknown,
}

impl fmt::Display for NamespaceFailureCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoProc => f.write_str("/proc is not mounted"),
            Self::Unsupported(namespace) => {
                let name = namespace.kernel_name().to_uppercase();
                write!(f, "the kernel was built without CONFIG_{name}_NS")
            }
            Self::Limit(namespace, limit) => {
                write!(f, "user.max_{}_namespaces ", namespace.kernel_name())?;
                match limit {
                    Some(0) => f.write_str("is 0"),
                    Some(limit) => write!(f, "is {limit}, and this limit is reached"),
                    None => f.write_str("is 0 on the host, or the limit is reached"),
                }
            }
            Self::UsernsClone => f.write_str("kernel.unprivileged_userns_clone is 0"),
            Self::AppArmorRestriction => f.write_str(
                "AppArmor restricts the user namespaces of ordinary users, as Ubuntu 24.04 and \
                 later do by default",
            ),
            Self::LikelyAppArmorRestriction => f.write_str(
                "the likely cause is that AppArmor restricts the user namespaces of ordinary \
                 users, as Ubuntu 24.04 and later do by default",
            ),
            Self::AppArmorProfile(name) => {
                write!(f, "the AppArmor profile `{name}` confines this process")
            }
            Self::SeLinux(domain) => {
                write!(f, "SELinux confines this process to the domain `{domain}`")
            }
            Self::Seccomp => f.write_str("a seccomp filter confines this process"),
            Self::Chroot => f.write_str("this process runs in a chroot"),
            Self::MissingCapability(name) => write!(f, "this process is root but lacks {name}"),
            Self::ReadOnlySysctls => f.write_str("/proc or /proc/sys is mounted read-only"),
            Self::Unknown => f.write_str(
                "no visible setting explains this failure; a sandbox, a chroot or a security module \
                 may be the cause",
            ),
        }
    }
}
