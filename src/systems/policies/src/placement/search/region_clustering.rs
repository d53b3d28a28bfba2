//! Clusters nearby nodes into regions, so that services can be assigned to regions first.

use super::problem_properties::is_small;
use crate::placement::problem::{Draft, Host, ServiceIndex};
use crate::placement::sequential_scheduling::Cluster;
use crate::placement::{Placement, Problem};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Delay;

/// Initial maximum size of merged services, in percent of a region.
pub(super) const REGION_PART: u64 = 100;

/// Minimum number of nodes for forming regions.
const MIN_NODES: usize = 6;

/// Regions count as distinct if adding one more centre shrinks the largest region radius by this
/// factor.
const MIN_RADIUS_DROP: f64 = 2.0;

/// Percentage of a node's free capacity that counts as usable in small problems, since indivisible
/// services never fill a node completely. Large problems instead reserve `GRAIN` times the mean
/// service demand on each node.
const SMALL_PERCENT: u64 = 97;
const GRAIN: f64 = 0.3;

/// A problem whose nodes are regions, and the region of each original node.
#[derive(Debug)]
pub(super) struct RegionProblem {
    pub(super) problem: Problem,
    region_of: Vec<usize>,
    /// True if the nodes form clearly separate clusters, rather than being evenly spread out.
    pub(super) lie_apart: bool,
}

impl RegionProblem {
    /// Clusters the nodes, or returns `None` if there are too few. A service that is restricted to
    /// some nodes is restricted to their regions.
    pub(super) fn new(problem: &Problem) -> Option<Self> {
        let nodes = problem.hosts().len();
        if nodes < MIN_NODES {
            return None;
        }
        let (centres, lie_apart) = centres(problem);
        let region_of = nearest(problem, &centres);
        let problem = Problem::new(region_draft(problem, &region_of)).ok()?;
        Some(Self {
            problem,
            region_of,
            lie_apart,
        })
    }

    pub(super) fn groups(&self) -> Vec<Vec<NodeIndex>> {
        let mut groups = vec![Vec::new(); self.problem.hosts().len()];
        self.region_of
            .iter()
            .enumerate()
            .for_each(|(node, region)| groups[*region].push(node));
        groups
    }

    /// Maps a placement on nodes to a placement on regions.
    pub(super) fn up(&self, placement: &Placement) -> Placement {
        Placement::new(
            placement
                .nodes()
                .iter()
                .map(|node| self.region_of[*node])
                .collect(),
        )
    }

    /// Places services on nodes within their `chosen` regions.
    ///
    /// A service whose node in `base` is already in its chosen region stays there. The others are
    /// placed in order of traffic, each on its cheapest node with free capacity, within its region
    /// if possible.
    pub(super) fn grow(
        &self,
        problem: &Problem,
        chosen: &Placement,
        base: Option<&Placement>,
    ) -> Placement {
        let mut cluster = Cluster::empty(problem);
        for (service, node) in base.into_iter().flat_map(Placement::iter) {
            if self.region_of[node] == chosen.node(service) {
                cluster.put(service, node);
            }
        }
        let new: Vec<ServiceIndex> = order_by_traffic(problem)
            .into_iter()
            .filter(|service| cluster.node(*service).is_none())
            .collect();
        for service in new {
            let row = row(&cluster, service);
            let candidates = cluster.candidates(service);
            let key = |node: &NodeIndex| {
                (
                    self.region_of[*node] != chosen.node(service),
                    row[*node],
                    std::cmp::Reverse(cluster.loads().asked(*node).first().copied().unwrap_or(0)),
                )
            };
            let best = candidates.into_iter().min_by(|a, b| {
                let a = key(a);
                let b = key(b);
                a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)).then(a.2.cmp(&b.2))
            });
            let node = best.unwrap_or_else(|| cluster.least_bad(service));
            cluster.put(service, node);
        }
        cluster
            .complete()
            .unwrap_or_else(|| crate::placement::start(problem))
    }
}

/// Returns, for each node, the cost of `service`'s traffic with the already placed services if it
/// ran there.
fn row(cluster: &Cluster<'_>, service: ServiceIndex) -> Vec<f64> {
    let problem = cluster.problem();
    let mut row = vec![0.0; problem.hosts().len()];
    for link in problem.links(service) {
        if let Some(node) = cluster.node(link.peer) {
            let delays = problem
                .delays_to(node)
                .iter()
                .zip(problem.delays_from(node));
            row.iter_mut()
                .zip(delays)
                .for_each(|(cost, (to, from))| *cost += link.there * to + link.back * from);
        }
    }
    row
}

