//! The JSON of the model's objects. It is formatted directly, because reads dominate the run time.

use std::cell::OnceCell;
use std::ops::{Deref, DerefMut};

use serde_json::{Value, json};

use super::cluster::{Cluster, Deployment, DeploymentStatus, Owner, Pod, ReplicaSet};
use super::scenario::{Budget, Data, NODES, Scenario, Sensor, Workload};
use crate::test_fixtures::at;

/// A custom resource with its cached text.
#[derive(Debug)]
pub(super) struct Document(Value, OnceCell<String>);

impl Document {
    pub(super) fn new(value: Value) -> Self {
        Self(value, OnceCell::new())
    }

    pub(super) fn text(&self) -> &str {
        self.1
            .get_or_init(|| serde_json::to_string(&self.0).unwrap())
    }
}

impl Deref for Document {
    type Target = Value;

    fn deref(&self) -> &Value {
        &self.0
    }
}

impl DerefMut for Document {
    fn deref_mut(&mut self) -> &mut Value {
        self.1.take();
        &mut self.0
    }
}

/// Returns a JSON string, or an empty one if the value is missing.
pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(super) fn timestamp(second: u64) -> String {
    humantime::format_rfc3339_seconds(at(second).0).to_string()
}

pub(super) fn rescheduler(scenario: &Scenario) -> Document {
    Document::new(json!({
        "metadata": {"name": "longhaul", "namespace": "shop", "uid": "00000000", "generation": 1},
        "spec": {
            "mode": "Move",
            "policy": "exact",
            "allowTradeOffs": scenario.allows_trade_offs,
            "queries": {"latency": scenario.latency_query},
            "entry": {"service": "front", "probe": (scenario.sensor == Sensor::Probe).then_some("/")},
            "trigger": {"every": "10s", "window": format!("{}s", scenario.window), "coolDown": "10s"},
        },
    }))
}

fn pod_spec_fields(spec: &Workload) -> String {
    let hook = if spec.has_hook {
        r#","lifecycle":{"preStop":{}}"#
    } else {
        ""
    };
    let volumes = match spec.data {
        Data::None => "",
        _ => r#","volumes":[{"name":"rows","emptyDir":{}}]"#,
    };
    format!(
        r#""terminationGracePeriodSeconds":10,"containers":[{{"name":"main","readinessProbe":{{}},
"resources":{{"requests":{{"cpu":"1"}}}}{hook}}}]{volumes}"#
    )
}

pub(super) fn deployment(deployment: &Deployment) -> String {
    let Deployment {
        spec,
        generation,
        status,
    } = deployment;
    let Workload {
        name,
        replicas,
        min_ready,
        ..
    } = spec;
    let DeploymentStatus {
        generation: observed,
        replicas: present,
        updated,
        available,
    } = status;
    let mut annotations = Vec::new();
    annotations.extend(
        spec.accepts_overlap
            .then_some(r#""longhaul.dev/overlap":"accept""#),
    );
    annotations.extend(
        spec.is_marked_never
            .then_some(r#""longhaul.dev/move":"never""#),
    );
    annotations.extend(
        (spec.data == Data::Discardable).then_some(r#""longhaul.dev/local-data":"discard""#),
    );
    format!(
        r#"{{"metadata":{{"name":"{name}","uid":"{name}","generation":{generation},
"annotations":{{{}}}}},"spec":{{"replicas":{replicas},"minReadySeconds":{min_ready},
"template":{{"spec":{{"containers":[{{"name":"main"}}]}}}}}},
"status":{{"observedGeneration":{observed},"replicas":{present},"updatedReplicas":{updated},
"availableReplicas":{available}}}}}"#,
        annotations.join(",")
    )
}

