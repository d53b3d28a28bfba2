//! [`Rejection`]: a cut that resets and refuses TCP connections, instead of losing packets.

use std::fmt;

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::change::until_suffix;
use super::node_selection::{PathSelection, RuleEndpoint};
use super::{Expiry, NameScope, Partition, PortFilter, ResolvedPartition, RuleError, Rules};
use crate::intended::Regions;
use longhaul_core::sanitize::OneLine;
use longhaul_core::topology::NodeIndex;
use longhaul_shaping::{PacketSelector, Protocol, ProtocolPorts, TransportProtocol};

/// A rejection as the user stated it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejection {
    pub servers: Vec<String>,
    /// `None` means all other nodes.
    pub clients: Option<Vec<String>>,
    pub ports: PortFilter,
    pub settings: RejectionSettings,
}

/// The part of a rejection that a partition lacks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RejectionSettings {
    /// True if the open connections lose their packets, while new ones work.
    pub drops_open: bool,
    /// The time of the command that started the rejection.
    pub started: Expiry,
    /// The time of the last command that stated it, which affects the connections open by then.
    pub stated: Expiry,
    /// The servers of a wrapped command, which are not nodes.
    pub wrapped: Option<ServerFilter>,
}

/// Selects TCP servers by their addresses and ports.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerFilter {
    pub only: Vec<PacketSelector>,
    pub except: Vec<PacketSelector>,
}

/// A rejection as one node enforces it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeRejection {
    /// Identifies the rejection from its start to its end.
    pub key: String,
    pub stated: Expiry,
    pub drops_open: bool,
    pub servers: ServerFilter,
    /// `None` means all clients outside the node.
    pub clients: Option<Vec<IpNet>>,
    /// True if the node also rejects its own connections, and those that it forwards.
    pub is_wrapped: bool,
}

impl ServerFilter {
    /// Selects these ports, at any address unless they have a host.
    pub fn from_ports(ports: &PortFilter) -> Self {
        let only: &[ProtocolPorts] = if ports.only.is_empty() {
            &[ProtocolPorts::All]
        } else {
            &ports.only
        };
        Self {
            only: selectors(only),
            except: selectors(&ports.except),
        }
    }

    pub(super) fn tcp_services(&self) -> Vec<ProtocolPorts> {
        let mut services = Vec::new();
        for PacketSelector { prefix, service } in &self.only {
            let Some(tcp) = service.intersection(ProtocolPorts::Protocol(Protocol::Tcp)) else {
                continue;
            };
            if prefix.prefix_len() == 0 {
                services.push(tcp);
            } else {
                services.extend(tcp.on_host(*prefix));
            }
        }
        services
    }
}

fn selectors(services: &[ProtocolPorts]) -> Vec<PacketSelector> {
    let mut selectors = Vec::new();
    for any in [IpNet::V4(Ipv4Net::default()), IpNet::V6(Ipv6Net::default())] {
        for service in services {
            let prefix = service.host().unwrap_or(any);
            let service = service.on_any_host();
            selectors.extend(
                any.contains(&prefix)
                    .then_some(PacketSelector { prefix, service }),
            );
        }
    }
    selectors
}

/// Returns the port if the filter selects exactly one.
fn single_port(ports: &PortFilter) -> Option<u16> {
    match (ports.only.as_slice(), ports.except.as_slice()) {
        ([service @ ProtocolPorts::Port(TransportProtocol::Tcp, range)], [])
            if range.is_single() && service.host().is_none() =>
        {
            Some(range.first())
        }
        _ => None,
    }
}

impl ResolvedPartition {
    /// Returns the names of a rejection's servers.
    fn servers(&self) -> String {
        match &self.rejection {
            Some(settings) if settings.wrapped.is_some() => self.stated.a.join(","),
            _ => self.paths.from.to_string(),
        }
    }

    fn clients(&self) -> Option<String> {
        (!self.paths.to.is_everyone()).then(|| self.paths.to.to_string())
    }

    /// Returns `true` if both reject the same connections in the same way, among whichever hosts.
    pub(super) fn rejects_same(&self, other: &Self) -> bool {
        let (Some(own), Some(theirs)) = (&self.rejection, &other.rejection) else {
            return false;
        };
        own.drops_open == theirs.drops_open
            && self.ports == other.ports
            && self.paths.to == other.paths.to
            && self.servers() == other.servers()
    }

    pub(super) fn rejection_key(&self) -> Option<String> {
        let settings = self.rejection.as_ref()?;
        Some(format!("{self} since {}", settings.started.0))
    }

    /// Formats a rejection, as in `connections to db:5432 from app`.
    pub(super) fn fmt_rejection(
        &self,
        settings: &RejectionSettings,
        f: &mut fmt::Formatter<'_>,
    ) -> fmt::Result {
        if settings.drops_open {
            f.write_str("old ")?;
        }

        let servers = self.servers();
        match (servers.as_str(), single_port(&self.ports)) {
            ("*", Some(port)) => write!(f, "connections to port {port}")?,
            ("*", None) if self.ports.only.iter().any(|own| own.host().is_some()) => {
                write!(f, "connections{}", self.ports)?;
            }
            ("*", None) => write!(f, "connections to all servers{}", self.ports)?,
            (names, Some(port)) => write!(f, "connections to {}:{port}", OneLine(names))?,
            (names, None) => write!(f, "connections to {}{}", OneLine(names), self.ports)?,
        }

        match self.clients() {
            Some(clients) => write!(f, " from {}", OneLine(clients)),
            None => Ok(()),
        }
    }

