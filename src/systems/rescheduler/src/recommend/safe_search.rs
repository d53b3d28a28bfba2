//! Searches for the cheapest placement in which no edge is longer. Performs no I/O.
//!
//! A local search moves each service together with the neighbours that it would leave behind.
//! Branch and bound then improves on that, and is exhaustive for small namespaces. Both count steps
//! so that, within the time limit, successive checks of the controller find the same moves.

use longhaul_core::topology::NodeIndex;
use longhaul_policies::placement::problem::ServiceIndex;
use longhaul_policies::placement::{Evaluator, Placement, Problem, TimeUp, start};

use super::Recommendation;
use super::edge_length::round_trip_ms;
use super::move_planning::{EPSILON, cost};
use super::placement_model::PlacementModel;

/// The limit on each phase, roughly in evaluated flows.
const STEPS: usize = 10_000_000;

/// The steps of each phase that run even if the policy has used up the time.
const MIN_STEPS: usize = 100_000;

/// The share of the cost that a move must save, which breaks ties in favour of fewer moves.
const MOVE_PRICE: f64 = 1e-6;

struct SafeSearch<'a> {
    model: &'a PlacementModel<'a>,
    problem: &'a Problem,
    current: Placement,
    current_cost: f64,
    /// The hosts on which each service may run, and the lengths of its edges are known.
    hosts: Vec<Vec<NodeIndex>>,
    /// The peers of each service, each with the longest permitted round trip in milliseconds.
    limits: Vec<Vec<(ServiceIndex, f64)>>,
    max_moves: usize,
    best: Placement,
    best_cost: f64,
    steps: usize,
    time_up: TimeUp<'a>,
    /// The limit that ended the current phase early.
    reached_limit: Option<&'static str>,
}

/// A node of the branch-and-bound tree.
struct PartialPlacement {
    nodes: Vec<Option<NodeIndex>>,
    /// The resources that the placed services leave on each host.
    free: Vec<Vec<u64>>,
}

/// Returns the best safe moves, and a note if the search was cut short.
pub(super) fn best_safe_plan(
    model: &PlacementModel<'_>,
    time_up: TimeUp<'_>,
) -> (Recommendation, Option<String>) {
    let mut search = SafeSearch::new(model, time_up);
    let problem = &model.problem;
    let evaluator = Evaluator::new(problem, start(problem));
    let costs: Vec<f64> = search
        .current
        .iter()
        .map(|(service, home)| evaluator.traffic_at(service, home).as_kb_ms())
        .collect();
    let mut order: Vec<ServiceIndex> = model.movable.keys().copied().collect();
    order.sort_by(|a, b| costs[*b].total_cmp(&costs[*a]));
    while search.move_groups(&order) {}

    let mut partial = PartialPlacement {
        nodes: vec![None; costs.len()],
        free: (0..problem.hosts().len())
            .map(|host| problem.free(host).to_vec())
            .collect(),
    };
    let mut pinned_cost = 0.0;
    for (service, home) in search.current.iter() {
        if !model.movable.contains_key(&service) {
            pinned_cost += partial.added_cost(problem, service, home);
            partial.nodes[service] = Some(home);
        }
    }
    search.steps = 0;
    search.reached_limit = None;
    search.branch(&mut partial, &order, pinned_cost, 0);
    tracing::debug!(
        is_exhaustive = search.reached_limit.is_none(),
        "searched for moves that lengthen no edge"
    );
    let note = search.reached_limit.map(|limit| {
        format!("the search for safe moves reached its {limit}, so better ones may exist")
    });
    (model.plan_all(&search.best), note)
}

impl PartialPlacement {
    fn added_cost(&self, problem: &Problem, service: ServiceIndex, host: NodeIndex) -> f64 {
        problem
            .links(service)
            .iter()
            .filter_map(|link| Some(problem.link_cost(link, host, self.nodes[link.peer]?)))
            .sum()
    }
}

impl<'a> SafeSearch<'a> {
    fn new(model: &'a PlacementModel<'a>, time_up: TimeUp<'a>) -> Self {
        let problem = &model.problem;
        let current = start(problem);
        let mut limits = vec![Vec::new(); current.len()];
        for link in &model.traffic {
            for ([from, to], limit) in link.pair_limits_ms(problem, &current) {
                limits[from].push((to, limit));
                limits[to].push((from, limit));
            }
        }
        let mut hosts: Vec<Vec<NodeIndex>> = current.iter().map(|(_, home)| vec![home]).collect();
        for (service, movable) in &model.movable {
            if model.unlocated_peer(&movable.workload).is_none() {
                hosts[*service].extend(problem.allowed_nodes(*service).filter(|host| {
                    *host != current.node(*service)
                        && model.unmeasured_server(&movable.workload, *host).is_none()
                }));
            }
        }
        let current_cost = cost(&Evaluator::new(problem, current.clone()));
        Self {
            model,
            problem,
            best: current.clone(),
            best_cost: current_cost,
            current,
            current_cost,
            hosts,
            limits,
            max_moves: model.request.restrictions.max_moves.unwrap_or(usize::MAX),
            steps: 0,
            time_up,
            reached_limit: None,
        }
    }

