//! [`AffectedServices`]: the packets of one path that a fault affects.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::{NameScope, Rules};
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_shaping::{
    Hop, Impairment, PortRange, PortSide, Precedence, ProtocolPorts, Route, Row, RowPath,
    TransportProtocol,
};

/// The fields that assign a packet to a path and a service. A port that no service has may be 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PacketClass {
    pub source: IpAddr,
    pub destination: IpAddr,
    pub protocol: u8,
    pub source_port: u16,
    pub destination_port: u16,
}

impl PacketClass {
    /// Returns the class of the replies.
    #[must_use]
    pub const fn reversed(self) -> Self {
        Self {
            source: self.destination,
            destination: self.source,
            protocol: self.protocol,
            source_port: self.destination_port,
            destination_port: self.source_port,
        }
    }

    pub fn belongs_to(self, service: ProtocolPorts) -> bool {
        rank(service, self).is_some()
    }
}

/// Marks each service of a path as affected or not. [`ProtocolPorts::All`] stands for the rest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AffectedServices(BTreeMap<ProtocolPorts, bool>);

/// The way in which a row treats the packets of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Treatment {
    /// They bypass the path and its links.
    Exempt,
    /// The path loses all of them.
    Dropped,
    /// The path's links lose all of them.
    Blocked,
    Carried,
}

impl AffectedServices {
    pub(super) fn all() -> Self {
        Self([(ProtocolPorts::All, true)].into())
    }

    pub(super) fn filtered(ports: &super::PortFilter) -> Self {
        let mut services = Self::all();
        services.0.extend(
            ports
                .only
                .iter()
                .chain(&ports.except)
                .map(|service| (*service, true)),
        );
        for (service, is_affected) in &mut services.0 {
            *is_affected = ports.selects(*service);
        }
        services
    }

    /// Selects the services that `row` impairs on the path to `receiver`.
    pub fn impaired(row: &Row, receiver: &Node) -> Self {
        Self::select(row, receiver, |service, treatment| {
            treatment != Treatment::Exempt && !impairment_of(row, receiver, service).is_nothing()
        })
    }

    /// Selects among the services from the node of `row` to `receiver`.
    pub(super) fn select(
        row: &Row,
        receiver: &Node,
        is_affected: impl Fn(ProtocolPorts, Treatment) -> bool,
    ) -> Self {
        let prefixes = receiver.prefixes();
        let mut services = BTreeMap::new();
        for selector in &row.exclusions {
            if prefixes.contains(&selector.prefix) {
                let service = selector.service;
                services.insert(service, is_affected(service, Treatment::Exempt));
            }
        }
        let path = row.to_node(receiver);
        for (service, impairment) in path
            .ports
            .into_iter()
            .chain([(ProtocolPorts::All, path.all)])
        {
            let treatment = if drops_all(&impairment) {
                Treatment::Dropped
            } else if impairment.route.as_ref().is_some_and(is_blocked) {
                Treatment::Blocked
            } else {
                Treatment::Carried
            };
            services.insert(service, is_affected(service, treatment));
        }
        Self(services)
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.0.values().any(|is_affected| *is_affected)
    }

    /// Adds the affected services of another selection from the same path.
    pub(super) fn merge(&mut self, other: &Self) {
        for (service, is_affected) in &other.0 {
            *self.0.entry(*service).or_default() |= is_affected;
        }
    }

    /// Returns `true` if the most specific service of these packets is affected.
    pub fn includes(&self, packets: PacketClass) -> bool {
        self.0
            .iter()
            .filter_map(|(service, is_affected)| Some((rank(*service, packets)?, *is_affected)))
            .min()
            .is_some_and(|(_, is_affected)| is_affected)
    }

    /// Returns `true` if all packets that `other` affects are affected here too.
    pub fn covers(&self, other: &Self) -> bool {
        let mut services = self.0.keys().chain(other.0.keys());
        services.all(|service| self.affects(service) || !other.affects(service))
    }

    /// Looks up a service, or else the narrowest one that includes it.
    fn affects(&self, service: &ProtocolPorts) -> bool {
        let wider = (self.0.iter()).filter(|(known, _)| known.covers(service));
        let narrowest = wider.reduce(|a, b| if a.0.covers(b.0) { b } else { a });
        narrowest.is_some_and(|(_, is_affected)| *is_affected)
    }

    /// Returns `true` if `service` has an entry of its own, on which [`Self::includes`] can depend.
    pub fn tells_apart(&self, service: ProtocolPorts) -> bool {
        self.is_mixed() && self.0.contains_key(&service)
    }

    fn is_mixed(&self) -> bool {
        self.0.values().min() != self.0.values().max()
    }

    /// Returns the ports on which the result of [`Self::includes`] can depend.
    pub fn ports(&self) -> impl Iterator<Item = (TransportProtocol, PortRange)> {
        let is_mixed = self.is_mixed();
        self.0.keys().filter_map(move |service| match *service {
            ProtocolPorts::Port(transport, ports) if is_mixed && !ports.is_full() => {
                Some((transport, ports))
            }
            _ => None,
        })
    }
}

/// Returns the precedence of a service, if it matches the packets.
fn rank(service: ProtocolPorts, packets: PacketClass) -> Option<Precedence> {
    [
        (
            PortSide::Destination,
            packets.destination,
            packets.destination_port,
        ),
        (PortSide::Source, packets.source, packets.source_port),
    ]
    .into_iter()
    .filter(|&(_, address, port)| match service {
        ProtocolPorts::All => true,
        ProtocolPorts::Protocol(protocol) => {
            protocol.number(&packets.destination.into()) == packets.protocol
        }
        ProtocolPorts::Port(transport, ports) => {
            transport.number() == packets.protocol
                && (ports.contains(port) || ports.is_full())
                && ports.is_on(address)
        }
    })
    .filter_map(|(side, ..)| service.precedence(side))
    .min()
}

impl Rules {
    /// Like [`row`](Self::row), but a service of `base` keeps a path even if it is now unimpaired.
    pub(super) fn listing_row(&self, scope: &NameScope, from: NodeIndex, base: &Row) -> Row {
        let mut row = self.row(scope, from, base);
        for path in &base.paths {
            let first = path.selectors.first();
            if first
                .is_some_and(|it| it.service != ProtocolPorts::All && row.exclusions.contains(it))
            {
                row.paths.push(RowPath {
                    selectors: path.selectors.clone(),
                    impairment: Impairment::default(),
                });
            }
        }
        row
    }

    pub(super) fn listing_rows(&self, scope: &NameScope, base: &[Row]) -> Vec<Row> {
        let rows = base.iter().enumerate();
        rows.map(|(from, base)| self.listing_row(scope, from, base))
            .collect()
    }
}

/// Returns the impairment of a service without its random stream, which differs between services.
pub(super) fn impairment_of(row: &Row, receiver: &Node, service: ProtocolPorts) -> Impairment {
    let mut path = row.to_node(receiver);
    path.set_apart(service);
    let own = path.ports.into_iter().find(|(known, _)| *known == service);
    let mut impairment = own.map_or(path.all, |(_, impairment)| impairment);
    (impairment.seed, impairment.stream) = (None, 0);
    impairment
}

pub(super) fn drops_all(impairment: &Impairment) -> bool {
    impairment.expected_loss() >= 1.0
}

pub(super) fn blocks(hop: &Hop) -> bool {
    hop.is_failed || drops_all(&hop.impairment)
}

fn is_blocked(route: &Route) -> bool {
    route.is_broken() || route.hops.iter().any(|hop| blocks(hop))
}
