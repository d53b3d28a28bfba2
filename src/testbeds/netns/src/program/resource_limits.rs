//! Limits a program's CPU and memory with control groups of version 1 or 2.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::ResourceLimits;
use super::cgroup_tree::{CgroupError, CgroupTree, SUBTREE_CONTROL, SystemCgroupTree, place};
use longhaul_core::host_info::monotonic_ns;

/// The standard mount point of control groups.
const ROOT: &str = "/sys/fs/cgroup";

/// Prefix of a cgroup's name, followed by the creation time and a PID. The PID alone is not unique,
/// as programs declared in a lab file start in the lab's own PID namespace.
const PREFIX: &str = "longhaul-";

/// Age after which an empty cgroup counts as abandoned, in nanoseconds.
const ABANDONED_NS: u64 = 60_000_000_000;

/// Name of the subgroup that holds the processes under cgroup v2.
const LEAF: &str = "program";

/// The accounting period for CPU time, in microseconds.
const PERIOD: u64 = 100_000;

/// The control groups of a program. They are removed on drop.
#[derive(Default)]
pub(super) struct ProgramCgroups {
    /// The cgroup directories, in order of creation.
    folders: Vec<PathBuf>,
}

/// One step in setting up a cgroup: a directory to create, and the control files to write in it.
#[derive(Debug, PartialEq, Eq)]
struct CgroupStep {
    folder: PathBuf,
    files: Vec<(&'static str, String)>,
}

impl ProgramCgroups {
    /// Creates a cgroup that enforces `limits`, or returns `None` if no limit is set.
    pub(super) fn with(limits: ResourceLimits) -> Result<Option<Self>, CgroupError> {
        if limits == ResourceLimits::default() {
            return Ok(None);
        }
        let own = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
        let now_ns = monotonic_ns().unwrap_or(0);
        let name = format!("{PREFIX}{now_ns}-{}", std::process::id());
        let root = Path::new(ROOT);
        let steps = if root.join("cgroup.controllers").exists() {
            unified(&SystemCgroupTree, root, &own, &name, limits)?
        } else {
            legacy(&own, &name, limits)
        };
        let mut group = Self::default();
        for step in steps {
            if let Some(parent) = step.folder.parent() {
                remove_abandoned(parent, now_ns);
            }
            group.make(&step)?;
        }
        Ok(Some(group))
    }

    fn make(&mut self, step: &CgroupStep) -> Result<(), CgroupError> {
        fs::create_dir(&step.folder).map_err(|error| {
            CgroupError::from_io(step.folder.parent().unwrap_or(&step.folder), error)
        })?;
        self.folders.push(step.folder.clone());
        step.files
            .iter()
            .try_for_each(|(file, text)| write(&step.folder.join(file), text))
    }

    /// Moves the calling process into the program's leaf cgroups.
    pub(super) fn join(&self) -> io::Result<()> {
        self.folders
            .iter()
            .filter(|folder| !self.folders.contains(&folder.join(LEAF)))
            .try_for_each(|folder| fs::write(folder.join("cgroup.procs"), "0"))
    }
}

impl Drop for ProgramCgroups {
    fn drop(&mut self) {
        for folder in self.folders.iter().rev() {
            // The group is empty by now, as the program's processes have exited.
            let _ = fs::remove_dir(folder);
        }
    }
}

fn write(path: &Path, text: &str) -> Result<(), CgroupError> {
    fs::write(path, text).map_err(|error| CgroupError::from_io(path, error))
}

/// Removes the cgroups that killed processes left behind in `folder`. The kernel refuses to remove
/// those still in use.
fn remove_abandoned(folder: &Path, now_ns: u64) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let created_ns = entry.file_name().to_str().and_then(creation_time);
        if created_ns.is_some_and(|created_ns| now_ns.saturating_sub(created_ns) > ABANDONED_NS) {
            let _ = fs::remove_dir(entry.path().join(LEAF));
            let _ = fs::remove_dir(entry.path());
        }
    }
}

fn creation_time(name: &str) -> Option<u64> {
    name.strip_prefix(PREFIX)?.split('-').next()?.parse().ok()
}

/// Enables the controllers for a cgroup v2 group, and returns the steps that create it.
///
/// systemd disables controllers that none of its units needs, which would lift the limits while the
/// program runs. The kernel refuses that if a child has them enabled, so the group enables them for
/// a subgroup, which holds the processes.
fn unified(
    tree: &impl CgroupTree,
    root: &Path,
    own: &str,
    name: &str,
    limits: ResourceLimits,
) -> Result<Vec<CgroupStep>, CgroupError> {
    let mut controllers = Vec::new();
    let mut files = Vec::new();
    if let Some(cores) = limits.cores {
        controllers.push("cpu");
        files.push((SUBTREE_CONTROL, "+cpu".to_owned()));
        files.push(("cpu.max", format!("{} {PERIOD}", quota(cores))));
    }
    if let Some(memory) = limits.memory {
        controllers.push("memory");
        files.push((SUBTREE_CONTROL, "+memory".to_owned()));
        files.push(("memory.max", memory.to_string()));
    }
    let path = own.lines().find_map(|line| line.strip_prefix("0::/"));
    let placement = place(tree, root, &root.join(path.unwrap_or("")), &controllers)?;
    for (group, controller) in &placement.enable {
        write(&group.join(SUBTREE_CONTROL), &format!("+{controller}"))?;
    }
    let folder = placement.parent.join(name);
    let leaf = CgroupStep {
        folder: folder.join(LEAF),
        files: Vec::new(),
    };
    Ok(vec![CgroupStep { folder, files }, leaf])
}

