//! Finds the processes of a cluster's nodes in this machine's `/proc`.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use nix::unistd::Pid;

use crate::cluster::Cluster;

fn read(pid: i32, name: &str) -> String {
    fs::read_to_string(format!("/proc/{pid}/{name}")).unwrap_or_default()
}

fn all_processes() -> Vec<i32> {
    fs::read_dir("/proc")
        .unwrap()
        .flatten()
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .collect()
}

fn has_arg(pid: i32, arg: &str) -> bool {
    read(pid, "cmdline").split('\0').any(|part| part == arg)
}

fn inode(path: impl AsRef<Path>) -> Option<u64> {
    fs::metadata(path).map(|file| file.ino()).ok()
}

/// Returns the processes in a node's network namespace that have the argument `arg`.
pub(crate) fn processes(cluster: &Cluster, node: &str, arg: &str) -> Vec<i32> {
    let namespace = inode(cluster.namespace(node));
    all_processes()
        .into_iter()
        .filter(|pid| has_arg(*pid, arg) && inode(format!("/proc/{pid}/ns/net")) == namespace)
        .collect()
}

/// Returns all processes that share a container with any of `pids`.
pub(crate) fn with_their_containers(pids: &[i32]) -> Vec<i32> {
    let containers: BTreeSet<String> = pids.iter().map(|pid| read(*pid, "cgroup")).collect();
    // A process outside a container would share its cgroup with every other process on this
    // machine.
    assert!(
        containers
            .iter()
            .all(|groups| groups.contains("/kubepods/")),
        "{containers:?}"
    );
    all_processes()
        .into_iter()
        .filter(|pid| containers.contains(&read(*pid, "cgroup")))
        .collect()
}

/// Returns the only process in the cluster's containers that has the argument `arg`.
pub(crate) fn in_a_container(cluster: &Cluster, arg: &str) -> Pid {
    let prefix = fs::read_to_string(cluster.state.join("prefix")).unwrap();
    let found: Vec<i32> = all_processes()
        .into_iter()
        .filter(|pid| has_arg(*pid, arg) && read(*pid, "cgroup").contains(prefix.trim()))
        .collect();
    let [pid] = found[..] else {
        panic!("{arg}: {found:?}")
    };
    Pid::from_raw(pid)
}
