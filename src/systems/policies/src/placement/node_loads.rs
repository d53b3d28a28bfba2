//! [`Loads`]: demand and overload per node, kept as integers so that updates do not drift.

use longhaul_core::topology::NodeIndex;

use super::{Placement, Problem};

/// Total demand on each node. The placement may be incomplete.
#[derive(Debug, Clone)]
pub struct Loads<'a> {
    problem: &'a Problem,
    /// Demand, indexed by node and resource.
    asked: Vec<u64>,
    /// Total shortage over all nodes, by resource.
    missing: Vec<u64>,
}

impl<'a> Loads<'a> {
    /// Creates the loads of empty nodes.
    pub fn new(problem: &'a Problem) -> Self {
        let resources = problem.resources().len();
        Self {
            problem,
            asked: vec![0; resources * problem.hosts().len()],
            missing: vec![0; resources],
        }
    }

    /// Computes the loads of a complete placement.
    pub fn from_placement(problem: &'a Problem, placement: &Placement) -> Self {
        let mut loads = Self::new(problem);
        for (service, node) in placement.iter() {
            loads.add(node, problem.demand(service));
        }
        loads
    }

    /// Returns the demand on a node, by resource.
    pub fn asked(&self, node: NodeIndex) -> &[u64] {
        let resources = self.missing.len();
        &self.asked[node * resources..(node + 1) * resources]
    }

    /// Returns `true` if a node can take `demand` in addition to its current load.
    pub fn has_room(&self, node: NodeIndex, demand: &[u64]) -> bool {
        self.asked(node)
            .iter()
            .zip(self.problem.free(node))
            .zip(demand)
            .all(|((asked, free), demand)| asked.saturating_add(*demand) <= *free)
    }

    /// Returns `true` if a node is within its capacity.
    pub fn is_within(&self, node: NodeIndex) -> bool {
        self.asked(node)
            .iter()
            .zip(self.problem.free(node))
            .all(|(asked, free)| asked <= free)
    }

    /// Adds a service's demand to a node.
    pub fn add(&mut self, node: NodeIndex, demand: &[u64]) {
        self.change(node, |index, asked| asked.saturating_add(demand[index]));
    }

    /// Removes a demand that was added to a node.
    pub fn remove(&mut self, node: NodeIndex, demand: &[u64]) {
        self.change(node, |index, asked| asked.saturating_sub(demand[index]));
    }

    fn change(&mut self, node: NodeIndex, after: impl Fn(usize, u64) -> u64) {
        let resources = self.missing.len();
        let free = self.problem.free(node);
        let asked = &mut self.asked[node * resources..(node + 1) * resources];
        for (index, asked) in asked.iter_mut().enumerate() {
            let new = after(index, *asked);
            let missing = self.missing[index] + new.saturating_sub(free[index]);
            self.missing[index] = missing - asked.saturating_sub(free[index]);
            *asked = new;
        }
    }

    /// Returns the total overload of all nodes in resource units: the sum in the penalty term of
    /// equation (2) of the TraDE paper.
    pub fn excess(&self) -> f64 {
        self.in_units(|index| self.missing[index])
    }

    /// Returns what [`excess`](Self::excess) would be after moving `demand` between two nodes.
    pub fn excess_after(&self, from: NodeIndex, to: NodeIndex, demand: &[u64]) -> f64 {
        self.in_units(|index| {
            let left = self.asked(from)[index];
            let joined = self.asked(to)[index];
            let after = self.shortage(from, index, left.saturating_sub(demand[index]))
                + self.shortage(to, index, joined.saturating_add(demand[index]));
            self.missing[index] + after
                - self.shortage(from, index, left)
                - self.shortage(to, index, joined)
        })
    }

    /// Returns how much the total overload would grow if `demand` were added to a node, in resource
    /// units.
    pub(super) fn excess_added(&self, node: NodeIndex, demand: &[u64]) -> f64 {
        let asked = self.asked(node);
        self.in_units(|index| {
            self.shortage(node, index, asked[index].saturating_add(demand[index]))
                - self.shortage(node, index, asked[index])
        })
    }

    /// Returns by how much `asked` exceeds the node's free capacity of a resource.
    #[inline]
    fn shortage(&self, node: NodeIndex, resource: usize, asked: u64) -> u64 {
        asked.saturating_sub(self.problem.free(node)[resource])
    }

    fn in_units(&self, missing: impl Fn(usize) -> u64) -> f64 {
        self.problem
            .resources()
            .iter()
            .enumerate()
            .map(|(index, resource)| missing(index) as f64 / resource.unit as f64)
            .sum()
    }
}
