//! [`CostTable`]: a placement with the cost of every service on every node.

use super::compact_service_graph::Graph;
use super::node_data::{DelayRows, NodeData, VECTOR};
use crate::placement::Placement;
use crate::placement::search::delay_table::FastRng;

/// A placement with a table of every service's cost on every node. Evaluating a move is a lookup;
/// applying it updates the rows of the services that the moved one communicates with.
#[derive(Debug, Clone)]
pub(in super::super) struct CostTable<'a> {
    pub(super) graph: &'a Graph,
    pub(super) nodes: &'a NodeData,
    /// The node of every service.
    pub(super) at: Vec<u32>,
    /// Cost of each service's traffic, by service and node.
    table: Vec<f32>,
    /// Free capacity by node and resource: negative if overloaded.
    remaining: Vec<i64>,
    members: Vec<Vec<u32>>,
    /// Index of each service in the list of services on its node.
    positions: Vec<u32>,
    /// Total cost of traffic, updated incrementally.
    pub(in super::super) total: f64,
    /// Scratch buffers for the change in delays that a move causes.
    change: (Vec<f32>, Vec<f32>),
}

#[allow(clippy::cast_possible_truncation)] // There are fewer than 2^32 services and nodes.
impl<'a> CostTable<'a> {
    pub(super) fn new(graph: &'a Graph, nodes: &'a NodeData, at: Vec<u32>) -> Self {
        let width = nodes.width;
        let mut table = graph.pulls().to_vec();
        table.resize(graph.services * width, 0.0);
        let mut twice = 0.0;
        for (service, row) in (0u32..).zip(table.chunks_exact_mut(width)) {
            let home = at[service as usize] as usize;
            // Accumulate twice the total: external traffic is added twice here, and each link is
            // added once at each end.
            twice += f64::from(row[home]);
            for link in graph.links(service) {
                add(
                    row,
                    (link.there, link.back),
                    nodes.rows(at[link.peer as usize]),
                );
            }
            twice += f64::from(row[home]);
        }
        let mut remaining = nodes.free.clone();
        let mut members: Vec<Vec<u32>> = vec![Vec::new(); nodes.count];
        let mut positions = Vec::with_capacity(graph.services);
        for (service, node) in (0u32..).zip(&at) {
            let here = *node as usize * nodes.resource_count;
            let left = remaining[here..here + nodes.resource_count].iter_mut();
            left.zip(graph.demand(service))
                .for_each(|(left, asked)| *left = left.saturating_sub(*asked));
            positions.push(members[*node as usize].len() as u32);
            members[*node as usize].push(service);
        }
        let change = (vec![0.0; width], vec![0.0; width]);
        Self {
            graph,
            nodes,
            at,
            table,
            remaining,
            members,
            positions,
            total: twice / 2.0,
            change,
        }
    }

    pub(in super::super) fn placement(&self) -> Placement {
        Placement::new(self.at.iter().map(|node| *node as usize).collect())
    }

    /// Returns the cost of a service on a node, in kilobytes times milliseconds.
    pub(super) fn cost(&self, service: u32, node: u32) -> f32 {
        self.table[service as usize * self.nodes.width + node as usize]
    }

    /// Returns the cost of a service on every node.
    pub(super) fn row(&self, service: u32) -> &[f32] {
        let begin = service as usize * self.nodes.width;
        &self.table[begin..begin + self.nodes.count]
    }

    /// Returns `true` if a node has room for a service.
    pub(super) fn has_room(&self, node: u32, service: u32) -> bool {
        self.left(node)
            .iter()
            .zip(self.graph.demand(service))
            .all(|(left, asked)| asked <= left)
    }

    /// Returns `true` if a node has room for a service in exchange for another one.
    pub(super) fn has_room_for(&self, node: u32, joins: u32, leaves: u32) -> bool {
        let more = self
            .graph
            .demand(joins)
            .iter()
            .zip(self.graph.demand(leaves))
            .map(|(joins, leaves)| joins - leaves);
        self.left(node)
            .iter()
            .zip(more)
            .all(|(left, more)| more <= *left)
    }

