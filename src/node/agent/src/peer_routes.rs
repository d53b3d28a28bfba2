//! Chooses the interfaces of a cluster's node from the routes to its peers and their pods.
//!
//! A packet must be impaired exactly once. That happens beneath a tunnel where possible, because
//! the outer packets of all the peer's pods have one address. A tunnel is impaired itself only if
//! rules must see the ports inside, or if its endpoint does not stand for a single peer.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use ipnet::IpNet;

use crate::host_protocol::{HostSettings, Survey, SurveyRequest};
use crate::intent::NodeIntent;
use crate::protocol::ReplayRequest;
use crate::survey;
use longhaul_shaping::{PacketSelector, ProtocolPorts, Row};
use longhaul_tc::netlink::tunnels::{Encapsulation, STACKED, TUNNELS, Tunnels};
use longhaul_tc::netlink::{Connection, NetlinkError};

/// An address for documentation, whose route is usually the default one. Nothing is sent to it.
pub const ELSEWHERE: IpAddr = IpAddr::V4(Ipv4Addr::new(198, 51, 100, 253));

#[derive(Debug, thiserror::Error)]
pub enum RouteError {
    #[error(
        "rules for ports would miss the pods in {network}, as `{interface}` hides their packets; \
         use --pods, or apply a file with these rules and --nodes-only"
    )]
    HiddenPorts { network: IpNet, interface: String },
    #[error("cannot look up the routes to the other nodes: {0}")]
    Netlink(#[from] NetlinkError),
}

/// The addresses and networks that a node impairs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Destinations {
    /// Each with the first prefix of its path, which identifies the peer.
    peers: BTreeMap<IpNet, IpNet>,
    /// Those whose packets are told apart by protocol or port.
    with_services: BTreeSet<IpNet>,
}

/// The way of the packets to some [`Destinations`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PeerRoutes {
    pub(crate) settings: HostSettings,
    /// True if the routes do not show where the packets to some network leave the node. They are
    /// then impaired only if they are sent to an impaired address.
    pub is_incomplete: bool,
}

/// The first step of the packets to a destination.
struct Hop<'a> {
    prefix: IpNet,
    interface: &'a str,
    gateway: Option<IpAddr>,
    encapsulation: Encapsulation,
}

impl Destinations {
    pub fn of_intent(intent: &NodeIntent) -> Self {
        let mut destinations = Self::default();
        destinations.add(intent.base());
        destinations.add(intent.row());
        destinations
    }

    pub fn of_replay(order: &ReplayRequest) -> Self {
        let mut destinations = Self::of_intent(&order.intent);
        for step in order.steps.iter() {
            destinations.add(order.intent.at_step(step.change.row().clone()).row());
        }
        destinations
    }

    pub fn is_empty(&self) -> bool {
        self.peers.is_empty()
    }

    fn add(&mut self, row: &Row) {
        for path in &row.paths {
            for selector in &path.selectors {
                let peer = path.selectors[0].prefix;
                self.peers.entry(selector.prefix).or_insert(peer);
            }
        }
        let selectors = row.paths.iter().flat_map(|path| &path.selectors);
        let ruled = selectors
            .chain(&row.exclusions)
            .filter(|selector| selector.service != ProtocolPorts::All && !is_host(selector.prefix));
        self.with_services.extend(ruled.map(|it| it.prefix));
    }

    /// Looks up the routes of this network namespace.
    pub fn routes(&self) -> Result<PeerRoutes, RouteError> {
        let tunnels = Tunnels::read(&mut Connection::open()?)?;
        let mut request = SurveyRequest::default();
        let addresses = self.peers.keys().flat_map(|prefix| samples(*prefix));
        request.destinations.extend(addresses.chain([ELSEWHERE]));
        let mut survey = survey::run(&request)?;

        let encapsulation = |interface: &str, next_hop| tunnels.encapsulation(interface, next_hop);
        let hops = self.hops(&survey, &encapsulation);
        request.destinations = hops.iter().flat_map(Hop::endpoints).collect();
        request
            .destinations
            .retain(|it| !survey.routes.contains_key(it));
        if !request.destinations.is_empty() {
            survey.routes.extend(survey::run(&request)?.routes);
        }
        self.plan(&survey, &encapsulation)
    }

