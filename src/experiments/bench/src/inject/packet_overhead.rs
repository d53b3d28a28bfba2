//! Measures the per-packet cost of delaying 1,000 destinations instead of one, compared with an HTB
//! tree that tc builds on the root qdisc.

use std::time::Duration;

use super::destinations::{self, DelayedDestination, SHORTEST, destinations};
use super::{tc_batch, tc_runner, tcp_time_slices};
use crate::results::{BaselineComparison, ResultRow, ResultUnit};
use crate::setup::iperf::{self, raise_buffers, transfer};
use crate::setup::{BenchContext, BenchLab, BenchNodes, round_trip, uniform};
use longhaul_core::units::Span;

const NAME: &str = "cost";

/// Numbers of destinations to compare. All share one delay, so only the filter lookup differs.
const COUNTS: [usize; 2] = [1, 1_000];
/// Time for the TCP window to grow before measuring.
const SETTLE: Duration = Duration::from_secs(1);
/// Number of paired measurements per repetition. A confidence interval for the median needs at
/// least six.
const PAIRS: u32 = 8;
const INTERVAL: Span = Span::from_millis(5);

/// The result rows for one and for 1,000 destinations.
struct OverheadResults<'a> {
    context: &'a BenchContext<'a>,
    lists: [Vec<DelayedDestination>; 2],
    has_iperf: bool,
    trips: [ResultRow; 2],
    throughputs: [ResultRow; 2],
}

/// Measures the per-packet cost of each traffic control configuration back to back, in rotating
/// order.
pub(super) fn measure(context: &BenchContext<'_>) -> anyhow::Result<Vec<ResultRow>> {
    let mut lab = context.lab(NAME, uniform(2, SHORTEST)?)?;
    let mut figures = OverheadResults::new(context, &lab);
    if figures.has_iperf {
        raise_buffers(&lab)?;
    }
    let mut added = ResultRow::new(
        NAME,
        "added RTT, 1,000 destinations beside 1",
        ResultUnit::Micros,
    )
    .with_label("added RTT, 1,000 destinations vs. 1")
    .beside(BaselineComparison::Difference, [])
    .relation_at_most(5.0);
    let what = "TCP, 1,000 destinations beside 1, slices of one stream";
    let mut throughput = ResultRow::new(NAME, what, ResultUnit::Gigabits)
        .with_label("TCP throughput, 1,000 destinations vs. 1")
        .relation_at_least(0.98);
    let what = "  processor time of that";
    let mut cpu_time = ResultRow::new(NAME, what, ResultUnit::NanosPerKilobyte)
        .with_label("  CPU time per kB transferred");
    let shaping_rows = [0, 1].map(|index| destinations::row(&figures.lists[index]));
    for repetition in context.repetitions("measure the overhead of 1,000 delayed destinations") {
        for round in 0..if context.durations.quick { 1 } else { 2 } {
            // Each of the two destination counts, applied once by longhaul and once by tc.
            let mut layouts = [(true, 0), (true, 1), (false, 0), (false, 1)];
            layouts.rotate_left(((repetition + round) % 4) as usize);
            for (is_longhaul, index) in layouts {
                figures.measure(&mut lab, is_longhaul, index)?;
            }
        }
        // Measure many short pairs that differ only in the number of destinations, to get a precise
        // difference.
        for pair in 0..PAIRS {
            for index in if pair % 2 == 0 { [0, 1] } else { [1, 0] } {
                lab.apply_row(shaping_rows[index].clone(), context.chosen())?;
                let trip = figures.added_trip(&mut lab, true)?;
                added.side(index == 1).extend(trip);
            }
        }
        if figures.has_iperf {
            let pairs = if context.durations.quick { 1 } else { 2 } * PAIRS;
            tcp_time_slices::measure(
                context,
                &mut lab,
                &shaping_rows,
                pairs,
                &mut throughput,
                &mut cpu_time,
            )?;
        }
        lab.clear()?;
    }
    lab.stop()?;

    let [few, many] = &figures.trips;
    let own: Vec<f64> = many
        .plain
        .iter()
        .zip(&few.plain)
        .map(|(many, few)| many - few)
        .collect();
    let what = "  the root layout's own 1,000 less its 1";
    let own = ResultRow::new(NAME, what, ResultUnit::Micros)
        .with_label("  the same difference with tc's HTB root qdisc")
        .beside(BaselineComparison::Ratio, own);
    let mut rows = Vec::from(figures.trips);
    rows.extend([added, own]);
    match iperf::missing() {
        Some(problem) => rows.push(
            ResultRow::not_measured(NAME, "TCP through 10 ms", problem)
                .with_label("TCP throughput"),
        ),
        None => rows.extend(
            figures
                .throughputs
                .into_iter()
                .chain([throughput, cpu_time]),
        ),
    }
    Ok(rows)
}

