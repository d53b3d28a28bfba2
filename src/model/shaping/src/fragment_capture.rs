//! Captures all fragments of a datagram, although filters see its ports only in the first. Performs
//! no I/O.

use std::collections::BTreeMap;

use crate::{PacketSelector, Protocol, ProtocolPorts, TransportProtocol};

/// The IPv6 next-header number of a fragment.
const IPV6_FRAGMENT: u8 = 44;

/// DNS keeps a node manageable, so an exception for it must not depend on the delay line.
const DNS_PORT: u16 = 53;

impl PacketSelector {
    /// Returns `true` if a kernel filter for this selector does not match all fragments of the
    /// datagrams that it selects. TCP is not fragmented, and an exception for DNS is disregarded.
    pub fn misses_fragments(&self, is_impaired: bool) -> bool {
        match self.service {
            ProtocolPorts::All | ProtocolPorts::Port(TransportProtocol::Tcp, _) => false,
            ProtocolPorts::Port(TransportProtocol::Udp, ports) => {
                is_impaired || !ports.is_single() || ports.first() != DNS_PORT
            }
            ProtocolPorts::Protocol(protocol) => {
                self.prefix.addr().is_ipv6()
                    && protocol.number(&self.prefix) != TransportProtocol::Tcp.number()
            }
        }
    }
}

/// Extends `captured`, which tells for each selector whether the delay line gets its packets, to
/// the packets that only the line can classify.
pub(crate) fn capture_fragments(captured: &mut BTreeMap<PacketSelector, bool>) {
    let affected: Vec<PacketSelector> = captured
        .keys()
        .copied()
        .filter(|selector| selector.misses_fragments(captured[selector]))
        .collect();
    for selector in affected {
        let prefix = selector.prefix;
        let protocol = if prefix.addr().is_ipv4() {
            captured.insert(selector, true);
            TransportProtocol::Udp.number()
        } else {
            IPV6_FRAGMENT
        };
        let fragments = PacketSelector {
            prefix,
            service: ProtocolPorts::Protocol(Protocol::Number(protocol)),
        }
        .canonical();
        if captured
            .get(&fragments)
            .or(captured.get(&PacketSelector::all(prefix)))
            != Some(&true)
        {
            captured.insert(fragments, true);
        }
    }
}
