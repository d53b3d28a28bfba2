//! Parses and validates a `PodDelays` object: which pods it selects, and the impairments between
//! them. Performs no I/O.

use std::time::SystemTime;

use serde::Deserialize;
use serde_json::{Map, Value};

use crate::cluster_ip_delays::{ClusterIpService, route};
use crate::delay_lifetime::resolved_spec;
use crate::kubectl::text;
use crate::pod_delays::{PodDelaysSpec, RegionDelays, RegionPath, node};
use crate::region_pod::{RegionPod, region_of};
use crate::service_entrances::{HandshakeProof, ServicePaths};
use crate::spec_parsing::{SpecError, parse_spec};
use longhaul_agent::intent::NodeIntent;
use longhaul_network::intended::{Expiry, LookupNode, NameScope, Rules};
use longhaul_shaping::{BackendChoice, Impairment, NetworkImpairments, PathImpairments};

/// Label with which a namespace allows `PodDelays` objects in other namespaces to delay its pods.
pub(crate) const ALLOW_DELAYS: &str = "longhaul.dev/allow-delays";

/// Prefix that marks the sender or receiver of a path override as a single pod,
/// `pod:NAMESPACE/NAME`, instead of a region.
const POD: &str = "pod:";

/// The fields of a `PodDelays` spec that are parsed separately from [`PodDelaysSpec`].
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct ExtraSpecFields {
    suspend: bool,
    /// Deserialized only for validation; [`namespaces`] reads the values.
    #[serde(rename = "namespaces")]
    _namespaces: Vec<String>,
    overrides: Vec<RegionPath>,
    /// The [`Rules`] as JSON text.
    rules: Option<String>,
}

const EXTRAS: [&str; 4] = ["suspend", "namespaces", "overrides", "rules"];

/// The validated spec of a `PodDelays` object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ValidatedPodDelays {
    pub(crate) labels: String,
    pub(crate) namespaces: Vec<String>,
    pub(crate) backend: BackendChoice,
    pub(crate) end: Option<SystemTime>,
    pub(crate) is_suspended: bool,
    pub(crate) delays: RegionDelays,
    /// Paths that replace those of the regions, beneath the rules. Later entries take precedence.
    pub(crate) overrides: Vec<([String; 2], Impairment)>,
    pub(crate) rules: Rules,
}

