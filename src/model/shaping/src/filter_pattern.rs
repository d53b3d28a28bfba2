//! [`FilterPattern`]: the match condition of a single kernel filter rule, derived from traffic
//! selectors.

use std::collections::BTreeMap;
use std::fmt;

use ipnet::IpNet;

use super::{PacketSelector, PortRange, ProtocolPorts, TransportProtocol};

/// The packets that a single filter rule matches.
///
/// Patterns of one prefix sort in the order in which they are tried; the first match wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FilterPattern {
    /// Destination network, without host bits.
    pub prefix: IpNet,
    pub portion: ProtocolMatch,
}

/// The protocol and port part of a [`FilterPattern`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ProtocolMatch {
    Port(PortSide, TransportProtocol, u16),
    /// An aligned block of ports, as part of a range.
    Ports(PortSide, TransportProtocol, PortBlock),
    Protocol(u8),
    All,
}

/// Source or destination port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PortSide {
    Destination,
    Source,
}

/// An aligned block of ports that share their leading bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PortBlock {
    first: u16,
    bits: u8,
}

impl PortSide {
    /// Both port fields, in the order in which filter rules test them.
    pub const ALL: [Self; 2] = [Self::Destination, Self::Source];
}

impl PortBlock {
    /// Creates the block of ports that share the leading `bits` bits of `first`. Returns `None` if
    /// `first` has other bits set.
    pub fn new(first: u16, bits: u8) -> Option<Self> {
        let block = Self { first, bits };
        (bits <= 16 && first & !block.mask() == 0).then_some(block)
    }

    pub const fn first(self) -> u16 {
        self.first
    }

    /// Returns the number of significant leading bits.
    pub(super) const fn bits(self) -> u8 {
        self.bits
    }

    /// Returns the mask of the significant bits.
    pub fn mask(self) -> u16 {
        u16::MAX.checked_shl(16 - u32::from(self.bits)).unwrap_or(0)
    }

    /// Splits `first..=last` into the fewest aligned blocks.
    pub(super) fn split(first: u16, last: u16) -> Vec<Self> {
        let mut next = u32::from(first);
        let end = u32::from(last) + 1;
        let mut blocks = Vec::new();
        while next < end {
            let log = next.trailing_zeros().min((end - next).ilog2());
            let (Ok(first), Ok(bits)) = (u16::try_from(next), u8::try_from(16 - log)) else {
                break;
            };
            blocks.push(Self { first, bits });
            next += 1 << log;
        }
        blocks
    }
}

/// Translates selectors into patterns, each mapped to the selector that it came from.
///
/// Of the patterns of one prefix that match a packet, the first in sort order wins. Where port
/// ranges overlap, the narrower range gets the shared ports.
pub(super) fn patterns<'a>(
    selectors: impl IntoIterator<Item = &'a PacketSelector>,
) -> BTreeMap<FilterPattern, PacketSelector> {
    let mut patterns = BTreeMap::new();
    let mut ranges: BTreeMap<(IpNet, TransportProtocol), Vec<PortRange>> = BTreeMap::new();
    for selector in selectors {
        let prefix = selector.prefix;
        let mut insert = |portion| patterns.insert(FilterPattern { prefix, portion }, *selector);
        match selector.service {
            ProtocolPorts::All => _ = insert(ProtocolMatch::All),
            ProtocolPorts::Protocol(protocol) => {
                _ = insert(ProtocolMatch::Protocol(protocol.number(&prefix)));
            }
            ProtocolPorts::Port(transport, ports) if ports.is_single() => {
                for side in PortSide::ALL
                    .into_iter()
                    .filter(|side| ports.matches_on(*side))
                {
                    let portion = ProtocolMatch::Port(side, transport, ports.first());
                    let owner = patterns
                        .entry(FilterPattern { prefix, portion })
                        .or_insert(*selector);
                    if selector.service.precedence(side) < owner.service.precedence(side) {
                        *owner = *selector;
                    }
                }
            }
            ProtocolPorts::Port(transport, ports) => {
                ranges.entry((prefix, transport)).or_default().push(ports);
            }
        }
    }
    for ((prefix, transport), ranges) in ranges {
        for (first, last, owner) in without_overlap(&ranges) {
            let selector = PacketSelector {
                prefix,
                service: ProtocolPorts::Port(transport, owner),
            };
            for block in PortBlock::split(first, last) {
                for side in PortSide::ALL {
                    let protocol_match = ProtocolMatch::Ports(side, transport, block);
                    patterns.insert(
                        FilterPattern {
                            prefix,
                            portion: protocol_match,
                        },
                        selector,
                    );
                }
            }
        }
    }
    patterns
}

