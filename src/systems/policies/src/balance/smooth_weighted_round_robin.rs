//! Smooth weighted round robin: picks in proportion to weights and spaces each entry's picks
//! evenly.
//!
//! This is nginx's algorithm: on every pick, each current value grows by its weight, and the
//! largest is picked and loses the sum of all weights. Weights are integers, because with floats
//! rounding errors would break ties and the order would depend on how the weights were computed.
//!
//! Each entry starts at a random phase. Otherwise, balancers that learn of the same instances at
//! the same time would all pick them in the same order.

use rand_chacha::ChaCha8Rng;

use longhaul_core::random::unit_interval;

/// The integer that represents a weight of 1, so shares are precise to one millionth.
const SCALE: f64 = 1e6;

/// Round-robin state for the indices `0..len` of a list that the caller owns.
#[derive(Debug, Clone, Default)]
pub(super) struct SmoothWeightedRoundRobin {
    weights: Vec<i64>,
    current: Vec<i64>,
    total: i64,
}

impl SmoothWeightedRoundRobin {
    /// Inserts an entry with weight 0 at `index`.
    pub(super) fn insert(&mut self, index: usize) {
        self.weights.insert(index, 0);
        self.current.insert(index, 0);
    }

    /// Removes the entry at `index`.
    pub(super) fn remove(&mut self, index: usize) {
        self.total -= self.weights.remove(index);
        self.current.remove(index);
    }

    /// Sets one share per entry. A positive share gets a weight of at least 1.
    ///
    /// An entry whose weight stays positive keeps its running counter, so picks stay evenly spaced
    /// across updates. An entry whose weight was 0 gets a random counter. The kept counters are
    /// re-centred on 0, which preserves their order and keeps new entries from waiting longer than
    /// their weight demands.
    pub(super) fn set(&mut self, shares: impl Iterator<Item = f64> + Clone, rng: &mut ChaCha8Rng) {
        let new_weights = shares.map(to_weight);
        let mut kept = 0;
        let mut sum = 0;
        for ((old, new), current) in self
            .weights
            .iter()
            .zip(new_weights.clone())
            .zip(&self.current)
        {
            let is_kept = i64::from(*old > 0 && new > 0);
            kept += is_kept;
            sum += is_kept * current;
        }
        let mean = if kept == 0 { 0 } else { sum / kept };
        self.total = new_weights.clone().sum();
        for ((weight, current), new) in self
            .weights
            .iter_mut()
            .zip(&mut self.current)
            .zip(new_weights)
        {
            *current = match new {
                _ if *weight > 0 && new > 0 => *current - mean,
                0 => 0,
                _ => phase(self.total, rng),
            };
            *weight = new;
        }
    }

    /// Returns the normalised shares by index, or all 0 if no entry has a weight.
    pub(super) fn shares(&self) -> impl Iterator<Item = f64> + '_ {
        let total = self.total.max(1) as f64;
        self.weights
            .iter()
            .map(move |weight| *weight as f64 / total)
    }

    /// Picks the next index, or returns `None` if all weights are 0. Ties go to the lowest index;
    /// random initial counters keep them rare.
    pub(super) fn next(&mut self) -> Option<usize> {
        let mut max = i64::MIN;
        let mut turn = usize::MAX;
        for (index, (current, weight)) in self.current.iter_mut().zip(&self.weights).enumerate() {
            *current += weight;
            if *weight > 0 && *current > max {
                max = *current;
                turn = index;
            }
        }
        *self.current.get_mut(turn)? -= self.total;
        Some(turn)
    }
}

/// Draws a random initial value for an entry's running counter. Between two picks of an entry, its
/// counter rises by `total`, in a range centred on 0.
#[allow(clippy::cast_possible_truncation)]
fn phase(total: i64, rng: &mut ChaCha8Rng) -> i64 {
    ((0.5 - unit_interval(rng)) * total as f64) as i64
}

