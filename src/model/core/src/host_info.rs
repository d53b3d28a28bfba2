//! Host information for run records: kernel, CPU, load and steal time.

use procfs::{CpuInfo, Current, CurrentSI, KernelStats, LoadAverage};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineInfo {
    pub cpu: String,
    /// Number of CPUs available to the run.
    pub cpus: usize,
}

/// Background load on the machine during a run.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct HostNoise {
    /// Mean number of runnable processes in the last minute.
    pub load1: f64,
    /// Fraction of CPU time taken by other guests of the hypervisor, 0 to 1.
    pub steal: f64,
}

pub fn kernel() -> String {
    nix::sys::utsname::uname().map_or_else(
        |_| "unknown".to_owned(),
        |names| names.release().display().to_string(),
    )
}

/// Reads the machine's monotonic clock, which all of its processes share.
pub fn monotonic_ns() -> nix::Result<u64> {
    let now = nix::time::clock_gettime(nix::time::ClockId::CLOCK_MONOTONIC)?;
    let seconds = u64::try_from(now.tv_sec()).unwrap_or(0);
    let nanos = u64::try_from(now.tv_nsec()).unwrap_or(0);
    Ok(seconds * 1_000_000_000 + nanos)
}

/// Returns the CPU model and the number of CPUs available to this process.
pub fn machine() -> MachineInfo {
    let cpus = CpuInfo::current().ok();
    let model = cpus.as_ref().and_then(|cpus| cpus.model_name(0));
    MachineInfo {
        cpu: model.unwrap_or("unknown").to_owned(),
        cpus: std::thread::available_parallelism().map_or(1, usize::from),
    }
}

/// Measures [`HostNoise`] over an interval.
pub struct NoiseMeter {
    before: Option<(u64, u64)>,
}

impl NoiseMeter {
    pub fn start() -> Self {
        Self {
            before: cpu_times(),
        }
    }

    /// Returns the background load since [`start`](Self::start), or `None` if the kernel does not
    /// report it.
    pub fn stop(self) -> Option<HostNoise> {
        let (stolen_before, total_before) = self.before?;
        let (stolen, total) = cpu_times()?;
        let elapsed = total.saturating_sub(total_before).max(1);
        // The kernel prints two decimals, to which an `f32` would add noise.
        let load1 = (f64::from(LoadAverage::current().ok()?.one) * 100.0).round() / 100.0;
        Some(HostNoise {
            load1,
            steal: stolen.saturating_sub(stolen_before) as f64 / elapsed as f64,
        })
    }
}

/// Returns the steal and total ticks of all CPUs since boot.
fn cpu_times() -> Option<(u64, u64)> {
    let cpu = KernelStats::current().ok()?.total;
    let steal = cpu.steal?;
    let system = cpu.system + cpu.irq? + cpu.softirq?;
    Some((
        steal,
        cpu.user + cpu.nice + system + cpu.idle + cpu.iowait? + steal,
    ))
}
