//! The model's API server, with admission and injected faults.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use rand::RngExt;
use serde_json::{Value, json};

use super::cluster::{Cluster, Owner, Pod};
use super::objects::{self, Document, text, timestamp};
use super::scenario::{NODES, pick};
use crate::api::{ApiClient, ApiError, ObjectAddress, PatchKind};
use crate::moves::SharedWebhookState;
use crate::test_fixtures::at;

#[derive(Debug, Default)]
pub(super) struct Faults {
    pub(super) budget_spent_until: u64,
    pub(super) errors_until: u64,
    pub(super) webhook_down_until: u64,
    pub(super) requests_until_crash: Option<u32>,
    /// True from a crash until the restart. No request of the dead process has an effect.
    pub(super) is_crashed: bool,
}

/// The cluster as one process of the rescheduler sees it.
pub(super) struct Server {
    pub(super) cluster: Arc<Mutex<Cluster>>,
    pub(super) webhook: SharedWebhookState,
}

impl Server {
    /// Runs Kubernetes' controllers, and admits the pods that they create.
    pub(super) fn sync(&self) {
        let pods = self.cluster.lock().sync();
        for mut pod in pods {
            let object: Value =
                longhaul_core::json::from_str(self.cluster.lock().pod_text(&pod)).unwrap();
            let patch = self.call_webhook("Pod", &object, false).unwrap_or_default();
            for operation in patch.as_array().into_iter().flatten() {
                let value = operation["value"].clone();
                match (text(&operation["op"]), text(&operation["path"])) {
                    ("add", "/spec/affinity") => pod.affinity = value,
                    ("add", "/metadata/annotations") => {
                        pod.annotations = longhaul_core::json::from_value(value).unwrap();
                    }
                    _ => panic!("the model lacks the operation {operation}"),
                }
            }
            pod.touch();
            let mut cluster = self.cluster.lock();
            cluster.check_steering(&pod);
            let position = cluster.pods.partition_point(|other| other.name < pod.name);
            cluster.pods.insert(position, pod);
        }
    }

    /// Calls the webhook, and fails open. Either the request or the response may be lost.
    fn call_webhook(&self, kind: &str, object: &Value, is_dry_run: bool) -> Option<Value> {
        let mut cluster = self.cluster.lock();
        let now = cluster.now;
        let is_down = cluster.faults.is_crashed || now < cluster.faults.webhook_down_until;
        if is_down {
            cluster.record("webhook failed", kind);
            if cluster.rng.random() {
                return None;
            }
        }
        let request = json!({
            "uid": cluster.suffix(),
            "kind": {"kind": kind},
            "namespace": "shop",
            "dryRun": is_dry_run,
            "object": object,
        });
        drop(cluster);
        self.webhook
            .admit(self, &request, at(now))
            .filter(|_| !is_down)
    }

    fn request<T>(
        &self,
        path: &str,
        handle: impl FnOnce(&mut Cluster) -> Result<T, ApiError>,
    ) -> Result<T, ApiError> {
        let cluster = &mut *self.cluster.lock();
        if let Some(left) = cluster.faults.requests_until_crash {
            cluster.faults.requests_until_crash = left.checked_sub(1);
            if left == 0 {
                cluster.faults.is_crashed = true;
                cluster.record_disturbance("crash", path);
            }
        }
        if cluster.faults.is_crashed {
            return Err(ApiError::Other("the process is dead".to_owned()));
        }
        if cluster.now < cluster.faults.errors_until && cluster.rng.random_bool(0.1) {
            cluster.record_disturbance("request failed", path);
            return Err(ApiError::from_status(
                pick(&mut cluster.rng, &[429, 500]),
                "try again".to_owned(),
            ));
        }
        handle(cluster)
    }

    fn write<T>(
        &self,
        path: &str,
        handle: impl FnOnce(&mut Cluster) -> Result<T, ApiError>,
    ) -> Result<T, ApiError> {
        let result = self.request(path, handle)?;
        if path.contains("/pods/") && self.cluster.lock().rng.random() {
            self.sync();
        }
        let mut cluster = self.cluster.lock();
        if cluster.now < cluster.faults.errors_until && cluster.rng.random_bool(0.3) {
            cluster.record_disturbance("response lost", path);
            return Err(ApiError::Other("timeout".to_owned()));
        }
        Ok(result)
    }
}

