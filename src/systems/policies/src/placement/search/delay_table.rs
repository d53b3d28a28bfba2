//! Lookup tables for annealing trials: the delays in both directions, each node's nearest
//! neighbours, and cheap random numbers.

use std::sync::LazyLock;

use crate::placement::Problem;
use longhaul_core::topology::NodeIndex;

/// Number of nearest neighbours stored per node.
const NEAR: usize = 8;

/// Number of entries in the table of Metropolis acceptance thresholds.
const STEPS: u16 = 4096;

/// Per-node delays and nearest neighbours, precomputed for annealing. Coarsened problems share the
/// original problem's table.
#[derive(Debug)]
pub(super) struct DelayTable {
    nodes: usize,
    /// The delays in both directions for each pair of nodes, in milliseconds and row-major order.
    delays: Vec<[f64; 2]>,
    /// Up to [`NEAR`] nearest neighbours of each node, nearest first.
    near: Vec<NodeIndex>,
    near_count: usize,
    /// Quantiles of the exponential distribution, used as Metropolis acceptance thresholds.
    tolerance: &'static [f64],
}

/// Quantiles of the exponential distribution, computed once and shared by all problems.
static LOGARITHMS: LazyLock<Vec<f64>> = LazyLock::new(|| {
    (0..STEPS)
        .map(|step| -libm::log((f64::from(step) + 0.5) / f64::from(STEPS)))
        .collect()
});

impl DelayTable {
    pub(super) fn new(problem: &Problem) -> Self {
        let nodes = problem.hosts().len();
        let rows = (0..nodes).flat_map(|node| {
            problem
                .delays_from(node)
                .iter()
                .zip(problem.delays_to(node))
        });
        let delays: Vec<[f64; 2]> = rows.map(|(there, back)| [*there, *back]).collect();
        let near_count = NEAR.min(nodes.saturating_sub(1));
        let mut near = Vec::with_capacity(nodes * near_count);
        for node in 0..nodes {
            let round_trip = |other: &NodeIndex| {
                delays[node * nodes + *other][0] + delays[node * nodes + *other][1]
            };
            let mut others: Vec<NodeIndex> = (0..nodes).filter(|other| *other != node).collect();
            let nearer = |a: &NodeIndex, b: &NodeIndex| {
                round_trip(a).total_cmp(&round_trip(b)).then(a.cmp(b))
            };
            if near_count < others.len() {
                others.select_nth_unstable_by(near_count, nearer);
                others.truncate(near_count);
            }
            others.sort_by(nearer);
            near.extend(others);
        }
        Self {
            nodes,
            delays,
            near,
            near_count,
            tolerance: &LOGARITHMS,
        }
    }

    /// Returns the delays from and to `node`, indexed by the other node.
    pub(super) fn row(&self, node: NodeIndex) -> &[[f64; 2]] {
        &self.delays[node * self.nodes..(node + 1) * self.nodes]
    }

    /// Draws a node near `node`, or returns `node` itself if there is no other.
    pub(super) fn near(&self, node: NodeIndex, rng: &mut FastRng) -> NodeIndex {
        let near = &self.near[node * self.near_count..(node + 1) * self.near_count];
        near.get(rng.below(near.len())).copied().unwrap_or(node)
    }

    /// Draws a Metropolis acceptance threshold: the largest cost increase to accept, as a multiple
    /// of the temperature.
    pub(super) fn tolerance(&self, rng: &mut FastRng) -> f64 {
        self.tolerance[rng.below(self.tolerance.len())]
    }
}

/// A cheap `SplitMix64` generator. An annealing trial needs several random numbers, and
/// `ChaCha8Rng` would dominate its running time.
#[derive(Debug)]
pub(super) struct FastRng(u64);

impl FastRng {
    pub(super) fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// Draws from `0..count` with a bias of at most `count` / 2^32. Returns 0 if `count` is 0.
    #[allow(clippy::cast_possible_truncation)] // Less than `count`.
    pub(super) fn below(&mut self, count: usize) -> usize {
        (((self.mixed() >> 32) * count as u64) >> 32) as usize
    }

    /// Draws 64 random bits.
    pub(super) fn word(&mut self) -> u64 {
        let mixed = self.mixed();
        mixed ^ (mixed >> 31)
    }

    /// Draws uniformly from [0, 1).
    pub(super) fn unit(&mut self) -> f64 {
        (self.word() >> 11) as f64 / (1u64 << 53) as f64
    }

    /// Advances `SplitMix64` without its final xorshift, which is enough for the upper 32 bits.
    fn mixed(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::generate::{Shape, generate};
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    #[test]
    fn draws_are_uniform_and_follow_metropolis() {
        let shape = Shape {
            services: 4,
            nodes: 12,
            application: 4,
            edges: 1.0,
            fill: 0.5,
        };
        let problem =
            Problem::new(generate(shape, &mut ChaCha8Rng::seed_from_u64(1))).expect("a problem");
        let delay_table = DelayTable::new(&problem);
        let mut rng = FastRng::new(7);
        let mut counts = [0; 3];
        (0..30_000).for_each(|_| counts[rng.below(3)] += 1);
        assert!(
            counts.iter().all(|count| (9_500..10_500).contains(count)),
            "{counts:?}"
        );
        for worse in [0.1, 1.0, 3.0] {
            let taken = (0..100_000)
                .filter(|_| worse <= delay_table.tolerance(&mut rng))
                .count() as f64
                / 1e5;
            assert!((taken - libm::exp(-worse)).abs() < 0.01, "{worse}: {taken}");
        }
    }

    fn round_trip_ms(problem: &Problem, a: NodeIndex, b: NodeIndex) -> f64 {
        problem.delay_ms(a, b) + problem.delay_ms(b, a)
    }

    #[test]
    fn near_draws_one_of_the_nearest_neighbours() {
        let shape = Shape {
            services: 4,
            nodes: 20,
            application: 4,
            edges: 1.0,
            fill: 0.5,
        };
        let problem =
            Problem::new(generate(shape, &mut ChaCha8Rng::seed_from_u64(2))).expect("a problem");
        let delay_table = DelayTable::new(&problem);
        let mut rng = FastRng::new(1);
        for node in 0..20 {
            let near = delay_table.near(node, &mut rng);
            let nearer = (0..20)
                .filter(|other| {
                    *other != node
                        && round_trip_ms(&problem, node, *other)
                            < round_trip_ms(&problem, node, near)
                })
                .count();
            assert!(
                near != node && nearer < NEAR,
                "{near} near {node}, {nearer} are nearer"
            );
        }
    }
}