/// Converts traffic to an integer sort key, saturating.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
fn to_bytes(kilobytes: f64) -> u64 {
    (kilobytes * 1000.0) as u64
}

/// Orders services greedily, so that each has the most traffic with the services before it.
fn order_by_traffic(problem: &Problem) -> Vec<ServiceIndex> {
    let services = problem.services().len();
    let mut pull = vec![0u64; services];
    let mut heap: std::collections::BinaryHeap<(u64, u64, std::cmp::Reverse<ServiceIndex>)> = (0
        ..services)
        .map(|service| {
            let total = problem
                .links(service)
                .iter()
                .map(|link| to_bytes(link.there + link.back))
                .sum();
            (0, total, std::cmp::Reverse(service))
        })
        .collect();
    let mut order = Vec::with_capacity(services);
    let mut visited = vec![false; services];
    while let Some((_, _, std::cmp::Reverse(service))) = heap.pop() {
        if std::mem::replace(&mut visited[service], true) {
            continue;
        }
        order.push(service);
        for link in problem
            .links(service)
            .iter()
            .filter(|link| !visited[link.peer])
        {
            pull[link.peer] = pull[link.peer].saturating_add(to_bytes(link.there + link.back));
            heap.push((pull[link.peer], 0, std::cmp::Reverse(link.peer)));
        }
    }
    order
}

fn distance(problem: &Problem, a: NodeIndex, b: NodeIndex) -> f64 {
    problem.delay_ms(a, b) + problem.delay_ms(b, a)
}

/// Picks region centres by farthest-point sampling. Also returns `true` if the regions are clearly
/// separate.
///
/// The number of centres is the one at which the largest region radius drops most steeply, or about
/// √nodes if there is no steep drop.
fn centres(problem: &Problem) -> (Vec<NodeIndex>, bool) {
    let usual = problem.hosts().len().isqrt();
    let min_count = (usual / 2).max(2);
    let max_count = (3 * usual).min(problem.hosts().len() / 2);
    let mut centres = vec![0];
    let mut nearest: Vec<f64> = (0..problem.hosts().len())
        .map(|node| distance(problem, node, 0))
        .collect();
    let mut chosen = usual;
    let mut steepest = MIN_RADIUS_DROP;
    let mut before = f64::INFINITY;
    let mut lie_apart = false;
    while centres.len() <= max_count {
        let Some(next) = (0..nearest.len()).max_by(|a, b| nearest[*a].total_cmp(&nearest[*b]))
        else {
            break;
        };
        // The largest distance from any node to its nearest centre.
        let radius = nearest[next];
        if centres.len() >= min_count && before > radius * steepest {
            (chosen, steepest) = (
                centres.len(),
                if radius > 0.0 {
                    before / radius
                } else {
                    f64::INFINITY
                },
            );
            lie_apart = true;
        }
        before = radius;
        centres.push(next);
        for (node, nearest) in nearest.iter_mut().enumerate() {
            *nearest = nearest.min(distance(problem, node, next));
        }
    }
    centres.truncate(chosen);
    (centres, lie_apart)
}

fn nearest(problem: &Problem, centres: &[NodeIndex]) -> Vec<usize> {
    (0..problem.hosts().len())
        .map(|node| {
            (0..centres.len())
                .min_by(|a, b| {
                    distance(problem, node, centres[*a]).total_cmp(&distance(
                        problem,
                        node,
                        centres[*b],
                    ))
                })
                .unwrap_or(0)
        })
        .collect()
}

