//! Adapts a change for some ports to the Services of a cluster.

use crate::kubectl::{Kubectl, KubectlError};
use crate::service_ports::{PortMapping, add_target_ports, port_mappings};
use longhaul_network::intended::RuleChange;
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
        Err(error) => vec![format!(
            "requests to a Service that maps its port to another may miss the rules for ports: {error}"
        )],
    };
    (change, notes)
}
