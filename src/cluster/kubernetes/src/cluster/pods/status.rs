//! The status of a `PodDelays`. Each agent writes the report of its node, and any agent derives the
//! conditions from all reports, so that a node without an agent is noticed by the others. Performs
//! no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use super::selection_watcher::SelectionSnapshot;
use crate::cluster::status_conditions::condition;
use crate::node_latencies::Condition;
use crate::pod_delays::NodeState;
use crate::pod_start_sync::peers;

/// One node's entry in the status of a `PodDelays` object. An unset field is serialized as `null`,
/// so that the merge patch removes it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(super) struct NodeReport {
    #[serde(flatten)]
    pub(super) state: NodeState,
    /// The latest result of verifying the delays by pinging from one of the node's pods.
    #[serde(default)]
    pub(super) proof: Option<VerificationResult>,
    /// Describes the last time that one of the node's pods ran without delays.
    #[serde(default)]
    pub(super) interruption: Option<String>,
    /// The time at which the agent exited, in RFC 3339 format.
    #[serde(default)]
    pub(super) stopped: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct VerificationResult {
    pub(super) status: String,
    pub(super) reason: String,
    pub(super) message: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct StatusSummary {
    pub(super) observed_generation: i64,
    /// Number of pods that match the selector and have an IP address.
    pub(super) selected: usize,
    pub(super) delayed: usize,
    pub(super) conditions: Vec<Condition>,
}

#[derive(Debug, Clone, Default, Deserialize)]
pub(super) struct AggregatedStatus {
    #[serde(default)]
    pub(super) nodes: BTreeMap<String, NodeReport>,
    #[serde(flatten)]
    pub(super) summary: StatusSummary,
}

/// The current phase of a `PodDelays` object.
#[derive(Debug, Clone, Copy)]
pub(super) enum PodDelaysPhase<'a> {
    /// The pods may keep the delays of an earlier spec.
    Invalid {
        why: &'a str,
        keeps_earlier: bool,
    },
    Expired,
    Suspended,
    Active(&'a SelectionSnapshot),
}

impl AggregatedStatus {
    /// Derives the cluster-wide part of the status, including its conditions, for this generation
    /// of the object.
    pub(super) fn summarise(
        &self,
        phase: PodDelaysPhase<'_>,
        generation: i64,
        now: SystemTime,
    ) -> StatusSummary {
        let reports: BTreeMap<&str, &NodeReport> = self
            .nodes
            .iter()
            .filter(|(_, report)| report.state.generation == generation)
            .map(|(node, report)| (node.as_str(), report))
            .collect();
        let mut summary = StatusSummary {
            observed_generation: generation,
            ..StatusSummary::default()
        };
        let mut accepted = ("True", "Valid", String::new());
        let mut others = Vec::new();
        let applied = match phase {
            PodDelaysPhase::Invalid { why, keeps_earlier } => {
                accepted = ("False", "Invalid", why.to_owned());
                let effect = if keeps_earlier {
                    "its last valid spec stays in force"
                } else {
                    "no delays are applied"
                };
                (
                    "False",
                    "Invalid",
                    format!("the PodDelays object is invalid, so {effect}"),
                )
            }
            PodDelaysPhase::Expired => ("False", "Expired", String::new()),
            PodDelaysPhase::Suspended => ("False", "Suspended", String::new()),
            PodDelaysPhase::Active(snapshot) => {
                let nodes: BTreeSet<&str> = snapshot.pods.iter().map(|pod| &*pod.node).collect();
                let current = || reports.iter().filter(|(node, _)| nodes.contains(*node));
                summary.selected = snapshot.pods.len() + snapshot.problems.len();
                summary.delayed = current().map(|(_, report)| report.state.delayed).sum();
                others.push((
                    "Effective",
                    effective(current().filter_map(|(_, report)| report.proof.as_ref())),
                ));
                let gaps: Vec<String> = reports
                    .iter()
                    .filter_map(|(node, report)| {
                        Some(format!("{node}: {}", report.interruption.as_ref()?))
                    })
                    .collect();
                if !gaps.is_empty() {
                    others.push(("Interrupted", ("True", "DelaysMissing", gaps.join("; "))));
                }
                applied(snapshot, &reports, generation)
            }
        };
        summary.conditions = [("Accepted", accepted), ("Applied", applied)]
            .into_iter()
            .chain(others)
            .map(|(kind, state)| condition(kind, state, now, &self.summary.conditions))
            .collect();
        summary
    }
}

fn applied(
    snapshot: &SelectionSnapshot,
    reports: &BTreeMap<&str, &NodeReport>,
    generation: i64,
) -> (&'static str, &'static str, String) {
    // The agent of a dead node no longer reports, and its pods are terminating.
    let nodes: BTreeSet<&str> = snapshot
        .pods
        .iter()
        .filter(|pod| !pod.is_ending)
        .map(|pod| &*pod.node)
        .collect();
    let silent: Vec<&str> = nodes
        .iter()
        .copied()
        .filter(|node| {
            reports
                .get(node)
                .is_none_or(|report| report.stopped.is_some())
        })
        .collect();
    let own = snapshot
        .problems
        .iter()
        .map(|(_, problem)| problem)
        .chain(&snapshot.refusals);
    let reported = nodes
        .iter()
        .filter_map(|node| reports.get(node))
        .flat_map(|report| &report.state.problems);
    let problems: BTreeSet<&str> = own.chain(reported).map(String::as_str).collect();
    let expected = peers(generation, &snapshot.pods);
    if !silent.is_empty() {
        let message = format!(
            "no agent is applying delays to the selected pods on these nodes: {}",
            silent.join(", ")
        );
        ("False", "NoAgent", message)
    } else if !problems.is_empty() {
        ("False", "Refused", Vec::from_iter(problems).join("; "))
    } else if nodes.is_empty() {
        (
            "False",
            "NoPods",
            "no running pod matches `spec.pods`".to_owned(),
        )
    } else if nodes
        .iter()
        .any(|node| reports[node].state.peers != expected)
    {
        (
            "False",
            "Pending",
            "the selected pods have changed, and the agents have not yet updated the delays"
                .to_owned(),
        )
    } else {
        ("True", "Held", String::new())
    }
}

/// Combines the verification results of all nodes. A single failure outweighs all successes.
fn effective<'a>(
    verifications: impl Iterator<Item = &'a VerificationResult>,
) -> (&'a str, &'a str, String) {
    verifications
        .min_by_key(|verification| {
            ["False", "True"]
                .iter()
                .position(|status| *status == verification.status)
                .unwrap_or(2)
        })
        .map_or(("Unknown", "NoProbes", String::new()), |verification| {
            (
                &verification.status,
                &verification.reason,
                verification.message.clone(),
            )
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pod_delays_validation::tests::pod;

    /// Applies `change` to a healthy state and returns the status and reason of each condition.
    fn conditions(change: impl FnOnce(&mut AggregatedStatus, &mut SelectionSnapshot)) -> String {
        let mut snapshot = SelectionSnapshot {
            pods: vec![pod("a", "eu", 1), pod("b", "us", 2)],
            ..SelectionSnapshot::default()
        };
        let report = NodeReport {
            state: NodeState {
                peers: peers(3, &snapshot.pods),
                generation: 3,
                delayed: 1,
                ..NodeState::default()
            },
            proof: Some(proof("True")),
            ..NodeReport::default()
        };
        let mut status = AggregatedStatus {
            nodes: ["node-eu", "node-us"]
                .map(|node| (node.to_owned(), report.clone()))
                .into(),
            ..AggregatedStatus::default()
        };
        change(&mut status, &mut snapshot);
        let summary =
            status.summarise(PodDelaysPhase::Active(&snapshot), 3, SystemTime::UNIX_EPOCH);
        let all = summary.conditions[1..]
            .iter()
            .map(|condition| format!("{} {}", condition.status, condition.reason));
        format!(
            "{}: {}",
            summary.delayed,
            all.collect::<Vec<_>>().join(", ")
        )
    }

    fn proof(status: &str) -> VerificationResult {
        VerificationResult {
            status: status.to_owned(),
            reason: "Pings".to_owned(),
            message: String::new(),
        }
    }

    fn us(status: &mut AggregatedStatus) -> &mut NodeReport {
        status.nodes.entry("node-us".to_owned()).or_default()
    }

    #[test]
    fn conditions_reflect_node_reports() {
        assert_eq!(conditions(|_, _| {}), "2: True Held, True Pings");
        assert_eq!(
            conditions(|status, _| _ = status.nodes.remove("node-us")),
            "1: False NoAgent, True Pings"
        );
        assert_eq!(
            conditions(|status, _| us(status).state.generation = 2),
            "1: False NoAgent, True Pings"
        );
        assert_eq!(
            conditions(|status, _| us(status).proof = Some(proof("False"))),
            "2: True Held, False Pings"
        );
        assert_eq!(
            conditions(|status, _| us(status).interruption = Some("gap".to_owned())),
            "2: True Held, True Pings, True DelaysMissing"
        );
    }

    #[test]
    fn conditions_reflect_pod_state() {
        assert_eq!(
            conditions(|_, now| now.pods.clear()),
            "0: False NoPods, Unknown NoProbes"
        );
        assert_eq!(
            conditions(|_, now| now.pods.push(pod("c", "us", 3))),
            "2: False Pending, True Pings"
        );
        assert_eq!(
            conditions(|_, now| now
                .problems
                .push(("node-eu".to_owned(), "hostNetwork".to_owned()))),
            "2: False Refused, True Pings"
        );
    }
}
