//! Services that are limited to some hosts, such as `tcp:443@192.0.2.7`. Performs no I/O.
//!
//! All servers of a wrapped command are behind one node, so the prefix of a selector cannot tell
//! them apart. Only the delay line reads the host.

use std::fmt;
use std::net::IpAddr;

use ipnet::IpNet;

use super::{PortRange, ProtocolPorts, TransportProtocol};
use crate::PortSide;

impl PortRange {
    pub const ALL: Self = Self {
        first: 1,
        last: u16::MAX,
        side: None,
        host: None,
    };

    /// Returns `true` if the range has every port.
    pub const fn is_full(self) -> bool {
        self.width() == Self::ALL.width()
    }

    /// Returns `true` unless the range is limited to other hosts than `address`.
    pub fn is_on(self, address: IpAddr) -> bool {
        self.host.is_none_or(|host| host.contains(&address))
    }

    pub(super) fn has_host_of(self, other: Self) -> bool {
        self.host
            .is_none_or(|own| other.host.is_some_and(|theirs| own.contains(&theirs)))
    }
}

impl ProtocolPorts {
    pub const fn host(self) -> Option<IpNet> {
        match self {
            Self::Port(_, ports) => ports.host,
            Self::Protocol(_) | Self::All => None,
        }
    }

    /// Returns the TCP and UDP ports of this service on `host`.
    pub fn on_host(self, host: IpNet) -> impl Iterator<Item = Self> {
        let ports = PortRange {
            host: Some(host.trunc()),
            ..PortRange::ALL
        };
        [TransportProtocol::Tcp, TransportProtocol::Udp]
            .into_iter()
            .filter_map(move |transport| self.intersection(Self::Port(transport, ports)))
    }

    /// Returns the same ports on any host.
    #[must_use]
    pub const fn on_any_host(mut self) -> Self {
        if let Self::Port(_, ports) = &mut self {
            ports.host = None;
        }
        self
    }

    /// Makes a service on a host match only the packets that have this host on `side`.
    #[must_use]
    pub const fn with_host_as(mut self, side: PortSide) -> Self {
        if let Self::Port(_, ports) = &mut self
            && ports.host.is_some()
        {
            ports.side = Some(side);
        }
        self
    }

    /// Returns the traffic that belongs to both services.
    pub fn intersection(self, other: Self) -> Option<Self> {
        if self.covers(&other) {
            return Some(other);
        }
        if other.covers(&self) {
            return Some(self);
        }
        let (Self::Port(transport, left), Self::Port(other_transport, right)) = (self, other)
        else {
            return None;
        };
        if transport != other_transport {
            return None;
        }

        let host = if left.has_host_of(right) {
            right.host
        } else {
            right.has_host_of(left).then_some(left.host)?
        };
        let ports = PortRange::new(left.first.max(right.first), left.last.min(right.last))?;
        Some(Self::Port(transport, PortRange { host, ..ports }))
    }
}

pub(super) fn parse(service: &str, host: &str) -> Option<ProtocolPorts> {
    let host = (host.parse().ok()).or_else(|| host.parse::<IpAddr>().ok().map(IpNet::from))?;
    let service: ProtocolPorts = service.parse().ok()?;
    let mut services = service.on_host(host);
    services.next().filter(|_| services.next().is_none())
}

pub(super) fn format(
    transport: TransportProtocol,
    ports: PortRange,
    host: IpNet,
    f: &mut fmt::Formatter<'_>,
) -> fmt::Result {
    write!(f, "{transport}")?;
    if !ports.is_full() {
        let two_sided = PortRange {
            side: None,
            ..ports
        };
        write!(f, ":{two_sided}")?;
    }

    if host.prefix_len() == host.max_prefix_len() {
        write!(f, "@{}", host.addr())
    } else {
        write!(f, "@{host}")
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use proptest::prelude::*;

    use super::*;

    fn service() -> impl Strategy<Value = ProtocolPorts> {
        "(tcp|udp)(:[1-3]|:[1-2]-[3-4])?(@10\\.0\\.0\\.[1-2]|@10\\.0\\.0\\.0/8|@::1)?"
            .prop_map(|text| text.parse().unwrap())
    }

    #[test]
    fn host_needs_one_transport_protocol() {
        for text in ["all@10.0.0.1", "icmp@10.0.0.1", "tcp@db", "tcp:80@", "@::1"] {
            assert!(text.parse::<ProtocolPorts>().is_err(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn text_round_trips(service in service()) {
            prop_assert_eq!(service.to_string().parse::<ProtocolPorts>().unwrap(), service);
        }

        #[test]
        fn intersection_has_the_servers_of_both(
            one in service(),
            other in service(),
            server in "(tcp|udp):[1-5]@(10\\.0\\.0\\.[1-3]|11\\.0\\.0\\.1|::1)",
        ) {
            let server = server.parse().unwrap();
            let is_common = one.intersection(other).is_some_and(|both| both.covers(&server));
            prop_assert_eq!(is_common, one.covers(&server) && other.covers(&server));
        }
    }
}
