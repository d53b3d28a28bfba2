//! Matrix generators: pure functions of their parameters and seed, with identical results on every
//! machine.

mod cities;
mod error;
pub(crate) mod list;
mod list_columns;
mod pairs;
mod random;
mod regions;
#[cfg(test)]
#[cfg(feature = "excel")]
mod same_records;
mod spread;

pub use cities::{Cities, City, parse_cities, parse_cities_with_note};
pub use error::GenerateError;
pub use list::parse_pairs;
pub(super) use list::{PAIRS, is_list, read_list, read_records};
pub use pairs::Pairs;
pub(super) use pairs::shortest_delays;
pub use random::Random;
pub use regions::Regions;
pub use spread::Spread;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use longhaul_core::random::unit_interval;

/// Identifies a generator's stream of random numbers. Each generator has a separate stream, so that
/// two generators with the same seed get different numbers.
#[derive(Debug, Clone, Copy)]
enum Stream {
    Random = 1,
    Cities = 2,
}

fn rng(seed: u64, stream: Stream) -> ChaCha8Rng {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    rng.set_stream(stream as u64);
    rng
}

#[cfg(test)]
mod tests {
    use super::*;

    fn draw(seed: u64, stream: Stream) -> u64 {
        unit_interval(&mut rng(seed, stream)).to_bits()
    }

    #[test]
    fn streams_are_reproducible_and_distinct() {
        assert_eq!(draw(1, Stream::Random), draw(1, Stream::Random));
        assert_ne!(draw(1, Stream::Random), draw(1, Stream::Cities));
        assert_ne!(draw(1, Stream::Random), draw(2, Stream::Random));
    }
}
