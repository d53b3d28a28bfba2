//! [`PacketSelector`]: matches packets by destination prefix, protocol and ports.

mod hosts;

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use ipnet::{IpNet, Ipv4Net};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::PortSide;
use longhaul_core::sanitize::excerpt;

/// Matches packets by destination prefix and service (protocol and ports).
///
/// It is written as the prefix and an optional service: `10.0.0.2/32`, `10.0.0.0/24 tcp`,
/// `10.0.0.0/24 tcp:22`, `fd00::/64 udp:5000-5010`. An address without a length selects that host.
///
/// Selectors sort by prefix, then with the more specific service first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PacketSelector {
    pub prefix: IpNet,
    pub service: ProtocolPorts,
}

/// A class of traffic by protocol and ports. More specific services sort first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ProtocolPorts {
    /// Packets whose source or destination port is in the range, which covers both directions of a
    /// connection.
    Port(TransportProtocol, PortRange),
    Protocol(Protocol),
    All,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TransportProtocol {
    Tcp,
    Udp,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Protocol {
    Tcp,
    Udp,
    /// ICMP: protocol 1 for IPv4 prefixes, 58 (`ICMPv6`) for IPv6 prefixes.
    Icmp,
    Number(u8),
}

/// A non-empty range of non-zero ports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PortRange {
    first: u16,
    last: u16,
    /// Restricts a single port to the source or the destination of a packet.
    side: Option<PortSide>,
    /// Restricts the ports to those of some addresses, behind the node that a selector names.
    host: Option<IpNet>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SelectorError {
    #[error("`{}` is neither an address nor a prefix; expected a value such as 10.0.0.2, 10.0.0.0/24 or fd00::/64", excerpt(.0))]
    Prefix(String),
    #[error(
        "`{}` is not a valid protocol or port selector; expected tcp, udp, icmp, a protocol number, or ports such as tcp:22 or udp:5000-5010",
        excerpt(.0)
    )]
    Service(String),
    #[error("`{}` is not a port or port range; expected a number from 1 to 65535, or an ascending range such as 5000-5010", excerpt(.0))]
    Ports(String),
    #[error("`{}` specifies ports, but only tcp and udp have ports", excerpt(.0))]
    NoPorts(String),
}

impl PacketSelector {
    pub const fn all(prefix: IpNet) -> Self {
        Self {
            prefix,
            service: ProtocolPorts::All,
        }
    }

    /// Returns the canonical form: without host bits, and with known protocols by name.
    #[must_use]
    pub fn canonical(self) -> Self {
        let service = match self.service {
            ProtocolPorts::Protocol(protocol) => ProtocolPorts::Protocol(Protocol::from_number(
                protocol.number(&self.prefix),
                &self.prefix,
            )),
            service => service,
        };
        Self {
            prefix: self.prefix.trunc(),
            service,
        }
    }
}

impl From<IpNet> for PacketSelector {
    fn from(prefix: IpNet) -> Self {
        Self::all(prefix)
    }
}

impl TransportProtocol {
    pub const fn number(self) -> u8 {
        match self {
            Self::Tcp => 6,
            Self::Udp => 17,
        }
    }
}

impl Protocol {
    /// Returns the IP protocol number for the address family of `prefix`.
    pub const fn number(self, prefix: &IpNet) -> u8 {
        match (self, prefix) {
            (Self::Tcp, _) => 6,
            (Self::Udp, _) => 17,
            (Self::Icmp, IpNet::V4(_)) => 1,
            (Self::Icmp, IpNet::V6(_)) => 58,
            (Self::Number(number), _) => number,
        }
    }

    /// Converts an IP protocol number for the address family of `prefix`.
    pub const fn from_number(number: u8, prefix: &IpNet) -> Self {
        match (number, prefix) {
            (6, _) => Self::Tcp,
            (17, _) => Self::Udp,
            (1, IpNet::V4(_)) | (58, IpNet::V6(_)) => Self::Icmp,
            _ => Self::Number(number),
        }
    }
}

impl PortRange {
    /// Creates the range `first..=last`. Returns `None` unless `1 ≤ first ≤ last`.
    pub const fn new(first: u16, last: u16) -> Option<Self> {
        if first == 0 || first > last {
            None
        } else {
            Some(Self {
                first,
                last,
                side: None,
                host: None,
            })
        }
    }

    /// Creates a single port that matches only as source or only as destination. Returns `None` for
    /// port 0.
    pub fn one_sided(port: u16, side: PortSide) -> Option<Self> {
        Self::new(port, port).map(|ports| Self {
            side: Some(side),
            ..ports
        })
    }

    /// Returns whether only source or only destination ports match, or `None` if both do.
    pub const fn side(self) -> Option<PortSide> {
        self.side
    }

