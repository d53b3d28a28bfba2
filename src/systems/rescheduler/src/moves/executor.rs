//! Carries out the `PodMove` objects of one namespace.
//!
//! Moves run one at a time. Rollbacks do not queue: they start as soon as their
//! workload is free, and other moves wait for them.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use super::move_validation::{AdmissionError, admit};
use super::pod_move::{MoveStatus, MovedPod, Phase, PodMove};
use super::release::{
    drain, evict, recount_budget, release, released_pods, restore_once_serving, unmark_survivors,
};
use super::state_machine::{MoveObjects, MoveStateMachine, OldPodAction};
use super::webhook_decisions::{MoveTarget, SharedWebhookState};
use crate::api::{self, ApiClient, ApiError, POD_MOVES, PatchKind, find, list, status_patch};
use crate::cluster::{ClusterSnapshot, Metadata};
use crate::controller::Metrics;
use crate::kubernetes_events::{KubernetesEvent, publish};
use crate::time::Timestamp;

/// How long the next move waits for the admission webhook to be reachable, or for its workload's
/// replicas to be ready.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(15);

/// Number of finished moves to keep in each namespace.
const HISTORY: usize = 100;

pub struct PodMoveExecutor<'a> {
    api: &'a dyn ApiClient,
    namespace: &'a str,
    webhook: &'a SharedWebhookState,
    metrics: &'a Metrics,
    /// The time of the first attempt to start each pending move, by UID.
    first_tried: BTreeMap<String, Timestamp>,
}

impl<'a> PodMoveExecutor<'a> {
    pub fn new(
        api: &'a dyn ApiClient,
        namespace: &'a str,
        webhook: &'a SharedWebhookState,
        metrics: &'a Metrics,
    ) -> Self {
        Self {
            api,
            namespace,
            webhook,
            metrics,
            first_tried: BTreeMap::new(),
        }
    }

    /// Advances the running moves by one step. Returns `true` if there is unfinished work. An
    /// error in one move does not hold up the others.
    pub fn tick(&mut self, now: Timestamp) -> Result<bool, ApiError> {
        let open = match self.open_moves(now) {
            // The namespace, or the role binding in it, does not exist.
            Err(error @ ApiError::Forbidden(_)) => {
                tracing::debug!(%error, self.namespace, "access to the namespace is forbidden");
                self.webhook.retain_targets(self.namespace, |_| false);
                return Ok(false);
            }
            open => open?,
        };
        let is_busy = self
            .clean_up(&open)
            .map(|has_leftovers| has_leftovers || !open.is_empty());
        self.run_queue(open, now).and(is_busy)
    }

    fn run_queue(&mut self, mut open: Vec<PodMove>, now: Timestamp) -> Result<(), ApiError> {
        self.first_tried
            .retain(|uid, _| open.iter().any(|open| open.metadata.uid == *uid));
        open.sort_by_key(|pod_move| {
            (
                pod_move.status.phase == Phase::Pending,
                !pod_move.spec.rollback,
                pod_move.metadata.creation_timestamp,
            )
        });
        let mut result = Ok(());
        for (index, current) in open.iter().enumerate() {
            let PodMove { spec, status, .. } = current;
            let is_queued = open[..index]
                .iter()
                .any(|earlier| !spec.rollback || earlier.spec.workload == spec.workload);
            let is_preempted = !spec.rollback
                && open
                    .iter()
                    .any(|other| other.spec.rollback && other.spec.workload == spec.workload);
            result = result.and(match &status.subject {
                Some(pod) => self.advance(current, pod, is_preempted, now),
                None if is_queued => self.store(
                    current,
                    &status.enter(Phase::Pending, "waiting for earlier moves to finish", now),
                ),
                None => self.start(current, now),
            });
        }
        result
    }

