//! Adapts a change for some ports to the Services of a cluster.

use crate::kubectl::{Kubectl, KubectlError};
use crate::service_ports::{PortMapping, add_target_ports, missing_target_ports, port_mappings};
use longhaul_network::intended::{IntendedNetwork, RuleChange};
use longhaul_shaping::ProtocolPorts;

/// Reads the mapped ports of the Services in all namespaces.
pub(super) fn all_port_mappings(kubectl: &Kubectl) -> Result<Vec<PortMapping>, KubectlError> {
    let services = kubectl.list(&["services", "--all-namespaces"])?;
    let slices = kubectl.list(&["endpointslices", "--all-namespaces"])?;
    Ok(port_mappings(&services, &slices))
}

/// Returns `change` with the target ports of the Services that it names, and notes on them.
pub(super) fn with_target_ports(
    change: &RuleChange,
    mappings: &Result<Vec<PortMapping>, KubectlError>,
    protected: &[ProtocolPorts],
) -> (RuleChange, Vec<String>) {
    let mut change = change.clone();
    let notes = match mappings {
        Ok(mappings) => Vec::from_iter(add_target_ports(&mut change, mappings, protected)),
        Err(error) => vec![unknown_mappings(error)],
    };
    (change, notes)
}

/// Returns warnings on the rules of `table` that name the port of a Service, but not its target
/// port. `mappings` is only called if a rule names a port.
pub(super) fn missed_services(
    table: &IntendedNetwork,
    mappings: impl FnOnce() -> Result<Vec<PortMapping>, KubectlError>,
) -> Vec<String> {
    let nodes = table.matrix().len();
    let mut named = Vec::new();
    for path in (0..nodes * nodes).map(|index| table.path_intent(index / nodes, index % nodes)) {
        for port in path.ports.iter().map(|(port, _)| port).chain(&path.except) {
            if matches!(port, ProtocolPorts::Port(..)) && !named.contains(port) {
                named.push(*port);
            }
        }
    }
    if named.is_empty() {
        return Vec::new();
    }

    match mappings() {
        Ok(mappings) => missing_target_ports(&named, &mappings)
            .into_iter()
            .collect(),
        Err(error) => vec![unknown_mappings(&error)],
    }
}

fn unknown_mappings(error: &KubectlError) -> String {
    format!(
        "requests to a Service that maps its port to another may miss the rules for ports: {error}"
    )
}
