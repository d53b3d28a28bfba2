//! [`HostLayout`]: the networks between hosts, as their agents report them. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::phrases::first_items;
use longhaul_agent::host_protocol::{HostSettings, Survey};
use longhaul_core::message::Message;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_shaping::{PacketSelector, PortRange, PortSide, ProtocolPorts, TransportProtocol};
use longhaul_tc::netlink::tunnels::STACKED;
use std::net::SocketAddr;

type NodePair = (NodeIndex, NodeIndex);

#[derive(Debug, Default)]
pub struct HostView {
    pub name: String,
    /// The names by which ssh reaches the host.
    pub ssh_names: Vec<String>,
    pub ssh: Option<SshConnection>,
    /// Empty for containers, and for hosts that are lost.
    pub survey: Survey,
    /// The only interfaces that may be impaired; empty for any.
    pub allowed: Vec<String>,
    /// The addresses by which an inventory selects the host's networks.
    pub listed: Vec<IpAddr>,
    /// The interfaces whose addresses its peers impair; empty for any.
    pub selected: Vec<String>,
    /// Addresses that lead to the host, although it does not have them.
    pub public: Vec<IpAddr>,
    /// The addresses that its peers impair.
    pub impaired: Vec<IpAddr>,
}

#[derive(Debug, Default)]
pub struct HostLayout {
    pub hosts: Vec<HostView>,
    /// The host that has each address; `None` if several have it.
    pub owners: BTreeMap<IpAddr, Option<NodeIndex>>,
    /// The link-local addresses that no partition may cut.
    ambiguous_link_local: BTreeSet<IpAddr>,
    /// The member that the ssh connection to each host comes from, or that forwards it.
    pub ssh_origins: BTreeMap<NodeIndex, (NodeIndex, SshConnection)>,
    /// The current addresses of the hosts that have others than their peers impair.
    pub moved: BTreeMap<NodeIndex, Node>,
    /// For a command that only observes, the ssh hosts. Those that are lost have the addresses
    /// under which their peers know their names.
    pub observed: BTreeMap<NodeIndex, BTreeSet<IpAddr>>,
    /// The reason why delays must not be added.
    pub obstacle: Option<String>,
    pub warnings: Vec<Message>,
}

impl HostView {
    pub fn is_surveyed(&self) -> bool {
        !self.survey.interfaces.is_empty()
    }

    pub fn addresses(&self) -> impl Iterator<Item = (IpAddr, &str)> {
        self.survey.interfaces.iter().flat_map(|(name, interface)| {
            interface
                .addresses
                .iter()
                .map(move |address| (*address, name.as_str()))
        })
    }

    pub fn interface_of(&self, address: IpAddr) -> Option<&str> {
        self.addresses()
            .find_map(|(own, interface)| (own == address).then_some(interface))
    }
}

impl HostLayout {
    pub fn new(hosts: Vec<HostView>) -> Self {
        let mut owners = BTreeMap::new();
        for (node, host) in hosts.iter().enumerate() {
            for (address, _) in host.addresses() {
                owners
                    .entry(address)
                    .or_insert(Some(node))
                    .take_if(|owner| *owner != node);
            }
        }
        let mut layout = Self {
            ambiguous_link_local: ambiguous_link_local(&hosts),
            hosts,
            owners,
            ..Self::default()
        };
        layout.find_public_addresses();
        layout
    }

    pub fn peers(&self, node: NodeIndex) -> impl Iterator<Item = (NodeIndex, &HostView)> {
        self.hosts
            .iter()
            .enumerate()
            .filter(move |(peer, host)| *peer != node && host.is_surveyed())
    }

    pub(super) fn owner(&self, address: IpAddr) -> Option<NodeIndex> {
        self.owners.get(&address).copied().unwrap_or_else(|| {
            self.hosts
                .iter()
                .position(|host| host.public.contains(&address) || host.impaired.contains(&address))
        })
    }

    /// Returns the addresses that only `node` has, with their interfaces.
    pub(super) fn own_addresses(&self, node: NodeIndex) -> impl Iterator<Item = (IpAddr, &str)> {
        self.hosts[node]
            .addresses()
            .filter(move |(address, _)| self.owners[address] == Some(node))
    }

    pub(super) fn faces_peers(&self, node: NodeIndex, interface: &str) -> bool {
        self.hosts[node]
            .survey
            .routes
            .iter()
            .any(|(address, route)| {
                (route.interface == interface || route.alternatives.contains(interface))
                    && self.owner(*address).is_some()
            })
    }

    /// Returns the routes from `node` to the impaired addresses: their host, address and interface.
    fn routes(&self, node: NodeIndex) -> impl Iterator<Item = (&HostView, IpAddr, &String)> {
        let routes = &self.hosts[node].survey.routes;
        let others = self
            .hosts
            .iter()
            .enumerate()
            .filter(move |(peer, _)| *peer != node);
        others.flat_map(move |(_, peer)| {
            peer.impaired
                .iter()
                .filter_map(move |address| Some((peer, *address, &routes.get(address)?.interface)))
        })
    }

