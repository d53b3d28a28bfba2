//! Carries a row's rules over to the new addresses of its destinations. Performs no I/O.

use std::collections::BTreeMap;

use ipnet::IpNet;
use longhaul_core::topology::Node;

use super::{Downlink, PacketSelector, Row, RowPath, selectors_for};

impl Row {
    /// Returns the row with each node's old addresses (`before`) replaced by its new ones (`now`).
    /// Both must list the same nodes. Addresses that a node no longer has are dropped.
    #[must_use]
    pub fn readdressed(&self, before: &[Node], now: &[Node]) -> Self {
        let mut moves: BTreeMap<IpNet, Vec<IpNet>> = BTreeMap::new();
        for (before, now) in before.iter().zip(now) {
            let mut gained = Vec::new();
            for ipv6 in [false, true] {
                let [old, new] = [before, now].map(|node| node.address(ipv6).map(IpNet::from));
                if let Some(old) = old {
                    moves.insert(old, Vec::from_iter(new));
                } else {
                    gained.extend(new);
                }
            }
            let mut new = now.networks.iter().copied();
            moves.extend(
                before
                    .networks
                    .iter()
                    .map(|old| (*old, Vec::from_iter(new.next()))),
            );
            gained.extend(new);
            // Addresses that a node has gained inherit the rules of its last previous address.
            if let Some(last) = before.prefixes().pop() {
                moves.entry(last).or_default().extend(gained);
            }
        }
        let paths = self.paths.iter().filter_map(|path| {
            let selectors = moved_selectors(&moves, &path.selectors);
            (!selectors.is_empty()).then_some(RowPath {
                selectors,
                impairment: path.impairment.clone(),
            })
        });
        let downlink = self.downlink.as_ref().map(|downlink| Downlink {
            senders: downlink
                .senders
                .iter()
                .flat_map(|net| moved(&moves, net))
                .collect(),
            ..*downlink
        });
        Self {
            seed: self.seed,
            topology: self.topology.clone(),
            local: self.local.clone(),
            downlink,
            incoming: self.incoming.clone(),
            paths: paths.collect(),
            exclusions: moved_selectors(&moves, &self.exclusions),
        }
    }
}

/// Returns the prefixes that replace `prefix`, which is kept if `moves` does not list it.
fn moved(moves: &BTreeMap<IpNet, Vec<IpNet>>, prefix: &IpNet) -> Vec<IpNet> {
    moves.get(prefix).cloned().unwrap_or_else(|| vec![*prefix])
}

fn moved_selectors(
    moves: &BTreeMap<IpNet, Vec<IpNet>>,
    selectors: &[PacketSelector],
) -> Vec<PacketSelector> {
    selectors
        .iter()
        .flat_map(|selector| selectors_for(&moved(moves, &selector.prefix), selector.service))
        .collect()
}
