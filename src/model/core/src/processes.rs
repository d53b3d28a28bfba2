//! Lists the machine's processes from `/proc`.

use std::collections::BTreeMap;

use nix::unistd::Pid;
use procfs::FromBufRead;
use procfs::process::{Process, Stat, Status, all_processes};

/// Reads `/proc/<pid>/stat`. Returns `None` if the process no longer exists.
pub fn stat(pid: Pid) -> Option<Stat> {
    Process::new(pid.as_raw()).ok()?.stat().ok()
}

/// Reads `/proc/<pid>/status`. Returns `None` if the process no longer exists.
pub fn status(pid: Pid) -> Option<Status> {
    // `Process::status` fails if the name is not UTF-8, as when the kernel has shortened it.
    let bytes = std::fs::read(format!("/proc/{pid}/status")).ok()?;
    Status::from_buf_read(String::from_utf8_lossy(&bytes).as_bytes()).ok()
}

/// Returns all processes, or none if `/proc` cannot be read.
pub fn all() -> impl Iterator<Item = Pid> {
    let processes = all_processes().into_iter().flatten().flatten();
    processes.map(|process| Pid::from_raw(process.pid))
}

/// Returns the parent of this process, then its parent, and so on.
pub fn ancestors() -> impl Iterator<Item = Stat> {
    // `/proc` may be that of another PID namespace than the one in which `getppid` counts.
    let own = Process::myself().and_then(|process| process.stat()).ok();
    std::iter::successors(own, |child| stat(Pid::from_raw(child.ppid))).skip(1)
}

/// Returns the descendants of a process, parents before their children.
pub fn descendants(ancestor: Pid) -> Vec<Pid> {
    descendants_in(
        ancestor,
        all().filter_map(|pid| Some((pid, Pid::from_raw(stat(pid)?.ppid)))),
    )
}

fn descendants_in(ancestor: Pid, parents: impl IntoIterator<Item = (Pid, Pid)>) -> Vec<Pid> {
    let mut children: BTreeMap<Pid, Vec<Pid>> = BTreeMap::new();
    // Processes start and exit while the table is read, so it may contain a cycle.
    for (pid, parent) in parents.into_iter().filter(|(pid, _)| *pid != ancestor) {
        children.entry(parent).or_default().push(pid);
    }
    let mut found = children.remove(&ancestor).unwrap_or_default();
    let mut next = 0;
    while let Some(&parent) = found.get(next) {
        found.extend(children.remove(&parent).unwrap_or_default());
        next += 1;
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn descendants_of(ancestor: i32, pairs: &[(i32, i32)]) -> Vec<i32> {
        let parents = pairs
            .iter()
            .map(|&(pid, parent)| (Pid::from_raw(pid), Pid::from_raw(parent)));
        descendants_in(Pid::from_raw(ancestor), parents)
            .into_iter()
            .map(Pid::as_raw)
            .collect()
    }

    #[test]
    fn finds_all_descendants() {
        let pairs = [(2, 1), (7, 5), (5, 2), (6, 2), (9, 3), (3, 1)];
        assert_eq!(descendants_of(2, &pairs), [5, 6, 7]);
        assert_eq!(descendants_of(9, &pairs), [] as [i32; 0]);
    }

    #[test]
    fn cyclic_process_table_terminates() {
        assert_eq!(descendants_of(2, &[(3, 2), (4, 3), (2, 4)]), [3, 4]);
    }

    #[test]
    fn reads_a_thread_whose_name_is_not_utf8() {
        nix::sys::prctl::set_name(c"a) \xc3 (b").expect("a thread can name itself");
        let thread = nix::unistd::gettid();
        assert_eq!(stat(thread).map(|stat| stat.state), Some('R'));
        assert_eq!(
            status(thread).map(|status| status.tgid),
            Some(Pid::this().as_raw())
        );
    }

    #[test]
    fn lists_this_process() {
        assert!(all().any(|pid| pid == Pid::this()));
        assert_eq!(
            ancestors().next().map(|parent| Pid::from_raw(parent.pid)),
            Some(Pid::parent())
        );
    }
}
