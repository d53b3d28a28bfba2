//! Measures throughput and the error of round trips while paced TCP loads every path of a lab.
//!
//! *Full load* is the lowest load at which the plain path keeps the CPUs busy for [`FULL_BUSY`] of
//! the time, or carries less than [`FULL_CARRIED`] of the load, as it does under a CPU quota.

use anyhow::ensure;

use crate::results::{BaselineComparison, ResultRow, ResultUnit};
use crate::setup::loaded_paths::{self, LoadResult, full_mesh, megabits};
use crate::setup::{BenchContext, BenchLab, uniform};
use crate::tcp_traffic::Load;
use longhaul_core::units::{Delay, Rate, Span};

const NAME: &str = "load";

const NODES: usize = 10;
const PATHS: u64 = (NODES * (NODES - 1)) as u64;
/// One-way delay of every path.
const DELAY: Delay = Delay::from_millis(20);

const FULL_BUSY: f64 = 0.95;
const FULL_CARRIED: f64 = 0.9;

/// Lowest load, on all paths together, at which every stream sends several segments a second.
const MIN_LOAD: Rate = Rate::from_bits_per_second(10_000_000);
const MAX_LOAD: Rate = Rate::from_gigabits(1_000);
/// Start of the search for the full load.
const FIRST_LOAD: Rate = Rate::from_bits_per_second(360_000_000);

/// Parses the value of `--load`.
pub(super) fn parse_load(text: &str) -> anyhow::Result<Rate> {
    let load: Rate = text.parse()?;
    ensure!(
        (MIN_LOAD..=MAX_LOAD).contains(&load),
        "the load must be between {MIN_LOAD} and {MAX_LOAD}"
    );
    Ok(load)
}

/// Measures at the full load and at half of it. Searches for the full load unless it is `given`.
pub(super) fn measure(
    context: &BenchContext<'_>,
    given: Option<Rate>,
) -> anyhow::Result<Vec<ResultRow>> {
    let mut lab = context.lab(NAME, uniform(NODES, DELAY)?)?;
    loaded_paths::prepare(&full_mesh(&lab))?;
    let full = match given {
        Some(load) => load,
        None => calibrate(context, &lab)?,
    };
    let half = Rate::from_bits_per_second(full.bits_per_second() / 2);
    let mut levels = [Level::new("full", full, 1.0), Level::new("half", half, 2.0)];
    for _ in context.repetitions("measure delay accuracy under load") {
        for level in &mut levels {
            let load = context.durations.load(Some(per_path(level.load)));
            let plain = loaded_paths::run(&full_mesh(&lab), load)?;
            lab.apply()?;
            let delayed = loaded_paths::run(&full_mesh(&lab), load)?;
            lab.clear()?;
            level.record(&delayed, &plain)?;
        }
    }
    lab.stop()?;
    Ok(levels.into_iter().flat_map(Level::into_rows).collect())
}

fn per_path(total: Rate) -> Rate {
    Rate::from_bits_per_second(total.bits_per_second() / PATHS)
}

/// Finds the full load of a lab without delays.
fn calibrate(context: &BenchContext<'_>, lab: &BenchLab) -> anyhow::Result<Rate> {
    let quick = context.durations.quick;
    lowest_full_load(if quick { 2 } else { 4 }, |total| {
        context.set_step(&format!("find the load that fills the CPUs: {total}"));
        let load = Load {
            rate: Some(per_path(total)),
            settle: Span::from_millis(500),
            length: Span::from_millis(if quick { 500 } else { 1_000 }),
        };
        let result = loaded_paths::run(&full_mesh(lab), load)?;
        Ok(result.busy >= FULL_BUSY || megabits(result.carried) < FULL_CARRIED * megabits(total))
    })
}

/// Doubles the load until it is full, and then bisects the last step.
fn lowest_full_load(
    bisections: u32,
    mut is_full: impl FnMut(Rate) -> anyhow::Result<bool>,
) -> anyhow::Result<Rate> {
    let mut low = 0;
    let mut high = FIRST_LOAD.bits_per_second();
    while !is_full(Rate::from_bits_per_second(high))? {
        low = high;
        high *= 2;
        ensure!(
            high <= MAX_LOAD.bits_per_second(),
            "no load fills the CPUs; choose one with --load"
        );
    }
    for _ in 0..bisections {
        let middle = u64::midpoint(low, high);
        if is_full(Rate::from_bits_per_second(middle))? {
            high = middle;
        } else {
            low = middle;
        }
    }
    let full = Rate::from_bits_per_second(high);
    ensure!(
        low > 0,
        "the CPUs are full even at {full}; stop other programs, or choose a load with --load"
    );
    Ok(full)
}

/// The results at one load.
struct Level {
    load: Rate,
    offered: ResultRow,
    carried: ResultRow,
    p50: ResultRow,
    p99: ResultRow,
    lost: ResultRow,
    busy: ResultRow,
}

impl Level {
    fn new(name: &str, load: Rate, p99_target_ms: f64) -> Self {
        Self {
            load,
            offered: row(name, "offered", ResultUnit::Megabits).with_label(format!(
                "{name} load: TCP offered on {PATHS} paths of {DELAY}"
            )),
            carried: row(name, "carried", ResultUnit::Megabits).relation_at_least(0.9),
            p50: difference_row(name, "RTT |error| p50", ResultUnit::Millis),
            p99: difference_row(name, "RTT |error| p99", ResultUnit::Millis).at_most(p99_target_ms),
            lost: difference_row(name, "probes lost", ResultUnit::Percent),
            busy: difference_row(name, "CPUs busy", ResultUnit::Percent),
        }
    }

    fn record(&mut self, delayed: &LoadResult, plain: &LoadResult) -> anyhow::Result<()> {
        self.carried
            .push(megabits(delayed.carried), megabits(plain.carried));
        for (row, percent) in [(&mut self.p50, 50), (&mut self.p99, 99)] {
            row.push(
                delayed.error(DELAY, percent)?,
                plain.error(Delay::ZERO, percent)?,
            );
        }
        self.lost.push(delayed.lost_percent(), plain.lost_percent());
        self.busy.push(100.0 * delayed.busy, 100.0 * plain.busy);
        Ok(())
    }

    fn into_rows(mut self) -> [ResultRow; 6] {
        self.offered.push(megabits(self.load), megabits(self.load));
        [
            self.offered,
            self.carried,
            self.p50,
            self.p99,
            self.lost,
            self.busy,
        ]
    }
}

fn row(level: &str, what: &str, unit: ResultUnit) -> ResultRow {
    ResultRow::new(NAME, format!("{level} load: {what}"), unit).with_label(format!("  {what}"))
}

fn difference_row(level: &str, what: &str, unit: ResultUnit) -> ResultRow {
    row(level, what, unit).beside(BaselineComparison::Difference, [])
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn search_ends_just_above_the_limit() {
        for limit in [300.0, 360.0, 361.0, 900.0, 55_000.0] {
            let found = lowest_full_load(4, |load| Ok(megabits(load) >= limit)).unwrap();
            assert!(
                (limit..limit * 1.07).contains(&megabits(found)),
                "{found} for {limit}"
            );
        }
    }

    #[test]
    fn search_fails_if_the_load_makes_no_difference() {
        for is_full in [true, false] {
            let error = lowest_full_load(4, |_| Ok(is_full)).unwrap_err();
            assert!(error.to_string().contains("--load"), "{error}");
        }
    }
}
