//! The operations that the faults of a test need beyond their rules.

use std::time::Duration;

use super::ConnectedTestbed;
use crate::TestbedError;
use crate::port::service_ports::{published_as, translate};
use longhaul_core::topology::NodeName;
use longhaul_network::intended::PortFilter;

impl ConnectedTestbed {
    /// Resets the closed connections that still hold data, and waits for the packets in flight.
    /// Nothing that was sent before then arrives afterwards.
    pub fn settle(&mut self) -> Result<(), TestbedError> {
        if let Some(witness) = self.adapter.fault_witness() {
            witness.reset_abandoned()?;
        }
        let statuses = self.testbed.statuses()?;
        let waits = (statuses.iter().flatten()).filter_map(|status| status.traffic?.held_wait_ns);
        std::thread::sleep(Duration::from_nanos(waits.max().unwrap_or(0)));
        Ok(())
    }

    /// Returns the node that publishes a port as `number`.
    pub fn publisher(&self, number: u16) -> Option<NodeName> {
        let ports = self.adapter.published_ports();
        published_as(&ports, number).map(|port| port.node.clone())
    }

    /// Replaces the published ports in `filter` by those of their services, for a rule that has
    /// these `names`. With `has_others`, it also affects nodes that it does not name.
    pub fn translate_ports(
        &mut self,
        filter: &mut PortFilter,
        names: &[String],
        has_others: bool,
    ) -> Result<(), TestbedError> {
        let mut ports = self.adapter.published_ports();
        if ports.is_empty() || filter.is_empty() {
            return Ok(());
        }
        let (rules, scope) = (self.rules()?, self.scope());
        // The change itself reports an unknown name.
        let groups = (names.iter()).map(|name| rules.select(name, &scope).unwrap_or_default());
        let (mut singled_out, mut affected) = (Vec::new(), Vec::new());
        for group in groups {
            let nodes = group.iter().map(|node| scope.nodes[*node].name.clone());
            singled_out.extend(nodes.clone().filter(|_| group.len() == 1));
            affected.extend(nodes);
        }
        ports.retain(|port| has_others || affected.contains(&port.node));
        translate(filter, &ports, &singled_out)
    }
}