pub(super) fn replica_set(ReplicaSet { name, replicas, .. }: &ReplicaSet) -> String {
    format!(r#"{{"metadata":{{"name":"{name}","uid":"{name}"}},"spec":{{"replicas":{replicas}}}}}"#)
}

pub(super) fn service((index, Workload { name, .. }): (usize, &Workload)) -> String {
    format!(
        r#"{{"metadata":{{"name":"{name}"}},"spec":{{"selector":{{"app":"{name}"}},
"clusterIP":"192.0.2.1{index}","ports":[{{"port":80}}]}}}}"#
    )
}

pub(super) fn budget(Workload { name, budget, .. }: &Workload) -> Option<String> {
    let field = match budget {
        Budget::None => return None,
        Budget::OneAvailable => "minAvailable",
        Budget::OneUnavailable => "maxUnavailable",
    };
    Some(format!(
        r#"{{"metadata":{{"name":"{name}"}},
"spec":{{"selector":{{"matchLabels":{{"app":"{name}"}}}},"{field}":1}}}}"#
    ))
}

impl Cluster {
    pub(super) fn node_text(&self, index: usize) -> String {
        let name = NODES[index];
        format!(
            r#"{{"metadata":{{"name":"{name}","labels":{{"topology.kubernetes.io/zone":"{}"}}}},
"spec":{{"unschedulable":{}}},"status":{{"allocatable":{{"cpu":"32","pods":"110"}},
"conditions":[{{"type":"Ready","status":"True"}}]}}}}"#,
            self.scenario.zones[index],
            self.cordoned.contains(name)
        )
    }

    pub(super) fn slice_text(&self, workload: usize) -> String {
        let endpoints: Vec<String> = (self.pods.iter())
            .filter(|pod| {
                pod.workload == workload && (pod.is_routed || pod.labels.contains_key("app"))
            })
            .map(
                |Pod {
                     name, is_routed, ..
                 }| {
                    format!(
                        r#"{{"addresses":["192.0.2.1"],"targetRef":{{"uid":"{name}"}},
"conditions":{{"ready":{is_routed}}}}}"#
                    )
                },
            )
            .collect();
        format!(
            r#"{{"metadata":{{"labels":{{"kubernetes.io/service-name":"{}"}}}},"endpoints":[{}]}}"#,
            self.deployments[workload].spec.name,
            endpoints.join(",")
        )
    }

    pub(super) fn pod_text<'a>(&self, pod: &'a Pod) -> &'a str {
        pod.text.get_or_init(|| {
            let Pod { name, version, .. } = pod;
            let mut metadata = vec![
                format!(r#""name":"{name}","uid":"{name}","namespace":"shop""#),
                format!(
                    r#""resourceVersion":"{version}","labels":{}"#,
                    json!(pod.labels)
                ),
                format!(r#""creationTimestamp":"{}""#, timestamp(pod.created)),
            ];
            if !pod.annotations.is_empty() {
                metadata.push(format!(r#""annotations":{}"#, json!(pod.annotations)));
            }
            if let Some(deleted) = pod.deleted {
                metadata.push(format!(r#""deletionTimestamp":"{}""#, timestamp(deleted)));
            }
            if let Some(Owner { kind, name }) = &pod.owner {
                let owner = json!({"kind": kind, "name": name, "uid": name, "controller": true});
                metadata.push(format!(r#""ownerReferences":[{owner}]"#));
            }
            let mut spec = vec![pod_spec_fields(&self.deployments[pod.workload].spec)];
            spec.extend(pod.node.map(|node| format!(r#""nodeName":"{node}""#)));
            if !pod.affinity.is_null() {
                spec.push(format!(r#""affinity":{}"#, pod.affinity));
            }
            let condition = if pod.is_unschedulable {
                r#"{"type":"PodScheduled","status":"False","reason":"Unschedulable"}"#
            } else if pod.ready_since.is_some() {
                r#"{"type":"Ready","status":"True"}"#
            } else {
                r#"{"type":"Ready","status":"False"}"#
            };
            format!(
                r#"{{"metadata":{{{}}},"spec":{{{}}},"status":{{"conditions":[{condition}]}}}}"#,
                metadata.join(","),
                spec.join(",")
            )
        })
    }
}
