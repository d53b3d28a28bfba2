//! Memory and CPU time of idle agents, as the kernel reports them.

use std::time::Duration;

use anyhow::ensure;

use super::delay_accuracy::trade;
use crate::results::{BaselineComparison, ResultRow, ResultUnit};
use crate::setup::process_stats::{agents_of, cpu_time, proportional_bytes, resident_bytes};
use crate::setup::{BenchContext, BenchLab};

const NAME: &str = "rest";

const WATCH: Duration = Duration::from_secs(2);

/// Measures the memory and CPU use of a lab's idle agents before and after delays are applied.
pub(super) fn measure(context: &BenchContext<'_>) -> anyhow::Result<Vec<ResultRow>> {
    let mut rows = [
        difference_row(
            "largest agent, resident (plain: no delays)",
            ResultUnit::Megabytes,
        )
        .with_label("memory (RSS) of the largest idle agent")
        .at_most(10.0),
        difference_row(
            "largest agent, proportional share (PSS)",
            ResultUnit::Megabytes,
        )
        .with_label("memory (PSS) of the largest idle agent"),
        difference_row("processor, 9 agents together", ResultUnit::CpuPercent)
            .with_label("total CPU use of 9 idle agents")
            .at_most(0.0),
    ];
    for _ in context.repetitions("measure idle agents") {
        let mut lab = context.lab(NAME, trade()?)?;
        // Send a request first, so that the agents are warmed up in both measurements.
        lab.clear()?;
        let without = watch(&lab)?;
        lab.apply()?;
        let with = watch(&lab)?;
        lab.stop()?;
        for (row, (with, without)) in rows.iter_mut().zip(with.into_iter().zip(without)) {
            row.push(with, without);
        }
    }
    Ok(rows.into())
}

fn difference_row(what: &str, unit: ResultUnit) -> ResultRow {
    ResultRow::new(NAME, what, unit).beside(BaselineComparison::Difference, [])
}

/// Observes the agents for [`WATCH`] and returns their memory and CPU figures, one per result row.
fn watch(lab: &BenchLab) -> anyhow::Result<[f64; 3]> {
    let agents = agents_of(lab.lab.info().holder);
    ensure!(
        agents.len() == lab.matrix.len(),
        "found {} agents for {} nodes",
        agents.len(),
        lab.matrix.len()
    );
    let before = total_cpu_time(&agents);
    std::thread::sleep(WATCH);
    let busy = total_cpu_time(&agents).saturating_sub(before);
    Ok([
        largest_mb(&agents, resident_bytes),
        largest_mb(&agents, proportional_bytes),
        busy.as_secs_f64() / WATCH.as_secs_f64() * 100.0,
    ])
}

/// Returns the largest `size` among `agents`, in megabytes.
/// The size is 0 if the kernel does not report it.
fn largest_mb(agents: &[i32], size: fn(i32) -> Option<u64>) -> f64 {
    let sizes = agents.iter().filter_map(|pid| size(*pid));
    sizes.max().unwrap_or(0) as f64 / 1e6
}

fn total_cpu_time(agents: &[i32]) -> Duration {
    agents.iter().map(|pid| cpu_time(*pid)).sum()
}
