//! The state machine of a move that has started. Performs no I/O.

use std::time::Duration;

use super::object::{MoveSpec, MoveStatus, Phase, Subject};
use super::release::is_replacement;
use crate::cluster::{Deployment, EndpointSlice, Pod, ReplicaSet};
use crate::time::Timestamp;

/// The minimum time for which the replacement pod must serve traffic before the old pod is evicted.
const MIN_SERVING: Duration = Duration::from_secs(5);

/// The objects that a running move depends on.
#[derive(Debug, Clone, Default)]
pub(super) struct View {
    pub(super) deployment: Option<Deployment>,
    pub(super) replica_set: Option<ReplicaSet>,
    pub(super) pods: Vec<Pod>,
    pub(super) slices: Vec<EndpointSlice>,
}

/// An idempotent action on the old pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Release,
    Evict,
    Restore,
}

/// The next status, and the action to take once it is stored.
pub(super) type Outcome = (MoveStatus, Option<Action>);

pub(super) struct Step<'a> {
    pub(super) spec: &'a MoveSpec,
    pub(super) status: &'a MoveStatus,
    pub(super) subject: &'a Subject,
    pub(super) view: &'a View,
    pub(super) now: Timestamp,
}

impl<'a> Step<'a> {
    pub(super) fn next(&self) -> Outcome {
        match self.status.phase {
            Phase::Starting | Phase::Evicting => self.advance(),
            Phase::Undoing => self.continue_undo(),
            _ => (self.status.clone(), None),
        }
    }

