//! Checks a requested move against the cluster and chooses its pod. Performs no I/O.

use super::object::{MoveSpec, Subject};
use crate::cluster::{Immovable, Layout, Obstacle, Snapshot};

/// The reason why a move is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("there is no running workload `{0}` in the namespace")]
    NoWorkload(String),
    #[error("there is no node `{0}`")]
    NoNode(String),
    #[error("no node has the label topology.kubernetes.io/zone={0}")]
    EmptyZone(String),
    #[error("`{0}` is both source and target")]
    SameNode(String),
    #[error("it has no pod on {from}; its pods run on {nodes}")]
    NoPod { from: String, nodes: String },
    #[error(transparent)]
    Immovable(#[from] Immovable),
    #[error(transparent)]
    Obstacle(#[from] Obstacle),
}

pub(crate) fn admit(spec: &MoveSpec, snapshot: &Snapshot) -> Result<Subject, Refusal> {
    let workloads = snapshot.workloads();
    let replicas = workloads
        .get(&spec.workload)
        .filter(|_| !spec.workload.contains('/'))
        .ok_or_else(|| Refusal::NoWorkload(spec.workload.clone()))?;
    let to = snapshot
        .nodes
        .iter()
        .position(|node| node.metadata.name == spec.to)
        .ok_or_else(|| Refusal::NoNode(spec.to.clone()))?;
    if spec.from == spec.to {
        return Err(Refusal::SameNode(spec.to.clone()));
    }
    let pods = replicas
        .iter()
        .map(|index| (*index, &snapshot.pods[*index]));
    let (index, pod) = pods
        .clone()
        .filter(|(_, pod)| pod.node() == Some(&spec.from))
        .min_by_key(|(_, pod)| snapshot.check_movable(pod, replicas).is_err())
        .ok_or_else(|| {
            let mut nodes: Vec<&str> = pods.clone().filter_map(|(_, pod)| pod.node()).collect();
            nodes.sort_unstable();
            nodes.dedup();
            Refusal::NoPod {
                from: spec.from.clone(),
                nodes: nodes.join(", "),
            }
        })?;
    snapshot.check_movable(pod, replicas)?;
    let layout = Layout::new(snapshot);
    layout.constraints(index).check(&snapshot.nodes[to])?;
    layout.check_room(index, to, 100)?;

    let (Some(deployment), Some(replica_set), Some(newest_pod)) = (
        snapshot.deployment(&spec.workload),
        pod.metadata.controller(),
        pods.filter_map(|(_, pod)| pod.metadata.creation_timestamp)
            .max(),
    ) else {
        return Err(Immovable::Changing.into());
    };
    Ok(Subject {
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
