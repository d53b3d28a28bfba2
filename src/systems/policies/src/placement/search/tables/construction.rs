//! Builds a placement using cost tables and one slow cooling schedule, re-clustering the services
//! at every step.
//!
//! At low temperature, services with heavy mutual traffic can only move together, but permanent
//! merges could never be undone. The clusters are therefore redrawn at every step, as in Swendsen
//! and Wang 1987, <https://doi.org/10.1103/PhysRevLett.58.86>: links between co-located services
//! are bonded in random order, heavier ones tending to come first. Unlike in that paper, bonds do
//! not depend on the temperature, and a random size limit bounds the clusters instead.
//!
//! Replacing hard capacities with resource prices until the temperature is low
//! ([`gibbs`](super::gibbs_sampling)) is faster and suits a connected traffic graph. It is worse
//! for separate applications on nearly full nodes.

use super::anneal::tolerance;
use super::compact_service_graph::Graph;
use super::cost_table::CostTable;
use super::gibbs_sampling::ResourcePrices;
use super::graph_hierarchy::CoarsenedGraph;
use super::node_data::NodeData;
use crate::placement::search::anneal::CoolingSchedule;
use crate::placement::search::delay_table::FastRng;
use crate::placement::search::multilevel_annealing::SearchContext;

/// Trials per cooling step and service with hard capacities. `PRICED_STEP` is the number per
/// cluster of services when resource prices replace the capacities.
const STEP: u64 = 7;
const PRICED_STEP: u64 = 3;
/// The last 1/`UNPRICED` of the cooling steps run with hard capacities instead of node prices.
const UNPRICED: u64 = 10;

/// Start temperature, relative to the cost of moving a service to a random node. `COLDEST` is the
/// end temperature.
const HOTTEST: f64 = 0.5;
const COLDEST: f64 = 8e-3;

/// Lower bound for the cluster size limit that each cooling step draws, in percent of a node's
/// capacity.
const MIN_PART_SIZE: f64 = 3.0;

/// Parameters for building a placement from scratch.
#[derive(Debug, Clone, Copy)]
pub(in super::super) struct Growth {
    /// Approximate number of trials.
    pub(in super::super) trials: u64,
    /// Upper bound on the size of a cluster of merged services, in percent of a node's capacity.
    pub(in super::super) largest: f64,
    /// True if resource prices replace hard capacities, allowing overload, until the temperature is
    /// low.
    pub(in super::super) priced: bool,
}

/// Start and end temperatures, and the typical cost of a random move.
#[derive(Debug, Clone, Copy)]
pub(super) struct TemperatureRange {
    pub(super) from: f64,
    pub(super) to: f64,
    pub(super) typical: f64,
}

impl TemperatureRange {
    /// Returns the full temperature range, from one at which services move freely to one at which
    /// almost none move.
    pub(super) fn whole(initial: &CostTable<'_>, rng: &mut FastRng) -> Self {
        let typical = initial.typical_cost_increase(rng);
        Self {
            from: typical * HOTTEST,
            to: typical * COLDEST,
            typical,
        }
    }
}

/// Builds a placement from scratch. Returns `None` if the services do not fit.
pub(in super::super) fn grow<'a>(
    (graph, nodes): (&'a Graph, &'a NodeData),
    growth: Growth,
    context: &mut SearchContext<'_>,
    rng: &mut FastRng,
) -> Option<CostTable<'a>> {
    let at = pack(graph, nodes)?;
    let range = TemperatureRange::whole(&CostTable::new(graph, nodes, at.clone()), rng);
    Some(regrow((graph, nodes), growth, (at, range), context, rng))
}

/// Builds a feasible placement, starting from the placement `at`.
pub(super) fn regrow<'a>(
    (graph, nodes): (&'a Graph, &'a NodeData),
    growth: Growth,
    (at, range): (Vec<u32>, TemperatureRange),
    context: &mut SearchContext<'_>,
    rng: &mut FastRng,
) -> CostTable<'a> {
    let priced = if growth.priced {
        ResourcePrices::new(nodes)
    } else {
        None
    };
    let found = priced
        .and_then(|prices| {
            cool(
                (graph, nodes),
                (growth, Some(prices)),
                (at.clone(), range),
                context,
                rng,
            )
        })
        .or_else(|| {
            cool(
                (graph, nodes),
                (growth, None),
                (at.clone(), range),
                context,
                rng,
            )
        });
    CostTable::new(graph, nodes, found.unwrap_or(at))
}

