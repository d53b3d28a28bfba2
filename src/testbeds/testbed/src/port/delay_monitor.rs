//! Detects periods in which nodes lack the delays that a running command has applied.
//!
//! Polling is enough, as every loss leaves a trace: a cleared node stays clear, since no other
//! command may apply delays to it, and the agents' daemons record their restarts.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::SystemTime;

use crate::NodeEvent;
use crate::membership::has_delays;
use crate::reconcile::Drift;
use crate::{ContainerChange, Testbed, TestbedError};
use longhaul_agent::protocol::NodeStatus;
use longhaul_core::message::Message;
use longhaul_core::sanitize::OneLine;
use longhaul_core::topology::NodeName;

pub const CLEARED: &str = "has lost its delays: another command has cleared them";

/// A period in which a node lacked its delays.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct DelayGap {
    pub node: NodeName,
    /// The start of the gap, or else the last time at which the node was seen with its delays.
    pub at: SystemTime,
    /// The cause, phrased to follow the node's name in a sentence.
    pub cause: String,
}

impl DelayGap {
    pub fn now(node: NodeName, cause: String) -> Self {
        Self {
            node,
            at: SystemTime::now(),
            cause,
        }
    }
}

impl fmt::Display for DelayGap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = humantime::format_rfc3339_millis(self.at);
        write!(f, "{at} `{}` {}", self.node, OneLine(&self.cause))
    }
}

/// An event that occurred while a command was maintaining delays.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MonitorEvent {
    Gap(DelayGap),
    /// A message about a change that did not interrupt the delays.
    Note(Message),
    /// A message about gaps that cannot be detected here.
    BlindSpot(String),
}

/// The last known state of each node that has had delays.
#[derive(Debug, Default)]
pub(super) struct DelayMonitor {
    nodes: BTreeMap<NodeName, NodeHealth>,
}

#[derive(Debug)]
struct NodeHealth {
    last_restart: Option<String>,
    /// True if the node is unreachable, or its delays are missing or differ from the intended ones,
    /// and that has been reported.
    is_failing: bool,
    is_reachable: bool,
    /// The time of the last request that the node has answered.
    answered_at: SystemTime,
}

impl DelayMonitor {
    /// Records the status that a node was `asked_at` a time. Returns a gap if one has begun since
    /// the previous call: the node has lost its delays, differs from them, or has become
    /// unreachable.
    ///
    /// The gap is dated from the last answer, as a silent node is noticed only after a timeout.
    pub(super) fn observe(
        &mut self,
        node: &NodeName,
        status: Result<&NodeStatus, &str>,
        asked_at: SystemTime,
    ) -> Option<DelayGap> {
        let gap = |at, cause| DelayGap {
            node: node.clone(),
            at,
            cause,
        };
        let last_restart = status.ok().and_then(|status| status.restarts.last());
        let problem = match status {
            Err(why) => Some(format!("is unreachable: {why}; the other nodes continue")),
            Ok(status) if !has_delays(status) => Some(CLEARED.to_owned()),
            Ok(status) => status
                .differences
                .first()
                .map(|difference| format!("no longer matches its configured delays: {difference}")),
        };
        let Some(state) = self.nodes.get_mut(node) else {
            if status.is_ok_and(has_delays) {
                let state = NodeHealth {
                    last_restart: last_restart.cloned(),
                    is_failing: problem.is_some(),
                    is_reachable: true,
                    answered_at: asked_at,
                };
                self.nodes.insert(node.clone(), state);
                return problem.map(|cause| gap(asked_at, cause));
            }
            return None;
        };
        let restart = last_restart
            .filter(|last| state.last_restart.as_ref() != Some(*last))
            .map(|why| format!("had no delays while its agent restarted: {why}"));
        let since = state.answered_at;
        if status.is_ok() {
            state.last_restart = last_restart.cloned();
            state.answered_at = asked_at;
        }
        state.is_reachable = status.is_ok();
        let was_failing = std::mem::replace(&mut state.is_failing, problem.is_some());
        let cause = restart.or(problem).filter(|_| !was_failing)?;
        Some(gap(since, cause))
    }

    /// Discards the state of all nodes except `nodes`, as the containers of the others have exited.
    pub(super) fn retain(&mut self, nodes: &BTreeSet<&NodeName>) {
        self.nodes.retain(|node, _| nodes.contains(node));
    }

