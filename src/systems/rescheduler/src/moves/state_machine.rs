//! The state machine of a move that has started. Performs no I/O.

use std::time::Duration;

use super::pod_move::{MoveSpec, MoveStatus, MovedPod, Phase};
use super::release::{find_replacement, is_marked};
use crate::cluster::{Deployment, EndpointSlice, OVERLAP, Pod, ReplicaSet};
use crate::time::Timestamp;

/// The minimum time for which the replacement pod must serve traffic before the old pod is evicted.
const MIN_SERVING: Duration = Duration::from_secs(5);

/// The time for which a disruption budget may prolong an overlap that must be brief.
const BRIEF_EVICTION_TIMEOUT: Duration = Duration::from_secs(10);

/// The time that the proxies of all nodes need to stop routing to an evicted pod.
const HANDOVER_TIME: Duration = Duration::from_secs(4);

/// Returns the time for which the replacement serves before the old pod is retired.
pub(super) fn serving_time(is_brief: bool, min_ready_seconds: u64) -> Duration {
    let own = Duration::from_secs(min_ready_seconds);
    if is_brief { own } else { own.max(MIN_SERVING) }
}

/// The objects that a running move depends on.
#[derive(Debug, Clone, Default)]
pub(super) struct MoveObjects {
    pub(super) deployment: Option<Deployment>,
    pub(super) replica_set: Option<ReplicaSet>,
    pub(super) pods: Vec<Pod>,
    pub(super) slices: Vec<EndpointSlice>,
}

/// An idempotent action on the old pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OldPodAction {
    Release,
    Drain,
    Evict,
    Restore,
}

/// The next status, and the action to take once it is stored.
pub(super) type StepOutcome = (MoveStatus, Option<OldPodAction>);

pub(super) struct MoveStateMachine<'a> {
    pub(super) spec: &'a MoveSpec,
    pub(super) status: &'a MoveStatus,
    pub(super) pod: &'a MovedPod,
    pub(super) objects: &'a MoveObjects,
    /// True if a rollback of the same workload is waiting.
    pub(super) is_preempted: bool,
    pub(super) now: Timestamp,
}

impl<'a> MoveStateMachine<'a> {
    pub(super) fn next(&self) -> StepOutcome {
        match self.status.phase {
            Phase::Starting | Phase::Evicting => self.advance(),
            Phase::Undoing => self.continue_undo(),
            _ => (self.status.clone(), None),
        }
    }

