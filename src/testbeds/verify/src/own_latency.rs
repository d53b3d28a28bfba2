//! Explains how the latency that hosts have by themselves bears on a measurement.

use longhaul_core::message::Message;
use longhaul_measure::{DelayComparison, VerdictReason};
use longhaul_testbed::port::ConnectedTestbed;
use longhaul_testbed::real_delays::RealDelays;

/// Returns notes on the latency `real`, which was recorded before the delays were applied. If it
/// may be why paths have failed, one of them names the cure.
pub(super) fn own_latency_notes(
    testbed: &ConnectedTestbed,
    real: &RealDelays,
    comparison: &DelayComparison,
) -> Vec<Message> {
    let is_suspect = comparison.paths.iter().any(|path| {
        let is_slow = path.error.is_some_and(|error| error.as_nanos() > 0);
        path.cause == Some(VerdictReason::Delay) && (is_slow || real.covers(path.from, path.to))
    });

    let mut notes = Vec::from_iter(real.note());
    if is_suspect && testbed.has_real_network() {
        let reason = if real.is_empty() {
            "no latency of the hosts' own was recorded; if they have some"
        } else {
            "if the hosts' own latency has changed"
        };
        notes.push(Message::note(format!(
            "{reason}, run `longhaul clear` and apply the delays again, which measures it anew"
        )));
    }
    notes
}
