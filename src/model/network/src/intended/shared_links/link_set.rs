//! [`LinkSet`]: the links that a failure takes down, by their names or by one of their ends.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{LinkState, SharedLinkError};
use longhaul_core::sanitize::excerpt;
use longhaul_core::topology::{NodeName, lookup};
use longhaul_shaping::{Hop, Topology};

/// Prefix that marks a name as a node, region or router where a link is also allowed.
pub(super) const END: &str = "node:";

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct LinkSet {
    links: BTreeSet<String>,
    /// The nodes, regions and routers all of whose links are included.
    pub(crate) ends: BTreeSet<String>,
}

impl LinkSet {
    /// Resolves a comma-separated list of links and their ends.
    pub(crate) fn find(topology: &Topology, names: &str) -> Result<Self, SharedLinkError> {
        let links = topology.link_names();
        let names = if links.contains(&names) {
            vec![names]
        } else {
            names.split(',').map(str::trim).collect()
        };
        let mut set = Self::default();
        for name in names {
            if links.contains(&name) {
                set.links.insert(name.to_owned());
            } else {
                set.ends.insert(find_end(topology, name)?);
            }
        }
        Ok(set)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.links.is_empty() && self.ends.is_empty()
    }

    pub(crate) fn contains(&self, hop: &Hop) -> bool {
        self.links.contains(&hop.link)
            || self.ends.contains(&hop.from)
            || self.ends.contains(&hop.to)
    }

    /// Records a failure or repair in this set of failures. A link is down as long as it or one of
    /// its ends is.
    pub(in crate::intended) fn record(&mut self, named: &Self, state: LinkState) {
        for (failed, names) in [
            (&mut self.links, &named.links),
            (&mut self.ends, &named.ends),
        ] {
            match state {
                LinkState::Failed => failed.extend(names.iter().cloned()),
                LinkState::Up => failed.retain(|name| !names.contains(name)),
            }
        }
    }
}

fn find_end(topology: &Topology, text: &str) -> Result<String, SharedLinkError> {
    let name = text.strip_prefix(END).unwrap_or(text);
    let ends: BTreeSet<&str> = (topology.hops.iter())
        .flat_map(|hop| [hop.from.as_str(), hop.to.as_str()])
        .collect();
    let known: Vec<NodeName> = ends.iter().filter_map(|end| end.parse().ok()).collect();
    // Ends have no numbers.
    let found = lookup::find_node(&known, name)
        .filter(|_| ends.contains(name) || !lookup::is_numbered(name));
    if let Some(index) = found {
        return Ok(known[index].to_string());
    }
    let mut attachments = topology.nodes.iter();
    let attachment = attachments.find(|attachment| attachment.node.as_str() == name);
    Err(
        match attachment.and_then(|attachment| attachment.end.clone()) {
            Some(region) => SharedLinkError::InRegion {
                node: excerpt(name),
                region,
            },
            None if text.starts_with(END) => SharedLinkError::NoLinkAt {
                name: excerpt(name),
                hint: lookup::suggest_or_list(name, &Vec::from_iter(ends)),
            },
            None => SharedLinkError::unknown_link(topology, name),
        },
    )
}