    /// Returns the free capacity of a node, by resource.
    pub(super) fn left(&self, node: u32) -> &[i64] {
        &self.remaining[node as usize * self.nodes.resource_count
            ..(node as usize + 1) * self.nodes.resource_count]
    }

    /// Returns the services on a node as two slices. `random`, a number below 2^32, selects the
    /// split point.
    pub(super) fn members(&self, node: u32, random: u64) -> (&[u32], &[u32]) {
        let members = &self.members[node as usize];
        members.split_at(((random * members.len() as u64) >> 32) as usize)
    }

    /// Returns `true` if no node is overloaded.
    #[cfg(test)]
    pub(super) fn fits(&self) -> bool {
        self.remaining.iter().all(|left| *left >= 0)
    }

    /// Estimates the mean cost increase of those random moves that raise the cost.
    pub(super) fn typical_cost_increase(&self, rng: &mut FastRng) -> f64 {
        let active = &self.graph.active;
        let mut sum = 0.0;
        let mut worse = 0.0f64;
        for _ in 0..64 {
            let Some(service) = active.get(rng.below(active.len())) else {
                break;
            };
            let to = rng.below(self.nodes.count) as u32;
            let delta = f64::from(
                self.cost(*service, to) - self.cost(*service, self.at[*service as usize]),
            );
            if delta > 0.0 && delta.is_finite() {
                (sum, worse) = (sum + delta, worse + 1.0);
            }
        }
        sum / worse.max(1.0)
    }

    /// Moves a service and updates the cost rows of the services it communicates with.
    pub(super) fn shift(&mut self, service: u32, to: u32) {
        let home = self.at[service as usize];
        self.total += f64::from(self.cost(service, to) - self.cost(service, home));
        let before = self.nodes.rows(home);
        let after = self.nodes.rows(to);
        subtract(&mut self.change.0, after.to, before.to);
        subtract(&mut self.change.1, after.from, before.from);
        let change = DelayRows {
            to: &self.change.0,
            from: &self.change.1,
        };
        for link in self.graph.links(service) {
            let begin = link.peer as usize * self.nodes.width;
            // From the peer's point of view, the directions are swapped.
            add(
                &mut self.table[begin..begin + self.nodes.width],
                (link.back, link.there),
                change,
            );
        }
        let resource_count = self.nodes.resource_count;
        for (resource, asked) in self.graph.demand(service).iter().enumerate() {
            let left = home as usize * resource_count + resource;
            let joined = to as usize * resource_count + resource;
            self.remaining[left] = self.remaining[left].saturating_add(*asked);
            self.remaining[joined] = self.remaining[joined].saturating_sub(*asked);
        }
        let position = self.positions[service as usize];
        let members = &mut self.members[home as usize];
        members.swap_remove(position as usize);
        if let Some(last) = members.get(position as usize) {
            self.positions[*last as usize] = position;
        }
        self.positions[service as usize] = self.members[to as usize].len() as u32;
        self.members[to as usize].push(service);
        self.at[service as usize] = to;
    }
}

/// Sets `difference` to `a - b`, element by element.
#[inline]
fn subtract(difference: &mut [f32], a: &[f32], b: &[f32]) {
    for (difference, (a, b)) in difference.iter_mut().zip(a.iter().zip(b)) {
        *difference = a - b;
    }
}

/// Adds one link's cost to a service's row, given the link's traffic and the delays to and from the
/// other service's node.
fn add(row: &mut [f32], (there, back): (f32, f32), rows: DelayRows<'_>) {
    let to = rows.to.as_chunks::<VECTOR>().0;
    let from = rows.from.as_chunks::<VECTOR>().0;
    for (sums, (to, from)) in row
        .as_chunks_mut::<VECTOR>()
        .0
        .iter_mut()
        .zip(to.iter().zip(from))
    {
        for (sum, (to, from)) in sums.iter_mut().zip(to.iter().zip(from)) {
            *sum += there * to + back * from;
        }
    }
}