fn region_draft(problem: &Problem, region_of: &[usize]) -> Draft {
    let count = region_of.iter().max().map_or(0, |max| max + 1);
    let mut hosts: Vec<Host> = Vec::new();
    for region in 0..count {
        let members = (0..region_of.len()).filter(|node| region_of[*node] == region);
        let capacity: Vec<u64> = (0..problem.resources().len())
            .map(|resource| {
                members
                    .clone()
                    .map(|node| usable_capacity(problem, node, resource))
                    .sum()
            })
            .collect();
        hosts.push(Host {
            name: longhaul_core::topology::NodeName::numbered(region + 1),
            used: vec![0; capacity.len()],
            capacity,
        });
    }
    let mut delays = Vec::with_capacity(count * count);
    for (from, to) in (0..count * count).map(|index| (index / count, index % count)) {
        let mut sum = (0.0, 0.0f64);
        for a in (0..region_of.len()).filter(|node| region_of[*node] == from) {
            for b in (0..region_of.len()).filter(|node| region_of[*node] == to) {
                sum = (sum.0 + problem.delay_ms(a, b), sum.1 + 1.0);
            }
        }
        let mean = if from == to {
            0.0
        } else {
            sum.0 / sum.1.max(1.0)
        };
        delays.push(Delay::from_millis_f64(mean).unwrap_or(Delay::ZERO));
    }
    let mut services = problem.services().to_vec();
    for service in &mut services {
        service.current = None;
        if let Some(allowed) = &mut service.allowed {
            for node in allowed.iter_mut() {
                *node = region_of[*node];
            }
            allowed.sort_unstable();
            allowed.dedup();
        }
    }
    Draft {
        hosts,
        delays,
        services,
        edges: problem.edges().to_vec(),
        resources: problem.resources().to_vec(),
        weights: problem.draft().weights,
        objective: *problem.objective(),
    }
}

/// Returns the capacity of a node that indivisible services can use.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // A part of a whole number.
fn usable_capacity(problem: &Problem, node: NodeIndex, resource: usize) -> u64 {
    let free = problem.free(node)[resource];
    let services = problem.services().len();
    if is_small(problem) {
        return free / 100 * SMALL_PERCENT;
    }
    let asked: f64 = (0..services)
        .map(|service| problem.demand(service)[resource] as f64)
        .sum();
    (free as f64 - GRAIN * asked / services as f64).max(0.0) as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::generate::{Shape, generate};
    use longhaul_core::random::unit_interval;
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    fn problem(nodes: usize, seed: u64) -> Problem {
        let shape = Shape {
            services: 60,
            nodes,
            application: 20,
            edges: 1.3,
            fill: 0.6,
        };
        Problem::new(generate(shape, &mut ChaCha8Rng::seed_from_u64(seed))).expect("a problem")
    }

    /// The test problem has regions of about eight nodes, with delays of 1 to 40 ms between regions
    /// and 0.5 ms within them.
    #[test]
    fn finds_distinct_regions() {
        for (nodes, count) in [(40, 5), (64, 8), (100, 13)] {
            let regions = RegionProblem::new(&problem(nodes, 1)).expect("regions");
            let apart = (0..nodes)
                .filter(|node| regions.region_of[*node] != regions.region_of[node % count])
                .count();
            assert!(
                apart == 0 && regions.problem.hosts().len() == count,
                "{nodes} nodes: {:?}",
                regions.region_of
            );
            assert!(regions.lie_apart);
        }
    }

    /// Delays are uniformly random from 2 to 32 ms.
    #[test]
    fn random_delays_give_no_distinct_regions() {
        let shape = Shape {
            services: 200,
            nodes: 40,
            application: 20,
            edges: 1.3,
            fill: 0.6,
        };
        for seed in 1..=5 {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            let mut draft = generate(shape, &mut rng);
            for (index, delay) in draft.delays.iter_mut().enumerate() {
                let ms = if index / 40 == index % 40 {
                    0.0
                } else {
                    2.0 + 30.0 * unit_interval(&mut rng)
                };
                *delay = Delay::from_millis_f64(ms).expect("a delay");
            }
            let regions =
                RegionProblem::new(&Problem::new(draft).expect("a problem")).expect("some");
            assert!(!regions.lie_apart, "{:?}", regions.region_of);
        }
    }

    /// Services that are already in their assigned region keep their node, and all others move to
    /// their assigned region.
    #[test]
    fn only_services_assigned_to_another_region_move() {
        let problem = problem(40, 2);
        let regions = RegionProblem::new(&problem).expect("regions");
        let base = Placement::new((0..60).map(|service| service % 40).collect());
        let mut chosen = regions.up(&base);
        let elsewhere = (chosen.node(7) + 1) % regions.problem.hosts().len();
        chosen.set(7, elsewhere);
        let grown = regions.grow(&problem, &chosen, Some(&base));
        let moved: Vec<ServiceIndex> = (0..60)
            .filter(|service| grown.node(*service) != base.node(*service))
            .collect();
        assert_eq!(moved, [7]);
        assert_eq!(regions.up(&grown), chosen);
    }
}
