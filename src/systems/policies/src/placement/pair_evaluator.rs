//! [`PairEvaluator`]: evaluates moving two communicating services at once, in O(1) per pair of
//! nodes.

use longhaul_core::topology::NodeIndex;

use super::problem::{Problem, ServiceIndex};
use super::{Cost, Evaluator, Rank, Valuation};

/// Precomputed costs of placing two services on any pair of nodes, with all other services fixed.
#[derive(Debug)]
pub(super) struct PairEvaluator<'a> {
    problem: &'a Problem,
    first: PerNodeCosts,
    second: PerNodeCosts,
    /// Weighted kilobytes from the first service to the second, and back.
    traffic: (f64, f64),
    /// For each node, the overload that is added if both services run on it, in resource units.
    excess: Vec<f64>,
    /// Traffic cost, overload and move count of the placement without the two services.
    rest: Valuation,
    /// Lowest traffic cost of the second service over all nodes.
    min_second_traffic: f64,
}

/// Traffic cost and added overload of one of the two services, for each node.
#[derive(Debug)]
struct PerNodeCosts {
    service: ServiceIndex,
    traffic: Vec<f64>,
    excess: Vec<f64>,
}

impl PerNodeCosts {
    fn new(evaluator: &Evaluator<'_>, service: ServiceIndex, except: ServiceIndex) -> Self {
        let mut traffic = Vec::new();
        evaluator.traffic_row(service, Some(except), &mut traffic);
        Self {
            service,
            traffic,
            excess: Vec::new(),
        }
    }

    fn moves(&self, problem: &Problem, node: NodeIndex) -> usize {
        usize::from(problem.is_moved(self.service, node))
    }
}

impl<'a> PairEvaluator<'a> {
    /// Precomputes the tables for two distinct services.
    pub(super) fn new(
        evaluator: &Evaluator<'a>,
        first: ServiceIndex,
        second: ServiceIndex,
    ) -> Self {
        let problem = evaluator.problem();
        let link = problem.links(first).iter().find(|link| link.peer == second);
        let traffic = link.map_or((0.0, 0.0), |link| (link.there, link.back));
        let mut left = PerNodeCosts::new(evaluator, first, second);
        let mut right = PerNodeCosts::new(evaluator, second, first);
        let mut loads = evaluator.loads().clone();
        let here = evaluator.node(first);
        let there = evaluator.node(second);
        let first_demand = problem.demand(first);
        let second_demand = problem.demand(second);
        loads.remove(here, first_demand);
        loads.remove(there, second_demand);
        let both: Vec<u64> = first_demand
            .iter()
            .zip(second_demand)
            .map(|(a, b)| a.saturating_add(*b))
            .collect();
        let nodes = problem.hosts().len();
        let added = |demand: &[u64]| -> Vec<f64> {
            (0..nodes)
                .map(|node| loads.excess_added(node, demand))
                .collect()
        };
        left.excess = added(first_demand);
        right.excess = added(second_demand);
        let now = evaluator.valuation();
        let rest = Valuation {
            traffic: Cost::ZERO,
            excess: loads.excess(),
            moves: now.moves - left.moves(problem, here) - right.moves(problem, there),
        };
        let min_second_traffic = right.traffic.iter().copied().fold(f64::INFINITY, f64::min);
        let mut joint = Self {
            problem,
            first: left,
            second: right,
            traffic,
            excess: added(&both),
            rest,
            min_second_traffic,
        };
        joint.rest.traffic = now.traffic - Cost::from_kb_ms(joint.traffic_at(here, there));
        joint
    }

    fn traffic_at(&self, first: NodeIndex, second: NodeIndex) -> f64 {
        let there = self.problem.delay_ms(first, second);
        let back = self.problem.delay_ms(second, first);
        self.first.traffic[first]
            + self.second.traffic[second]
            + self.traffic.0 * there
            + self.traffic.1 * back
    }

    /// Returns the rank with the two services on these nodes.
    pub(super) fn rank(&self, first: NodeIndex, second: NodeIndex) -> Rank {
        let added = if first == second {
            self.excess[first]
        } else {
            self.first.excess[first] + self.second.excess[second]
        };
        self.problem.objective().rank(&Valuation {
            traffic: self.rest.traffic + Cost::from_kb_ms(self.traffic_at(first, second)),
            excess: self.rest.excess + added,
            moves: self.rest.moves
                + self.first.moves(self.problem, first)
                + self.second.moves(self.problem, second),
        })
    }

    /// Returns `true` if a lower bound shows that no placement with the first service on node
    /// `first` beats the rank `now`. A result of `false` proves nothing.
    pub(super) fn is_hopeless(&self, first: NodeIndex, now: Rank) -> bool {
        let bound = Valuation {
            traffic: self.rest.traffic
                + Cost::from_kb_ms(self.first.traffic[first] + self.min_second_traffic),
            excess: self.rest.excess,
            moves: self.rest.moves + self.first.moves(self.problem, first),
        };
        !self.problem.allows(self.first.service, first)
            || !self.problem.objective().rank(&bound).beats(now)
    }

    /// Returns `true` if the second service is allowed on `node`, regardless of capacity.
    pub(super) fn allows_second(&self, node: NodeIndex) -> bool {
        self.problem.allows(self.second.service, node)
    }
}