/// Cuts ranges into disjoint pieces: first port, last port, and the narrowest range that contains
/// them.
fn without_overlap(ranges: &[PortRange]) -> Vec<(u16, u16, PortRange)> {
    let mut pieces: Vec<(u16, u16, PortRange)> = Vec::new();
    for (first, last) in PortRange::pieces(ranges.iter().copied()) {
        // Ranges have the same order for both protocols and on both sides.
        let Some(owner) = ranges
            .iter()
            .filter(|range| range.contains(first))
            .min_by_key(|range| {
                ProtocolPorts::Port(TransportProtocol::Tcp, **range)
                    .precedence(PortSide::Destination)
            })
        else {
            continue;
        };
        match pieces.last_mut() {
            Some(piece) if piece.2 == *owner && piece.1 == first - 1 => piece.1 = last,
            _ => pieces.push((first, last, *owner)),
        }
    }
    pieces
}

impl fmt::Display for FilterPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.portion {
            ProtocolMatch::All => write!(f, "{}", self.prefix),
            portion => write!(f, "{} {portion}", self.prefix),
        }
    }
}

impl fmt::Display for ProtocolMatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Port(side, transport, port) => write!(f, "{transport} {side} port {port}"),
            Self::Ports(side, transport, block) => {
                let last = block.first | !block.mask();
                write!(f, "{transport} {side} ports {}-{last}", block.first)
            }
            Self::Protocol(number) => write!(f, "protocol {number}"),
            Self::All => f.write_str("all"),
        }
    }
}

impl fmt::Display for PortSide {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Destination => "destination",
            Self::Source => "source",
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    fn describe(selectors: &[&str]) -> Vec<String> {
        let selectors: Vec<PacketSelector> =
            selectors.iter().map(|text| text.parse().unwrap()).collect();
        patterns(&selectors)
            .iter()
            .map(|(pattern, selector)| format!("{pattern} -> {selector}"))
            .collect()
    }

    #[test]
    fn specific_patterns_sort_first() {
        assert_eq!(
            describe(&[
                "10.0.0.0/24",
                "10.0.0.0/24 udp",
                "10.0.0.0/24 udp:4-7",
                "10.0.0.0/24 udp:53"
            ]),
            [
                "10.0.0.0/24 udp destination port 53 -> 10.0.0.0/24 udp:53",
                "10.0.0.0/24 udp source port 53 -> 10.0.0.0/24 udp:53",
                "10.0.0.0/24 udp destination ports 4-7 -> 10.0.0.0/24 udp:4-7",
                "10.0.0.0/24 udp source ports 4-7 -> 10.0.0.0/24 udp:4-7",
                "10.0.0.0/24 protocol 17 -> 10.0.0.0/24 udp",
                "10.0.0.0/24 -> 10.0.0.0/24",
            ]
        );
    }

    #[test]
    fn narrow_range_splits_wide_range() {
        let mut lines = describe(&["10.0.0.0/24 tcp:8-15", "10.0.0.0/24 tcp:10-11"]);
        lines.retain(|line| line.contains("destination"));
        assert_eq!(
            lines,
            [
                "10.0.0.0/24 tcp destination ports 8-9 -> 10.0.0.0/24 tcp:8-15",
                "10.0.0.0/24 tcp destination ports 10-11 -> 10.0.0.0/24 tcp:10-11",
                "10.0.0.0/24 tcp destination ports 12-15 -> 10.0.0.0/24 tcp:8-15",
            ]
        );
    }

    fn any_range() -> impl Strategy<Value = PortRange> {
        let near = (1u16..40, 0u16..40)
            .prop_map(|(first, more)| PortRange::new(first, first + more).unwrap());
        let far = (1u16.., 1u16..).prop_map(|(a, b)| PortRange::new(a.min(b), a.max(b)).unwrap());
        prop_oneof![3 => near, 1 => far]
    }

    proptest! {
        #[test]
        fn blocks_cover_range_exactly(range in any_range(), port: u16) {
            let blocks = PortBlock::split(range.first(), range.last());
            prop_assert!(blocks.len() <= 30);
            prop_assert!(blocks.iter().all(|block| PortBlock::new(block.first, block.bits) == Some(*block)));
            let found = |port: u16| blocks.iter().filter(|block| port & block.mask() == block.first).count();
            for port in [port, range.first(), range.last(), range.first() - 1, range.last().wrapping_add(1)] {
                prop_assert_eq!(found(port), usize::from(range.contains(port)));
            }
        }

        #[test]
        fn narrowest_port_range_wins(ranges in prop::collection::vec(any_range(), 0..6), port in 0u16..100) {
            let pieces = without_overlap(&ranges);
            let found: Vec<PortRange> =
                pieces.iter().filter(|(first, last, _)| (*first..=*last).contains(&port)).map(|piece| piece.2).collect();
            let mut expected: Vec<PortRange> = ranges.into_iter().filter(|range| range.contains(port)).collect();
            expected.sort_by_key(|range| (range.last() - range.first(), range.first()));
            expected.truncate(1);
            prop_assert_eq!(found, expected);
        }
    }
}