/// Runs the cooling schedule. Returns `None` if nodes were overloaded while prices replaced hard
/// capacities, and that overload cannot be removed.
fn cool(
    (graph, nodes): (&Graph, &NodeData),
    (growth, mut prices): (Growth, Option<ResourcePrices>),
    (mut at, range): (Vec<u32>, TemperatureRange),
    context: &mut SearchContext<'_>,
    rng: &mut FastRng,
) -> Option<Vec<u32>> {
    let step = if prices.is_some() { PRICED_STEP } else { STEP };
    let steps = growth.trials / (step * graph.services as u64).max(1) + 1;
    let each = (growth.trials / steps).max(1);
    let mut from = range.from;
    let factor = libm::pow(range.to / range.from, 1.0 / steps as f64);
    for left in (0..steps).rev() {
        if left <= steps / UNPRICED && prices.take().is_some() {
            at = relieve(graph, nodes, at)?;
        }
        if from <= 0.0 || (context.time_up)() {
            break;
        }
        let schedule = CoolingSchedule {
            trials: each,
            from,
            to: from * factor,
        };
        at = if left > 0 {
            let percent = MIN_PART_SIZE * libm::pow(growth.largest / MIN_PART_SIZE, rng.unit());
            let level = merged(graph, &at, &nodes.share(percent), rng);
            let costs = CostTable::new(&level.graph, nodes, level.up(&at));
            level.down(&run_step(costs, schedule, prices.as_mut(), context, rng).0)
        } else {
            // The last step moves single services.
            run_step(
                CostTable::new(graph, nodes, at),
                schedule,
                prices.as_mut(),
                context,
                rng,
            )
            .1
        };
        from *= factor;
    }
    if prices.is_some() {
        at = relieve(graph, nodes, at)?;
    }
    Some(at)
}

/// Runs one cooling step and returns the last and the best placement. If prices replace hard
/// capacities, returns the last one twice.
fn run_step(
    mut costs: CostTable<'_>,
    schedule: CoolingSchedule,
    prices: Option<&mut ResourcePrices>,
    context: &mut SearchContext<'_>,
    rng: &mut FastRng,
) -> (Vec<u32>, Vec<u32>) {
    let Some(prices) = prices else {
        let (tried, best) = costs.anneal(schedule, rng, context.time_up);
        context.trials += tried;
        return (costs.at, best);
    };
    let schedule = CoolingSchedule {
        trials: PRICED_STEP * costs.graph.active.len() as u64,
        ..schedule
    };
    context.trials += costs.sample(schedule, prices, rng, context.time_up);
    (costs.at.clone(), costs.at)
}

/// Removes all overload from a placement, or returns `None` if that fails.
fn relieve(graph: &Graph, nodes: &NodeData, at: Vec<u32>) -> Option<Vec<u32>> {
    let mut costs = CostTable::new(graph, nodes, at);
    costs.relieve().then_some(costs.at)
}

/// Places services by decreasing demand, each on its allowed node with the most free capacity.
/// Returns `None` if one does not fit.
pub(super) fn pack(graph: &Graph, nodes: &NodeData) -> Option<Vec<u32>> {
    let Ok(count) = u32::try_from(nodes.count) else {
        return None;
    };
    let mut remaining = nodes.free.clone();
    let mut order: Vec<u32> = (0..).take(graph.services).collect();
    order.sort_by_key(|service| std::cmp::Reverse(graph.demand(*service).iter().max().copied()));
    let mut at = vec![0; graph.services];
    for service in order {
        let asked = graph.demand(service);
        let left = |node: u32| {
            &remaining
                [node as usize * nodes.resource_count..(node as usize + 1) * nodes.resource_count]
        };
        let node = (0..count)
            .filter(|&node| {
                graph.allows(service, node)
                    && asked
                        .iter()
                        .zip(left(node))
                        .all(|(asked, left)| asked <= left)
            })
            .max_by_key(|node| left(*node).first().copied())?;
        let first = node as usize * nodes.resource_count;
        remaining[first..first + nodes.resource_count]
            .iter_mut()
            .zip(asked)
            .for_each(|(left, asked)| *left -= asked);
        at[service as usize] = node;
    }
    Some(at)
}

