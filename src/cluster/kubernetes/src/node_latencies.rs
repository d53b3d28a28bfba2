//! The `NodeLatencies` custom resource. The refresh controller writes its spec, and the node's
//! agent writes its status.

use std::net::IpAddr;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::serde_units;
use longhaul_core::units::{Rtt, Span};

/// API group of longhaul's custom resources.
pub const GROUP: &str = "longhaul.dev";
/// API version of longhaul's custom resources. Changes only add fields, so that no conversion is
/// ever needed.
pub const VERSION: &str = "v1alpha1";
/// Kind of the objects with measured latencies.
pub const KIND: &str = "NodeLatencies";
/// Plural resource name of the kind, as used in API paths.
pub const PLURAL: &str = "nodelatencies";
/// Name of the `ConfigMap` that holds the matrix.
pub const CONFIG_MAP: &str = "longhaul-matrix";

/// Measurement settings and peers for a node's agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "cluster", derive(kube::CustomResource))]
#[cfg_attr(
    feature = "cluster",
    kube(
        group = "longhaul.dev",
        version = "v1alpha1",
        kind = "NodeLatencies",
        plural = "nodelatencies",
        status = "NodeLatenciesStatus",
        schema = "disabled",
        doc = "Round trips from one node to the others."
    )
)]
#[serde(rename_all = "camelCase")]
pub struct NodeLatenciesSpec {
    /// Interval between measurements. All nodes measure at multiples of it since the Unix epoch.
    #[serde(with = "serde_units")]
    pub interval: Span,
    pub probes: u32,
    #[serde(default)]
    pub peers: Vec<Peer>,
}

/// Another node and the address of its agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    pub node: String,
    /// Address of the peer's agent.
    pub address: IpAddr,
}

/// The result of a node's latest latency measurement.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeLatenciesStatus {
    /// Start of the measurement, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub measured_at: Option<String>,
    /// Round trips by peer.
    #[serde(default)]
    pub paths: Vec<PathLatency>,
    /// Success or failure of the last measurement.
    #[serde(default)]
    pub conditions: Vec<Condition>,
}

/// Round-trip statistics for one peer. A stored status may lack `min`, `max` and `probes`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathLatency {
    pub to: String,
    /// Median round-trip time; `None` if no probe was answered.
    #[serde(
        default,
        with = "serde_units::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub p50: Option<Rtt>,
    /// 99th percentile of the round-trip time.
    #[serde(
        default,
        with = "serde_units::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub p99: Option<Rtt>,
    #[serde(
        default,
        with = "serde_units::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub min: Option<Rtt>,
    #[serde(
        default,
        with = "serde_units::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub max: Option<Rtt>,
    /// Number of unanswered probes.
    pub lost: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub probes: Option<u32>,
}

/// A standard Kubernetes status condition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Condition {
    /// The condition's type, such as `Measured`.
    #[serde(rename = "type")]
    pub kind: String,
    /// `True` or `False`.
    pub status: String,
    /// Machine-readable reason, in one word.
    pub reason: String,
    /// Human-readable reason. Omitted if empty, because some API servers treat an empty string as
    /// missing.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// Time at which the status last changed, RFC 3339.
    pub last_transition_time: String,
}

/// An object as `kubectl get --output json` prints it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KubernetesObject<S, T> {
    pub metadata: Metadata,
    pub spec: S,
    /// The status, once it has been written.
    #[serde(default = "Option::default")]
    pub status: Option<T>,
}

pub type LatenciesObject = KubernetesObject<NodeLatenciesSpec, NodeLatenciesStatus>;

/// Parses a `NodeLatencies` object leniently, since the API server may store objects that longhaul
/// cannot read.
///
/// Returns the object, or `None` if its metadata or spec is invalid, and an error message for each
/// invalid part.
pub fn read_row(object: &Value) -> (Option<LatenciesObject>, Vec<String>) {
    let mut faults = Vec::new();
    let metadata = part(object, "metadata", &mut faults);
    let spec = part(object, "spec", &mut faults);
    let status = if object["status"].is_null() {
        None
    } else {
        part(object, "status", &mut faults)
    };
    let row = metadata.zip(spec).map(|(metadata, spec)| LatenciesObject {
        metadata,
        spec,
        status,
    });
    (row, faults)
}

fn part<T: DeserializeOwned>(object: &Value, name: &str, faults: &mut Vec<String>) -> Option<T> {
    longhaul_core::json::from_ref::<T>(&object[name])
        .map_err(|error| faults.push(format!("{name}: {error}")))
        .ok()
}

/// The metadata fields of a Kubernetes object that longhaul uses.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Metadata {
    /// Name of the object. For per-node objects it equals the node's name.
    pub name: String,
    /// Resource version, needed to replace the object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource_version: Option<String>,
    /// Generation of the spec.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<i64>,
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use serde_json::json;

    #[test]
    fn invalid_parts_of_latency_object_are_reported() {
        let peers = json!([{"node": "b", "address": "10.0.0.2"}]);
        let valid = json!({"interval": "10m", "probes": 10, "peers": peers});
        let measured = json!({"paths": [{"to": "b", "p50": "1ms", "lost": 0}]});
        for (spec, status, is_row, fault) in [
            (valid.clone(), json!(null), true, None),
            (valid.clone(), measured.clone(), true, None),
            (
                json!({"interval": "1.5.0m", "probes": 10}),
                measured,
                false,
                Some("spec: `1.5.0m`"),
            ),
            (
                json!({"interval": "10m", "probes": 1, "peers": [{"node": "b", "address": "b"}]}),
                json!({}),
                false,
                Some("spec: "),
            ),
            (
                valid,
                json!({"paths": [{"to": "b", "p50": "soon", "lost": 0}]}),
                true,
                Some("status: `soon`"),
            ),
        ] {
            let (object, faults) =
                read_row(&json!({"metadata": {"name": "a"}, "spec": spec, "status": status}));
            assert_eq!(object.is_some(), is_row, "{spec}");
            assert_eq!(faults.len(), usize::from(fault.is_some()), "{faults:?}");
            assert!(
                fault.is_none_or(|fault| faults[0].starts_with(fault)),
                "{faults:?}"
            );
        }
    }
}
