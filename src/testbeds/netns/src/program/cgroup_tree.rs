//! Chooses where to create a control group in a cgroup v2 tree, or explains why it cannot.
//!
//! A group has the files of a controller only if all its ancestors list the controller in
//! `cgroup.subtree_control`. An ancestor other than the root may list one only while it has no
//! processes of its own.

use std::path::{Path, PathBuf};
use std::{fs, io};

use nix::errno::Errno;
use nix::fcntl::{AT_FDCWD, AtFlags};
use nix::unistd::{AccessFlags, faccessat};

pub(super) const SUBTREE_CONTROL: &str = "cgroup.subtree_control";

/// Access to the files of a cgroup tree.
pub(super) trait CgroupTree {
    fn read(&self, path: &Path) -> Option<String>;

    fn check_writable(&self, path: &Path) -> Result<(), Errno>;
}

/// The real cgroup tree of this machine.
pub(super) struct SystemCgroupTree;

impl CgroupTree for SystemCgroupTree {
    fn read(&self, path: &Path) -> Option<String> {
        fs::read_to_string(path).ok()
    }

    fn check_writable(&self, path: &Path) -> Result<(), Errno> {
        faccessat(AT_FDCWD, path, AccessFlags::W_OK, AtFlags::AT_EACCESS)
    }
}

/// An error from creating a cgroup. Each message is one short line, so that it fits the error
/// excerpt that `longhaul run` shows for a program.
#[derive(Debug, thiserror::Error)]
pub(super) enum CgroupError {
    #[error(
        "`cores` and `memory` need control groups, and this user may not change {}; run longhaul \
         as root",
        .0.display()
    )]
    NeedsRoot(PathBuf),
    #[error(
        "`cores` and `memory` need control groups, which a login session may not create; put \
         `systemd-run --user --scope` before the command"
    )]
    NeedsScope,
    #[error(
        "systemd does not delegate the `{0}` controller to users; run `sudo mkdir -p \
         /etc/systemd/system/user@.service.d && printf '[Service]\\nDelegate=cpu memory\\n' | sudo \
         tee /etc/systemd/system/user@.service.d/longhaul.conf && sudo systemctl daemon-reload`, \
         then put `systemd-run --user --scope` before the command"
    )]
    NotDelegated(&'static str),
    #[error(
        "`cores` and `memory` need control groups, which are mounted read-only; start a container \
         with `--privileged`, or a service with `ProtectControlGroups=no`"
    )]
    ReadOnly,
    #[error(
        "the `{0}` controller is not in /sys/fs/cgroup/cgroup.controllers; delegate it to this \
         container, or remove `cgroup_disable={0}` from the kernel's command line"
    )]
    NoController(&'static str),
    #[error(
        "`cores` and `memory` need a control group without processes; move them to a subgroup: \
         `(cd '{}' && mkdir -p main && for p in $(cat cgroup.procs); do echo $p > \
         main/cgroup.procs; done)`",
        .0.display()
    )]
    HasProcesses(PathBuf),
    #[error("cannot set up the cgroup for `cores` and `memory`: {}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
}

