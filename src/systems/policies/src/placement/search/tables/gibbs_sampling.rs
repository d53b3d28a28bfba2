//! Gibbs sampling on a table of costs, with prices instead of hard capacities.
//!
//! Each sample moves a service to a node drawn from the Boltzmann distribution (Geman and Geman
//! 1984, <https://doi.org/10.1109/TPAMI.1984.4767596>), using the Gumbel-max trick.
//!
//! If all attractive nodes are full, most trials of [`anneal`](super::anneal) are swaps that find
//! no partner. Here nodes may be overloaded instead. Each resource has a price, like a Lagrange
//! multiplier, which rises while demand exceeds capacity and falls otherwise.
//! [`CostTable::relieve`] removes the small overload that remains.

use std::sync::LazyLock;

use super::cost_table::CostTable;
use super::node_data::NodeData;
use crate::placement::TimeUp;
use crate::placement::search::anneal::CoolingSchedule;
use crate::placement::search::delay_table::FastRng;

/// Maximum number of samples between temperature updates, price updates and deadline checks.
const BATCH: u64 = 256;

/// Weight of the overload penalty, as a multiple of the temperature. It is the penalty for a
/// service as large as a node, on a node that is at twice its capacity.
const PRESSURE: f32 = 2000.0;
/// Step size of the price update after each batch, as a multiple of the temperature.
const RISE: f32 = 200.0;

/// Size of the table of Gumbel noise, a power of two. Each sample reads one entry per node, so the
/// table is padded by `MAX_NODES` entries, which limits the number of nodes.
const NOISE: usize = 8192;
const MAX_NODES: usize = 1024;

#[allow(clippy::cast_possible_truncation)] // Seven digits are enough.
static GUMBEL: LazyLock<Vec<f32>> = LazyLock::new(|| {
    let mut rng = FastRng::new(1);
    // The offset keeps the uniform sample strictly between 0 and 1.
    (0..NOISE + MAX_NODES)
        .map(|_| -libm::log(-libm::log(rng.unit() + f64::EPSILON / 4.0)) as f32)
        .collect()
});

/// The price (Lagrange multiplier) of each resource on each node. Resource amounts are fractions of
/// the largest node's capacity.
#[derive(Debug, Clone)]
pub(super) struct ResourcePrices {
    /// Lagrange multipliers by resource and node.
    values: Vec<f32>,
    /// For each resource, the reciprocal of the largest node's capacity.
    scale: Vec<f32>,
}

#[allow(clippy::cast_possible_truncation)] // Seven digits are enough.
impl ResourcePrices {
    /// Creates zero prices, or returns `None` if there are too many nodes.
    pub(super) fn new(nodes: &NodeData) -> Option<Self> {
        let largest = nodes.share(100.0);
        let scale = largest
            .iter()
            .map(|capacity| 1.0 / (*capacity).max(1) as f32)
            .collect();
        (nodes.count <= MAX_NODES).then(|| Self {
            values: vec![0.0; nodes.resource_count * nodes.count],
            scale,
        })
    }

    /// Returns the overload by resource and node, as a fraction of the largest node's capacity.
    /// Negative values are free capacity.
    fn over(&self, costs: &CostTable<'_>) -> Vec<f32> {
        let nodes = 0..u32::try_from(costs.nodes.count).unwrap_or(u32::MAX);
        let resources = self.scale.iter().enumerate();
        resources
            .flat_map(|(resource, scale)| {
                nodes
                    .clone()
                    .map(move |node| -(costs.left(node)[resource] as f32) * scale)
            })
            .collect()
    }

    /// Updates the prices after a batch at temperature `heat`.
    fn update(&mut self, over: &[f32], heat: f32) {
        for (price, over) in self.values.iter_mut().zip(over) {
            *price = (*price + RISE * heat * over).max(0.0);
        }
    }
}

/// Buffers that are reused between samples.
struct SampleBuffers {
    /// Overload by resource and node, as a fraction of the largest node's capacity.
    over: Vec<f32>,
    /// Demand of the service being resampled, by resource.
    asked: Vec<f32>,
    /// Score of each node for the service being resampled; the lowest wins.
    value: Vec<f32>,
}

