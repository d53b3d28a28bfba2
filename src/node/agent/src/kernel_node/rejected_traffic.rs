//! The packets and connections that a rejection selects on a node. Performs no I/O.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;

use ipnet::IpNet;

use crate::lab_link::LabLink;
use longhaul_network::intended::NodeRejection;
use longhaul_shaping::{PacketSelector, PortRange, PortSide, ProtocolPorts, TransportProtocol};
use longhaul_tc::nftables::Rule;

#[derive(Clone, Copy)]
pub(super) struct NodeSurroundings<'a> {
    pub(super) link: Option<&'a LabLink>,
    /// The packets that the node sends on longhaul's own ssh connections.
    pub(super) control: &'a BTreeSet<PacketSelector>,
}

/// The facts by which a node tells the two ends of a connection apart.
pub(super) struct LocalEnds {
    pub(super) addresses: BTreeSet<IpAddr>,
    pub(super) listening: BTreeSet<u16>,
    /// The ports that the kernel gives to outgoing connections.
    pub(super) ephemeral: RangeInclusive<u16>,
}

impl LocalEnds {
    pub(super) fn is_within_node(&self, peer: SocketAddr) -> bool {
        peer.ip().is_loopback() || self.addresses.contains(&peer.ip())
    }
}

#[derive(Clone, Copy)]
pub(super) struct RejectedTraffic<'a> {
    pub(super) rejection: &'a NodeRejection,
    pub(super) surroundings: NodeSurroundings<'a>,
}

impl RejectedTraffic<'_> {
    /// Returns the conditions for the opening segments that must pass.
    pub(super) fn spared_openings(self) -> Vec<Rule> {
        let servers = self.rejection.servers.except.iter().filter_map(openings_to);
        let logins = self
            .logins()
            .map(|(client, ports)| openings().source_in(client).destination_ports(ports));
        servers.chain(logins).collect()
    }

    /// Returns the conditions for the opening segments to `server` that are to be refused.
    pub(super) fn refused_openings(self, server: &PacketSelector) -> Vec<Rule> {
        openings_to(server).map_or_default(|rule| self.for_each_client(rule))
    }

    fn for_each_client(self, rule: Rule) -> Vec<Rule> {
        let Some(clients) = &self.rejection.clients else {
            if self.rejection.is_wrapped {
                return vec![rule];
            }
            return vec![rule.ethernet()];
        };

        let Some(link) = self.surroundings.link else {
            let rules = clients.iter().map(|client| rule.clone().source_in(*client));
            return rules.collect();
        };
        // The hardware address also covers the addresses that a client adds.
        link.neighbours
            .iter()
            .filter(|peer| clients.contains(&IpAddr::V4(peer.ipv4).into()))
            .map(|peer| rule.clone().ethernet().hardware_source(peer.hardware))
            .collect()
    }

    /// Returns the clients and ports of the ssh connections by which longhaul reaches this node.
    fn logins(self) -> impl Iterator<Item = (IpNet, PortRange)> {
        self.surroundings.control.iter().filter_map(|selector| {
            let ports = tcp_ports(selector.service)?;
            ports
                .matches_on(PortSide::Source)
                .then_some((selector.prefix, ports))
        })
    }

    /// Returns the index of the first selector that covers the connection of the socket at `local`,
    /// if the rejection does.
    pub(super) fn select(
        self,
        local: SocketAddr,
        peer: SocketAddr,
        ends: &LocalEnds,
    ) -> Option<usize> {
        let server = self.server_end(local, peer, ends)?;
        let servers = &self.rejection.servers;
        if find_server(&servers.except, server).is_some() {
            return None;
        }
        find_server(&servers.only, server)
    }

    /// Returns `true` if a socket with this `peer` is a client whose server is out of reach.
    pub(super) fn is_client(self, peer: SocketAddr, ends: &LocalEnds) -> bool {
        self.rejection.is_wrapped && !ends.is_within_node(peer)
    }

    /// Returns the server of a connection, unless its client is spared or its other socket counts.
    fn server_end(
        self,
        local: SocketAddr,
        peer: SocketAddr,
        ends: &LocalEnds,
    ) -> Option<SocketAddr> {
        let is_within_node = ends.is_within_node(peer);
        if self.rejection.is_wrapped {
            // The socket of another host's server is out of reach.
            if !is_within_node {
                return Some(peer);
            }
            return self.is_server(local, ends).then_some(local);
        }

        let is_client = self
            .rejection
            .clients
            .as_ref()
            .is_none_or(|clients| clients.iter().any(|client| client.contains(&peer.ip())));
        let is_login = self
            .logins()
            .any(|(client, ports)| client.contains(&peer.ip()) && ports.contains(local.port()));
        (!is_within_node && is_client && !is_login && self.is_server(local, ends)).then_some(local)
    }

    /// Guesses whether `local` has accepted its connection, as the kernel does not tell.
    fn is_server(self, local: SocketAddr, ends: &LocalEnds) -> bool {
        let port = local.port();
        let is_named = self.rejection.servers.only.iter().any(|selector| {
            tcp_ports(selector.service)
                .is_some_and(|ports| ports.is_single() && ports.contains(port))
        });
        is_named || ends.listening.contains(&port) || !ends.ephemeral.contains(&port)
    }
}

fn find_server(selectors: &[PacketSelector], server: SocketAddr) -> Option<usize> {
    selectors.iter().position(|selector| {
        selector.prefix.contains(&server.ip())
            && tcp_ports(selector.service).is_some_and(|ports| ports.contains(server.port()))
    })
}

/// Returns the TCP ports of a service, or `None` for another protocol.
fn tcp_ports(service: ProtocolPorts) -> Option<PortRange> {
    if let ProtocolPorts::Port(TransportProtocol::Tcp, ports) = service {
        return Some(ports);
    }
    service
        .covers(&ProtocolPorts::Port(TransportProtocol::Tcp, PortRange::ALL))
        .then_some(PortRange::ALL)
}

fn openings() -> Rule {
    Rule::default().transport(TransportProtocol::Tcp).opening()
}

fn openings_to(server: &PacketSelector) -> Option<Rule> {
    let ports = tcp_ports(server.service)?;
    Some(
        openings()
            .destination_in(server.prefix)
            .destination_ports(ports),
    )
}
