//! Time to apply delays to many destinations, compared to tc and tcconfig.

use std::time::{Duration, Instant};

use super::destinations::{self, destinations};
use super::tc_batch;
use super::tc_runner;
use super::tcconfig::{Tcset, TcsetMode, TcsetTiming};
use crate::results::{BaselineComparison, ResultRow, ResultUnit};
use crate::setup::{BenchContext, BenchLab, BenchNodes, uniform};
use longhaul_core::units::{Delay, Span};
use longhaul_shaping::Backend;

const NAME: &str = "apply";

/// Benchmark sizes as `(destinations, distinct delays)`.
const SIZES: [(usize, usize); 5] = [(10, 10), (100, 50), (100, 100), (LARGE, 50), (LARGE, LARGE)];
/// Number of destinations at which the performance targets are checked.
const LARGE: usize = 1_000;
/// Time limit for applying one destination list with `tcset`. No further call starts after it.
const TIMEOUT: Duration = Duration::from_secs(180);

/// The result rows for one benchmark size, in table order.
struct ApplyTimeResults {
    count: usize,
    delays: usize,
    fresh: ResultRow,
    /// Comparison with tc creating the same kernel objects as longhaul.
    same: ResultRow,
    /// Comparison with tc building an HTB tree on the interface's root qdisc.
    root: ResultRow,
    /// Comparison with tcconfig. It is only measured if all delays differ, because tcconfig does
    /// not share objects between equal delays.
    tcconfig: Option<ResultRow>,
    again: ResultRow,
    writes: ResultRow,
}

/// Measures the time that longhaul, tc and tcconfig take to apply delays, at every benchmark size.
pub(super) fn measure(
    context: &BenchContext<'_>,
    tcset: Option<&Tcset>,
) -> anyhow::Result<Vec<ResultRow>> {
    let is_quick = context.durations.quick;
    let mut results: Vec<ApplyTimeResults> = SIZES
        .into_iter()
        .filter(|size| !is_quick || *size != (100, 50))
        .map(|(count, delays)| ApplyTimeResults::new(context, count, delays))
        .collect();
    let mut lab = context.lab(NAME, uniform(2, Delay::ZERO)?)?;
    warm_up(context, &mut lab)?;
    for _ in context.repetitions("apply delays") {
        for size in &mut results {
            size.measure(context, &mut lab)?;
        }
    }
    for size in &mut results {
        size.measure_tcconfig(context, tcset, &lab);
    }
    lab.stop()?;
    let rows = results.into_iter().flat_map(|size| {
        let first = [size.fresh, size.same, size.root];
        let last = [size.again, size.writes];
        first.into_iter().chain(size.tcconfig).chain(last)
    });
    Ok(rows.collect())
}

/// Warms up before measuring: lets the agent open its sockets, and loads all programs into the page
/// cache.
fn warm_up(context: &BenchContext<'_>, lab: &mut BenchLab) -> anyhow::Result<()> {
    let few = destinations(lab.address(1), 10, 10, Span::ZERO);
    lab.apply_row(destinations::row(&few), context.chosen())?;
    lab.clear()?;
    if tc_runner::missing().is_none() {
        tc_runner::batch(lab, &tc_batch::root(&few, false))?;
        tc_runner::remove_root(lab)?;
    }
    Ok(())
}

impl ApplyTimeResults {
    fn new(context: &BenchContext<'_>, count: usize, delays: usize) -> Self {
        let same = match context.chosen() {
            Backend::Netem => millis_row("  beside tc -batch of the same objects")
                .with_label("  vs. tc -batch creating the same qdiscs and filters"),
            Backend::Userspace => {
                millis_row("  beside tc -batch of the same addresses' rules, no delays")
                    .with_label("  vs. tc -batch creating only the filters")
            }
        };
        let root = millis_row("  beside tc -batch of HTB, netem, u32 on the root")
            .with_label("  vs. tc -batch creating an HTB root qdisc with netem");
        let tcconfig = millis_row("  beside tcconfig").with_label("  vs. tcconfig");
        let mut fresh = millis_row(&format!("{count} destinations, {delays} delays"));
        if count == LARGE {
            fresh = fresh.at_most(100.0);
        }
        Self {
            count,
            delays,
            fresh,
            same: with_speedup_target(count, same, 1.0).unless(tc_runner::missing()),
            root: with_speedup_target(count, root, 1.0).unless(tc_runner::cannot_delay(context)),
            tcconfig: (delays == count).then(|| with_speedup_target(count, tcconfig, 50.0)),
            again: millis_row("  applied again unchanged")
                .with_label("  time to reapply the same delays"),
            writes: ResultRow::new(NAME, "  writes of that", ResultUnit::Writes)
                .with_label("  objects changed by reapplying them")
                .at_most(0.0),
        }
    }

