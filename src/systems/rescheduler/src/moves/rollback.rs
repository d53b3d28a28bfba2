//! Reverses harmful moves.
//!
//! A rollback is a desired state, not a list of steps: each call compares it with the pods and the
//! `PodMove` objects, and requests what is missing. It therefore survives crashes, failed attempts,
//! scaling and rollouts.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::move_validation::{AdmissionError, admit};
use super::pod_move::{AffinityMode, MoveSpec, Phase, PodMove};
use crate::api::{ApiClient, ApiError, POD_MOVES, list};
use crate::cluster::{ClusterSnapshot, Node, Pod, STEERED_TO};
use crate::time::Timestamp;

/// The pause after a failed attempt. It doubles with each failure, up to [`MAX_DOUBLINGS`] times.
const RETRY_DELAY: Duration = Duration::from_secs(2);
const MAX_DOUBLINGS: usize = 5;

/// The number of failed attempts after which another permitted node is tried.
const ATTEMPTS_PER_NODE: usize = 3;

/// The state of a workload before a move.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WorkloadCheckpoint {
    pub workload: String,
    /// The source of the move, and so the target of its rollback.
    pub from: String,
    pub to: String,
    pods_at_source: usize,
    pods_at_target: usize,
}

impl WorkloadCheckpoint {
    /// Records a workload's pods before one of them moves.
    pub fn new(snapshot: &ClusterSnapshot, workload: &str, from: &str, to: &str) -> Self {
        Self {
            workload: workload.to_owned(),
            from: from.to_owned(),
            to: to.to_owned(),
            pods_at_source: pods_on(snapshot, workload, from).count(),
            pods_at_target: pods_on(snapshot, workload, to).count(),
        }
    }

    /// Returns a pod that must leave the target of the move. Further replicas that the scheduler
    /// put there by itself may stay, once the source has its pods back.
    pub(super) fn misplaced_pod<'a>(&'a self, snapshot: &'a ClusterSnapshot) -> Option<&'a Pod> {
        let pods: Vec<&Pod> = pods_on(snapshot, &self.workload, &self.to).collect();
        if pods.len() <= self.pods_at_target {
            return None;
        }
        let is_short = pods_on(snapshot, &self.workload, &self.from).count() < self.pods_at_source;
        pods.into_iter()
            .filter(|pod| is_short || is_steered(pod))
            .max_by_key(|pod| (is_steered(pod), pod.metadata.creation_timestamp))
    }
}

/// Returns `true` if a pod runs where the webhook directed it.
pub(crate) fn is_steered(pod: &Pod) -> bool {
    pod.node().is_some() && pod.metadata.annotation(STEERED_TO) == pod.node()
}

fn is_moving(pod: &Pod, moves: &[PodMove]) -> bool {
    moves
        .iter()
        .filter(|pod_move| matches!(pod_move.status.phase, Phase::Starting | Phase::Evicting))
        .filter_map(|pod_move| pod_move.status.subject.as_ref())
        .any(|subject| subject.pod_uid == pod.metadata.uid)
}

fn pods<'a>(snapshot: &'a ClusterSnapshot, workload: &'a str) -> impl Iterator<Item = &'a Pod> {
    snapshot.pods.iter().filter(move |pod| {
        pod.metadata.namespace == snapshot.namespace
            && pod.is_active()
            && pod.workload() == ("Deployment", workload)
    })
}

fn pods_on<'a>(
    snapshot: &'a ClusterSnapshot,
    workload: &'a str,
    node: &'a str,
) -> impl Iterator<Item = &'a Pod> {
    pods(snapshot, workload).filter(move |pod| pod.node() == Some(node))
}

/// The observed state of a rollback, with a description.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RollbackProgress {
    Moving(String),
    /// A pod cannot move back at present, or its last attempt failed.
    Blocked(String),
    /// No pod of the harmful moves is left.
    Restored {
        /// Says where the workloads run now.
        placement: String,
        /// True if all their pods are ready.
        is_ready: bool,
    },
}

#[derive(Debug, Clone, Copy)]
pub struct Rollback<'a> {
    pub namespace: &'a str,
    /// The moves to reverse, in the order in which they were made.
    pub checkpoints: &'a [WorkloadCheckpoint],
    /// The start of the names of this rollback's `PodMove` objects, and of no others.
    pub prefix: &'a str,
    /// Their `ownerReferences`.
    pub owners: &'a [Value],
    /// True if requests fail. Any other node is then better than waiting for the former one.
    pub is_outage: bool,
}

