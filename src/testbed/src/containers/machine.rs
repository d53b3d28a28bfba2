//! This machine as a node of a compose project, for tests that use published ports.
//!
//! The machine has no agent, so that its own network stays unchanged. Each container delays its
//! packets to the machine by the whole round-trip delay.

use std::net::IpAddr;

use nix::ifaddrs::getifaddrs;

use super::compose::Resident;
use crate::TestbedError;
use crate::inventory::{Host, Interface, Reach, SshTarget};
use crate::port::mismatch;
use ipnet::IpNet;
use longhaul_core::topology::{Node, NodeIndex, NodeName};
use longhaul_core::units::Delay;
use longhaul_network::intended::{FileProblem, Intended, Member, SetRows};
use longhaul_shaping::{Impairment, PathIntent, Row};

/// The local machine as a node of a Compose project, with its region and addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Machine {
    pub(super) member: Member,
    networks: Vec<IpNet>,
}

impl Machine {
    /// Looks up the addresses of this machine. It is named `host` unless a container has that name.
    pub(super) fn find(region: &str, residents: &[Resident]) -> Result<Self, TestbedError> {
        let is_taken = residents
            .iter()
            .any(|resident| resident.member.name.as_str() == "host");
        let name = if is_taken { "this machine" } else { "host" };
        let interfaces =
            getifaddrs().map_err(|error| format!("list the addresses of this machine: {error}"))?;
        let mut networks: Vec<IpNet> = interfaces
            .filter_map(|interface| {
                let [address, mask] = [interface.address?, interface.netmask?].map(|address| {
                    let ipv4 = address
                        .as_sockaddr_in()
                        .map(|address| IpAddr::V4(address.ip()));
                    ipv4.or_else(|| {
                        address
                            .as_sockaddr_in6()
                            .map(|address| IpAddr::V6(address.ip()))
                    })
                });
                IpNet::with_netmask(address?, mask?).ok()
            })
            .filter(|network| match network.addr() {
                IpAddr::V4(address) => !address.is_loopback(),
                IpAddr::V6(address) => !address.is_loopback() && !address.is_unicast_link_local(),
            })
            .collect();
        networks.sort();
        Ok(Self {
            member: Member {
                name: name.parse::<NodeName>().map_err(mismatch)?,
                service: None,
                region: Some(region.to_owned()),
            },
            networks,
        })
    }

    /// Returns `true` if the machine has an address in one of a container's networks. With rootless
    /// engines and Docker Desktop it has none, and published ports arrive from elsewhere.
    pub(super) fn shares_subnet_with(&self, resident: &Resident) -> bool {
        let mut addresses = resident.container.networks.values().flatten();
        addresses.any(|address| {
            self.networks
                .iter()
                .any(|network| network.contains(address))
        })
    }

    pub(super) fn host(&self) -> Host {
        Host {
            name: self.member.name.clone(),
            reach: Reach::Address,
            ssh: SshTarget::named(self.member.name.as_str()),
            ssh_options: Vec::new(),
            agent: None,
            sudo: false,
            interface: Interface::Auto,
            addresses: self.networks.iter().map(IpNet::addr).collect(),
            networks: Vec::new(),
            region: self.member.region.clone(),
            pod: None,
        }
    }
}

/// Moves the impairments of the paths from node `machine` onto the paths toward it.
pub(super) fn fold(intended: Intended, machine: NodeIndex) -> Result<Intended, TestbedError> {
    let count = intended.matrix().len();
    let mut network = intended.to_network();
    for node in (0..count).filter(|node| *node != machine) {
        let to_machine = node * count + machine;
        let from_machine = machine * count + node;
        let (both, rest) = round_trip(&network.paths[to_machine], &network.paths[from_machine]);
        network.paths[to_machine] = both;
        network.paths[from_machine] = rest;
    }
    intended.with_network(network).map_err(mismatch)
}

/// Merges the return path into the path toward the machine. Returns the merged path and the
/// remainder that cannot be merged.
fn round_trip(there: &PathIntent, back: &PathIntent) -> (PathIntent, PathIntent) {
    let (all, rest) = there.all.clone().absorb(back.all.clone());
    let mut both = PathIntent {
        all,
        ..there.clone()
    };
    let mut rest = PathIntent {
        all: rest,
        ..back.clone()
    };
    for (service, impairment) in &mut both.services {
        let own = rest.services.iter().position(|(other, _)| other == service);
        let opposite = own.map_or(back.all.clone(), |own| rest.services.remove(own).1);
        *impairment = impairment.clone().absorb(opposite).0;
    }
    rest.except.retain(|service| !both.except.contains(service));
    (both, rest)
}

/// Changes the nodes' impairments as if the local machine delayed its own packets, with half of
/// each round-trip delay in each direction.
pub(super) fn change_as_one_way(
    nodes: &[Node],
    rows: &[Row],
    machine: NodeIndex,
    change: impl FnOnce(&[Row]) -> Result<SetRows, FileProblem>,
) -> Result<SetRows, FileProblem> {
    let applied: Vec<Row> = rows.iter().map(|row| row.as_applied().clone()).collect();
    let unfolded: Vec<Row> = unfold(nodes, rows, machine)
        .into_iter()
        .zip(unfold(nodes, &applied, machine))
        .map(|(row, applied)| row.remembering(&applied, nodes))
        .collect();
    let mut set = change(&unfolded)?;
    let own = std::mem::take(&mut set.rows[machine]);
    for (node, row) in set
        .rows
        .iter_mut()
        .enumerate()
        .filter(|(node, _)| *node != machine)
    {
        let (both, rest) = round_trip(&row.to_node(&nodes[machine]), &own.to_node(&nodes[node]));
        if !rest.all.is_nothing() {
            return Err(FileProblem::FarEnd(
                nodes[machine].name.clone(),
                nodes[node].name.clone(),
            ));
        }
        row.set_to_node(nodes, (node, machine), &both);
        *row = std::mem::take(row).remembering(&applied[node], nodes);
    }
    Ok(set)
}

fn unfold(nodes: &[Node], rows: &[Row], machine: NodeIndex) -> Vec<Row> {
    let mut rows = rows.to_vec();
    for node in (0..nodes.len()).filter(|node| *node != machine) {
        let mut there = rows[node].to_node(&nodes[machine]);
        let half = there.all.delay.as_nanos() / 2;
        let services = there.services.iter_mut().map(|(_, impairment)| impairment);
        for impairment in services.chain([&mut there.all]) {
            impairment.delay = Delay::from_nanos(impairment.delay.as_nanos().saturating_sub(half));
        }
        rows[node].set_to_node(nodes, (node, machine), &there);
        let back = PathIntent::all(Impairment::delay(Delay::from_nanos(half)));
        rows[machine].set_to_node(nodes, (machine, node), &back);
    }
    rows
}