    fn must_stop(&mut self) -> bool {
        if self.steps >= STEPS {
            self.reached_limit = Some("step limit");
        } else if self.steps >= MIN_STEPS && (self.time_up)() {
            self.reached_limit = Some("time limit");
        }
        self.reached_limit.is_some()
    }

    fn priced(&self, traffic: f64, moves: usize) -> f64 {
        traffic + moves as f64 * MOVE_PRICE * self.current_cost
    }

    fn is_promising(&self, traffic: f64, moves: usize) -> bool {
        // The margin keeps a rounding error from passing as a gain, for which pods would move.
        moves <= self.max_moves
            && self.priced(traffic, moves) < self.best_cost - EPSILON * self.current_cost
    }

    /// Adopts a cheaper placement if it passes the checks that pairs of services cannot express:
    /// replicas that swap their distances, and the cluster's scheduling rules.
    fn offer(&mut self, placement: &Placement, traffic: f64, moves: usize) {
        self.steps += 4 * self.problem.edges().len() + moves * moves;
        if self.model.lengthened(placement).is_empty()
            && self.model.forecast(placement).gain.low >= -EPSILON * self.current_cost
            && self.model.is_reachable(placement)
        {
            self.best.clone_from(placement);
            self.best_cost = self.priced(traffic, moves);
        }
    }

    /// Tries each service's group on each host. Returns `true` if that lowered the cost.
    fn move_groups(&mut self, order: &[ServiceIndex]) -> bool {
        let before = self.best_cost;
        let mut evaluator = Evaluator::new(self.problem, self.best.clone());
        for service in order {
            for host in self.hosts[*service].clone() {
                if self.must_stop() {
                    return false;
                }
                if self.move_group(&mut evaluator, *service, host) {
                    let moves = evaluator.valuation().moves;
                    if self.is_promising(cost(&evaluator), moves) {
                        self.offer(evaluator.placement(), cost(&evaluator), moves);
                    }
                }
                for (other, node) in self.best.iter() {
                    evaluator.apply(other, node);
                }
            }
        }
        self.best_cost < before
    }

    /// Moves a service to `host`, followed by every peer whose edge would get longer. Returns
    /// `false` if one of them cannot follow.
    fn move_group(
        &mut self,
        evaluator: &mut Evaluator<'_>,
        first: ServiceIndex,
        host: NodeIndex,
    ) -> bool {
        let mut pending = vec![first];
        while let Some(service) = pending.pop() {
            if evaluator.node(service) == host {
                continue;
            }
            if !self.hosts[service].contains(&host) || !evaluator.fits(service, host) {
                return false;
            }
            evaluator.apply(service, host);
            self.steps += self.limits[service].len();
            for (peer, limit) in &self.limits[service] {
                if round_trip_ms(self.problem, host, evaluator.node(*peer)) > *limit {
                    pending.push(*peer);
                }
            }
        }
        true
    }

    /// Places the services in `open`. `traffic` and `moves` are those of the placed ones.
    fn branch(
        &mut self,
        partial: &mut PartialPlacement,
        open: &[ServiceIndex],
        traffic: f64,
        moves: usize,
    ) {
        if !self.is_promising(traffic, moves) || self.must_stop() {
            return;
        }
        let Some((&service, rest)) = open.split_first() else {
            let placement = Placement::new(partial.nodes.iter().flatten().copied().collect());
            return self.offer(&placement, traffic, moves);
        };
        let problem = self.problem;
        self.steps += self.hosts[service].len() * (1 + self.limits[service].len());
        let mut choices: Vec<(NodeIndex, f64)> = self.hosts[service]
            .iter()
            .filter(|host| self.keeps_limits(partial, service, **host))
            .map(|host| (*host, partial.added_cost(problem, service, *host)))
            .collect();
        choices.sort_by(|a, b| a.1.total_cmp(&b.1));
        for (host, added) in choices {
            let left: Option<Vec<u64>> = partial.free[host]
                .iter()
                .zip(problem.demand(service))
                .map(|(free, demand)| free.checked_sub(*demand))
                .collect();
            let Some(left) = left else {
                continue;
            };
            let free = std::mem::replace(&mut partial.free[host], left);
            partial.nodes[service] = Some(host);
            let is_moved = problem.is_moved(service, host);
            self.branch(
                partial,
                rest,
                traffic + added,
                moves + usize::from(is_moved),
            );
            partial.nodes[service] = None;
            partial.free[host] = free;
        }
    }

    fn keeps_limits(
        &self,
        partial: &PartialPlacement,
        service: ServiceIndex,
        host: NodeIndex,
    ) -> bool {
        self.limits[service].iter().all(|(peer, limit)| {
            partial.nodes[*peer]
                .is_none_or(|other| round_trip_ms(self.problem, host, other) <= *limit)
        })
    }
}
