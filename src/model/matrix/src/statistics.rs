//! [`Statistics`]: summary statistics of a delay matrix.

use super::delay_matrix::DelayMatrix;
use longhaul_core::percentiles::nearest_rank;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, Span};

/// Summary of a matrix over all paths (ordered pairs of different nodes).
#[derive(Debug, Clone, PartialEq)]
pub struct Statistics {
    pub nodes: usize,
    pub paths: usize,
    pub min: Delay,
    /// The median. All percentiles here use [`nearest_rank`].
    pub p50: Delay,
    /// Arithmetic mean, rounded down to the nanosecond.
    pub mean: Delay,
    pub p90: Delay,
    pub p99: Delay,
    pub max: Delay,
    pub zero_paths: usize,
    /// The most asymmetric pair; `None` if the matrix is symmetric.
    pub asymmetry: Option<Asymmetry>,
    /// Paths for which a detour over a third node would be shorter.
    pub triangle: TriangleViolations,
}

/// The pair of nodes whose two directions differ most. Ties go to the first in row order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Asymmetry {
    pub difference: Span,
    pub pair: (NodeIndex, NodeIndex),
}

/// Paths that are longer than a detour via a third node, as is common in real networks.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct TriangleViolations {
    pub paths: usize,
    /// Fraction of all paths that have a shorter detour, from 0 to 1.
    pub share: f64,
    /// The detour that saves the most delay. Ties go to the first path in row order.
    pub worst: Option<Detour>,
}

/// A path that is longer than the detour via a third node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Detour {
    pub from: NodeIndex,
    pub via: NodeIndex,
    pub to: NodeIndex,
    /// Delay that the detour saves.
    pub gain: Span,
}

impl Statistics {
    /// Computes the statistics over all paths of `matrix`.
    pub fn from_matrix(matrix: &DelayMatrix) -> Self {
        let mut sorted: Vec<Delay> = matrix
            .paths()
            .map(|(from, to)| matrix.delay(from, to))
            .collect();
        sorted.sort_unstable();
        let sum: u128 = sorted
            .iter()
            .map(|delay| u128::from(delay.as_nanos()))
            .sum();
        let mean = u64::try_from(sum / sorted.len().max(1) as u128).unwrap_or(u64::MAX);
        let [p50, p90, p99] =
            [50, 90, 99].map(|percent| nearest_rank(&sorted, percent).unwrap_or_default());
        Self {
            nodes: matrix.len(),
            paths: sorted.len(),
            min: sorted.first().copied().unwrap_or_default(),
            p50,
            mean: Delay::from_nanos(mean),
            p90,
            p99,
            max: sorted.last().copied().unwrap_or_default(),
            zero_paths: sorted.partition_point(|delay| *delay == Delay::ZERO),
            asymmetry: asymmetry(matrix),
            triangle: triangle_violations(matrix),
        }
    }
}

/// Returns the pair whose two directions differ most, or `None` if the matrix is symmetric.
pub fn asymmetry(matrix: &DelayMatrix) -> Option<Asymmetry> {
    let mut worst = None;
    for (from, to) in matrix.paths().filter(|(from, to)| from < to) {
        let deviation = matrix.delay(from, to).deviation(matrix.delay(to, from));
        let difference = deviation.magnitude();
        if difference > worst.map_or(Span::ZERO, |worst: Asymmetry| worst.difference) {
            let pair = (from, to);
            worst = Some(Asymmetry { difference, pair });
        }
    }
    worst
}

fn triangle_violations(matrix: &DelayMatrix) -> TriangleViolations {
    let n = matrix.len();
    let detours = DetourFinder::new(matrix);
    let mut paths = 0;
    let mut worst = None;
    for from in 0..n {
        let nearest = detours.nearest_first(from);
        for to in (0..n).filter(|to| *to != from) {
            let direct = matrix.delay(from, to);
            let shortest = detours.shortest(&nearest, direct, to);
            if shortest == direct {
                continue;
            }
            paths += 1;
            let gain = direct.deviation(shortest).magnitude();
            if gain > worst.map_or(Span::ZERO, |worst: Detour| worst.gain)
                && let Some(via) = (0..n).find(|via| detours.over(from, *via, to) == shortest)
            {
                worst = Some(Detour {
                    from,
                    via,
                    to,
                    gain,
                });
            }
        }
    }
    TriangleViolations {
        paths,
        share: paths as f64 / (n * (n - 1)) as f64,
        worst,
    }
}

/// Searches for two-hop detours, pruning nodes too distant to shorten a path.
struct DetourFinder<'a> {
    matrix: &'a DelayMatrix,
    /// The transposed matrix, for cache locality when searching for one receiver.
    columns: Vec<Delay>,
    /// The minimum delay to each node from any other.
    last_hops: Vec<Delay>,
}

impl<'a> DetourFinder<'a> {
    fn new(matrix: &'a DelayMatrix) -> Self {
        let n = matrix.len();
        let columns = (0..n * n).map(|index| matrix.delay(index % n, index / n));
        let last_hops = (0..n).map(|to| {
            (0..n)
                .filter(|from| *from != to)
                .map(|from| matrix.delay(from, to))
                .min()
                .unwrap_or_default()
        });
        Self {
            matrix,
            columns: columns.collect(),
            last_hops: last_hops.collect(),
        }
    }

