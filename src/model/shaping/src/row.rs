//! [`Row`]: the impairments that one node applies to the packets it sends.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use super::PortSide;
use super::stream_ids::{self, with_own_stream};
use super::{
    AccessLink, Downlink, Impairment, IncomingPath, PacketSelector, Protocol, ProtocolPorts,
    Topology,
};
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_core::units::Delay;
use longhaul_matrix::{DelayMatrix, MatrixError};

mod address_update;
mod overrides;
mod serialized;

pub use overrides::PathOverride;

/// One path of a row: the packets that it selects and their impairment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowPath {
    /// The receiver's addresses and networks, each optionally restricted to one service.
    #[serde(alias = "prefixes")]
    pub selectors: Vec<PacketSelector>,
    pub impairment: Impairment,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(
    try_from = "serialized::SerializedRow",
    into = "serialized::SerializedRow"
)]
pub struct Row {
    pub paths: Vec<RowPath>,
    /// Packets that stay unimpaired although a less specific selector of a path matches them.
    pub exclusions: Vec<PacketSelector>,
    /// The path to this container from the machine that runs it.
    pub incoming: Option<Box<IncomingPath>>,
    /// The node's ingress link.
    pub downlink: Option<Downlink>,
    /// The network's seed, for paths that get random effects later.
    pub seed: Option<u64>,
    /// All links of the network, from which the routes of the paths were computed.
    pub topology: Option<Arc<Topology>>,
    /// Additions by the node's agent, which are never serialized.
    pub local: AgentLocalSettings,
}

/// Settings that a node's agent adds to the row that it has received.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct AgentLocalSettings {
    /// Packets that take the path to the neighbour that their frame is addressed to.
    pub by_receiver: Vec<PacketSelector>,
    /// True if the backend keeps running without paths, as between the steps of a timeline.
    pub keeps_line: bool,
    /// True if a delay line that replaces netem runs behind netem's device, so that no packet is
    /// lost or early during the change.
    pub keeps_device: bool,
}

impl RowPath {
    /// Creates a path for all packets to `prefixes`.
    pub fn to(prefixes: &[IpNet], impairment: Impairment) -> Self {
        Self {
            selectors: prefixes.iter().copied().map(PacketSelector::all).collect(),
            impairment,
        }
    }
}

impl Row {
    /// Builds the row of node `from` from `matrix`. `nodes` must be in the matrix's order.
    pub fn from_matrix(matrix: &DelayMatrix, nodes: &[Node], from: NodeIndex) -> Self {
        Self::from_paths(nodes, from, |to| Impairment::delay(matrix.delay(from, to)))
    }

    /// Builds the row of node `from`; `impairment` returns the impairment towards each node.
    ///
    /// Each path with random effects or a rate limit gets its own random number stream, which is
    /// reproducible if there is a seed.
    pub fn from_paths(
        nodes: &[Node],
        from: NodeIndex,
        impairment: impl Fn(NodeIndex) -> Impairment,
    ) -> Self {
        Self::from_intents(nodes, from, |to| PathImpairments::all(impairment(to)))
    }

