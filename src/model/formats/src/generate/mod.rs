//! Matrix generators: pure functions of their parameters and seed, with identical results on every
//! machine.

mod cities;
#[cfg(test)]
#[cfg(feature = "excel")]
mod equivalence_tests;
mod error;
mod list_columns;
pub(crate) mod pair_list;
mod pair_matrix;
mod random;
mod region_expansion;
mod regions;

pub use cities::{Cities, City, parse_cities};
pub use error::GenerateError;
pub use pair_list::parse_pairs;
pub(super) use pair_list::{PAIRS, is_list, read_list, read_records};
pub use pair_matrix::Pairs;
pub(super) use pair_matrix::shortest_delays;
pub use random::Random;
pub use region_expansion::Spread;
pub use regions::Regions;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use longhaul_core::random::unit_interval;

/// Identifies a generator's stream of random numbers. Each generator has a separate stream, so that
/// two generators with the same seed get different numbers.
#[derive(Debug, Clone, Copy)]
enum GeneratorStream {
    Random = 1,
    Cities = 2,
}

fn rng(seed: u64, stream: GeneratorStream) -> ChaCha8Rng {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    rng.set_stream(stream as u64);
    rng
}

#[cfg(test)]
mod tests {
    use super::*;

    fn draw(seed: u64, stream: GeneratorStream) -> u64 {
        unit_interval(&mut rng(seed, stream)).to_bits()
    }

    #[test]
    fn streams_are_reproducible_and_distinct() {
        assert_eq!(
            draw(1, GeneratorStream::Random),
            draw(1, GeneratorStream::Random)
        );
        assert_ne!(
            draw(1, GeneratorStream::Random),
            draw(1, GeneratorStream::Cities)
        );
        assert_ne!(
            draw(1, GeneratorStream::Random),
            draw(2, GeneratorStream::Random)
        );
    }
}
