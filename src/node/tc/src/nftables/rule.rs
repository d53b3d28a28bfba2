//! Builds the expressions of a rule. Performs no I/O.

mod packet_field;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use ipnet::IpNet;

pub use self::packet_field::PacketField;
use super::COUNTER;
use crate::netlink::raw_socket::{attribute, nested, number, text};
use longhaul_shaping::{PortRange, TransportProtocol};

/// Registers.
const VERDICT: u32 = 0;
const FIRST: u32 = 1;
const SECOND: u32 = 2;

const LINK_HEADER: u32 = 0;
const NETWORK_HEADER: u32 = 1;
const TRANSPORT_HEADER: u32 = 2;

const ARPHRD_ETHER: u16 = 1;
const META_MARK: u32 = 3;
const META_INPUT_TYPE: u32 = 8;
const META_FAMILY: u32 = 15;
const META_TRANSPORT: u32 = 16;

const CONNECTION_STATUS: u32 = 2;
const CONNECTION_ZONE: u32 = 17;
const DESTINATION_TRANSLATED: u32 = 0x20;
const ORIGINAL_DIRECTION: u8 = 0;

const SOURCE_NAT: u32 = 0;
const DESTINATION_NAT: u32 = 1;
const EQUAL: u32 = 0;
const AT_MOST: u32 = 3;
const AT_LEAST: u32 = 5;
const JUMP: i32 = -3;
const TCP_RESET: u32 = 1;

const MORE_FRAGMENTS: u8 = 0x20;

const FIN: u8 = 0x01;
const SYN: u8 = 0x02;
const RST: u8 = 0x04;
const ACK: u8 = 0x10;

/// Conditions, followed by actions for the packets that meet all of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[must_use]
pub struct Rule {
    pub(super) expressions: Vec<Vec<u8>>,
}

impl Rule {
    /// Matches packets that have come in by an Ethernet interface.
    pub fn ethernet(self) -> Self {
        self.meta(META_INPUT_TYPE, &ARPHRD_ETHER.to_ne_bytes())
    }

    pub fn hardware_source(self, address: [u8; 6]) -> Self {
        self.header(LINK_HEADER, 6, &address)
    }

    /// Matches the first bytes of the source address, in a table for IPv4.
    pub fn ipv4_source(self, prefix: &[u8]) -> Self {
        self.header(NETWORK_HEADER, 12, prefix)
    }

    /// Matches the destination address. An unspecified one matches its whole family.
    pub fn destination(self, address: IpAddr) -> Self {
        let rule = self.meta(META_FAMILY, &[family(address)]);
        if address.is_unspecified() {
            return rule;
        }
        let offset = if address.is_ipv4() { 16 } else { 24 };
        rule.header(NETWORK_HEADER, offset, &octets(address))
    }

    pub fn source(self, address: IpAddr) -> Self {
        let offset = if address.is_ipv4() { 12 } else { 8 };
        self.meta(META_FAMILY, &[family(address)])
            .header(NETWORK_HEADER, offset, &octets(address))
    }

    pub fn source_in(self, network: IpNet) -> Self {
        self.address_in(network, if network.addr().is_ipv4() { 12 } else { 8 })
    }

    pub fn destination_in(self, network: IpNet) -> Self {
        self.address_in(network, if network.addr().is_ipv4() { 16 } else { 24 })
    }

    pub fn destination_ports(self, ports: PortRange) -> Self {
        self.load(TRANSPORT_HEADER, 2, 2)
            .compare(AT_LEAST, &ports.first().to_be_bytes())
            .compare(AT_MOST, &ports.last().to_be_bytes())
    }

    pub fn source_ports(self, ports: PortRange) -> Self {
        self.load(TRANSPORT_HEADER, 0, 2)
            .compare(AT_LEAST, &ports.first().to_be_bytes())
            .compare(AT_MOST, &ports.last().to_be_bytes())
    }

    /// Returns conditions for IPv4 and IPv6 that match this time to live.
    pub fn hop_limit(limit: u8) -> [Self; 2] {
        let families = [
            (IpAddr::V4(Ipv4Addr::UNSPECIFIED), 8),
            (IpAddr::V6(Ipv6Addr::UNSPECIFIED), 7),
        ];
        families.map(|(any, offset)| {
            let family = Self::default().destination(any);
            family.header(NETWORK_HEADER, offset, &[limit])
        })
    }

    /// Matches all fragments but the last, in a table for IPv4.
    pub fn more_fragments(self) -> Self {
        self.load(NETWORK_HEADER, 6, 1)
            .mask(&[MORE_FRAGMENTS])
            .equals(&[MORE_FRAGMENTS])
    }

    pub fn marked(self, mark: u32) -> Self {
        self.meta(META_MARK, &mark.to_ne_bytes())
    }

    pub fn set_mark(self, mark: u32) -> Self {
        self.set(FIRST, &mark.to_ne_bytes())
            .with("meta", &[number(2, META_MARK), number(3, FIRST)])
    }

    /// Matches the first bytes of the payload of an ICMP echo message.
    pub fn echo_payload(self, start: &[u8]) -> Self {
        self.header(TRANSPORT_HEADER, 8, start)
    }

    pub fn source_port(self, port: u16) -> Self {
        self.header(TRANSPORT_HEADER, 0, &port.to_be_bytes())
    }

    pub fn transport(self, transport: TransportProtocol) -> Self {
        self.meta(META_TRANSPORT, &[transport.number()])
    }

    pub fn destination_port(self, port: u16) -> Self {
        self.header(TRANSPORT_HEADER, 2, &port.to_be_bytes())
    }

    /// Matches the TCP segments that open a connection.
    pub fn opening(self) -> Self {
        self.tcp_flags(SYN | ACK, SYN)
    }

