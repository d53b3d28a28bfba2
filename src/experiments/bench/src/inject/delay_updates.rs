//! Measures how repeatedly changing the delays of 1,000 destinations affects a packet stream.

use std::time::Instant;

use super::destinations::{self, DelayedDestination, SHORTEST, destinations};
use super::tc_batch;
use super::tc_runner;
use crate::results::{BaselineComparison, ResultRow, ResultUnit, median};
use crate::setup::packet_stream::{RunningStream, StreamResult};
use crate::setup::{BenchContext, BenchLab, BenchNodes, uniform};
use longhaul_core::units::{Delay, Span};

const NAME: &str = "update";

/// Number of destinations. All delays are distinct, and every update changes all of them.
const DESTINATIONS: usize = 1_000;
/// Offset between the two sets of delays that the updates alternate between, chosen so that the
/// sets share no value.
const LONGER: Span = Span::from_micros(5_025);
/// Packets per second from the first node to the second.
const RATE: u32 = 10_000;
/// A packet that arrives faster than this counts as not delayed.
const MIN_DELAY: Span = Span::from_nanos(SHORTEST.as_nanos() / 2);

/// The result of one packet stream, and the duration in milliseconds of each delay update made
/// during it.
struct DelayUpdateResults {
    stream: StreamResult,
    times: Vec<f64>,
}

/// Measures a packet stream while the delays are repeatedly changed, by longhaul and by tc in turn.
pub(super) fn measure(context: &BenchContext<'_>) -> anyhow::Result<Vec<ResultRow>> {
    let mut lab = context.lab(NAME, uniform(2, Delay::ZERO)?)?;
    let sets = [Span::ZERO, LONGER]
        .map(|longer| destinations(lab.address(1), DESTINATIONS, DESTINATIONS, longer));
    let mut longhaul = Vec::new();
    let mut change = Vec::new();
    let mut rebuild = Vec::new();
    for _ in context.repetitions("update delays while packets flow") {
        timed_apply(context, &mut lab, &sets[0])?;
        longhaul.push(changes(context, &mut lab, &sets, |lab, all| {
            timed_apply(context, lab, all)
        })?);
        lab.clear()?;
        if tc_runner::cannot_delay(context).is_none() {
            tc_runner::batch(&lab, &tc_batch::root(&sets[0], true))?;
            change.push(changes(context, &mut lab, &sets, |lab, all| {
                tc_runner::batch(lab, &tc_batch::change(all))
            })?);
            rebuild.push(changes(context, &mut lab, &sets, |lab, all| {
                tc_runner::batch(lab, &tc_batch::rebuild(all))
            })?);
            tc_runner::remove_root(&lab)?;
        }
    }
    lab.stop()?;

    let sent = longhaul[0].stream.sent;
    let times = counts(&longhaul);
    let what = format!("lost of {sent} while {DESTINATIONS} delays change {times} times");
    let [lost, early, reordered, time] = figures(&longhaul);
    let mut rows = vec![
        ResultRow::new(NAME, what, ResultUnit::Packets)
            .with_label(format!(
                "packets lost (of {sent}) during {times} updates of {DESTINATIONS} delays"
            ))
            .with_values(lost)
            .at_most(0.0),
        ResultRow::new(NAME, "not delayed", ResultUnit::Packets)
            .with_label("packets that were not delayed")
            .with_values(early)
            .at_most(0.0),
        ResultRow::new(
            NAME,
            "out of order, as every second change shrinks delays",
            ResultUnit::Packets,
        )
        .with_label("packets reordered (expected when delays shrink)")
        .with_values(reordered),
        ResultRow::new(NAME, "one change of all delays", ResultUnit::Millis)
            .with_label("time to update all delays")
            .with_values(time),
    ];
    let own = rows.clone();
    for (peer, baseline, changes) in [
        (
            "tc -batch of qdisc change",
            "tc changing each qdisc",
            &change,
        ),
        (
            "tc -batch rebuilding the root",
            "tc recreating all qdiscs",
            &rebuild,
        ),
    ] {
        match tc_runner::cannot_delay(context) {
            Some(why) => rows.push(
                ResultRow::not_measured(NAME, format!("beside {peer}"), why)
                    .with_label(format!("vs. {baseline}")),
            ),
            None => rows.extend(beside(&own, peer, baseline, changes)),
        }
    }
    Ok(rows)
}

/// Applies the delays to `all` destinations and returns the time taken, in milliseconds.
fn timed_apply(
    context: &BenchContext<'_>,
    lab: &mut BenchLab,
    all: &[DelayedDestination],
) -> anyhow::Result<f64> {
    let row = destinations::row(all);
    let clock = Instant::now();
    lab.apply_row(row, context.chosen())?;
    Ok(clock.elapsed().as_secs_f64() * 1e3)
}

/// Returns longhaul's result rows with the results of the program `peer` as the baseline. The
/// table calls that program `baseline`.
fn beside(
    own: &[ResultRow],
    peer: &str,
    baseline: &str,
    changes: &[DelayUpdateResults],
) -> Vec<ResultRow> {
    let lost = format!("lost beside {peer} ({} changes)", counts(changes));
    let whats = [&lost, "  not delayed", "  out of order", "  one change"];
    let lost_label = format!("packets lost, vs. {baseline} ({} updates)", counts(changes));
    let labels = [
        lost_label.as_str(),
        "  packets that were not delayed",
        "  packets reordered",
        "  time to update all delays",
    ];
    own.iter()
        .zip(whats.into_iter().zip(labels))
        .zip(figures(changes))
        .map(|((own, (what, label)), plain)| {
            let relation = match own.unit {
                ResultUnit::Millis => BaselineComparison::Speedup,
                _ => BaselineComparison::Difference,
            };
            ResultRow::new(NAME, what, own.unit)
                .with_label(label)
                .with_values(own.longhaul.clone())
                .beside(relation, plain)
        })
        .collect()
}

/// Sends a packet stream, and alternates between the two sets of delays while it runs.
fn changes(
    context: &BenchContext<'_>,
    lab: &mut BenchLab,
    sets: &[Vec<DelayedDestination>; 2],
    set: impl Fn(&mut BenchLab, &[DelayedDestination]) -> anyhow::Result<f64>,
) -> anyhow::Result<DelayUpdateResults> {
    let flow = RunningStream::start(lab, RATE, 3 * context.durations.stream, MIN_DELAY)?;
    let mut times = Vec::new();
    while !flow.is_sent() {
        times.push(set(lab, &sets[(times.len() + 1) % 2])?);
    }
    // The last update may have come after the last packet. It is still counted, since it is only
    // one of many.
    let stream = flow.finish()?;
    Ok(DelayUpdateResults { stream, times })
}

/// Returns four series by repetition: lost, undelayed and reordered packets, and the median update
/// time.
fn figures(all: &[DelayUpdateResults]) -> [Vec<f64>; 4] {
    [
        series(all, |run| run.stream.lost),
        series(all, |run| run.stream.report.early.into()),
        series(all, |run| run.stream.report.reordered.into()),
        series(all, |run| median(&run.times)),
    ]
}

fn series(all: &[DelayUpdateResults], value: fn(&DelayUpdateResults) -> f64) -> Vec<f64> {
    all.iter().map(value).collect()
}

/// Formats the number of updates: `12`, or `9–14` if repetitions differ.
fn counts(all: &[DelayUpdateResults]) -> String {
    let counts = all.iter().map(|run| run.times.len());
    match (counts.clone().min(), counts.max()) {
        (Some(min), Some(max)) if min < max => format!("{min}–{max}"),
        (min, _) => min.unwrap_or(0).to_string(),
    }
}
