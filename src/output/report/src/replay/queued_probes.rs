//! Finds the probes of a replay that had to wait in a queue, and so do not show their path's delay.

use std::collections::{BTreeMap, BTreeSet};

use super::judge::{LabelledProbe, force};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, Rtt, Span};
use longhaul_measure::{ComparisonBasis, NodeClocks, ProbedPath, paths_per_limiter};
use longhaul_network::timeline::{SwitchRecord, Timeline};

type PathEndpoints = (NodeIndex, NodeIndex);

/// Excludes the probes that met an outage or a rate too low for one probe per `interval`, and those
/// that followed before the backlog was gone. Returns the paths of these probes.
///
/// The probes of each path must be in the order in which they were sent.
pub fn exclude_queued(
    timeline: &Timeline,
    clocks: &NodeClocks,
    stamps: &[Vec<SwitchRecord>],
    interval: Span,
    ipv6: bool,
    probes: &mut [LabelledProbe],
) -> BTreeSet<PathEndpoints> {
    let by_round_trips = clocks.basis() == ComparisonBasis::RoundTrip;
    let nodes = timeline.names().len();
    let mut saturated: BTreeMap<PathEndpoints, BTreeSet<u64>> = BTreeMap::new();
    for (step, network) in (0..).zip(timeline.intents()) {
        let loads = paths_per_limiter(&network);
        for (from, to) in (0..nodes * nodes).map(|index| (index / nodes, index % nodes)) {
            if from != to
                && ProbedPath::from_network(&network, from, to).is_saturated(
                    interval,
                    loads[from * nodes + to],
                    ipv6,
                )
            {
                saturated.entry((from, to)).or_default().insert(step);
                if by_round_trips {
                    saturated.entry((to, from)).or_default().insert(step);
                }
            }
        }
    }
    let forces: Vec<_> = stamps
        .iter()
        .enumerate()
        .map(|(node, stamps)| force(clocks, node, stamps))
        .collect();
    let step_count = timeline.steps().len() as u64;
    let mut backlogs: BTreeMap<PathEndpoints, ProbeBacklog> = BTreeMap::new();
    let mut excluded = BTreeSet::new();
    for probe in probes {
        let sample = probe.sample;
        let path = (sample.from, sample.to);
        let (Some(steps), Some(step)) = (saturated.get(&path), probe.step) else {
            continue;
        };
        let mut delay_ns = timeline.path(step, sample.from, sample.to).delay.as_nanos();
        let mut took_ns = sample.one_way.map(Delay::as_nanos);
        if by_round_trips {
            delay_ns += timeline.path(step, sample.to, sample.from).delay.as_nanos();
            took_ns = sample.rtt.map(Rtt::as_nanos);
        }
        let backlog = backlogs.entry(path).or_default();
        // A probe that joins a backlog may still be waiting when the next low rate begins.
        let on_path_ns = took_ns
            .filter(|_| sample.sent_ns < backlog.until_ns)
            .map_or(delay_ns, |took| took.max(delay_ns));
        // The interval is a margin for the transmission time and for nodes that switch earlier.
        let due_ns = sample.sent_ns + on_path_ns + interval.as_nanos();
        let last = forces[sample.from].at(due_ns, |_| Delay::ZERO).number;
        let is_blocked =
            (probe.number..=last).any(|number| steps.contains(&((number - 1) % step_count)));
        let waited_ns = took_ns.map(|took| took.saturating_sub(delay_ns));
        if backlog.holds(sample.sent_ns, waited_ns, is_blocked) {
            probe.straddles = true;
            excluded.insert(path);
        }
    }
    excluded
}

/// The probes that wait on one path.
#[derive(Default)]
struct ProbeBacklog {
    /// Time at which the last of them leaves the queue.
    until_ns: u64,
    /// Time for which it waits.
    waited_ns: u64,
}

impl ProbeBacklog {
    /// Returns `true` if the next probe joins the backlog. A lost probe has no waiting time.
    fn holds(&mut self, sent_ns: u64, waited_ns: Option<u64>, is_blocked: bool) -> bool {
        // A backlog shrinks from probe to probe, unlike the error of a wrong delay.
        let is_draining =
            sent_ns < self.until_ns && waited_ns.is_none_or(|waited| waited < self.waited_ns);
        if !is_blocked && !is_draining {
            self.until_ns = 0;
            return false;
        }
        if let Some(waited_ns) = waited_ns {
            *self = Self {
                until_ns: sent_ns + waited_ns,
                waited_ns,
            };
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns which probes are excluded, if they are 20 ns apart and the first meets an outage.
    fn excluded(waits: [u64; 4]) -> Vec<bool> {
        let mut backlog = ProbeBacklog::default();
        (0..)
            .zip(waits)
            .map(|(index, wait)| backlog.holds(20 * index, Some(wait), index == 0))
            .collect()
    }

    #[test]
    fn draining_backlog_is_excluded() {
        assert_eq!(excluded([45, 30, 15, 0]), [true, true, true, false]);
    }

    #[test]
    fn wrong_delay_after_an_outage_is_judged() {
        assert_eq!(excluded([90, 50, 50, 50]), [true, true, false, false]);
    }
}