    pub(super) fn old_pod(&self) -> Option<&'a Pod> {
        self.view
            .pods
            .iter()
            .find(|pod| pod.metadata.uid == self.subject.pod_uid)
    }

    fn active_old_pod(&self) -> Option<&'a Pod> {
        self.old_pod().filter(|pod| pod.is_active())
    }

    fn replicas(&self) -> impl Iterator<Item = &'a Pod> {
        let uid = &self.subject.replica_set_uid;
        self.view
            .pods
            .iter()
            .filter(move |pod| pod.metadata.is_controlled_by(uid) && !pod.has_finished())
    }

    /// Returns the replacement pod. If the `ReplicaSet` has created several pods since the move
    /// started, prefers one on the target node, and then one that is not scheduled yet.
    fn replacement(&self) -> Option<&'a Pod> {
        self.replicas()
            .filter(|pod| {
                is_replacement(pod, &self.subject.replica_set_uid, self.subject.newest_pod)
            })
            .max_by_key(|pod| (pod.node() == Some(&self.spec.to), pod.node().is_none()))
    }

    fn has_timed_out(&self) -> bool {
        self.status
            .since
            .is_some_and(|since| self.now.since(since) >= self.spec.timeout().0)
    }

    fn enter(&self, phase: Phase, message: impl Into<String>) -> MoveStatus {
        self.status.enter(phase, message, self.now)
    }

    fn advance(&self) -> Outcome {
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
            return self.wait_or_abandon(self.status.clone(), Some(Action::Release));
        }
        let mut status = self.status.clone();
        status.replacement = self.replacement().map(|pod| pod.metadata.name.clone());
        if status.replacement != self.status.replacement {
            status.serving_since = None;
        }
        if let Some(pending) = self.pending() {
            status.message = pending;
            status.serving_since = None;
            return self.wait_or_abandon(status, None);
        }
        let since = *status.serving_since.get_or_insert(self.now);
        let deployment = self.view.deployment.as_ref();
        let min_ready = deployment.map_or(0, |deployment| deployment.spec.min_ready_seconds);
        if self.now.since(since) < MIN_SERVING.max(Duration::from_secs(min_ready)) {
            "the replacement has begun to serve".clone_into(&mut status.message);
            return self.wait_or_abandon(status, None);
        }
        if status.phase == Phase::Evicting {
            return self.wait_or_abandon(status, Some(Action::Evict));
        }
        let message = format!("evicting {}", self.subject.pod);
        (
            status.enter(Phase::Evicting, message, self.now),
            Some(Action::Evict),
        )
    }

    /// Returns the reason why the move can no longer succeed, if any.
    fn obstruction(&self) -> Option<String> {
        let Some(deployment) = self
            .view
            .deployment
            .as_ref()
            .filter(|deployment| deployment.metadata.uid == self.subject.deployment_uid)
        else {
            return Some("the Deployment was deleted".to_owned());
        };
        if deployment.spec.replicas != self.subject.replicas {
            return Some("the Deployment was scaled".to_owned());
        }
        if deployment.metadata.generation != self.subject.generation {
            return Some("the Deployment was changed, as by a rollout".to_owned());
        }
        let Some(replacement) = self.replacement() else {
            let failure = self.view.replica_set.as_ref()?.failure()?;
            return Some(format!("no replacement can be created: {failure}"));
        };
        match replacement.node() {
            Some(node) if node == self.spec.to => None,
            Some(node) => Some(format!(
                "the scheduler put the replacement on {node} instead of {}",
                self.spec.to
            )),
            None => replacement
                .unschedulable()
                .map(|cause| format!("the replacement cannot be scheduled: {cause}")),
        }
    }

    /// Describes the condition that must still be met before the old pod is evicted, if any.
    fn pending(&self) -> Option<String> {
        let Some(replacement) = self.replacement() else {
            return Some("waiting for the replacement".to_owned());
        };
        if !replacement.is_ready() {
            let reason = replacement
                .waiting_reason()
                .map(|reason| format!(" ({reason})"))
                .unwrap_or_default();
            return Some(format!("waiting for the replacement to be ready{reason}"));
        }
        if self.replicas().filter(|pod| pod.is_ready()).count() < self.subject.replicas {
            return Some("waiting for the other replicas to be ready".to_owned());
        }
        let slices = &self.view.slices;
        slices
            .iter()
            .filter(|slice| slice.routes_to(&self.subject.pod_uid))
            .filter_map(EndpointSlice::service)
            .find(|service| {
                !slices.iter().any(|slice| {
                    slice.service() == Some(service) && slice.routes_to(&replacement.metadata.uid)
                })
            })
            .map(|service| format!("waiting for the replacement to join the Service {service}"))
    }

    fn wait_or_abandon(&self, status: MoveStatus, action: Option<Action>) -> Outcome {
        if self.has_timed_out() {
            let timeout = self.spec.timeout();
            return self.abandon(format!("no progress for {timeout}: {}", status.message));
        }
        (status, action)
    }

    /// Ends a move whose old pod has been evicted.
    fn finish(&self) -> MoveStatus {
        if self.old_pod().is_some() && !self.has_timed_out() {
            let message = format!("waiting for {} to terminate", self.subject.pod);
            return self.enter(Phase::Evicting, message);
        }
        match self
            .replacement()
            .filter(|pod| pod.node() == Some(&self.spec.to))
        {
            Some(pod) => self.enter(
                Phase::Done,
                format!("{} replaced {}", pod.metadata.name, self.subject.pod),
            ),
            None => self.enter(
                Phase::Failed,
                "the replacement was removed after the eviction",
            ),
        }
    }

    fn abandon(&self, cause: String) -> Outcome {
        match self.active_old_pod() {
            Some(pod) => (
                self.enter(Phase::Undoing, cause),
                pod.is_released().then_some(Action::Restore),
            ),
            None => (
                self.enter(Phase::Failed, format!("{cause}, and the old pod is gone")),
                None,
            ),
        }
    }

    fn continue_undo(&self) -> Outcome {
        let old = self.active_old_pod();
        let wanted = self.view.replica_set.as_ref().map(|set| set.spec.replicas);
        let is_settled = old
            .is_none_or(|pod| !pod.is_released() && pod.metadata.controller().is_some())
            && wanted.is_none_or(|wanted| self.replicas().count() <= wanted);
        let action = old.filter(|pod| pod.is_released()).map(|_| Action::Restore);
        let message = &self.status.message;
        if is_settled || (self.has_timed_out() && action.is_none()) {
            let message = match old {
                Some(_) => message.clone(),
                None => format!("{message}; {} has since been deleted", self.subject.pod),
            };
            (self.enter(Phase::Undone, message), None)
        } else if self.has_timed_out() {
            // The executor keeps trying to restore the pod, as it does for every released pod
            // without a move.
            let message = format!(
                "{message}; {} is not back in its ReplicaSet",
                self.subject.pod
            );
            (self.enter(Phase::Failed, message), action)
        } else {
            (self.status.clone(), action)
        }
    }
}
