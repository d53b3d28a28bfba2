//! Clusters and traffic for tests.
#![allow(clippy::unwrap_used)]

use std::time::{Duration, SystemTime};

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use longhaul_core::topology::NodeName;
use longhaul_core::units::Delay;
use longhaul_matrix::DelayMatrix;
use longhaul_policies::parameters::{Given, Parameters};
use longhaul_policies::placement::{self, Placer, Setting};

use crate::cluster::ClusterSnapshot;
use crate::time::Timestamp;
use crate::traffic::TrafficGraph;

pub(crate) fn at(seconds: u64) -> Timestamp {
    Timestamp(SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000 + seconds))
}

/// Applies a JSON merge patch.
fn merge(target: &mut Value, patch: &Value) {
    let Some(fields) = patch.as_object() else {
        return target.clone_from(patch);
    };
    for (key, value) in fields {
        match target.as_object_mut() {
            Some(target) if value.is_null() => _ = target.remove(key),
            _ => merge(&mut target[key], value),
        }
    }
}

pub(crate) fn object<T: DeserializeOwned>(mut base: Value, patch: &Value) -> T {
    merge(&mut base, patch);
    longhaul_core::json::from_value(base).unwrap()
}

/// Returns a snapshot of the namespace `shop` in a cluster with one four-core node per entry of
/// `zones`.
pub(crate) fn cluster(zones: &[&str]) -> ClusterSnapshot {
    let nodes = zones.iter().zip(1..).map(|(zone, number)| {
        let name = format!("n{number}");
        let labels = json!({"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": zone});
        let status = json!({
            "allocatable": {"cpu": "4", "memory": "16Gi", "pods": "110"},
            "conditions": [{"type": "Ready", "status": "True"}],
        });
        object(
            json!({"metadata": {"name": name, "labels": labels}, "status": status}),
            &json!({}),
        )
    });
    ClusterSnapshot {
        namespace: "shop".to_owned(),
        nodes: nodes.collect(),
        ..ClusterSnapshot::default()
    }
}

/// Returns a ready, movable pod of a Deployment.
pub(crate) fn pod(workload: &str, replica: usize, node: &str) -> Value {
    let name = format!("{workload}-h-{replica}");
    let set = format!("{workload}-h");
    json!({
        "metadata": {
            "name": name,
            "uid": name,
            "namespace": "shop",
            "creationTimestamp": at(replica as u64),
            "labels": {"app": workload, "pod-template-hash": "h"},
            "ownerReferences": [{"kind": "ReplicaSet", "name": set, "uid": set, "controller": true}],
        },
        "spec": {
            "nodeName": node,
            "containers": [{
                "resources": {"requests": {"cpu": "1"}},
                "readinessProbe": {},
                "lifecycle": {"preStop": {}},
            }],
        },
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    })
}

pub(crate) fn deployment(name: &str, replicas: usize) -> Value {
    json!({
        "metadata": {"name": name, "uid": name, "generation": 1},
        "spec": {"replicas": replicas, "selector": {"matchLabels": {"app": name}}},
        "status": {
            "observedGeneration": 1,
            "replicas": replicas,
            "updatedReplicas": replicas,
            "availableReplicas": replicas,
        },
    })
}

impl ClusterSnapshot {
    /// Adds a Deployment with one pod on each of `nodes`, and applies `patch` to each pod.
    pub(crate) fn deploy(&mut self, name: &str, nodes: &[&str], patch: &Value) {
        self.deployments
            .push(object(deployment(name, nodes.len()), &json!({})));
        self.pods.extend(
            nodes
                .iter()
                .enumerate()
                .map(|(replica, node)| object(pod(name, replica, node), patch)),
        );
    }
}

/// Returns a cluster with `front`, `cart` and `store` on n1, n2 and n3, in three zones.
pub(crate) fn shop() -> ClusterSnapshot {
    let mut snapshot = cluster(&["a", "b", "c"]);
    for (name, node) in [("front", "n1"), ("cart", "n2"), ("store", "n3")] {
        snapshot.deploy(name, &[node], &json!({}));
    }
    snapshot
}

/// Parses lines of `from,to,request,response,calls` as one minute of traffic.
pub(crate) fn traffic(lines: &str) -> TrafficGraph {
    let text = format!("{}\n{lines}", crate::traffic::HEADER);
    TrafficGraph::from_csv("test", text.as_bytes(), Duration::from_secs(60)).unwrap()
}

pub(crate) const CHAIN: &str = "node:n1,front,60000,600000,600\n\
                                front,cart,60000,600000,600\n\
                                cart,store,60000,600000,600\n";

/// Returns a matrix of the nodes n1, n2 and so on, with delays in microseconds.
pub(crate) fn delays(nodes: usize, mut delay: impl FnMut(usize, usize) -> u64) -> DelayMatrix {
    let delays = (0..nodes * nodes).map(|path| match (path / nodes, path % nodes) {
        (from, to) if from == to => Delay::ZERO,
        (from, to) => Delay::from_micros(delay(from, to)),
    });
    DelayMatrix::new(
        (1..=nodes).map(NodeName::numbered).collect(),
        delays.collect(),
    )
    .unwrap()
}

pub(crate) fn placer(name: &'static str, seed: u64) -> Box<dyn Placer> {
    let policy = placement::find(name).unwrap();
    let setting = Setting {
        parameters: Parameters::new(name, policy.parameters, &Given::new()).unwrap(),
        stream: ChaCha8Rng::seed_from_u64(seed),
    };
    placement::build(policy, setting)
}
