//! Decides in which direction each loopback packet travels. Performs no I/O.

use std::collections::HashMap;
use std::mem;
use std::net::{IpAddr, SocketAddr};

use crate::frame_parser::{self, Flow, LinkLayer};
use longhaul_shaping::TransportProtocol;

/// Number of entries after which those that were unused for as long are forgotten.
const GENERATION: usize = 1 << 16;

const TCP: u8 = 6;
const UDP: u8 = 17;
/// The protocol number and type of an echo request in ICMP and in ICMP for IPv6.
const ECHO_REQUESTS: [(u8, u16); 2] = [(1, 8), (58, 128)];
const SYN: u8 = 0x02;
const ACK: u8 = 0x10;

/// The way of a packet between the two nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Leg {
    /// True for a packet of the side that opened the connection.
    pub(super) is_upstream: bool,
    /// True if the server is on the second node's loopback interface.
    pub(super) is_relayed: bool,
}

/// A client's connection or datagram.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Endpoints {
    pub protocol: TransportProtocol,
    pub client: SocketAddr,
    pub server: SocketAddr,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Key {
    Connection(u8, SocketAddr, SocketAddr),
    Fragments(IpAddr, IpAddr, u32),
}

#[derive(Debug, Default)]
pub(super) struct FlowTable {
    recent: HashMap<Key, Leg>,
    older: HashMap<Key, Leg>,
}

impl FlowTable {
    /// Classifies a frame that the first node has sent. `is_relayed` is asked for each new TCP
    /// connection and each UDP datagram of a client.
    pub(super) fn classify(
        &mut self,
        frame: &[u8],
        is_relayed: impl FnOnce(Endpoints) -> bool,
    ) -> Leg {
        let Some(flow) = frame_parser::flow(frame, LinkLayer::Ethernet) else {
            return Leg::own(true);
        };
        let Some(fragment) = flow.fragment else {
            return self.classify_whole(frame, &flow, is_relayed);
        };
        let key = Key::Fragments(flow.source, flow.destination, fragment.datagram);
        if !fragment.is_first {
            return self.get(key).unwrap_or(Leg::own(true));
        }
        let leg = self.classify_whole(frame, &flow, is_relayed);
        self.insert(key, leg)
    }

    fn classify_whole(
        &mut self,
        frame: &[u8],
        flow: &Flow,
        is_relayed: impl FnOnce(Endpoints) -> bool,
    ) -> Leg {
        let Some(ports) = flow.ports else {
            return Leg::own(true);
        };
        let protocol = match flow.protocol {
            TCP => TransportProtocol::Tcp,
            UDP => TransportProtocol::Udp,
            other => return Leg::own(ECHO_REQUESTS.contains(&(other, ports.source >> 8))),
        };
        let client = SocketAddr::new(flow.source, ports.source);
        let server = SocketAddr::new(flow.destination, ports.destination);
        let key = Key::Connection(flow.protocol, client, server);
        let known = self.get(key);
        let is_opening = match protocol {
            TransportProtocol::Tcp => {
                tcp_header(frame).is_some_and(|tcp| tcp[13] & (SYN | ACK) == SYN)
            }
            TransportProtocol::Udp => known.is_none_or(|leg| leg.is_upstream),
        };
        if !is_opening {
            // A client's port is usually the higher one.
            return known.unwrap_or(Leg::own(ports.source > ports.destination));
        }
        let is_relayed = is_relayed(Endpoints {
            protocol,
            client,
            server,
        });
        self.insert(
            Key::Connection(flow.protocol, server, client),
            Leg::own(false),
        );
        self.insert(
            key,
            Leg {
                is_upstream: true,
                is_relayed,
            },
        )
    }

    fn get(&mut self, key: Key) -> Option<Leg> {
        self.recent.get(&key).copied().or_else(|| {
            let leg = self.older.remove(&key)?;
            Some(self.insert(key, leg))
        })
    }

