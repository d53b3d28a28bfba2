//! Finds the receivers of a frame by its hardware address. Performs no I/O.
//!
//! Paths are selected by IP address. On a link with known neighbours, a packet to any other address
//! of a neighbour takes the path to that neighbour, and a multicast or broadcast becomes one
//! unicast frame per neighbour.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::frame_parser::Flow;

/// Length of an Ethernet address. A frame begins with the destination address.
const ADDRESS_LEN: usize = 6;

/// Another node on the link of a delay line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Neighbour {
    pub hardware: [u8; ADDRESS_LEN],
    /// The neighbour's IPv4 address, as used in the path table.
    pub ipv4: Ipv4Addr,
    /// The neighbour's IPv6 address, as used in the path table.
    pub ipv6: Ipv6Addr,
}

impl Neighbour {
    /// Returns `flow` with the neighbour's address of the same family as its destination.
    pub(crate) fn address_flow(&self, flow: Flow) -> Flow {
        let destination = match flow.destination {
            IpAddr::V4(_) => self.ipv4.into(),
            IpAddr::V6(_) => self.ipv6.into(),
        };
        Flow {
            destination,
            original_destination: Some(flow.destination),
            ..flow
        }
    }

    /// Sets the destination address of an Ethernet frame to this neighbour.
    pub(crate) fn address_frame(&self, frame: &mut [u8]) {
        if let Some(destination) = frame.first_chunk_mut() {
            *destination = self.hardware;
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FrameReceivers<'a> {
    Unknown,
    One(&'a Neighbour),
    All,
}

/// The neighbours, sorted by hardware address.
#[derive(Debug, Clone, Default)]
pub(crate) struct Neighbours(Arc<[Neighbour]>);

impl Neighbours {
    pub(crate) fn new(neighbours: &[Neighbour]) -> Self {
        let mut sorted = neighbours.to_vec();
        sorted.sort_unstable_by_key(|neighbour| neighbour.hardware);
        Self(sorted.into())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Neighbour> {
        self.0.iter()
    }

    pub(crate) fn receivers(&self, frame: &[u8]) -> FrameReceivers<'_> {
        match frame.first_chunk::<ADDRESS_LEN>() {
            Some(destination) if destination[0] & 1 == 1 && !self.0.is_empty() => {
                FrameReceivers::All
            }
            Some(destination) => self
                .0
                .binary_search_by_key(destination, |neighbour| neighbour.hardware)
                .map_or(FrameReceivers::Unknown, |index| {
                    FrameReceivers::One(&self.0[index])
                }),
            None => FrameReceivers::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn neighbour(number: u8) -> Neighbour {
        Neighbour {
            hardware: [2, 0, 0, 0, 0, number],
            ipv4: Ipv4Addr::new(10, 0, 0, number),
            ipv6: Ipv6Addr::new(0xfd00, 0, 0, 0, 0, 0, 0, number.into()),
        }
    }

    #[test]
    fn finds_receivers_by_destination_address() {
        let sorted = [neighbour(1), neighbour(3)];
        let neighbours = Neighbours::new(&[sorted[1], sorted[0]]);
        let cases: [(&[u8], _); 6] = [
            (&[2, 0, 0, 0, 0, 3, 9], FrameReceivers::One(&sorted[1])),
            (&[2, 0, 0, 0, 0, 2], FrameReceivers::Unknown),
            (&[0xff; 6], FrameReceivers::All),
            (&[0x01, 0, 0x5e, 1, 1, 1], FrameReceivers::All),
            (&[0x33, 0x33, 0, 0, 0, 1], FrameReceivers::All),
            (&[0xff; 5], FrameReceivers::Unknown),
        ];
        for (frame, expected) in cases {
            assert_eq!(neighbours.receivers(frame), expected, "{frame:x?}");
        }
    }

    #[test]
    fn broadcast_is_unchanged_without_neighbours() {
        assert_eq!(
            Neighbours::default().receivers(&[0xff; 6]),
            FrameReceivers::Unknown
        );
    }
}
