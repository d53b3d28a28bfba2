//! Independent random streams derived from one seed, one per component, and sampling functions.
//!
//! Sampling is implemented here so that results do not change with library versions and runs stay
//! reproducible.

use rand::{Rng, SeedableRng};
/// A stream of random numbers.
pub use rand_chacha::ChaCha8Rng;

/// Source of a trial's random streams.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RandomStreams {
    seed: u64,
}

impl RandomStreams {
    pub const fn new(seed: u64) -> Self {
        Self { seed }
    }

    /// Returns the seed, from which another process can recreate the streams.
    pub const fn seed(self) -> u64 {
        self.seed
    }

    /// Returns the random stream identified by `kind` and `index`. It depends only on the seed,
    /// `kind` and `index`, and is the same on every machine.
    pub fn stream(self, kind: &str, index: u64) -> ChaCha8Rng {
        let mut rng = ChaCha8Rng::seed_from_u64(self.seed);
        let bytes = kind.bytes().chain([0]).chain(index.to_le_bytes());
        rng.set_stream(fnv1a(bytes));
        rng
    }

    /// Derives an independent child set of streams, identified by `kind` and `index`.
    #[must_use]
    pub fn below(self, kind: &str, index: u64) -> Self {
        Self {
            seed: self.stream(kind, index).next_u64(),
        }
    }
}

/// Computes the 64-bit FNV-1a hash. The standard library's hash is not stable across releases.
pub fn fnv1a(bytes: impl Iterator<Item = u8>) -> u64 {
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

/// Samples uniformly from [0, 1), using the upper 53 bits of one draw.
#[inline]
pub fn unit_interval(stream: &mut ChaCha8Rng) -> f64 {
    (stream.next_u64() >> 11) as f64 / (1u64 << 53) as f64
}

/// Samples uniformly from `0..count`, with a bias of at most `count` / 2^64. Returns 0 if `count`
/// is 0.
#[allow(clippy::cast_possible_truncation)]
pub fn below(stream: &mut ChaCha8Rng, count: usize) -> usize {
    ((u128::from(stream.next_u64()) * count as u128) >> 64) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    fn draw(seed: u64, kind: &str, index: u64) -> u64 {
        RandomStreams::new(seed).stream(kind, index).next_u64()
    }

    #[test]
    fn streams_depend_on_seed_kind_and_index() {
        assert_eq!(draw(1, "clients", 3), draw(1, "clients", 3));
        let draws = [
            draw(1, "clients", 3),
            draw(2, "clients", 3),
            draw(1, "servers", 3),
            draw(1, "clients", 4),
        ];
        for (index, value) in draws.iter().enumerate() {
            assert!(!draws[..index].contains(value), "{draws:?}");
        }
    }

    #[test]
    fn draws_are_uniform() {
        let mut stream = ChaCha8Rng::seed_from_u64(1);
        let mut counts = [0; 3];
        (0..3000).for_each(|_| counts[below(&mut stream, 3)] += 1);
        assert!(
            counts.iter().all(|count| (900..1100).contains(count)),
            "{counts:?}"
        );
        let mean = (0..10_000).map(|_| unit_interval(&mut stream)).sum::<f64>() / 10_000.0;
        assert!((mean - 0.5).abs() < 0.02, "{mean}");
    }

    #[test]
    fn seeded_output_is_stable() {
        assert_eq!(fnv1a(b"foobar".iter().copied()), 0x8594_4171_f739_67e8);
        let found = RandomStreams::new(7).stream("clients", 0).next_u64();
        assert_eq!(found, 14_598_778_730_912_025_930);
    }
}
