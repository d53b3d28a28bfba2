//! [`ImpairedTraffic`]: the packets that count as a use of the delays. Performs no I/O.

use std::collections::BTreeMap;
use std::net::IpAddr;

use longhaul_core::topology::{Node, NodeIndex};
use longhaul_network::intended::{AffectedServices, PacketClass};
use longhaul_shaping::{PortRange, ProtocolPorts, Row, TransportProtocol};

#[derive(Default)]
pub(super) struct ImpairedTraffic {
    /// For each sender, whether it impairs any packets to each receiver.
    paths: Vec<Vec<bool>>,
    /// The impaired services of the paths whose senders tell services apart.
    services: BTreeMap<(NodeIndex, NodeIndex), AffectedServices>,
    /// The nodes that impair all that they receive.
    has_downlink: Vec<bool>,
}

impl ImpairedTraffic {
    /// `owners` has the node of each address.
    pub(super) fn new(nodes: &[&Node], rows: &[Row], owners: &BTreeMap<IpAddr, NodeIndex>) -> Self {
        let mut traffic = Self::default();
        for (from, row) in rows.iter().enumerate().take(nodes.len()) {
            let paths = row.paths.iter();
            let impaired = paths.filter(|path| !path.impairment.is_nothing());
            let selectors = impaired.flat_map(|path| &path.selectors);
            let mut receivers = vec![false; nodes.len()];
            let mut has_others = false;
            for selector in selectors.clone() {
                match owners.get(&selector.prefix.addr()) {
                    Some(to) => receivers[*to] = true,
                    None => has_others = true,
                }
            }

            let mut all = selectors.chain(&row.exclusions);
            if all.any(|selector| selector.service != ProtocolPorts::All) {
                for to in (0..nodes.len()).filter(|to| receivers[*to]) {
                    let services = AffectedServices::impaired(row, nodes[to]);
                    traffic.services.insert((from, to), services);
                }
            }
            // Another address can lead to any node.
            if has_others {
                receivers.fill(true);
            }
            traffic.paths.push(receivers);
            traffic.has_downlink.push(row.downlink.is_some());
        }
        traffic
    }

    /// Returns `true` if these packets or their replies are impaired.
    pub(super) fn includes(&self, (from, to): (NodeIndex, NodeIndex), class: PacketClass) -> bool {
        self.impairs((from, to), class) || self.impairs((to, from), class.reversed())
    }

    fn impairs(&self, (from, to): (NodeIndex, NodeIndex), class: PacketClass) -> bool {
        let is_on_path = match self.services.get(&(from, to)) {
            Some(services) => services.includes(class),
            None => self.paths.get(from).and_then(|row| row.get(to)) == Some(&true),
        };
        is_on_path || self.has_downlink.get(to) == Some(&true)
    }

    /// Returns the ports that `node` must count separately.
    pub(super) fn ports(
        &self,
        node: NodeIndex,
    ) -> impl Iterator<Item = (TransportProtocol, PortRange)> {
        let peers = 0..self.paths.len();
        peers
            .flat_map(move |peer| [(node, peer), (peer, node)])
            .filter_map(|path| self.services.get(&path))
            .flat_map(AffectedServices::ports)
    }
}
