//! Builds the testbed's nodes from the inventory and the addresses that hosts report. Performs no
//! I/O.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::inventory::{Host, Inventory};
use longhaul_agent::protocol::InterfaceInfo;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_testbed::TestbedError;

/// Returns the nodes in inventory order. `interfaces` holds what each responding host reported.
pub(super) fn build(
    inventory: &Inventory,
    interfaces: &[Option<InterfaceInfo>],
) -> Result<Vec<Node>, TestbedError> {
    let (nodes, problems) = build_all(inventory, interfaces);
    match problems.into_iter().next() {
        Some((_, problem)) => Err(problem.to_string().into()),
        None => Ok(nodes),
    }
}

/// The reason why the paths of a host cannot be delayed.
#[derive(Debug, thiserror::Error)]
pub(super) enum HostProblem {
    #[error("{0}")]
    NoAddress(String),
    /// The host is described wrongly, so that delays would miss its packets or hit others.
    #[error("{0}")]
    WrongDescription(String),
}

impl HostProblem {
    pub(super) fn foreign_address(address: IpAddr, host: &str, owner: &str) -> Self {
        Self::WrongDescription(format!(
            "the inventory assigns `{address}` to host `{host}`, but it belongs to host `{owner}`; \
             correct the inventory"
        ))
    }
}

/// Like [`build`], but returns the problems of all hosts beside the nodes.
pub(super) fn build_all(
    inventory: &Inventory,
    interfaces: &[Option<InterfaceInfo>],
) -> (Vec<Node>, Vec<(NodeIndex, HostProblem)>) {
    let mut nodes = Vec::new();
    let mut problems = Vec::new();
    for (index, (host, place)) in inventory.hosts.iter().zip(interfaces).enumerate() {
        let reported = place.as_ref().filter(|_| host.addresses.is_empty());
        if let Some(interface) = reported.filter(|interface| interface.addresses.is_empty()) {
            let message = format!(
                "interface {} of host `{}` has no address that other hosts can reach; list the \
                 host's addresses in the inventory",
                interface.interface, host.name
            );
            problems.push((index, HostProblem::NoAddress(message)));
        }
        let addresses = reported.map_or(&host.addresses, |interface| &interface.addresses);
        nodes.push(node(host, addresses));
    }

    let misassigned = (0..nodes.len())
        .filter_map(|owner| Some((owner, foreign_address(&nodes, owner, interfaces)?)));
    problems.extend(misassigned);
    (nodes, problems)
}

/// Builds a node. The first address of each family is probed; packets to the others are only
/// delayed.
pub(super) fn node(host: &Host, addresses: &[IpAddr]) -> Node {
    let mut node = Node {
        name: host.name.clone(),
        ipv4: None,
        ipv6: None,
        networks: Vec::new(),
    };
    for address in addresses {
        match address {
            IpAddr::V4(v4) if node.ipv4.is_none() => node.ipv4 = Some(*v4),
            IpAddr::V6(v6) if node.ipv6.is_none() => node.ipv6 = Some(*v6),
            // An interface may have the same address twice, with different prefix lengths.
            again if node.addresses().any(|probed| probed == *again) => {}
            further => node.networks.push(IpNet::from(*further)),
        }
    }
    node.networks.extend(&host.networks);
    node
}

/// Returns the address of `to` that shares the longest prefix with an address of `from`. A machine
/// has one address in each of its container networks, and a container may be unable to reach those
/// in other networks.
pub(super) fn nearest(from: &Node, to: &Node, ipv6: bool) -> Option<IpAddr> {
    let own = host_addresses(from, ipv6);
    host_addresses(to, ipv6)
        .into_iter()
        .min_by_key(|address| own.iter().map(|own| bits(*own) ^ bits(*address)).min())
}

pub(super) fn host_addresses(node: &Node, ipv6: bool) -> Vec<IpAddr> {
    node.prefixes()
        .into_iter()
        .filter(|net| net.prefix_len() == net.max_prefix_len() && net.addr().is_ipv6() == ipv6)
        .map(|net| net.addr())
        .collect()
}

fn bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits(),
    }
}

/// Describes an address of the node `owner` that another host has, as the delays would then apply
/// to the wrong paths.
fn foreign_address(
    nodes: &[Node],
    owner: NodeIndex,
    interfaces: &[Option<InterfaceInfo>],
) -> Option<HostProblem> {
    nodes[owner].addresses().find_map(|address| {
        let has_it = |host: &NodeIndex| {
            let reported = interfaces[*host].as_ref();
            reported.is_some_and(|interface| interface.addresses.contains(&address))
        };
        let other = (0..interfaces.len())
            .filter(|host| *host != owner)
            .find(has_it)?;
        let [host, other] = [owner, other].map(|node| nodes[node].name.as_str());
        Some(HostProblem::foreign_address(address, host, other))
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::inventory::parse;

    fn inventory() -> Inventory {
        let text = "\
apiVersion: longhaul/v1
testbed: t
defaults: {interface: eth0}
hosts:
  - {name: a, networks: [10.42.0.0/24]}
  - {name: b, addresses: [10.0.0.2, 10.0.0.3, \"fd00::2\"]}
  - {name: c, addresses: [10.0.0.4]}
";
        parse("x", text).unwrap()
    }

    /// Builds the nodes of three hosts, of which the first two report these addresses and the third
    /// is down.
    fn nodes(reported: [&[&str]; 2]) -> Result<Vec<Node>, String> {
        let [a, b] = reported.map(|addresses| InterfaceInfo {
            interface: "eth0".to_owned(),
            addresses: addresses.iter().map(|text| text.parse().unwrap()).collect(),
        });
        build(&inventory(), &[Some(a), Some(b), None]).map_err(|error| error.to_string())
    }

    #[test]
    fn inventory_addresses_override_reported_ones() {
        let nodes = nodes([&["10.0.0.1", "fd00::1", "10.0.0.1"], &["192.168.0.2"]]).unwrap();
        let prefixes = nodes.iter().map(|node| {
            node.prefixes()
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>()
                .join(" ")
        });
        let expected = [
            "10.0.0.1/32 fd00::1/128 10.42.0.0/24",
            "10.0.0.2/32 fd00::2/128 10.0.0.3/32",
            "10.0.0.4/32",
        ];
        assert_eq!(prefixes.collect::<Vec<_>>(), expected);
        // A host that is down and has no addresses is still a node.
        let down = build(&inventory(), &[None, None, None]).unwrap();
        assert!(down[0].addresses().next().is_none());
    }

    #[test]
    fn rejects_address_of_another_host() {
        let error = nodes([&["10.0.0.2"], &[]]).unwrap_err();
        let expected = "the inventory assigns `10.0.0.2` to host `b`, but it belongs to host `a`";
        assert!(error.contains(expected), "{error}");
        let error = nodes([&[], &[]]).unwrap_err();
        assert!(
            error.contains("interface eth0 of host `a` has no address"),
            "{error}"
        );
    }
}
