//! Search using precomputed cost tables, for problems with few nodes: assigning services to
//! regions, or to the nodes of one region.
//!
//! A table holds the cost of every service on every node ([`cost_table`]). An annealing trial
//! ([`anneal`]) looks up a few entries, or one row when resource prices replace hard capacities
//! ([`gibbs_sampling`]). Coarsening ([`compact_service_graph`], [`construction`],
//! [`graph_hierarchy`], [`ensemble_coarsening`]) works on plain arrays.
//!
//! Every move updates the row of each communicating service, so this only pays off for few nodes.
//! It requires hard capacities and moves without a cost; other objectives use
//! [`anneal`](super::anneal) on the problem itself.

mod anneal;
mod compact_service_graph;
mod construction;
mod cost_table;
mod cycles;
mod ensemble_coarsening;
mod evolutionary_search;
mod gibbs_sampling;
mod graph_hierarchy;
mod node_data;
#[cfg(test)]
#[allow(clippy::cast_possible_truncation)] // Few services and nodes.
mod tests;

pub(super) use compact_service_graph::Graph;
pub(super) use construction::{Growth, grow};
pub(super) use ensemble_coarsening::solve_by_agreement;
pub(super) use evolutionary_search::{Evolution, evolve};
pub(super) use node_data::NodeData;

use rayon::prelude::*;

use super::delay_table::FastRng;

/// Runs `work` `count` times in parallel, each time with its index and a separate random generator.
/// The results do not depend on the number of CPUs.
pub(super) fn in_parallel<T: Send>(
    count: usize,
    rng: &mut FastRng,
    work: impl Fn(usize, &mut FastRng) -> T + Sync,
) -> Vec<T> {
    let seeds: Vec<(usize, u64)> = (0..count).map(|lane| (lane, rng.word())).collect();
    let work = |(lane, seed): (usize, u64)| work(lane, &mut FastRng::new(seed));
    if count == 1 {
        seeds.into_iter().map(work).collect()
    } else {
        seeds.into_par_iter().map(work).collect()
    }
}
