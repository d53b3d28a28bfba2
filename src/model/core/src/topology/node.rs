//! A node of a testbed: a name, the addresses that reach it, and the networks behind it.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use super::NodeName;

/// The 0-based index of a node in a matrix or node list.
pub type NodeIndex = usize;

/// A named host in a testbed, with at least one IP address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    pub name: NodeName,
    /// The IPv4 address that probes are sent to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ipv4: Option<Ipv4Addr>,
    /// The IPv6 address that probes are sent to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ipv6: Option<Ipv6Addr>,
    /// Further addresses and networks behind the node, such as those of its pods.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub networks: Vec<IpNet>,
}

impl Node {
    /// Returns the node's probe addresses, IPv4 first.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> + use<> {
        self.ipv4
            .map(IpAddr::V4)
            .into_iter()
            .chain(self.ipv6.map(IpAddr::V6))
    }

    /// Returns the node's IPv6 address if `ipv6` is set, otherwise its IPv4 address.
    pub fn address(&self, ipv6: bool) -> Option<IpAddr> {
        if ipv6 {
            self.ipv6.map(IpAddr::V6)
        } else {
            self.ipv4.map(IpAddr::V4)
        }
    }

    /// Returns the prefixes that match packets to this node: its addresses and networks.
    pub fn prefixes(&self) -> Vec<IpNet> {
        self.addresses()
            .map(IpNet::from)
            .chain(self.networks.iter().copied())
            .collect()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn missing_addresses_are_omitted() {
        let node = Node {
            name: "a".parse().unwrap(),
            ipv4: None,
            ipv6: Some("fd00::1".parse().unwrap()),
            networks: vec!["10.42.1.0/24".parse().unwrap()],
        };
        let prefixes: Vec<String> = node.prefixes().iter().map(ToString::to_string).collect();
        assert_eq!(prefixes, ["fd00::1/128", "10.42.1.0/24"]);
        assert_eq!(
            (node.address(false), node.address(true)),
            (None, Some("fd00::1".parse().unwrap()))
        );
        let text = serde_json::to_string(&node).unwrap();
        assert_eq!(
            text,
            r#"{"name":"a","ipv6":"fd00::1","networks":["10.42.1.0/24"]}"#
        );
        assert_eq!(crate::json::from_str::<Node>(&text).unwrap(), node);
    }
}
