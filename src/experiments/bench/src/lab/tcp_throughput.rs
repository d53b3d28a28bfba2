//! Measures TCP on a delayed path, compared with the same path after its delay is removed and with
//! a path that was never delayed.

use std::time::Duration;

use anyhow::Context;

use crate::results::{BaselineComparison, ResultRow, ResultUnit};
use crate::setup::iperf::{self, TransferResult, raise_buffers, transfer};
use crate::setup::node_commands::{find_program, output};
use crate::setup::{BenchContext, BenchLab, BenchNodes, near_last};
use longhaul_core::units::Delay;

const NAME: &str = "tcp";

/// One-way delay of the path.
const DELAY: Delay = Delay::from_millis(10);
/// Time for the TCP window to grow before measuring.
const SETTLE: Duration = Duration::from_secs(1);

const SENDER: usize = 0;
const FAR: usize = 1;
const NEAR: usize = 2;

/// Measures TCP on a delayed path, on an undelayed path in the same lab, and on the first path
/// after its delay is cleared.
pub(super) fn measure(context: &BenchContext<'_>) -> anyhow::Result<Vec<ResultRow>> {
    let what = format!("1 stream through {DELAY} each way");
    let label = format!("throughput of 1 stream at {DELAY} one-way delay");
    if let Some(problem) = iperf::missing() {
        return Ok(vec![
            ResultRow::not_measured(NAME, what, problem).with_label(label),
        ]);
    }
    let mut cleared = ResultRow::new(NAME, what, ResultUnit::Gigabits)
        .with_label(label)
        .at_least(5.0);
    let what = "the same, beside a path without delay";
    let mut unmatched = ResultRow::new(NAME, what, ResultUnit::Gigabits)
        .with_label("  vs. an undelayed path in the same lab");
    let what = "the same, without segmentation offload";
    let has_ethtool = find_program("ethtool").is_some();
    let no_ethtool = (!has_ethtool).then_some("ethtool is not installed (Debian: ethtool)");
    let mut split = ResultRow::new(NAME, what, ResultUnit::Gigabits)
        .with_label("  without TCP segmentation offload")
        .at_least(1.0)
        .unless(no_ethtool);
    let mut retransmits = ResultRow::new(NAME, "retransmitted segments", ResultUnit::Packets)
        .beside(BaselineComparison::Difference, []);
    let mut dropped = ResultRow::new(NAME, "dropped by the delay element", ResultUnit::Packets)
        .with_label("packets dropped by the backend")
        .at_most(0.0);

    let mut lab = context.lab(NAME, near_last(3, DELAY)?)?;
    raise_buffers(&lab)?;
    let length = context.durations.tcp;
    for _ in context.repetitions("measure TCP throughput over a 10 ms path") {
        lab.apply()?;
        let far = transfer(&lab, SENDER, FAR, length, SETTLE)?;
        if has_ethtool {
            let transfer = without_segmentation(&lab, length)?;
            split.longhaul.push(transfer.gigabits);
        }
        dropped.longhaul.push(lab.dropped()?);
        let near = transfer(&lab, SENDER, NEAR, length, SETTLE)?;
        unmatched.push(far.gigabits, near.gigabits);
        lab.clear()?;
        let bare = transfer(&lab, SENDER, FAR, length, SETTLE)?;
        cleared.push(far.gigabits, bare.gigabits);
        retransmits.push(far.retransmits, bare.retransmits);
        if has_ethtool {
            let transfer = without_segmentation(&lab, length)?;
            split.plain.push(transfer.gigabits);
        }
    }
    lab.stop()?;
    Ok(vec![cleared, unmatched, split, retransmits, dropped])
}

/// Runs a transfer with TCP segmentation offload disabled on the sender, as on some network cards.
fn without_segmentation(lab: &BenchLab, length: Duration) -> anyhow::Result<TransferResult> {
    switch_segmentation(lab, "off")?;
    let transfer = transfer(lab, SENDER, FAR, length, SETTLE);
    switch_segmentation(lab, "on")?;
    transfer
}

/// Switches the sender's TCP segmentation offload `on` or `off`.
fn switch_segmentation(lab: &BenchLab, to: &str) -> anyhow::Result<String> {
    let mut command = lab.command(SENDER, "ethtool");
    command.args(["-K", "eth0", "tso", to]);
    output(command, "", Duration::from_secs(10))
        .context("cannot switch segmentation offload on or off")
}
