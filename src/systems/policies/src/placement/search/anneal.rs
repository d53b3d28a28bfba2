//! Simulated annealing: random moves, where worse ones are accepted with falling probability. Most
//! candidate moves put a service on or near the node of a peer. If that node is full, the service
//! swaps with one there.

use rand::Rng;
use rand_chacha::ChaCha8Rng;

use super::delay_table::{DelayTable, FastRng};
use super::problem_properties::may_regroup;
use crate::placement::problem::{Problem, ServiceIndex};
use crate::placement::{Evaluator, Overload, Placement, Rank, TimeUp};
use longhaul_core::topology::NodeIndex;

/// Number of candidate moves tried between two temperature updates and deadline checks.
const BATCH: u64 = 512;

/// A geometric cooling schedule. Temperatures are in kilobytes times milliseconds.
#[derive(Debug, Clone, Copy)]
pub(super) struct CoolingSchedule {
    pub(super) trials: u64,
    pub(super) from: f64,
    pub(super) to: f64,
}

/// The state of an annealing run, including the best placement so far.
///
/// `members`, `positions` and `remaining` mirror the placement in `evaluator`, and `transfer`
/// changes all four together: `members[node][positions[service]]` is `service`. `best` is updated
/// only between batches, so it can miss a better placement within one.
#[derive(Debug)]
pub(super) struct Annealer<'a> {
    problem: &'a Problem,
    delay_table: &'a DelayTable,
    evaluator: Evaluator<'a>,
    members: Vec<Vec<ServiceIndex>>,
    /// For each service, its index in the list of services on its node.
    positions: Vec<usize>,
    /// Free capacity of each node by resource, negative if overloaded. `demand` holds the demand of
    /// each service.
    remaining: Vec<i64>,
    demand: Vec<i64>,
    resource_count: usize,
    /// True if there is no per-move cost and no limit on the number of moves.
    moves_freely: bool,
    /// The services that have any traffic, including with services outside the problem. Moving the
    /// others gains nothing.
    active: Vec<ServiceIndex>,
    best: (Rank, Placement),
}

/// A candidate move or swap.
#[derive(Debug, Clone, Copy)]
struct CandidateMove {
    /// Change of the objective: traffic, move price and overload.
    cost: f64,
    delta: f64,
    service: ServiceIndex,
    to: NodeIndex,
    partner: Option<ServiceIndex>,
}

/// Converts an amount of a resource to `i64`, saturating.
pub(super) fn to_signed(amount: u64) -> i64 {
    i64::try_from(amount).unwrap_or(i64::MAX)
}

impl<'a> Annealer<'a> {
    pub(super) fn new(problem: &'a Problem, delay_table: &'a DelayTable, start: Placement) -> Self {
        let evaluator = Evaluator::new(problem, start);
        let each = 2 * problem.services().len() / problem.hosts().len().max(1) + 2;
        let mut members: Vec<Vec<ServiceIndex>> = (0..problem.hosts().len())
            .map(|_| Vec::with_capacity(each))
            .collect();
        let mut positions = Vec::with_capacity(problem.services().len());
        for (service, node) in evaluator.placement().iter() {
            positions.push(members[node].len());
            members[node].push(service);
        }
        let active = (0..positions.len())
            .filter(|&service| {
                !problem.links(service).is_empty() || problem.pulls(service).is_some()
            })
            .collect();
        let best = (evaluator.rank(), evaluator.placement().clone());
        let remaining = (0..problem.hosts().len())
            .flat_map(|node| problem.free(node).iter().zip(evaluator.loads().asked(node)))
            .map(|(free, asked)| to_signed(*free).saturating_sub(to_signed(*asked)))
            .collect();
        let demand = (0..positions.len())
            .flat_map(|service| problem.demand(service))
            .map(|asked| to_signed(*asked))
            .collect();
        let resource_count = problem.resources().len();
        let moves_freely = may_regroup(problem);
        Self {
            problem,
            delay_table,
            evaluator,
            members,
            positions,
            remaining,
            demand,
            resource_count,
            moves_freely,
            active,
            best,
        }
    }

