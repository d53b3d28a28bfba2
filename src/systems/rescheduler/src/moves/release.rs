//! Detaches (releases) a pod from its `ReplicaSet` and its Services, and restores it.
//!
//! A released pod carries all the data needed to restore it, so restoring works without the
//! `PodMove`.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::pod_move::MovedPod;
use super::webhook_decisions::CREATED_FOR;
use crate::api::{self, ApiClient, ApiError, PatchKind, find, list};
use crate::cluster::{Deployment, EndpointSlice, LEAVING, Pod, ReplicaSet, Service, TEMPLATE_HASH};
use crate::time::Timestamp;

/// The annotation that stores [`MovedPod::newest_pod`].
const NEWEST_POD: &str = "longhaul.dev/newest-pod";
/// The annotation that stores [`MovedPod::move_uid`].
const RELEASED_FOR: &str = "longhaul.dev/released-for";
/// The annotation that stores, as JSON, the labels that draining removes.
const SERVICE_LABELS: &str = "longhaul.dev/service-labels";
/// The annotation of a replacement that names the drained pod.
const REPLACES: &str = "longhaul.dev/replaces";
/// The label of a replacement whose deletion cost an undo has lowered.
const SURPLUS: &str = "longhaul.dev/surplus";
const DELETION_COST: &str = "controller.kubernetes.io/pod-deletion-cost";
const LOWEST_COST: &str = "-2147483648";

pub(super) fn release(
    api: &dyn ApiClient,
    pod: &Pod,
    workload: &str,
    moved_pod: &MovedPod,
) -> Result<(), ApiError> {
    let patch = json!({"metadata": {
        "resourceVersion": pod.metadata.resource_version,
        "labels": {TEMPLATE_HASH: null, LEAVING: pod.metadata.label(TEMPLATE_HASH)},
        "annotations": {
            NEWEST_POD: moved_pod.newest_pod,
            RELEASED_FOR: moved_pod.move_uid,
            SERVICE_LABELS: moved_pod.drain.as_ref().map(|drain| json!(drain.labels).to_string()),
        },
        // Without a controller, GitOps tools would prune the pod, `kubectl drain` would refuse it,
        // and the garbage collector would not remove it with its Deployment.
        "ownerReferences": [
            {"$patch": "delete", "uid": moved_pod.replica_set_uid},
            {
                "apiVersion": "apps/v1",
                "kind": "Deployment",
                "name": workload,
                "uid": moved_pod.deployment_uid,
                "controller": true,
            },
        ],
    }});
    api.patch(api::PODS.at(&pod.metadata), PatchKind::Strategic, &patch)
}

/// Takes a released pod out of its Services. That may also hide it from its disruption budget, so
/// the budget must first allow a dry run of the eviction.
pub(super) fn drain(api: &dyn ApiClient, pod: &Pod, moved_pod: &MovedPod) -> Result<(), ApiError> {
    request_eviction(api, pod, &["All"])?;
    let labels: Value = (moved_pod.drain.iter())
        .flat_map(|drain| drain.labels.keys())
        .map(|key| (key, Value::Null))
        .collect();
    let version = &pod.metadata.resource_version;
    let patch = json!({"metadata": {"resourceVersion": version, "labels": labels}});
    api.patch(api::PODS.at(&pod.metadata), PatchKind::Strategic, &patch)
}

/// Makes Kubernetes recount a disruption budget after [`drain`], by changing the replacement. It
/// only looks at the budgets that select a changed pod, so it would go on counting the drained one.
pub(super) fn recount_budget(
    api: &dyn ApiClient,
    replacement: &Pod,
    pod: &MovedPod,
) -> Result<(), ApiError> {
    if replacement.metadata.annotation(REPLACES) == Some(&pod.pod) {
        return Ok(());
    }
    let patch = json!({"metadata": {"annotations": {REPLACES: pod.pod}}});
    api.patch(
        api::PODS.at(&replacement.metadata),
        PatchKind::Strategic,
        &patch,
    )
}

