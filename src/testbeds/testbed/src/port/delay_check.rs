//! Checks held delays at chosen moments, for a command that must not disturb its nodes by polling.

use super::ConnectedTestbed;
use super::delay_monitor::CLEARED;
use crate::membership::has_delays;
use crate::{ErrorKind, TestbedError};
use longhaul_agent::protocol::NodeStatus;
use longhaul_shaping::{BackendChoice, Row};

impl ConnectedTestbed {
    /// Returns the status of each node. Fails if a node is lost or has no delays.
    pub fn audit(&mut self) -> Result<Vec<NodeStatus>, TestbedError> {
        let statuses = self.testbed().status()?;
        self.require_delays(statuses)
    }

    /// Replaces the held delays, and returns the [`audit`](Self::audit) of the moment before, since
    /// the new delays would hide that a node had none.
    pub fn replace(
        &mut self,
        rows: Vec<Row>,
        backends: &[BackendChoice],
    ) -> Result<Vec<NodeStatus>, TestbedError> {
        let (previous, _) = self.testbed().replace(rows, backends)?;
        self.require_delays(previous)
    }

    fn require_delays(&self, statuses: Vec<NodeStatus>) -> Result<Vec<NodeStatus>, TestbedError> {
        let Some(node) = statuses.iter().position(|status| !has_delays(status)) else {
            return Ok(statuses);
        };
        let message = format!(
            "{} `{}` {CLEARED}",
            self.identity.noun,
            self.nodes()[node].name
        );
        Err(TestbedError::new(ErrorKind::Node, message))
    }
}
