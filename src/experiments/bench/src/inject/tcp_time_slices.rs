//! Measures one TCP stream while alternating between 1 and 1,000 delayed destinations in short time
//! slices.
//!
//! Machine noise affects both alike and the stream never restarts, so the two slices of a pair
//! differ only in the number of destinations. The order within pairs alternates, which also cancels
//! drift.
//!
//! The figure is the median of the pairs' ratios, with a 95 % interval from the sign test. CPU time
//! is that of sender, receiver and agents per kilobyte received, including the kernel's work for
//! their packets. Other programs slow a stream down, but barely change that cost.

use std::time::{Duration, Instant};

use anyhow::Context;

use crate::results::ResultRow;
use crate::setup::iperf::RunningTransfer;
use crate::setup::node_commands::ChildProcess;
use crate::setup::process_stats::{agents_of, busy_nanos, descendants_running};
use crate::setup::{BenchContext, BenchLab, BenchNodes};

/// Duration for which each destination list is measured before switching to the other.
const SLICE_LENGTH: Duration = Duration::from_millis(400);
/// Pause after switching the destination list, until the kernel write is done and the packets that
/// it held up have arrived.
const PAUSE: Duration = Duration::from_millis(150);
/// Time for the TCP window to grow before the first slice.
const SETTLE: Duration = Duration::from_secs(2);
/// Time allowed for switching the destination list on a slow machine.
const MAX_CHANGE_TIME: Duration = Duration::from_millis(250);

/// A shell script that answers each input line with the interface's line from `/proc/net/dev`.
const COUNTER: &str = "while read -r _; do while read -r line; do case $line in eth0:*) echo \"$line\";; esac; done \
    < /proc/net/dev; done";

/// A snapshot of the byte and CPU counters.
#[derive(Debug, Clone, Copy)]
struct CounterSnapshot {
    at: Instant,
    bytes: u64,
    /// CPU time of sender, receiver and agents in nanoseconds, if the kernel reports it.
    busy: Option<u64>,
}

/// Measures `pairs` pairs of time slices, and records their throughput and CPU time per kilobyte.
/// The first destination list is the baseline.
pub(super) fn measure(
    context: &BenchContext<'_>,
    lab: &mut BenchLab,
    few_and_many: &[longhaul_shaping::Row; 2],
    pairs: u32,
    throughput: &mut ResultRow,
    cpu_time: &mut ResultRow,
) -> anyhow::Result<()> {
    let backend = context.chosen();
    lab.apply_row(few_and_many[0].clone(), backend)?;
    let length = (PAUSE + SLICE_LENGTH + MAX_CHANGE_TIME) * 2 * pairs;
    let mut shell = lab.command(1, "sh");
    shell.args(["-c", COUNTER]);
    let mut counter = ChildProcess::start(shell, Duration::from_secs(10))?;
    let stream = RunningTransfer::start(lab, (0, 1), length, SETTLE, None)?;
    std::thread::sleep(SETTLE);
    let mut watched = agents_of(lab.lab.info().holder);
    watched.extend(descendants_running("iperf3"));
    for pair in 0..pairs {
        let mut slices = [(0.0, None); 2];
        for at in if pair % 2 == 0 { [0, 1] } else { [1, 0] } {
            lab.apply_row(few_and_many[at].clone(), backend)?;
            std::thread::sleep(PAUSE);
            let before = read(&mut counter, &watched)?;
            std::thread::sleep(SLICE_LENGTH);
            slices[at] = slice(before, read(&mut counter, &watched)?);
        }
        if stream.has_ended() {
            // Stop early, because slow row changes have used up the duration of the stream.
            break;
        }
        let [few, many] = slices;
        throughput.push(many.0, few.0);
        if let (Some(many), Some(few)) = (many.1, few.1) {
            cpu_time.push(many, few);
        }
    }
    stream.end();
    lab.clear()
}

fn read(counter: &mut ChildProcess, watched: &[i32]) -> anyhow::Result<CounterSnapshot> {
    counter.send_line()?;
    let line = counter.line(|line| line.contains(':'))?;
    Ok(CounterSnapshot {
        at: Instant::now(),
        bytes: received(&line)
            .with_context(|| format!("cannot parse the interface counters `{line}`"))?,
        busy: busy_nanos(watched),
    })
}

/// Parses the received bytes from a line of `/proc/net/dev`.
fn received(line: &str) -> Option<u64> {
    let (_, counters) = line.split_once(':')?;
    counters.split_whitespace().next()?.parse().ok()
}

/// Returns the throughput in Gbit/s and the CPU nanoseconds per kilobyte between two readings.
fn slice(before: CounterSnapshot, after: CounterSnapshot) -> (f64, Option<f64>) {
    let bytes = after.bytes.saturating_sub(before.bytes) as f64;
    let seconds = after.at.duration_since(before.at).as_secs_f64();
    let cost = before
        .busy
        .zip(after.busy)
        .map(|(before, after)| after.saturating_sub(before) as f64 / (bytes / 1e3))
        .filter(|cost| cost.is_finite() && *cost > 0.0);
    (bytes * 8.0 / seconds / 1e9, cost)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(start: Instant, millis: u64, bytes: u64, busy: Option<u64>) -> CounterSnapshot {
        CounterSnapshot {
            at: start + Duration::from_millis(millis),
            bytes,
            busy,
        }
    }

    #[test]
    fn slice_computes_throughput_and_cost() {
        let at = Instant::now();
        let before = reading(at, 0, 1_000, Some(5_000_000));
        for (bytes, busy, expected) in [
            (125_001_000, Some(30_000_000), (2.0, Some(200.0))),
            (125_001_000, None, (2.0, None)),
            (1_000, Some(30_000_000), (0.0, None)),
        ] {
            assert_eq!(slice(before, reading(at, 500, bytes, busy)), expected);
        }
    }

    #[test]
    fn received_parses_proc_net_dev() {
        for (line, expected) in [
            (
                "  eth0: 12345   7 0 0 0 0 0 0 99 1 0 0 0 0 0 0",
                Some(12_345),
            ),
            ("eth0:12345 7", Some(12_345)),
            ("eth0", None),
        ] {
            assert_eq!(received(line), expected, "{line}");
        }
    }
}
