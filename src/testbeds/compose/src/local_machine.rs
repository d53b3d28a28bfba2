//! This machine as a node of a compose project, for tests that use published ports.

use std::net::IpAddr;

use nix::ifaddrs::getifaddrs;

use super::compose::ProjectNode;
use ipnet::IpNet;
use longhaul_agent::protocol::ALL_INTERFACES;
use longhaul_agent_client::inventory::{Host, HostAccess, InterfaceChoice, SshTarget};
use longhaul_core::topology::NodeName;
use longhaul_network::intended::LookupNode;
use longhaul_testbed::TestbedError;
use longhaul_testbed::port::mismatch;

/// The local machine as a node of a Compose project, with its region and addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct LocalMachineNode {
    pub(super) node: LookupNode,
    networks: Vec<IpNet>,
}

impl LocalMachineNode {
    /// Looks up the addresses of this machine. It is named `host` unless a container has that name.
    pub(super) fn find(region: &str, nodes: &[ProjectNode]) -> Result<Self, TestbedError> {
        let is_taken = nodes.iter().any(|node| node.node.name.as_str() == "host");
        let name = if is_taken { "this machine" } else { "host" };
        let interfaces = getifaddrs()
            .map_err(|error| format!("cannot list the addresses of this machine: {error}"))?;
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
            node: LookupNode {
                name: name.parse::<NodeName>().map_err(mismatch)?,
                service: None,
                region: Some(region.to_owned()),
            },
            networks,
        })
    }

    /// Returns `true` if the machine has an address in one of a container's networks. With rootless
    /// engines and Docker Desktop it has none, and published ports arrive from elsewhere.
    pub(super) fn shares_subnet_with(&self, node: &ProjectNode) -> bool {
        let mut addresses = node.container.networks.values().flatten();
        addresses.any(|address| {
            self.networks
                .iter()
                .any(|network| network.contains(address))
        })
    }

    pub(super) fn addresses(&self) -> Vec<IpAddr> {
        self.networks.iter().map(IpNet::addr).collect()
    }

    pub(super) fn host(&self) -> Host {
        Host {
            name: self.node.name.clone(),
            reach: HostAccess::Address,
            ssh: SshTarget::named(self.node.name.as_str()),
            ssh_options: Vec::new(),
            agent: None,
            sudo: false,
            interface: InterfaceChoice::Named(ALL_INTERFACES.to_owned()),
            addresses: self.addresses(),
            networks: Vec::new(),
            region: self.node.region.clone(),
            pod: None,
        }
    }
}