    fn hops<'a>(
        &self,
        survey: &'a Survey,
        encapsulation: &dyn Fn(&str, IpAddr) -> Encapsulation,
    ) -> Vec<Hop<'a>> {
        let addresses =
            (self.peers.keys()).flat_map(|prefix| samples(*prefix).map(|it| (*prefix, it)));
        let hops = addresses.filter_map(|(prefix, address)| {
            let route = survey.routes.get(&address)?;
            Some(Hop {
                prefix,
                interface: &route.interface,
                gateway: route.gateway,
                encapsulation: encapsulation(&route.interface, route.gateway.unwrap_or(address)),
            })
        });
        hops.collect()
    }

    fn is_impaired(&self, address: IpAddr) -> bool {
        self.peers.contains_key(&address.into())
    }

    /// Returns the peer behind each endpoint, or `None` if there are several.
    fn owners(&self, hops: &[Hop<'_>]) -> BTreeMap<IpAddr, Option<IpNet>> {
        let mut owners = BTreeMap::new();
        for hop in hops {
            let peer = Some(self.peers[&hop.prefix]);
            for endpoint in hop.endpoints() {
                let owner = owners.entry(endpoint).or_insert(peer);
                *owner = peer.filter(|_| *owner == peer);
            }
        }
        owners
    }

    /// Decides on the settings. Performs no I/O.
    fn plan(
        &self,
        survey: &Survey,
        encapsulation: &dyn Fn(&str, IpAddr) -> Encapsulation,
    ) -> Result<PeerRoutes, RouteError> {
        let hops = self.hops(survey, encapsulation);
        let owners = self.owners(&hops);
        let is_peer = |endpoint: &IpAddr| owners.get(endpoint).is_some_and(Option::is_some);
        let is_carried = |hop: &Hop<'_>| match &hop.encapsulation {
            Encapsulation::Tunnel { endpoints, .. } => {
                !self.with_services.contains(&hop.prefix)
                    && (endpoints.iter().all(|it| self.is_impaired(*it))
                        || !is_host(hop.prefix) && endpoints.len() == 1 && is_peer(&endpoints[0]))
            }
            Encapsulation::Unknown => !is_host(hop.prefix),
            Encapsulation::Plain => false,
        };
        let interfaces_of = |is_wanted: &dyn Fn(&Hop<'_>) -> bool| -> BTreeSet<&str> {
            let wanted = hops.iter().filter(|hop| is_wanted(hop));
            wanted.map(|hop| hop.interface).collect()
        };
        let impaired = interfaces_of(&|hop| !is_carried(hop));
        let to_nodes = interfaces_of(&|hop| is_host(hop.prefix));
        let default_gateway = survey.routes.get(&ELSEWHERE).and_then(|it| it.gateway);

        let mut routes = PeerRoutes::default();
        let settings = &mut routes.settings;
        for hop in &hops {
            let is_impaired_here = impaired.contains(hop.interface);
            if is_impaired_here {
                for address in samples(hop.prefix) {
                    add_interfaces(settings, survey, address, hop.prefix.addr());
                }
            }

            let mut new_endpoints = hop.endpoints();
            new_endpoints.retain(|it| !self.is_impaired(*it));
            let alias = match &hop.encapsulation {
                Encapsulation::Tunnel { endpoints, outer } if is_impaired_here => {
                    let known = endpoints.iter().filter(|it| self.is_impaired(**it));
                    settings.tunnelled.extend(known.map(|it| PacketSelector {
                        prefix: (*it).into(),
                        service: *outer,
                    }));
                    None
                }
                Encapsulation::Tunnel { .. } => new_endpoints.pop(),
                // The peer uses this address for masqueraded requests, and for those of its host.
                Encapsulation::Plain => new_endpoints.pop().filter(|gateway| {
                    is_peer(gateway)
                        && !to_nodes.contains(hop.interface)
                        && Some(*gateway) != default_gateway
                }),
                Encapsulation::Unknown if is_impaired_here => None,
                Encapsulation::Unknown if self.with_services.contains(&hop.prefix) => {
                    return Err(RouteError::HiddenPorts {
                        network: hop.prefix,
                        interface: hop.interface.to_owned(),
                    });
                }
                Encapsulation::Unknown => {
                    routes.is_incomplete = true;
                    None
                }
            };
            if let Some(alias) = alias {
                settings.aliases.entry(alias).or_insert(hop.prefix);
                add_interfaces(settings, survey, alias, alias);
            }
        }

        if settings.interfaces.is_empty() {
            // An intent without paths still needs an interface to stay with.
            let default = survey.routes.get(&ELSEWHERE).map(|it| &it.interface);
            let mut usable = survey.interfaces.iter();
            let any = usable.find(|(_, it)| !it.addresses.is_empty() && is_outer(&it.kind));
            let chosen = default.or(any.map(|(name, _)| name));
            settings.interfaces.extend(chosen.cloned());
        }
        Ok(routes)
    }
}

impl Hop<'_> {
    /// Returns the addresses that may be the peer's own, on the network that carries its pods.
    fn endpoints(&self) -> Vec<IpAddr> {
        match &self.encapsulation {
            Encapsulation::Tunnel { endpoints, .. } => endpoints.clone(),
            Encapsulation::Plain if !is_host(self.prefix) => {
                let is_link_local = |it: &IpAddr| match it {
                    IpAddr::V4(v4) => v4.is_link_local(),
                    IpAddr::V6(v6) => v6.is_unicast_link_local(),
                };
                Vec::from_iter(self.gateway.filter(|it| !is_link_local(it)))
            }
            _ => Vec::new(),
        }
    }
}

/// Adds the interfaces that lead to `address`, which lies in the prefix that starts at `start`.
fn add_interfaces(settings: &mut HostSettings, survey: &Survey, address: IpAddr, start: IpAddr) {
    let Some(route) = survey.routes.get(&address) else {
        return;
    };
    let kind = |name: &String| survey.interfaces.get(name).map_or("", |it| &it.kind);
    let others = route.alternatives.iter();
    let others = others.filter(|name| !TUNNELS.contains(&kind(name)));
    let all = others.chain([&route.interface]);
    settings.interfaces.extend(all.cloned());
    if route.alternatives.is_empty() && STACKED.contains(&kind(&route.interface)) {
        settings.stacked.insert(start, route.interface.clone());
    }
}

fn is_outer(kind: &str) -> bool {
    !TUNNELS.contains(&kind) && kind != "bridge" && kind != "dummy"
}

pub fn is_host(prefix: IpNet) -> bool {
    prefix.prefix_len() == prefix.max_prefix_len()
}

/// Returns the addresses of `prefix` whose routes stand for all: the first and the last.
fn samples(prefix: IpNet) -> impl Iterator<Item = IpAddr> {
    let mut hosts = prefix.hosts();
    hosts.next().into_iter().chain(hosts.next_back())
}
