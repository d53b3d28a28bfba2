//! [`Evaluator`]: incremental evaluation of a placement. A move takes time linear in the service's
//! number of peers.

use longhaul_core::topology::NodeIndex;

use super::problem::{Problem, ServiceIndex};
use super::{Cost, Loads, Placement, Rank, Valuation};

/// A mutable placement whose traffic cost, overload and move count are updated incrementally.
#[derive(Debug, Clone)]
pub struct Evaluator<'a> {
    problem: &'a Problem,
    placement: Placement,
    loads: Loads<'a>,
    /// Traffic cost in kilobytes times milliseconds.
    traffic: f64,
    moves: usize,
}

impl<'a> Evaluator<'a> {
    /// Creates an evaluator for `placement`.
    ///
    /// # Panics
    /// Panics unless the placement has exactly one node per service.
    pub fn new(problem: &'a Problem, placement: Placement) -> Self {
        assert_eq!(
            placement.len(),
            problem.services().len(),
            "a placement must have a node for each service"
        );
        let loads = Loads::from_placement(problem, &placement);
        let moves = (0..placement.len())
            .filter(|service| problem.is_moved(*service, placement.node(*service)))
            .count();
        let mut evaluator = Self {
            problem,
            placement,
            loads,
            traffic: 0.0,
            moves,
        };
        evaluator.refresh();
        evaluator
    }