    /// Lists the unfinished moves of a namespace, and deletes old finished ones.
    fn open_moves(&self, now: Timestamp) -> Result<Vec<PodMove>, ApiError> {
        let namespace = self.namespace;
        let mut moves = Vec::new();
        for object in list::<Value>(self.api, &POD_MOVES.path(Some(namespace)))? {
            match longhaul_core::json::from_ref::<PodMove>(&object) {
                Ok(pod_move) => moves.push(pod_move),
                Err(error) => self.refuse_unreadable(&object, &error, now)?,
            }
        }
        let (mut finished, open): (Vec<_>, Vec<_>) = moves
            .into_iter()
            .partition(|pod_move| pod_move.status.phase.is_final());
        self.webhook.retain_targets(namespace, |uid| {
            open.iter().any(|open| open.metadata.uid == uid)
        });
        finished.sort_by_key(|pod_move| std::cmp::Reverse(pod_move.status.since));
        for old in finished.iter().skip(HISTORY) {
            self.api.delete(&POD_MOVES.at(&old.metadata).path())?;
        }
        Ok(open)
    }

    /// Hands the pods of deleted moves back to their `ReplicaSet`, and removes the marks of undone
    /// moves. Returns `true` if there was anything to do.
    fn clean_up(&self, open: &[PodMove]) -> Result<bool, ApiError> {
        let namespace = self.namespace;
        let mut abandoned = released_pods(self.api, Some(namespace))?;
        abandoned.retain(|pod| {
            !open
                .iter()
                .filter_map(|pod_move| pod_move.status.subject.as_ref())
                .any(|moved_pod| moved_pod.pod_uid == pod.metadata.uid)
        });
        for pod in &abandoned {
            if let Err(error) = restore_once_serving(self.api, pod) {
                tracing::warn!(%error, namespace, pod.metadata.name, "cannot return a pod to its ReplicaSet");
            }
        }
        Ok(unmark_survivors(self.api, namespace)? || !abandoned.is_empty())
    }

    fn refuse_unreadable(
        &self,
        object: &Value,
        error: &serde_json::Error,
        now: Timestamp,
    ) -> Result<(), ApiError> {
        let Ok(metadata) = longhaul_core::json::from_ref::<Metadata>(&object["metadata"]) else {
            return Ok(());
        };
        if !object["status"].is_null() {
            return Ok(());
        }
        let status = MoveStatus::default().enter(Phase::Refused, error.to_string(), now);
        let patch = status_patch(&metadata, &status);
        self.api
            .patch(POD_MOVES.at(&metadata), PatchKind::Status, &patch)
    }

    fn start(&mut self, pod_move: &PodMove, now: Timestamp) -> Result<(), ApiError> {
        let PodMove {
            metadata,
            spec,
            status,
        } = pod_move;
        let first_since = self.first_tried.entry(metadata.uid.clone()).or_insert(now);
        let retry = if now.since(*first_since) < ADMISSION_TIMEOUT {
            Phase::Pending
        } else {
            Phase::Refused
        };
        let next = match admit(spec, &ClusterSnapshot::read(self.api, &metadata.namespace)?) {
            Ok(pod) if self.is_webhook_reachable(pod_move) => {
                let message = format!("detaching {} from its ReplicaSet", pod.pod);
                MoveStatus {
                    subject: Some(MovedPod {
                        move_uid: metadata.uid.clone(),
                        ..pod
                    }),
                    ..status.enter(Phase::Starting, message, now)
                }
            }
            Ok(_) => status.enter(
                retry,
                "the API server cannot reach the rescheduler's webhook, which places the \
                 replacement pod on the target node; allow the API server to connect to port 9443 \
                 of the rescheduler's pod",
                now,
            ),
            Err(refusal) => {
                let phase = match &refusal {
                    AdmissionError::Immovable(reason) if reason.is_transient() => retry,
                    _ => Phase::Refused,
                };
                MoveStatus {
                    waived_by_rollback: refusal.is_waived_by_rollback(),
                    ..status.enter(phase, refusal.to_string(), now)
                }
            }
        };
        self.store(pod_move, &next)
    }

