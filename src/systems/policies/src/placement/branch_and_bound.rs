//! Branch and bound: finds a provably optimal placement. Meant for small problems and as a
//! baseline.
//!
//! Services are placed in order of their traffic with those already placed. The lower bound of a
//! partial placement is its own traffic cost plus, for each unplaced service, the cost of its
//! traffic with the placed ones on its best node.

use longhaul_core::topology::NodeIndex;

use super::problem::ServiceIndex;
use super::{
    Cost, Evaluator, Loads, Overload, Placed, Placement, Problem, Rank, TimeUp, Valuation,
};

/// Maximum number of services, because the recursion is one level deep per service.
const MAX_SERVICES: usize = 500;

/// Divisor of the step budget that gives the first progress check. The search is abandoned unless
/// the explored fraction of the tree grows by the factor `MIN_PROGRESS` between 1/64 and 1/16 of
/// the budget. In searches that finish, the fraction grows by half in that time, while it stalls
/// for larger problems.
const FIRST_CHECKPOINT: u64 = 64;
const SECOND_CHECKPOINT: u64 = 16;
const MIN_PROGRESS: f64 = 1.001;

/// Searches for a placement better than `placement`. The result is proven optimal if the search
/// finishes within `steps`.
pub(super) fn prove(
    problem: &Problem,
    placement: Placement,
    steps: u64,
    time_up: TimeUp<'_>,
) -> Placed {
    explore(problem, placement, steps, None, time_up)
}

/// Like [`prove`], but gives up early if the search is unlikely to finish.
pub(super) fn prove_within_reach(
    problem: &Problem,
    placement: Placement,
    steps: u64,
    time_up: TimeUp<'_>,
) -> Placed {
    let checkpoints = [
        steps - steps / FIRST_CHECKPOINT,
        steps - steps / SECOND_CHECKPOINT,
    ];
    explore(problem, placement, steps, Some(checkpoints), time_up)
}

/// Explores the search tree. Stops early if it makes too little progress between the two
/// `checkpoints`, which are given as numbers of remaining steps.
fn explore(
    problem: &Problem,
    placement: Placement,
    steps: u64,
    checkpoints: Option<[u64; 2]>,
    time_up: TimeUp<'_>,
) -> Placed {
    if placement.len() > MAX_SERVICES {
        return Placed::new(placement, 0);
    }
    let best_rank = Evaluator::new(problem, placement.clone()).rank();
    let order = order(problem);
    let mut depths = vec![0; order.len()];
    for (depth, service) in order.iter().enumerate() {
        depths[*service] = depth;
    }
    let mut tree = SearchState {
        problem,
        choices: (0..order.len())
            .map(|service| problem.allowed_nodes(service).count())
            .collect(),
        order,
        depths,
        bounds: Vec::new(),
        replaced: Vec::new(),
        branches: Vec::new(),
        nodes: placement.nodes().to_vec(),
        rows: vec![vec![0.0; problem.hosts().len()]; problem.services().len()],
        loads: Loads::new(problem),
        best_rank,
        best: placement,
        needs_capacity: best_rank.is_allowed()
            && problem.objective().overload == Overload::Forbidden,
        steps_left: steps,
        checkpoints,
        explored: 0.0,
        explored_at_checkpoint: 0.0,
        time_up,
    };
    tree.bounds = (0..tree.order.len())
        .map(|service| tree.cheapest(service))
        .collect();
    let proven = tree.descend(0, 1.0, 0.0, 0);
    Placed {
        proven,
        ..Placed::new(tree.best, steps - tree.steps_left)
    }
}

/// Orders services greedily by their traffic with the preceding ones, breaking ties by total
/// traffic.
fn order(problem: &Problem) -> Vec<ServiceIndex> {
    let services = problem.services().len();
    let total: Vec<f64> = (0..services)
        .map(|service| {
            problem
                .links(service)
                .iter()
                .map(|link| link.there + link.back)
                .sum()
        })
        .collect();
    let mut pull = vec![0.0; services];
    let mut remaining: Vec<ServiceIndex> = (0..services).collect();
    let mut order = Vec::with_capacity(services);
    while let Some(index) = (0..remaining.len()).max_by(|a, b| {
        let a = remaining[*a];
        let b = remaining[*b];
        f64::total_cmp(&pull[a], &pull[b]).then(f64::total_cmp(&total[a], &total[b]))
    }) {
        let service = remaining.swap_remove(index);
        for link in problem.links(service) {
            pull[link.peer] += link.there + link.back;
        }
        order.push(service);
    }
    order
}

