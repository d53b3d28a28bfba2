//! [`NodeBackends`]: the backend that delays the packets of each node.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use longhaul_shaping::Backend;

/// The backend of each node at the start of a trial.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeBackends {
    pub(crate) nodes: BTreeMap<String, Backend>,
}

impl fmt::Display for NodeBackends {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut names: BTreeSet<String> = self.nodes.values().map(Backend::to_string).collect();
        if names.len() > 1 {
            names = self
                .nodes
                .iter()
                .map(|(node, backend)| format!("{backend} on {node}"))
                .collect();
        }
        f.write_str(&Vec::from_iter(names).join(", "))
    }
}
