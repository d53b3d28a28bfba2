//! [`SystemSettings`]: the process and system settings that govern namespace creation.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::{env, fs};

use super::Namespace;

/// Settings that govern namespace creation.
///
/// Read them before entering a user namespace: capabilities, limits and the AppArmor profile all
/// change with it.
#[derive(Debug, Clone)]
#[allow(clippy::struct_excessive_bools)] // independent observations, not states
pub struct SystemSettings {
    /// Path of this program.
    pub(super) program: PathBuf,
    pub(super) has_proc: bool,
    pub(super) is_root: bool,
    pub(super) in_initial_user_namespace: bool,
    /// Effective capabilities, one bit each.
    pub(super) capabilities: u64,
    pub(super) has_seccomp_filter: bool,
    pub(super) in_chroot: bool,
    pub(super) processes: ProcessManager,
    /// Kinds of namespaces that the kernel was built without.
    pub(super) unsupported: Vec<Namespace>,
    /// `user.max_*_namespaces`.
    pub(super) limits: BTreeMap<Namespace, u64>,
    /// `kernel.unprivileged_userns_clone`, if it is readable.
    pub(super) userns_clone: Option<bool>,
    /// `kernel.apparmor_restrict_unprivileged_userns`, if it is readable.
    pub(super) apparmor_restriction: Option<bool>,
    /// The AppArmor profile of this process, if it is enforced.
    pub(super) apparmor_profile: Option<String>,
    /// The SELinux domain of this process, if it is confined and the policy is enforced.
    pub(super) selinux_domain: Option<String>,
}

/// The manager that started this process, and that configures its sandbox.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ProcessManager {
    Docker,
    Podman,
    Kubernetes,
    SystemService(String),
    UserService(String),
    Unknown,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Capability {
    NetAdmin = 12,
    SysAdmin = 21,
    SetFcap = 31,
}

impl SystemSettings {
    /// Reads the settings that apply to the calling process.
    pub fn read() -> Self {
        let program = env::current_exe().unwrap_or_default();
        let in_pod = env::var_os("KUBERNETES_SERVICE_HOST").is_some();
        Self::parse(program, in_pod, &|path| match fs::read(path) {
            Ok(bytes) => Some(String::from_utf8_lossy_owned(bytes)),
            Err(_) => fs::symlink_metadata(path).ok().map(|_| String::new()),
        })
    }

    /// Parses the settings from system files. `read` returns the text of a file, which is empty if
    /// the file exists but is unreadable.
    pub(super) fn parse(
        program: PathBuf,
        in_pod: bool,
        read: &dyn Fn(&str) -> Option<String>,
    ) -> Self {
        let status = read("/proc/self/status").unwrap_or_default();
        let uid_map = read("/proc/self/uid_map").unwrap_or_default();
        let mut limits = BTreeMap::new();
        let mut unsupported = Vec::new();
        for namespace in Namespace::ALL {
            let name = namespace.kernel_name();
            if let Some(limit) = sysctl(read, &format!("user/max_{name}_namespaces")) {
                limits.insert(namespace, limit);
            }
            if !status.is_empty() && read(&format!("/proc/self/ns/{name}")).is_none() {
                unsupported.push(namespace);
            }
        }
        Self {
            program,
            has_proc: !status.is_empty(),
            // The real user comes first, then the effective one.
            is_root: status_field(&status, "Uid:", 1) == Some("0"),
            in_initial_user_namespace: uid_map.is_empty()
                || uid_map.split_whitespace().eq(["0", "0", "4294967295"]),
            capabilities: status_field(&status, "CapEff:", 0)
                .and_then(|bits| u64::from_str_radix(bits, 16).ok())
                .unwrap_or(0),
            has_seccomp_filter: status_field(&status, "Seccomp:", 0) == Some("2"),
            in_chroot: read("/proc/self/mountinfo")
                .is_some_and(|own| is_chroot(&own, &read("/proc/1/mountinfo").unwrap_or_default())),
            processes: launcher(in_pod, read),
            unsupported,
            limits,
            userns_clone: sysctl(read, "kernel/unprivileged_userns_clone").map(|on| on != 0),
            apparmor_restriction: sysctl(read, "kernel/apparmor_restrict_unprivileged_userns")
                .map(|on| on != 0),
            apparmor_profile: read("/proc/self/attr/apparmor/current")
                .and_then(|label| Some(label.trim().strip_suffix(" (enforce)")?.to_owned())),
            selinux_domain: selinux_domain(read),
        }
    }

    pub(super) const fn has(&self, capability: Capability) -> bool {
        self.capabilities & (1 << capability as u32) != 0
    }

    /// Returns `true` if this process is exempt from the restrictions on unprivileged user
    /// namespaces.
    pub(super) const fn is_privileged(&self) -> bool {
        self.in_initial_user_namespace && self.has(Capability::SysAdmin)
    }
}

fn sysctl(read: &dyn Fn(&str) -> Option<String>, name: &str) -> Option<u64> {
    read(&format!("/proc/sys/{name}"))?.trim().parse().ok()
}

fn status_field<'a>(status: &'a str, name: &str, index: usize) -> Option<&'a str> {
    let values = status.lines().find_map(|line| line.strip_prefix(name))?;
    values.split_whitespace().nth(index)
}

/// Detects a chroot from the `mountinfo` of this process and of PID 1: either nothing is mounted at
/// the root, or PID 1 sees that mount at another place.
fn is_chroot(own: &str, init: &str) -> bool {
    let Some((root, _)) = mounts(own).find(|(_, mount_point)| *mount_point == "/") else {
        return true;
    };
    mounts(init).any(|(id, mount_point)| id == root && mount_point != "/")
}

/// Iterates over the ID and mount point of each line of a `mountinfo`.
fn mounts(mountinfo: &str) -> impl Iterator<Item = (&str, &str)> {
    mountinfo.lines().filter_map(|line| {
        let mut fields = line.split(' ');
        Some((fields.next()?, fields.nth(3)?))
    })
}

fn launcher(in_pod: bool, read: &dyn Fn(&str) -> Option<String>) -> ProcessManager {
    if in_pod {
        return ProcessManager::Kubernetes;
    }
    if read("/run/.containerenv").is_some() {
        return ProcessManager::Podman;
    }
    if read("/.dockerenv").is_some() {
        return ProcessManager::Docker;
    }
    let cgroups = read("/proc/self/cgroup").unwrap_or_default();
    let path = cgroups.lines().find_map(|line| line.strip_prefix("0::"));
    match path.and_then(|path| path.rsplit_once('/')) {
        Some((parents, unit)) if unit.ends_with(".service") => {
            if parents.contains("/user@") {
                ProcessManager::UserService(unit.to_owned())
            } else {
                ProcessManager::SystemService(unit.to_owned())
            }
        }
        _ => ProcessManager::Unknown,
    }
}

fn selinux_domain(read: &dyn Fn(&str) -> Option<String>) -> Option<String> {
    if read("/sys/fs/selinux/enforce")?.trim() != "1" {
        return None;
    }
    let context = read("/proc/self/attr/current")?;
    let domain = context.trim_end_matches(['\0', '\n']).split(':').nth(2)?;
    (domain != "unconfined_t").then(|| domain.to_owned())
}