    /// Matches the TCP segments that accept a connection.
    pub fn accepting(self) -> Self {
        self.tcp_flags(SYN | ACK, SYN | ACK)
    }

    /// Returns conditions of which a TCP segment meets one if it has data or a SYN.
    pub fn data_or_syn() -> impl Iterator<Item = Self> {
        // Rules cannot subtract lengths, but loading a byte beyond the end of a packet fails.
        let with_data = (5..16_u8).map(|words| {
            Self::default()
                .load(TRANSPORT_HEADER, 12, 1)
                .mask(&[0xf0])
                .equals(&[words << 4])
                .load(TRANSPORT_HEADER, 4 * u32::from(words), 1)
                .compare(AT_LEAST, &[0])
        });
        with_data.chain([Self::default().tcp_flags(SYN, SYN)])
    }

    /// Matches the TCP segments from one address and port to another.
    pub fn connection(self, from: SocketAddr, to: SocketAddr) -> Self {
        self.transport(TransportProtocol::Tcp)
            .source_port(from.port())
            .destination_port(to.port())
            .source(from.ip())
            .destination(to.ip())
    }

    /// Matches the TCP segments that close their direction of a connection.
    pub fn closing(self) -> Self {
        self.tcp_flags(FIN, FIN)
    }

    /// Matches the TCP segments that do not reset a connection.
    pub fn not_resetting(self) -> Self {
        self.tcp_flags(RST, 0)
    }

    /// Matches the packets of connections whose destination was translated.
    pub fn redirected(self) -> Self {
        let bit = DESTINATION_TRANSLATED.to_ne_bytes();
        self.with("ct", &[number(1, FIRST), number(2, CONNECTION_STATUS)])
            .mask(&bit)
            .equals(&bit)
    }

    pub fn jump(self, chain: &str) -> Self {
        let verdict = nested(2, &[attribute(1, &JUMP.to_be_bytes()), text(2, chain)]);
        self.with("immediate", &[number(1, VERDICT), nested(2, &[verdict])])
    }

    pub fn count(self, counter: &str) -> Self {
        self.with("objref", &[number(1, COUNTER), text(2, counter)])
    }

    /// Answers a TCP segment with a reset.
    pub fn reset(self) -> Self {
        self.with("reject", &[number(1, TCP_RESET)])
    }

    pub fn masquerade(self) -> Self {
        self.with("masq", &[])
    }

    pub fn set_source(self, source: IpAddr) -> Self {
        let nat = [
            number(1, SOURCE_NAT),
            number(2, family(source).into()),
            number(3, FIRST),
        ];
        self.set(FIRST, &octets(source)).with("nat", &nat)
    }

    pub fn set_destination(self, target: SocketAddr) -> Self {
        let nat = [
            number(1, DESTINATION_NAT),
            number(2, family(target.ip()).into()),
            number(3, FIRST),
            number(5, SECOND),
        ];
        self.set(FIRST, &octets(target.ip()))
            .set(SECOND, &target.port().to_be_bytes())
            .with("nat", &nat)
    }

    /// Tracks the packet's connection apart from those of other zones. Replies need no zone.
    pub fn set_zone(self, zone: u16) -> Self {
        let store = [
            number(2, CONNECTION_ZONE),
            attribute(3, &[ORIGINAL_DIRECTION]),
            number(4, FIRST),
        ];
        self.set(FIRST, &zone.to_ne_bytes()).with("ct", &store)
    }

    fn address_in(self, network: IpNet, offset: u32) -> Self {
        let mask = octets(network.netmask());
        self.meta(META_FAMILY, &[family(network.addr())])
            .load(NETWORK_HEADER, offset, length(&mask))
            .mask(&mask)
            .equals(&octets(network.network()))
    }

    fn tcp_flags(self, mask: u8, flags: u8) -> Self {
        self.load(TRANSPORT_HEADER, 13, 1)
            .mask(&[mask])
            .equals(&[flags])
    }

    fn meta(self, key: u32, value: &[u8]) -> Self {
        self.with("meta", &[number(1, FIRST), number(2, key)])
            .equals(value)
    }

    fn header(self, header: u32, offset: u32, value: &[u8]) -> Self {
        self.load(header, offset, length(value)).equals(value)
    }

    fn load(self, header: u32, offset: u32, length: u32) -> Self {
        self.with(
            "payload",
            &[
                number(1, FIRST),
                number(2, header),
                number(3, offset),
                number(4, length),
            ],
        )
    }

    fn mask(self, mask: &[u8]) -> Self {
        let xor = vec![0; mask.len()];
        self.with(
            "bitwise",
            &[
                number(1, FIRST),
                number(2, FIRST),
                number(3, length(mask)),
                data(4, mask),
                data(5, &xor),
            ],
        )
    }

    fn equals(self, value: &[u8]) -> Self {
        self.compare(EQUAL, value)
    }

    fn compare(self, operator: u32, value: &[u8]) -> Self {
        self.with(
            "cmp",
            &[number(1, FIRST), number(2, operator), data(3, value)],
        )
    }

    fn set(self, register: u32, value: &[u8]) -> Self {
        self.with("immediate", &[number(1, register), data(2, value)])
    }

    fn with(mut self, name: &str, attributes: &[Vec<u8>]) -> Self {
        self.expressions
            .push(nested(1, &[text(1, name), nested(2, attributes)]));
        self
    }
}

fn data(kind: u16, value: &[u8]) -> Vec<u8> {
    nested(kind, &[attribute(1, value)])
}

fn length(value: &[u8]) -> u32 {
    u32::try_from(value.len()).unwrap_or(u32::MAX)
}

const fn family(address: IpAddr) -> u8 {
    if address.is_ipv4() { 2 } else { 10 }
}

fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    }
}
