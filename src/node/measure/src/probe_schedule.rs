//! The probe schedule: a round-robin tournament with precomputed send times. Performs no I/O.
//!
//! In each round a node exchanges probes with at most one peer (circle method; with an odd number
//! of nodes, one is idle). The two nodes of a pair send half an interval apart, and the pairs of a
//! round are staggered over that half interval, so that nodes on one machine do not wake
//! simultaneously.

use serde::{Deserialize, Serialize};

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;

/// Interval between warm-up probes, unless the configured probe interval is shorter.
const WARM_UP_INTERVAL: Span = Span::from_millis(3);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProbePattern {
    /// Each node probes one peer at a time, so that each path is measured undisturbed.
    #[default]
    Rounds,
    /// Probe every pair once per interval, so that changes are seen on every path.
    Steady,
}

/// Parameters of a schedule in which each ordered pair of nodes is probed `probes` times.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProbePlan {
    pub nodes: usize,
    /// Number of measured probes per path, excluding warm-up.
    pub probes: u32,
    /// Number of warm-up probes per path, sent first to resolve neighbours and routes.
    pub warm_up: u32,
    /// Time between two probes of a path.
    pub interval: Span,
    /// Order in which the measured probes are sent. Warm-up probes always use
    /// [`ProbePattern::Rounds`].
    pub pattern: ProbePattern,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ProbeSequenceNumber {
    WarmUp(u32),
    /// A measured (not warm-up) probe, with its zero-based sequence number.
    Probe(u32),
    /// A notice that the sender has sent all probes to this peer, and that they have had time to
    /// arrive.
    Finished,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ScheduledProbe {
    /// Send time, relative to the common start.
    pub at: Span,
    pub peer: NodeIndex,
    pub seq: ProbeSequenceNumber,
}

impl ProbePlan {
    /// Iterates over the sends of `node` in order, warm-up first. Empty if `node` is out of range.
    pub fn slots_of(&self, node: NodeIndex) -> impl Iterator<Item = ScheduledProbe> + use<> {
        let [warm_up, counted] = self.parts();
        warm_up
            .slots_from(node, 0, ProbeSequenceNumber::WarmUp)
            .chain(counted.slots_from(node, warm_up.duration_ns(), ProbeSequenceNumber::Probe))
    }

    /// Returns the time from the common start to the end of the last round; replies may arrive
    /// later.
    pub fn duration(&self) -> Span {
        let [warm_up, counted] = self.parts().map(RoundRobinSchedule::duration_ns);
        Span::from_nanos(warm_up.saturating_add(counted))
    }

    /// Returns the round-robin schedules of the warm-up phase and the measurement phase.
    fn parts(&self) -> [RoundRobinSchedule; 2] {
        let counted = RoundRobinSchedule {
            nodes: self.nodes,
            repeats: self.probes,
            interval_ns: self.interval.as_nanos(),
            pattern: self.pattern,
        };
        let warm_up = RoundRobinSchedule {
            repeats: self.warm_up,
            interval_ns: self.interval.min(WARM_UP_INTERVAL).as_nanos(),
            pattern: ProbePattern::Rounds,
            ..counted
        };
        [warm_up, counted]
    }
}

/// A round-robin schedule in which each pair of nodes exchanges `repeats` probes.
#[derive(Clone, Copy)]
struct RoundRobinSchedule {
    nodes: usize,
    repeats: u32,
    interval_ns: u64,
    pattern: ProbePattern,
}

impl RoundRobinSchedule {
    /// Returns the number of rounds, which is always odd. In the circle method, this many positions
    /// rotate and one more is fixed.
    fn rounds(self) -> usize {
        if self.nodes < 2 {
            0
        } else {
            self.nodes - 1 + self.nodes % 2
        }
    }

    fn round_ns(self) -> u64 {
        self.interval_ns.saturating_mul(u64::from(self.repeats))
    }

    fn duration_ns(self) -> u64 {
        match self.pattern {
            ProbePattern::Rounds => self.round_ns().saturating_mul(self.rounds() as u64),
            ProbePattern::Steady if self.rounds() == 0 => 0,
            ProbePattern::Steady => self.round_ns(),
        }
    }

    /// Returns the peer of `node` in `round` and the index of their pair, or `None` if the node is
    /// idle.
    fn opponent(self, round: usize, node: NodeIndex) -> Option<(NodeIndex, usize)> {
        let circle = self.rounds();
        if node == circle {
            return Some((round, 0));
        }
        let steps = (node + circle - round) % circle;
        if steps == 0 {
            return (circle < self.nodes).then_some((circle, 0));
        }
        Some(((round + circle - steps) % circle, steps.min(circle - steps)))
    }

    /// Iterates over the sends of `node` if the tournament begins at `start_ns`.
    fn slots_from(
        self,
        node: NodeIndex,
        start_ns: u64,
        seq: fn(u32) -> ProbeSequenceNumber,
    ) -> impl Iterator<Item = ScheduledProbe> + use<> {
        self.slots(node)
            .map(move |(at, peer, repetition)| ScheduledProbe {
                at: Span::from_nanos(at.saturating_add(start_ns)),
                peer,
                seq: seq(repetition),
            })
    }

    /// Iterates over the sends of `node` as (time offset in nanoseconds, peer, repetition).
    fn slots(self, node: NodeIndex) -> impl Iterator<Item = (u64, NodeIndex, u32)> + use<> {
        let rounds = if node < self.nodes {
            self.rounds() as u64
        } else {
            0
        };
        let repeats = u64::from(self.repeats);
        (0..rounds.saturating_mul(repeats)).filter_map(move |index| {
            let (round, repetition) = match self.pattern {
                ProbePattern::Rounds => (index / repeats, index % repeats),
                ProbePattern::Steady => (index % rounds, index / rounds),
            };
            let (peer, number) = self.opponent(usize::try_from(round).ok()?, node)?;
            let (turn, start) = match self.pattern {
                ProbePattern::Rounds => (self.interval_ns, self.round_ns().saturating_mul(round)),
                ProbePattern::Steady => (
                    self.interval_ns / rounds,
                    (self.interval_ns / rounds).saturating_mul(round),
                ),
            };
            let first = start.saturating_add(self.phase_ns(turn, number, node > peer));
            let at = first.saturating_add(self.interval_ns.saturating_mul(repetition));
            Some((at, peer, u32::try_from(repetition).ok()?))
        })
    }

    /// Returns a sender's time offset within a probe interval of `turn_ns`. Each sender in a round
    /// gets a different offset, provided that the interval is long enough.
    fn phase_ns(self, turn_ns: u64, number: usize, second: bool) -> u64 {
        let half = turn_ns / 2;
        let matches = self.rounds().div_ceil(2) as u64;
        let spread = u128::from(half) * number as u128 / u128::from(matches);
        u64::try_from(spread).unwrap_or(half) + if second { half } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;
    use std::collections::{BTreeMap, BTreeSet};

    fn plan(nodes: usize, probes: u32, warm_up: u32, interval_us: u64) -> ProbePlan {
        ProbePlan {
            nodes,
            probes,
            warm_up,
            interval: Span::from_micros(interval_us),
            pattern: ProbePattern::Rounds,
        }
    }

    /// Returns all sends of all nodes as `(at, from, to, seq)`.
    fn sends(plan: &ProbePlan) -> Vec<(u64, usize, usize, ProbeSequenceNumber)> {
        (0..plan.nodes)
            .flat_map(|from| {
                plan.slots_of(from)
                    .map(move |probe| (probe.at.as_nanos(), from, probe.peer, probe.seq))
            })
            .collect()
    }

    #[test]
    fn every_pair_gets_planned_probes() {
        for nodes in 2..=12 {
            for (probes, warm_up) in [(1, 0), (3, 1), (2, 2)] {
                let mut seen = BTreeMap::new();
                for (_, from, to, seq) in sends(&plan(nodes, probes, warm_up, 10_000)) {
                    *seen.entry((from, to, seq)).or_insert(0) += 1;
                }
                let mut expected = BTreeMap::new();
                for from in 0..nodes {
                    for to in (0..nodes).filter(|to| *to != from) {
                        expected.extend(
                            (0..warm_up).map(|k| ((from, to, ProbeSequenceNumber::WarmUp(k)), 1)),
                        );
                        expected.extend(
                            (0..probes).map(|k| ((from, to, ProbeSequenceNumber::Probe(k)), 1)),
                        );
                    }
                }
                assert_eq!(
                    seen, expected,
                    "{nodes} nodes, {probes} probes, {warm_up} warm-up"
                );
            }
        }
    }

    #[test]
    fn one_peer_per_round() {
        for nodes in 2..=12 {
            let plan = plan(nodes, 4, 0, 1_000);
            let mut peers: BTreeMap<(u64, usize), BTreeSet<usize>> = BTreeMap::new();
            for (at, from, to, _) in sends(&plan) {
                let round = at / 4_000_000;
                peers.entry((round, from)).or_default().insert(to);
                peers.entry((round, to)).or_default().insert(from);
            }
            assert!(
                peers.values().all(|peers| peers.len() == 1),
                "{nodes} nodes: a node has two peers in a round"
            );
            let rounds = peers.keys().map(|(round, _)| *round).max().unwrap() + 1;
            let expected = if nodes % 2 == 0 { nodes - 1 } else { nodes };
            assert_eq!(rounds, expected as u64);
        }
    }

    #[test]
    fn senders_are_staggered() {
        let plan = plan(30, 1, 0, 10_000);
        let mut instants: Vec<u64> = sends(&plan).iter().map(|send| send.0).collect();
        instants.sort_unstable();
        assert!(instants.windows(2).all(|pair| pair[1] - pair[0] > 300_000));
    }

    #[test]
    fn computes_duration_for_thirty_nodes() {
        let found = plan(30, 10, 1, 10_000).duration();
        assert_eq!(found, Span::from_millis(29 * 3 + 29 * 100));
    }

    #[test]
    fn warm_up_comes_first() {
        let sends = sends(&plan(7, 2, 2, 10_000));
        let times = |warm_up: bool| {
            sends
                .iter()
                .filter(move |send| matches!(send.3, ProbeSequenceNumber::WarmUp(_)) == warm_up)
                .map(|send| send.0)
        };
        assert!(times(true).max().unwrap() < times(false).min().unwrap());
    }

    fn send_times(plan: &ProbePlan, node: NodeIndex) -> Vec<Span> {
        plan.slots_of(node)
            .map(|probe| probe.at)
            .collect::<Vec<_>>()
    }

    #[test]
    fn two_nodes_alternate_at_half_intervals() {
        let plan = plan(2, 2, 0, 10_000);
        assert_eq!(send_times(&plan, 0), [Span::ZERO, Span::from_millis(10)]);
        assert_eq!(
            send_times(&plan, 1),
            [Span::from_millis(5), Span::from_millis(15)]
        );
    }

    #[test]
    fn unknown_and_lone_nodes_send_nothing() {
        assert_eq!(plan(4, 5, 1, 1_000).slots_of(4).count(), 0);
        assert_eq!(plan(1, 5, 1, 1_000).slots_of(0).count(), 0);
        assert_eq!(plan(0, 5, 1, 1_000).duration(), Span::ZERO);
    }

    proptest! {
        #[test]
        fn sends_are_ordered_and_bounded(
            nodes in 2usize..80, probes in 1u32..6, warm_up in 0u32..3, interval_us in 1u64..50_000
        ) {
            let plan = plan(nodes, probes, warm_up, interval_us);
            for node in 0..nodes {
                let at: Vec<Span> = plan.slots_of(node).map(|slot| slot.at).collect();
                prop_assert_eq!(at.len(), (nodes - 1) * (probes + warm_up) as usize);
                prop_assert!(at.windows(2).all(|pair| pair[0] < pair[1]));
                prop_assert!(at.last() < Some(&plan.duration()));
            }
        }

        #[test]
        fn steady_pattern_probes_once_per_interval(
            nodes in 2usize..12, probes in 1u32..6, interval_us in 100u64..50_000
        ) {
            let plan = ProbePlan { pattern: ProbePattern::Steady, ..plan(nodes, probes, 0, interval_us) };
            prop_assert_eq!(plan.duration().as_nanos(), interval_us * 1_000 * u64::from(probes));
            for node in 0..nodes {
                let slots: Vec<_> = plan.slots_of(node).collect();
                prop_assert!(slots.windows(2).all(|pair| pair[0].at < pair[1].at));
                for peer in (0..nodes).filter(|peer| *peer != node) {
                    let own: Vec<_> = slots.iter().filter(|slot| slot.peer == peer).collect();
                    prop_assert_eq!(own.len(), probes as usize);
                    for (k, slot) in (0u32..).zip(own) {
                        prop_assert_eq!(slot.seq, ProbeSequenceNumber::Probe(k));
                        prop_assert_eq!(slot.at.as_nanos() / (interval_us * 1_000), u64::from(k));
                    }
                }
            }
        }

        #[test]
        fn huge_plans_do_not_overflow(nodes in 2usize..5, probes in 1u32..4, interval_ns in u64::MAX / 2..u64::MAX) {
            for pattern in [ProbePattern::Rounds, ProbePattern::Steady] {
                let plan = ProbePlan { nodes, probes, warm_up: 1, interval: Span::from_nanos(interval_ns), pattern };
                prop_assert_eq!(plan.slots_of(0).count(), (nodes - 1) * (probes as usize + 1));
                let _ = plan.duration();
            }
        }
    }
}
