//! Measures throughput and the error of round trips while paced TCP loads every path of a lab.
//!
//! *Full load* is the lowest load at which the plain path keeps the CPUs busy for [`FULL_BUSY`] of
//! the time, or carries less than [`FULL_CARRIED`] of the load, as it does under a CPU quota.

use anyhow::ensure;

use crate::results::{BaselineComparison, ResultRow, ResultUnit};
use crate::setup::loaded_paths::{self, Endpoint, LoadResult, full_mesh, megabits, ring};
use crate::setup::{BenchContext, BenchLab, star, uniform};
use crate::tcp_traffic::Load;
use longhaul_agent::central_line::DelayLineMode;
use longhaul_core::units::{Delay, Rate, Span};

const NAME: &str = "load";
const CENTRAL: &str = "central";

const NODES: usize = 10;
const PATHS: u64 = (NODES * (NODES - 1)) as u64;
/// Number of nodes over which the same load is spread, with one path each.
const MANY_NODES: usize = 100;
/// One-way delay of every path.
const DELAY: Delay = Delay::from_millis(20);

const FULL_BUSY: f64 = 0.9;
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

/// Measures the default line at the `full` load, at half of it and at twice as much.
pub(super) fn measure(context: &BenchContext<'_>, full: Rate) -> anyhow::Result<Vec<ResultRow>> {
    let bits = full.bits_per_second();
    let mut levels = [
        ("full", bits, 2.0),
        ("half", bits / 2, 2.0),
        ("double", bits * 2, 2.0),
    ]
    .map(|(name, bits, p99_ms)| {
        let load = Rate::from_bits_per_second(bits);
        Level::new(NAME, &format!("{name} load"), load, p99_ms)
    });

    let mut lab = context.lab(NAME, uniform(NODES, DELAY)?)?;
    loaded_paths::prepare(&full_mesh(&lab))?;
    for _ in context.repetitions("measure delay accuracy under load") {
        for level in &mut levels {
            level.run(context, &mut lab, full_mesh, BenchLab::apply)?;
        }
    }
    lab.stop()?;
    Ok(levels.into_iter().flat_map(Level::into_rows).collect())
}

/// Measures the central line at the `full` load: in the usual lab, over shared links, and spread
/// over many nodes.
pub(super) fn measure_central(
    context: &BenchContext<'_>,
    full: Rate,
) -> anyhow::Result<Vec<ResultRow>> {
    let mut direct = Level::new(CENTRAL, "central line", full, 2.0);
    let mut shared = Level::new(CENTRAL, "shared links", full, 3.0);
    let mut spread = Level::new(CENTRAL, &format!("{MANY_NODES} nodes"), full, 3.0);

    let links = star(NODES, DELAY)?;
    let mut lab = context.lab_with_line(CENTRAL, links.matrix().clone(), DelayLineMode::Central)?;
    loaded_paths::prepare(&full_mesh(&lab))?;
    for _ in context.repetitions("load the central line") {
        direct.run(context, &mut lab, full_mesh, BenchLab::apply)?;
        shared.run(context, &mut lab, full_mesh, |lab| {
            lab.apply_network(&links)
        })?;
    }
    lab.stop()?;

    let matrix = uniform(MANY_NODES, DELAY)?;
    let mut lab = context.lab_with_line(CENTRAL, matrix, DelayLineMode::Central)?;
    loaded_paths::prepare(&ring(&lab))?;
    for _ in context.repetitions("load the central line of a large lab") {
        spread.run(context, &mut lab, ring, BenchLab::apply)?;
    }
    lab.stop()?;
    Ok([direct, shared, spread]
        .into_iter()
        .flat_map(Level::into_rows)
        .collect())
}

fn per_path(total: Rate, paths: u64) -> Rate {
    Rate::from_bits_per_second(total.bits_per_second() / paths)
}

/// Returns the full load, and searches for it unless it is `known`.
pub(super) fn full_load(
    context: &BenchContext<'_>,
    known: &mut Option<Rate>,
) -> anyhow::Result<Rate> {
    match *known {
        Some(load) => Ok(load),
        None => Ok(*known.insert(calibrate(context)?)),
    }
}

/// Finds the full load of a lab without delays.
fn calibrate(context: &BenchContext<'_>) -> anyhow::Result<Rate> {
    let lab = context.lab(NAME, uniform(NODES, DELAY)?)?;
    loaded_paths::prepare(&full_mesh(&lab))?;

    let quick = context.durations.quick;
    let full = lowest_full_load(if quick { 2 } else { 4 }, |total| {
        context.set_step(&format!("find the load that fills the CPUs: {total}"));
        let load = Load {
            rate: Some(per_path(total, PATHS)),
            settle: Span::from_millis(500),
            length: Span::from_millis(if quick { 500 } else { 1_000 }),
        };
        let result = loaded_paths::run(&full_mesh(&lab), load)?;
        Ok(result.busy >= FULL_BUSY || megabits(result.carried) < FULL_CARRIED * megabits(total))
    })?;
    lab.stop()?;
    Ok(full)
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
    fn new(measurement: &'static str, name: &str, load: Rate, p99_target_ms: f64) -> Self {
        let [offered, carried] =
            ["offered", "carried"].map(|what| row(measurement, name, what, ResultUnit::Megabits));
        let [p50, p99, lost, busy] = [
            ("RTT |error| p50", ResultUnit::Millis),
            ("RTT |error| p99", ResultUnit::Millis),
            ("probes lost", ResultUnit::Percent),
            ("CPUs busy", ResultUnit::Percent),
        ]
        .map(|(what, unit)| {
            row(measurement, name, what, unit).beside(BaselineComparison::Difference, [])
        });

        Self {
            load,
            offered: offered.with_label(format!("{name}: TCP offered on paths of {DELAY}")),
            carried,
            p50,
            p99: p99.at_most(p99_target_ms),
            lost,
            busy,
        }
    }

    /// Loads the paths of `endpoints` without delays, and then with those of `apply`.
    fn run(
        &mut self,
        context: &BenchContext<'_>,
        lab: &mut BenchLab,
        endpoints: fn(&BenchLab) -> Vec<Endpoint<'_>>,
        apply: impl FnOnce(&mut BenchLab) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let paths: usize = endpoints(lab).iter().map(|end| end.peers.len()).sum();
        let load = context
            .durations
            .load(Some(per_path(self.load, paths as u64)));

        let plain = loaded_paths::run(&endpoints(lab), load)?;
        apply(lab)?;
        let delayed = loaded_paths::run(&endpoints(lab), load)?;
        lab.clear()?;
        self.record(&delayed, &plain)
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

fn row(measurement: &'static str, level: &str, what: &str, unit: ResultUnit) -> ResultRow {
    ResultRow::new(measurement, format!("{level}: {what}"), unit).with_label(format!("  {what}"))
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