    pub fn problem(&self) -> &'a Problem {
        self.problem
    }

    pub fn placement(&self) -> &Placement {
        &self.placement
    }

    /// Consumes the evaluator and returns its placement.
    pub fn into_placement(self) -> Placement {
        self.placement
    }

    /// Returns the loads of the nodes.
    pub fn loads(&self) -> &Loads<'a> {
        &self.loads
    }

    pub fn node(&self, service: ServiceIndex) -> NodeIndex {
        self.placement.node(service)
    }

    /// Returns the traffic cost, overload and move count of the current placement.
    pub fn valuation(&self) -> Valuation {
        Valuation {
            traffic: Cost::from_kb_ms(self.traffic),
            excess: self.loads.excess(),
            moves: self.moves,
        }
    }

    /// Returns the rank of the current placement.
    pub fn rank(&self) -> Rank {
        self.problem.objective().rank(&self.valuation())
    }

    /// Recomputes the traffic cost in O(links), discarding the rounding errors that accumulate over
    /// many moves.
    pub fn refresh(&mut self) {
        self.traffic = (0..self.placement.len())
            .map(|service| {
                self.problem
                    .links(service)
                    .iter()
                    .filter(|link| link.peer > service)
                    .map(|link| {
                        self.problem
                            .link_cost(link, self.node(service), self.node(link.peer))
                    })
                    .sum::<f64>()
            })
            .sum();
        self.traffic += self
            .placement
            .iter()
            .map(|(service, node)| self.pull(service, node))
            .sum::<f64>();
    }

    /// Returns `true` if a service fits on `node`. For the service's current node, returns `true`
    /// if the node is within its capacity.
    pub fn fits(&self, service: ServiceIndex, node: NodeIndex) -> bool {
        let here = self.node(service) == node;
        if here {
            self.loads.is_within(node)
        } else {
            self.loads.has_room(node, self.problem.demand(service))
        }
    }

    /// Returns the cost of a service's own traffic if it alone moved to `node`.
    pub fn traffic_at(&self, service: ServiceIndex, node: NodeIndex) -> Cost {
        let cost: f64 = self
            .problem
            .links(service)
            .iter()
            .map(|link| self.problem.link_cost(link, node, self.node(link.peer)))
            .sum();
        Cost::from_kb_ms(cost + self.pull(service, node))
    }

    /// Returns the cost of a service's traffic with services outside the problem.
    fn pull(&self, service: ServiceIndex, node: NodeIndex) -> f64 {
        self.problem.pulls(service).map_or(0.0, |pulls| pulls[node])
    }

    /// Fills `row` with [`traffic_at`](Self::traffic_at) for every node, in kilobytes times
    /// milliseconds, leaving out the link to `except`. Takes O(links · nodes) with sequential
    /// memory access.
    pub fn traffic_row(
        &self,
        service: ServiceIndex,
        except: Option<ServiceIndex>,
        row: &mut Vec<f64>,
    ) {
        row.clear();
        match self.problem.pulls(service) {
            Some(pulls) => row.extend(pulls),
            None => row.resize(self.problem.hosts().len(), 0.0),
        }
        for link in self.problem.links(service) {
            if Some(link.peer) == except {
                continue;
            }
            let other = self.node(link.peer);
            let to = self.problem.delays_to(other);
            let from = self.problem.delays_from(other);
            for (cost, (there, back)) in row.iter_mut().zip(to.iter().zip(from)) {
                *cost += link.there * there + link.back * back;
            }
        }
    }

    /// Returns the traffic cost, overload and move count that moving `service` to `to` would give.
    pub fn valuation_after(&self, service: ServiceIndex, to: NodeIndex) -> Valuation {
        let from = self.node(service);
        if from == to {
            return self.valuation();
        }
        let delta =
            self.traffic_at(service, to).as_kb_ms() - self.traffic_at(service, from).as_kb_ms();
        let demand = self.problem.demand(service);
        Valuation {
            traffic: Cost::from_kb_ms(self.traffic + delta),
            excess: self.loads.excess_after(from, to, demand),
            moves: self.moves_after(service, to),
        }
    }

    /// Like [`rank_after`](Self::rank_after), but with a precomputed change `delta` in traffic
    /// cost.
    pub(super) fn rank_with(&self, service: ServiceIndex, to: NodeIndex, delta: f64) -> Rank {
        let demand = self.problem.demand(service);
        self.problem.objective().rank(&Valuation {
            traffic: Cost::from_kb_ms(self.traffic + delta),
            excess: self.loads.excess_after(self.node(service), to, demand),
            moves: self.moves_after(service, to),
        })
    }

    /// Returns the rank that moving `service` to `to` would give.
    pub fn rank_after(&self, service: ServiceIndex, to: NodeIndex) -> Rank {
        let valuation = self.valuation_after(service, to);
        self.problem.objective().rank(&valuation)
    }

    /// Returns the rank that two moves would give. The placement is unchanged on return.
    pub fn rank_after_both(
        &mut self,
        first: (ServiceIndex, NodeIndex),
        second: (ServiceIndex, NodeIndex),
    ) -> Rank {
        let home = self.node(first.0);
        let traffic = self.traffic;
        self.apply(first.0, first.1);
        let rank = self.rank_after(second.0, second.1);
        self.apply(first.0, home);
        self.traffic = traffic;
        rank
    }

    pub fn apply(&mut self, service: ServiceIndex, to: NodeIndex) {
        let from = self.node(service);
        if from == to {
            return;
        }
        let delta =
            self.traffic_at(service, to).as_kb_ms() - self.traffic_at(service, from).as_kb_ms();
        self.apply_with(service, to, delta);
    }

    /// Like [`apply`](Self::apply), but with a precomputed change `delta` in traffic cost.
    pub(super) fn apply_with(&mut self, service: ServiceIndex, to: NodeIndex, delta: f64) {
        let from = self.node(service);
        self.traffic += delta;
        self.moves = self.moves_after(service, to);
        let demand = self.problem.demand(service);
        self.loads.remove(from, demand);
        self.loads.add(to, demand);
        self.placement.set(service, to);
    }

    fn moves_after(&self, service: ServiceIndex, to: NodeIndex) -> usize {
        let was = self.problem.is_moved(service, self.node(service));
        let is = self.problem.is_moved(service, to);
        self.moves + usize::from(is) - usize::from(was)
    }
}