    fn document(&self, settings: &RejectionSettings) -> Value {
        let port = single_port(&self.ports);
        let mut document = json!({ "node": self.servers(), "port": port, "from": self.clients() });
        if port.is_none() && !self.ports.is_empty() {
            document["ports"] = json!(self.ports);
        }
        if settings.drops_open {
            document["drop_open"] = json!(true);
        }
        if let Some(until) = self.until {
            document["until"] = json!(until.to_string());
        }
        document
    }

    fn is_enforced_on(&self, scope: &NameScope, node: NodeIndex) -> bool {
        self.rejection.is_some() && self.paths.starts_at(scope, node)
    }

    fn on_node(&self, scope: &NameScope, node: NodeIndex) -> Option<NodeRejection> {
        if !self.is_enforced_on(scope, node) {
            return None;
        }
        let settings = self.rejection.as_ref()?;

        let mut servers = match &settings.wrapped {
            Some(servers) => servers.clone(),
            None => ServerFilter::from_ports(&self.ports),
        };
        // As in a file, only a rule that names a protected service affects it.
        let protected = scope.protected.get(node).map_or(&[][..], Vec::as_slice);
        servers.except.extend(
            protected
                .iter()
                .filter(|selector| !self.ports.only.contains(&selector.service)),
        );

        // Hosts and the nodes of a cluster also have clients that are no part of the testbed.
        let is_for_all =
            self.paths.to.is_everyone() && self.paths.among.is_none() && protected.is_empty();
        let clients = scope
            .peers(node)
            .filter(|peer| self.paths.contains(scope, (node, *peer)))
            .flat_map(|peer| scope.nodes[peer].prefixes());
        Some(NodeRejection {
            key: self.rejection_key()?,
            stated: settings.stated,
            drops_open: settings.drops_open,
            servers,
            clients: (!is_for_all).then(|| clients.collect()),
            is_wrapped: settings.wrapped.is_some(),
        })
    }
}

/// A rejection that is in force.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ActiveRejection {
    pub key: String,
    pub stated: Expiry,
    pub drops_open: bool,
    /// The connections in words, such as `connections to db:5432 from app`.
    pub description: String,
    pub document: Value,
    /// The services that the user named.
    pub(super) only: Vec<ProtocolPorts>,
    pub(super) until: Option<Expiry>,
}

impl fmt::Display for ActiveRejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.description, until_suffix(self.until))
    }
}

impl Rules {
    pub fn rejections(&self) -> impl Iterator<Item = ActiveRejection> {
        self.cuts.iter().filter_map(|cut| {
            let settings = cut.rejection.as_ref()?;
            Some(ActiveRejection {
                key: cut.rejection_key()?,
                stated: settings.stated,
                drops_open: settings.drops_open,
                description: cut.to_string(),
                document: cut.document(settings),
                only: cut.ports.only.clone(),
                until: cut.until,
            })
        })
    }

    pub fn has_rejections(&self) -> bool {
        self.cuts.iter().any(|cut| cut.rejection.is_some())
    }

    /// Returns only the rejections, without their ends, for a caller that applies and ends all
    /// rules itself.
    #[must_use]
    pub fn untimed_rejections(&self) -> Self {
        let mut cuts = self.cuts.clone();
        cuts.retain(|cut| cut.rejection.is_some());
        for cut in &mut cuts {
            cut.until = None;
        }

        Self {
            cuts,
            ..Self::default()
        }
    }

    pub fn rejections_on(&self, scope: &NameScope, node: NodeIndex) -> Vec<NodeRejection> {
        self.cuts
            .iter()
            .filter_map(|cut| cut.on_node(scope, node))
            .collect()
    }

    pub(super) fn resolve_rejection(
        &self,
        rejection: &Rejection,
        until: Option<Expiry>,
        scope: &NameScope,
        regions: &Regions,
    ) -> Result<ResolvedPartition, RuleError> {
        let stated = Partition {
            a: rejection.servers.clone(),
            b: rejection.clients.clone(),
            one_way: true,
        };
        let paths = if rejection.settings.wrapped.is_some() {
            PathSelection {
                from: RuleEndpoint::everyone(),
                to: RuleEndpoint::everyone(),
                ..PathSelection::default()
            }
        } else {
            self.sides(&stated, scope, regions)?
        };

        let mut cut = ResolvedPartition {
            stated,
            paths,
            ports: rejection.ports.clone(),
            until,
            rejection: Some(rejection.settings.clone()),
        };
        let known = self.cuts.iter().find(|known| known.is_same(&cut));
        if let Some(known) = known.and_then(|known| known.rejection.as_ref())
            && let Some(settings) = &mut cut.rejection
        {
            settings.started = known.started;
        }
        Ok(cut)
    }

    /// Returns the rejections between the sides of `partition`, in whichever order.
    pub(super) fn rejections_between(&self, partition: &Partition) -> Vec<ResolvedPartition> {
        let mut found = self.cuts.clone();
        found.retain(|cut| {
            let sides = Partition {
                one_way: false,
                ..cut.stated.clone()
            };
            let is_of_server = partition.b.is_none() && partition.a == sides.a;
            cut.rejection.is_some() && (is_of_server || sides.is_same(partition))
        });
        found
    }
}
