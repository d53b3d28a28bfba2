//! Coarsening: merges services with heavy mutual traffic, so that they move together.

use rand_chacha::ChaCha8Rng;

use crate::placement::problem::{Edge, Service, ServiceIndex};
use crate::placement::{Placement, Problem};
use longhaul_core::random::unit_interval;

/// A coarser problem, and the merged service that each original service belongs to.
#[derive(Debug)]
pub(super) struct CoarsenedProblem {
    pub(super) problem: Problem,
    part_of: Vec<ServiceIndex>,
}

impl CoarsenedProblem {
    /// Converts a placement of the finer problem to the coarser one. Merged services must share a
    /// node.
    pub(super) fn up(&self, placement: &Placement) -> Placement {
        let mut nodes = vec![0; self.problem.services().len()];
        placement
            .iter()
            .for_each(|(service, node)| nodes[self.part_of[service]] = node);
        Placement::new(nodes)
    }

    /// Converts a placement of the coarser problem to the finer one.
    pub(super) fn down(&self, placement: &Placement) -> Placement {
        Placement::new(
            self.part_of
                .iter()
                .map(|part| placement.node(*part))
                .collect(),
        )
    }
}

/// Coarsens `problem` by merging pairs of communicating services, heaviest traffic first. The order
/// is randomly perturbed.
///
/// If the placement `together` is given, only services that it puts on the same node are merged. A
/// merged service fills at most `percent` of the largest node. Returns `None` if the problem would
/// barely shrink.
pub(super) fn coarsen(
    problem: &Problem,
    together: Option<&Placement>,
    percent: u64,
    rng: &mut ChaCha8Rng,
) -> Option<CoarsenedProblem> {
    let services = problem.services().len();
    let mut pairs: Vec<(f64, ServiceIndex, ServiceIndex)> = Vec::new();
    for a in 0..services {
        for link in problem.links(a).iter().filter(|link| link.peer > a) {
            if together.is_none_or(|placement| placement.node(a) == placement.node(link.peer)) {
                let weight = (link.there + link.back) * (0.5 + unit_interval(rng));
                pairs.push((weight, a, link.peer));
            }
        }
    }
    pairs.sort_unstable_by(|a, b| b.0.total_cmp(&a.0).then((a.1, a.2).cmp(&(b.1, b.2))));
    let max_demand: Vec<u64> = (0..problem.resources().len())
        .map(|resource| {
            let largest = (0..problem.hosts().len())
                .map(|node| problem.free(node)[resource])
                .max()
                .unwrap_or(0);
            share(largest, percent)
        })
        .collect();
    let (mut part_of, mut parts): (Vec<Option<ServiceIndex>>, _) = (vec![None; services], 0);
    for (_, a, b) in pairs {
        if part_of[a].is_none() && part_of[b].is_none() && may_merge(problem, a, b, &max_demand) {
            (part_of[a], part_of[b]) = (Some(parts), Some(parts));
            parts += 1;
        }
    }
    for part in part_of.iter_mut().filter(|part| part.is_none()) {
        *part = Some(parts);
        parts += 1;
    }
    if parts == services || parts * 20 > services * 19 {
        return None;
    }
    let part_of: Vec<ServiceIndex> = part_of.into_iter().map(Option::unwrap_or_default).collect();
    Some(CoarsenedProblem {
        problem: contract(problem, &part_of, parts),
        part_of,
    })
}

#[allow(clippy::cast_possible_truncation)] // A percentage of a number that fits.
fn share(amount: u64, percent: u64) -> u64 {
    (u128::from(amount) * u128::from(percent.min(100)) / 100) as u64
}

/// Returns `true` if two services may run on the same nodes and fit together.
fn may_merge(problem: &Problem, a: ServiceIndex, b: ServiceIndex, max_demand: &[u64]) -> bool {
    let services = problem.services();
    let both = problem
        .demand(a)
        .iter()
        .zip(problem.demand(b))
        .map(|(a, b)| a.saturating_add(*b));
    services[a].allowed == services[b].allowed
        && both
            .zip(max_demand)
            .all(|(both, max_demand)| both <= *max_demand)
}

/// Builds a coarser problem with `parts` services, in which service `i` is merged into service
/// `part_of[i]`.
fn contract(problem: &Problem, part_of: &[ServiceIndex], parts: usize) -> Problem {
    let resource_count = problem.resources().len();
    let mut demands = vec![0u64; parts * resource_count];
    let mut services = Vec::with_capacity(parts);
    services.resize_with(parts, || Service {
        name: String::new(),
        demand: Vec::new(),
        allowed: None,
        current: None,
        group: 0,
    });
    for (service, part) in part_of.iter().enumerate() {
        for (sum, demand) in demands[part * resource_count..]
            .iter_mut()
            .zip(problem.demand(service))
        {
            *sum = sum.saturating_add(*demand);
        }
        // All services of a part have the same allowed nodes.
        if let Some(allowed) = problem.services()[service]
            .allowed
            .as_ref()
            .filter(|_| services[*part].allowed.is_none())
        {
            services[*part].allowed = Some(allowed.clone());
        }
    }
    let nodes = problem.hosts().len();
    let mut pulls = Vec::new();
    for (service, part) in part_of.iter().enumerate() {
        let Some(own) = problem.pulls(service) else {
            break;
        };
        pulls.resize(parts * nodes, 0.0);
        pulls[part * nodes..]
            .iter_mut()
            .zip(own)
            .for_each(|(sum, pull)| *sum += pull);
    }
    // Sort the edges and merge duplicates. Using a map would dominate the running time of an
    // improvement cycle on regions.
    let between = problem.edges().iter().map(|edge| Edge {
        from: part_of[edge.from],
        to: part_of[edge.to],
        ..*edge
    });
    let mut edges: Vec<Edge> = between.filter(|edge| edge.from != edge.to).collect();
    edges.sort_unstable_by_key(|edge| (edge.from, edge.to));
    edges.dedup_by(|next, edge| {
        let same = (next.from, next.to) == (edge.from, edge.to);
        if same {
            edge.request = edge.request.saturating_add(next.request);
            edge.response = edge.response.saturating_add(next.response);
        }
        same
    });
    problem.with_services(services, demands, edges, pulls)
}
