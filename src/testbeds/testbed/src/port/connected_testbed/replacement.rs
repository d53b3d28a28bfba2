//! Removes the delays of a testbed, and tells what is lost when they are removed or replaced.

use super::{ConnectedTestbed, writes};
use crate::TestbedError;
use crate::membership::is_replaying;
use crate::port::OperationReport;
use crate::real_delays::RealDelays;
use longhaul_agent::intent::NodeIntent;
use longhaul_agent::protocol::{Request, Response};
use longhaul_core::message::Message;
use longhaul_core::sanitize::OneLine;
use longhaul_network::intended::{ChangedSetting, NetworkChanges, NetworkState, Rules};
use longhaul_shaping::Row;

impl ConnectedTestbed {
    /// Returns what would change if the nodes got these `rows`, which ends a replay.
    pub fn changes_to(&mut self, rows: &[Row]) -> Result<NetworkChanges, TestbedError> {
        let rows: Vec<_> = rows.iter().map(|row| Some([row; 2])).collect();
        self.changes_to_network(&NetworkState::new(&self.scope(), &Rules::default(), &rows))
    }

    /// Like [`changes_to`](Self::changes_to), for a network that may have rules.
    pub fn changes_to_network(
        &mut self,
        after: &NetworkState,
    ) -> Result<NetworkChanges, TestbedError> {
        let statuses = self.testbed.statuses()?;
        let has_replay = statuses.iter().flatten().any(is_replaying);
        let current: Vec<NodeIntent> = (statuses.into_iter())
            .map(|status| status.map_or_default(|status| status.intent))
            .collect();
        let before = NodeIntent::network(&self.scope(), &current);
        let mut changes = NetworkChanges::between(&before, after);
        if has_replay {
            let replay = ChangedSetting::new("the running replay".to_owned());
            changes.removed.insert(0, replay);
        }
        Ok(changes)
    }

    /// Removes the delays of all nodes that respond, and then fails if any does not.
    pub fn clear(&mut self) -> Result<OperationReport, TestbedError> {
        let [removed, ..] = self.changes_to(&[])?.lists();
        let remainder = self.unnamed_members()?.map(|names| {
            format!(
                "{names} may still hold delays or rules; repeat this command with them in the list"
            )
        });
        let operations = self
            .testbed
            .clear()
            .map_err(TestbedError::from)
            .map_err(|error| match &remainder {
                Some(remainder) => error.with_advice(remainder),
                None => error,
            })?;
        RealDelays::forget(self);
        let mut report = OperationReport::success(self.cleared_line(operations));
        report.is_success = remainder.is_none();
        match (remainder, removed) {
            (Some(remainder), _) => report
                .lines
                .push(Message::failure(format!("FAIL: {remainder}"))),
            (None, Some(removed)) => report
                .lines
                .insert(0, Message::result(format!("removed: {removed}"))),
            (None, None) => {}
        }
        Ok(report)
    }

    /// Ends this command's use of the nodes: removes the delays of those that respond, and reports
    /// the others.
    pub fn release(&mut self) -> Result<OperationReport, TestbedError> {
        if let Some(follower) = self.follower() {
            follower.release();
        }

        RealDelays::forget(self);
        let others = self.unnamed_members()?.map(|names| {
            Message::warning(format!(
                "further members may still hold delays or rules: {names}"
            ))
        });
        self.testbed.reserve()?;
        let requests = (0..self.nodes().len()).map(|node| (node, Request::Clear));
        let answers = self.testbed.ask(requests.collect());
        self.testbed.release();
        let mut operations = 0;
        let mut notes = Vec::new();
        for (node, answer) in answers?.into_iter().enumerate() {
            match answer {
                Ok(Response::Cleared { operations: own }) => operations += own,
                // A container that has exited has no network left to clear.
                _ if self.testbed.has_exited(node) => {}
                failed => notes.push(Message::note(format!(
                    "`{}` is unreachable ({}) and was not cleared; its agent removes the \
                     delays when its lease expires",
                    self.nodes()[node].name,
                    OneLine(crate::node_operations::failure_of(failed))
                ))),
            }
        }
        Ok(OperationReport {
            is_success: notes.is_empty(),
            lines: [Message::result(self.cleared_line(operations))]
                .into_iter()
                .chain(notes)
                .chain(others)
                .collect(),
        })
    }

    fn cleared_line(&self, operations: usize) -> String {
        tracing::debug!("clearing took {}", writes(operations));
        match operations {
            0 => format!("cleared {self}: there was nothing to remove"),
            _ => format!("cleared {self}"),
        }
    }
}