    /// Builds the row of node `from`; `intent` returns the impairments, service rules and
    /// exceptions towards each node.
    ///
    /// An unimpaired node gets no entry, unless its address lies within an impaired network; then
    /// it gets an exclusion.
    pub fn from_intents(
        nodes: &[Node],
        from: NodeIndex,
        intent: impl Fn(NodeIndex) -> PathImpairments,
    ) -> Self {
        let mut row = Self::default();
        let mut unimpaired = Vec::new();
        for to in (0..nodes.len()).filter(|to| *to != from) {
            let intent = intent(to);
            row.seed = row.seed.or(intent.all.seed);
            let prefixes = nodes[to].prefixes();
            if intent.all.is_nothing() {
                unimpaired.extend(selectors_for(&prefixes, ProtocolPorts::All));
            } else {
                row.paths.push(RowPath::to(
                    &prefixes,
                    with_own_stream(intent.all, [from, to], (0, ProtocolPorts::All), nodes),
                ));
            }
            for ((ports, impairment), number) in intent.ports.into_iter().zip(1..) {
                let selectors = selectors_for(&prefixes, ports);
                if impairment.is_nothing() {
                    row.exclusions.extend(selectors);
                } else {
                    let impairment =
                        with_own_stream(impairment, [from, to], (number, ports), nodes);
                    row.paths.push(RowPath {
                        selectors,
                        impairment,
                    });
                }
            }
            row.exclusions.extend(
                intent
                    .except
                    .into_iter()
                    .flat_map(|ports| selectors_for(&prefixes, ports)),
            );
        }
        stream_ids::renumber_duplicates(&mut row.paths);
        let networks: Vec<IpNet> = row
            .paths
            .iter()
            .flat_map(|path| &path.selectors)
            .map(|selector| selector.prefix)
            .filter(|net| net.prefix_len() < net.max_prefix_len())
            .collect();
        unimpaired.retain(|selector| {
            networks
                .iter()
                .any(|net| net.contains(&selector.prefix) && *net != selector.prefix)
        });
        row.exclusions.extend(unimpaired);
        row
    }

    /// Adds exclusions for the `protected` traffic to other nodes, except for selectors that the
    /// row already has. A row without paths is unchanged.
    #[must_use]
    pub fn protecting(mut self, protected: &[Vec<PacketSelector>], from: NodeIndex) -> Self {
        if self.paths.is_empty() {
            return self;
        }
        let ruled: BTreeSet<PacketSelector> = self
            .paths
            .iter()
            .flat_map(|path| &path.selectors)
            .chain(&self.exclusions)
            .map(|selector| selector.canonical())
            .collect();
        for (node, selectors) in protected.iter().enumerate() {
            if node != from {
                let new = selectors
                    .iter()
                    .filter(|selector| !ruled.contains(&selector.canonical()));
                self.exclusions.extend(new);
            }
        }
        self
    }

    /// Returns the impairment of ICMP packets to `address`.
    pub fn pings_to(&self, address: std::net::IpAddr) -> Impairment {
        let prefix = IpNet::from(address);
        let ranked = [ProtocolPorts::Protocol(Protocol::Icmp), ProtocolPorts::All]
            .map(|service| PacketSelector { prefix, service });
        for selector in ranked {
            if contains_canonical(&self.exclusions, &selector) {
                return Impairment::default();
            }
            if let Some(path) = self
                .paths
                .iter()
                .find(|path| contains_canonical(&path.selectors, &selector))
            {
                return path.impairment.clone();
            }
        }
        Impairment::default()
    }

    /// Returns `true` if any service to `address` has its own rule.
    pub fn has_rules_for_services_to(&self, address: std::net::IpAddr) -> bool {
        let prefix = IpNet::from(address);
        self.paths
            .iter()
            .flat_map(|path| &path.selectors)
            .any(|selector| {
                selector.canonical().prefix == prefix && selector.service != ProtocolPorts::All
            })
    }

    /// Reconstructs the delay matrix from the `rows` of all `nodes`; the inverse of
    /// [`Row::from_matrix`]. Service rules and paths to unknown addresses are ignored.
    pub fn to_matrix(nodes: &[Node], rows: &[Self]) -> Result<DelayMatrix, MatrixError> {
        let n = nodes.len();
        let mut indices: BTreeMap<IpNet, NodeIndex> = BTreeMap::new();
        for (index, node) in nodes.iter().enumerate() {
            indices.extend(node.prefixes().into_iter().map(|prefix| (prefix, index)));
        }
        let mut delays = vec![Delay::ZERO; n * n];
        for (from, row) in rows.iter().enumerate() {
            for path in &row.paths {
                for selector in &path.selectors {
                    if selector.service == ProtocolPorts::All
                        && let Some(to) = indices.get(&selector.prefix)
                    {
                        delays[from * n + to] = path.impairment.delay;
                    }
                }
            }
        }
        DelayMatrix::new(nodes.iter().map(|node| node.name.clone()).collect(), delays)
    }
}

