//! Essential node services, whose traffic is exempt from impairments by default.

use crate::kubectl::Kubectl;
use longhaul_shaping::ProtocolPorts;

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
pub(super) fn vital(kubectl: &Kubectl) -> Vec<ProtocolPorts> {
    let ports = kubectl.server_ports().unwrap_or_else(|_| vec![443, 6443]);
    let mut ports: Vec<ProtocolPorts> = ports
        .into_iter()
        .map(|port| format!("tcp:{port}"))
        .chain(VITAL.map(str::to_owned))
        .filter_map(|service| service.parse().ok())
        .collect();
    ports.dedup();
    ports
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
