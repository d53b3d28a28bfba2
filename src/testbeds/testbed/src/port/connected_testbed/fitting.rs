//! Matches a delay table to the nodes of a connected testbed.

use super::ConnectedTestbed;
use crate::TestbedError;
use crate::lab_settings::LabSettings;
use crate::port::node_matching::{in_order, mismatch, without_spare_nodes};
use longhaul_core::topology::NodeName;
use longhaul_network::intended::{IntendedNetwork, Regions};

impl ConnectedTestbed {
    /// Converts a delay table between regions or services into a table between the nodes, in any
    /// order. Fails if the testbed lacks a setting of the file.
    pub fn spread(
        &self,
        table: IntendedNetwork,
        source: &str,
    ) -> Result<IntendedNetwork, TestbedError> {
        let settings = LabSettings {
            mtu: self.adapter.mtu(),
            tcp: self.facts.tcp.clone(),
            shares_links: self.shared_links().is_some(),
        };
        settings.check(&table, source)?;
        self.expand(table, source)
    }

    /// Returns the regions that a file gives to the testbed's nodes, whatever else it sets.
    pub fn regions_in(
        &self,
        table: IntendedNetwork,
        source: &str,
    ) -> Result<Regions, TestbedError> {
        let ordered = self.arrange(self.expand(table, source)?, source)?;
        Ok(ordered.regions().clone())
    }

    fn expand(
        &self,
        table: IntendedNetwork,
        source: &str,
    ) -> Result<IntendedNetwork, TestbedError> {
        let table = match self.shared_links() {
            Some(_) => table.for_lab(),
            None => table.unshared(),
        };
        self.adapter.fit(table, source)
    }

    /// Returns the names under which the testbed's nodes appear in a file, given the file's node
    /// names `in_file`.
    pub fn aliases(&self, in_file: &[NodeName]) -> Result<Vec<NodeName>, TestbedError> {
        self.adapter.aliases(in_file, self.names())
    }

    /// Extends the delays that this command holds to the traffic that no file names, such as that
    /// to the Services of a cluster. Fails if some traffic between the nodes misses them.
    pub fn complete(&mut self) -> Result<(), TestbedError> {
        self.adapter.complete(&mut *self.testbed)
    }

    /// Converts a delay table read from a file into a table between the testbed's nodes, in node
    /// order.
    pub fn fit(
        &self,
        table: IntendedNetwork,
        source: &str,
    ) -> Result<IntendedNetwork, TestbedError> {
        self.arrange(self.spread(table, source)?, source)
    }

    /// Like [`fit`](Self::fit), but leaves out the entries of the table that match no node.
    pub fn fit_with_spares(
        &self,
        table: IntendedNetwork,
        source: &str,
    ) -> Result<IntendedNetwork, TestbedError> {
        let spread = self.spread(table, source)?;
        let names = self.aliases(spread.matrix().names())?;
        self.arrange(without_spare_nodes(&names, spread, source)?, source)
    }

    /// Puts a table between the nodes into their order, and adapts it to their abilities.
    fn arrange(
        &self,
        spread: IntendedNetwork,
        source: &str,
    ) -> Result<IntendedNetwork, TestbedError> {
        let names = self.aliases(spread.matrix().names())?;
        let needs_other_lab =
            self.identity.kind == "lab" && names.len() != spread.matrix().names().len();
        let ordered = in_order(&names, &self.to_string(), spread, source).map_err(|error| {
            match self.facts.advice_on_mismatch {
                Some(advice) => mismatch(format!("{advice}: {error}")),
                None if needs_other_lab => {
                    mismatch(format!("{error}, or start a lab for this file"))
                }
                None => error,
            }
        })?;
        let mut far_ends = self.without_agents();
        far_ends.retain(|node| Some(*node) != self.testbed.machine());
        let ordered = match far_ends.as_slice() {
            [] => ordered,
            ends => ordered
                .with_far_ends(ends)
                .map_err(|error| mismatch(format!("{source}: {error}")))?,
        };
        Ok(ordered.protecting(self.protected()))
    }
}