pub(super) fn selectors_for(prefixes: &[IpNet], ports: ProtocolPorts) -> Vec<PacketSelector> {
    prefixes
        .iter()
        .map(|&prefix| PacketSelector {
            prefix,
            service: ports,
        })
        .collect()
}

fn contains_canonical(selectors: &[PacketSelector], wanted: &PacketSelector) -> bool {
    selectors
        .iter()
        .any(|selector| selector.canonical() == *wanted)
}

impl FromIterator<RowPath> for Row {
    /// Collects paths into a row without exclusions.
    fn from_iter<I: IntoIterator<Item = RowPath>>(paths: I) -> Self {
        Self {
            paths: paths.into_iter().collect(),
            ..Self::default()
        }
    }
}

/// Impairments of one path: the default, per-service overrides, and exceptions.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PathImpairments {
    /// Impairment of packets without a service rule.
    pub all: Impairment,
    pub ports: Vec<(ProtocolPorts, Impairment)>,
    /// Services that stay unimpaired.
    pub except: Vec<ProtocolPorts>,
}

impl PathImpairments {
    pub fn all(all: Impairment) -> Self {
        Self {
            all,
            ..Self::default()
        }
    }

    /// Returns `true` if any service has its own rule, so that pings are not representative.
    pub fn has_rules_for_services(&self) -> bool {
        !self.ports.is_empty() || !self.except.is_empty()
    }

    /// Adds a separate entry for a service, starting from the impairment of the narrowest service
    /// that covers it.
    pub fn set_apart(&mut self, new: ProtocolPorts) {
        if new == ProtocolPorts::All || self.ports.iter().any(|(service, _)| *service == new) {
            return;
        }
        let side = match new.precedence(PortSide::Destination) {
            Some(_) => PortSide::Destination,
            None => PortSide::Source,
        };
        let wider = self
            .ports
            .iter()
            .filter(|(ports, _)| ports.covers(&new))
            .min_by_key(|(ports, _)| ports.precedence(side));
        let impairment = wider.map_or(&self.all, |(_, impairment)| impairment);
        self.ports.push((new, impairment.clone()));
        self.ports.sort_unstable_by_key(|(service, _)| *service);
    }

    /// Like [`set_apart`](Self::set_apart), for several services. What a service on a host has in
    /// common with another one gets an entry too, so that the rules for both can apply to it.
    pub fn set_all_apart(&mut self, new: &[ProtocolPorts]) {
        let known = self.ports.iter().map(|(service, _)| service);
        let others: Vec<ProtocolPorts> = known.chain(new).copied().collect();
        let mut on_hosts = others.clone();
        on_hosts.retain(|service| service.host().is_some());
        for other in others {
            for index in 0..on_hosts.len() {
                let common = on_hosts[index].intersection(other);
                on_hosts.extend(common.filter(|common| !on_hosts.contains(common)));
            }
        }

        // A new entry must not inherit from another new one.
        on_hosts.sort_by_key(|service| service.precedence(PortSide::Destination));
        for service in on_hosts.iter().chain(new) {
            self.set_apart(*service);
        }
    }

    pub fn pings(&self) -> Impairment {
        let ping = ProtocolPorts::Protocol(Protocol::Icmp);
        if self.except.contains(&ping) {
            return Impairment::default();
        }
        self.ports
            .iter()
            .find(|(service, _)| *service == ping)
            .map_or(self.all.clone(), |(_, impairment)| impairment.clone())
    }
}

/// Impairments of all paths between a set of nodes, and the IP networks reached through each node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NetworkImpairments {
    pub paths: Vec<PathImpairments>,
    pub networks: BTreeMap<NodeIndex, Vec<IpNet>>,
    /// Downlink of each node that has one.
    pub downlinks: BTreeMap<NodeIndex, AccessLink>,
    /// The links that the paths' routes cross.
    pub topology: Option<Arc<Topology>>,
}

impl NetworkImpairments {
    /// Returns `true` if there are only per-path impairments: no service rules, exceptions, node
    /// networks, downlinks or links.
    pub fn is_plain(&self) -> bool {
        self.networks.is_empty()
            && self.downlinks.is_empty()
            && self.topology.is_none()
            && !self
                .paths
                .iter()
                .any(PathImpairments::has_rules_for_services)
    }