    pub(super) fn are_all_unreachable(&self) -> bool {
        self.nodes.values().all(|state| !state.is_reachable)
    }

    /// Returns `true` if there is at least one node and all nodes have lost their delays.
    pub(super) fn all_fail(&self) -> bool {
        !self.nodes.is_empty() && self.nodes.values().all(|state| state.is_failing)
    }
}

/// Restores the delays of restarted containers, and reports the time without them as a gap.
pub fn follow_restarts(testbed: &mut dyn Testbed) -> Result<Vec<MonitorEvent>, TestbedError> {
    let Some(sessions) = testbed.sessions() else {
        return Ok(Vec::new());
    };
    let changes = sessions.follow()?;
    let events = changes.into_iter().map(|(node, change)| {
        let name = &testbed.nodes()[node].name;
        let change = match change {
            NodeEvent::Changed(change) => change,
            NodeEvent::Repaired(drift) => {
                let cause = match drift {
                    Drift::OldAddress(peer, _) => {
                        format!("did not delay the current addresses of `{peer}`")
                    }
                    Drift::MissedChange => "had missed a change".to_owned(),
                    other => format!("had {other}"),
                };
                return MonitorEvent::Gap(DelayGap::now(
                    name.clone(),
                    format!("{cause}; its delays have been restored"),
                ));
            }
        };
        let cause = match change {
            ContainerChange::Ended => {
                return MonitorEvent::Note(Message::result(format!(
                    "container `{name}` has exited; its delays will be restored when it restarts"
                )));
            }
            ContainerChange::Disconnected => {
                return MonitorEvent::Note(Message::result(format!(
                    "container `{name}` has left or joined a network; its delays will be restored \
                     once it is connected"
                )));
            }
            ContainerChange::Back { gap: None } => {
                return MonitorEvent::Note(Message::result(format!(
                    "container `{name}` is running again"
                )));
            }
            ContainerChange::Back { gap: Some(gap) } => format!(
                "restarted; its delays were restored {:.2} s after it started",
                gap.as_secs_f64()
            ),
            ContainerChange::Reconnected => {
                "has reconnected; its delays have been restored".to_owned()
            }
            ContainerChange::Failed(why) => format!("could not be restored: {why}"),
        };
        MonitorEvent::Gap(DelayGap::now(name.clone(), cause))
    });
    Ok(events.collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_shaping::Backend;

    fn delayed(restarts: &[&str]) -> NodeStatus {
        NodeStatus {
            backend: Some(Backend::Userspace),
            restarts: restarts.iter().map(ToString::to_string).collect(),
            ..NodeStatus::default()
        }
    }

    #[test]
    fn each_loss_of_delays_is_reported_once() {
        let node = NodeName::numbered(1);
        let mut monitor = DelayMonitor::default();
        let cleared = NodeStatus::default();
        for (status, expected) in [
            (Ok(&cleared), None),
            (Ok(&delayed(&["before the hold"])), None),
            (Ok(&delayed(&["before the hold"])), None),
            (
                Ok(&delayed(&["before the hold", "killed"])),
                Some("restarted: killed"),
            ),
            (Ok(&delayed(&["before the hold", "killed"])), None),
            (Ok(&cleared), Some("has cleared them")),
            (Ok(&cleared), None),
            (Ok(&delayed(&[])), None),
            (Err("no route"), Some("is unreachable: no route")),
        ] {
            let gap = monitor.observe(&node, status, SystemTime::UNIX_EPOCH);
            let cause = gap.map(|gap| gap.cause);
            assert_eq!(cause.is_some(), expected.is_some(), "{status:?}: {cause:?}");
            assert!(
                cause
                    .unwrap_or_default()
                    .contains(expected.unwrap_or_default())
            );
        }
        assert!(monitor.all_fail());
    }

    #[test]
    fn gap_is_dated_from_the_last_answer() {
        let node = NodeName::numbered(1);
        let at = |seconds| SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(seconds);
        let mut monitor = DelayMonitor::default();
        for seconds in [1, 2] {
            assert_eq!(monitor.observe(&node, Ok(&delayed(&[])), at(seconds)), None);
        }

        let gap = monitor.observe(&node, Err("timeout"), at(27));

        assert_eq!(gap.map(|gap| gap.at), Some(at(2)));
    }
}