/// Evicts a pod through the eviction API, which respects its disruption budget.
pub(super) fn evict(api: &dyn ApiClient, pod: &Pod) -> Result<(), ApiError> {
    request_eviction(api, pod, &[])
}

fn request_eviction(api: &dyn ApiClient, pod: &Pod, dry_run: &[&str]) -> Result<(), ApiError> {
    let metadata = &pod.metadata;
    let eviction = json!({
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": {"name": metadata.name, "namespace": metadata.namespace},
        "deleteOptions": {"preconditions": {"uid": metadata.uid}, "dryRun": dry_run},
    });
    let path = format!("{}/eviction", api::PODS.at(metadata).path());
    match api.create(&path, &eviction) {
        Ok(_) | Err(ApiError::NotFound(_)) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Takes the next step towards [`restore`]. A drained pod must serve again before it returns to its
/// `ReplicaSet`, because that deletes the replacement at once.
pub(super) fn restore_once_serving(api: &dyn ApiClient, pod: &Pod) -> Result<(), ApiError> {
    let labels = service_labels(pod);
    if labels.keys().any(|key| pod.metadata.label(key).is_none()) {
        return rejoin_services(api, pod);
    }
    if !labels.is_empty() && pod.is_ready() && is_rejoining(api, pod)? {
        return Ok(());
    }
    restore(api, pod)
}

/// Returns `true` if a Service that selects the pod has endpoints, but does not route to it yet.
fn is_rejoining(api: &dyn ApiClient, pod: &Pod) -> Result<bool, ApiError> {
    let namespace = Some(pod.metadata.namespace.as_str());
    let mut services: Vec<Service> = list(api, &api::SERVICES.path(namespace))?;
    services.retain(|service| service.selects(&pod.metadata.labels));
    let slices: Vec<EndpointSlice> = list(api, &api::SLICES.path(namespace))?;
    Ok(services.iter().any(|service| {
        let mut own = slices
            .iter()
            .filter(|slice| slice.service() == Some(&service.metadata.name));
        own.clone().any(|slice| slice.addresses().next().is_some())
            && !own.any(|slice| slice.routes_to(&pod.metadata.uid))
    }))
}

/// Hands a released pod back to its `ReplicaSet`, which then deletes the replacement. If a rollout
/// has removed the `ReplicaSet`, evicts the pod once the Deployment is available without it.
pub(super) fn restore(api: &dyn ApiClient, pod: &Pod) -> Result<(), ApiError> {
    let metadata = &pod.metadata;
    let namespace = Some(metadata.namespace.as_str());
    let hash = metadata.label(LEAVING).unwrap_or_default();
    let (_, workload) = pod.workload();
    let name = format!("{workload}-{hash}");
    rejoin_services(api, pod)?;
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
    let siblings: Vec<Pod> = list(api, &siblings)?;
    let move_uid = metadata.annotation(RELEASED_FOR).unwrap_or_default();
    if let Some(replacement) = newest
        .and_then(|newest| find_replacement(&siblings, &replica_set.metadata.uid, move_uid, newest))
    {
        set_mark(api, replacement, Some(hash), Some(LOWEST_COST))?;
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
        "annotations": {NEWEST_POD: null, RELEASED_FOR: null, SERVICE_LABELS: null},
        "ownerReferences": owners,
    }});
    api.patch(api::PODS.at(metadata), PatchKind::Strategic, &patch)
}

/// Returns the labels that draining removes.
fn service_labels(pod: &Pod) -> BTreeMap<String, String> {
    let stored = pod.metadata.annotation(SERVICE_LABELS).unwrap_or_default();
    longhaul_core::json::from_str(stored).unwrap_or_default()
}

fn rejoin_services(api: &dyn ApiClient, pod: &Pod) -> Result<(), ApiError> {
    let labels = service_labels(pod);
    if labels.is_empty() {
        return Ok(());
    }
    let patch = json!({"metadata": {"uid": pod.metadata.uid, "labels": labels}});
    api.patch(api::PODS.at(&pod.metadata), PatchKind::Strategic, &patch)
}

