//! Nodes that missed all or part of a measurement; their paths never pass. Performs no I/O.

use std::collections::BTreeMap;

use longhaul_core::topology::NodeIndex;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MissingNodes {
    pub nodes: BTreeMap<NodeIndex, MissingNode>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingNode {
    /// The node's own error message, or that of the failed connection to it.
    pub why: String,
    pub row_known: bool,
}

impl MissingNodes {
    /// Creates the set of missing nodes, each with the reason why it is missing. Their intended
    /// delays must be known.
    pub fn new(nodes: impl IntoIterator<Item = (NodeIndex, String)>) -> Self {
        Self::default().and(nodes, true)
    }

    /// Adds missing nodes whose intended delays are unknown.
    #[must_use]
    pub fn and_unknown(self, nodes: impl IntoIterator<Item = (NodeIndex, String)>) -> Self {
        self.and(nodes, false)
    }

    fn and(
        mut self,
        nodes: impl IntoIterator<Item = (NodeIndex, String)>,
        row_known: bool,
    ) -> Self {
        for (node, why) in nodes {
            self.nodes.insert(node, MissingNode { why, row_known });
        }
        self
    }

    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    pub fn concerns(&self, from: NodeIndex, to: NodeIndex) -> bool {
        self.nodes.contains_key(&from) || self.nodes.contains_key(&to)
    }

    /// Returns the number of paths among `count` nodes that start or end at `node`, or 0 if it is
    /// not missing.
    pub fn paths_of(&self, node: NodeIndex, count: usize) -> usize {
        if self.nodes.contains_key(&node) {
            2 * count.saturating_sub(1)
        } else {
            0
        }
    }

    pub(super) fn knows_row(&self, node: NodeIndex) -> bool {
        self.nodes
            .get(&node)
            .is_none_or(|missing| missing.row_known)
    }
}