/// Returns the namespaces whose pods an object selects, even if the object is invalid. Its own
/// namespace comes first, followed by the listed ones.
pub(crate) fn namespaces(object: &Value) -> Vec<String> {
    let mut all = vec![text(object, "/metadata/namespace").to_owned()];
    for name in object["spec"]["namespaces"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
    {
        if all.iter().all(|known| known != name) {
            all.push(name.to_owned());
        }
    }
    all
}

/// Returns the error message for a namespace that lacks the label [`ALLOW_DELAYS`].
pub(crate) fn not_allowed(namespace: &str) -> String {
    format!(
        "namespace `{namespace}` does not allow PodDelays objects from other namespaces to add \
         network delays to its pods; to allow it: kubectl label namespace {namespace} \
         {ALLOW_DELAYS}=true"
    )
}

/// Formats a pod as `pod:NAMESPACE/NAME`, for use as the sender or receiver of a path override.
fn pod_end(pod: &RegionPod) -> String {
    format!("{POD}{}/{}", pod.namespace, pod.name)
}

impl ValidatedPodDelays {
    pub(crate) fn read(object: &Value) -> Result<Self, SpecError> {
        let mut spec = resolved_spec(object)?;
        let extras: Map<String, Value> = EXTRAS
            .into_iter()
            .filter_map(|field| spec.as_object_mut()?.remove_entry(field))
            .collect();
        let extras: ExtraSpecFields = parse_spec(&Value::Object(extras))?;
        let spec: PodDelaysSpec = parse_spec(&spec)?;
        let (end, delays) = spec.task()?;
        let overrides = (1..)
            .zip(extras.overrides)
            .map(|(number, path)| match path.impairment(number) {
                Ok(impairment) => Ok(([path.from, path.to], impairment)),
                Err(cause) => Err(SpecError::Path { to: path.to, cause }),
            })
            .collect::<Result<_, _>>()?;
        let rules = Rules::from_stored(extras.rules.as_deref().unwrap_or("{}"));
        let rules = rules.map_err(|error| SpecError::Field {
            field: "spec.rules".to_owned(),
            cause: error.to_string(),
            example: "; remove the field".to_owned(),
        })?;
        Ok(Self {
            labels: spec.pods,
            namespaces: namespaces(object),
            backend: spec.backend,
            end,
            is_suspended: extras.suspend,
            delays,
            overrides,
            rules,
        })
    }

    /// Removes the rules that have ended, which stay in the object until the next change. Returns
    /// `true` if there were any.
    pub(crate) fn expire_rules(&mut self, now: SystemTime) -> bool {
        let next = self.rules.next_expiry();
        self.rules.expire(Expiry::at(now), None);
        self.rules.next_expiry() != next
    }

    pub(crate) fn has_expired(&self, now: SystemTime) -> bool {
        self.end.is_some_and(|end| end <= now)
    }

    /// Returns `true` if the object is neither suspended nor expired at `now`.
    pub(crate) fn is_active(&self, now: SystemTime) -> bool {
        !self.is_suspended && !self.has_expired(now)
    }

    /// Returns `pods` with the names by which commands and rules select them.
    pub(crate) fn scope(&self, pods: &[RegionPod]) -> NameScope {
        let mut scope = NameScope {
            entries: self.delays.regions().to_vec(),
            ..NameScope::default()
        };
        for pod in pods {
            let mut node = node(pod);
            if self.namespaces.len() > 1 {
                let name = format!("{}.{}", pod.name, pod.namespace);
                node.name = name.parse().unwrap_or(node.name);
            }
            scope.members.push(LookupNode {
                name: node.name.clone(),
                service: None,
                region: Some(pod.region.clone()),
            });
            scope.nodes.push(node);
        }
        scope
    }

    /// Returns the intents of the pods for which `is_wanted` holds, with the rules and Services.
    #[cfg_attr(not(feature = "cluster"), allow(dead_code))] // Only the agents compute rows.
    pub(crate) fn intents(
        &self,
        pods: &[RegionPod],
        services: &[ClusterIpService],
        is_wanted: impl Fn(&RegionPod) -> bool,
    ) -> Vec<(RegionPod, NodeIntent)> {
        let scope = self.scope(pods);
        let mut base = self.network(pods);
        let mut ruled =
            (!self.rules.is_empty()).then(|| self.rules.on_network(&scope, base.clone()));
        for network in ruled.iter_mut().chain([&mut base]) {
            route(network, pods, services);
        }
        let row = |network: &NetworkImpairments, from| {
            let path = |from: usize, to: usize| network.paths[from * pods.len() + to].clone();
            let mut row = network.row(&scope.nodes, from);
            ServicePaths::new(pods, services, &path).add_entrances(from, &mut row);
            row
        };
        let rejections = self.rules.untimed_rejections();
        let wanted = pods.iter().enumerate().filter(|(_, pod)| is_wanted(pod));
        let intents = wanted.map(|(from, pod)| {
            let base = row(&base, from);
            let mut intent = NodeIntent::new(base, rejections.for_node(&scope, from));
            if let Some(ruled) = &ruled {
                intent.set_row(row(ruled, from));
            }
            (pod.clone(), intent)
        });
        intents.collect()
    }

    /// Describes the Services that miss the impairments, and chooses a connection that proves the
    /// others, from a pod for which `is_client` holds.
    pub(crate) fn check_services(
        &self,
        pods: &[RegionPod],
        services: &[ClusterIpService],
        is_client: impl Fn(&RegionPod) -> bool,
    ) -> (Vec<String>, Option<HandshakeProof>) {
        let mut network = self.rules.on_network(&self.scope(pods), self.network(pods));
        let mut missed = route(&mut network, pods, services);

        let path = |from: usize, to: usize| network.paths[from * pods.len() + to].clone();
        let paths = ServicePaths::new(pods, services, &path);
        missed.extend(paths.missed());
        let mut clients = Vec::from_iter(0..pods.len());
        clients.retain(|pod| !pods[*pod].is_ending && is_client(&pods[*pod]));
        (missed, paths.proof(&clients))
    }

    /// Returns the impairments of all paths between `pods`, with overrides but without rules.
    pub(crate) fn network(&self, pods: &[RegionPod]) -> NetworkImpairments {
        let mut network = self.delays.network(pods);
        for (ends, impairment) in &self.overrides {
            let [senders, receivers] = ends.each_ref().map(|end| matching(end, pods));
            for from in &senders {
                for to in receivers.iter().filter(|to| *to != from) {
                    network.paths[from * pods.len() + to] =
                        PathImpairments::all(impairment.clone());
                }
            }
        }
        network
    }
}

/// Returns the indices of the pods that `end` selects. `end` is a region or `pod:NAMESPACE/NAME`.
fn matching(end: &str, pods: &[RegionPod]) -> Vec<usize> {
    (0..pods.len())
        .filter(|pod| {
            if end.starts_with(POD) {
                pod_end(&pods[*pod]) == end
            } else {
                region_of(&[end], &pods[*pod].region).is_some()
            }
        })
        .collect()
}

#[cfg(test)]
pub(crate) mod tests {
    #![allow(clippy::unwrap_used)]
    use std::collections::BTreeMap;

    use serde_json::json;

    use super::*;

    pub(crate) fn pod(name: &str, region: &str, host: u8) -> RegionPod {
        RegionPod {
            name: name.to_owned(),
            uid: format!("uid-{name}"),
            namespace: "shop".to_owned(),
            node: format!("node-{region}"),
            region: region.to_owned(),
            labels: BTreeMap::new(),
            addresses: vec![[10, 0, 0, host].into()],
            is_starting: false,
            is_ending: false,
        }
    }

    /// Returns an object with 40 ms from `eu` to `us`, 30 ms back and 1 ms within each region.
    pub(crate) fn object() -> Value {
        let paths = [
            ("eu", "us", "40ms"),
            ("us", "eu", "30ms"),
            ("eu", "eu", "1ms"),
            ("us", "us", "1ms"),
        ];
        let paths = paths.map(|(from, to, delay)| json!({"from": from, "to": to, "delay": delay}));
        json!({
            "metadata": {"name": "longhaul", "namespace": "shop", "generation": 1},
            "spec": {"pods": "app=geth", "permanent": true, "paths": paths},
        })
    }

    #[test]
    fn overrides_apply_to_regions_and_single_pods() {
        let mut object = object();
        object["spec"]["overrides"] = json!([
            {"from": "eu", "to": "us", "delay": "60ms"},
            {"from": "pod:shop/a", "to": "pod:shop/d", "delay": "70ms"},
        ]);
        let pods = [
            pod("a", "eu", 1),
            pod("b", "eu", 2),
            pod("c", "us", 3),
            pod("d", "us", 4),
        ];
        let network = ValidatedPodDelays::read(&object).unwrap().network(&pods);
        let from_a: Vec<String> = network.paths[1..4]
            .iter()
            .map(|path| path.all.to_string())
            .collect();
        assert_eq!(from_a, ["1ms", "60ms", "70ms"]);
    }

    #[test]
    fn namespaces_and_suspend_fields_are_parsed() {
        let mut object = object();
        object["spec"]["namespaces"] = json!(["two", "shop"]);
        object["spec"]["suspend"] = json!(true);
        let task = ValidatedPodDelays::read(&object).unwrap();
        assert_eq!(task.namespaces, ["shop", "two"]);
        assert!(!task.is_active(SystemTime::UNIX_EPOCH));
        object["spec"]["suspnd"] = json!(true);
        assert!(
            ValidatedPodDelays::read(&object)
                .unwrap_err()
                .to_string()
                .contains("suspnd")
        );
    }
}
