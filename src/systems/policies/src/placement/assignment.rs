//! [`Placement`]: an assignment of services to nodes.

use serde::Serialize;

use longhaul_core::topology::NodeIndex;

use super::problem::ServiceIndex;

/// The node of each service, by service index.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(transparent)]
pub struct Placement(Vec<NodeIndex>);

impl Placement {
    /// Creates a placement from the nodes of all services, in order.
    pub fn new(nodes: Vec<NodeIndex>) -> Self {
        Self(nodes)
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns `true` if the placement contains no services.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the node of a service. Panics if the index is out of range.
    pub fn node(&self, service: ServiceIndex) -> NodeIndex {
        self.0[service]
    }

    /// Assigns a service to a node. Panics if the index is out of range.
    pub fn set(&mut self, service: ServiceIndex, node: NodeIndex) {
        self.0[service] = node;
    }

    /// Returns the nodes, by service index.
    pub fn nodes(&self) -> &[NodeIndex] {
        &self.0
    }

    pub fn iter(&self) -> impl Iterator<Item = (ServiceIndex, NodeIndex)> + '_ {
        self.0.iter().copied().enumerate()
    }
}
