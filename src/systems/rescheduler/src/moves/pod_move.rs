//! The `PodMove` custom resource. Performs no I/O.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::cluster::{DrainPlan, Metadata};
use crate::time::{DurationWithUnit, Timestamp};

const DEFAULT_TIMEOUT: DurationWithUnit = DurationWithUnit::seconds(300);

#[derive(Debug, Clone, Deserialize)]
pub struct PodMove {
    pub metadata: Metadata,
    pub spec: MoveSpec,
    #[serde(default)]
    pub status: MoveStatus,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveSpec {
    /// The name of the Deployment whose pod is moved.
    pub workload: String,
    /// The pod to move. By default, any pod of the workload on the node `from`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod: Option<String>,
    pub from: String,
    pub to: String,
    #[serde(default)]
    pub steering: AffinityMode,
    /// The time without progress after which the move is undone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<DurationWithUnit>,
    /// True if the move reverses a harmful one. It then goes before other moves, and accepts a
    /// workload that is unready, scaling or rolling out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rollback: bool,
}

impl MoveSpec {
    pub(crate) fn timeout(&self) -> DurationWithUnit {
        self.timeout.unwrap_or(DEFAULT_TIMEOUT)
    }

    /// Returns the `PodMove` object to create for this spec.
    pub(crate) fn object(&self, metadata: &Value) -> Value {
        json!({
            "apiVersion": "longhaul.dev/v1alpha1",
            "kind": "PodMove",
            "metadata": metadata,
            "spec": self,
        })
    }
}

impl fmt::Display for MoveSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} → {}", self.workload, self.from, self.to)
    }
}

/// The kind of node affinity that the admission webhook gives the replacement pod.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum AffinityMode {
    #[default]
    Preferred,
    Required,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// Nothing has been changed yet.
    #[default]
    Pending,
    /// The old pod is detached from its `ReplicaSet`, and its replacement is starting.
    Starting,
    /// The replacement pod is serving traffic, and the old pod is being drained or evicted.
    Evicting,
    Undoing,
    Done,
    /// The move was refused, and nothing was changed.
    Refused,
    /// The move was rolled back. The old pod is back in its `ReplicaSet`, unless the message says
    /// that it was deleted meanwhile, as by a rollout.
    Undone,
    /// The move failed and was not rolled back: the old pod is gone, or is not back in its
    /// `ReplicaSet`.
    Failed,
}

impl Phase {
    pub fn is_final(self) -> bool {
        matches!(
            self,
            Self::Done | Self::Refused | Self::Undone | Self::Failed
        )
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Pending => "Pending",
            Self::Starting => "Starting",
            Self::Evicting => "Evicting",
            Self::Undoing => "Undoing",
            Self::Done => "Done",
            Self::Refused => "Refused",
            Self::Undone => "Undone",
            Self::Failed => "Failed",
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct MoveStatus {
    pub phase: Phase,
    /// A description of the current state. Empty until an executor has seen the move.
    pub message: String,
    /// True if the move is refused for a state of the workload that a rollback accepts.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub waived_by_rollback: bool,
    /// The time at which the current phase started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) subject: Option<MovedPod>,
    /// The name of the new pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replacement: Option<String>,
    /// The time since which the replacement has been serving without interruption.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) serving_since: Option<Timestamp>,
    /// The time at which the old pod, which has left its Services, may be evicted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) drained_at: Option<Timestamp>,
    /// The time until which requests may fail because the old pod exits undrained. Such failures
    /// say nothing about the new node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) handover_end: Option<Timestamp>,
}

impl MoveStatus {
    /// Returns a copy of this status in `phase`. The phase's start time is reset if the phase
    /// changes.
    pub(crate) fn enter(&self, phase: Phase, message: impl Into<String>, now: Timestamp) -> Self {
        Self {
            phase,
            message: message.into(),
            waived_by_rollback: false,
            since: self.since.filter(|_| phase == self.phase).or(Some(now)),
            ..self.clone()
        }
    }
}

/// The pod that is moved, and the state of its Deployment at the start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct MovedPod {
    /// The UID of the `PodMove`, with which the webhook annotates the replacement.
    #[serde(default)]
    pub(crate) move_uid: String,
    pub(crate) pod: String,
    pub(crate) pod_uid: String,
    pub(crate) replica_set: String,
    pub(crate) replica_set_uid: String,
    pub(crate) deployment_uid: String,
    pub(crate) generation: i64,
    pub(crate) replicas: usize,
    /// The creation time of the `ReplicaSet`'s newest pod when the move started. A replacement
    /// that the webhook has missed is one of the later pods.
    pub(crate) newest_pod: Timestamp,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) drain: Option<DrainPlan>,
    /// True if two copies may run no longer than in a rollout.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_brief: bool,
    /// True if the pod has neither a drain nor a hook.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_abrupt: bool,
    /// A description of the data that the move loses, with its owner's consent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) discards: Option<String>,
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// The API server drops the fields that the schema lacks.
    #[test]
    fn schema_has_every_field_of_the_status() {
        let time = Some(Timestamp(std::time::UNIX_EPOCH));
        let status = json!(MoveStatus {
            phase: Phase::Refused,
            message: String::new(),
            waived_by_rollback: true,
            since: time,
            subject: None,
            replacement: Some(String::new()),
            serving_since: time,
            drained_at: time,
            handover_end: time,
        });

        let text = include_bytes!("../../../../../manifests/rescheduler/podmoves.yaml");
        let kind: Value = longhaul_core::yaml::parse(text).unwrap();
        let schema = &kind["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        for field in status.as_object().unwrap().keys() {
            let known = &schema["properties"]["status"]["properties"][field];
            assert!(known.is_object(), "{field}");
        }
    }
}