    /// Describes a route from `node` to a peer that passes none of the `interfaces`.
    pub fn missed_route(
        &self,
        node: NodeIndex,
        interfaces: &[String],
        is_relevant: impl Fn(IpAddr) -> bool,
    ) -> Option<String> {
        let host = &self.hosts[node];
        let controller = |name: &String| host.survey.interfaces.get(name)?.controller.as_ref();
        let (peer, address, actual) = self.routes(node).find(|(_, address, actual)| {
            interfaces.iter().all(|name| {
                name != *actual
                    && !host.survey.routes[address].alternatives.contains(name)
                    && controller(name) != Some(actual)
            }) && is_relevant(*address)
        })?;
        Some(format!(
            "`{}` reaches `{}` ({address}) through {actual}, so delays on {} miss it",
            host.name,
            peer.name,
            interfaces.join(", ")
        ))
    }

    /// Returns the addresses of `to` at which packets from `from` should meet the impairments.
    pub fn destinations(&self, (from, to): NodePair) -> Vec<IpAddr> {
        let all = self.hosts[to]
            .impaired
            .iter()
            .copied()
            .chain(self.carried(to));
        all.filter(|address| self.hosts[from].survey.routes.contains_key(address))
            .collect()
    }

    /// Returns the addresses in tunnels, whose packets are impaired in the network beneath.
    fn carried(&self, node: NodeIndex) -> impl Iterator<Item = IpAddr> {
        let host = &self.hosts[node];
        self.own_addresses(node)
            .filter(move |(address, interface)| {
                host.selected.is_empty()
                    && !host.impaired.contains(address)
                    && host.is_tunnel(interface)
                    && self.faces_peers(node, interface)
            })
            .map(|(address, _)| address)
    }

    pub fn find_ssh_origin(&self, node: NodeIndex) -> Option<(NodeIndex, SshConnection)> {
        let host = &self.hosts[node];
        let ssh = host.ssh?;
        let origin = self
            .owner(ssh.client)
            .or_else(|| self.owner(host.survey.routes.get(&ssh.client)?.gateway?))?;
        (origin != node).then_some((origin, ssh))
    }

    /// Returns the interfaces that `node` must impair, and the packets that it must let through.
    pub fn settings(&self, node: NodeIndex) -> HostSettings {
        let own = &self.hosts[node];
        let mut settings = HostSettings::default();
        for (_, address, name) in self.routes(node) {
            settings.interfaces.insert(name.clone());
            let alternatives = &own.survey.routes[&address].alternatives;
            settings.interfaces.extend(
                alternatives
                    .iter()
                    .filter(|other| !own.is_tunnel(other))
                    .cloned(),
            );
            if alternatives.is_empty()
                && own
                    .survey
                    .interfaces
                    .get(name)
                    .is_some_and(|interface| STACKED.contains(&interface.kind.as_str()))
            {
                settings.stacked.insert(address, name.clone());
            }
        }
        if !own.allowed.is_empty() {
            settings
                .stacked
                .retain(|_, name| own.allowed.contains(name));
            settings.interfaces = own.allowed.iter().cloned().collect();
        }
        for (peer, host) in self.peers(node) {
            if let Some(address) = host.impaired.first() {
                let aliases = self.link_local(peer).map(|alias| (alias, *address));
                settings.link_local.extend(aliases);
            }
        }
        for (server, host) in self.hosts.iter().enumerate() {
            let Some((origin, ssh)) = self.ssh_origins.get(&server).copied() else {
                continue;
            };
            let packets = |address: IpAddr, side| {
                Some(PacketSelector {
                    prefix: address.into(),
                    service: ProtocolPorts::Port(
                        TransportProtocol::Tcp,
                        PortRange::one_sided(ssh.server.port(), side)?,
                    ),
                })
            };
            if node == server {
                settings
                    .control
                    .extend(packets(ssh.client, PortSide::Source));
            } else if node == origin {
                let translated = host
                    .impaired
                    .iter()
                    .copied()
                    .filter(|address| host.interface_of(*address).is_none());
                settings.control.extend(
                    translated
                        .chain([ssh.server.ip()])
                        .filter_map(|address| packets(address, PortSide::Destination)),
                );
            }
        }
        settings
    }

    /// Returns the link-local addresses of `node` on the impaired networks, except those that ssh
    /// uses or that several hosts have.
    fn link_local(&self, node: NodeIndex) -> impl Iterator<Item = IpAddr> {
        let host = &self.hosts[node];
        let interfaces = host.survey.interfaces.values().filter(|interface| {
            let mut addresses = interface.addresses.iter();
            addresses.any(|address| host.impaired.contains(address))
        });
        interfaces
            .flat_map(|interface| &interface.link_local)
            .copied()
            .filter(|address| !self.ambiguous_link_local.contains(address))
    }

