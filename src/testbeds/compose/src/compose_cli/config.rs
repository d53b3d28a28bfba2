//! Reads the output of `compose config`. Performs no I/O.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use crate::compose;
use crate::compose::Labels;
use longhaul_network::intended::LookupNode;
use longhaul_testbed::port::node_matching::NO_REGION;

/// The fields of the `compose config` output that longhaul needs.
#[derive(Debug, Default, Deserialize)]
pub(super) struct ComposeConfig {
    pub(super) name: Option<String>,
    #[serde(default)]
    pub(super) services: BTreeMap<String, ComposeService>,
}

#[derive(Debug, Deserialize)]
pub(super) struct ComposeService {
    /// The service's labels: a map, or with podman-compose possibly a list of `NAME=VALUE`.
    #[serde(default)]
    labels: Value,
    #[serde(default)]
    profiles: Vec<String>,
    network_mode: Option<String>,
    /// A map or a list of services.
    #[serde(default)]
    depends_on: Value,
}

impl ComposeService {
    pub(super) fn needs(&self, name: &str) -> bool {
        self.depends_on.get(name).is_some()
            || self
                .depends_on
                .as_array()
                .is_some_and(|all| all.contains(&name.into()))
    }

    pub(super) fn is_sidecar(&self) -> bool {
        let mode = self
            .network_mode
            .as_deref()
            .and_then(|mode| mode.split(':').next());
        matches!(mode, Some("service" | "container" | "host" | "none"))
    }

    pub(super) fn starts_as_node(&self, profiles: &[String]) -> bool {
        let is_enabled =
            self.profiles.is_empty() || self.profiles.iter().any(|own| profiles.contains(own));
        is_enabled && self.network_mode.is_none()
    }
}

pub(super) fn services(services: BTreeMap<String, ComposeService>) -> Vec<LookupNode> {
    services
        .into_iter()
        .filter_map(|(name, service)| {
            let labels = labels(&service.labels);
            let region = compose::region(&labels);
            (region != Some(NO_REGION)).then_some(LookupNode {
                name: name.parse().ok()?,
                region: region.map(str::to_owned),
                service: Some(name),
            })
        })
        .collect()
}

fn labels(value: &Value) -> Labels {
    let map = value
        .as_object()
        .into_iter()
        .flatten()
        .filter_map(|(name, value)| Some((name.as_str(), value.as_str()?)));
    let list = value
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|entry| entry.as_str()?.split_once('='));
    map.chain(list)
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}
