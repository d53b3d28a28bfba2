//! The decisions of the admission webhook that steers new pods to nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::{Value, json};

use super::pod_move::AffinityMode;
use crate::api::{self, ApiClient, list};
use crate::cluster::{Pod, STEERED_TO, STEERING, TEMPLATE_HASH};
use crate::controller;
use crate::time::Timestamp;

/// The annotation of a replacement pod that holds the UID of its `PodMove`.
pub(super) const CREATED_FOR: &str = "longhaul.dev/created-for";

/// The annotation that identifies the admission request in which a pod was given its node affinity.
const ADMISSION: &str = "longhaul.dev/admission";

/// How long a newly admitted pod counts as occupying its node while the API server does not list it
/// yet.
const ADMISSION_LAG: Duration = Duration::from_secs(5);

/// The nodes of each workload's replicas.
pub(crate) type ReplicaPlacement = BTreeMap<String, Vec<String>>;

/// The destination of a move in progress, to which the replacement pod is directed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct MoveTarget {
    pub(super) namespace: String,
    pub(super) replica_set_uid: String,
    pub(super) node: String,
    pub(super) affinity: AffinityMode,
}

#[derive(Debug)]
struct AdmittedPod {
    request: String,
    replica_set_uid: String,
    node: String,
    at: Timestamp,
}

#[derive(Debug, Default)]
struct WebhookState {
    /// The targets by the UID of their move, and whether a pod has been steered to each.
    targets: BTreeMap<String, (MoveTarget, bool)>,
    /// The placements in each namespace that were judged and kept.
    placements: BTreeMap<String, ReplicaPlacement>,
    admitted: Vec<AdmittedPod>,
    /// UIDs of the `PodMove` objects whose dry-run requests have yet to reach the webhook. These
    /// requests test that the API server can call it.
    pings: BTreeSet<String>,
}

/// The state that the executor and the controller share with the webhook's server.
#[derive(Debug, Default)]
pub struct SharedWebhookState(Mutex<WebhookState>);

impl SharedWebhookState {
    /// Steers the next pod of a `ReplicaSet`. Repeating this for a move steers no further pod.
    pub(super) fn add_target(&self, move_uid: &str, target: MoveTarget) {
        self.0
            .lock()
            .targets
            .entry(move_uid.to_owned())
            .or_insert((target, false));
    }

    /// Keeps only those targets in a namespace whose move's UID satisfies `keep`.
    pub(super) fn retain_targets(&self, namespace: &str, keep: impl Fn(&str) -> bool) {
        self.0
            .lock()
            .targets
            .retain(|uid, (target, _)| target.namespace != namespace || keep(uid));
    }

    fn claim_target(&self, replica_set_uid: &str) -> Option<(String, MoveTarget)> {
        let mut state = self.0.lock();
        let (uid, (target, is_claimed)) =
            (state.targets.iter_mut()).find(|(_, (target, is_claimed))| {
                !is_claimed && target.replica_set_uid == replica_set_uid
            })?;
        *is_claimed = true;
        Some((uid.clone(), target.clone()))
    }

    pub(crate) fn set_placement(&self, namespace: &str, placement: ReplicaPlacement) {
        self.0
            .lock()
            .placements
            .insert(namespace.to_owned(), placement);
    }

    /// Returns `true` if `request`, a dry run on the `PodMove` with this UID, reaches the webhook.
    pub(super) fn is_reached_by(&self, uid: &str, request: impl FnOnce()) -> bool {
        self.0.lock().pings.insert(uid.to_owned());
        request();
        !self.0.lock().pings.remove(uid)
    }

    /// Handles the `request` of an `AdmissionReview`, and returns a JSON patch for its object.
    pub fn admit(&self, api: &dyn ApiClient, request: &Value, now: Timestamp) -> Option<Value> {
        let object = &request["object"];
        if request["kind"]["kind"] == "PodMove" {
            if request["dryRun"] == true {
                self.0
                    .lock()
                    .pings
                    .remove(object["metadata"]["uid"].as_str()?);
            }
            return None;
        }
        let pod = longhaul_core::json::from_ref::<Pod>(object)
            .ok()
            .filter(|pod| pod.node().is_none() && request["dryRun"] != true)?;
        let owner = &pod.metadata.controller()?.uid;
        let id = request["uid"].as_str()?;
        if let Some((uid, target)) = self.claim_target(owner) {
            return Some(patch(
                object,
                &target.node,
                target.affinity,
                (CREATED_FOR, &uid),
            ));
        }
        let node = self.vacancy(api, request["namespace"].as_str()?, &pod, id, now)?;
        Some(patch(
            object,
            &node,
            AffinityMode::Preferred,
            (ADMISSION, id),
        ))
    }