impl<'a> OverheadResults<'a> {
    fn new(context: &'a BenchContext<'a>, lab: &BenchLab) -> Self {
        let (root, baseline) = if context.has_netem() {
            ("HTB, netem, u32 on the root by tc", "tc with HTB and netem")
        } else {
            (
                "HTB, u32 on the root by tc, without delay",
                "tc with HTB but no delay",
            )
        };
        let missing =
            tc_runner::missing().map_or_else(String::new, |problem| format!(" ({problem})"));
        let row = |what: &str, label: &str, unit| {
            ResultRow::new(NAME, format!("{what}, beside {root}{missing}"), unit)
                .with_label(format!("{label}, vs. {baseline}{missing}"))
        };
        Self {
            context,
            lists: COUNTS.map(|count| destinations(lab.address(1), count, 1, Span::ZERO)),
            has_iperf: iperf::missing().is_none(),
            trips: [
                ("added RTT, 1 destination", "added RTT, 1 destination"),
                ("added RTT, 1,000", "added RTT, 1,000 destinations"),
            ]
            .map(|(what, label)| {
                row(what, label, ResultUnit::Micros).beside(BaselineComparison::Difference, [])
            }),
            throughputs: [
                row(
                    &format!("TCP through {SHORTEST}, 1 destination"),
                    &format!("TCP throughput at {SHORTEST} delay, 1 destination"),
                    ResultUnit::Gigabits,
                ),
                row(
                    "TCP, 1,000",
                    "TCP throughput, 1,000 destinations",
                    ResultUnit::Gigabits,
                ),
            ],
        }
    }

    /// Applies the delays of one destination list with longhaul or tc, then measures the RTT and
    /// the TCP throughput.
    fn measure(
        &mut self,
        lab: &mut BenchLab,
        is_longhaul: bool,
        index: usize,
    ) -> anyhow::Result<()> {
        let has_netem = self.context.has_netem();
        let list = &self.lists[index];
        if is_longhaul {
            lab.apply_row(destinations::row(list), self.context.chosen())?;
        } else if tc_runner::missing().is_none() {
            tc_runner::batch(lab, &tc_batch::root(list, has_netem))?;
        } else {
            return Ok(());
        }
        let trip = self.added_trip(lab, is_longhaul || has_netem)?;
        self.trips[index].side(is_longhaul).extend(trip);
        if self.has_iperf {
            let transfer = transfer(lab, 0, 1, self.context.durations.tcp, SETTLE)?;
            let throughput = &mut self.throughputs[index];
            throughput.side(is_longhaul).push(transfer.gigabits);
        }
        if is_longhaul {
            lab.clear()
        } else {
            tc_runner::remove_root(lab)
        }
    }

    /// Returns the number of microseconds by which the measured RTT exceeds the configured delay.
    fn added_trip(&self, lab: &mut BenchLab, is_delayed: bool) -> anyhow::Result<Option<f64>> {
        let trip = round_trip(
            &lab.probe(10 * self.context.durations.probes, INTERVAL)?,
            0,
            1,
        );
        let delay = if is_delayed { SHORTEST.as_nanos() } else { 0 };
        Ok(trip.map(|trip| ((trip * 1e3).round() - delay as f64) / 1e3))
    }
}
