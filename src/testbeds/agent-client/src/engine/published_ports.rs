//! The routes of containers to the ports that their peers publish on the machine. Performs no I/O.
//!
//! The engine relays such a connection, so that both ends take the other for the machine. To give
//! it the path between the two containers, the client's kernel sends it to the peer directly.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use super::inspect::Container;
use longhaul_core::random::fnv1a;
use longhaul_core::topology::NodeName;
use longhaul_shaping::TransportProtocol;
use longhaul_tc::nftables::{Hook, Rule, TableEdit};
use longhaul_testbed::port::ServicePort;

/// The chains for packets to the machine, each with the hooked chain that jumps to it.
const ZONE: [&str; 2] = ["zone", "raw"];
const REDIRECT: [&str; 2] = ["redirect", "dstnat"];
const COUNT: [&str; 2] = ["count", "output"];
const SOURCE: &str = "srcnat";

/// A port of a container that is published on the machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PublishedPort {
    pub(super) transport: TransportProtocol,
    /// The machine's address, which may be unspecified, and its port.
    pub(super) outer: SocketAddr,
    pub(super) port: u16,
}

impl PublishedPort {
    /// Returns `true` if a TCP connection to this address of the machine reaches the port.
    pub fn accepts(&self, address: SocketAddr) -> bool {
        let outer = self.outer;
        self.transport == TransportProtocol::Tcp
            && outer.port() == address.port()
            && outer.is_ipv4() == address.is_ipv4()
            && (outer.ip().is_unspecified() || outer.ip() == address.ip())
    }

    pub const fn of_node(&self, node: NodeName) -> ServicePort {
        ServicePort {
            node,
            own: self.port,
            published: self.outer.port(),
        }
    }

    fn rule(&self) -> Rule {
        Rule::default()
            .transport(self.transport)
            .destination_port(self.outer.port())
            .destination(self.outer.ip())
    }
}

/// The route of one container to a published port.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PublishedPortRoute {
    /// The name of the node that publishes the port.
    pub(super) peer: String,
    pub published: PublishedPort,
    /// The addresses of the client and of the peer in a network that they share.
    pub direct: Option<(IpAddr, IpAddr)>,
}

impl PublishedPortRoute {
    /// Returns `None` if the client cannot reach the port.
    pub fn find(
        client: &Container,
        server: &Container,
        peer: &str,
        published: PublishedPort,
    ) -> Option<Self> {
        let outer = published.outer.ip();
        if outer.is_loopback()
            || client
                .networks
                .values()
                .all(|addresses| of_family(addresses, outer).is_none())
        {
            return None;
        }
        let direct = client.networks.iter().find_map(|(network, addresses)| {
            of_family(addresses, outer).zip(of_family(server.networks.get(network)?, outer))
        });
        Some(Self {
            peer: peer.to_owned(),
            published,
            direct,
        })
    }
}

fn of_family(addresses: &[IpAddr], like: IpAddr) -> Option<IpAddr> {
    addresses
        .iter()
        .copied()
        .find(|address| address.is_ipv4() == like.is_ipv4())
}

/// Returns the edits that redirect new connections along the direct routes.
pub fn redirecting(machine: &[IpAddr], routes: &BTreeSet<PublishedPortRoute>) -> Vec<TableEdit> {
    let mut edits = chain(REDIRECT, Hook::DestinationNat, machine);
    edits.extend(chain(ZONE, Hook::RawOutput, machine));
    edits.push(TableEdit::AddChain(SOURCE, Some(Hook::SourceNat)));
    let mut pairs = BTreeSet::new();
    for PublishedPortRoute {
        published, direct, ..
    } in routes
    {
        let Some((source, peer)) = *direct else {
            continue;
        };
        pairs.insert((source, peer));
        let mut rule = published.rule();
        match published.transport {
            TransportProtocol::Tcp => rule = rule.opening(),
            // A flow of datagrams never ends, so only a new zone makes it follow a new route.
            TransportProtocol::Udp => edits.push(TableEdit::AddRule(
                ZONE[0],
                rule.clone().set_zone(zone(peer)),
            )),
        }
        let target = SocketAddr::new(peer, published.port);
        edits.push(TableEdit::AddRule(
            REDIRECT[0],
            rule.set_destination(target),
        ));
    }
    // The client has chosen its address for the machine, perhaps in a network that the peer lacks.
    edits.extend(pairs.into_iter().map(|(source, peer)| {
        TableEdit::AddRule(
            SOURCE,
            Rule::default()
                .destination(peer)
                .redirected()
                .set_source(source),
        )
    }));
    edits
}

/// Returns the edits that count the packets which still go to the machine, by the peer's name.
pub fn counting<'a>(
    machine: &[IpAddr],
    routes: impl IntoIterator<Item = &'a PublishedPortRoute>,
) -> Vec<TableEdit> {
    let mut edits = chain(COUNT, Hook::Output, machine);
    let mut peers = BTreeSet::new();
    for PublishedPortRoute {
        peer, published, ..
    } in routes
    {
        if peers.insert(peer) {
            edits.push(TableEdit::AddCounter(peer.clone()));
        }
        let rule = match published.transport {
            TransportProtocol::Tcp => published.rule().not_resetting(),
            TransportProtocol::Udp => published.rule(),
        };
        edits.push(TableEdit::AddRule(COUNT[0], rule.count(peer)));
    }
    edits
}

fn chain([name, hooked]: [&'static str; 2], hook: Hook, machine: &[IpAddr]) -> Vec<TableEdit> {
    let mut edits = vec![
        TableEdit::AddChain(name, None),
        TableEdit::AddChain(hooked, Some(hook)),
    ];
    edits.extend(machine.iter().map(|address| {
        TableEdit::AddRule(hooked, Rule::default().destination(*address).jump(name))
    }));
    edits
}

/// Returns a zone of connection tracking other than the default one, which is 0.
fn zone(peer: IpAddr) -> u16 {
    let [.., high, low] = fnv1a(peer.to_string().bytes()).to_be_bytes();
    u16::from_be_bytes([high, low]).max(1)
}