/// The lowest cost of a service and the node that achieves it. The cost is infinite if no node is
/// available.
type CheapestNode = (f64, Option<NodeIndex>);

/// State of the depth-first search.
///
/// At depth `d`, the services `order[..d]` are placed, and `loads`, `rows` and `bounds` account for
/// exactly those. `descend` restores the three before it returns. `best` begins as the caller's
/// placement and only improves, so the search has a result whenever it stops.
struct SearchState<'a> {
    problem: &'a Problem,
    order: Vec<ServiceIndex>,
    /// Index of each service in `order`.
    depths: Vec<usize>,
    /// Number of nodes that each service may run on.
    choices: Vec<usize>,
    /// Lower bounds for the cost of unplaced services, each with its node.
    bounds: Vec<CheapestNode>,
    /// Previous lower bounds, restored when backtracking.
    replaced: Vec<(ServiceIndex, CheapestNode)>,
    /// Stack of the branches at all depths up to the current one, each as (added traffic cost,
    /// node).
    branches: Vec<(f64, NodeIndex)>,
    /// Nodes of placed services; arbitrary for the others.
    nodes: Vec<NodeIndex>,
    /// For each unplaced service and each node, the cost of its traffic with the placed services.
    rows: Vec<Vec<f64>>,
    loads: Loads<'a>,
    best: Placement,
    best_rank: Rank,
    /// True if `bounds` considers only nodes with room for the service.
    needs_capacity: bool,
    steps_left: u64,
    checkpoints: Option<[u64; 2]>,
    /// Fraction of the tree that is explored or pruned, weighting sibling branches equally.
    explored: f64,
    /// Fraction of the tree that was explored at the first progress check.
    explored_at_checkpoint: f64,
    time_up: TimeUp<'a>,
}

