//! The state that is kept when a Compose project's containers change and longhaul reconnects to
//! them.

use super::project_nodes::ProjectNodes;
use super::run_tracker::run_of;
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::topology::Node;
use longhaul_shaping::Row;
use std::collections::BTreeSet;

/// A snapshot of a Compose project's nodes, taken when longhaul connected to them.
pub(super) struct ConnectionSnapshot {
    pub(super) project_nodes: ProjectNodes,
    /// The interfaces of each container. They change when the container leaves a network and
    /// rejoins it.
    pub(super) interfaces: Vec<BTreeSet<String>>,
    pub(super) nodes: Vec<Node>,
    /// Each node's impairments according to the delay table, without manual changes.
    pub(super) baseline: Vec<Row>,
}

impl ConnectionSnapshot {
    /// Returns the nodes that are also in `current`, each with its index here and its status there.
    fn survivors<'a>(
        &self,
        current: &Self,
        statuses: &'a [Result<NodeStatus, String>],
    ) -> Vec<(usize, &'a NodeStatus)> {
        let nodes = current.project_nodes.nodes.iter().enumerate();
        nodes
            .filter_map(|(node, project_node)| {
                let mut known = self.project_nodes.nodes.iter();
                known
                    .position(|known| run_of(known) == run_of(project_node))
                    .filter(|before| self.interfaces[*before] == current.interfaces[node])
                    .zip(statuses[node].as_ref().ok())
            })
            .collect()
    }

    /// Returns `true` if at least two nodes are also in `current`, and all of them were cleared.
    pub(super) fn is_cleared(
        &self,
        current: &Self,
        statuses: &[Result<NodeStatus, String>],
    ) -> bool {
        let survivors = self.survivors(current, statuses);
        survivors.len() >= 2 && survivors.iter().all(|(_, status)| status.backend.is_none())
    }

    /// Returns `true` if the replay of another command has left other delays than the table's.
    pub(super) fn is_replayed(
        &self,
        current: &Self,
        statuses: &[Result<NodeStatus, String>],
    ) -> bool {
        self.survivors(current, statuses)
            .into_iter()
            .any(|(node, status)| {
                let base = status.intent.base();
                status.replay.is_some()
                    && self
                        .nodes
                        .iter()
                        .any(|to| base.to_node(to) != self.baseline[node].to_node(to))
            })
    }
}