impl ApiClient for Server {
    fn get(&self, path: &str) -> Result<Vec<u8>, ApiError> {
        self.request(path, |cluster| {
            cluster
                .read(path)
                .map(String::into_bytes)
                .ok_or_else(not_found)
        })
    }

    fn create(&self, path: &str, object: &Value) -> Result<Vec<u8>, ApiError> {
        self.write(path, |cluster| {
            match route(path) {
                ("podmoves", "") => return cluster.create_move(object.clone()),
                ("events", "") => cluster.check_event(object),
                ("pods", rest) => cluster.evict(
                    rest.strip_suffix("/eviction").unwrap(),
                    &object["deleteOptions"],
                )?,
                _ => panic!("the model cannot create {path}"),
            }
            Ok(b"{}".to_vec())
        })
    }

    fn patch(
        &self,
        object: ObjectAddress<'_>,
        format: PatchKind,
        body: &Value,
    ) -> Result<(), ApiError> {
        let path = object.path();
        let name = object.name;
        if format == PatchKind::StatusDryRun {
            let stored = longhaul_core::json::from_slice(&self.get(&path)?).unwrap();
            self.call_webhook("PodMove", &stored, true);
            return Ok(());
        }
        self.write(&path, |cluster| {
            match (object.kind.plural, format) {
                ("pods", PatchKind::Strategic) => cluster.patch_pod(name, &body["metadata"])?,
                ("podmoves", PatchKind::Status) => {
                    let old =
                        patch_status(cluster.moves.get_mut(name).ok_or_else(not_found)?, body)?;
                    cluster.check_move_status(name, &old);
                }
                ("reschedulers", PatchKind::Status) => {
                    let old = patch_status(&mut cluster.rescheduler, body)?;
                    cluster.check_status(&old);
                }
                _ => panic!("the model cannot patch {path}"),
            }
            Ok(())
        })
    }

    fn delete(&self, path: &str) -> Result<(), ApiError> {
        let ("podmoves", name) = route(path) else {
            panic!("the model cannot delete {path}");
        };
        self.write(path, |cluster| {
            cluster.moves.remove(name).ok_or_else(not_found)?;
            cluster.record("move interrupted", name);
            Ok(())
        })
    }

    fn is_sequential(&self) -> bool {
        true
    }
}

fn not_found() -> ApiError {
    ApiError::NotFound("not found".to_owned())
}

/// Splits a path into its resource type and the rest.
fn route(path: &str) -> (&str, &str) {
    match path.split_once("/shop/") {
        Some((_, rest)) => rest.split_once('/').unwrap_or((rest, "")),
        None => (path.rsplit('/').next().unwrap(), ""),
    }
}

