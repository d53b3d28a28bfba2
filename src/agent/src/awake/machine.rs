//! Decides whether to keep this machine's CPUs from idling.

use std::path::Path;

/// The environment variable that overrides whether CPUs are kept awake: `yes` or `no`.
pub const VARIABLE: &str = "LONGHAUL_KEEP_AWAKE";

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{VARIABLE} is `{0}`; write yes or no")]
pub struct InvalidSetting(String);

/// Returns the value of [`VARIABLE`], if it is set.
pub fn setting() -> Result<Option<bool>, InvalidSetting> {
    match std::env::var_os(VARIABLE)
        .unwrap_or_default()
        .to_string_lossy()
        .as_ref()
    {
        "" => Ok(None),
        "yes" | "true" | "1" => Ok(Some(true)),
        "no" | "false" | "0" => Ok(Some(false)),
        other => Err(InvalidSetting(other.to_owned())),
    }
}

/// Returns `true` if measurements on this machine should keep its CPUs awake.
pub fn is_wanted() -> Result<bool, InvalidSetting> {
    let is_enabled = setting()?
        .unwrap_or_else(|| is_guest(&std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default()));
    Ok(is_enabled && !has_quota())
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
    let groups = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    has_quota_in(&groups, |file| std::fs::read_to_string(file).ok())
}

fn has_quota_in(groups: &str, read: impl Fn(&Path) -> Option<String>) -> bool {
    groups
        .lines()
        .filter_map(|line| line.split_once(':')?.1.split_once(':'))
        .any(|(controllers, group)| {
            let (root, file) = match controllers {
                "" => ("/sys/fs/cgroup", "cpu.max"),
                _ if controllers.split(',').any(|name| name == "cpu") => {
                    ("/sys/fs/cgroup/cpu", "cpu.cfs_quota_us")
                }
                _ => return false,
            };
            // Without a quota the files start with `max` or `-1`.
            Path::new(group.trim_start_matches('/'))
                .ancestors()
                .filter_map(|group| read(&Path::new(root).join(group).join(file)))
                .any(|text| text.starts_with(|first: char| first.is_ascii_digit()))
        })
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
                has_quota_in(groups, |path| (path == Path::new(file))
                    .then(|| text.to_owned())),
                expected,
                "{groups} {file} {text}"
            );
        }
    }
}
