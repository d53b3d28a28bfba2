//! Overhead for an undelayed destination while other destinations are delayed.

use std::time::Duration;

use crate::results::{BaselineComparison, ResultRow, ResultUnit};
use crate::setup::iperf::{self, raise_buffers, transfer};
use crate::setup::{BenchContext, near_last, round_trip};
use longhaul_core::units::{Delay, Span};

const NAME: &str = "unmatched";

/// Number of nodes. Paths to the last one have no delay, and all others do.
const NODES: usize = 9;
const SENDER: usize = 0;
const NEAR: usize = NODES - 1;
const DELAY: Delay = Delay::from_millis(10);

/// Length of a transfer. It is short, so that both measurements of a pair run under the same
/// machine conditions.
const LENGTH: Duration = Duration::from_secs(1);
const PROBES: u32 = 20;
const INTERVAL: Span = Span::from_millis(2);

/// Measures with and without delays in pairs of alternating order, which cancels drift and order
/// effects.
pub(super) fn measure(context: &BenchContext<'_>) -> anyhow::Result<Vec<ResultRow>> {
    let pairs = context.durations.repeat * context.durations.rounds;
    let what = format!("TCP, delays to {} others, {pairs} pairs", NODES - 2);
    let no_iperf = iperf::missing();
    let mut throughput = ResultRow::new(NAME, what, ResultUnit::Gigabits)
        .with_label(format!(
            "TCP throughput on an undelayed path ({pairs} paired runs)"
        ))
        .relation_at_least(0.99)
        .unless(no_iperf);
    let mut ping = ResultRow::new(NAME, "ping round trip p50", ResultUnit::Micros)
        .with_label("median ping RTT on an undelayed path")
        .beside(BaselineComparison::Difference, []);
    let mut lab = context.lab(NAME, near_last(NODES, DELAY)?)?;
    if no_iperf.is_none() {
        raise_buffers(&lab)?;
    }
    for repetition in context.repetitions("measure the overhead for undelayed traffic") {
        for round in 0..context.durations.rounds {
            let delays_first = (repetition + round) % 2 == 0;
            for is_delayed in [delays_first, !delays_first] {
                if is_delayed {
                    lab.apply()?;
                } else {
                    lab.clear()?;
                }
                let trip = round_trip(&lab.probe(PROBES, INTERVAL)?, SENDER, NEAR);
                ping.side(is_delayed).extend(trip);
                if no_iperf.is_none() {
                    let transfer = transfer(&lab, SENDER, NEAR, LENGTH, Duration::ZERO)?;
                    throughput.side(is_delayed).push(transfer.gigabits);
                }
            }
        }
    }
    lab.stop()?;
    Ok(vec![throughput, ping])
}
