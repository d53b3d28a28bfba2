//! The objects with the measured round trips of a cluster's nodes.

use std::time::SystemTime;

use longhaul_core::units::Rtt;
use longhaul_kubernetes::{
    self as engine, ClusterLatencies, Condition, KubernetesObject, NodeLatenciesSpec,
};
use longhaul_network::compat::{ToEngine, mirror, released, serialized};
use serde_json::Value;

pub type Row = KubernetesObject<NodeLatenciesSpec, NodeLatenciesStatus>;

mirror! {
    #[derive(Debug, Clone, Default, PartialEq, Eq)]
    pub struct NodeLatenciesStatus: exact engine::NodeLatenciesStatus {
        pub measured_at: Option<String>,
        pub paths: Vec<PathLatency>,
        pub conditions: Vec<Condition>,
    }
}

mirror! {
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct PathLatency: extended engine::PathLatency {
        pub to: String,
        pub p50: Option<Rtt>,
        pub p99: Option<Rtt>,
        pub lost: u32,
    }
}

serialized!(NodeLatenciesStatus, PathLatency);

pub(super) fn released_row(object: engine::LatenciesObject) -> Row {
    Row {
        metadata: object.metadata,
        spec: object.spec,
        status: released(object.status),
    }
}

pub fn read_row(object: &Value) -> (Option<Row>, Vec<String>) {
    let (row, faults) = engine::read_row(object);
    (row.map(released_row), faults)
}

pub fn latencies(objects: &[Row], now: SystemTime) -> ClusterLatencies {
    let objects: Vec<_> = objects
        .iter()
        .map(|row| engine::LatenciesObject {
            metadata: row.metadata.clone(),
            spec: row.spec.clone(),
            status: row.status.to_engine(),
        })
        .collect();
    engine::latencies(&objects, now)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn released_row_keeps_its_fields() {
        let (row, faults) = read_row(&json!({
            "metadata": {"name": "a"},
            "spec": {"interval": "10m", "probes": 10},
            "status": {"paths": [{"to": "b", "min": "1ms", "lost": 2, "probes": 10}]},
        }));
        assert!(faults.is_empty(), "{faults:?}");
        assert_eq!(
            json!(row)["status"]["paths"],
            json!([{"to": "b", "lost": 2}])
        );
    }
}