    /// Returns `true` if a node has room for a service, optionally in exchange for another one.
    fn has_room(&self, node: NodeIndex, joins: ServiceIndex, leaves: Option<ServiceIndex>) -> bool {
        (0..self.resource_count).all(|resource| {
            let left = leaves.map_or(0, |leaves| {
                self.demand[leaves * self.resource_count + resource]
            });
            self.demand[joins * self.resource_count + resource]
                <= self.remaining[node * self.resource_count + resource].saturating_add(left)
        })
    }

    /// Returns the best placement seen.
    pub(super) fn into_best(self) -> Placement {
        self.best.1
    }

    /// Returns the final placement, which may be worse than the best.
    pub(super) fn into_last(self) -> Placement {
        self.evaluator.into_placement()
    }

    /// Estimates the mean cost increase of a random uphill move.
    pub(super) fn typical_cost_increase(&self, rng: &mut ChaCha8Rng) -> f64 {
        let mut fast_rng = FastRng::new(rng.next_u64());
        let mut sum = 0.0;
        let mut worse = 0.0f64;
        for _ in 0..64 {
            let Some(service) = self.active.get(fast_rng.below(self.active.len())) else {
                break;
            };
            let home = self.evaluator.node(*service);
            let delta = self.delta(*service, home, fast_rng.below(self.members.len()));
            if delta > 0.0 {
                (sum, worse) = (sum + delta, worse + 1.0);
            }
        }
        sum / worse.max(1.0)
    }

    /// Runs one cooling schedule, stopping early at the deadline. Returns the number of moves
    /// tried.
    pub(super) fn run(
        &mut self,
        schedule: CoolingSchedule,
        rng: &mut ChaCha8Rng,
        time_up: TimeUp<'_>,
    ) -> u64 {
        let factor = libm::pow(
            schedule.to / schedule.from,
            BATCH as f64 / schedule.trials.max(1) as f64,
        );
        let mut temperature = schedule.from;
        let mut done = 0;
        let mut fast_rng = FastRng::new(rng.next_u64());
        while done < schedule.trials && !self.active.is_empty() && !time_up() {
            for _ in 0..BATCH.min(schedule.trials - done) {
                let limit = temperature * self.delay_table.tolerance(&mut fast_rng);
                if let Some(candidate) = self.trial(&mut fast_rng)
                    && candidate.cost <= limit
                {
                    self.apply(candidate);
                }
            }
            done += BATCH;
            temperature *= factor;
            self.update_best();
        }
        done.min(schedule.trials)
    }

    /// Draws a random move or swap. Returns `None` if it is not allowed.
    fn trial(&self, fast_rng: &mut FastRng) -> Option<CandidateMove> {
        let service = *self.active.get(fast_rng.below(self.active.len()))?;
        let home = self.evaluator.node(service);
        let to = self.target(service, home, fast_rng);
        if to == home || !self.problem.allows(service, to) {
            return None;
        }
        let mut cost = self.price(service, home, to)?;
        match self.problem.objective().overload {
            Overload::Priced(price) => {
                let loads = self.evaluator.loads();
                let after = loads.excess_after(home, to, self.problem.demand(service));
                cost += price.as_kb_ms() * (after - loads.excess());
            }
            Overload::Forbidden if !self.has_room(to, service, None) => {
                return self.exchange(service, home, to, fast_rng);
            }
            Overload::Forbidden => {}
        }
        let delta = self.delta(service, home, to);
        Some(CandidateMove {
            cost: cost + delta,
            delta,
            service,
            to,
            partner: None,
        })
    }

    /// Draws the target of a move: usually a peer's node or one near it, and any node one time in
    /// 16.
    fn target(&self, service: ServiceIndex, home: NodeIndex, fast_rng: &mut FastRng) -> NodeIndex {
        let kind = fast_rng.below(16);
        if kind == 0 {
            return fast_rng.below(self.members.len());
        }
        let links = self.problem.links(service);
        if links.is_empty() {
            return fast_rng.below(self.members.len());
        }
        let peer_node = self.evaluator.node(links[fast_rng.below(links.len())].peer);
        if kind.is_multiple_of(2) || peer_node == home {
            self.delay_table.near(peer_node, fast_rng)
        } else {
            peer_node
        }
    }

