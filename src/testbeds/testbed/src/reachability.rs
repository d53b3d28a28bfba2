//! The addresses by which nodes reach each other.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

use super::Testbed;
use super::node_operations::OperationError;
use longhaul_core::topology::{Node, NodeIndex};

/// How one node reaches another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Reachability {
    /// Through the destination's default address, which all nodes use.
    Usual,
    /// Through the destination's address in a shared network.
    By(IpAddr),
    /// Unreachable, because the nodes are containers without a common network.
    None,
}

/// A set of (sender, receiver) pairs.
pub type NodePairs = BTreeSet<(NodeIndex, NodeIndex)>;

/// Returns the address at which each node is probed. All are of one family: IPv6 if requested or if
/// no node has an IPv4 address.
pub fn addresses(nodes: &[Node], ipv6: bool) -> Result<Vec<IpAddr>, OperationError> {
    let ipv6 = ipv6 || nodes.iter().all(|node| node.ipv4.is_none());
    let family = if ipv6 { "IPv6" } else { "IPv4" };
    nodes
        .iter()
        .map(|node| {
            node.address(ipv6).ok_or_else(|| OperationError::NoAddress {
                node: node.name.clone(),
                family,
            })
        })
        .collect()
}

/// Returns `true` if this process runs on `node`. Sends no packet.
pub fn is_this_machine(node: &Node) -> bool {
    node.addresses().any(|address| {
        // Only the route to an own address has that address as its source.
        let source = UdpSocket::bind((unspecified(address), 0)).and_then(|socket| {
            socket.connect((address, 9))?;
            socket.local_addr()
        });
        source.is_ok_and(|source| source.ip() == address)
    })
}

/// Returns the unspecified address of the same family.
pub fn unspecified(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    }
}

impl dyn Testbed + '_ {
    /// Returns the address at which `from` reaches `to`, given its `usual` one. The result is the
    /// unspecified address if there is no route.
    pub fn address_toward(&self, from: NodeIndex, to: NodeIndex, usual: IpAddr) -> IpAddr {
        match self.way(from, to, usual.is_ipv6()) {
            Reachability::Usual => usual,
            Reachability::By(address) => address,
            Reachability::None => unspecified(usual),
        }
    }

    /// Returns the paths between nodes that share no network.
    pub fn paths_apart(&self) -> NodePairs {
        let nodes = self.nodes().len();
        let paths = (0..nodes).flat_map(|from| (0..nodes).map(move |to| (from, to)));
        paths
            .filter(|(from, to)| self.way(*from, *to, false) == Reachability::None)
            .collect()
    }
}
