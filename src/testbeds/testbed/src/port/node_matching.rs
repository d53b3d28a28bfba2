//! Matches the names in a delay table to the nodes of a testbed. Performs no I/O.

use std::fmt::Display;

use crate::{ErrorKind, TestbedError};
use longhaul_core::topology::Node;
use longhaul_core::topology::lookup;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_network::intended::{IntendedNetwork, LookupNode, Regions, find_region};

/// Label that assigns a service to a region.
pub const REGION: &str = "longhaul.region";

/// Value of the region label that excludes a service from the testbed.
pub const NO_REGION: &str = "none";

/// Maximum number of entries listed in an error message.
const SHOWN_ENTRIES: usize = 20;

/// Returns the error for delays that do not match a testbed.
pub fn mismatch(error: impl Display) -> TestbedError {
    TestbedError::new(ErrorKind::Mismatch, error.to_string())
}

/// Returns `true` if the names are the defaults `n1` to `nN` of a matrix without node names.
pub fn is_positional(names: &[NodeName]) -> bool {
    (1..)
        .zip(names)
        .all(|(number, name)| *name == NodeName::numbered(number))
}

/// Reorders a matrix to match the node `names` of the testbed `owner`. A matrix with names must
/// have exactly these names. One without names keeps its order, unless the nodes have its numbers.
pub fn in_order(
    names: &[NodeName],
    owner: &str,
    intended: IntendedNetwork,
    source: &str,
) -> Result<IntendedNetwork, TestbedError> {
    let entries = intended.matrix().names();
    if entries.len() != names.len() {
        return Err(mismatch(format!(
            "{source} has {} nodes, but {owner} has {}; use a file with the nodes that \
             `longhaul status` lists",
            entries.len(),
            names.len()
        )));
    }
    if is_positional(entries) && !names.iter().all(|name| entries.contains(name)) {
        return Ok(intended);
    }
    let order = names
        .iter()
        .map(|name| {
            entries
                .iter()
                .position(|entry| entry == name)
                .ok_or_else(|| {
                    mismatch(format!(
                        "{source} does not list the node `{name}` of {owner}; use the same node \
                         names in both"
                    ))
                })
        })
        .collect::<Result<Vec<_>, _>>()?;
    intended.in_order(&order).map_err(mismatch)
}

/// Removes the entries of a matrix that are not among `names`, provided that it has all of those.
pub fn without_spare_nodes(
    names: &[NodeName],
    intended: IntendedNetwork,
    source: &str,
) -> Result<IntendedNetwork, TestbedError> {
    let entries = intended.matrix().names();
    let find = |name| entries.iter().position(|entry| entry == name);
    let found = names.iter().filter_map(find).count();
    let is_by_name = found == names.len() || found > 0 && !is_positional(entries);
    if entries.len() == names.len() || !is_by_name {
        return Ok(intended);
    }

    let order = names.iter().map(|name| {
        find(name).ok_or_else(|| {
            mismatch(format!(
                "{source} does not list the node `{name}`; use the same node names in both"
            ))
        })
    });
    let order = order.collect::<Result<Vec<_>, _>>()?;
    for spare in entries.iter().filter(|entry| !names.contains(entry)) {
        tracing::debug!("leaving out `{spare}` of {source}, as the testbed has no such node");
    }
    intended.in_order(&order).map_err(mismatch)
}

/// Expands a delay table between regions or services into one between the testbed's nodes
/// (`lookup_nodes`). A table that already covers exactly these nodes, by name or position, is
/// returned unchanged.
pub fn fit_members(
    lookup_nodes: &[LookupNode],
    table: IntendedNetwork,
    source: &str,
) -> Result<IntendedNetwork, TestbedError> {
    let names = table.matrix().names();
    let names_a_region = lookup_nodes
        .iter()
        .filter_map(|node| node.region.as_ref())
        .any(|region| find_region(names, region).is_some());
    let is_by_name = names.len() == lookup_nodes.len()
        && lookup_nodes.iter().all(|node| names.contains(&node.name));
    if is_by_name || (is_positional(names) && !names_a_region) {
        return Ok(table);
    }
    if names_a_region {
        refuse_node_settings(&table, source)?;
    }
    let nodes = lookup_nodes
        .iter()
        .zip(table.entries(lookup_nodes))
        .map(|(node, entry)| {
            let entry = entry.ok_or_else(|| mismatch(missing_entry(node, &table, source)))?;
            Ok((node.name.clone(), entry))
        })
        .collect::<Result<Vec<_>, TestbedError>>()?;
    table.for_nodes(&nodes).map_err(mismatch)
}

/// Rejects networks and access links in a table of regions, as they can be set only for individual
/// nodes.
pub fn refuse_node_settings(table: &IntendedNetwork, source: &str) -> Result<(), TestbedError> {
    let network = table.to_network();
    if !network.networks.is_empty() {
        return Err(mismatch(format!(
            "{source}: `nodes:` assigns networks to individual nodes, but this file describes \
             regions; remove it"
        )));
    }
    if !network.downlinks.is_empty() || network.paths.iter().any(|path| path.all.uplink.is_some()) {
        return Err(mismatch(format!(
            "{source}: `up` and `down` set the rates of individual nodes, but this file describes \
             regions; remove them"
        )));
    }
    Ok(())
}

/// Returns an error message that explains why `table` has no entry for the node `node`.
pub fn missing_entry(node: &LookupNode, table: &IntendedNetwork, source: &str) -> String {
    let name = &node.name;
    let known: Vec<&str> = table
        .matrix()
        .names()
        .iter()
        .take(SHOWN_ENTRIES)
        .map(NodeName::as_str)
        .collect();
    let known = known.join(", ");
    match &node.region {
        Some(region) => {
            format!("`{name}` is in region `{region}`, but {source} has only the regions {known}")
        }
        None => format!(
            "`{name}` has no region, and {source} has only the regions {known}; set `region` in \
             the inventory, or the label `{REGION}` in the compose file (`{REGION}: {NO_REGION}` \
             excludes a service)"
        ),
    }
}

/// Groups the nodes by region, so that commands can accept region names. A region with the same
/// name as a node is omitted, so that the name refers to the node.
pub fn regions_of(nodes: &[LookupNode]) -> Regions {
    let mut names: Vec<&str> = nodes
        .iter()
        .filter_map(|node| node.region.as_deref())
        .filter(|name| nodes.iter().all(|node| node.name.as_str() != *name))
        .collect();
    names.sort_unstable();
    names.dedup();
    let homes: Vec<NodeIndex> = nodes
        .iter()
        .map(|node| {
            names
                .iter()
                .position(|name| Some(*name) == node.region.as_deref())
                .unwrap_or(names.len())
        })
        .collect();
    Regions::new(&names, &homes)
}

/// Finds a node by its name, one of its host names, or its number (`n3`).
pub fn find(nodes: &[Node], wanted: &str) -> Option<NodeIndex> {
    let names: Vec<NodeName> = nodes.iter().map(|node| node.name.clone()).collect();
    if let Some(node) = lookup::find_node(&names, wanted) {
        return Some(node);
    }
    let number: usize = wanted.strip_prefix('n')?.parse().ok()?;
    number.checked_sub(1).filter(|index| *index < nodes.len())
}
