//! Measures how busy the CPUs are that this process may use.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use nix::sched::{CpuSet, sched_getaffinity};
use nix::unistd::{Pid, SysconfVar, sysconf};

/// Waits for `length`, and returns the fraction of that time in which the CPUs were not idle.
///
/// The kernel measures idle time exactly, whereas it only samples the other states at its ticks.
pub(crate) fn busy_share(length: Duration) -> anyhow::Result<f64> {
    let cpus = sched_getaffinity(Pid::from_raw(0)).context("cannot read the CPU affinity")?;
    let hertz = sysconf(SysconfVar::CLK_TCK)?.context("cannot read the rate of clock ticks")?;
    let before = mean_idle_ticks(&read_stat()?, &cpus)?;
    let start = Instant::now();
    std::thread::sleep(length);
    let idle = mean_idle_ticks(&read_stat()?, &cpus)? - before;
    let elapsed = start.elapsed().as_secs_f64() * hertz as f64;
    Ok((1.0 - idle / elapsed).clamp(0.0, 1.0))
}

fn read_stat() -> anyhow::Result<String> {
    std::fs::read_to_string("/proc/stat").context("cannot read /proc/stat")
}

fn mean_idle_ticks(stat: &str, cpus: &CpuSet) -> anyhow::Result<f64> {
    let ticks: Vec<u64> = stat
        .lines()
        .filter_map(idle_ticks)
        .filter(|(cpu, _)| cpus.is_set(*cpu) == Ok(true))
        .map(|(_, ticks)| ticks)
        .collect();
    ensure!(
        !ticks.is_empty(),
        "/proc/stat lists no CPU that this process may use"
    );
    Ok(ticks.iter().sum::<u64>() as f64 / ticks.len() as f64)
}

/// Parses a line of `/proc/stat` into the number of a CPU and its idle ticks, including I/O wait.
fn idle_ticks(line: &str) -> Option<(usize, u64)> {
    let mut fields = line.split_whitespace();
    let cpu = fields.next()?.strip_prefix("cpu")?.parse().ok()?;
    let idle: u64 = fields.nth(3)?.parse().ok()?;
    let waiting: u64 = fields.next()?.parse().ok()?;
    Some((cpu, idle + waiting))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::float_cmp)]
    use super::*;

    #[test]
    fn counts_only_usable_cpus() {
        let stat = "cpu  3 6 9 1300 20 0\ncpu0 1 2 3 100 20 0\ncpu1 1 2 3 900 0 0\n\
                    cpu2 1 2 3 300 0 0\nintr 1 2 3 4 5 6\n";
        let mut cpus = CpuSet::new();
        assert!(mean_idle_ticks(stat, &cpus).is_err());
        cpus.set(0).unwrap();
        cpus.set(2).unwrap();
        assert_eq!(mean_idle_ticks(stat, &cpus).unwrap(), 210.0);
    }
}
