//! Finds the highest rate of one TCP stream at which the delay of its path stays accurate.
//!
//! An unpaced stream is faster, but it makes the line a bottleneck, and fills its queue.

use crate::results::{ResultRow, ResultUnit};
use crate::setup::iperf::raise_node_buffers;
use crate::setup::loaded_paths::{self, Endpoint, megabits};
use crate::setup::{BenchContext, BenchNodes, uniform};
use crate::tcp_traffic::Load;
use longhaul_core::units::{Delay, Rate, Span};

const NAME: &str = "stream";

/// One-way delay of the path.
pub(super) const DELAY: Delay = Delay::from_millis(10);

const MAX_P99_MS: f64 = 1.0;
/// A lost probe counts as too late.
const MAX_LOST_PERCENT: f64 = 1.0;
/// The share of its pace below which a stream is limited by something else.
const MIN_CARRIED: f64 = 0.9;

/// The range of the search, in Mbit/s.
const MIN_RATE: u64 = 8;
const MAX_RATE: u64 = 32_768;

pub(super) fn row(measurement: &'static str) -> ResultRow {
    let what =
        format!("1 stream through {DELAY} each way, with a p99 error within {MAX_P99_MS} ms");
    ResultRow::new(measurement, what, ResultUnit::Gigabits)
}

pub(super) fn measure(context: &BenchContext<'_>) -> anyhow::Result<Vec<ResultRow>> {
    let mut row = row(NAME);
    let mut lab = context.lab(NAME, uniform(2, DELAY)?)?;
    lab.apply()?;
    for _ in context.repetitions("find the highest accurate rate of one stream") {
        row.longhaul.push(highest_gigabits(context, &lab)?);
    }
    lab.stop()?;
    Ok(vec![row])
}

/// Returns the highest throughput from the first node of `path` to the second at which round trips
/// stay accurate, or 0 if they never do. Raises the TCP buffers of both nodes.
pub(super) fn highest_gigabits(
    context: &BenchContext<'_>,
    path: &dyn BenchNodes,
) -> anyhow::Result<f64> {
    let endpoints = [(0, vec![path.address(1)]), (1, Vec::new())].map(|(node, peers)| Endpoint {
        network: path,
        node,
        peers,
    });
    loaded_paths::prepare(&endpoints)?;
    raise_node_buffers(path, endpoints.len())?;

    let quick = context.durations.quick;
    let carried = search(if quick { 3 } else { 7 }, |pace| {
        let load = Load {
            rate: Some(pace),
            settle: Span::from_millis(if quick { 600 } else { 1_000 }),
            length: Span::from_millis(if quick { 500 } else { 2_000 }),
        };
        let result = loaded_paths::run(&endpoints, load)?;
        let carried = megabits(result.carried);
        let is_accurate = result.lost_percent() <= MAX_LOST_PERCENT
            && result.error(DELAY, 99)? <= MAX_P99_MS
            && carried >= MIN_CARRIED * megabits(pace);
        Ok(is_accurate.then_some(carried))
    })?;
    Ok(carried / 1e3)
}

/// Bisects the rates on a logarithmic scale. Returns the result of the fastest trial that has one.
fn search(
    steps: u32,
    mut trial: impl FnMut(Rate) -> anyhow::Result<Option<f64>>,
) -> anyhow::Result<f64> {
    let (mut low, mut high) = (MIN_RATE, MAX_RATE);
    let mut best = 0.0;
    for _ in 0..steps {
        let middle = (low * high).isqrt();
        match trial(Rate::from_bits_per_second(middle * 1_000_000))? {
            Some(result) => (low, best) = (middle, result),
            None => high = middle,
        }
    }
    Ok(best)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn search_ends_just_below_the_limit() {
        for (limit, least) in [(5.0, 0.0), (90.0, 83.0), (7_000.0, 6_500.0)] {
            let found = search(7, |rate| {
                Ok(Some(megabits(rate)).filter(|rate| *rate <= limit))
            });
            assert!((least..=limit).contains(&found.unwrap()), "{limit}");
        }
    }
}
