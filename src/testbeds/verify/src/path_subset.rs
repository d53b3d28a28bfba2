//! Restricts a measurement to the paths that an earlier one has left in doubt.

use std::collections::BTreeSet;

use longhaul_agent::protocol::Request;
use longhaul_core::random::RandomStreams;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_measure::{DelayComparison, NodeClocks, VerdictReason};
use longhaul_testbed::reachability::NodePairs;
use longhaul_testbed::{
    NodeResponses, NodeRole, NodeState, ProbePlanner, Reachability, Testbed, TestbedError,
};

/// Number of probes per path whose median a few disturbed ones do not move.
pub(super) const ENOUGH_PROBES: u32 = 5;

/// Returns the paths that another measurement might judge differently.
pub(super) fn doubtful(comparison: &DelayComparison) -> NodePairs {
    let paths = comparison.paths.iter();
    let paths = paths.filter(|path| {
        path.cause
            .is_some_and(|cause| cause != VerdictReason::NotHeld)
    });
    paths.map(|path| (path.from, path.to)).collect()
}

/// Shuffles the nodes. Paths that were disturbed at the same instant would otherwise share a round
/// of the schedule again, and overload it.
fn scatter(nodes: &mut [NodeIndex]) {
    nodes.sort_by_cached_key(|node| RandomStreams::new(0).below("node", *node as u64).seed());
}

/// A testbed whose nodes probe only along some paths and their reverse.
pub(super) struct PathSubset<'a> {
    pub(super) whole: &'a mut dyn Testbed,
    pub(super) paths: &'a BTreeSet<(NodeIndex, NodeIndex)>,
}

impl Testbed for PathSubset<'_> {
    fn nodes(&self) -> &[Node] {
        self.whole.nodes()
    }

    fn ask(&mut self, requests: Vec<(NodeIndex, Request)>) -> Result<NodeResponses, TestbedError> {
        self.whole.ask(requests)
    }

    fn clocks(&mut self) -> Result<NodeClocks, TestbedError> {
        self.whole.clocks()
    }

    fn now_ns(&self) -> u64 {
        self.whole.now_ns()
    }

    fn way(&self, from: NodeIndex, to: NodeIndex, ipv6: bool) -> Reachability {
        if from == to || self.paths.contains(&(from, to)) || self.paths.contains(&(to, from)) {
            self.whole.way(from, to, ipv6)
        } else {
            Reachability::None
        }
    }

    fn role(&self, node: NodeIndex) -> NodeRole {
        self.whole.role(node)
    }

    fn state(&self, node: NodeIndex) -> NodeState {
        self.whole.state(node)
    }

    fn probe_planner(&mut self) -> Option<&mut dyn ProbePlanner> {
        Some(self)
    }
}

impl ProbePlanner for PathSubset<'_> {
    fn order_for_probing(&self, nodes: &mut [NodeIndex]) {
        scatter(nodes);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use longhaul_core::units::Span;
    use longhaul_measure::{ProbePattern, ProbePlan};

    #[test]
    fn paths_of_one_round_are_spread_over_many() {
        let plan = ProbePlan {
            nodes: 200,
            probes: 1,
            warm_up: 0,
            interval: Span::from_millis(1),
            pattern: ProbePattern::Rounds,
        };
        let mut order: Vec<NodeIndex> = (0..plan.nodes).collect();
        scatter(&mut order);
        let mut rounds: BTreeMap<usize, usize> = BTreeMap::new();
        for (place, node) in order.iter().enumerate() {
            let peer = plan.slots_of(*node).next().map(|slot| slot.peer);
            let mut slots = plan.slots_of(place);
            let round = slots.position(|slot| Some(order[slot.peer]) == peer);
            *rounds.entry(round.unwrap_or_default()).or_default() += 1;
        }
        assert!(rounds.values().all(|paths| *paths <= 10), "{rounds:?}");
    }
}
