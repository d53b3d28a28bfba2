//! [`NodeData`]: per-node data for annealing with cost tables: delays, capacities and candidate
//! move targets.

use crate::placement::Problem;
use crate::placement::search::anneal::to_signed;

/// Number of nearest neighbours considered per node.
const NEAR: usize = 8;

/// Rows are padded to a multiple of this, so that they can be vectorised.
pub(super) const VECTOR: usize = 8;

/// Number of precomputed move targets per node. For a service on another node, half are the node
/// itself and half are its neighbours. For a service already on it, all are neighbours.
pub(super) const CHOICES: usize = 16;

#[derive(Debug)]
pub(in super::super) struct NodeData {
    pub(super) count: usize,
    /// Length of a row: the number of nodes plus padding.
    pub(super) width: usize,
    pub(super) resource_count: usize,
    /// Free capacity by node and resource.
    pub(super) free: Vec<i64>,
    /// For each node, the delays from every node to it, in milliseconds. `from` holds the opposite
    /// direction.
    to: Vec<f32>,
    from: Vec<f32>,
    /// [`CHOICES`] move targets per node for services on other nodes, followed by as many for
    /// services already on it.
    choices: Vec<u32>,
}

/// The delays between one node and all others.
#[derive(Debug, Clone, Copy)]
pub(super) struct DelayRows<'a> {
    /// Delays from every node to this node.
    pub(super) to: &'a [f32],
    /// Delays from this node to every node.
    pub(super) from: &'a [f32],
}

#[allow(clippy::cast_possible_truncation)] // Delays are less than a minute, and milliseconds to seven digits are enough to choose by.
impl NodeData {
    pub(in super::super) fn new(problem: &Problem) -> Self {
        let count = problem.hosts().len();
        let resource_count = problem.resources().len();
        let width = count.next_multiple_of(VECTOR);
        let mut to = vec![0.0; count * width];
        let mut from = vec![0.0; count * width];
        for node in 0..count {
            let rows = problem
                .delays_to(node)
                .iter()
                .zip(problem.delays_from(node));
            for (other, (there, back)) in rows.enumerate() {
                (to[node * width + other], from[node * width + other]) =
                    (*there as f32, *back as f32);
            }
        }
        let free = (0..count)
            .flat_map(|node| problem.free(node))
            .map(|amount| to_signed(*amount))
            .collect();
        let near: Vec<Vec<u32>> = (0..count).map(|node| near(problem, node)).collect();
        let mut choices = Vec::with_capacity(2 * count * CHOICES);
        for is_there in [false, true] {
            for (node, near) in (0u32..).zip(&near) {
                choices.extend((0..CHOICES).map(|choice| {
                    match (is_there || choice % 2 == 0, near.len()) {
                        (false, _) | (_, 0) => node,
                        (true, many) => near[if is_there { choice } else { choice / 2 } % many],
                    }
                }));
            }
        }
        Self {
            count,
            width,
            resource_count,
            free,
            to,
            from,
            choices,
        }
    }

    pub(super) fn rows(&self, node: u32) -> DelayRows<'_> {
        let row = node as usize * self.width..(node as usize + 1) * self.width;
        DelayRows {
            to: &self.to[row.clone()],
            from: &self.from[row],
        }
    }

    /// Returns the round-trip delay between two nodes.
    pub(super) fn round_trip(&self, a: u32, b: u32) -> f32 {
        let rows = self.rows(a);
        rows.to[b as usize] + rows.from[b as usize]
    }

    /// Returns a target node for a trial, at or near `node`. `choice` selects the target and must
    /// be below [`CHOICES`].
    pub(super) fn beside(&self, node: u32, is_there: bool, choice: usize) -> u32 {
        self.choices[(usize::from(is_there) * self.count + node as usize) * CHOICES + choice]
    }

    /// Returns `percent` of the largest node's capacity, by resource.
    pub(super) fn share(&self, percent: f64) -> Vec<i64> {
        (0..self.resource_count)
            .map(|resource| {
                let largest = self
                    .free
                    .iter()
                    .skip(resource)
                    .step_by(self.resource_count)
                    .copied()
                    .max()
                    .unwrap_or(0);
                (largest as f64 * percent / 100.0) as i64
            })
            .collect()
    }
}

/// Returns the nodes nearest to `node`, nearest first.
#[allow(clippy::cast_possible_truncation)] // There are fewer than 2^32 nodes.
fn near(problem: &Problem, node: usize) -> Vec<u32> {
    let round_trip = |other: usize| problem.delay_ms(node, other) + problem.delay_ms(other, node);
    let mut others: Vec<usize> = (0..problem.hosts().len())
        .filter(|other| *other != node)
        .collect();
    others.sort_by(|a, b| round_trip(*a).total_cmp(&round_trip(*b)).then(a.cmp(b)));
    others
        .iter()
        .take(NEAR)
        .map(|other| *other as u32)
        .collect()
}
