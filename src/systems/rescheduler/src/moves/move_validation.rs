//! Checks a requested move against the cluster and chooses its pod. Performs no I/O.

use super::MoveImpact;
use super::pod_move::{MoveSpec, MovedPod};
use crate::cluster::{
    ClusterSnapshot, DrainPlan, MoveBlocker, Pod, PodAssignment, SchedulingObstacle,
};
use crate::time::DurationWithUnit;

/// The drain time in a rollback. It is short, because open connections stay with the harmful pod.
const ROLLBACK_DRAIN: DurationWithUnit = DurationWithUnit::seconds(5);

/// The reason why a move is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum AdmissionError {
    #[error("there is no running workload `{0}` in the namespace")]
    NoWorkload(String),
    #[error("there is no node `{0}`")]
    NoNode(String),
    #[error("no node has the label topology.kubernetes.io/zone={0}")]
    EmptyZone(String),
    #[error("`{0}` is both source and target of the move")]
    SameNode(String),
    #[error("the workload has no pod on {from}; its pods run on {nodes}")]
    NoPod { from: String, nodes: String },
    #[error("the pod {pod} is not running on {from}")]
    PodGone { pod: String, from: String },
    #[error("{0}{advice}", advice = advice(.0))]
    Immovable(MoveBlocker),
    #[error(transparent)]
    Obstacle(#[from] SchedulingObstacle),
}

impl AdmissionError {
    /// Returns `true` if the reason is a state of the workload that a rollback accepts.
    pub(crate) fn is_waived_by_rollback(&self) -> bool {
        matches!(
            self,
            Self::Immovable(MoveBlocker::Unready | MoveBlocker::Changing | MoveBlocker::Paused)
        )
    }
}

impl From<MoveBlocker> for AdmissionError {
    fn from(reason: MoveBlocker) -> Self {
        Self::Immovable(reason)
    }
}

fn advice(reason: &MoveBlocker) -> String {
    reason.consent().map_or_default(|annotation| {
        format!("; to accept that, annotate the Deployment with {annotation}")
    })
}

fn blocker(
    spec: &MoveSpec,
    snapshot: &ClusterSnapshot,
    pod: &Pod,
    replicas: &[usize],
) -> Option<MoveBlocker> {
    if pod.is_released() {
        return Some(MoveBlocker::Changing);
    }
    let mut blockers = snapshot.blockers(pod, replicas).into_iter();
    blockers.find(|reason| !spec.rollback || reason.blocks_rollback())
}

pub(crate) fn admit(
    spec: &MoveSpec,
    snapshot: &ClusterSnapshot,
) -> Result<MovedPod, AdmissionError> {
    let workloads = snapshot.workloads();
    let replicas = workloads
        .get(&spec.workload)
        .filter(|_| !spec.workload.contains('/'))
        .ok_or_else(|| AdmissionError::NoWorkload(spec.workload.clone()))?;
    let to = snapshot
        .nodes
        .iter()
        .position(|node| node.metadata.name == spec.to)
        .ok_or_else(|| AdmissionError::NoNode(spec.to.clone()))?;
    if spec.from == spec.to {
        return Err(AdmissionError::SameNode(spec.to.clone()));
    }
    let pods = replicas
        .iter()
        .map(|index| (*index, &snapshot.pods[*index]));
    let (index, pod) = pods
        .clone()
        .filter(|(_, pod)| pod.node() == Some(&spec.from))
        .filter(|(_, pod)| {
            spec.pod
                .as_ref()
                .is_none_or(|name| *name == pod.metadata.name)
        })
        .min_by_key(|(_, pod)| blocker(spec, snapshot, pod, replicas).is_some())
        .ok_or_else(|| {
            if let Some(pod) = spec.pod.clone() {
                return AdmissionError::PodGone {
                    pod,
                    from: spec.from.clone(),
                };
            }
            let mut nodes: Vec<&str> = pods.clone().filter_map(|(_, pod)| pod.node()).collect();
            nodes.sort_unstable();
            nodes.dedup();
            AdmissionError::NoPod {
                from: spec.from.clone(),
                nodes: nodes.join(", "),
            }
        })?;
    if let Some(reason) = blocker(spec, snapshot, pod, replicas) {
        return Err(reason.into());
    }
    let assignment = PodAssignment::new(snapshot);
    assignment.constraints(index).check(&snapshot.nodes[to])?;
    assignment.check_room(index, to, 100)?;

    let (Some(deployment), Some(replica_set), Some(newest_pod)) = (
        snapshot.deployment(&spec.workload),
        pod.metadata.controller(),
        pods.filter_map(|(_, pod)| pod.metadata.creation_timestamp)
            .max(),
    ) else {
        return Err(MoveBlocker::Changing.into());
    };
    let drain = snapshot.drain(pod, deployment).unwrap_or_default();
    let impact = MoveImpact::new(snapshot, pod, &spec.to, None);
    Ok(MovedPod {
        is_brief: impact.is_brief,
        is_abrupt: impact.may_lose_requests,
        move_uid: String::new(),
        drain: drain.map(|drain| DrainPlan {
            time: if spec.rollback {
                ROLLBACK_DRAIN
            } else {
                drain.time
            },
            ..drain
        }),
        discards: snapshot.local_data(pod).map(|data| data.to_string()),
        pod: pod.metadata.name.clone(),
        pod_uid: pod.metadata.uid.clone(),
        replica_set: replica_set.name.clone(),
        replica_set_uid: replica_set.uid.clone(),
        deployment_uid: deployment.metadata.uid.clone(),
        generation: deployment.metadata.generation,
        replicas: deployment.spec.replicas,
        newest_pod,
    })
}