    /// Draws a swap of `service` with a random service on the full node `to`.
    fn exchange(
        &self,
        service: ServiceIndex,
        home: NodeIndex,
        to: NodeIndex,
        fast_rng: &mut FastRng,
    ) -> Option<CandidateMove> {
        let members = &self.members[to];
        let partner = *members.get(fast_rng.below(members.len()))?;
        if !self.problem.allows(partner, home) {
            return None;
        }
        if !self.has_room(to, service, Some(partner))
            || !self.has_room(home, partner, Some(service))
        {
            return None;
        }
        // The move limit is checked for each of the two moves separately.
        let price = self.price(service, home, to)? + self.price(partner, to, home)?;
        let mut delta = self.delta(service, home, to) + self.delta(partner, to, home);
        if let Some(link) = self
            .problem
            .links(service)
            .iter()
            .find(|link| link.peer == partner)
        {
            // Each delta assumed that the other service stays where it is. In a swap, the link
            // between the two is only reversed, so correct for that.
            delta +=
                self.problem.link_cost(link, home, to) + self.problem.link_cost(link, to, home);
        }
        Some(CandidateMove {
            cost: delta + price,
            delta,
            service,
            to,
            partner: Some(partner),
        })
    }

    /// Returns the change in a service's traffic cost if it moves from `from` to `to`.
    fn delta(&self, service: ServiceIndex, from: NodeIndex, to: NodeIndex) -> f64 {
        let before = self.delay_table.row(from);
        let after = self.delay_table.row(to);
        let nodes = self.evaluator.placement().nodes();
        let mut delta = self
            .problem
            .pulls(service)
            .map_or(0.0, |pulls| pulls[to] - pulls[from]);
        for link in self.problem.links(service) {
            let peer = nodes[link.peer];
            let was = before[peer];
            let is = after[peer];
            delta += link.there * (is[0] - was[0]) + link.back * (is[1] - was[1]);
        }
        delta
    }

    /// Returns the price of a move, or `None` if it would exceed the move limit.
    fn price(&self, service: ServiceIndex, from: NodeIndex, to: NodeIndex) -> Option<f64> {
        if self.moves_freely {
            return Some(0.0);
        }
        let objective = self.problem.objective();
        let price = objective.move_price.as_kb_ms();
        let more = i8::from(self.problem.is_moved(service, to))
            - i8::from(self.problem.is_moved(service, from));
        let full = objective
            .max_moves
            .is_some_and(|limit| self.evaluator.valuation().moves >= limit);
        (more <= 0 || !full).then(|| price * f64::from(more))
    }

    fn apply(&mut self, candidate: CandidateMove) {
        let home = self.evaluator.node(candidate.service);
        self.transfer(candidate.service, candidate.to, candidate.delta);
        if let Some(partner) = candidate.partner {
            self.transfer(partner, home, 0.0);
        }
    }

    /// Records the current placement if it is the best so far. Called once per batch, because it
    /// copies the placement.
    fn update_best(&mut self) {
        let rank = self.evaluator.rank();
        if rank.beats(self.best.0) {
            self.best.0 = rank;
            self.best.1.clone_from(self.evaluator.placement());
        }
    }

    fn transfer(&mut self, service: ServiceIndex, to: NodeIndex, delta: f64) {
        let from = self.evaluator.node(service);
        self.evaluator.apply_with(service, to, delta);
        for resource in 0..self.resource_count {
            let demand = self.demand[service * self.resource_count + resource];
            let left = from * self.resource_count + resource;
            let joined = to * self.resource_count + resource;
            self.remaining[left] = self.remaining[left].saturating_add(demand);
            self.remaining[joined] = self.remaining[joined].saturating_sub(demand);
        }
        let position = self.positions[service];
        self.members[from].swap_remove(position);
        if let Some(last) = self.members[from].get(position) {
            self.positions[*last] = position;
        }
        self.positions[service] = self.members[to].len();
        self.members[to].push(service);
    }
}