fn set_mark(
    api: &dyn ApiClient,
    pod: &Pod,
    label: Option<&str>,
    cost: Option<&str>,
) -> Result<(), ApiError> {
    let patch = json!({"metadata": {
        "labels": {SURPLUS: label},
        "annotations": {DELETION_COST: cost},
    }});
    match api.patch(api::PODS.at(&pod.metadata), PatchKind::Strategic, &patch) {
        Err(ApiError::NotFound(_)) => Ok(()),
        result => result,
    }
}

/// Returns `true` if [`restore`] has asked the `ReplicaSet` to delete this pod first.
pub(super) fn is_marked(pod: &Pod) -> bool {
    pod.metadata.label(SURPLUS).is_some()
}

/// Gives the replacements that have outlived an undo the deletion cost of their template. Returns
/// `true` if any pod was still marked.
pub(super) fn unmark_survivors(api: &dyn ApiClient, namespace: &str) -> Result<bool, ApiError> {
    let namespace = Some(namespace);
    let path = format!("{}?labelSelector={SURPLUS}", api::PODS.path(namespace));
    let mut marked: Vec<Pod> = list(api, &path)?;
    marked.retain(|pod| pod.is_active() && is_marked(pod));
    for pod in &marked {
        if has_surplus(api, pod)? {
            continue;
        }
        let template =
            find::<Deployment>(api, api::DEPLOYMENTS.named(namespace, pod.workload().1))?
                .map_or(Value::Null, |deployment| deployment.spec.template);
        set_mark(
            api,
            pod,
            None,
            template["metadata"]["annotations"][DELETION_COST].as_str(),
        )?;
    }
    Ok(!marked.is_empty())
}

/// Returns `true` if a marked pod's `ReplicaSet` has too many pods, counting released ones.
fn has_surplus(api: &dyn ApiClient, marked: &Pod) -> Result<bool, ApiError> {
    let namespace = Some(marked.metadata.namespace.as_str());
    let Some(owner) = marked.metadata.controller() else {
        return Ok(false);
    };
    let replica_set = find::<ReplicaSet>(api, api::REPLICA_SETS.named(namespace, &owner.name))?;
    let mut pods: Vec<Pod> = list(api, &api::PODS.path(namespace))?;
    pods.retain(|pod| {
        let hash = pod
            .metadata
            .label(TEMPLATE_HASH)
            .or(pod.metadata.label(LEAVING));
        pod.is_active() && hash == marked.metadata.label(SURPLUS)
    });
    Ok(replica_set.is_some_and(|set| pods.len() > set.spec.replicas))
}

/// Returns the pod that the webhook steered for a move. If there is none, returns the first pod
/// that the `ReplicaSet` created after the time `newest`.
pub(super) fn find_replacement<'a>(
    pods: &'a [Pod],
    replica_set_uid: &str,
    move_uid: &str,
    newest: Timestamp,
) -> Option<&'a Pod> {
    let replicas = pods
        .iter()
        .filter(|pod| pod.is_active() && pod.metadata.is_controlled_by(replica_set_uid));
    let steered = replicas
        .clone()
        .find(|pod| pod.metadata.annotation(CREATED_FOR) == Some(move_uid));
    steered.or_else(|| {
        replicas
            .filter(|pod| pod.metadata.creation_timestamp > Some(newest))
            .min_by_key(|pod| pod.metadata.creation_timestamp)
    })
}

/// Lists the active pods that a move has detached from their `ReplicaSet`, in one namespace or in
/// all.
pub(super) fn released_pods(
    api: &dyn ApiClient,
    namespace: Option<&str>,
) -> Result<Vec<Pod>, ApiError> {
    let path = format!("{}?labelSelector={LEAVING}", api::PODS.path(namespace));
    let mut pods: Vec<Pod> = list(api, &path)?;
    pods.retain(|pod| pod.is_released() && !pod.is_terminating());
    Ok(pods)
}
