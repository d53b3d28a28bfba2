//! The status of a testbed in which some nodes may not respond.

use std::collections::BTreeMap;

use super::caveats::EmulationFaults;
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::topology::NodeIndex;
use longhaul_measure::MissingNodes;
use longhaul_testbed::{MeasurementData, NodeFailure, OperationError, Testbed};

/// The statuses of all nodes that responded, and the errors of those that did not.
#[derive(Clone)]
pub struct TestbedStatus {
    /// The status of each node; the default status for nodes that did not respond.
    pub statuses: Vec<NodeStatus>,
    /// The nodes that did not respond, each with the reason.
    pub silent: BTreeMap<NodeIndex, String>,
}

impl TestbedStatus {
    /// Queries the status of all nodes. Fails if none responds.
    pub fn query(testbed: &mut dyn Testbed) -> Result<Self, OperationError> {
        let mut statuses = Vec::new();
        let mut silent = BTreeMap::new();
        for (node, status) in testbed.statuses()?.into_iter().enumerate() {
            statuses.push(status.unwrap_or_else(|why| {
                silent.insert(node, why);
                NodeStatus::default()
            }));
        }
        if silent.len() < statuses.len() || statuses.is_empty() {
            return Ok(Self { statuses, silent });
        }
        let failures = silent
            .into_iter()
            .map(|(node, why)| NodeFailure::new(&testbed.nodes()[node], why));
        Err(OperationError::Nodes(failures.collect()))
    }

    /// Returns the status of each node, or `None` for those that did not respond.
    pub fn answers(&self) -> impl Iterator<Item = Option<&NodeStatus>> {
        self.statuses
            .iter()
            .enumerate()
            .map(|(node, status)| (!self.silent.contains_key(&node)).then_some(status))
    }

    /// Returns the emulation's unintended drops and late packets since `before`, summed over the
    /// nodes that responded both times.
    pub fn faults_since(&self, before: &Self) -> EmulationFaults {
        self.statuses
            .iter()
            .zip(&before.statuses)
            .enumerate()
            .filter(|(node, _)| {
                !self.silent.contains_key(node) && !before.silent.contains_key(node)
            })
            .map(|(_, (after, before))| {
                EmulationFaults::from_status(after).since(EmulationFaults::from_status(before))
            })
            .sum()
    }

    /// Returns the number of packets that each node's delay line has sent late since `before`.
    pub fn late_since(&self, before: &Self) -> Vec<u64> {
        self.statuses
            .iter()
            .enumerate()
            .map(|(node, status)| {
                let before = before
                    .statuses
                    .get(node)
                    .map_or_default(EmulationFaults::from_status);
                EmulationFaults::from_status(status).since(before).late
            })
            .collect()
    }

    /// Returns the nodes that are missing from a measurement.
    pub fn missing(&self, measurement: &MeasurementData) -> MissingNodes {
        MissingNodes::new(measurement.missing.clone()).and_unknown(self.silent.clone())
    }
}