/// Converts a share to an integer weight.
#[allow(clippy::cast_possible_truncation)]
fn to_weight(share: f64) -> i64 {
    if share > 0.0 {
        ((share * SCALE).round() as i64).max(1)
    } else {
        0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use rand::SeedableRng;

    /// Returns a round robin whose entries all start at 0, as in nginx.
    fn swrr(shares: &[f64]) -> SmoothWeightedRoundRobin {
        let mut swrr = SmoothWeightedRoundRobin::default();
        (0..shares.len()).for_each(|index| swrr.insert(index));
        set(&mut swrr, shares);
        swrr.current.fill(0);
        swrr
    }

    fn set(swrr: &mut SmoothWeightedRoundRobin, shares: &[f64]) {
        swrr.set(shares.iter().copied(), &mut ChaCha8Rng::seed_from_u64(1));
    }

    fn turns(swrr: &mut SmoothWeightedRoundRobin, count: usize) -> String {
        (0..count)
            .filter_map(|_| swrr.next())
            .map(|index| char::from(b"abcdefghij"[index]))
            .collect()
    }

    #[test]
    fn order_matches_known_examples() {
        for (weights, order) in [
            (vec![5.0, 1.0, 1.0], "aabacaa"),
            (vec![3.0, 2.0], "ababa"),
            (vec![5.0, 3.0, 2.0], "abcaabacba"),
            (vec![7.0, 2.0, 1.0], "aabaacaaba"),
            (vec![0.7, 0.2, 0.1], "aabaacaaba"),
        ] {
            // Run two rounds, since the order repeats.
            let turns = turns(&mut swrr(&weights), 2 * order.len());
            assert_eq!(turns, order.repeat(2), "{weights:?}");
        }
    }

    #[test]
    fn zero_weight_is_never_picked() {
        assert_eq!(SmoothWeightedRoundRobin::default().next(), None);
        assert_eq!(swrr(&[0.0, 0.0]).next(), None);
        assert_eq!(turns(&mut swrr(&[0.0, 1e-9, 0.0]), 3), "bbb");
        assert_eq!(swrr(&[f64::NAN]).next(), None);
    }

    /// Setting the same weights again changes nothing, and an entry that had no weight accumulates
    /// no credit.
    #[test]
    fn update_preserves_rotation() {
        let mut swrr = swrr(&[5.0, 1.0, 1.0]);
        assert_eq!(turns(&mut swrr, 3), "aab");
        set(&mut swrr, &[5.0, 1.0, 1.0]);
        assert_eq!(turns(&mut swrr, 4), "acaa");
        assert_eq!(turns(&mut swrr, 1), "a");
        set(&mut swrr, &[0.0, 1.0, 1.0]);
        assert_eq!(turns(&mut swrr, 4), "bcbc");
        set(&mut swrr, &[5.0, 1.0, 1.0]);
        assert_eq!(turns(&mut swrr, 7).matches('a').count(), 5);
    }

    proptest! {
        /// Each entry gets its share of any sequence of picks, with a bounded error. The error does
        /// not grow when entries are disabled and enabled hundreds of times.
        #[test]
        fn picks_are_proportional_to_weights(weights in prop::collection::vec(1u32..1000, 1..8), flicker in 0usize..300) {
            let shares: Vec<f64> = weights.iter().map(|weight| f64::from(*weight)).collect();
            let mut swrr = swrr(&shares);
            let mut rng = ChaCha8Rng::seed_from_u64(1);
            for step in 0..flicker {
                let without = |(index, share): (usize, &f64)| if index == step % shares.len() { 0.0 } else { *share };
                swrr.set(shares.iter().enumerate().map(without), &mut rng);
                swrr.next();
                swrr.set(shares.iter().copied(), &mut rng);
                swrr.next();
            }
            let total = shares.iter().sum::<f64>();
            let rounds = 2000;
            let mut picks = vec![0.0; shares.len()];
            (0..rounds).filter_map(|_| swrr.next()).for_each(|index| picks[index] += 1.0);
            for (share, picks) in shares.iter().zip(picks) {
                let due = share / total * f64::from(rounds);
                prop_assert!((picks - due).abs() <= shares.len() as f64 + 1.0, "{picks} turns, {due} due");
            }
        }
    }
}
