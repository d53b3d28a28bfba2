//! [`Random`]: random delays that grow with the difference between node indices, as in the
//! experiments of the `TraDE` paper.

use super::{GenerateError, GeneratorStream, rng, unit_interval};
use longhaul_core::topology::NodeName;
use longhaul_core::units::Delay;
use longhaul_matrix::DelayMatrix;

/// Generates random delays in whole milliseconds, as
/// `d[i][j] = floor((base + U(0, addition) · |i − j| / n) · U(0.5, 1.5))`.
///
/// Each path is sampled independently, row by row. The paper's presets for (base, addition) are
/// (5, 20) for light, (5, 50) for mid and (5, 100) for heavy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Random {
    pub nodes: usize,
    pub base: Delay,
    /// Upper bound of the delay term that grows with the difference between node indices.
    pub addition: Delay,
    pub seed: u64,
}

impl Random {
    /// Generates the matrix, with nodes n1 to nN.
    pub fn generate(self) -> Result<DelayMatrix, GenerateError> {
        GenerateError::check_nodes(self.nodes, "parameter `nodes`")?;
        GenerateError::check_longest(self.longest(), "`base` and `addition`")?;
        let names = (1..=self.nodes).map(NodeName::numbered).collect();
        let mut rng = rng(self.seed, GeneratorStream::Random);
        let mut delays = Vec::with_capacity(self.nodes * self.nodes);
        for from in 0..self.nodes {
            for to in 0..self.nodes {
                let addition = unit_interval(&mut rng);
                let factor = unit_interval(&mut rng) + 0.5;
                delays.push(self.delay(from, to, addition, factor));
            }
        }
        Ok(DelayMatrix::new(names, delays)?)
    }

    /// Computes the delay of one path from two random samples: `addition` in [0, 1) and `factor` in
    /// [0.5, 1.5).
    fn delay(self, from: usize, to: usize, addition: f64, factor: f64) -> Delay {
        if from == to {
            return Delay::ZERO;
        }
        let distance = from.abs_diff(to) as f64 / self.nodes as f64;
        let unscaled =
            self.base.as_millis_f64() + addition * self.addition.as_millis_f64() * distance;
        Delay::from_millis_f64((unscaled * factor).floor()).unwrap_or_default()
    }

    fn longest(self) -> Delay {
        let addition = self.addition.as_nanos();
        let sum = self.base.as_nanos().saturating_add(addition);
        Delay::from_nanos(sum.saturating_add(sum / 2))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    fn random(nodes: usize, base: u64, addition: u64, seed: u64) -> Random {
        Random {
            nodes,
            base: Delay::from_millis(base),
            addition: Delay::from_millis(addition),
            seed,
        }
    }

    #[test]
    fn formula_matches_paper() {
        let delay =
            |from, to, addition, factor| random(9, 5, 50, 0).delay(from, to, addition, factor);
        // floor((5 + 0.5·50·4/9) · 1.2) = floor(19.33)
        assert_eq!(delay(1, 5, 0.5, 1.2), Delay::from_millis(19));
        // floor((5 + 0) · 0.5) = floor(2.5)
        assert_eq!(delay(8, 0, 0.0, 0.5), Delay::from_millis(2));
        // floor((5 + 0.9·50·8/9) · 1.4) = floor(63.0) in the reals; 45·8/9 is 40 exactly
        assert_eq!(delay(8, 0, 0.9, 1.5), Delay::from_millis(67));
        assert_eq!(delay(3, 3, 0.9, 1.5), Delay::ZERO);
    }

    #[test]
    fn mean_matches_expected_value() {
        // E[d] = E[(b + A/2·|i−j|/n)·1] − 1/2 for the floor, to within a few standard errors; |i−j|
        // has mean (n+1)/3.
        let n = 60;
        let matrix = random(n, 5, 100, 1).generate().unwrap();
        let total: f64 = matrix.millis().iter().sum();
        let mean = total / (n * (n - 1)) as f64;
        let expected = 5.0 + 50.0 * (n as f64 + 1.0) / 3.0 / n as f64 - 0.5;
        assert!((mean - expected).abs() < 1.0, "{mean} {expected}");
    }

    fn generate(seed: u64) -> DelayMatrix {
        random(9, 5, 50, seed).generate().unwrap()
    }

    #[test]
    fn output_depends_only_on_seed() {
        assert_eq!(generate(3), generate(3));
        assert_ne!(generate(3), generate(4));
    }

    #[test]
    fn rejects_invalid_parameters() {
        assert_eq!(
            random(2, 60_000, 5, 0).generate().unwrap_err().to_string(),
            "`base` and `addition` can produce a delay of 90.0075s; at most 60s is allowed"
        );
    }

    proptest! {
        #[test]
        fn delays_are_whole_milliseconds_in_range(nodes in 2usize..12, base in 0u64..100, addition in 0u64..500, seed: u64) {
            let matrix = random(nodes, base, addition, seed).generate().unwrap();
            for (from, to) in matrix.paths() {
                let ns = matrix.delay(from, to).as_nanos();
                prop_assert_eq!(ns % 1_000_000, 0);
                prop_assert!(ns / 1_000_000 >= base / 2 && ns <= (base + addition) * 1_500_000);
            }
        }
    }
}
