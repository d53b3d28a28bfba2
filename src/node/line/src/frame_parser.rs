//! Parses the destination, protocol and ports of a frame. Performs no I/O.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use longhaul_core::random::fnv1a;

use super::checksum::fold;

const ETHERTYPE_IPV4: u16 = 0x0800;
const ETHERTYPE_IPV6: u16 = 0x86dd;
const ETHERTYPE_VLAN: u16 = 0x8100;
const ETHERTYPE_SERVICE_VLAN: u16 = 0x88a8;
/// Offset of the ethertype, which follows the two six-byte MAC addresses.
const ETHERTYPE_OFFSET: usize = 12;
const VLAN_TAG: usize = 4;
const FRAGMENT_OFFSET: u16 = 0x1fff;
const MORE_FRAGMENTS: u16 = 0x2000;
pub(crate) const IPV6_HEADER: usize = 40;
/// The IPv6 next-header number of a fragment header, and that header's length.
const IPV6_FRAGMENT: u8 = 44;
const IPV6_FRAGMENT_HEADER: usize = 8;
const IGMP: u8 = 2;
const TCP: u8 = 6;
pub(crate) const FIN: u8 = 0x01;
pub(crate) const SYN: u8 = 0x02;
const ICMP6: u8 = 58;
const WORDS_WITHOUT_OPTIONS: u8 = 5;
/// IP protocol numbers of TCP, UDP, DCCP, SCTP and UDP-Lite.
const PROTOCOLS_WITH_PORTS: [u8; 5] = [6, 17, 33, 132, 136];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LinkLayer {
    Ethernet,
    /// IP packets without a link header.
    Bare,
}

