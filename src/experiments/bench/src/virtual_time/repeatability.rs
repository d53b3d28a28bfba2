//! Checks that runs with the same seed send the same packets at the same virtual times, even on a
//! busy machine.

use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;

use anyhow::{anyhow, ensure};

use super::workspace::BenchWorkDir;
use crate::results::{ResultRow, ResultUnit};
use crate::setup::BenchDurations;

/// Size of the pcap file header, which is the length of an empty capture.
const PCAP_HEADER: usize = 24;

/// The packet capture of a run, and the run's working directory.
struct CapturedRun {
    work_dir: BenchWorkDir,
    packets: Vec<u8>,
}

pub(super) fn measure(
    name: &str,
    plan: &str,
    durations: BenchDurations,
) -> anyhow::Result<Vec<ResultRow>> {
    let runs: u32 = if durations.quick { 2 } else { 20 };
    let reference = capture(plan, 0)?;
    let started = AtomicU32::new(1);
    // Run more kernels than there are CPUs, to keep the machine busy.
    let workers = 2 * thread::available_parallelism().map_or(1, usize::from);
    let differing = thread::scope(|scope| {
        let threads: Vec<_> = (0..workers)
            .map(|_| scope.spawn(|| find_differing(plan, &reference, &started, runs)))
            .collect();
        let mut differing = Vec::new();
        for thread in threads {
            differing.extend(
                thread
                    .join()
                    .map_err(|_| anyhow!("a benchmark thread panicked"))??,
            );
        }
        anyhow::Ok(differing)
    })?;
    let other_is_equal = capture(plan, 1)?.packets == reference.packets;
    let equal = runs - u32::try_from(differing.len())?;
    if let Some(other) = differing.into_iter().next() {
        eprintln!(
            "{name}: runs with the same seed sent different packets; two of them are kept in {} and {}",
            reference.work_dir.keep().display(),
            other.keep().display()
        );
    }
    let row = |what: &str, count: u32| {
        ResultRow::new(name, what, ResultUnit::Runs).with_values([f64::from(count)])
    };
    Ok(vec![
        row(&format!("identical captures of {runs}"), equal)
            .with_label(format!("runs with identical packet captures (of {runs})"))
            .at_least(f64::from(runs)),
        row("identical with another seed", other_is_equal.into())
            .with_label("runs with another seed but an identical capture")
            .at_most(0.0),
    ])
}

/// Repeats `plan` until the shared counter `started` reaches `runs`. Returns the folders of the
/// runs whose packets differ from `reference`.
fn find_differing(
    plan: &str,
    reference: &CapturedRun,
    started: &AtomicU32,
    runs: u32,
) -> anyhow::Result<Vec<BenchWorkDir>> {
    let mut differing = Vec::new();
    while started.fetch_add(1, Ordering::Relaxed) < runs {
        let other = capture(plan, 0)?;
        if other.packets != reference.packets {
            differing.push(other.work_dir);
        }
    }
    Ok(differing)
}

/// Runs one repetition of `plan` and returns its packet capture. The repetition number determines
/// the seed.
fn capture(plan: &str, repetition: u32) -> anyhow::Result<CapturedRun> {
    let work_dir = BenchWorkDir::new(&[("plan.yaml", plan)])?;
    let trial = format!("p0-t0-r{repetition}-s0");
    let command = format!("run plan.yaml --record --output run --trial {trial}");
    work_dir.longhaul(&command.split(' ').collect::<Vec<_>>())?;
    let packets = work_dir.read(&format!("run/trials/{trial}/packets.pcap"))?;
    ensure!(packets.len() > PCAP_HEADER, "no packet was captured");
    Ok(CapturedRun { work_dir, packets })
}