    /// Returns `true` if the range applies to the given port field (source or destination).
    pub fn matches_on(self, side: PortSide) -> bool {
        self.side.is_none_or(|only| only == side)
    }

    pub const fn first(self) -> u16 {
        self.first
    }

    pub const fn last(self) -> u16 {
        self.last
    }

    pub const fn is_single(self) -> bool {
        self.first == self.last
    }

    /// Returns the number of ports minus one.
    pub const fn width(self) -> u16 {
        self.last - self.first
    }

    /// Cuts the ports spanned by `ranges` at every range boundary, and returns the first and last
    /// port of each piece.
    pub(super) fn pieces(ranges: impl Iterator<Item = Self>) -> Vec<(u16, u16)> {
        let mut starts = BTreeSet::new();
        for range in ranges {
            starts.extend([u32::from(range.first), u32::from(range.last) + 1]);
        }
        let ends = starts.iter().skip(1).map(|next| next - 1);
        starts
            .iter()
            .zip(ends)
            .filter_map(|(first, last)| {
                Some((u16::try_from(*first).ok()?, u16::try_from(last).ok()?))
            })
            .collect()
    }

    pub const fn contains(self, port: u16) -> bool {
        self.first <= port && port <= self.last
    }
}

impl FromStr for PacketSelector {
    type Err = SelectorError;

    fn from_str(text: &str) -> Result<Self, SelectorError> {
        let text = text.trim();
        let (prefix, service) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
        let prefix = prefix
            .parse()
            .or_else(|_| prefix.parse::<std::net::IpAddr>().map(IpNet::from))
            .map_err(|_| SelectorError::Prefix(prefix.to_owned()))?;
        let service = if service.is_empty() {
            ProtocolPorts::All
        } else {
            service.trim().parse()?
        };
        Ok(Self { prefix, service })
    }
}

impl ProtocolPorts {
    /// Returns `true` if this service includes `other`.
    pub fn covers(&self, other: &Self) -> bool {
        let ipv4 = IpNet::V4(Ipv4Net::default());
        match (self, other) {
            (Self::All, _) => true,
            (Self::Protocol(wide), Self::Protocol(narrow)) => {
                wide.number(&ipv4) == narrow.number(&ipv4)
            }
            (Self::Protocol(wide), Self::Port(narrow, _)) => wide.number(&ipv4) == narrow.number(),
            (Self::Port(wide, all), Self::Port(narrow, some)) => {
                wide == narrow
                    && all.first() <= some.first()
                    && some.last() <= all.last()
                    && all.side.is_none_or(|_| all.side == some.side)
                    && all.has_host_of(*some)
            }
            (Self::Protocol(_) | Self::Port(..), _) => false,
        }
    }
}

impl FromStr for ProtocolPorts {
    type Err = SelectorError;

    fn from_str(text: &str) -> Result<Self, SelectorError> {
        let unknown = || SelectorError::Service(text.to_owned());
        if let Some((service, host)) = text.rsplit_once('@') {
            return hosts::parse(service, host).ok_or_else(unknown);
        }
        let Some((name, ports)) = text.split_once(':') else {
            return match text {
                "all" => Ok(Self::All),
                _ => protocol(text).map(Self::Protocol).ok_or_else(unknown),
            };
        };
        let transport = match protocol(name).ok_or_else(unknown)? {
            Protocol::Tcp => TransportProtocol::Tcp,
            Protocol::Udp => TransportProtocol::Udp,
            _ => return Err(SelectorError::NoPorts(text.to_owned())),
        };
        let range = match ports.split_once('=') {
            Some(("sport", port)) => {
                number(port).and_then(|port| PortRange::one_sided(port, PortSide::Source))
            }
            Some(("dport", port)) => {
                number(port).and_then(|port| PortRange::one_sided(port, PortSide::Destination))
            }
            _ => {
                let (first, last) = ports.split_once('-').unwrap_or((ports, ports));
                number(first)
                    .zip(number(last))
                    .and_then(|(first, last)| PortRange::new(first, last))
            }
        };
        Ok(Self::Port(
            transport,
            range.ok_or_else(|| SelectorError::Ports(text.to_owned()))?,
        ))
    }
}

fn protocol(text: &str) -> Option<Protocol> {
    match text {
        "tcp" => Some(Protocol::Tcp),
        "udp" => Some(Protocol::Udp),
        "icmp" => Some(Protocol::Icmp),
        _ => match number(text)? {
            6 => Some(Protocol::Tcp),
            17 => Some(Protocol::Udp),
            number => Some(Protocol::Number(number)),
        },
    }
}

/// Parses digits only; `str::parse` would also accept a sign.
fn number<N: FromStr>(text: &str) -> Option<N> {
    text.bytes()
        .all(|byte| byte.is_ascii_digit())
        .then(|| text.parse().ok())?
}