impl LinkLayer {
    pub(crate) fn header_length(self) -> usize {
        match self {
            Self::Ethernet => ETHERTYPE_OFFSET + 2,
            Self::Bare => 0,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Flow {
    pub(crate) source: IpAddr,
    /// The address that selects the packet's path.
    pub(crate) destination: IpAddr,
    /// The destination in the packet's header, if the path is that of another address.
    pub(crate) original_destination: Option<IpAddr>,
    pub(crate) protocol: u8,
    /// The 32 bits at the offset of the TCP and UDP ports, read regardless of the protocol. They
    /// are not read from later fragments, nor behind IPv4 options or other IPv6 extension headers.
    pub(crate) ports: Option<Ports>,
    pub(crate) fragment: Option<Fragment>,
    /// `None` for other packets than whole TCP segments.
    pub(crate) segment: Option<SegmentContent>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SegmentContent {
    /// Bytes of the stream.
    Data,
    /// A SYN without data.
    Opening,
    /// A FIN without data.
    Closing,
    /// An acknowledgement, a keepalive or a reset.
    Empty,
}

/// The position of a packet in a fragmented datagram.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Fragment {
    pub(crate) datagram: u32,
    pub(crate) is_first: bool,
}

/// The framing of the link that a line serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LinkFraming {
    pub(crate) link_layer: LinkLayer,
    pub(crate) mtu: usize,
}

impl LinkFraming {
    #[cfg(test)]
    pub(crate) const ETHERNET: Self = Self {
        link_layer: LinkLayer::Ethernet,
        mtu: 1_500,
    };

    /// Returns the length of a full frame.
    pub(crate) fn full_frame(self) -> usize {
        self.mtu + self.link_layer.header_length()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Ports {
    pub(crate) source: u16,
    pub(crate) destination: u16,
}

impl Flow {
    #[cfg(test)]
    pub(crate) fn to(destination: IpAddr, protocol: u8, ports: Option<Ports>) -> Self {
        Self {
            source: Ipv4Addr::UNSPECIFIED.into(),
            original_destination: None,
            destination,
            protocol,
            ports,
            fragment: None,
            segment: None,
        }
    }

    /// Returns `true` for Neighbour Discovery and for reports of multicast membership.
    pub(crate) fn is_link_control(&self) -> bool {
        match self.destination {
            IpAddr::V4(_) => self.protocol == IGMP,
            IpAddr::V6(address) if address.segments() == [0xff02, 0, 0, 0, 0, 0, 0, 0x16] => true,
            IpAddr::V6(_) => {
                let kind = self.ports.map(|ports| ports.source >> 8);
                self.protocol == ICMP6 && matches!(kind, Some(133..=137))
            }
        }
    }

    /// Returns a hash that both directions of a connection have in common, or `None` for packets
    /// without ports.
    pub(crate) fn symmetric_hash(&self) -> Option<u64> {
        let ports = self
            .ports
            .filter(|_| PROTOCOLS_WITH_PORTS.contains(&self.protocol))?;
        let destination = self.original_destination.unwrap_or(self.destination);
        let mut ends = [
            (self.source, ports.source),
            (destination, ports.destination),
        ];
        ends.sort_unstable();
        let bytes = ends
            .into_iter()
            .flat_map(|(address, port)| octets(address).into_iter().chain(port.to_be_bytes()));
        Some(fnv1a(bytes.chain([self.protocol])))
    }

    /// Returns a hash that is the same for all packets of a connection.
    pub(crate) fn hash(&self) -> u64 {
        let destination = self.original_destination.unwrap_or(self.destination);
        let addresses = [self.source, destination].map(octets);
        let ports = self
            .ports
            .filter(|_| PROTOCOLS_WITH_PORTS.contains(&self.protocol))
            .map_or([0; 2], |ports| [ports.source, ports.destination]);
        let bytes = addresses.into_iter().flatten().chain([self.protocol]);
        let hash = fnv1a(ports.into_iter().flat_map(u16::to_be_bytes).chain(bytes));
        // The last bytes reach only a few bits of that hash, so spread them over all.
        (hash ^ hash >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32
    }
}

fn octets(address: IpAddr) -> [u8; 16] {
    match address {
        IpAddr::V4(address) => address.to_ipv6_mapped().octets(),
        IpAddr::V6(address) => address.octets(),
    }
}

/// Sets the ECN field of the IP packet in a frame to "congestion experienced". Returns `false`, and
/// changes nothing, if its sender does not support ECN.
pub(crate) fn mark_congestion(frame: &mut [u8], link_layer: LinkLayer) -> bool {
    let packet = network(frame, link_layer).and_then(|start| frame.get_mut(start..));
    let Some(header) = packet.and_then(<[u8]>::first_chunk_mut::<12>) else {
        return false;
    };
    let is_ipv4 = header[0] >> 4 == 4;
    let bits = if is_ipv4 { 0x03 } else { 0x30 };
    let before = header[1];
    if before & bits == 0 {
        return false;
    }
    header[1] |= bits;
    if is_ipv4 {
        let sum = u64::from(!u16::from_be_bytes([header[10], header[11]]))
            + u64::from(header[1] - before);
        header[10..].copy_from_slice(&(!fold(sum)).to_be_bytes());
    }
    true
}

/// Returns the flow of the IP packet in a frame, or `None` for non-IP or truncated frames.
pub(crate) fn flow(frame: &[u8], link_layer: LinkLayer) -> Option<Flow> {
    let packet = frame.get(network(frame, link_layer)?..)?;
    let first = packet.first()?;
    if first >> 4 == 4 {
        let destination = IpAddr::V4(Ipv4Addr::from(field::<4>(packet, 16)?));
        let flags = u16::from_be_bytes(field(packet, 6)?);
        let is_first = flags & FRAGMENT_OFFSET == 0;
        let has_ports = first & 0x0f == WORDS_WITHOUT_OPTIONS && is_first;
        let datagram = u16::from_be_bytes(field(packet, 4)?).into();
        let is_fragment = flags & (MORE_FRAGMENTS | FRAGMENT_OFFSET) != 0;
        let segment = if packet[9] == TCP && !is_fragment {
            let length = u16::from_be_bytes(field(packet, 2)?);
            segment_content(packet, usize::from(first & 0x0f) * 4, length.into())
        } else {
            None
        };
        Some(Flow {
            segment,
            source: field::<4>(packet, 12)?.into(),
            original_destination: None,
            destination,
            protocol: packet[9],
            ports: ports(packet, 20).filter(|_| has_ports),
            fragment: is_fragment.then_some(Fragment { datagram, is_first }),
        })
    } else {
        ipv6_flow(packet)
    }
}

fn ipv6_flow(packet: &[u8]) -> Option<Flow> {
    let mut flow = Flow {
        source: field::<16>(packet, 8)?.into(),
        original_destination: None,
        destination: Ipv6Addr::from(field::<16>(packet, 24)?).into(),
        protocol: packet[6],
        ports: ports(packet, IPV6_HEADER),
        fragment: None,
        segment: None,
    };
    if flow.protocol == TCP {
        let length = match u16::from_be_bytes(field(packet, 4)?) {
            0 => 0,
            payload => IPV6_HEADER + usize::from(payload),
        };
        flow.segment = segment_content(packet, IPV6_HEADER, length);
    } else if flow.protocol == IPV6_FRAGMENT
        && let Some([protocol, _, high, low, id @ ..]) =
            field::<IPV6_FRAGMENT_HEADER>(packet, IPV6_HEADER)
    {
        let is_first = u16::from_be_bytes([high, low]) >> 3 == 0;
        flow.protocol = protocol;
        flow.ports = ports(packet, IPV6_HEADER + IPV6_FRAGMENT_HEADER).filter(|_| is_first);
        flow.fragment = Some(Fragment {
            datagram: u32::from_be_bytes(id),
            is_first,
        });
    }
    Some(flow)
}

/// Reads the TCP header at `start`. The packet's `length` excludes the padding of a short frame,
/// and is 0 if the packet is too long for its field.
fn segment_content(packet: &[u8], start: usize, length: usize) -> Option<SegmentContent> {
    let [words, flags] = field(packet, start + 12)?;
    let length = if length == 0 { packet.len() } else { length };
    let has_payload = length > start + usize::from(words >> 4) * 4;

    Some(if has_payload {
        SegmentContent::Data
    } else if flags & SYN != 0 {
        SegmentContent::Opening
    } else if flags & FIN != 0 {
        SegmentContent::Closing
    } else {
        SegmentContent::Empty
    })
}

/// Returns the offset of the IP header, behind at most one VLAN tag, or `None` if there is none.
pub(crate) fn network(frame: &[u8], link_layer: LinkLayer) -> Option<usize> {
    if link_layer == LinkLayer::Bare {
        return matches!(frame.first()? >> 4, 4 | 6).then_some(0);
    }
    let (kind, start) = match ethertype(frame, ETHERTYPE_OFFSET)? {
        ETHERTYPE_VLAN | ETHERTYPE_SERVICE_VLAN => (
            ethertype(frame, ETHERTYPE_OFFSET + VLAN_TAG)?,
            ETHERTYPE_OFFSET + VLAN_TAG + 2,
        ),
        kind => (kind, ETHERTYPE_OFFSET + 2),
    };
    matches!(
        (kind, frame.get(start)? >> 4),
        (ETHERTYPE_IPV4, 4) | (ETHERTYPE_IPV6, 6)
    )
    .then_some(start)
}

pub(crate) fn ports(packet: &[u8], offset: usize) -> Option<Ports> {
    Some(Ports {
        source: u16::from_be_bytes(field(packet, offset)?),
        destination: u16::from_be_bytes(field(packet, offset + 2)?),
    })
}

fn ethertype(frame: &[u8], offset: usize) -> Option<u16> {
    field::<2>(frame, offset).map(u16::from_be_bytes)
}

pub(crate) fn field<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
    bytes.get(offset..offset + N)?.try_into().ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use proptest::prelude::*;

    /// Builds a frame with the given VLAN tags and ethertype in front of `packet`.
    fn frame(tags: &[u16], ethertype: u16, packet: &[u8]) -> Vec<u8> {
        let mut bytes = vec![0x02; 12];
        for tag in tags {
            bytes.extend(tag.to_be_bytes());
            bytes.extend([0x00, 0x2a]);
        }
        bytes.extend(ethertype.to_be_bytes());
        bytes.extend(packet);
        bytes
    }

    fn ipv4(to: Ipv4Addr) -> Vec<u8> {
        let mut packet = vec![0x45; 16];
        packet.extend(to.octets());
        packet
    }

    fn ipv6(to: Ipv6Addr) -> Vec<u8> {
        let mut packet = vec![0x60; 24];
        packet.extend(to.octets());
        packet
    }

    fn destination(frame: &[u8]) -> Option<IpAddr> {
        flow(frame, LinkLayer::Ethernet).map(|flow| flow.destination)
    }

    #[test]
    fn reads_ports_only_at_fixed_offset() {
        let ports = |source, destination| {
            Some(Ports {
                source,
                destination,
            })
        };
        for (what, changes, length, expected) in [
            ("a whole packet", &[][..], 24, ports(0x1234, 22)),
            ("the first fragment", &[(6, 0x20)], 24, ports(0x1234, 22)),
            ("a later fragment", &[(6, 0x20), (7, 1)], 24, None),
            ("options", &[(0, 0x46)], 24, None),
            ("cut in the ports", &[], 23, None),
        ] {
            let mut packet = ipv4("10.1.2.3".parse().unwrap());
            packet.extend([0x12, 0x34, 0, 22]);
            (packet[6], packet[7], packet[9]) = (0x40, 0, 6);
            for (offset, byte) in changes {
                packet[*offset] = *byte;
            }
            let found = flow(&packet[..length], LinkLayer::Bare).unwrap();
            assert_eq!((found.protocol, found.ports), (6, expected), "{what}");
            let framed = frame(&[], 0x0800, &packet[..length]);
            assert_eq!(flow(&framed, LinkLayer::Ethernet), Some(found), "{what}");
        }
        let mut packet = ipv6("fd00::7".parse().unwrap());
        packet[6] = 17;
        packet.extend([0, 53, 0x56, 0x78]);
        let found = flow(&packet, LinkLayer::Bare).unwrap();
        assert_eq!((found.protocol, found.ports), (17, ports(53, 0x5678)));
    }

    #[test]
    fn finds_destination_behind_one_vlan_tag() {
        let four: Ipv4Addr = "10.1.2.3".parse().unwrap();
        let six: Ipv6Addr = "fd00::7".parse().unwrap();
        let packet = ipv4(four);
        for (what, frame, expected) in [
            ("plain", frame(&[], 0x0800, &packet), Some(four.into())),
            (
                "a tag",
                frame(&[0x8100], 0x0800, &packet),
                Some(four.into()),
            ),
            (
                "a tag, IPv6",
                frame(&[0x88a8], 0x86dd, &ipv6(six)),
                Some(six.into()),
            ),
            ("two tags", frame(&[0x88a8, 0x8100], 0x0800, &packet), None),
            ("ARP", frame(&[], 0x0806, &packet), None),
            ("another version", frame(&[], 0x86dd, &packet), None),
            (
                "cut in the address",
                frame(&[], 0x0800, &packet[..19]),
                None,
            ),
            ("no packet", frame(&[], 0x0800, &[]), None),
        ] {
            assert_eq!(destination(&frame), expected, "{what}");
        }
    }

    fn hash(protocol: u8, source: u16) -> u64 {
        let ports = Some(Ports {
            source,
            destination: 80,
        });
        Flow::to("10.0.0.1".parse().unwrap(), protocol, ports).hash()
    }

    #[test]
    fn flow_hash_distinguishes_connections_not_pings() {
        assert_eq!(hash(1, 1), hash(1, 2));
        let buckets: std::collections::BTreeSet<u64> =
            (40_000..40_100).map(|port| hash(6, port) % 1_024).collect();
        assert!(buckets.len() > 85, "{}", buckets.len());
    }

    #[test]
    fn flow_hash_distinguishes_neighbouring_addresses() {
        let buckets: std::collections::BTreeSet<u64> = (1..=100)
            .map(|host| Flow::to([10, 0, 0, host].into(), 17, None).hash() % 1_024)
            .collect();
        assert!(buckets.len() > 85, "{}", buckets.len());
    }

    fn header_sum(header: &[u8]) -> u16 {
        fold(
            header
                .chunks(2)
                .map(|pair| u64::from(u16::from_be_bytes([pair[0], pair[1]])))
                .sum(),
        )
    }

    proptest! {
        #[test]
        fn ecn_mark_keeps_checksum_valid(mut header: [u8; 20], class: u8) {
            (header[0], header[1], header[10], header[11]) = (0x45, class, 0, 0);
            let checksum = !header_sum(&header);
            header[10..12].copy_from_slice(&checksum.to_be_bytes());
            let is_capable = class % 4 != 0;
            let expected = if is_capable { class | 3 } else { class };
            let mut four = frame(&[], 0x0800, &header);
            prop_assert_eq!(mark_congestion(&mut four, LinkLayer::Ethernet), is_capable);
            prop_assert_eq!((four[15], header_sum(&four[14..])), (expected, 0xffff));

            (header[0], header[1]) = (0x60 | class >> 4, class << 4 | 9);
            prop_assert_eq!(mark_congestion(&mut header, LinkLayer::Bare), is_capable);
            prop_assert_eq!(header[1], expected << 4 | 9);
        }

        #[test]
        fn parses_arbitrary_destination_addresses(to in any::<u32>(), more in proptest::collection::vec(any::<u8>(), 0..40)) {
            let to = Ipv4Addr::from(to);
            let mut packet = ipv4(to);
            packet.extend(more);
            prop_assert_eq!(destination(&frame(&[], 0x0800, &packet)), Some(IpAddr::V4(to)));
        }
    }
}
