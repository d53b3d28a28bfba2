//! Counts the packets on each path of a lab.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::os::fd::OwnedFd;

use super::{FaultMeter, PacketCounter};
use crate::network_namespace::run_in;
use crate::port::ProgramLauncher;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_tc::namespaces::own_addresses;
use longhaul_tc::nftables::TableLifetime;

/// The packet counters of a trial's nodes.
pub struct PathMeter {
    meter: FaultMeter,
    networks: Vec<OwnedFd>,
}

impl PathMeter {
    /// Returns `None` unless the nodes are on this machine.
    pub fn start(nodes: &[Node], launcher: &ProgramLauncher) -> std::io::Result<Option<Self>> {
        let ProgramLauncher::Local(namespaces) = launcher else {
            return Ok(None);
        };
        let networks = namespaces
            .iter()
            .map(|node| node.net.try_clone())
            .collect::<Result<Vec<_>, _>>()?;
        let mut meter = FaultMeter::default();
        meter.switch(nodes.iter().enumerate(), &[], &[], |node| {
            run_in(&networks[node], || {
                PacketCounter::on_node(TableLifetime::WithSocket)
            })
        });
        Ok(Some(Self { meter, networks }))
    }

    /// Returns the packets of each path since the last call, or `None` once counting has failed.
    pub fn take(&mut self) -> Option<BTreeMap<(NodeIndex, NodeIndex), u64>> {
        self.meter.collect_in_lab(&self.networks);
        let packets = std::mem::take(&mut self.meter.packets);
        (!self.meter.has_failed).then_some(packets)
    }
}

impl FaultMeter {
    /// Like [`Self::collect`], with broadcasts and the addresses that programs have added.
    pub fn collect_in_lab(&mut self, networks: &[OwnedFd]) {
        let mut owners = None;
        self.collect(|address| {
            if address.is_multicast()
                || matches!(address, IpAddr::V4(address) if address.octets().ends_with(&[255, 255]))
            {
                return (0..networks.len()).collect();
            }
            Vec::from_iter(
                owners
                    .get_or_insert_with(|| current_owners(networks))
                    .get(&address)
                    .copied(),
            )
        });
    }
}

/// Returns the node of every address, including those that programs have added.
fn current_owners(networks: &[OwnedFd]) -> BTreeMap<IpAddr, NodeIndex> {
    networks
        .iter()
        .enumerate()
        .flat_map(|(node, network)| {
            run_in(network, own_addresses)
                .unwrap_or_default()
                .into_iter()
                .map(move |address| (address, node))
        })
        .collect()
}