impl CgroupError {
    pub(super) fn from_io(path: &Path, source: io::Error) -> Self {
        let path = path.to_owned();
        match source.kind() {
            io::ErrorKind::PermissionDenied => Self::NeedsRoot(path),
            io::ErrorKind::ReadOnlyFilesystem => Self::ReadOnly,
            _ => Self::Io { path, source },
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct CgroupLocation {
    /// The parent of the new cgroup.
    pub(super) parent: PathBuf,
    /// The (cgroup, controller) pairs to enable before creating the new cgroup, from the root down.
    pub(super) enable: Vec<(PathBuf, &'static str)>,
}

/// Chooses the location of a new group that needs `controllers`, next to `own`, the group of this
/// process. `root` is the mount point of the tree.
pub(super) fn place(
    tree: &impl CgroupTree,
    root: &Path,
    own: &Path,
    controllers: &[&'static str],
) -> Result<CgroupLocation, CgroupError> {
    if let Some(controller) = first_missing(tree, root, controllers) {
        return Err(CgroupError::NoController(controller));
    }
    // If only this process's group is writable, it was delegated to this user or this container.
    let parent = match own.parent().filter(|_| own != root) {
        Some(parent) if tree.check_writable(parent).is_ok() => parent,
        _ => own,
    };
    match tree.check_writable(parent) {
        Ok(()) => {}
        Err(Errno::EROFS) => return Err(CgroupError::ReadOnly),
        Err(_) => return Err(denied(tree, own, own, controllers)),
    }
    let mut ancestors: Vec<&Path> = parent
        .ancestors()
        .take_while(|group| group.starts_with(root))
        .collect();
    ancestors.reverse();
    let mut enable = Vec::new();
    for group in ancestors {
        for &controller in controllers {
            if lists(tree, group, SUBTREE_CONTROL, controller) {
                continue;
            }
            if tree.check_writable(&group.join(SUBTREE_CONTROL)).is_err() {
                return Err(denied(tree, own, group, controllers));
            }
            // The kernel would allow enabling `cpu` here, but would then refuse to move processes
            // into a new group.
            if is_occupied(tree, group) {
                return Err(CgroupError::HasProcesses(group.to_owned()));
            }
            enable.push((group.to_owned(), controller));
        }
    }
    Ok(CgroupLocation {
        parent: parent.to_owned(),
        enable,
    })
}

fn lists(tree: &impl CgroupTree, group: &Path, file: &str, controller: &str) -> bool {
    let text = tree.read(&group.join(file)).unwrap_or_default();
    text.split_whitespace().any(|word| word == controller)
}

/// Returns `true` if `group` has processes and is not the machine's root cgroup. Only that root
/// lacks `cgroup.type`; a container's root is an ordinary cgroup.
fn is_occupied(tree: &impl CgroupTree, group: &Path) -> bool {
    let processes = tree.read(&group.join("cgroup.procs")).unwrap_or_default();
    !processes.trim().is_empty() && tree.read(&group.join("cgroup.type")).is_some()
}

/// Explains why this user may not change `group`.
fn denied(
    tree: &impl CgroupTree,
    own: &Path,
    group: &Path,
    controllers: &[&'static str],
) -> CgroupError {
    let Some(manager) = user_manager(own).filter(|manager| tree.check_writable(manager).is_ok())
    else {
        return CgroupError::NeedsRoot(group.to_owned());
    };
    first_missing(tree, &manager, controllers)
        .map_or(CgroupError::NeedsScope, CgroupError::NotDelegated)
}

/// Returns the first of `controllers` that is not available in `group`.
fn first_missing(
    tree: &impl CgroupTree,
    group: &Path,
    controllers: &[&'static str],
) -> Option<&'static str> {
    controllers
        .iter()
        .copied()
        .find(|controller| !lists(tree, group, "cgroup.controllers", controller))
}

/// Returns the group of the systemd user instance whose slice contains `own`.
fn user_manager(own: &Path) -> Option<PathBuf> {
    own.ancestors().find_map(|group| {
        let name = group.file_name()?.to_str()?;
        let uid = name.strip_prefix("user-")?.strip_suffix(".slice")?;
        Some(group.join(format!("user@{uid}.service")))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROOT: &str = "/cg";
    const USERS: &str = "/cg/user.slice";
    const USER: &str = "/cg/user.slice/user-1000.slice";
    const SESSION: &str = "/cg/user.slice/user-1000.slice/session-3.scope";
    const MANAGER: &str = "/cg/user.slice/user-1000.slice/user@1000.service";
    const APPS: &str = "/cg/user.slice/user-1000.slice/user@1000.service/app.slice";
    const SCOPE: &str = "/cg/user.slice/user-1000.slice/user@1000.service/app.slice/run-1.scope";

    /// A fake cgroup tree in which every group enables the `memory` controller.
    struct Fake<'a> {
        /// The cgroups that enable the `cpu` controller in addition to `memory`.
        with_cpu: &'a [&'a str],
        /// The group of this process.
        own: &'a str,
        /// The subtree that the user may write to, or the error that every write gets.
        writable: Result<&'a str, Errno>,
        in_container: bool,
    }

    impl CgroupTree for Fake<'_> {
        fn read(&self, path: &Path) -> Option<String> {
            let group = path.parent()?.to_str()?;
            let text = match path.file_name()?.to_str()? {
                SUBTREE_CONTROL if self.with_cpu.contains(&group) => "cpu memory\n",
                SUBTREE_CONTROL => "memory\n",
                "cgroup.controllers" if group == ROOT => "cpuset cpu memory\n",
                "cgroup.controllers" => {
                    return self.read(&path.parent()?.with_file_name(SUBTREE_CONTROL));
                }
                "cgroup.procs" if group == self.own => "7\n",
                "cgroup.procs" if group == ROOT && !self.in_container => "2\n",
                "cgroup.procs" => "",
                "cgroup.type" if group != ROOT || self.in_container => "domain\n",
                _ => return None,
            };
            Some(text.to_owned())
        }

        fn check_writable(&self, path: &Path) -> Result<(), Errno> {
            let is_writable = path.starts_with(self.writable?);
            is_writable.ok_or(Errno::EACCES)
        }
    }

    impl<'a> Fake<'a> {
        fn new(own: &'a str, writable: &'a str, with_cpu: &'a [&'a str]) -> Self {
            Self {
                with_cpu,
                own,
                writable: Ok(writable),
                in_container: false,
            }
        }

        fn place(&self, controllers: &[&'static str]) -> Result<CgroupLocation, CgroupError> {
            place(self, Path::new(ROOT), Path::new(self.own), controllers)
        }

        #[track_caller]
        fn assert_placed(&self, parent: &str, enable_cpu_in: &[&str]) {
            let expected = CgroupLocation {
                parent: parent.into(),
                enable: enable_cpu_in.iter().map(|g| (g.into(), "cpu")).collect(),
            };
            assert_eq!(self.place(&["cpu", "memory"]).expect("a place"), expected);
        }

        #[track_caller]
        fn assert_refused(&self, controller: &'static str, advice: &str) {
            let message = self.place(&[controller]).expect_err("no place").to_string();
            assert!(message.contains(advice), "{message}");
            assert!(message.len() <= 400 && !message.contains('\n'), "{message}");
        }
    }

    #[test]
    fn root_enables_cpu_controller_top_down() {
        Fake::new(SESSION, ROOT, &[]).assert_placed(USER, &[ROOT, USERS, USER]);
        Fake::new(SESSION, ROOT, &[ROOT, USERS, USER]).assert_placed(USER, &[]);
        Fake::new(ROOT, ROOT, &[]).assert_placed(ROOT, &[ROOT]);
    }

    #[test]
    fn user_enables_delegated_cpu_controller() {
        Fake::new(SCOPE, MANAGER, &[ROOT, USERS, USER]).assert_placed(APPS, &[MANAGER, APPS]);
    }

    #[test]
    fn login_session_needs_systemd_scope() {
        let advice = "may not create; put `systemd-run --user --scope`";
        Fake::new(SESSION, MANAGER, &[ROOT, USERS, USER]).assert_refused("cpu", advice);
        Fake::new(SESSION, MANAGER, &[]).assert_refused("memory", advice);
    }

    #[test]
    fn undelegated_cpu_error_suggests_drop_in() {
        for own in [SESSION, SCOPE] {
            let tree = Fake::new(own, MANAGER, &[ROOT]);
            tree.assert_refused("cpu", r"printf '[Service]\nDelegate=cpu memory\n'");
        }
        let placement = Fake::new(SCOPE, MANAGER, &[]).place(&["memory"]);
        assert_eq!(placement.expect("a place").enable, []);
    }

    #[test]
    fn systemd_service_needs_root_or_delegation() {
        let service = "/cg/system.slice/ci.service";
        let with_cpu = [ROOT, "/cg/system.slice"];
        Fake::new(service, MANAGER, &with_cpu).assert_refused("cpu", "as root");
        let advice = "cd '/cg/system.slice/ci.service' && mkdir -p main";
        Fake::new(service, service, &with_cpu).assert_refused("cpu", advice);
        let moved = format!("{service}/main");
        Fake::new(&moved, service, &with_cpu).assert_placed(service, &[service]);
    }

    #[test]
    fn container_root_cgroup_must_be_empty() {
        let mut tree = Fake::new(ROOT, ROOT, &[]);
        tree.in_container = true;
        tree.assert_refused("cpu", "cd '/cg' && mkdir -p main");
        tree.own = "/cg/main";
        tree.assert_placed(ROOT, &[ROOT]);
        tree.assert_refused("io", "cgroup_disable=io");
        tree.writable = Err(Errno::EROFS);
        tree.assert_refused("cpu", "--privileged");
    }
}