impl fmt::Display for PacketSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.service {
            ProtocolPorts::All => write!(f, "{}", self.prefix),
            service => write!(f, "{} {service}", self.prefix),
        }
    }
}

impl fmt::Display for ProtocolPorts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("all"),
            Self::Protocol(protocol) => write!(f, "{protocol}"),
            Self::Port(transport, ports) => match ports.host {
                Some(host) => hosts::format(*transport, *ports, host, f),
                None => write!(f, "{transport}:{ports}"),
            },
        }
    }
}

impl fmt::Display for TransportProtocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Tcp => "tcp",
            Self::Udp => "udp",
        })
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp => f.write_str("tcp"),
            Self::Udp => f.write_str("udp"),
            Self::Icmp => f.write_str("icmp"),
            Self::Number(number) => write!(f, "{number}"),
        }
    }
}

impl fmt::Display for PortRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.side {
            Some(PortSide::Source) => f.write_str("sport=")?,
            Some(PortSide::Destination) => f.write_str("dport=")?,
            None => {}
        }
        if self.is_single() {
            write!(f, "{}", self.first)
        } else {
            write!(f, "{}-{}", self.first, self.last)
        }
    }
}

impl Serialize for PacketSelector {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for PacketSelector {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?
            .parse()
            .map_err(D::Error::custom)
    }
}

impl Serialize for ProtocolPorts {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for ProtocolPorts {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?
            .parse()
            .map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    fn any_service() -> impl Strategy<Value = ProtocolPorts> {
        let transport = prop_oneof![Just(TransportProtocol::Tcp), Just(TransportProtocol::Udp)];
        let ports = (1u16.., 1u16..).prop_map(|(a, b)| PortRange::new(a.min(b), a.max(b)).unwrap());
        prop_oneof![
            Just(ProtocolPorts::All),
            Just(ProtocolPorts::Protocol(Protocol::Icmp)),
            any::<u8>().prop_map(|number| number.to_string().parse().unwrap()),
            (transport, ports).prop_map(|(transport, ports)| ProtocolPorts::Port(transport, ports)),
        ]
    }

    proptest! {
        #[test]
        fn selector_text_round_trips(four: u32, six: u128, length in 0u8..=32, service in any_service()) {
            let nets = [IpNet::new(std::net::Ipv4Addr::from(four).into(), length), IpNet::new(std::net::Ipv6Addr::from(six).into(), length * 4)];
            for net in nets {
                let selector = PacketSelector { prefix: net.unwrap(), service };
                prop_assert_eq!(selector.to_string().parse(), Ok(selector));
                let json = serde_json::to_string(&selector).unwrap();
                prop_assert_eq!(longhaul_core::json::from_str::<PacketSelector>(&json).unwrap(), selector);
                prop_assert_eq!(selector.canonical().canonical(), selector.canonical());
            }
        }
    }

    #[test]
    fn parses_example_selectors() {
        for (text, shown) in [
            ("10.0.0.2", "10.0.0.2/32"),
            ("fd00::2", "fd00::2/128"),
            ("10.0.0.9/24", "10.0.0.0/24"),
            ("10.0.0.0/24 all", "10.0.0.0/24"),
            ("10.0.0.0/24   tcp", "10.0.0.0/24 tcp"),
            ("10.0.0.0/24 6", "10.0.0.0/24 tcp"),
            ("10.0.0.0/24 1", "10.0.0.0/24 icmp"),
            ("fd00::/64 58", "fd00::/64 icmp"),
            ("fd00::/64 1", "fd00::/64 1"),
            ("10.0.0.0/24 tcp:22", "10.0.0.0/24 tcp:22"),
            ("10.0.0.0/24 17:22-22", "10.0.0.0/24 udp:22"),
            ("fd00::/64 udp:5000-5010", "fd00::/64 udp:5000-5010"),
        ] {
            assert_eq!(
                text.parse::<PacketSelector>()
                    .unwrap()
                    .canonical()
                    .to_string(),
                shown
            );
        }
    }

    #[test]
    fn invalid_selectors_give_specific_errors() {
        let ports = "is not a port or port range; expected a number from 1 to 65535, or an ascending range such as 5000-5010";
        let no_ports = "specifies ports, but only tcp and udp have ports";
        for (service, problem) in [("icmp:8", no_ports), ("tcp:9-8", ports), ("tcp:+9", ports)] {
            let error = service.parse::<ProtocolPorts>().unwrap_err();
            assert_eq!(error.to_string(), format!("`{service}` {problem}"));
        }
    }

    #[test]
    fn specific_services_sort_first() {
        let mut services = ["all", "tcp", "udp:1-9", "tcp:22", "icmp"]
            .map(|text| text.parse::<ProtocolPorts>().unwrap());
        services.sort();
        let found = services.map(|service| service.to_string());
        assert_eq!(found, ["tcp:22", "udp:1-9", "tcp", "icmp", "all"]);
    }
}