    fn is_webhook_reachable(&self, pod_move: &PodMove) -> bool {
        let metadata = &pod_move.metadata;
        self.webhook.is_reached_by(&metadata.uid, || {
            let patch = status_patch(metadata, &pod_move.status);
            if let Err(error) =
                self.api
                    .patch(POD_MOVES.at(metadata), PatchKind::StatusDryRun, &patch)
            {
                tracing::warn!(%error, "cannot check that the API server reaches the webhook");
            }
        })
    }

    fn advance(
        &self,
        pod_move: &PodMove,
        moved_pod: &MovedPod,
        is_preempted: bool,
        now: Timestamp,
    ) -> Result<(), ApiError> {
        let PodMove { spec, status, .. } = pod_move;
        let namespace = Some(pod_move.metadata.namespace.as_str());
        let objects = MoveObjects {
            deployment: find(self.api, api::DEPLOYMENTS.named(namespace, &spec.workload))?,
            replica_set: find(
                self.api,
                api::REPLICA_SETS.named(namespace, &moved_pod.replica_set),
            )?,
            pods: list(self.api, &api::PODS.path(namespace))?,
            slices: list(self.api, &api::SLICES.path(namespace))?,
        };
        let step = MoveStateMachine {
            spec,
            status,
            pod: moved_pod,
            objects: &objects,
            is_preempted,
            now,
        };
        let (next, action) = step.next();
        let Metadata { namespace, uid, .. } = &pod_move.metadata;
        if next.phase == Phase::Starting && next.replacement.is_none() {
            let target = MoveTarget {
                namespace: namespace.clone(),
                replica_set_uid: moved_pod.replica_set_uid.clone(),
                node: spec.to.clone(),
                affinity: spec.steering,
            };
            self.webhook.add_target(uid, target);
        } else {
            self.webhook.retain_targets(namespace, |other| other != uid);
        }
        self.store(pod_move, &next)?;
        let recount = || {
            step.replacement()
                .map_or(Ok(()), |pod| recount_budget(self.api, pod, moved_pod))
        };
        if next.phase == Phase::Evicting && step.is_draining() {
            // The step that began the drain may have been interrupted.
            recount()?;
        }
        let (Some(action), Some(pod)) = (action, step.old_pod()) else {
            return Ok(());
        };
        let result = match action {
            OldPodAction::Release => release(self.api, pod, &spec.workload, moved_pod),
            OldPodAction::Drain => drain(self.api, pod, moved_pod).and_then(|()| recount()),
            OldPodAction::Evict => evict(self.api, pod),
            OldPodAction::Restore => restore_once_serving(self.api, pod),
        };
        match result {
            // The next tick sees the new state of the pod.
            Ok(()) | Err(ApiError::Conflict(_)) => Ok(()),
            Err(error) if action == OldPodAction::Restore => Err(error),
            // The status message explains the wait, and also the rollback if the move then times
            // out.
            Err(error) => {
                let blocked = next.enter(next.phase, error.to_string(), now);
                let stored = PodMove {
                    status: next,
                    ..pod_move.clone()
                };
                self.store(&stored, &blocked)
            }
        }
    }

    /// Writes the status if it has changed, and reports any change of phase.
    fn store(&self, pod_move: &PodMove, status: &MoveStatus) -> Result<(), ApiError> {
        if *status == pod_move.status {
            return Ok(());
        }
        let metadata = &pod_move.metadata;
        let patch = status_patch(metadata, status);
        self.api
            .patch(POD_MOVES.at(metadata), PatchKind::Status, &patch)?;
        if status.phase != pod_move.status.phase {
            let event = KubernetesEvent {
                reason: status.phase.name(),
                note: format!("{}: {}", pod_move.spec, status.message),
                is_warning: !matches!(
                    status.phase,
                    Phase::Starting | Phase::Evicting | Phase::Done
                ),
            };
            publish(self.api, "PodMove", metadata, &event);
            if status.phase.is_final() {
                self.metrics.count_move(&metadata.namespace, status.phase);
            }
        }
        Ok(())
    }
}