impl CostTable<'_> {
    /// Anneals with overload allowed, until the cooling schedule ends or time is up. Returns the
    /// number of samples.
    #[allow(clippy::cast_possible_truncation)] // Seven digits are enough.
    pub(super) fn sample(
        &mut self,
        schedule: CoolingSchedule,
        prices: &mut ResourcePrices,
        rng: &mut FastRng,
        time_up: TimeUp<'_>,
    ) -> u64 {
        let batch = BATCH.min(self.graph.active.len() as u64);
        let factor = libm::pow(
            schedule.to / schedule.from,
            batch as f64 / schedule.trials.max(1) as f64,
        );
        let mut temperature = schedule.from;
        let mut done = 0;
        let over = prices.over(self);
        let mut scratch = SampleBuffers {
            over,
            asked: vec![0.0; prices.scale.len()],
            value: vec![0.0; self.nodes.count],
        };
        while done < schedule.trials && batch > 0 && !time_up() {
            let heat = temperature as f32;
            (0..batch).for_each(|_| self.draw(heat, prices, &mut scratch, rng.word()));
            prices.update(&scratch.over, heat);
            done += batch;
            temperature *= factor;
        }
        done
    }

    /// Resamples the node of a random service.
    #[allow(clippy::cast_possible_truncation)] // Few bits.
    fn draw(&mut self, heat: f32, prices: &ResourcePrices, scratch: &mut SampleBuffers, word: u64) {
        let graph = self.graph;
        let count = self.nodes.count;
        let service = graph.active[(((word >> 32) * graph.active.len() as u64) >> 32) as usize];
        let home = self.at[service as usize];
        let SampleBuffers { over, asked, value } = scratch;
        let demand = graph.demand(service).iter().zip(&prices.scale);
        asked
            .iter_mut()
            .zip(demand)
            .for_each(|(asked, (demand, scale))| *asked = *demand as f32 * scale);
        let noise = &GUMBEL[word as usize & (NOISE - 1)..][..count];
        let costs = self.row(service).iter().zip(noise);
        value
            .iter_mut()
            .zip(costs)
            .for_each(|(value, (cost, noise))| *value = cost - heat * noise);
        let resources = asked.iter().zip(
            over.chunks_exact_mut(count)
                .zip(prices.values.chunks_exact(count)),
        );
        for (asked, (over, prices)) in resources {
            // Exclude the service's own demand from its node.
            over[home as usize] -= asked;
            let pressure = PRESSURE * heat;
            for (value, (over, price)) in value.iter_mut().zip(over.iter().zip(prices)) {
                *value += asked * (price + pressure * (over + asked * 0.5).max(0.0));
            }
        }
        let mut to = home;
        let mut least = f32::INFINITY;
        for (node, value) in (0u32..).zip(&*value) {
            (to, least) = if *value < least {
                (node, *value)
            } else {
                (to, least)
            };
        }
        asked
            .iter()
            .zip(over.chunks_exact_mut(count))
            .for_each(|(asked, over)| over[to as usize] += asked);
        if to != home {
            self.shift(service, to);
        }
    }

    /// Moves services off overloaded nodes, starting with the lowest cost per unit of capacity
    /// freed. Returns whether all overload was removed.
    #[allow(clippy::cast_possible_truncation)] // There are fewer than 2^32 nodes.
    pub(super) fn relieve(&mut self) -> bool {
        for node in 0..self.nodes.count as u32 {
            while self.left(node).iter().any(|left| *left < 0) {
                let Some((service, to)) = self.best_eviction(node) else {
                    return false;
                };
                self.shift(service, to);
            }
        }
        true
    }

    /// Chooses the best service to evict from an overloaded node, and the node to move it to.
    #[allow(clippy::cast_possible_truncation)] // There are fewer than 2^32 nodes.
    fn best_eviction(&self, node: u32) -> Option<(u32, u32)> {
        let mut best = (f32::INFINITY, None);
        for service in self.members(node, 0).1 {
            let relief = self.graph.demand(*service).iter().zip(self.left(node));
            let relief = relief
                .map(|(asked, left)| (*asked).min((-left).max(0)) as f32)
                .sum::<f32>();
            let others = (0..self.nodes.count as u32)
                .filter(|to| *to != node && self.has_room(*to, *service));
            for to in others.filter(|_| relief > 0.0) {
                let price = (self.cost(*service, to) - self.cost(*service, node)) / relief;
                best = if price < best.0 {
                    (price, Some((*service, to)))
                } else {
                    best
                };
            }
        }
        best.1
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::contract_tests::brute_force;
    use crate::placement::generate::{Shape, generate};
    use crate::placement::problem::Resource;
    use crate::placement::search::multilevel_annealing::SearchContext;
    use crate::placement::search::tables::compact_service_graph::Graph;
    use crate::placement::search::tables::construction::{Growth, grow, pack};
    use crate::placement::{IGNORE_PROGRESS, NO_DEADLINE, Problem};
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    const SHAPE: Shape = Shape {
        services: 60,
        nodes: 6,
        application: 60,
        edges: 2.0,
        fill: 0.9,
    };

    /// With one movable service and ample capacity, the sampled nodes follow the Boltzmann
    /// distribution.
    #[test]
    fn samples_follow_boltzmann_distribution() {
        let mut draft = generate(
            Shape {
                services: 4,
                fill: 0.05,
                ..SHAPE
            },
            &mut ChaCha8Rng::seed_from_u64(2),
        );
        for (node, service) in (1..).zip(&mut draft.services[1..4]) {
            service.allowed = Some(vec![node]);
            service.current = Some(node);
        }
        let problem = Problem::new(draft).expect("a problem");
        let nodes = NodeData::new(&problem);
        let graph = Graph::new(&problem, &nodes);
        let mut costs = CostTable::new(&graph, &nodes, vec![0, 1, 2, 3]);
        let heat = f64::from(costs.row(0).iter().copied().fold(0.0, f32::max)) / 2.0;
        let chances: Vec<f64> = costs
            .row(0)
            .iter()
            .map(|cost| libm::exp(-f64::from(*cost) / heat))
            .collect();
        let mut rng = FastRng::new(1);
        let mut prices = ResourcePrices::new(&nodes).expect("prices");
        let mut observed = [0.0; 6];
        for _ in 0..40_000 {
            let schedule = CoolingSchedule {
                trials: 4,
                from: heat,
                to: heat,
            };
            assert_eq!(
                costs.sample(schedule, &mut prices, &mut rng, NO_DEADLINE),
                4
            );
            observed[costs.at[0] as usize] += 1.0 / 40_000.0;
            assert_eq!(costs.at[1..], [1, 2, 3]);
        }
        for (observed, chance) in observed.iter().zip(&chances) {
            let expected = chance / chances.iter().sum::<f64>();
            assert!(
                (observed - expected).abs() < 0.02,
                "{observed}, not {expected}"
            );
        }
    }

    /// With full nodes, two resources and restricted services, the overload stays small and can be
    /// removed.
    #[test]
    fn resource_prices_keep_overload_small() {
        let mut draft = generate(SHAPE, &mut ChaCha8Rng::seed_from_u64(4));
        draft.resources.push(Resource {
            name: "memory".to_owned(),
            unit: 1,
        });
        draft
            .hosts
            .iter_mut()
            .for_each(|host| (host.capacity.push(80), host.used.push(0)).1);
        draft
            .services
            .iter_mut()
            .enumerate()
            .for_each(|(index, service)| service.demand.push(index as u64 % 14));
        for service in (0..60).step_by(7) {
            draft.services[service].allowed = Some(vec![service % 6, (service + 1) % 6]);
        }
        let problem = Problem::new(draft).expect("a problem");
        let nodes = NodeData::new(&problem);
        let graph = Graph::new(&problem, &nodes);
        let mut costs = CostTable::new(&graph, &nodes, pack(&graph, &nodes).expect("it fits"));
        let mut rng = FastRng::new(1);
        let mut prices = ResourcePrices::new(&nodes).expect("prices");
        let from = costs.typical_cost_increase(&mut rng) / 2.0;
        let tried = costs.sample(
            CoolingSchedule {
                trials: 200_000,
                from,
                to: from / 50.0,
            },
            &mut prices,
            &mut rng,
            NO_DEADLINE,
        );
        assert!((200_000..200_060).contains(&tried), "{tried}");
        let over = prices.over(&costs);
        assert!(over.iter().all(|over| *over < 0.1), "{over:?}");
        assert!(
            prices.values.iter().any(|price| *price > 0.0),
            "nobody wants what is full"
        );
        assert!(costs.relieve() && costs.fits());
        let placement = costs.placement();
        assert!(
            placement
                .iter()
                .all(|(service, node)| problem.allows(service, node))
        );
        let total = costs.total;
        let exact = brute_force(&problem, &placement).traffic.as_kb_ms();
        assert!(
            (total - exact).abs() <= 1e-4 * exact,
            "{total}, not {exact}"
        );
        let none = costs.sample(
            CoolingSchedule {
                trials: 100,
                from,
                to: from,
            },
            &mut prices,
            &mut rng,
            &|| true,
        );
        assert_eq!(none, 0, "the time is up");
    }

    /// Each of two nodes can hold one service, so three do not fit, with or without prices.
    #[test]
    fn overload_removal_reports_infeasibility() {
        let mut draft = generate(
            Shape {
                services: 3,
                nodes: 2,
                ..SHAPE
            },
            &mut ChaCha8Rng::seed_from_u64(1),
        );
        draft
            .hosts
            .iter_mut()
            .for_each(|host| host.capacity = vec![1000]);
        draft
            .services
            .iter_mut()
            .for_each(|service| service.demand = vec![600]);
        for (count, fits) in [(2, true), (3, false)] {
            let mut draft = draft.clone();
            draft.services.truncate(count);
            draft
                .edges
                .retain(|edge| edge.from < count && edge.to < count);
            let problem = Problem::new(draft).expect("a problem");
            let nodes = NodeData::new(&problem);
            let graph = Graph::new(&problem, &nodes);
            let mut costs = CostTable::new(&graph, &nodes, vec![0; count]);
            assert_eq!((costs.relieve(), costs.fits()), (fits, fits));
            let growth = Growth {
                trials: 1000,
                largest: 20.0,
                priced: true,
            };
            let mut context = SearchContext {
                trials: 0,
                time_up: NO_DEADLINE,
                on_progress: IGNORE_PROGRESS,
            };
            let found = grow((&graph, &nodes), growth, &mut context, &mut FastRng::new(1));
            assert_eq!(found.is_some_and(|found| found.fits()), fits);
        }
    }
}