/// Randomly merges co-located, communicating services into clusters whose demand is at most
/// `max_demand`, favouring links with heavy traffic.
pub(super) fn merged(
    graph: &Graph,
    at: &[u32],
    max_demand: &[i64],
    rng: &mut FastRng,
) -> CoarsenedGraph {
    let mut parts = UnionFind::new(graph);
    for (a, b) in bonds(graph, at, rng) {
        parts.join(a, b, (graph, max_demand));
    }
    let (part_of, count) = parts.numbered();
    CoarsenedGraph::new(graph, part_of, count)
}

/// Merges communicating services for which `agree` returns `true` into clusters whose demand is at
/// most `max_demand`.
pub(super) fn together(
    graph: &Graph,
    agree: impl Fn(u32, u32) -> bool,
    max_demand: &[i64],
) -> CoarsenedGraph {
    let mut parts = UnionFind::new(graph);
    for pair in graph
        .pairs()
        .iter()
        .filter(|pair| agree(pair.ends.0, pair.ends.1))
    {
        parts.join(pair.ends.0, pair.ends.1, (graph, max_demand));
    }
    let (part_of, count) = parts.numbered();
    CoarsenedGraph::new(graph, part_of, count)
}

/// Returns the pairs of co-located, communicating services in random order, with heavy traffic
/// tending to come first. The sort key is an exponential variate whose rate is the pair's traffic.
fn bonds(graph: &Graph, at: &[u32], rng: &mut FastRng) -> Vec<(u32, u32)> {
    let pairs = graph.pairs();
    // Non-negative floats sort like their bits, and sorting integers is several times faster.
    let mut keys = vec![0; pairs.len()];
    let mut count = 0;
    for (number, pair) in (0u64..).zip(pairs) {
        // A branch would be unpredictable here. The key of a pair on different nodes is written
        // anyway and overwritten by the next key.
        let time = tolerance(rng.word()) * pair.per_traffic;
        keys[count] = (u64::from(time.to_bits()) << 32) | number;
        count += usize::from(at[pair.ends.0 as usize] == at[pair.ends.1 as usize]);
    }
    let keys = &mut keys[..count];
    keys.sort_unstable();
    keys.iter()
        .map(|key| pairs[(key & 0xFFFF_FFFF) as usize].ends)
        .collect()
}

/// A union-find structure over services that tracks each set's total demand.
struct UnionFind {
    /// Parent of each service. A representative is its own parent.
    parent: Vec<u32>,
    /// Total demand of each set by resource, stored at the set's representative.
    asked: Vec<i64>,
    resource_count: usize,
}

#[allow(clippy::cast_possible_truncation)] // There are fewer than 2^32 services.
impl UnionFind {
    fn new(graph: &Graph) -> Self {
        let services = 0..graph.services as u32;
        let asked: Vec<i64> = services
            .clone()
            .flat_map(|service| graph.demand(service))
            .copied()
            .collect();
        Self {
            parent: services.collect(),
            resource_count: asked.len() / graph.services.max(1),
            asked,
        }
    }

    fn find(&mut self, service: u32) -> u32 {
        let mut node = service;
        while self.parent[node as usize] != node {
            self.parent[node as usize] = self.parent[self.parent[node as usize] as usize];
            node = self.parent[node as usize];
        }
        node
    }

    /// Unites the sets of two services, unless their allowed nodes differ or their total demand
    /// would exceed `max_demand`.
    fn join(&mut self, a: u32, b: u32, (graph, max_demand): (&Graph, &[i64])) {
        let a = self.find(a);
        let b = self.find(b);
        if a == b || graph.class(a) != graph.class(b) {
            return;
        }
        let first = a as usize * self.resource_count;
        let second = b as usize * self.resource_count;
        if (0..self.resource_count).all(|resource| {
            self.asked[first + resource].saturating_add(self.asked[second + resource])
                <= max_demand[resource]
        }) {
            for resource in 0..self.resource_count {
                self.asked[first + resource] =
                    self.asked[first + resource].saturating_add(self.asked[second + resource]);
            }
            self.parent[b as usize] = a;
        }
    }

    /// Returns the index of each service's set, and the number of sets.
    fn numbered(mut self) -> (Vec<u32>, usize) {
        let mut number = vec![u32::MAX; self.parent.len()];
        let mut part_of = Vec::with_capacity(number.len());
        let mut parts = 0;
        for service in 0..number.len() as u32 {
            let root = self.find(service) as usize;
            if number[root] == u32::MAX {
                number[root] = parts;
                parts += 1;
            }
            part_of.push(number[root]);
        }
        (part_of, parts as usize)
    }
}
