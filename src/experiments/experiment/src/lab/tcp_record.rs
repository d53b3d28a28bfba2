//! [`TcpRecord`]: the TCP settings that were in force on the nodes of a trial.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use longhaul_testbed::effective_tcp::EffectiveTcpSettings;

/// The TCP settings of a trial's nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum TcpRecord {
    /// All nodes have the same settings.
    Uniform(EffectiveTcpSettings),
    /// The settings by node name; `None` for a node that did not report them.
    ByNode {
        nodes: BTreeMap<String, Option<EffectiveTcpSettings>>,
    },
}

impl TcpRecord {
    pub(crate) fn from_nodes(nodes: BTreeMap<String, Option<EffectiveTcpSettings>>) -> Self {
        match nodes.values().next() {
            Some(first @ Some(state)) if nodes.values().all(|other| other == first) => {
                Self::Uniform(state.clone())
            }
            _ => Self::ByNode { nodes },
        }
    }

    /// Returns the settings regardless of how they were selected, or `None` if some are unknown.
    pub(crate) fn effective(&self) -> Option<Self> {
        match self.clone() {
            Self::Uniform(mut state) => {
                state.by_route = false;
                Some(Self::Uniform(state))
            }
            Self::ByNode { mut nodes } => {
                for state in nodes.values_mut() {
                    state.as_mut()?.by_route = false;
                }
                Some(Self::from_nodes(nodes))
            }
        }
    }
}

impl fmt::Display for TcpRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes = match self {
            Self::Uniform(state) => return state.fmt(f),
            Self::ByNode { nodes } => nodes,
        };
        let mut groups: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for (name, state) in nodes {
            let text = state
                .as_ref()
                .map_or_else(|| "unknown".to_owned(), EffectiveTcpSettings::to_string);
            groups.entry(text).or_default().push(name);
        }
        let parts: Vec<String> = groups
            .iter()
            .map(|(text, names)| format!("{text} on {}", names.join(", ")))
            .collect();
        f.write_str(&parts.join("; "))
    }
}
