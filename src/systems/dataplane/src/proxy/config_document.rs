//! Raw, unvalidated contents of the configuration and instance files, with source locations.

use std::collections::BTreeMap;

use serde::Deserialize;

use longhaul_core::yaml::Located;

/// A string with its source location.
pub(super) type LocatedString = Located<String>;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct ConfigDocument {
    pub(super) api_version: LocatedString,
    pub(super) listen: LocatedString,
    pub(super) admin: Option<LocatedString>,
    pub(super) instances: LocatedString,
    pub(super) service_header: Option<LocatedString>,
    pub(super) seed: Option<u64>,
    pub(super) access_log: Option<LocatedString>,
    pub(super) probes: Option<ProbeFields>,
    #[serde(default)]
    pub(super) limits: LimitFields,
    #[serde(default)]
    pub(super) timeouts: TimeoutFields,
    pub(super) services: Located<Vec<ServiceFields>>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ProbeFields {
    pub(super) listen: LocatedString,
    pub(super) interval: Option<LocatedString>,
}

/// Limits on concurrent work.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub(super) struct LimitFields {
    pub(super) connections: Option<Located<u64>>,
    pub(super) in_flight: Option<Located<u64>>,
    pub(super) head_bytes: Option<Located<u64>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct TimeoutFields {
    pub(super) connect: Option<LocatedString>,
    pub(super) request: Option<LocatedString>,
    pub(super) head: Option<LocatedString>,
    pub(super) body: Option<LocatedString>,
    pub(super) idle: Option<LocatedString>,
    pub(super) drain: Option<LocatedString>,
    #[serde(rename = "lameDuck")]
    pub(super) lame_duck: Option<LocatedString>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ServiceFields {
    pub(super) name: LocatedString,
    pub(super) policy: Option<LocatedString>,
    /// Command of an external balancing program, as an alternative to `policy`.
    pub(super) program: Option<Located<Vec<String>>>,
    /// Working directory of the balancing program, relative to the configuration file.
    pub(super) folder: Option<LocatedString>,
    /// Name of this node, as passed to the balancing program.
    pub(super) node: Option<LocatedString>,
    /// Seconds of experiment time that pass for the balancing program per second of real time.
    #[serde(rename = "timeScale")]
    pub(super) time_scale: Option<Located<f64>>,
    pub(super) protocol: Option<LocatedString>,
    #[serde(default)]
    pub(super) parameters: BTreeMap<String, LocatedString>,
    #[serde(default)]
    pub(super) qos: QosFields,
    pub(super) phase: Option<LocatedString>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase", default)]
pub(super) struct QosFields {
    pub(super) within: Option<LocatedString>,
    pub(super) at_least: Option<Located<f64>>,
    pub(super) window: Option<LocatedString>,
}

/// Contents of the instance file.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct InstancesDocument {
    pub(super) api_version: LocatedString,
    pub(super) generation: Option<u64>,
    pub(super) instances: Vec<InstanceFields>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct InstanceFields {
    pub(super) name: LocatedString,
    pub(super) service: LocatedString,
    pub(super) address: LocatedString,
    pub(super) probe: Option<LocatedString>,
}
