//! Counts the packets of each server. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv4Addr};

use super::flows::{Leg, endpoints};
use crate::frame_parser::{self, Flow, LinkLayer, SegmentContent};
use crate::lateness::Lateness;
use longhaul_shaping::TransportProtocol;

/// Number of servers beyond which hosts are not distinguished.
const MAX_SERVERS: usize = 1 << 16;

/// Number of datagrams whose fragments may be interleaved.
const MAX_FRAGMENTED: usize = 64;

const ICMP: u8 = 1;
const ICMPV6: u8 = 58;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ServerAddress {
    pub host: IpAddr,
    /// `None` for ICMP and other packets without ports.
    pub port: Option<(TransportProtocol, u16)>,
}

/// The packets that take the path in one direction, to or from one server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CarriedClass {
    pub is_upstream: bool,
    /// Unspecified for packets without ports, and once there are too many servers.
    pub host: IpAddr,
    pub protocol: u8,
    /// 0 for packets without ports, which count as ICMP.
    pub port: u16,
}

#[derive(Debug, Clone, Default)]
pub struct BridgeActivity {
    /// The number of times that the bridge has been woken, and has then carried all waiting frames.
    pub wakeups: u64,
    /// Frames that were sent over a path.
    pub carried: u64,
    /// Frames that were lost because the bridge could not keep up.
    pub dropped: u64,
    /// The time that frames have waited for the bridge, which adds to their delay.
    pub lateness: Lateness,
    /// Packets to and from each server. Those of other hosts count only if they cross the path.
    pub packets: BTreeMap<ServerAddress, u64>,
    /// The carried packets that are evidence, as `is_evidence` defines it.
    pub classes: BTreeMap<CarriedClass, u64>,
    /// The ports whose packets went to a relay.
    pub relayed: BTreeSet<(TransportProtocol, u16)>,
    /// The servers of recent datagrams, whose later fragments have no ports.
    fragmented: VecDeque<(u32, ServerAddress)>,
}

/// Returns `false` for the packets that may only follow from an earlier request: TCP segments
/// without data or a SYN, and ICMP messages other than echoes.
fn is_evidence(flow: &Flow) -> bool {
    let icmp_type = flow.ports.map(|ports| ports.source >> 8);
    match (flow.protocol, flow.segment) {
        (ICMP, _) => matches!(icmp_type, None | Some(0 | 8)),
        (ICMPV6, _) => matches!(icmp_type, None | Some(128 | 129)),
        (_, Some(SegmentContent::Empty | SegmentContent::Closing)) => false,
        _ => true,
    }
}

impl BridgeActivity {
    /// Counts a frame, and returns its server.
    pub(super) fn count(&mut self, frame: &[u8], is_upstream: bool) -> Option<ServerAddress> {
        let flow = frame_parser::flow(frame, LinkLayer::Ethernet)?;
        let mut server = ServerAddress {
            host: if is_upstream {
                flow.destination
            } else {
                flow.source
            },
            port: endpoints(&flow, is_upstream).map(|ends| (ends.protocol, ends.server.port())),
        };
        if let Some(fragment) = flow.fragment {
            if fragment.is_first {
                self.fragmented.push_front((fragment.datagram, server));
                self.fragmented.truncate(MAX_FRAGMENTED);
            }
            let first = self.fragmented.iter().find(|(datagram, first)| {
                *datagram == fragment.datagram && first.host == server.host
            });
            server = first.map_or(server, |(_, first)| *first);
        }
        // The kernel reports its multicast groups and looks for routers by itself.
        if server.port.is_none() && flow.destination.is_multicast() {
            return Some(server);
        }
        let mut key = server;
        if self.packets.len() >= MAX_SERVERS && !self.packets.contains_key(&key) {
            key.host = Ipv4Addr::UNSPECIFIED.into();
        }
        *self.packets.entry(key).or_default() += 1;
        Some(server)
    }

    /// Counts a frame that takes the path.
    pub(super) fn carry(&mut self, frame: &[u8], server: Option<ServerAddress>, leg: Leg) {
        self.carried += 1;
        let port = server.and_then(|server| server.port);
        if leg.is_relayed {
            self.relayed.extend(port);
        }

        if frame_parser::flow(frame, LinkLayer::Ethernet).is_some_and(|flow| !is_evidence(&flow)) {
            return;
        }

        let known = server.filter(|server| port.is_some() && self.packets.contains_key(server));
        let class = CarriedClass {
            is_upstream: leg.is_upstream,
            host: known.map_or(Ipv4Addr::UNSPECIFIED.into(), |server| server.host),
            protocol: port.map_or(ICMP, |(transport, _)| transport.number()),
            port: port.map_or(0, |(_, port)| port),
        };
        *self.classes.entry(class).or_default() += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::loopback::flows::tests::frame;

    #[test]
    fn multicast_reports_are_not_counted() {
        let mut report = frame(2, [0, 0], 0, 0);
        report[30..34].copy_from_slice(&[224, 0, 0, 22]);
        let mut activity = BridgeActivity::default();
        assert!(activity.count(&report, true).is_some());
        assert_eq!(activity.packets.len(), 0);
    }

    #[test]
    fn only_data_and_syn_are_evidence() {
        let leg = Leg {
            is_upstream: true,
            is_relayed: false,
        };
        let (fin, syn, rst, ack) = (0x01, 0x02, 0x04, 0x10);
        // The frame's last bytes are data or padding, as the IP header's length says.
        for (flags, length, expected) in [
            (ack, 40, 0),
            (ack, 41, 1),
            (ack | fin, 40, 0),
            (ack | fin, 41, 1),
            (syn, 40, 1),
            (rst, 40, 0),
        ] {
            let mut segment = frame(6, [9, 80], flags, 0);
            segment.resize(60, 0);
            segment[17] = length;
            let mut activity = BridgeActivity::default();
            let server = activity.count(&segment, true);
            activity.carry(&segment, server, leg);
            let counted: u64 = activity.classes.values().sum();
            assert_eq!((activity.carried, counted), (1, expected), "{flags:#x}");
        }
    }

    #[test]
    fn both_directions_count_for_the_server() {
        let mut activity = BridgeActivity::default();
        activity.count(&frame(6, [9, 80], 0, 0), true);
        activity.count(&frame(6, [80, 9], 0, 0), false);
        let server = ServerAddress {
            host: Ipv4Addr::LOCALHOST.into(),
            port: Some((TransportProtocol::Tcp, 80)),
        };
        assert_eq!(activity.packets, BTreeMap::from([(server, 2)]));
    }
}