    /// Reserves, for a new pod, one of the nodes recorded for its workload that has fewer pods of
    /// this `ReplicaSet` than recorded. Replicas beyond the recorded ones get no node, so scaling
    /// up spreads them as usual.
    fn vacancy(
        &self,
        api: &dyn ApiClient,
        namespace: &str,
        pod: &Pod,
        id: &str,
        now: Timestamp,
    ) -> Option<String> {
        let owner = &pod.metadata.controller()?.uid;
        let mut nodes = self
            .0
            .lock()
            .placements
            .get(namespace)?
            .get(pod.workload().1)?
            .clone();
        // The controller may not have noticed yet that its object, or the namespace, was deleted.
        api.get(
            &api::RESCHEDULERS
                .named(Some(namespace), controller::NAME)
                .path(),
        )
        .ok()?;
        let hash = api::parse_name(pod.metadata.label(TEMPLATE_HASH)?).ok()?;
        let path = api::PODS.path(Some(namespace));
        let mut siblings: Vec<Pod> = list(
            api,
            &format!("{path}?labelSelector={TEMPLATE_HASH}%3D{hash}"),
        )
        .ok()?;
        siblings.retain(|sibling| sibling.metadata.is_controlled_by(owner));

        let admitted = &mut self.0.lock().admitted;
        admitted.retain(|entry| {
            let mut listed = siblings
                .iter()
                .map(|pod| pod.metadata.annotation(ADMISSION));
            now.since(entry.at) < ADMISSION_LAG && !listed.any(|id| id == Some(&entry.request))
        });
        let running = siblings
            .iter()
            .filter(|sibling| sibling.is_active())
            .filter_map(|sibling| sibling.node().or(sibling.metadata.annotation(STEERED_TO)));
        let unlisted = admitted
            .iter()
            .filter(|entry| entry.replica_set_uid == *owner);
        for taken in running.chain(unlisted.map(|entry| entry.node.as_str())) {
            if let Some(index) = nodes.iter().position(|node| node == taken) {
                nodes.remove(index);
            }
        }
        let node = nodes.into_iter().next()?;
        admitted.push(AdmittedPod {
            request: id.to_owned(),
            replica_set_uid: owner.clone(),
            node: node.clone(),
            at: now,
        });
        Some(node)
    }
}

/// Returns the JSON patch that adds an affinity for `node` to a pod's own affinities, and an
/// annotation that says why.
fn patch(
    pod: &Value,
    node: &str,
    affinity_mode: AffinityMode,
    (key, value): (&str, &str),
) -> Value {
    let requirement = json!({"key": "metadata.name", "operator": "In", "values": [node]});
    let mut affinity = pod["spec"]["affinity"].clone();
    let nodes = &mut affinity["nodeAffinity"];
    match affinity_mode {
        AffinityMode::Preferred => push(
            &mut nodes["preferredDuringSchedulingIgnoredDuringExecution"],
            json!({"weight": 100, "preference": {"matchFields": [requirement]}}),
        ),
        AffinityMode::Required => {
            // Node selector terms are combined with OR, so each one needs the requirement.
            let terms =
                &mut nodes["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"];
            if terms.as_array().is_none_or(Vec::is_empty) {
                *terms = json!([{}]);
            }
            for term in terms.as_array_mut().into_iter().flatten() {
                push(&mut term["matchFields"], requirement.clone());
            }
        }
    }
    let mut annotations = pod["metadata"]["annotations"].clone();
    annotations[STEERED_TO] = json!(node);
    annotations[STEERING] = json!(affinity_mode);
    annotations[key] = json!(value);
    json!([
        {"op": "add", "path": "/spec/affinity", "value": affinity},
        {"op": "add", "path": "/metadata/annotations", "value": annotations},
    ])
}

fn push(list: &mut Value, item: Value) {
    match list.as_array_mut() {
        Some(items) => items.push(item),
        None => *list = json!([item]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A fake API for a namespace without pods, which may or may not have a `Rescheduler`.
    struct Namespace {
        has_rescheduler: bool,
    }

    impl ApiClient for Namespace {
        fn get(&self, path: &str) -> Result<Vec<u8>, api::ApiError> {
            if path.contains("reschedulers") && !self.has_rescheduler {
                return Err(api::ApiError::NotFound(path.to_owned()));
            }
            Ok(b"{}".to_vec())
        }

        fn create(&self, _: &str, _: &Value) -> Result<Vec<u8>, api::ApiError> {
            unreachable!("the webhook only reads")
        }

        fn patch(
            &self,
            _: api::ObjectAddress<'_>,
            _: api::PatchKind,
            _: &Value,
        ) -> Result<(), api::ApiError> {
            unreachable!("the webhook only reads")
        }

        fn delete(&self, _: &str) -> Result<(), api::ApiError> {
            unreachable!("the webhook only reads")
        }
    }

    #[test]
    fn webhook_stops_adding_affinity_when_rescheduler_is_deleted() {
        let owner =
            json!({"kind": "ReplicaSet", "name": "cart-abc", "uid": "1", "controller": true});
        let metadata = json!({"labels": {TEMPLATE_HASH: "abc"}, "ownerReferences": [owner]});
        let request =
            json!({"uid": "2", "namespace": "shop", "object": {"metadata": metadata, "spec": {}}});
        for has_rescheduler in [true, false] {
            let webhook = SharedWebhookState::default();
            webhook.set_placement("shop", [("cart".to_owned(), vec!["n1".to_owned()])].into());
            let patch = webhook.admit(
                &Namespace { has_rescheduler },
                &request,
                crate::test_fixtures::at(0),
            );
            assert_eq!(patch.is_some(), has_rescheduler);
        }
    }
}
