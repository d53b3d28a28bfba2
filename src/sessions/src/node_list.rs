//! Builds the testbed's nodes from the inventory and the addresses that hosts report. Performs no
//! I/O.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::inventory::{Host, Inventory};
use longhaul_agent::protocol::InterfaceInfo;
use longhaul_core::topology::Node;
use longhaul_testbed::TestbedError;

/// Returns the nodes in inventory order. `interfaces` holds what each responding host reported.
pub(super) fn build(
    inventory: &Inventory,
    interfaces: &[Option<InterfaceInfo>],
) -> Result<Vec<Node>, TestbedError> {
    let mut nodes = Vec::new();
    for (host, place) in inventory.hosts.iter().zip(interfaces) {
        let addresses = match place {
            Some(interface) if host.addresses.is_empty() && interface.addresses.is_empty() => {
                return Err(format!(
                    "interface {} of host `{}` has no address that other hosts can reach; list \
                     the host's addresses in the inventory",
                    interface.interface, host.name
                )
                .into());
            }
            Some(interface) if host.addresses.is_empty() => &interface.addresses,
            _ => &host.addresses,
        };
        nodes.push(node(host, addresses));
    }
    check_owners(&nodes, interfaces)?;
    Ok(nodes)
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

/// Fails if a host has an address that belongs to another node, as the delays would then apply to
/// the wrong paths.
fn check_owners(nodes: &[Node], interfaces: &[Option<InterfaceInfo>]) -> Result<(), TestbedError> {
    for (owner, node) in nodes.iter().enumerate() {
        for address in node.addresses() {
            if let Some(on) = (0..interfaces.len()).find(|on| {
                *on != owner
                    && interfaces[*on]
                        .as_ref()
                        .is_some_and(|interface| interface.addresses.contains(&address))
            }) {
                return Err(format!(
                    "the inventory assigns `{address}` to host `{}`, but it belongs to host `{}`; \
                     correct the inventory",
                    node.name, nodes[on].name
                )
                .into());
            }
        }
    }
    Ok(())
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