fn list<T: Borrow<str>>(items: impl Iterator<Item = T>) -> String {
    format!(r#"{{"items":[{}]}}"#, items.collect::<Vec<_>>().join(","))
}

fn matches(pod: &Pod, selector: &str) -> bool {
    match selector.split_once("%3D") {
        Some((key, value)) => pod.labels.get(key).is_some_and(|found| found == value),
        None => pod.labels.contains_key(selector),
    }
}

/// Applies a JSON patch, and returns the previous status.
fn patch_status(object: &mut Value, body: &Value) -> Result<Value, ApiError> {
    let mut old = Value::Null;
    for operation in body.as_array().unwrap() {
        let value = &operation["value"];
        match (text(&operation["op"]), text(&operation["path"])) {
            ("test", path) if object.pointer(path) == Some(value) => {}
            ("test", path) => return Err(ApiError::from_status(422, format!("{path} differs"))),
            ("add", "/status") => old = std::mem::replace(&mut object["status"], value.clone()),
            _ => panic!("the model lacks the operation {operation}"),
        }
    }
    Ok(old)
}

fn merge(map: &mut BTreeMap<String, String>, patch: &Value) {
    for (key, value) in patch.as_object().into_iter().flatten() {
        match value {
            Value::Null => map.remove(key),
            value => map.insert(key.clone(), value.as_str().unwrap().to_owned()),
        };
    }
}

impl Cluster {
    fn read(&self, path: &str) -> Option<String> {
        let (path, query) = path.split_once('?').unwrap_or((path, ""));
        let selector = query
            .split('&')
            .find_map(|part| part.strip_prefix("labelSelector="));
        let workloads = self.scenario.workloads.iter();
        Some(match route(path) {
            _ if path.starts_with("/apis/metrics.k8s.io") => return None,
            ("nodes", "") => list((0..NODES.len()).map(|node| self.node_text(node))),
            ("pods", "") => list(
                (self.pods.iter())
                    .filter(|pod| selector.is_none_or(|selector| matches(pod, selector)))
                    .map(|pod| self.pod_text(pod)),
            ),
            ("deployments", "") => list(self.deployments.iter().map(objects::deployment)),
            ("deployments", name) => objects::deployment(
                self.deployments
                    .iter()
                    .find(|found| found.spec.name == name)?,
            ),
            ("replicasets", name) => {
                objects::replica_set(self.sets.iter().find(|set| set.name == name)?)
            }
            ("services", "") => list(workloads.enumerate().map(objects::service)),
            ("endpointslices", "") => {
                list((0..workloads.len()).map(|index| self.slice_text(index)))
            }
            ("poddisruptionbudgets", "") => list(workloads.filter_map(objects::budget)),
            ("networkpolicies" | "persistentvolumeclaims", "") => r#"{"items":[]}"#.to_owned(),
            ("podmoves", "") => list(self.moves.values().map(Document::text)),
            ("podmoves", name) => self.moves.get(name)?.text().to_owned(),
            ("reschedulers", "longhaul") => self.rescheduler.text().to_owned(),
            _ => panic!("the model cannot read {path}"),
        })
    }

    pub(super) fn create_move(&mut self, mut object: Value) -> Result<Vec<u8>, ApiError> {
        let metadata = &object["metadata"];
        let name = match metadata["generateName"].as_str() {
            Some(prefix) => format!("{prefix}{}", self.suffix()),
            None => text(&metadata["name"]).to_owned(),
        };
        if self.moves.contains_key(&name) {
            return Err(ApiError::Conflict(format!("{name} exists")));
        }
        self.check_request(&name, &object);
        let metadata = json!({"name": name, "uid": name, "namespace": "shop", "creationTimestamp": timestamp(self.now)});
        let stored = Document::new(json!({"metadata": metadata, "spec": object["spec"].take()}));
        Ok(self.moves.entry(name).or_insert(stored).text().into())
    }

    fn find_pod(&self, name: &str) -> Result<usize, ApiError> {
        self.pods
            .iter()
            .position(|pod| pod.name == name)
            .ok_or_else(not_found)
    }

    fn patch_pod(&mut self, name: &str, metadata: &Value) -> Result<(), ApiError> {
        let index = self.find_pod(name)?;
        let pod = &mut self.pods[index];
        // The kubelet may have written the status since the pod was read.
        if self.rng.random_bool(0.05) {
            pod.touch();
        }
        if metadata["resourceVersion"]
            .as_str()
            .is_some_and(|version| version != pod.version.to_string())
        {
            self.record("conflict", name);
            return Err(ApiError::Conflict(format!("{name} has been modified")));
        }
        let mut owners = Vec::from_iter(pod.owner.clone());
        for entry in metadata["ownerReferences"].as_array().into_iter().flatten() {
            owners.retain(|owner| entry["uid"] != owner.name);
            if entry["$patch"] != "delete" && entry["controller"] == true {
                owners.push(Owner {
                    kind: text(&entry["kind"]).to_owned(),
                    name: text(&entry["uid"]).to_owned(),
                });
            }
        }
        if owners.len() > 1 {
            return Err(ApiError::from_status(
                422,
                "only one owner can be the controller".to_owned(),
            ));
        }
        self.check_labels(index, &metadata["labels"]);
        let pod = &mut self.pods[index];
        pod.owner = owners.pop();
        merge(&mut pod.labels, &metadata["labels"]);
        merge(&mut pod.annotations, &metadata["annotations"]);
        pod.touch();
        Ok(())
    }

    fn evict(&mut self, name: &str, options: &Value) -> Result<(), ApiError> {
        let index = self.find_pod(name)?;
        if !self.may_evict(&self.pods[index]) {
            self.record_refused_eviction(name);
            return Err(ApiError::TooManyRequests(
                "the disruption budget forbids it".to_owned(),
            ));
        }
        if options["dryRun"][0] != "All" {
            self.check_eviction(index);
            self.delete_pod(index, "evicted");
        }
        Ok(())
    }
}