    pub(super) fn old_pod(&self) -> Option<&'a Pod> {
        self.objects
            .pods
            .iter()
            .find(|pod| pod.metadata.uid == self.pod.pod_uid)
    }

    fn active_old_pod(&self) -> Option<&'a Pod> {
        self.old_pod().filter(|pod| pod.is_active())
    }

    fn replicas(&self) -> impl Iterator<Item = &'a Pod> {
        let uid = &self.pod.replica_set_uid;
        self.objects
            .pods
            .iter()
            .filter(move |pod| pod.metadata.is_controlled_by(uid) && !pod.has_finished())
    }

    pub(super) fn replacement(&self) -> Option<&'a Pod> {
        let pod = self.pod;
        find_replacement(
            &self.objects.pods,
            &pod.replica_set_uid,
            &pod.move_uid,
            pod.newest_pod,
        )
    }

    fn has_timed_out(&self) -> bool {
        // Draining counts as progress.
        self.status
            .since
            .max(self.status.drained_at)
            .is_some_and(|since| self.now.since(since) >= self.spec.timeout().0)
    }

    fn enter(&self, phase: Phase, message: impl Into<String>) -> MoveStatus {
        self.status.enter(phase, message, self.now)
    }

    fn advance(&self) -> StepOutcome {
        if self.status.phase == Phase::Evicting && self.active_old_pod().is_none() {
            return (self.finish(), None);
        }
        if let Some(cause) = self.obstruction() {
            return self.abandon(cause);
        }
        if self.active_old_pod().is_some_and(|pod| !pod.is_released()) {
            // A released pod that has lost its label was restored by `longhaul clear` or by hand.
            if self.status.replacement.is_some() {
                return self.abandon("the pod was returned to its ReplicaSet".to_owned());
            }
            return self.wait_or_abandon(self.status.clone(), Some(OldPodAction::Release));
        }
        let mut status = self.status.clone();
        status.replacement = self.replacement().map(|pod| pod.metadata.name.clone());
        if status.replacement != self.status.replacement {
            status.serving_since = None;
        }
        if let Some(pending) = self.pending() {
            if self.is_draining() {
                return self.abandon(
                    "the replacement or another replica stopped serving while the old pod was \
                     draining"
                        .to_owned(),
                );
            }
            status.message = pending;
            status.serving_since = None;
            return self.wait_or_abandon(status, None);
        }
        let since = *status.serving_since.get_or_insert(self.now);
        let deployment = self
            .objects
            .deployment
            .as_ref()
            .filter(|_| !self.spec.rollback);
        let min_ready = deployment.map_or(0, |deployment| deployment.spec.min_ready_seconds);
        let left = (since + serving_time(self.pod.is_brief, min_ready)).since(self.now);
        if !left.is_zero() {
            // This wait is progress. The changing message shows that to the clients.
            status.message = match left.as_secs() / 60 {
                0 => "the replacement pod has started serving".to_owned(),
                minutes => {
                    format!("the replacement pod serves; {minutes} min of minReadySeconds remain")
                }
            };
            return (status, None);
        }
        let is_overdue = status.phase == Phase::Evicting
            && status
                .since
                .is_some_and(|since| self.now.since(since) > BRIEF_EVICTION_TIMEOUT);
        if is_overdue && self.pod.is_brief && !self.spec.rollback {
            return self.abandon(format!(
                "two copies of the only replica may not run longer without {OVERLAP}: {}",
                status.message
            ));
        }
        if self.pod.is_abrupt && !is_overdue {
            status.handover_end = Some(self.now + HANDOVER_TIME);
        }
        self.retire(status)
    }

    pub(super) fn is_draining(&self) -> bool {
        (self.pod.drain.as_ref().zip(self.active_old_pod()))
            .is_some_and(|(drain, pod)| drain.has_begun(pod))
    }

    /// Drains and evicts the old pod of a move whose replacement serves.
    fn retire(&self, mut status: MoveStatus) -> StepOutcome {
        let MovedPod {
            pod,
            pod_uid,
            drain,
            ..
        } = self.pod;
        let (verb, first) = match drain {
            Some(_) => ("draining", OldPodAction::Drain),
            None => ("evicting", OldPodAction::Evict),
        };
        if status.phase != Phase::Evicting {
            return (
                status.enter(Phase::Evicting, format!("{verb} {pod}"), self.now),
                Some(first),
            );
        }
        let Some(drain) = drain.as_ref().filter(|_| self.is_draining()) else {
            return self.wait_or_abandon(status, Some(first));
        };
        if self
            .objects
            .slices
            .iter()
            .any(|slice| slice.routes_to(pod_uid))
        {
            status.message = format!("waiting for {pod} to be removed from its Services");
            return self.wait_or_abandon(status, None);
        }
        if self.now < *status.drained_at.get_or_insert(self.now + drain.time.0) {
            status.message = format!(
                "{pod} was removed from its Services, and has {} to finish its requests",
                drain.time
            );
            return (status, None);
        }
        self.wait_or_abandon(status, Some(OldPodAction::Evict))
    }

    /// Returns the reason why the move can no longer succeed, if any.
    fn obstruction(&self) -> Option<String> {
        let Some(deployment) = self
            .objects
            .deployment
            .as_ref()
            .filter(|deployment| deployment.metadata.uid == self.pod.deployment_uid)
        else {
            return Some("the Deployment was deleted".to_owned());
        };
        if self.is_preempted {
            return Some("a rollback of the workload takes priority".to_owned());
        }
        // An autoscaler must not be able to delay a rollback for ever.
        let is_sensitive = !self.spec.rollback || self.replacement().is_none();
        if is_sensitive && deployment.spec.replicas != self.pod.replicas {
            return Some("the Deployment was scaled".to_owned());
        }
        if is_sensitive && deployment.metadata.generation != self.pod.generation {
            return Some("the Deployment was changed, for example by a rollout".to_owned());
        }
        let Some(replacement) = self.replacement() else {
            let replica_set = self.objects.replica_set.as_ref()?;
            // A rollout that was under way may have scaled the ReplicaSet down.
            let others = self
                .replicas()
                .filter(|pod| pod.is_active() && pod.metadata.uid != self.pod.pod_uid);
            if others.count() >= replica_set.spec.replicas {
                return Some(
                    "the ReplicaSet already has enough pods, so it creates no replacement"
                        .to_owned(),
                );
            }
            let failure = replica_set.failure()?;
            return Some(format!("the replacement pod cannot be created: {failure}"));
        };
        match replacement.node() {
            Some(node) if node == self.spec.to => None,
            Some(_) if self.status.serving_since.is_some() => {
                Some("the replacement pod was deleted".to_owned())
            }
            Some(node) => Some(format!(
                "the scheduler put the replacement pod on {node} instead of {}",
                self.spec.to
            )),
            None => replacement
                .unschedulable()
                .map(|cause| format!("the replacement pod cannot be scheduled: {cause}")),
        }
    }

    /// Describes the condition that must still be met before the old pod is evicted, if any.
    fn pending(&self) -> Option<String> {
        let Some(replacement) = self.replacement() else {
            return Some("waiting for the replacement pod to be created".to_owned());
        };
        if !replacement.is_ready() {
            let reason = replacement
                .waiting_reason()
                .map_or_default(|reason| format!(" ({reason})"));
            return Some(format!(
                "waiting for the replacement pod to be ready{reason}"
            ));
        }
        if !self.spec.rollback
            && self.replicas().filter(|pod| pod.is_ready()).count() < self.pod.replicas
        {
            return Some("waiting for the other replicas to be ready".to_owned());
        }
        let slices = &self.objects.slices;
        slices
            .iter()
            .filter(|slice| slice.routes_to(&self.pod.pod_uid))
            .filter_map(EndpointSlice::service)
            .find(|service| {
                !slices.iter().any(|slice| {
                    slice.service() == Some(service) && slice.routes_to(&replacement.metadata.uid)
                })
            })
            .map(|service| format!("waiting for the replacement pod to join the Service {service}"))
    }

    fn wait_or_abandon(&self, status: MoveStatus, action: Option<OldPodAction>) -> StepOutcome {
        if self.has_timed_out() {
            let timeout = self.spec.timeout();
            return self.abandon(format!("no progress for {timeout}: {}", status.message));
        }
        (status, action)
    }

    /// Ends a move whose old pod has been evicted.
    fn finish(&self) -> MoveStatus {
        if self.old_pod().is_some() && !self.has_timed_out() {
            let message = format!("waiting for {} to terminate", self.pod.pod);
            return self.enter(Phase::Evicting, message);
        }
        match self
            .replacement()
            .filter(|pod| pod.node() == Some(&self.spec.to))
        {
            Some(pod) => {
                let loss = self
                    .pod
                    .discards
                    .as_ref()
                    .map(|data| format!(", discarding {data}"));
                let message = format!(
                    "{} replaced {}{}",
                    pod.metadata.name,
                    self.pod.pod,
                    loss.unwrap_or_default()
                );
                self.enter(Phase::Done, message)
            }
            None => self.enter(
                Phase::Failed,
                "the replacement pod was removed after the old pod was evicted",
            ),
        }
    }

    fn abandon(&self, cause: String) -> StepOutcome {
        match self.active_old_pod() {
            Some(pod) => (
                self.enter(Phase::Undoing, cause),
                pod.is_released().then_some(OldPodAction::Restore),
            ),
            None => (
                self.enter(Phase::Failed, format!("{cause}, and the old pod is gone")),
                None,
            ),
        }
    }

    /// Ends an undo. The `ReplicaSet` decides which pod is surplus, so this reports what is left.
    fn finish_undo(&self) -> MoveStatus {
        let is_gone = self.active_old_pod().is_none();
        let survivor = self
            .replacement()
            .filter(|pod| pod.node() == Some(&self.spec.to));
        let mut parts = vec![self.status.message.clone()];
        parts.extend(is_gone.then(|| format!("{} has since been deleted", self.pod.pod)));
        parts
            .extend(survivor.map(|pod| format!("{} stays on {}", pod.metadata.name, self.spec.to)));
        let phase = if is_gone && survivor.is_some() {
            Phase::Failed
        } else {
            Phase::Undone
        };
        self.enter(phase, parts.join("; "))
    }

    fn continue_undo(&self) -> StepOutcome {
        let old = self.active_old_pod();
        let wanted = self
            .objects
            .replica_set
            .as_ref()
            .map(|set| set.spec.replicas);
        let is_adopted =
            old.is_none_or(|pod| !pod.is_released() && pod.metadata.controller().is_some());
        let is_settled =
            is_adopted && wanted.is_none_or(|wanted| self.replicas().count() <= wanted);
        let action = old
            .filter(|pod| pod.is_released())
            .map(|_| OldPodAction::Restore);
        let message = &self.status.message;
        if is_settled && !self.has_timed_out() && self.replacement().is_some_and(is_marked) {
            (self.status.clone(), None)
        } else if is_settled || (self.has_timed_out() && is_adopted) {
            (self.finish_undo(), None)
        } else if self.has_timed_out() {
            // The executor keeps trying to restore the pod, as it does for every released pod
            // without a move.
            let message = format!("{message}; {} is not back in its ReplicaSet", self.pod.pod);
            (self.enter(Phase::Failed, message), action)
        } else {
            (self.status.clone(), action)
        }
    }
}
