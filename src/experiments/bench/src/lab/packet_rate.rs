//! Small packets through a delayed path: loss at fixed rates, and the highest rate without loss.

use crate::results::{BaselineComparison, ResultRow, ResultUnit};
use crate::setup::packet_stream::{RunningStream, StreamResult};
use crate::setup::{BenchContext, uniform};
use longhaul_core::units::{Delay, Span};

const NAME: &str = "packets";

/// One-way delay of the path.
const DELAY: Delay = Delay::from_millis(10);
/// The rates that are always tried, in packets per second.
const RATES: [u32; 2] = [10_000, 50_000];
/// Initial rate in the search for the highest lossless rate, in packets per second.
const START_RATE: u32 = 50_000;
/// Factor by which the rate changes in each step of the search for the highest lossless rate.
const STEP: f64 = 1.3;
/// Maximum number of times that the search raises or lowers the rate.
const MAX_STEPS: i32 = 8;
/// Maximum number of attempts per rate. An attempt that loses packets or falls short of the rate is
/// repeated, because the cause may be a descheduled sender rather than the path.
const TRIES: u32 = 2;
/// A sender that reaches less than this fraction of the rate is itself the bottleneck.
const MIN_SENDER_PACE: f64 = 0.95;

/// Measures packet loss and the highest lossless rate with delays, and again after removing them.
pub(super) fn measure(context: &BenchContext<'_>) -> anyhow::Result<Vec<ResultRow>> {
    let mut at_rates = RATES.map(|rate| {
        let sent = u128::from(rate) * context.durations.stream.as_millis() / 1_000;
        let row = |what: &str, label: &str| {
            let what = format!("{what} of {sent} at {} k/s", rate / 1_000);
            ResultRow::new(NAME, what, ResultUnit::Packets)
                .with_label(format!("{label} (of {sent} at {rate} packets/s)"))
                .beside(BaselineComparison::Difference, [])
        };
        [
            row("lost", "packets lost").at_most(0.0),
            row("out of order", "packets reordered").at_most(0.0),
            row("no room at the receiver", "receive buffer drops"),
        ]
    });
    let what = "highest rate without loss (best of 2 tries)";
    let mut highest = ResultRow::new(NAME, what, ResultUnit::KiloPackets)
        .with_label("highest packet rate without loss (best of 2 tries)")
        .at_least(50.0);
    let what = "dropped by the delay element at 10 and 50 k/s";
    let mut dropped = ResultRow::new(NAME, what, ResultUnit::Packets)
        .with_label("packets dropped by the backend at the two fixed rates")
        .at_most(0.0);

    let mut lab = context.lab(NAME, uniform(2, DELAY)?)?;
    for _ in context.repetitions("send small packets over a 10 ms path") {
        for is_delayed in [true, false] {
            if is_delayed {
                lab.apply()?;
            } else {
                lab.clear()?;
            }
            for (rate, [lost, reordered, no_room]) in RATES.into_iter().zip(&mut at_rates) {
                let stream =
                    RunningStream::start(&lab, rate, context.durations.stream, Span::ZERO)?
                        .finish()?;
                lost.side(is_delayed).push(stream.lost);
                reordered
                    .side(is_delayed)
                    .push(stream.report.reordered.into());
                no_room.side(is_delayed).push(stream.report.no_room.into());
            }
            if is_delayed {
                dropped.longhaul.push(lab.dropped()?);
            }
            let rate = search(|rate| {
                RunningStream::start(&lab, rate, context.durations.trial, Span::ZERO)?.finish()
            })?;
            highest.side(is_delayed).push(rate / 1e3);
        }
    }
    lab.stop()?;
    let rows = at_rates.into_iter().flatten();
    Ok(rows.chain([highest, dropped]).collect())
}

/// Returns the highest rate without loss. Searches upwards from [`START_RATE`], or downwards if
/// that already loses packets.
pub(super) fn search(
    mut trial: impl FnMut(u32) -> anyhow::Result<StreamResult>,
) -> anyhow::Result<f64> {
    // Returns the highest loss-free rate at a step, and whether the sender kept its pace.
    let mut attempt = |step: i32| -> anyhow::Result<(f64, bool)> {
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
        // The rate is a few steps from `START_RATE`, so it fits.
        let wanted = (f64::from(START_RATE) * STEP.powi(step)) as u32;
        let mut reached = 0.0f64;
        for _ in 0..TRIES {
            let stream = trial(wanted)?;
            if stream.lost == 0.0 {
                reached = reached.max(stream.rate);
            }
            if reached >= f64::from(wanted) * MIN_SENDER_PACE {
                return Ok((reached, true));
            }
        }
        Ok((reached, false))
    };
    let mut highest = 0.0f64;
    for step in 0..MAX_STEPS {
        let (reached, passed) = attempt(step)?;
        highest = highest.max(reached);
        if !passed {
            break;
        }
    }
    for step in 1..MAX_STEPS {
        if highest > 0.0 {
            break;
        }
        highest = attempt(-step)?.0;
    }
    Ok(highest)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::udp_traffic::ReceiverReport;

    /// Runs the search on a fake path that loses packets above the rate `path`, with a sender
    /// limited to the rate `sender`.
    fn found(path: f64, sender: f64) -> f64 {
        search(|rate: u32| {
            let rate = f64::from(rate).min(sender);
            Ok(StreamResult {
                sent: 1_000.0,
                rate,
                lost: f64::from(rate > path),
                report: ReceiverReport::default(),
            })
        })
        .unwrap()
    }

    #[test]
    fn search_finds_limit_within_one_step() {
        for limit in [9_000.0, 30_000.0, 50_000.0, 120_000.0, 250_000.0] {
            let path = found(limit, 1e9);
            assert!(
                path <= limit && path > limit / STEP - 1.0,
                "{limit}: {path}"
            );
            let sender = found(1e9, limit);
            assert!(sender <= limit && sender > limit * 0.7, "{limit}: {sender}");
        }
        assert!(found(10.0, 1e9) < 1e-9);
    }
}