/// Returns the setup steps for cgroup v1: one cgroup per controller, below this process's cgroup.
fn legacy(own: &str, name: &str, limits: ResourceLimits) -> Vec<CgroupStep> {
    let mut steps = Vec::new();
    if let Some(cores) = limits.cores {
        steps.push(CgroupStep {
            folder: legacy_folder(own, name, "cpu"),
            files: vec![
                ("cpu.cfs_period_us", PERIOD.to_string()),
                ("cpu.cfs_quota_us", quota(cores).to_string()),
            ],
        });
    }
    if let Some(memory) = limits.memory {
        steps.push(CgroupStep {
            folder: legacy_folder(own, name, "memory"),
            files: vec![("memory.limit_in_bytes", memory.to_string())],
        });
    }
    steps
}

/// Returns the folder of the group `name` in the cgroup v1 hierarchy of `controller`. `own` is the
/// content of `/proc/self/cgroup`.
fn legacy_folder(own: &str, name: &str, controller: &str) -> PathBuf {
    let path = own.lines().find_map(|line| {
        let (_, rest) = line.split_once(':')?;
        let (controllers, path) = rest.split_once(':')?;
        controllers
            .split(',')
            .any(|listed| listed == controller)
            .then_some(path)
    });
    below(
        &format!("{ROOT}/{controller}"),
        Path::new(path.unwrap_or("/")),
    )
    .join(name)
}

fn below(root: &str, path: &Path) -> PathBuf {
    Path::new(root).join(path.strip_prefix("/").unwrap_or(path))
}

/// Converts a limit in cores to a CPU quota, in microseconds per accounting period.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // plans have 0.01 to 1024 cores
fn quota(cores: f64) -> u64 {
    (cores * PERIOD as f64).round() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOTH: ResourceLimits = ResourceLimits {
        cores: Some(1.5),
        memory: Some(64 << 20),
    };

    #[test]
    fn abandoned_groups_are_removed() {
        let folder = tempfile::tempdir().expect("a folder");
        let abandoned = folder.path().join("longhaul-5-7");
        fs::create_dir_all(abandoned.join(LEAF)).expect("made");
        let kept = ["longhaul-60000000000-7", "longhaul-x", "other"];
        for name in kept {
            fs::create_dir(folder.path().join(name)).expect("made");
        }
        remove_abandoned(folder.path(), 61_000_000_000);
        assert!(!abandoned.exists());
        assert!(kept.iter().all(|name| folder.path().join(name).exists()));
    }

    #[test]
    fn cgroup_v2_enables_cpu_and_uses_leaf() {
        let folder = tempfile::tempdir().expect("a folder");
        let root = folder.path();
        fs::create_dir_all(root.join("a.slice/b.scope")).expect("made");
        for (file, text) in [
            ("cgroup.controllers", "cpu memory"),
            ("cgroup.subtree_control", "cpu memory"),
            ("a.slice/cgroup.subtree_control", "memory"),
        ] {
            fs::write(root.join(file), text).expect("written");
        }
        let mut group = ProgramCgroups::default();
        for step in
            unified(&SystemCgroupTree, root, "0::/a.slice/b.scope\n", "l", BOTH).expect("steps")
        {
            group.make(&step).expect("made");
        }
        group.join().expect("joined");
        for (file, text) in [
            ("cgroup.subtree_control", Some("cpu memory")),
            ("a.slice/cgroup.subtree_control", Some("+cpu")),
            ("a.slice/l/cgroup.subtree_control", Some("+memory")),
            ("a.slice/l/cpu.max", Some("150000 100000")),
            ("a.slice/l/memory.max", Some("67108864")),
            ("a.slice/l/cgroup.procs", None),
            ("a.slice/l/program/cgroup.procs", Some("0")),
        ] {
            let found = fs::read_to_string(root.join(file)).ok();
            assert_eq!(found.as_deref(), text, "{file}");
        }
    }

    #[test]
    fn cgroup_v1_uses_group_per_controller() {
        let own = "4:memory:/box/1\n2:cpuacct,cpu:/\n0::/\n";
        let folders: Vec<String> = legacy(own, "l", BOTH)
            .into_iter()
            .map(|step| step.folder.display().to_string())
            .collect();
        assert_eq!(
            folders,
            ["/sys/fs/cgroup/cpu/l", "/sys/fs/cgroup/memory/box/1/l"]
        );
    }
}
