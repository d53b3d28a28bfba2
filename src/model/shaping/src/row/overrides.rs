//! Finds the paths of a row that were changed manually.

use longhaul_core::topology::{Node, NodeIndex};

use crate::{Impairment, PathImpairments, Row};

/// A manually changed path, with its old and new impairments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PathOverride {
    pub from: NodeIndex,
    pub to: NodeIndex,
    pub before: PathImpairments,
    pub now: PathImpairments,
}

impl Row {
    /// Returns the current impairments towards `node`, listing every service that has its own rule
    /// in `applied`, even if it is now unimpaired.
    pub fn current_intent(&self, node: &Node, applied: Option<&Self>) -> PathImpairments {
        let mut now = self.to_node(node);
        let services = applied.map(|applied| applied.to_node(node).ports);
        for (service, _) in services.unwrap_or_default() {
            if now.ports.iter().all(|(known, _)| *known != service) {
                now.ports.push((service, Impairment::default()));
            }
        }
        now.ports.sort_unstable_by_key(|(service, _)| *service);
        now
    }

    /// Returns the paths that were changed manually since the row was applied. `from` is the index
    /// of the row's node.
    pub fn set_paths(&self, nodes: &[Node], from: NodeIndex) -> Vec<PathOverride> {
        let Some(applied) = &self.applied else {
            return Vec::new();
        };
        nodes
            .iter()
            .enumerate()
            .map(|(to, node)| PathOverride {
                from,
                to,
                before: applied.to_node(node),
                now: self.current_intent(node, Some(applied)),
            })
            .filter(|path| path.before != path.now)
            .collect()
    }
}
