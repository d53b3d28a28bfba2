//! The record of a lab's gaps, which its holder derives from the responses that it relays.
//!
//! Every command reads a node's status before it changes the node, so a repair cannot hide a gap.

use std::collections::BTreeSet;

use serde_json::Value;

use longhaul_agent::difference::Difference;
use longhaul_core::topology::NodeName;
use longhaul_testbed::port::{CLEARED, DelayGap};

/// Maximum number of recorded gaps. It bounds the memory of a lab that runs for months.
const MAX_GAPS: usize = 10_000;

#[derive(Debug, Default)]
pub(super) struct DelayGapLog {
    gaps: Vec<DelayGap>,
    /// The nodes whose latest gap has not ended.
    failing: BTreeSet<NodeName>,
    /// The nodes that have had delays.
    delayed: BTreeSet<NodeName>,
}

impl DelayGapLog {
    pub(super) fn gaps(&self) -> &[DelayGap] {
        &self.gaps
    }

    /// Records the start or end of a gap, if an agent's response shows one.
    pub(super) fn observe(&mut self, node: &NodeName, response: &Value) {
        if response.get("cleared").is_some() {
            self.record(node, CLEARED.to_owned());
        } else if response.get("applied").is_some() {
            self.failing.remove(node);
            self.delayed.insert(node.clone());
        } else if self.delayed.contains(node) && lacks_delays(&response["status"]) {
            // The agent ends such delays without a request.
            let cause = "has lost its delays, as at the end of `apply --for`";
            self.record(node, cause.to_owned());
        } else if let Some(difference) = leak(&response["status"]) {
            self.record(
                node,
                format!("no longer matches its configured delays: {difference}"),
            );
        }
    }

    /// Records a gap, unless the node is in one already.
    pub(super) fn record(&mut self, node: &NodeName, cause: String) {
        if self.failing.insert(node.clone()) && self.gaps.len() < MAX_GAPS {
            self.gaps.push(DelayGap::now(node.clone(), cause));
        }
    }
}

fn lacks_delays(status: &Value) -> bool {
    status.is_object() && status["backend"].is_null() && status["replay"].is_null()
}

/// Returns a difference in `status` that may let packets pass undelayed. An interface that a test
/// has taken down, or an address that it has removed, passes none.
fn leak(status: &Value) -> Option<Difference> {
    longhaul_core::json::from_ref::<Vec<Difference>>(status.get("differences")?)
        .ok()?
        .into_iter()
        .find(|difference| {
            !matches!(
                difference,
                Difference::InterfaceDown(_) | Difference::MissingAddress { .. }
            )
        })
}
