//! Assigns the nodes of a plan to the hosts of a testbed. Performs no I/O.

use super::mismatch;
use crate::TestbedError;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_network::intended::{LookupNode, Regions, find_region};

/// Returns the index of each node's host: the host of its name, or else a free one in its region.
/// Only if no node matches either way, the first hosts are taken in order.
pub fn assign_hosts(
    nodes: &[NodeName],
    regions: &Regions,
    hosts: &[LookupNode],
) -> Result<Vec<usize>, TestbedError> {
    if hosts.len() < nodes.len() {
        return Err(mismatch(format!(
            "the plan has {} nodes, but the testbed has only {}",
            nodes.len(),
            hosts.len()
        )));
    }

    let mut assigned: Vec<Option<usize>> = nodes
        .iter()
        .map(|node| hosts.iter().position(|host| host.name == *node))
        .collect();
    for (region, members) in narrowest_first(nodes, regions) {
        let mut free: Vec<usize> = (0..hosts.len())
            .rev()
            .filter(|host| is_in(&hosts[*host], &region) && !assigned.contains(&Some(*host)))
            .collect();
        for node in members {
            assigned[node] = assigned[node].or_else(|| free.pop());
        }
    }

    if assigned.iter().all(Option::is_none) {
        return Ok((0..nodes.len()).collect());
    }
    let pairs = nodes.iter().zip(&assigned);
    pairs
        .map(|(node, host)| host.ok_or_else(|| without_host(node, hosts, &assigned)))
        .collect()
}

/// Returns the regions with their nodes. Smaller ones come first, as a larger one may contain them.
/// Each node is also a region, because a table of regions has one node for each.
fn narrowest_first(nodes: &[NodeName], regions: &Regions) -> Vec<(String, Vec<NodeIndex>)> {
    let mut regions = regions.clone();
    regions.add_cloud_regions(nodes);
    let mut all: Vec<(String, Vec<NodeIndex>)> = (0..nodes.len())
        .map(|node| (nodes[node].to_string(), vec![node]))
        .collect();
    for (name, inside) in regions.iter() {
        let members = (0..inside.len()).filter(|node| inside[*node]);
        all.push((name.to_owned(), members.collect()));
    }
    all.sort_by_key(|(_, members)| members.len());
    all
}

fn is_in(host: &LookupNode, region: &str) -> bool {
    let label = host.region.as_deref();
    label.is_some_and(|label| find_region(&[region], label).is_some())
}

fn without_host(node: &NodeName, hosts: &[LookupNode], assigned: &[Option<usize>]) -> TestbedError {
    let free: Vec<&str> = (0..hosts.len())
        .filter(|host| !assigned.contains(&Some(*host)))
        .map(|host| hosts[host].name.as_str())
        .collect();
    mismatch(format!(
        "the plan's node `{node}` matches no free host by name or region, although other nodes do; \
         make it match one of {}",
        free.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Returns the names of the assigned hosts. A host is written as `name` or `name@region`.
    fn assign(nodes: &str, regions: &Regions, hosts: &str) -> Result<String, TestbedError> {
        let nodes: Vec<NodeName> = nodes.split(' ').map(|name| name.parse().unwrap()).collect();
        let hosts: Vec<LookupNode> = hosts
            .split(' ')
            .map(|text| {
                let mut parts = text.split('@');
                LookupNode {
                    name: parts.next().unwrap().parse().unwrap(),
                    service: None,
                    region: parts.next().map(str::to_owned),
                }
            })
            .collect();
        let assigned = assign_hosts(&nodes, regions, &hosts)?.into_iter();
        let names: Vec<&str> = assigned.map(|host| hosts[host].name.as_str()).collect();
        Ok(names.join(" "))
    }

    #[test]
    fn names_come_before_regions_and_regions_before_order() {
        for (nodes, hosts, expected) in [
            ("client db", "spare db client", "client db"),
            ("us eu", "h1@eu h2@us", "h2 h1"),
            ("us-n1 us-n2 eu", "h1@EU h2@us h3 h4@us", "h2 h4 h1"),
            ("us db", "db@us h2@us", "h2 db"),
            ("paris oslo", "h1 h2@us h3", "h1 h2"),
        ] {
            assert_eq!(assign(nodes, &Regions::default(), hosts).unwrap(), expected);
        }
    }

    #[test]
    fn narrower_region_chooses_first() {
        let mut regions = Regions::default();
        regions.add("eu", vec![true, true]);
        regions.add("north", vec![false, true]);
        assert_eq!(
            assign("rome oslo", &regions, "h1@north h2@eu").unwrap(),
            "h2 h1"
        );
    }

    #[test]
    fn partial_match_is_refused() {
        for (nodes, hosts, node, free) in [
            (
                "client db cache",
                "db client cahce",
                "`cache`",
                "one of cahce",
            ),
            ("us-n1 us-n2", "h1@us h2@eu", "`us-n2`", "one of h2"),
        ] {
            let error = assign(nodes, &Regions::default(), hosts)
                .unwrap_err()
                .to_string();
            assert!(error.contains(node) && error.ends_with(free), "{error}");
        }
    }
}