impl Rollback<'_> {
    /// Returns the state of the rollback, and the moves that should be requested now.
    pub fn inspect(
        &self,
        api: &dyn ApiClient,
        now: Timestamp,
    ) -> Result<(RollbackProgress, Vec<MoveSpec>), ApiError> {
        // In this order, the pods reflect every move that is listed as finished.
        let objects: Vec<Value> = list(api, &POD_MOVES.path(Some(self.namespace)))?;
        let moves: Vec<PodMove> = objects
            .iter()
            .filter_map(|object| longhaul_core::json::from_ref::<PodMove>(object).ok())
            .collect();
        Ok(self.plan(&ClusterSnapshot::read(api, self.namespace)?, &moves, now))
    }

    /// Requests the moves that are missing. Call it until it returns
    /// [`RollbackProgress::Restored`].
    pub fn advance(
        &self,
        api: &dyn ApiClient,
        now: Timestamp,
    ) -> Result<RollbackProgress, ApiError> {
        let (progress, requests) = self.inspect(api, now)?;
        let metadata = json!({"generateName": self.prefix, "ownerReferences": self.owners});
        for spec in requests {
            api.create(
                &POD_MOVES.path(Some(self.namespace)),
                &spec.object(&metadata),
            )?;
        }
        Ok(progress)
    }

    fn plan(
        &self,
        snapshot: &ClusterSnapshot,
        moves: &[PodMove],
        now: Timestamp,
    ) -> (RollbackProgress, Vec<MoveSpec>) {
        let mut running = Vec::new();
        let mut blocked = Vec::new();
        let mut requests = Vec::new();
        for checkpoint in self.checkpoints.iter().rev() {
            let workload = &checkpoint.workload;
            let attempts = moves.iter().filter(|attempt| {
                attempt.spec.workload == *workload && attempt.metadata.name.starts_with(self.prefix)
            });
            if let Some(open) = attempts
                .clone()
                .find(|attempt| !attempt.status.phase.is_final())
            {
                running.push(match open.status.message.as_str() {
                    "" => open.spec.to_string(),
                    message => format!("{}: {message}", open.spec),
                });
                continue;
            }
            // A running move is no reason to wait, because a move back preempts it.
            if let Some(pod) = pods(snapshot, workload)
                .filter(|pod| !is_moving(pod, moves))
                .find(|pod| pod.is_released() && pod.node() != Some(&checkpoint.to))
            {
                running.push(format!(
                    "waiting for {} to return to its ReplicaSet",
                    pod.metadata.name
                ));
                continue;
            }
            let Some(pod) = checkpoint.misplaced_pod(snapshot) else {
                continue;
            };
            let failed: Vec<&PodMove> = attempts
                .filter(|attempt| attempt.status.phase != Phase::Done)
                .collect();
            if let Some(last) = failed.iter().max_by_key(|attempt| attempt.status.since) {
                let delay = RETRY_DELAY * (1 << (failed.len() - 1).min(MAX_DOUBLINGS));
                if last
                    .status
                    .since
                    .is_some_and(|since| now.since(since) < delay)
                {
                    blocked.push(format!(
                        "the move {} will be tried again: {}",
                        last.spec, last.status.message
                    ));
                    continue;
                }
            }
            // The reversal of a later move may be about to make room on the former node.
            match self.choose_move(snapshot, checkpoint, pod, failed.len(), running.is_empty()) {
                Ok(spec) => {
                    running.push(spec.to_string());
                    requests.push(spec);
                }
                Err(refusal) => blocked.push(format!(
                    "{workload} cannot return to {}: {refusal}",
                    checkpoint.from
                )),
            }
        }
        let progress = if !running.is_empty() {
            running.extend(blocked);
            RollbackProgress::Moving(running.join("; "))
        } else if blocked.is_empty() {
            self.restored(snapshot)
        } else {
            RollbackProgress::Blocked(blocked.join("; "))
        };
        (progress, requests)
    }

    /// Returns a move to the pod's former node or, if `may_divert`, to a substitute: a node of the
    /// same zone, or any node if requests fail or the former node no longer exists.
    fn choose_move(
        &self,
        snapshot: &ClusterSnapshot,
        checkpoint: &WorkloadCheckpoint,
        pod: &Pod,
        failures: usize,
        may_divert: bool,
    ) -> Result<MoveSpec, AdmissionError> {
        let back = MoveSpec {
            workload: checkpoint.workload.clone(),
            pod: Some(pod.metadata.name.clone()),
            from: checkpoint.to.clone(),
            to: checkpoint.from.clone(),
            // A preference may have lost to the scheduler's other scores.
            steering: if failures == 0 {
                AffinityMode::Preferred
            } else {
                AffinityMode::Required
            },
            timeout: None,
            rollback: true,
        };
        let former = snapshot.node(&back.to);
        let zone = former.and_then(Node::zone);
        let mut substitutes: Vec<&Node> = (snapshot.nodes.iter())
            .filter(|node| may_divert && node.metadata.name != back.to)
            .filter(|node| {
                self.is_outage || former.is_none() || (zone.is_some() && node.zone() == zone)
            })
            .collect();
        substitutes.sort_by_key(|node| node.zone() != zone);
        let substitutes = substitutes.iter().map(|node| MoveSpec {
            to: node.metadata.name.clone(),
            ..back.clone()
        });
        let turn = failures / ATTEMPTS_PER_NODE;
        let mut permitted: Vec<MoveSpec> = std::iter::once(back.clone())
            .chain(substitutes)
            .filter(|spec| admit(spec, snapshot).is_ok())
            .take(turn + 1)
            .collect();
        match turn.checked_rem(permitted.len()) {
            Some(index) => Ok(permitted.swap_remove(index)),
            None => admit(&back, snapshot).map(|_| back),
        }
    }

    fn restored(&self, snapshot: &ClusterSnapshot) -> RollbackProgress {
        let workloads = self
            .checkpoints
            .iter()
            .map(|checkpoint| &checkpoint.workload);
        let placement: Vec<String> = (workloads.clone())
            .map(|workload| {
                let mut nodes: Vec<&str> = pods(snapshot, workload).filter_map(Pod::node).collect();
                nodes.sort_unstable();
                nodes.dedup();
                if nodes.is_empty() {
                    format!("{workload} has no running pod")
                } else {
                    format!("{workload} runs on {}", nodes.join(" and "))
                }
            })
            .collect();
        RollbackProgress::Restored {
            placement: placement.join(", "),
            is_ready: workloads
                .flat_map(|workload| pods(snapshot, workload))
                .all(Pod::is_ready),
        }
    }
}
