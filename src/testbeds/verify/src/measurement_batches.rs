//! Splits a long measurement into turns: short measurements that each probe every path.
//!
//! An interrupted measurement therefore has samples of all paths.

use std::collections::BTreeSet;

use super::StepCallback;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;
use longhaul_measure::ProbePattern;
use longhaul_testbed::{MeasureOptions, MeasurementData, OperationError, Testbed};

/// Maximum duration of one turn (slice) of a long measurement, unless that allows fewer than
/// [`MIN_PROBES`] probes per path.
const MAX_TURN: Span = Span::from_millis(4_000);
const MIN_PROBES: u32 = 2;
/// Interval from which a node can probe all its peers at the same time.
const LIGHT_INTERVAL: Span = Span::from_millis(100);

/// Callbacks that observe and can interrupt measurements.
#[derive(Clone, Copy)]
pub struct MeasurementListener<'a> {
    /// Called with the name and expected duration of each step.
    pub steps: StepCallback<'a>,
    /// Called with the ID of each new measurement, for `Testbed::finish_measuring`.
    pub begins: &'a dyn Fn(u64),
    /// Returns `true` if the measurement should stop early.
    pub is_interrupted: &'a dyn Fn() -> bool,
}

/// Measures every path of `testbed` in a series of short measurements. If interrupted, returns the
/// samples taken so far.
pub fn in_turns(
    testbed: &mut dyn Testbed,
    options: MeasureOptions,
    what: &str,
    listener: &MeasurementListener<'_>,
) -> Result<MeasurementData, OperationError> {
    let all = (0..testbed.nodes().len()).collect();
    in_turns_among(testbed, &all, options, what, listener)
}

/// Like [`in_turns`], but only for the paths `among` these nodes.
pub(super) fn in_turns_among(
    testbed: &mut dyn Testbed,
    among: &BTreeSet<NodeIndex>,
    options: MeasureOptions,
    what: &str,
    listener: &MeasurementListener<'_>,
) -> Result<MeasurementData, OperationError> {
    if probes_all_at_once(testbed, options) {
        return testbed.measure_in_pattern(among, options, ProbePattern::Steady, &|start| {
            (listener.begins)(start.run);
            (listener.steps)(what, start.takes);
        });
    }

    let nodes = among.len();
    let mut all: Option<MeasurementData> = None;
    let mut sent = 0;
    for (number, probes) in (0u64..).zip(turns(options, nodes)) {
        // Only the first turn needs a warm-up.
        let warm_up = if number == 0 { options.warm_up } else { 0 };
        let turn = MeasureOptions {
            probes,
            warm_up,
            run: options.run ^ (number << 48),
            ..options
        };
        let schedule = options.schedule(nodes).as_duration();
        let rest = schedule.saturating_sub(turn.schedule(nodes).as_duration());
        let measurement = testbed.measure_among(among, turn, &|start| {
            (listener.begins)(start.run);
            if number == 0 {
                (listener.steps)(what, start.takes + rest);
            }
        })?;
        all = Some(match all {
            Some(earlier) => earlier.and(measurement, sent),
            None => measurement,
        });
        sent += probes;
        if (listener.is_interrupted)() {
            break;
        }
    }
    match all {
        Some(all) => Ok(all),
        None => testbed.measure_among(among, options, &|started| (listener.begins)(started.run)),
    }
}

/// Returns `true` if there are targets, and probing all paths at the same time is a light load.
fn probes_all_at_once(testbed: &dyn Testbed, options: MeasureOptions) -> bool {
    let senders = (0..testbed.nodes().len()).filter(|node| testbed.has_agent(*node));
    testbed.has_targets() && (options.interval >= LIGHT_INTERVAL || senders.count() == 1)
}

fn turns(options: MeasureOptions, nodes: usize) -> Vec<u32> {
    let each_probe = options.each_probe(nodes);
    let max_probes = u32::try_from(MAX_TURN.as_nanos() / each_probe.as_nanos().max(1))
        .unwrap_or(u32::MAX)
        .max(MIN_PROBES);
    let count = options.probes.div_ceil(max_probes);
    // Distribute the probes evenly.
    (0..count)
        .map(|turn| options.probes / count + u32::from(turn < options.probes % count))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(probes: u32, interval: u64, nodes: usize) -> Vec<u32> {
        let interval = Span::from_millis(interval);
        let options = MeasureOptions {
            probes,
            interval,
            ..MeasureOptions::default()
        };
        turns(options, nodes)
    }

    #[test]
    fn measurement_is_split_into_similar_lengths() {
        assert_eq!(split(10, 8, 9), [10]);
        // Probing each path once takes 9 × 8 ms, so 55 probes fit into four seconds.
        assert_eq!(split(130, 8, 9), [44, 43, 43]);
        assert_eq!(split(5, 8_000, 2), [2, 2, 1]);
        assert_eq!(split(2, 60_000, 2), [2]);
    }
}