impl SearchState<'_> {
    /// Explores the subtree below the current partial placement, which is the given `fraction` of
    /// the whole tree. Returns `true` if it finished.
    fn descend(&mut self, depth: usize, fraction: f64, traffic: f64, moves: usize) -> bool {
        let Some(service) = self.order.get(depth).copied() else {
            let rank = self.rank(traffic, moves);
            if rank.beats(self.best_rank) {
                self.best_rank = rank;
                self.best = Placement::new(self.nodes.clone());
            }
            self.explored += fraction;
            return true;
        };
        let rest: f64 = self.order[depth + 1..]
            .iter()
            .map(|other| self.bounds[*other].0)
            .sum();
        let first = self.branches.len();
        self.branch(service, traffic, rest);
        let all = self.choices[service];
        let open = first..self.branches.len();
        let pruned = all - open.len();
        let fraction = fraction / all as f64;
        for branch in open {
            let (added, node) = self.branches[branch];
            let demand = self.problem.demand(service);
            self.loads.add(node, demand);
            let moves = moves + usize::from(self.problem.is_moved(service, node));
            let mut complete = true;
            let bound = self.rank(traffic + added + rest, moves);
            if bound.beats(self.best_rank) {
                complete = self.step();
                if complete {
                    self.nodes[service] = node;
                    self.update_rows(service, node, 1.0);
                    let kept = self.replaced.len();
                    self.update_bounds(service, node);
                    complete = self.descend(depth + 1, fraction, traffic + added, moves);
                    self.update_rows(service, node, -1.0);
                    for (other, bound) in self.replaced.drain(kept..).rev() {
                        self.bounds[other] = bound;
                    }
                }
            } else {
                self.explored += fraction;
            }
            self.loads.remove(node, demand);
            if !complete {
                return false;
            }
        }
        self.branches.truncate(first);
        if pruned > 0 {
            self.explored += fraction * pruned as f64;
        }
        true
    }

    /// Pushes a branch for each candidate node of a service, cheapest first.
    ///
    /// Most nodes are pruned by traffic cost alone, before sorting and updating loads. This
    /// requires the best placement so far to be feasible, since an infeasible one can lose to a
    /// costlier placement.
    fn branch(&mut self, service: ServiceIndex, traffic: f64, rest: f64) {
        let first = self.branches.len();
        let limit = if self.best_rank.is_allowed() {
            self.best_rank.cost.as_kb_ms()
        } else {
            f64::INFINITY
        };
        for (node, added) in self.rows[service].iter().enumerate() {
            if traffic + added + rest <= limit && self.problem.allows(service, node) {
                self.branches.push((*added, node));
            }
        }
        self.branches[first..].sort_by(|a, b| a.0.total_cmp(&b.0));
    }

    fn step(&mut self) -> bool {
        let mut stalled = false;
        if let Some([first, second]) = self.checkpoints {
            if self.steps_left == first {
                self.explored_at_checkpoint = self.explored;
            }
            stalled = self.steps_left == second
                && self.explored < self.explored_at_checkpoint * MIN_PROGRESS;
        }
        let last = self.steps_left == 0
            || stalled
            || (self.steps_left.is_multiple_of(64) && (self.time_up)());
        self.steps_left = self.steps_left.saturating_sub(1);
        !last
    }

    fn rank(&self, traffic: f64, moves: usize) -> Rank {
        let valuation = Valuation {
            traffic: Cost::from_kb_ms(traffic),
            excess: self.loads.excess(),
            moves,
        };
        self.problem.objective().rank(&valuation)
    }

    /// Returns a lower bound for the cost of an unplaced service. If overload is forbidden and the
    /// initial placement is feasible, only nodes with enough capacity count, since loads only grow.
    fn cheapest(&self, service: ServiceIndex) -> CheapestNode {
        let mut cheapest = (f64::INFINITY, None);
        for (node, cost) in self.rows[service].iter().enumerate() {
            if *cost < cheapest.0 && self.is_open(service, node) {
                cheapest = (*cost, Some(node));
            }
        }
        cheapest
    }

    fn is_open(&self, service: ServiceIndex, node: NodeIndex) -> bool {
        self.problem.allows(service, node)
            && (!self.needs_capacity || self.loads.has_room(node, self.problem.demand(service)))
    }

    /// Updates the lower bounds after placing `service` on `node`: those of its peers, and of
    /// services that no longer fit there.
    fn update_bounds(&mut self, service: ServiceIndex, node: NodeIndex) {
        let depth = self.depths[service];
        for link in self.problem.links(service) {
            if self.depths[link.peer] > depth {
                self.update_bound(link.peer);
            }
        }
        for later in depth + 1..self.order.len() {
            let other = self.order[later];
            if self.bounds[other].1 == Some(node) && !self.is_open(other, node) {
                self.update_bound(other);
            }
        }
    }

    fn update_bound(&mut self, service: ServiceIndex) {
        self.replaced.push((service, self.bounds[service]));
        self.bounds[service] = self.cheapest(service);
    }

    /// Adds the cost of traffic with `service` on `node` to its peers' per-node costs (`rows`), or
    /// subtracts it if `sign` is -1.
    fn update_rows(&mut self, service: ServiceIndex, node: NodeIndex, sign: f64) {
        let to = self.problem.delays_to(node);
        let from = self.problem.delays_from(node);
        for link in self.problem.links(service) {
            // From the peer's point of view, the directions are swapped.
            let there = sign * link.back;
            let back = sign * link.there;
            for (cost, (to, from)) in self.rows[link.peer].iter_mut().zip(to.iter().zip(from)) {
                *cost += there * to + back * from;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::placement::generate::{Shape, generate};
    use crate::placement::{NO_DEADLINE, start};

    /// The step count decides where a search stops, so changing it would change published results.
    #[test]
    fn proof_step_count_is_stable() {
        let shape = Shape {
            services: 12,
            nodes: 8,
            application: 12,
            edges: 2.0,
            fill: 0.7,
        };
        let draft = generate(shape, &mut ChaCha8Rng::seed_from_u64(1));
        let problem = Problem::new(draft).expect("a problem");
        let proof = prove(&problem, start(&problem), 1_000_000, NO_DEADLINE);
        assert_eq!((proof.proven, proof.tried), (true, 23_770));
    }
}
