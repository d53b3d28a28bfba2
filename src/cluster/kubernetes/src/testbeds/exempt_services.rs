//! Essential node services, whose traffic is exempt from impairments by default.

use crate::kubectl::TestbedNode;
use longhaul_rescheduler::api::{ApiClient, find, kind};
use longhaul_rescheduler::cluster::Endpoints;
use longhaul_shaping::{PacketSelector, ProtocolPorts};

/// Services that keep the nodes manageable: kubelet, etcd, DNS, SSH and BGP.
const VITAL: [&str; 6] = [
    "tcp:10250",
    "tcp:2379-2380",
    "tcp:53",
    "udp:53",
    "tcp:22",
    "tcp:179",
];

/// Returns the services that are never impaired, including the API server. Assumes its usual ports
/// if they cannot be looked up.
pub(super) fn vital(api: &dyn ApiClient) -> Vec<ProtocolPorts> {
    let server = kind("", "v1", "endpoints").named(Some("default"), "kubernetes");
    let ports = match find::<Endpoints>(api, server) {
        Ok(Some(endpoints)) => endpoints.ports().collect(),
        Ok(None) | Err(_) => vec![443, 6443],
    };
    let mut ports: Vec<ProtocolPorts> = ports
        .into_iter()
        .map(|port| format!("tcp:{port}"))
        .chain(VITAL.map(str::to_owned))
        .filter_map(|service| service.parse().ok())
        .collect();
    ports.dedup();
    ports
}

/// Returns the packets to these `services` at the own addresses of each node. The same ports of
/// pods are not among them.
pub(super) fn selectors(
    nodes: &[TestbedNode],
    services: &[ProtocolPorts],
) -> Vec<Vec<PacketSelector>> {
    let of_node = |node: &TestbedNode| {
        let selectors = node.addresses.iter().flat_map(|&address| {
            let prefix = address.into();
            services
                .iter()
                .map(move |&service| PacketSelector { prefix, service })
        });
        selectors.collect()
    };
    nodes.iter().map(of_node).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn essential_service_definitions_are_valid() {
        assert!(
            VITAL
                .iter()
                .all(|service| service.parse::<ProtocolPorts>().is_ok())
        );
    }
}
