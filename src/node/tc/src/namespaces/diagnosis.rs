//! Determines why creating a namespace failed ([`NamespaceSetupError`]), based on the system's
//! settings ([`SystemSettings`]).

use std::fmt;

use nix::errno::Errno;

use super::failure_cause::NamespaceFailureCause;
use super::suggested_fixes::{SuggestedFix, fixes};
use super::system_settings::Capability;
use super::{Namespace, NamespaceSetupError, SetupStep, SystemSettings};

/// The AppArmor profile that Ubuntu's kernel gives to the creator of a restricted user namespace.
const RESTRICTED_PROFILE: &str = "unprivileged_userns";

/// The initial value of `user.max_*_namespaces` in a new user namespace. The limits of enclosing
/// namespaces still apply.
const UNLIMITED: u64 = i32::MAX as u64;

/// A failure with its cause and suggested fixes. Its `Display` output puts each command on a
/// separate line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Diagnosis {
    error: NamespaceSetupError,
    pub(super) cause: NamespaceFailureCause,
    fixes: Vec<SuggestedFix>,
}

/// Explains a failure.
pub fn diagnose(error: NamespaceSetupError, settings: &SystemSettings) -> Diagnosis {
    let cause = find_cause(error, settings);
    Diagnosis {
        error,
        fixes: fixes(&cause, settings),
        cause,
    }
}

fn find_cause(
    NamespaceSetupError { step, errno }: NamespaceSetupError,
    settings: &SystemSettings,
) -> NamespaceFailureCause {
    match (step, errno) {
        (_, Errno::ENOENT) if !settings.has_proc => NamespaceFailureCause::NoProc,
        (SetupStep::SystemCall, _) => NamespaceFailureCause::Seccomp,
        (SetupStep::Create(namespace), Errno::ENOSPC) => {
            let limit = settings.limits.get(&namespace).copied();
            NamespaceFailureCause::Limit(namespace, limit.filter(|limit| *limit < UNLIMITED))
        }
        (SetupStep::Create(namespace), Errno::EINVAL)
            if settings.unsupported.contains(&namespace) =>
        {
            NamespaceFailureCause::Unsupported(namespace)
        }
        // The root of a chroot need not be a mount point.
        (SetupStep::Mount, Errno::EINVAL) => NamespaceFailureCause::Chroot,
        (SetupStep::MapIds | SetupStep::WriteSysctl, Errno::EROFS) => {
            NamespaceFailureCause::ReadOnlySysctls
        }
        (SetupStep::Create(Namespace::User), Errno::EPERM) => {
            cause_of_refused_user_namespace(settings)
        }
        (_, Errno::EPERM | Errno::EACCES) => cause_of_denial(step, errno, settings),
        // A seccomp filter can return any error number.
        (SetupStep::Create(_) | SetupStep::Mount, _) if settings.has_seccomp_filter => {
            NamespaceFailureCause::Seccomp
        }
        _ => NamespaceFailureCause::Unknown,
    }
}

/// Finds out why creating a user namespace was refused.
///
/// Security modules return `EACCES`, so they cannot be the cause here. A seccomp filter is
/// considered last because it may allow the call, whereas the sysctl and a chroot always refuse it.
fn cause_of_refused_user_namespace(settings: &SystemSettings) -> NamespaceFailureCause {
    if settings.userns_clone == Some(false) && !settings.is_privileged() {
        NamespaceFailureCause::UsernsClone
    } else if settings.in_chroot {
        NamespaceFailureCause::Chroot
    } else if settings.has_seccomp_filter {
        NamespaceFailureCause::Seccomp
    } else {
        NamespaceFailureCause::Unknown
    }
}

fn cause_of_denial(
    step: SetupStep,
    errno: Errno,
    settings: &SystemSettings,
) -> NamespaceFailureCause {
    if let Some(capability) = missing_capability(step, errno, settings) {
        return NamespaceFailureCause::MissingCapability(capability);
    }
    match &settings.apparmor_profile {
        Some(profile) if profile.contains(RESTRICTED_PROFILE) => {
            return NamespaceFailureCause::AppArmorRestriction;
        }
        Some(profile) => return NamespaceFailureCause::AppArmorProfile(profile.clone()),
        None => {}
    }
    let is_filterable = matches!(step, SetupStep::Create(_) | SetupStep::Mount);
    if settings.apparmor_restriction == Some(true) && !settings.is_privileged() {
        NamespaceFailureCause::AppArmorRestriction
    } else if let Some(domain) = &settings.selinux_domain {
        NamespaceFailureCause::SeLinux(domain.clone())
    } else if settings.has_seccomp_filter && is_filterable {
        NamespaceFailureCause::Seccomp
    } else if settings.apparmor_restriction.is_none() && !settings.is_privileged() {
        NamespaceFailureCause::LikelyAppArmorRestriction
    } else {
        NamespaceFailureCause::Unknown
    }
}

/// Returns the Linux capability whose absence made `step` fail for root, if any.
fn missing_capability(
    step: SetupStep,
    errno: Errno,
    settings: &SystemSettings,
) -> Option<&'static str> {
    if !settings.is_root {
        return None;
    }
    match step {
        // Mapping the root user requires `CAP_SETFCAP`. With `CAP_SYS_ADMIN`, no user namespace
        // would be needed.
        SetupStep::MapIds if errno == Errno::EPERM && !settings.has(Capability::SetFcap) => {
            Some("CAP_SYS_ADMIN and CAP_SETFCAP")
        }
        SetupStep::WriteSysctl | SetupStep::CreateInterface
            if settings.has(Capability::SysAdmin) && !settings.has(Capability::NetAdmin) =>
        {
            Some("CAP_NET_ADMIN")
        }
        _ => None,
    }
}

impl Diagnosis {
    /// Describes the failure and its cause.
    pub fn problem(&self) -> String {
        format!("{}: {}", self.error, self.cause)
    }

    /// Returns the first suggested fix, on one line.
    pub fn remedy(&self) -> String {
        self.fixes.first().map_or_default(SuggestedFix::one_line)
    }

    /// Returns the problem and its remedy on one line.
    pub fn one_line(&self) -> String {
        format!("{}. {}", self.problem(), self.remedy())
    }
}

impl fmt::Display for Diagnosis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.problem())?;
        self.fixes.iter().try_for_each(|fix| write!(f, "\n{fix}"))
    }
}

impl std::error::Error for Diagnosis {}
