//! Lists the machine's processes from `/proc`.

use std::collections::BTreeMap;
use std::fs;

use nix::unistd::Pid;

/// The fields of `/proc/<pid>/stat` that longhaul uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProcStat {
    pub is_running: bool,
    pub parent: Pid,
    /// The kernel's `PF_*` flags.
    pub flags: u32,
    /// User and system time, in clock ticks.
    pub ticks: u64,
}

impl ProcStat {
    /// Reads `/proc/<pid>/stat`. Returns `None` if the process no longer exists.
    pub fn read(pid: Pid) -> Option<Self> {
        // The name of a process need not be UTF-8.
        let line = fs::read(format!("/proc/{pid}/stat")).ok()?;
        Self::parse(&String::from_utf8_lossy(&line))
    }

    /// Parses a line such as `17 (a name) S 1 …`. The name may contain parentheses and spaces.
    fn parse(line: &str) -> Option<Self> {
        let fields: Vec<&str> = line.rsplit_once(") ")?.1.split(' ').collect();
        let [user, system] = [11, 12].map(|index| fields.get(index)?.parse::<u64>().ok());
        Some(Self {
            is_running: fields[0] == "R",
            parent: Pid::from_raw(fields.get(1)?.parse().ok()?),
            flags: fields.get(6)?.parse().ok()?,
            ticks: user? + system?,
        })
    }
}

/// Returns all processes, or none if `/proc` cannot be read.
pub fn all() -> impl Iterator<Item = Pid> {
    fs::read_dir("/proc")
        .into_iter()
        .flatten()
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
        .map(Pid::from_raw)
}

/// Returns the descendants of a process, parents before their children.
pub fn descendants(ancestor: Pid) -> Vec<Pid> {
    descendants_in(
        ancestor,
        all().filter_map(|pid| Some((pid, ProcStat::read(pid)?.parent))),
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
    fn parses_stat_with_special_characters_in_name() {
        let expected = ProcStat {
            is_running: true,
            parent: Pid::from_raw(3),
            flags: 64,
            ticks: 42,
        };
        assert_eq!(
            ProcStat::parse("7 (a) S 4 (b) R 3 7 7 0 -1 64 0 0 0 0 40 2 0 0 20 0"),
            Some(expected)
        );
        assert_eq!(ProcStat::parse("7 (a) S 3"), None);
        assert_eq!(ProcStat::parse("17 (cut"), None);
    }

    #[test]
    fn lists_this_process() {
        assert!(all().any(|pid| pid == Pid::this()));
        assert_eq!(
            ProcStat::read(Pid::this()).map(|stat| stat.parent),
            Some(Pid::parent())
        );
    }
}
