//! Snapshots of the host's state, to check that a lab leaves it unchanged.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use longhaul_harness::{namespaces, programs};

use crate::user::User;

/// The parts of the host's state that a lab could modify.
pub(crate) struct Host {
    links: String,
    qdiscs: String,
    /// Lines of `mountinfo`. They include the namespaces of `ip netns`.
    mounts: BTreeSet<String>,
}

impl Host {
    /// Takes a snapshot.
    pub(crate) fn look() -> Self {
        assert_eq!(
            namespaces::variant().as_deref(),
            Some(namespaces::PRIVATE_HOST),
            "use `run_on_private_host`, as other programs change this machine"
        );

        let mounts = std::fs::read_to_string("/proc/self/mountinfo").unwrap();
        Self {
            links: output("ip", &["-o", "link", "show"]),
            qdiscs: output("tc", &["qdisc", "show"]),
            mounts: mounts.lines().map(str::to_owned).collect(),
        }
    }

    /// Asserts that the host is still as in this snapshot.
    #[track_caller]
    pub(crate) fn assert_unchanged(&self, user: &User) {
        let now = Self::look();
        let user = user.name();
        assert_eq!(now.links, self.links, "as {user}");
        assert_eq!(now.qdiscs, self.qdiscs, "as {user}");

        let added: Vec<_> = now.mounts.difference(&self.mounts).collect();
        assert!(added.is_empty(), "as {user}: new mounts: {added:?}");
        // A container that ends deletes its mount points, which detaches them in all namespaces.
        for mount in self.mounts.difference(&now.mounts) {
            let point = Path::new(mount.split(' ').nth(4).unwrap());
            assert!(!point.exists(), "as {user}: unmounted: {mount}");
        }
    }
}

/// Runs a program, asserts that it succeeds, and returns its standard output.
pub(crate) fn output(program: &str, arguments: &[&str]) -> String {
    let output = programs::command(program).args(arguments).output().unwrap();
    assert!(
        output.status.success(),
        "{program} {arguments:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the PIDs of the processes whose executable is in `folder`.
pub(crate) fn processes_of(folder: &Path) -> BTreeSet<i32> {
    std::fs::read_dir("/proc")
        .unwrap()
        .filter_map(Result::ok)
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .filter(|pid: &i32| {
            std::fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|cmdline| {
                String::from_utf8_lossy(&cmdline).starts_with(&*folder.to_string_lossy())
            })
        })
        .collect()
}

/// Asserts that no process whose executable is in `folder` is left.
///
/// Commands do not wait for their keep-awake process, so only that one is given time to exit.
pub(crate) fn assert_no_process(folder: &Path) {
    for pid in processes_of(folder) {
        let cmdline = std::fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        let subcommand = cmdline.split('\0').nth(1);
        assert!(
            cmdline.is_empty() || subcommand == Some(longhaul_agent::awake::COMMAND),
            "process {pid} is left: {cmdline:?}"
        );
    }
    eventually("no process", || processes_of(folder).is_empty());
}

/// Sleeps between two polls of a condition.
///
/// Yielding is not enough: virtual time only advances while everything sleeps, and User-Mode Linux
/// has a single CPU, which the awaited process needs.
pub(crate) fn pause() {
    std::thread::sleep(Duration::from_millis(10));
}

/// Waits until `condition` holds; fails after ten seconds.
#[track_caller]
pub(crate) fn eventually(what: &str, condition: impl FnMut() -> bool) {
    longhaul_harness::wait_within(Duration::from_secs(10), what, condition);
}
