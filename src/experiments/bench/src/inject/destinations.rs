//! The destination lists that `bench inject` applies. Only one address in each list belongs to a
//! real node. Performs no I/O.

use std::net::{IpAddr, Ipv4Addr};

use ipnet::IpNet;

use longhaul_core::units::{Delay, Span};
use longhaul_shaping::{Impairment, Row, RowPath};

pub(super) const SHORTEST: Delay = Delay::from_millis(10);
/// Difference between consecutive generated delays.
const STEP: Span = Span::from_micros(50);
/// Number of unused destination addresses generated per /24 subnet.
const HOSTS: usize = 250;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct DelayedDestination {
    pub(super) address: Ipv4Addr,
    pub(super) delay: Delay,
}

/// Returns `count` destinations with `delays` distinct delays, each increased by `longer`. The
/// `real` address is in the middle, the average position for a linear search. The others are
/// unused.
pub(super) fn destinations(
    real: Ipv4Addr,
    count: usize,
    delays: usize,
    longer: Span,
) -> Vec<DelayedDestination> {
    (0..count)
        .map(|index| {
            let steps = (index % delays) as u64 * STEP.as_nanos();
            DelayedDestination {
                address: if index == count / 2 {
                    real
                } else {
                    unused(index)
                },
                delay: Delay::from_nanos(SHORTEST.as_nanos() + steps + longer.as_nanos()),
            }
        })
        .collect()
}

#[allow(clippy::cast_possible_truncation)] // There are fewer than 250 such networks.
fn unused(index: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 78, (index / HOSTS) as u8, (index % HOSTS + 1) as u8)
}

pub(super) fn row(destinations: &[DelayedDestination]) -> Row {
    destinations
        .iter()
        .map(|destination| {
            let host = IpNet::from(IpAddr::V4(destination.address));
            RowPath::to(&[host], Impairment::delay(destination.delay))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const REAL: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 2);

    #[test]
    fn destinations_match_requested_counts() {
        for (count, delays) in [(1, 1), (10, 10), (100, 50), (1_000, 50), (1_000, 1_000)] {
            let all = destinations(REAL, count, delays, Span::ZERO);
            let addresses: BTreeSet<Ipv4Addr> =
                all.iter().map(|destination| destination.address).collect();
            let distinct: BTreeSet<Delay> =
                all.iter().map(|destination| destination.delay).collect();
            assert_eq!((addresses.len(), distinct.len()), (count, delays));
            assert_eq!(all[count / 2].address, REAL);
            assert_eq!(row(&all).paths.len(), count);
            let longer = destinations(REAL, count, delays, Span::from_millis(1));
            for (destination, longer) in all.iter().zip(longer) {
                assert_eq!(
                    longer.delay.as_nanos() - destination.delay.as_nanos(),
                    1_000_000
                );
            }
        }
    }
}
