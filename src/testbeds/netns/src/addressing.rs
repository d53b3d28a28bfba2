//! Addressing of a lab: the addresses, hardware addresses and host names of its nodes.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use longhaul_agent::lab_link;
use longhaul_core::topology::{Node, NodeIndex, NodeName, lookup};

/// Maximum number of nodes in a lab. A Linux bridge has 1,023 usable ports (`BR_MAX_PORTS`).
pub const MAX_LAB_NODES: usize = 1_000;

/// The first two octets of all IPv4 addresses in a lab.
pub const LAB_NETWORK: [u8; 2] = {
    let [first, second, ..] = lab_link::IPV4_NETWORK.addr().octets();
    [first, second]
};

/// The prefix length of the lab's IPv4 network, 10.77.0.0/16.
pub const IPV4_PREFIX: u8 = lab_link::IPV4_NETWORK.prefix_len();

/// The prefix length of the lab's IPv6 network, `fd4c:48::/64` (unique local).
pub const IPV6_PREFIX: u8 = lab_link::IPV6_PREFIX;

/// Returns the lab nodes with these names, in order.
pub fn nodes(names: &[NodeName]) -> Vec<Node> {
    names
        .iter()
        .enumerate()
        .map(|(index, name)| node(index, name.clone()))
        .collect()
}

fn node(index: NodeIndex, name: NodeName) -> Node {
    let addresses = lab_link::addresses(index);
    Node {
        name,
        ipv4: Some(addresses.ipv4),
        ipv6: Some(addresses.ipv6),
        networks: Vec::new(),
    }
}

/// Returns the MAC address of a node. It is locally administered and fixed, so that neighbour
/// entries can be installed in advance.
pub fn hardware_address(index: NodeIndex) -> [u8; 6] {
    lab_link::addresses(index).hardware
}

/// Returns the host names of each node inside the lab; see [`lookup::host_names`].
pub fn host_names(nodes: &[Node]) -> Vec<Vec<String>> {
    lookup::host_names(&names_of(nodes))
}

fn names_of(nodes: &[Node]) -> Vec<NodeName> {
    nodes.iter().map(|node| node.name.clone()).collect()
}

/// Returns the primary host name of each node, which also names its directory. A node without any
/// host name gets a unique one.
pub fn known_names(nodes: &[Node]) -> Vec<String> {
    let all = host_names(nodes);
    all.iter()
        .enumerate()
        .map(|(node, names)| {
            names.first().cloned().unwrap_or_else(|| {
                let mut name = format!("node-{}", node + 1);
                while all.iter().flatten().any(|taken| *taken == name) {
                    name.push('x');
                }
                name
            })
        })
        .collect()
}

pub fn hosts_file(nodes: &[Node]) -> String {
    let mut text = String::from("127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n");
    for (node, names) in nodes.iter().zip(host_names(nodes)) {
        for address in node.addresses() {
            if !names.is_empty() {
                let _ = writeln!(text, "{address} {}", names.join(" "));
            }
        }
    }
    text
}

/// A node whose name resolves to another node, or to the loopback address.
#[derive(Debug, thiserror::Error)]
#[error(
    "programs could not reach node `{0}` by that name, which resolves to another address; rename \
     the node"
)]
pub struct TakenHostName(NodeName);

/// Fails unless the programs of a lab can reach each node by its name.
pub fn check_host_names(nodes: &[NodeName]) -> Result<(), TakenHostName> {
    let all = lookup::host_names(nodes);
    let names = all.iter().flatten();
    let taken: BTreeSet<String> = names.map(|name| name.to_lowercase()).collect();

    for (node, own) in nodes.iter().zip(&all) {
        let name = node.as_str().to_lowercase();
        let is_own = own.iter().any(|own| own.eq_ignore_ascii_case(&name));
        if !is_own && (name == "localhost" || taken.contains(&name)) {
            return Err(TakenHostName(node.clone()));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::net::Ipv4Addr;

    use super::*;
    use longhaul_testbed::port::node_matching::find;

    fn named(names: &[&str]) -> Vec<Node> {
        let names: Vec<NodeName> = names.iter().map(|name| name.parse().unwrap()).collect();
        nodes(&names)
    }

    #[test]
    fn addresses_are_unique_at_maximum_size() {
        let names: Vec<NodeName> = (1..=MAX_LAB_NODES).map(NodeName::numbered).collect();
        let nodes = nodes(&names);
        let unique: std::collections::BTreeSet<_> =
            nodes.iter().map(|node| (node.ipv4, node.ipv6)).collect();
        assert_eq!(unique.len(), MAX_LAB_NODES);
        assert_eq!(nodes[0].ipv4, Some(Ipv4Addr::new(10, 77, 0, 1)));
        assert_eq!(nodes[999].ipv4, Some(Ipv4Addr::new(10, 77, 3, 232)));
        assert_eq!(hardware_address(999), [0x02, 0x6c, 0x68, 0, 3, 232]);
    }

    #[test]
    fn hosts_file_lists_node_names_and_numbered_aliases() {
        let text = hosts_file(&named(&["us-east4", "São Paulo", "n1"]));
        insta::assert_snapshot!(text, @r"
        127.0.0.1 localhost
        ::1 localhost ip6-localhost ip6-loopback
        10.77.0.1 us-east4
        fd4c:48::1 us-east4
        10.77.0.2 s-o-paulo n2
        fd4c:48::2 s-o-paulo n2
        10.77.0.3 n1 n3
        fd4c:48::3 n1 n3
        ");
    }

    #[test]
    fn finds_node_by_any_name() {
        let nodes = named(&["us-east4", "São Paulo", "n1"]);
        for (wanted, found) in [
            ("us-east4", Some(0)),
            ("s-o-paulo", Some(1)),
            ("n1", Some(2)),
            ("n2", Some(1)),
            ("N1", Some(2)),
            ("n4", None),
            ("n0", None),
        ] {
            assert_eq!(find(&nodes, wanted), found, "{wanted}");
        }
    }

    #[test]
    fn host_names_are_unambiguous() {
        let names = [
            "A B",
            "a-b",
            "A_B",
            "東京",
            "大阪",
            "localhost",
            "10.77.0.2",
            "n1",
        ];
        let nodes = named(&names);
        // The first node's sanitised name is taken by `a-b`, and its number by `n1`.
        let expected = ["", "a-b n2", "A_B n3", "n4", "n5", "n6", "n7", "n1 n8"];
        let names = host_names(&nodes);
        assert_eq!(
            names
                .iter()
                .map(|names| names.join(" "))
                .collect::<Vec<_>>(),
            expected
        );
        assert_eq!(
            known_names(&nodes),
            ["node-1", "a-b", "A_B", "n4", "n5", "n6", "n7", "n1"]
        );
        assert_eq!(find(&nodes, "A B"), Some(0));
        assert_eq!(find(&nodes, "a-b"), Some(1));
    }
}