    /// Returns the third member that forwards the packets from `node` to `address`.
    pub fn router(&self, node: NodeIndex, address: IpAddr) -> Option<NodeIndex> {
        let gateway = self.hosts[node].survey.routes.get(&address)?.gateway?;
        self.owners
            .get(&gateway)?
            .filter(|router| Some(*router) != self.owner(address))
    }

    /// Returns a warning for each member that routes, as it selects packets by their destination.
    pub fn router_warnings(&self) -> Vec<Message> {
        let mut clients: BTreeMap<NodeIndex, BTreeSet<String>> = BTreeMap::new();
        for (node, host) in self.hosts.iter().enumerate() {
            for router in self
                .routes(node)
                .filter_map(|(_, address, _)| self.router(node, address))
            {
                clients.entry(router).or_default().insert(host.name.clone());
            }
        }
        clients
            .into_iter()
            .map(|(router, names)| {
                Message::warning(format!(
                    "`{}` is the router of {}, so the delays and cuts of its paths also hit \
                 the packets that it forwards to them",
                    self.hosts[router].name,
                    first_items(names)
                ))
            })
            .collect()
    }

    /// Describes what is impaired, as in `10.10.1.1 on eth1, 203.0.113.1 (public)`.
    pub(crate) fn describe(&self, node: NodeIndex) -> Option<String> {
        let host = Some(&self.hosts[node])
            .filter(|host| host.is_surveyed() && !host.impaired.is_empty())?;
        let place = |address| match host.interface_of(address) {
            Some(interface) => format!("{address} on {interface}"),
            None if host.public.contains(&address) => format!("{address} (public)"),
            None => format!("{address} (from an earlier command)"),
        };
        let carried = self
            .carried(node)
            .map(|address| format!("{} (if tunnelled over these)", place(address)));
        let parts: Vec<String> = host
            .impaired
            .iter()
            .copied()
            .map(place)
            .chain(carried)
            .collect();
        Some(parts.join(", "))
    }

    /// Returns notes on the packets that can still take the `cut` paths.
    pub fn open_ways(&self, cut: &[NodePair]) -> Vec<String> {
        let mut networks = BTreeSet::new();
        let mut logins = BTreeSet::new();
        for &(from, to) in cut {
            let host = &self.hosts[to];
            let covered = self.destinations((from, to));
            for (address, interface) in self.own_addresses(to) {
                if !covered.contains(&address)
                    && self.hosts[from].survey.routes.contains_key(&address)
                    && self.faces_peers(to, interface)
                {
                    let caveat = if host.is_tunnel(interface) {
                        ", unless tunnelled over the cut"
                    } else {
                        ""
                    };
                    networks.insert(format!(
                        "{interface} of `{}` ({address}{caveat})",
                        host.name
                    ));
                }
            }
            for (client, server) in [(from, to), (to, from)] {
                if let Some((_, ssh)) = self
                    .ssh_origins
                    .get(&server)
                    .copied()
                    .filter(|(origin, _)| *origin == client)
                {
                    logins.insert(format!(
                        "`{}` to port {} of `{}`",
                        self.hosts[client].name,
                        ssh.server.port(),
                        self.hosts[server].name
                    ));
                }
            }
        }
        [
            ("another shared network stays open", networks),
            ("ssh still passes where longhaul itself needs it", logins),
        ]
        .into_iter()
        .filter(|(_, items)| !items.is_empty())
        .map(|(heading, items)| format!("{heading}: {}", first_items(items)))
        .collect()
    }
}

/// Returns the link-local addresses that several hosts have, and the ends of ssh's connections.
fn ambiguous_link_local(hosts: &[HostView]) -> BTreeSet<IpAddr> {
    let mut seen = BTreeSet::new();
    let mut ambiguous = BTreeSet::new();
    for host in hosts {
        let interfaces = host.survey.interfaces.values();
        let own: BTreeSet<_> = interfaces.flat_map(|it| &it.link_local).copied().collect();
        ambiguous.extend(own.into_iter().filter(|address| !seen.insert(*address)));
        ambiguous.extend(
            host.ssh
                .iter()
                .flat_map(|ssh| [ssh.client, ssh.server.ip()]),
        );
    }
    ambiguous
}

/// The two ends of an ssh connection, as the host sees them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SshConnection {
    pub client: IpAddr,
    pub server: SocketAddr,
}

impl SshConnection {
    /// Parses the value of `$SSH_CONNECTION`.
    pub fn parse(text: &str) -> Option<Self> {
        let fields: Vec<&str> = text.split_whitespace().collect();
        let [client, _, server, port] = fields[..] else {
            return None;
        };
        Some(Self {
            client: canonical_address(client)?,
            server: SocketAddr::new(canonical_address(server)?, port.parse().ok()?),
        })
    }
}

fn canonical_address(text: &str) -> Option<IpAddr> {
    let without_zone: IpAddr = text.split('%').next()?.parse().ok()?;
    Some(without_zone.to_canonical())
}
