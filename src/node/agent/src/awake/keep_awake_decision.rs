//! Decides whether to keep this machine's CPUs from idling.

use std::path::Path;

use crate::scheduling_group::group_of;

/// The environment variable that overrides whether CPUs are kept awake: `yes` or `no`.
pub const VARIABLE: &str = "LONGHAUL_KEEP_AWAKE";

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid value `{0}` for {VARIABLE}; expected `yes` or `no`")]
pub struct InvalidKeepAwakeValue(String);

/// Returns the value of [`VARIABLE`], if it is set.
pub fn setting() -> Result<Option<bool>, InvalidKeepAwakeValue> {
    match std::env::var_os(VARIABLE)
        .unwrap_or_default()
        .to_string_lossy()
        .as_ref()
    {
        "" => Ok(None),
        "yes" | "true" | "1" => Ok(Some(true)),
        "no" | "false" | "0" => Ok(Some(false)),
        other => Err(InvalidKeepAwakeValue(other.to_owned())),
    }
}

/// Returns `true` if measurements on this machine should keep its CPUs awake.
pub fn is_wanted() -> Result<bool, InvalidKeepAwakeValue> {
    let setting = setting()?;
    let is_enabled = setting.unwrap_or_else(|| {
        is_guest(&std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default())
            && quota() != CpuQuotaStatus::Unknown
    });
    let is_wanted = is_enabled && !has_quota();
    let reason = match (setting, is_enabled) {
        (_, true) if !is_wanted => "a cgroup limits the CPU time",
        (Some(_), _) => "LONGHAUL_KEEP_AWAKE is set",
        (None, true) => "this is a virtual machine",
        (None, false) => "this is no virtual machine, or its CPU quota is unknown",
    };
    tracing::debug!("keeping the CPUs awake: {is_wanted}, as {reason}");
    Ok(is_wanted)
}

/// Returns `true` if `cpuinfo` describes a virtual machine. User-Mode Linux is excluded: it reports
/// its host's CPU flags, and its clock may advance only while it is idle.
fn is_guest(cpuinfo: &str) -> bool {
    cpuinfo.lines().any(|line| {
        line.starts_with("flags") && line.split_whitespace().any(|flag| flag == "hypervisor")
    }) && !cpuinfo.contains("User Mode Linux")
}

/// Returns `true` if a cgroup limits the CPU time of this process. Spinning threads would use up
/// the quota.
pub fn has_quota() -> bool {
    quota() == CpuQuotaStatus::Present
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CpuQuotaStatus {
    /// There is none, or it will be detected as soon as it throttles this process.
    Absent,
    /// Some cgroups above this process are hidden, and the kernel does not report their throttling.
    Unknown,
    Present,
}

fn quota() -> CpuQuotaStatus {
    let groups = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    quota_in(&groups, |file| std::fs::read_to_string(file).ok())
}

fn quota_in(groups: &str, read: impl Fn(&Path) -> Option<String>) -> CpuQuotaStatus {
    let (root, group, limit, is_subtree);
    if let Some(own) = group_of(groups, "cpu") {
        root = Path::new("/sys/fs/cgroup/cpu");
        group = own;
        limit = "cpu.cfs_quota_us";
        is_subtree =
            read(&root.join(limit)).is_some() && read(&root.join("release_agent")).is_none();
    } else {
        root = Path::new("/sys/fs/cgroup");
        group = group_of(groups, "").unwrap_or_default();
        limit = "cpu.max";
        is_subtree = read(&root.join("cgroup.type")).is_some();
    }
    // Without a quota the files start with `max` or `-1`.
    let is_limited = Path::new(group)
        .ancestors()
        .filter_map(|group| read(&root.join(group).join(limit)))
        .any(|text| text.starts_with(|first: char| first.is_ascii_digit()));
    if is_limited {
        return CpuQuotaStatus::Present;
    }
    if !is_subtree {
        return CpuQuotaStatus::Absent;
    }
    // Since Linux 6.6 this file has the time for which any ancestor has throttled the cgroup.
    let statistics = read(&root.join("cpu.stat.local")).unwrap_or_default();
    let throttled = statistics
        .lines()
        .find_map(|line| line.strip_prefix("throttled_")?.split_once(' '));
    match throttled {
        None => CpuQuotaStatus::Unknown,
        Some((_, "0")) => CpuQuotaStatus::Absent,
        Some(_) => CpuQuotaStatus::Present,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_guest_by_hypervisor_flag() {
        assert!(is_guest("processor\t: 0\nflags\t\t: fpu hypervisor sse\n"));
        assert!(!is_guest("processor\t: 0\nflags\t\t: fpu sse\n"));
        assert!(!is_guest(
            "vendor_id\t: User Mode Linux\nflags\t\t: fpu hypervisor\n"
        ));
    }

    #[test]
    fn detects_cpu_quota_of_any_ancestor_cgroup() {
        for (groups, file, text, expected) in [
            (
                "0::/a/b\n",
                "/sys/fs/cgroup/a/cpu.max",
                "50000 100000\n",
                true,
            ),
            (
                "0::/a/b\n",
                "/sys/fs/cgroup/a/b/cpu.max",
                "max 100000\n",
                false,
            ),
            (
                "0::/a/b\n",
                "/sys/fs/cgroup/c/cpu.max",
                "50000 100000\n",
                false,
            ),
            ("0::/\n", "/sys/fs/cgroup/cpu.max", "200000 100000\n", true),
            (
                "3:cpu,cpuacct:/docker/1\n",
                "/sys/fs/cgroup/cpu/cpu.cfs_quota_us",
                "50000\n",
                true,
            ),
            (
                "3:cpu:/a\n",
                "/sys/fs/cgroup/cpu/a/cpu.cfs_quota_us",
                "-1\n",
                false,
            ),
            (
                "3:cpuset:/a\n",
                "/sys/fs/cgroup/cpu/a/cpu.cfs_quota_us",
                "50000\n",
                false,
            ),
        ] {
            assert_eq!(
                CpuQuotaStatus::Present
                    == quota_in(groups, |path| (path == Path::new(file))
                        .then(|| text.to_owned())),
                expected,
                "{groups} {file} {text}"
            );
        }
    }

    #[test]
    fn detects_quota_above_the_cgroup_namespace() {
        for (groups, marker, statistics, expected) in [
            (
                "0::/",
                "cgroup.type",
                "throttled_usec 512\n",
                CpuQuotaStatus::Present,
            ),
            (
                "0::/",
                "cgroup.type",
                "throttled_usec 0\n",
                CpuQuotaStatus::Absent,
            ),
            ("0::/", "cgroup.type", "", CpuQuotaStatus::Unknown),
            ("0::/", "cgroup.procs", "", CpuQuotaStatus::Absent),
            (
                "1:cpu:/\n0::/",
                "cpu.cfs_quota_us",
                "throttled_time 7\n",
                CpuQuotaStatus::Present,
            ),
        ] {
            let quota = quota_in(groups, |file| {
                if file.ends_with("cpu.stat.local") {
                    Some(statistics.to_owned())
                } else {
                    file.ends_with(marker).then(String::new)
                }
            });
            assert_eq!(quota, expected, "{marker} {statistics}");
        }
    }
}
