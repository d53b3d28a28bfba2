//! Raw, unvalidated contents of the configuration and instance files, with source locations.

use std::collections::BTreeMap;

use serde::Deserialize;

use longhaul_core::yaml::At;

/// A string with its source location.
pub(super) type Text = At<String>;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct Document {
    pub(super) api_version: Text,
    pub(super) listen: Text,
    pub(super) admin: Option<Text>,
    pub(super) instances: Text,
    pub(super) service_header: Option<Text>,
    pub(super) seed: Option<u64>,
    pub(super) access_log: Option<Text>,
    pub(super) probes: Option<ProbeFields>,
    #[serde(default)]
    pub(super) limits: LimitFields,
    #[serde(default)]
    pub(super) timeouts: TimeoutFields,
    pub(super) services: At<Vec<ServiceFields>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ProbeFields {
    pub(super) listen: Text,
    pub(super) interval: Option<Text>,
}

/// Limits on concurrent work.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub(super) struct LimitFields {
    pub(super) connections: Option<At<u64>>,
    pub(super) in_flight: Option<At<u64>>,
    pub(super) head_bytes: Option<At<u64>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct TimeoutFields {
    pub(super) connect: Option<Text>,
    pub(super) request: Option<Text>,
    pub(super) head: Option<Text>,
    pub(super) body: Option<Text>,
    pub(super) idle: Option<Text>,
    pub(super) drain: Option<Text>,
    #[serde(rename = "lameDuck")]
    pub(super) lame_duck: Option<Text>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ServiceFields {
    pub(super) name: Text,
    pub(super) policy: Option<Text>,
    /// Command of an external balancing program, as an alternative to `policy`.
    pub(super) program: Option<At<Vec<String>>>,
    /// Working directory of the balancing program, relative to the configuration file.
    pub(super) folder: Option<Text>,
    /// Name of this node, as passed to the balancing program.
    pub(super) node: Option<Text>,
    /// Seconds of experiment time that pass for the balancing program per second of real time.
    #[serde(rename = "timeScale")]
    pub(super) time_scale: Option<At<f64>>,
    pub(super) protocol: Option<Text>,
    #[serde(default)]
    pub(super) parameters: BTreeMap<String, Text>,
    #[serde(default)]
    pub(super) qos: QosFields,
    pub(super) phase: Option<Text>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub(super) struct QosFields {
    pub(super) within: Option<Text>,
    pub(super) at_least: Option<At<f64>>,
    pub(super) window: Option<Text>,
}

/// Contents of the instance file.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct InstancesDocument {
    pub(super) api_version: Text,
    pub(super) generation: Option<u64>,
    pub(super) instances: Vec<InstanceFields>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct InstanceFields {
    pub(super) name: Text,
    pub(super) service: Text,
    pub(super) address: Text,
    pub(super) probe: Option<Text>,
}