    fn insert(&mut self, key: Key, leg: Leg) -> Leg {
        if self.recent.len() >= GENERATION {
            self.older = mem::take(&mut self.recent);
        }
        self.recent.insert(key, leg);
        leg
    }
}

impl Leg {
    const fn own(is_upstream: bool) -> Self {
        Self {
            is_upstream,
            is_relayed: false,
        }
    }
}

/// Returns the TCP header of a frame, followed by its data.
fn tcp_header(frame: &[u8]) -> Option<&[u8]> {
    let flow = frame_parser::flow(frame, LinkLayer::Ethernet)?;
    let ip_length = if flow.source.is_ipv4() { 20 } else { 40 };
    let segment = frame.get(LinkLayer::Ethernet.header_length() + ip_length..)?;
    (flow.protocol == TCP && segment.len() >= 20).then_some(segment)
}

/// Returns the connection of a TCP or UDP packet, unless it is a later fragment.
pub(super) fn endpoints(flow: &Flow, is_upstream: bool) -> Option<Endpoints> {
    let protocol = match flow.protocol {
        TCP => TransportProtocol::Tcp,
        UDP => TransportProtocol::Udp,
        _ => return None,
    };
    let ports = flow.ports?;
    let source = SocketAddr::new(flow.source, ports.source);
    let destination = SocketAddr::new(flow.destination, ports.destination);
    Some(Endpoints {
        protocol,
        client: if is_upstream { source } else { destination },
        server: if is_upstream { destination } else { source },
    })
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Builds an IPv4 frame between two ports of 127.0.0.1. `fragment` is the header's field.
    pub(in crate::loopback) fn frame(
        protocol: u8,
        [from, to]: [u16; 2],
        flags: u8,
        fragment: u16,
    ) -> Vec<u8> {
        let mut frame = vec![0; 54];
        frame[12..15].copy_from_slice(&[0x08, 0, 0x45]);
        frame[20..22].copy_from_slice(&fragment.to_be_bytes());
        frame[23] = protocol;
        frame[26..34].copy_from_slice(&[127, 0, 0, 1, 127, 0, 0, 1]);
        frame[34..38].copy_from_slice(&[from.to_be_bytes(), to.to_be_bytes()].concat());
        frame[46..48].copy_from_slice(&[0x50, flags]);
        frame
    }

    #[test]
    fn the_side_that_opens_is_the_client() {
        let mut table = FlowTable::default();
        let mut is_upstream = |protocol, ports, flags| {
            table
                .classify(&frame(protocol, ports, flags, 0), |_| false)
                .is_upstream
        };
        assert!(is_upstream(TCP, [80, 50_000], SYN));
        assert!(!is_upstream(TCP, [50_000, 80], SYN | ACK));
        assert!(is_upstream(TCP, [80, 50_000], ACK));
        assert!(is_upstream(TCP, [50_000, 80], SYN) && !is_upstream(TCP, [80, 50_000], ACK));
        assert!(is_upstream(UDP, [53, 60_000], 0) && !is_upstream(UDP, [60_000, 53], 0));
        assert!(is_upstream(1, [8 << 8, 0], 0) && !is_upstream(1, [0, 0], 0));
    }

    #[test]
    fn connections_and_fragments_keep_their_server() {
        let mut table = FlowTable::default();
        assert!(
            table
                .classify(&frame(TCP, [2, 1], SYN, 0), |_| true)
                .is_relayed
        );
        assert!(
            table
                .classify(&frame(UDP, [2, 1], 0, 0x2000), |_| true)
                .is_relayed
        );
        assert!(
            table
                .classify(&frame(UDP, [0, 0], 0, 185), |_| false)
                .is_relayed
        );
        for port in 3..u16::MAX {
            table.classify(&frame(UDP, [port, 1], 0, 0), |_| false);
            assert!(
                table
                    .classify(&frame(TCP, [2, 1], ACK, 0), |_| false)
                    .is_relayed
            );
        }
        assert!(table.recent.len().max(table.older.len()) <= GENERATION);
    }
}