    fn measure(&mut self, context: &BenchContext<'_>, lab: &mut BenchLab) -> anyhow::Result<()> {
        let all = destinations(lab.address(1), self.count, self.delays, Span::ZERO);
        let backend = context.chosen();
        let (fresh, _) = timed(lab, destinations::row(&all), backend)?;
        self.fresh.longhaul.push(fresh);
        let (again, writes) = timed(lab, destinations::row(&all), backend)?;
        self.again.longhaul.push(again);
        self.writes.longhaul.push(writes as f64);
        lab.clear()?;
        if tc_runner::missing().is_none() {
            tc_runner::make_device(lab, backend)?;
            let took = tc_runner::batch(lab, &tc_batch::redirect(&all, backend))?;
            self.same.push(fresh, took);
            tc_runner::remove_redirect(lab)?;
        }
        if tc_runner::cannot_delay(context).is_none() {
            let took = tc_runner::batch(lab, &tc_batch::root(&all, true))?;
            self.root.push(fresh, took);
            tc_runner::expect_netems(lab, all.len())?;
            tc_runner::remove_root(lab)?;
        }
        Ok(())
    }

    fn measure_tcconfig(
        &mut self,
        context: &BenchContext<'_>,
        tcset: Option<&Tcset>,
        lab: &BenchLab,
    ) {
        let Some(row) = &mut self.tcconfig else {
            return;
        };
        let no_tcset = "tcset is not installed (pip install tcconfig)";
        let (Some(tcset), None) = (tcset, tc_runner::missing()) else {
            *row = row.clone().unless(tc_runner::missing().or(Some(no_tcset)));
            return;
        };
        context.set_step(&format!(
            "apply {} delays with tcconfig (up to three minutes)",
            self.count
        ));
        match beside_tcconfig(context, tcset, lab, self.count) {
            Ok(estimate) => {
                row.what = format!("  beside {}", estimate.how);
                row.label = Some(format!("  vs. {}", estimate.how));
                row.longhaul.clone_from(&self.fresh.longhaul);
                row.plain.push(estimate.whole.as_secs_f64() * 1e3);
            }
            Err(error) => *row = row.clone().unless(Some(&format!("{error:#}"))),
        }
    }
}

/// Makes `row` report the speedup over the baseline. The target `min_speedup` applies only if
/// `count` is [`LARGE`].
fn with_speedup_target(count: usize, row: ResultRow, min_speedup: f64) -> ResultRow {
    let row = row.beside(BaselineComparison::Speedup, []);
    if count == LARGE {
        row.relation_at_least(min_speedup)
    } else {
        row
    }
}

fn millis_row(what: &str) -> ResultRow {
    ResultRow::new(NAME, what, ResultUnit::Millis)
}

/// Applies delays with longhaul, and returns the time in milliseconds and the number of kernel
/// writes.
fn timed(
    lab: &mut BenchLab,
    row: longhaul_shaping::Row,
    backend: Backend,
) -> anyhow::Result<(f64, usize)> {
    let clock = Instant::now();
    let writes = lab.apply_row(row, backend)?;
    Ok((clock.elapsed().as_secs_f64() * 1e3, writes))
}

/// Returns the time that tcconfig takes to apply the delays, using one call per destination or a
/// file import, whichever is faster.
fn beside_tcconfig(
    context: &BenchContext<'_>,
    tcset: &Tcset,
    lab: &BenchLab,
    count: usize,
) -> anyhow::Result<TcsetTiming> {
    let all = destinations(lab.address(1), count, count, Span::ZERO);
    tcset.warm_up(lab)?;
    let timeout = if context.durations.quick {
        TIMEOUT / 6
    } else {
        TIMEOUT
    };
    let mode = if context.has_netem() {
        TcsetMode::Set
    } else {
        TcsetMode::Print
    };
    let each = tcset.each(lab, &all, mode, timeout)?;
    if mode == TcsetMode::Print || each.whole > timeout {
        return Ok(each);
    }
    // An import cannot be stopped midway and runs the same program per line, so it is only tried if
    // single calls were fast enough. If the import fails, the time of the single calls is used.
    match tcset.import(lab, &all, 2 * TIMEOUT) {
        Ok(import) if import.whole < each.whole => Ok(import),
        _ => Ok(each),
    }
}