    pub fn nodes(&self, nodes: &[Node]) -> Vec<Node> {
        let mut nodes = nodes.to_vec();
        for (index, more) in &self.networks {
            if let Some(node) = nodes.get_mut(*index) {
                let more: Vec<IpNet> = more
                    .iter()
                    .filter(|net| !node.networks.contains(net))
                    .copied()
                    .collect();
                node.networks.extend(more);
            }
        }
        nodes
    }

    pub fn row(&self, nodes: &[Node], from: NodeIndex) -> Row {
        let all = self.nodes(nodes);
        let row = Row::from_intents(&all, from, |to| {
            self.paths
                .get(from * nodes.len() + to)
                .cloned()
                .unwrap_or_default()
        });
        let downlink = self.downlinks.get(&from);
        Row {
            downlink: downlink.map(|link| Downlink::new(*link, &all, from)),
            topology: self.topology.as_ref().map(|topology| topology.named(nodes)),
            ..row
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::collections::HashSet;

    use super::*;
    use crate::{CorrelatedProbability, LossModel};

    fn nodes(count: usize) -> Vec<Node> {
        (1..=count)
            .map(|n| Node {
                name: format!("n{n}").parse().unwrap(),
                ipv4: format!("10.0.0.{n}").parse().ok(),
                ipv6: format!("fd00::{n}").parse().ok(),
                networks: vec![],
            })
            .collect()
    }

    fn selectors(texts: &[&str]) -> Vec<PacketSelector> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    fn lossy() -> Impairment {
        Impairment {
            loss: LossModel::Random(CorrelatedProbability::new("1%".parse().unwrap())),
            ..Impairment::default()
        }
    }

    fn delayed_path(to: &[&str], ms: u64) -> RowPath {
        RowPath {
            selectors: selectors(to),
            impairment: Impairment::delay(Delay::from_millis(ms)),
        }
    }

    #[test]
    fn rules_follow_changed_node_addresses() {
        let before = nodes(3);
        let mut now = before.clone();
        // Nodes 2 and 3 swap IPv4 addresses, and node 3 loses its IPv6 address.
        (now[1].ipv4, now[2].ipv4) = (before[2].ipv4, before[1].ipv4);
        now[2].ipv6 = None;
        let row = Row {
            topology: None,
            seed: None,
            local: crate::AgentLocalSettings::default(),
            paths: vec![
                delayed_path(&["10.0.0.2", "fd00::2"], 2),
                delayed_path(&["10.0.0.3", "fd00::3"], 3),
            ],
            exclusions: selectors(&["10.0.0.2 tcp:22", "10.9.0.0/16"]),
            incoming: None,
            downlink: None,
        };
        let expected = Row {
            topology: None,
            seed: None,
            local: crate::AgentLocalSettings::default(),
            paths: vec![
                delayed_path(&["10.0.0.3", "fd00::2"], 2),
                delayed_path(&["10.0.0.2"], 3),
            ],
            exclusions: selectors(&["10.0.0.3 tcp:22", "10.9.0.0/16"]),
            incoming: None,
            downlink: None,
        };
        assert_eq!(row.readdressed(&before, &now), expected);
        assert_eq!(row.readdressed(&before, &before), row);
        // The second node joins another network.
        let mut now = before.clone();
        now[1].networks.push("10.1.0.2/32".parse().unwrap());
        let joined = row.readdressed(&before, &now);
        assert_eq!(
            joined.paths[0],
            delayed_path(&["10.0.0.2", "fd00::2", "10.1.0.2"], 2)
        );
        assert_eq!(joined.readdressed(&now, &before), row);
    }

    #[test]
    fn first_address_of_another_family_inherits_rules() {
        let now = nodes(2);
        let mut before = now.clone();
        before[1].ipv6 = None;
        let row = Row::from_iter([delayed_path(&["10.0.0.2"], 2)]);
        assert_eq!(
            row.readdressed(&before, &now).paths,
            [delayed_path(&["10.0.0.2", "fd00::2"], 2)]
        );
    }

    #[test]
    fn protecting_adds_missing_exclusions() {
        let path = RowPath {
            selectors: selectors(&["10.0.0.2", "10.2.0.0/16", "10.0.0.2 tcp:22"]),
            impairment: Impairment::delay(Delay::from_millis(9)),
        };
        let row = Row {
            paths: vec![path],
            exclusions: selectors(&["10.0.0.2 tcp:179"]),
            ..Row::default()
        };
        let protected = [
            selectors(&["10.0.0.1 tcp:53"]),
            selectors(&["10.0.0.2 tcp:22", "10.0.0.2 tcp:53", "10.0.0.2 tcp:179"]),
        ];
        let exclusions = selectors(&["10.0.0.2 tcp:179", "10.0.0.2 tcp:53"]);
        assert_eq!(row.protecting(&protected, 0).exclusions, exclusions);
        assert_eq!(Row::default().protecting(&protected, 0), Row::default());
    }

    #[test]
    fn each_service_gets_distinct_stream_and_seed() {
        let seeded = Impairment {
            seed: Some(1),
            ..lossy()
        };
        let services =
            (1..=40).map(|port| (format!("tcp:{port}").parse().unwrap(), seeded.clone()));
        let intent = PathImpairments {
            ports: services.collect(),
            ..PathImpairments::all(seeded)
        };
        let row = Row::from_intents(&nodes(4), 0, |_| intent.clone());
        let impairments = row.paths.iter().map(|path| path.impairment.clone());
        let streams: HashSet<_> = impairments.clone().map(|each| each.stream).collect();
        let seeds: HashSet<_> = impairments.map(|each| each.seed).collect();
        assert_eq!((streams.len(), seeds.len()), (3 * 41, 3 * 41));
    }

    #[test]
    fn streams_stay_distinct_with_many_nodes_and_services() {
        let nodes = nodes(200);
        let services = (1..=1_000).map(|port| (format!("tcp:{port}").parse().unwrap(), lossy()));
        let intent = PathImpairments {
            ports: services.collect(),
            ..PathImpairments::default()
        };
        let built = Row::from_intents(&nodes, 0, |to| match to {
            1 => intent.clone(),
            _ => PathImpairments::all(lossy()),
        });
        let mut edited = Row::from_paths(&nodes, 0, |_| lossy());
        edited.set_to_node(&nodes, (0, 1), &intent);
        for row in [built, edited] {
            let streams: HashSet<_> = row
                .paths
                .iter()
                .map(|path| path.impairment.stream)
                .collect();
            assert_eq!((row.paths.len(), streams.len()), (1_198, 1_198));
        }
    }

    #[test]
    fn added_service_does_not_share_stream_with_existing_one() {
        let nodes = nodes(2);
        let intent = PathImpairments {
            ports: vec![("tcp:443".parse().unwrap(), lossy())],
            ..PathImpairments::default()
        };
        let mut row = Row::from_intents(&nodes, 0, |_| intent.clone());
        let mut intent = row.to_node(&nodes[1]);
        let existing = intent.ports[0].1.clone();
        intent.ports.insert(0, ("tcp:80".parse().unwrap(), lossy()));
        row.set_to_node(&nodes, (0, 1), &intent);
        let ports = row.to_node(&nodes[1]).ports;
        assert_eq!(ports[1].1, existing);
        assert_ne!(ports[0].1.stream, existing.stream);
    }

    #[test]
    fn service_rules_yield_paths_and_exclusions() {
        let slow = Impairment::delay(Delay::from_millis(5));
        let [web, ssh, dns, icmp] = ["tcp:443", "tcp:22", "udp:53", "icmp"]
            .map(|text| text.parse::<ProtocolPorts>().unwrap());
        let intent = PathImpairments {
            all: slow.clone(),
            ports: vec![(web, lossy()), (dns, Impairment::default())],
            except: vec![ssh],
        };
        let row = Row::from_intents(&nodes(2), 0, |_| intent.clone());
        assert_eq!(row.paths.len(), 2);
        assert_eq!(row.paths[0].impairment, slow);
        assert_eq!(row.paths[0].selectors, selectors(&["10.0.0.2", "fd00::2"]));
        assert_eq!(row.paths[1].impairment.to_string(), "0ms loss 1%");
        assert_eq!(row.paths[1].impairment.stream, 2 + 0x2000);
        let web = selectors(&["10.0.0.2 tcp:443", "fd00::2 tcp:443"]);
        assert_eq!(row.paths[1].selectors, web);
        let exclusions = [
            "10.0.0.2 udp:53",
            "fd00::2 udp:53",
            "10.0.0.2 tcp:22",
            "fd00::2 tcp:22",
        ];
        assert_eq!(row.exclusions, selectors(&exclusions));
        assert_eq!(intent.pings(), slow);
        assert_eq!(row.pings_to("10.0.0.2".parse().unwrap()), slow);
        let pings = PathImpairments {
            except: vec![icmp],
            ..intent
        };
        assert!(pings.pings().is_nothing());
        let row = Row::from_intents(&nodes(2), 0, |_| pings.clone());
        assert!(row.pings_to("fd00::2".parse().unwrap()).is_nothing());
    }
    #[test]
    fn custom_tables_serialize_once() {
        let table = crate::CustomQuantileTable::new("travel", (0..64).collect()).unwrap();
        let jitter = crate::Jitter {
            span: longhaul_core::units::Span::from_millis(1),
            distribution: crate::Distribution::Own(table),
            ..Default::default()
        };
        let row = Row::from_paths(&nodes(3), 0, |_| Impairment {
            jitter: jitter.clone(),
            ..Impairment::delay(Delay::from_millis(5))
        });
        let text = serde_json::to_string(&row).unwrap();
        assert_eq!(text.matches("\"entries\"").count(), 1, "{text}");
        assert_eq!(longhaul_core::json::from_str::<Row>(&text).unwrap(), row);
        let error =
            longhaul_core::json::from_str::<Row>(&text.replace("own:", "own:f")).unwrap_err();
        assert!(
            error.to_string().contains("is used but not defined"),
            "{error}"
        );
        let plain = serde_json::to_string(&Row::default()).unwrap();
        assert!(!plain.contains("tables"));
    }

    #[test]
    fn excludes_unimpaired_node_in_impaired_network() {
        let mut nodes = nodes(4);
        nodes[1].networks = ["10.0.0.0/24", "fd00:1::/64"]
            .map(|net| net.parse().unwrap())
            .to_vec();
        let row = Row::from_paths(&nodes, 0, |to| {
            Impairment::delay(Delay::from_millis(5 * u64::from(to == 1)))
        });
        // The IPv6 addresses are outside the impaired network.
        assert_eq!(row.exclusions, selectors(&["10.0.0.3", "10.0.0.4"]));
        assert_eq!(row.paths.len(), 1);
        let nothing = Row::from_paths(&nodes, 1, |_| Impairment::default());
        assert_eq!(nothing, Row::default());
    }

    #[test]
    fn each_path_gets_its_own_random_stream() {
        let nodes = nodes(3);
        let seeded = Impairment {
            seed: Some(7),
            ..lossy()
        };
        let row = Row::from_paths(&nodes, 0, |_| seeded.clone());
        assert_eq!(row.paths.len(), 2, "a path without delay can be impaired");
        let [second, third] = [0, 1].map(|path: usize| row.paths[path].impairment.clone());
        assert_eq!((second.stream, third.stream), (2, 3));
        assert!(second.seed.is_some() && second.seed != third.seed);
        assert_eq!(row, Row::from_paths(&nodes, 0, |_| seeded.clone()));
        let other = Row::from_paths(&nodes, 1, |_| seeded.clone());
        assert_ne!(third.seed, other.paths[1].impairment.seed);
        let plain = Impairment::delay(Delay::from_millis(1));
        let row = Row::from_paths(&nodes, 0, |_| Impairment {
            seed: Some(7),
            ..plain.clone()
        });
        assert!(row.paths.iter().all(|path| path.impairment == plain));
    }
}
