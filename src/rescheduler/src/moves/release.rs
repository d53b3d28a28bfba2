//! Detaches (releases) a pod from its `ReplicaSet`, and restores it.
//!
//! A released pod carries all the data needed to restore it, so restoring works without the
//! `PodMove`.

use serde_json::{Value, json};

use super::object::Subject;
use crate::api::{self, Api, ApiError, Patch, find, list};
use crate::cluster::{Deployment, LEAVING, Pod, ReplicaSet, TEMPLATE_HASH};
use crate::time::Timestamp;

/// The annotation that stores [`Subject::newest_pod`].
const NEWEST_POD: &str = "longhaul.dev/newest-pod";
const DELETION_COST: &str = "controller.kubernetes.io/pod-deletion-cost";

pub(super) fn release(
    api: &dyn Api,
    pod: &Pod,
    workload: &str,
    subject: &Subject,
) -> Result<(), ApiError> {
    let patch = json!({"metadata": {
        "resourceVersion": pod.metadata.resource_version,
        "labels": {TEMPLATE_HASH: null, LEAVING: pod.metadata.label(TEMPLATE_HASH)},
        "annotations": {NEWEST_POD: subject.newest_pod},
        // GitOps tools prune labelled objects that have no owner. This owner also lets the garbage
        // collector remove the pod with its Deployment.
        "ownerReferences": [{
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "name": workload,
            "uid": subject.deployment_uid,
        }],
    }});
    api.patch(api::PODS.at(&pod.metadata), Patch::Strategic, &patch)
}

/// Evicts a pod through the eviction API, which respects its disruption budget.
pub(super) fn evict(api: &dyn Api, pod: &Pod) -> Result<(), ApiError> {
    let metadata = &pod.metadata;
    let eviction = json!({
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": {"name": metadata.name, "namespace": metadata.namespace},
        "deleteOptions": {"preconditions": {"uid": metadata.uid}},
    });
    let path = format!("{}/eviction", api::PODS.at(metadata).path());
    match api.create(&path, &eviction) {
        Ok(_) | Err(ApiError::NotFound(_)) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Hands a released pod back to its `ReplicaSet`, which then deletes the replacement. If a rollout
/// has removed the `ReplicaSet`, evicts the pod once the Deployment is available without it.
pub(super) fn restore(api: &dyn Api, pod: &Pod) -> Result<(), ApiError> {
    let metadata = &pod.metadata;
    let namespace = Some(metadata.namespace.as_str());
    let hash = metadata.label(LEAVING).unwrap_or_default();
    let (_, workload) = pod.workload();
    let name = format!("{workload}-{hash}");
    let Some(replica_set) = find::<ReplicaSet>(api, api::REPLICA_SETS.named(namespace, &name))?
    else {
        return match find::<Deployment>(api, api::DEPLOYMENTS.named(namespace, workload))? {
            Some(deployment)
                if deployment.status.available_replicas >= deployment.spec.replicas =>
            {
                evict(api, pod)
            }
            _ => Ok(()),
        };
    };
    let newest = metadata.annotation(NEWEST_POD).and_then(Timestamp::parse);
    let siblings = format!(
        "{}?labelSelector={TEMPLATE_HASH}%3D{hash}",
        api::PODS.path(namespace)
    );
    for sibling in list::<Pod>(api, &siblings)? {
        if newest.is_some_and(|newest| is_replacement(&sibling, &replica_set.metadata.uid, newest))
        {
            let cost = json!({"metadata": {"annotations": {DELETION_COST: i32::MIN.to_string()}}});
            match api.patch(api::PODS.at(&sibling.metadata), Patch::Strategic, &cost) {
                Ok(()) | Err(ApiError::NotFound(_)) => {}
                Err(error) => return Err(error),
            }
        }
    }
    let owners: Vec<Value> = metadata
        .owner_references
        .iter()
        .filter(|owner| owner.kind == "Deployment")
        .map(|owner| json!({"$patch": "delete", "uid": owner.uid}))
        .collect();
    let patch = json!({"metadata": {
        "uid": metadata.uid,
        "labels": {TEMPLATE_HASH: hash, LEAVING: null},
        "annotations": {NEWEST_POD: null},
        "ownerReferences": owners,
    }});
    api.patch(api::PODS.at(metadata), Patch::Strategic, &patch)
}

/// Returns `true` if a `ReplicaSet` created this pod after the time `newest`.
pub(super) fn is_replacement(pod: &Pod, replica_set_uid: &str, newest: Timestamp) -> bool {
    pod.is_active()
        && pod.metadata.is_controlled_by(replica_set_uid)
        && pod.metadata.creation_timestamp > Some(newest)
}

/// Lists the active pods that a move has detached from their `ReplicaSet`, in one namespace or in
/// all.
pub(super) fn released_pods(api: &dyn Api, namespace: Option<&str>) -> Result<Vec<Pod>, ApiError> {
    let path = format!("{}?labelSelector={LEAVING}", api::PODS.path(namespace));
    let mut pods: Vec<Pod> = list(api, &path)?;
    pods.retain(|pod| pod.is_released() && !pod.is_terminating());
    Ok(pods)
}
