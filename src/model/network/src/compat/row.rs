//! The paths of one node and of a network.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ipnet::IpNet;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_matrix::{DelayMatrix, MatrixError};
use longhaul_shaping::{self as engine, PacketSelector, ProtocolPorts};

use super::{Impairment, Link, OwnTable, ToEngine, forward, mirror, released, serialized};

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq, Default)]
    pub struct Row: extended engine::Row {
        pub paths: Vec<RowPath>,
        pub exclusions: Vec<PacketSelector>,
        pub downlink: Option<Downlink>,
        pub applied: Option<Box<Self>>,
    }
}

impl Row {
    forward! { to [.to_engine()]
        pub fn to_node(&self, node: &Node) -> PathIntent;
        pub fn has_queues(&self) -> bool;
        #[must_use]
        pub fn protecting(self, protected: &[Vec<PacketSelector>], from: NodeIndex) -> Self;
        #[must_use]
        pub fn readdressed(&self, before: &[Node], now: &[Node]) -> Self;
        pub fn pings_to(&self, address: IpAddr) -> Impairment;
        pub fn has_rules_for_services_to(&self, address: IpAddr) -> bool;
        pub fn set_paths(&self, nodes: &[Node], from: NodeIndex) -> Vec<SetPath>;
    }

    pub fn of(matrix: &DelayMatrix, nodes: &[Node], from: NodeIndex) -> Self {
        released(engine::Row::from_matrix(matrix, nodes, from))
    }

    pub fn of_paths(
        nodes: &[Node],
        from: NodeIndex,
        impairment: impl Fn(NodeIndex) -> Impairment,
    ) -> Self {
        Self::of_intents(nodes, from, |to| PathIntent::all(impairment(to)))
    }

    pub fn of_intents(
        nodes: &[Node],
        from: NodeIndex,
        intent: impl Fn(NodeIndex) -> PathIntent,
    ) -> Self {
        released(engine::Row::from_intents(nodes, from, |to| {
            intent(to).to_engine()
        }))
    }

    pub fn set_to_node(
        &mut self,
        nodes: &[Node],
        path: (NodeIndex, NodeIndex),
        intent: &PathIntent,
    ) {
        let mut row = self.to_engine();
        row.set_to_node(nodes, path, &intent.to_engine());
        *self = released(row);
    }

    pub fn as_applied(&self) -> &Self {
        self.applied.as_deref().unwrap_or(self)
    }

    #[must_use]
    pub fn remembering(self, applied: &Self, nodes: &[Node]) -> Self {
        released(self.to_engine().remembering(&applied.to_engine(), nodes))
    }

    pub fn own_tables(&self) -> impl Iterator<Item = OwnTable> {
        self.paths
            .iter()
            .chain(&self.as_applied().paths)
            .filter_map(|path| path.impairment.own_table())
    }

    pub fn to_matrix(nodes: &[Node], rows: &[Self]) -> Result<DelayMatrix, MatrixError> {
        engine::Row::to_matrix(nodes, &rows.to_vec().to_engine())
    }
}

impl FromIterator<RowPath> for Row {
    fn from_iter<I: IntoIterator<Item = RowPath>>(paths: I) -> Self {
        Self {
            paths: paths.into_iter().collect(),
            ..Self::default()
        }
    }
}

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct RowPath: exact engine::RowPath {
        pub selectors: Vec<PacketSelector>,
        pub impairment: Impairment,
    }
}

impl RowPath {
    pub fn to(prefixes: &[IpNet], impairment: Impairment) -> Self {
        released(engine::RowPath::to(prefixes, impairment.to_engine()))
    }
}

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Downlink: exact engine::Downlink {
        pub link: Link,
        pub senders: Vec<IpNet>,
    }
}

impl Downlink {
    pub fn of(link: Link, nodes: &[Node], to: NodeIndex) -> Self {
        released(engine::Downlink::new(link.to_engine(), nodes, to))
    }
}

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq, Default)]
    pub struct PathIntent: extended engine::PathImpairments {
        pub all: Impairment,
        pub services: Vec<(ProtocolPorts, Impairment)> = ports,
        pub except: Vec<ProtocolPorts>,
    }
}

impl PathIntent {
    forward! { to [.to_engine()]
        pub fn has_rules_for_services(&self) -> bool;
        pub fn pings(&self) -> Impairment;
    }

    pub fn all(all: Impairment) -> Self {
        Self {
            all,
            ..Self::default()
        }
    }
}

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq, Default)]
    pub struct NetworkIntent: extended engine::NetworkImpairments {
        pub paths: Vec<PathIntent>,
        pub networks: BTreeMap<NodeIndex, Vec<IpNet>>,
        pub downlinks: BTreeMap<NodeIndex, Link>,
    }
}

impl NetworkIntent {
    forward! { to [.to_engine()]
        pub fn is_plain(&self) -> bool;
        pub fn nodes(&self, nodes: &[Node]) -> Vec<Node>;
        pub fn row(&self, nodes: &[Node], from: NodeIndex) -> Row;
    }
}

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct SetPath: exact engine::PathOverride {
        pub from: NodeIndex,
        pub to: NodeIndex,
        pub before: PathIntent,
        pub now: PathIntent,
    }
}

serialized!(Downlink, Row, RowPath);
