//! [`NodeHosts`]: the host on which each node of a plan has run.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use longhaul_core::topology::NodeName;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeHosts {
    pub(crate) nodes: BTreeMap<NodeName, NodeName>,
}

impl fmt::Display for NodeHosts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.nodes.iter().all(|(node, host)| node == host) {
            return f.write_str("each node on the host of its name");
        }
        let pairs: Vec<String> = self
            .nodes
            .iter()
            .map(|(node, host)| format!("{node} on {host}"))
            .collect();
        f.write_str(&pairs.join(", "))
    }
}
