//! Improvement cycles using cost tables: merge co-located services, then anneal from a random start
//! temperature.

use std::collections::HashMap;

use super::compact_service_graph::Graph;
use super::cost_table::CostTable;
use super::graph_hierarchy::{CoarsenedGraph, GraphHierarchy};
use super::node_data::NodeData;
use crate::placement::search::anneal::CoolingSchedule;
use crate::placement::search::delay_table::FastRng;
use crate::placement::search::multilevel_annealing::SearchContext;

/// Initial number of trials in a cycle, per service and node. It grows by one every
/// `CYCLES_PER_INCREMENT` cycles.
const CYCLE_TRIALS: u64 = 2;
const CYCLES_PER_INCREMENT: u64 = 12;

/// Size limits for merged services that a cycle chooses from, in percent of a node's capacity.
const PARTS: [f64; 3] = [20.0, 50.0, 100.0];

/// Lowest start temperature of a cycle, relative to the typical cost of a random move.
const MIN_START_TEMPERATURE: f64 = 1e-5;
const MIN_START_TEMPERATURE_ON_REGIONS: f64 = 1e-4;
const MAX_START_TEMPERATURE: f64 = 3e-2;
/// Ratio of the final temperature to the start temperature.
const COOLING_RATIO: f64 = 0.01;

/// Probability that a cycle starts with [`relocate_clusters`] if the nodes represent regions.
const RELOCATION_PROBABILITY: f64 = 0.3;
/// Annealing trials per cluster and node in [`relocate_clusters`].
const RELOCATION_TRIALS: u64 = 30;
/// Maximum start temperature in [`relocate_clusters`], relative to the typical cost of moving a
/// cluster.
const RELOCATION_HEAT: f64 = 1.0;
const RELOCATION_COOLING_RATIO: f64 = 0.01;

/// Runs improvement cycles until the trial count reaches `end`, keeping the results that lower the
/// cost. If the nodes represent regions, some cycles first move all services of a region together.
pub(super) fn cycles(
    best: &mut CostTable<'_>,
    (end, on_regions): (u64, bool),
    context: &mut SearchContext<'_>,
    rng: &mut FastRng,
) {
    let graph = best.graph;
    let nodes = best.nodes;
    let size = (graph.services * nodes.count) as u64;
    let typical = best.typical_cost_increase(rng);
    let coolest = if on_regions {
        MIN_START_TEMPERATURE_ON_REGIONS
    } else {
        MIN_START_TEMPERATURE
    };
    let mut done = 0;
    while context.trials < end && typical > 0.0 && !(context.time_up)() {
        let before = context.trials;
        let until = before
            .saturating_add((CYCLE_TRIALS + done / CYCLES_PER_INCREMENT).saturating_mul(size))
            .min(end);
        let from = typical * coolest * libm::pow(MAX_START_TEMPERATURE / coolest, rng.unit());
        let initial = if on_regions && rng.unit() < RELOCATION_PROBABILITY {
            relocate_clusters(graph, nodes, best.at.clone(), context, rng)
        } else {
            best.at.clone()
        };
        let costs = cycle((graph, nodes), initial, (from, until), context, rng);
        if costs.total < best.total {
            *best = costs;
        }
        // Count at least one trial, so that the loop always ends.
        context.trials = context.trials.max(before + 1);
        done += 1;
    }
}

/// Runs one cycle from `initial` at temperature `from`, until the trial count is about `until`.
fn cycle<'a>(
    (graph, nodes): (&'a Graph, &'a NodeData),
    initial: Vec<u32>,
    (from, until): (f64, u64),
    context: &mut SearchContext<'_>,
    rng: &mut FastRng,
) -> CostTable<'a> {
    let part = PARTS[rng.below(PARTS.len())];
    let (levels, merged) = GraphHierarchy::together(graph, nodes, (part, initial), rng);
    let left = until.saturating_sub(context.trials);
    levels.anneal(
        merged,
        CoolingSchedule {
            trials: left,
            from,
            to: from * COOLING_RATIO,
        },
        context,
        rng,
    )
}

/// Merges the services on each node into one cluster and anneals the clusters, to reach placements
/// that single-service moves cannot. Returns the last or the best placement with equal probability.
pub(super) fn relocate_clusters(
    graph: &Graph,
    nodes: &NodeData,
    base: Vec<u32>,
    context: &mut SearchContext<'_>,
    rng: &mut FastRng,
) -> Vec<u32> {
    let clusters = cluster_by_key(graph, base.iter().map(|node| (*node, 0)));
    let mut costs = CostTable::new(&clusters.graph, nodes, clusters.up(&base));
    let from = costs.typical_cost_increase(rng) * RELOCATION_HEAT * rng.unit();
    if from <= 0.0 {
        return base;
    }
    let trials = RELOCATION_TRIALS.saturating_mul((clusters.graph.services * nodes.count) as u64);
    let (tried, best) = costs.anneal(
        CoolingSchedule {
            trials,
            from,
            to: from * RELOCATION_COOLING_RATIO,
        },
        rng,
        context.time_up,
    );
    context.trials += tried;
    clusters.down(if rng.below(2) == 0 { &costs.at } else { &best })
}

/// Merges services that have the same key and the same allowed nodes.
pub(super) fn cluster_by_key(
    graph: &Graph,
    keys: impl Iterator<Item = (u32, u32)>,
) -> CoarsenedGraph {
    let mut clusters: HashMap<((u32, u32), u32), u32> = HashMap::new();
    let mut part_of = Vec::with_capacity(graph.services);
    for (service, key) in (0u32..).zip(keys) {
        let next = u32::try_from(clusters.len()).unwrap_or(u32::MAX);
        part_of.push(*clusters.entry((key, graph.class(service))).or_insert(next));
    }
    CoarsenedGraph::new(graph, part_of, clusters.len())
}