    /// Returns all nodes with their delays from `from`, nearest first.
    fn nearest_first(&self, from: NodeIndex) -> Vec<(Delay, NodeIndex)> {
        let mut nearest: Vec<_> = (0..self.matrix.len())
            .map(|to| (self.matrix.delay(from, to), to))
            .collect();
        nearest.sort_unstable();
        nearest
    }

    /// Returns the minimum of `direct` and all two-hop detours. The endpoints need not be excluded
    /// as intermediates, since they give exactly `direct`.
    fn shortest(&self, nearest: &[(Delay, NodeIndex)], direct: Delay, to: NodeIndex) -> Delay {
        let inbound = &self.columns[to * self.matrix.len()..][..self.matrix.len()];
        let mut shortest = direct;
        for (outbound, via) in nearest {
            if sum(*outbound, self.last_hops[to]) >= shortest {
                break;
            }
            shortest = shortest.min(sum(*outbound, inbound[*via]));
        }
        shortest
    }

    fn over(&self, from: NodeIndex, via: NodeIndex, to: NodeIndex) -> Delay {
        sum(self.matrix.delay(from, via), self.matrix.delay(via, to))
    }
}

fn sum(a: Delay, b: Delay) -> Delay {
    Delay::from_nanos(a.as_nanos() + b.as_nanos())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_core::topology::NodeName;
    use proptest::prelude::*;

    fn matrix(n: usize, ms: &[u64]) -> DelayMatrix {
        let names = (1..=n).map(NodeName::numbered).collect();
        DelayMatrix::new(names, ms.iter().map(|ms| Delay::from_millis(*ms)).collect()).unwrap()
    }

    #[test]
    fn small_matrix_has_known_statistics() {
        let statistics = Statistics::from_matrix(&matrix(3, &[0, 1, 10, 1, 0, 2, 4, 0, 0]));
        let ms = Delay::from_millis;
        let difference = Span::from_millis(6);
        let pair = (0, 2);
        // 1→3 takes 10 directly but only 3 via node 2; 3→1 takes 4 directly but only 1 via node 2.
        let worst = Detour {
            from: 0,
            via: 1,
            to: 2,
            gain: Span::from_millis(7),
        };
        let expected = Statistics {
            nodes: 3,
            paths: 6,
            min: ms(0),
            p50: ms(1),
            mean: ms(3),
            p90: ms(10),
            p99: ms(10),
            max: ms(10),
            zero_paths: 1,
            asymmetry: Some(Asymmetry { difference, pair }),
            triangle: TriangleViolations {
                paths: 2,
                share: 2.0 / 6.0,
                worst: Some(worst),
            },
        };
        assert_eq!(statistics, expected);
    }

    #[test]
    fn line_topology_has_no_asymmetry_or_detours() {
        let delays = (0..25u64).map(|index| (index / 5).abs_diff(index % 5));
        let statistics = Statistics::from_matrix(&matrix(5, &delays.collect::<Vec<_>>()));
        assert_eq!(statistics.asymmetry, None);
        assert_eq!(statistics.triangle.worst, None);
        // The mean distance between n nodes on a line is (n + 1) / 3.
        assert_eq!(statistics.mean, Delay::from_millis(2));
    }

    proptest! {
        #[test]
        fn statistics_match_brute_force(n in 2usize..7, ms in prop::collection::vec(0u64..20, 49)) {
            let ms: Vec<u64> = (0..n * n).map(|index| if index / n == index % n { 0 } else { ms[index] }).collect();
            let (matrix, at) = (matrix(n, &ms), |from: usize, to: usize| ms[from * n + to]);
            let statistics = Statistics::from_matrix(&matrix);
            let paths: Vec<(usize, usize)> = matrix.paths().collect();
            for (percent, found) in [(50, statistics.p50), (90, statistics.p90), (99, statistics.p99)] {
                let reaches = |limit: u64| paths.iter().filter(|(f, t)| at(*f, *t) <= limit).count() * 100 >= percent * paths.len();
                prop_assert_eq!(found, Delay::from_millis((0..20).find(|limit| reaches(*limit)).unwrap()));
            }
            let gain = |f: usize, t: usize| (0..n).map(|via| at(f, t).saturating_sub(at(f, via) + at(via, t))).max().unwrap();
            prop_assert_eq!(statistics.triangle.paths, paths.iter().filter(|(f, t)| gain(*f, *t) > 0).count());
            let best = paths.iter().map(|(f, t)| gain(*f, *t)).max().unwrap();
            prop_assert_eq!(statistics.triangle.worst.map_or(0, |worst| worst.gain.as_nanos()), best * 1_000_000);
            let widest = paths.iter().map(|(f, t)| at(*f, *t).abs_diff(at(*t, *f))).max().unwrap();
            prop_assert_eq!(statistics.asymmetry.map_or(0, |worst| worst.difference.as_nanos()), widest * 1_000_000);
        }
    }
}
