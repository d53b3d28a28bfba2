//! The fields of pods that longhaul reads. Performs no I/O.

use std::net::IpAddr;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use super::objects::{Condition, Metadata, Node, true_condition};
use super::resource_amounts::ResourceAmounts;
use super::selector::{LabelSelector, Labels, NodeSelectorTerm, Toleration, contains_all};

/// The label by which a `ReplicaSet` selects its pods.
pub(crate) const TEMPLATE_HASH: &str = "pod-template-hash";
/// The label that marks a pod as detached from its `ReplicaSet` for a move. Its value is the pod's
/// former template hash.
pub const LEAVING: &str = "longhaul.dev/leaving";
/// The annotation that names the node for which the admission webhook gave a pod an affinity.
pub(crate) const STEERED_TO: &str = "longhaul.dev/steered-to";
/// The annotation that records whether the node affinity added by the admission webhook is
/// `preferred` or `required`.
pub(crate) const STEERING: &str = "longhaul.dev/steering";

/// A pod. Clones share their fields until one is changed, so that the snapshots of many namespaces
/// hold the cluster's pods only once.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(from = "PodFields")]
pub struct Pod(Arc<PodFields>);

impl From<PodFields> for Pod {
    fn from(fields: PodFields) -> Self {
        Self(Arc::new(fields))
    }
}

impl Deref for Pod {
    type Target = PodFields;

    fn deref(&self) -> &PodFields {
        &self.0
    }
}

impl DerefMut for Pod {
    fn deref_mut(&mut self) -> &mut PodFields {
        Arc::make_mut(&mut self.0)
    }
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct PodFields {
    pub metadata: Metadata,
    pub(crate) spec: PodSpec,
    pub(crate) status: PodStatus,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct PodSpec {
    node_name: String,
    node_selector: Labels,
    pub(crate) affinity: Affinity,
    pub(crate) tolerations: Vec<Toleration>,
    pub(crate) topology_spread_constraints: Vec<TopologySpreadConstraint>,
    pub(crate) containers: Vec<Container>,
    pub(crate) init_containers: Vec<Container>,
    resources: ResourceRequirements,
    overhead: ResourceAmounts,
    pub(crate) volumes: Vec<Volume>,
    pub(crate) host_network: bool,
    pub(crate) resource_claims: Vec<IgnoredAny>,
    pub(crate) priority: i64,
    pub(crate) termination_grace_period_seconds: Option<u64>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Affinity {
    #[serde(rename = "nodeAffinity")]
    nodes: RequiredAffinity<NodeSelector>,
    #[serde(rename = "podAffinity")]
    pub(crate) near: RequiredAffinity<Vec<PodAffinityTerm>>,
    #[serde(rename = "podAntiAffinity")]
    pub(crate) apart: RequiredAffinity<Vec<PodAffinityTerm>>,
}

#[derive(Debug, Clone, Default, Deserialize)]
pub(crate) struct RequiredAffinity<T: Default> {
    #[serde(default, rename = "requiredDuringSchedulingIgnoredDuringExecution")]
    pub(crate) required: T,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct NodeSelector {
    node_selector_terms: Vec<NodeSelectorTerm>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct PodAffinityTerm {
    pub(crate) label_selector: Option<LabelSelector>,
    pub(crate) namespaces: Vec<String>,
    pub(crate) namespace_selector: Option<LabelSelector>,
    pub(crate) topology_key: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct TopologySpreadConstraint {
    pub(crate) max_skew: usize,
    pub(crate) min_domains: usize,
    pub(crate) topology_key: String,
    pub(crate) when_unsatisfiable: String,
    pub(crate) label_selector: Option<LabelSelector>,
    pub(crate) match_label_keys: Vec<String>,
    pub(crate) node_affinity_policy: String,
    pub(crate) node_taints_policy: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Container {
    pub(crate) name: String,
    args: Vec<String>,
    resources: ResourceRequirements,
    restart_policy: String,
    pub(crate) ports: Vec<Port>,
    pub(crate) readiness_probe: Option<Probe>,
    liveness_probe: Option<Probe>,
    startup_probe: Option<Probe>,
    pub(crate) lifecycle: Lifecycle,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Probe {
    exec: Option<IgnoredAny>,
    grpc: Option<IgnoredAny>,
    tcp_socket: Option<IgnoredAny>,
    http_get: HttpAction,
    pub(crate) period_seconds: u64,
    pub(crate) failure_threshold: u64,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct HttpAction {
    scheme: Box<str>,
}

impl Probe {
    /// Returns the largest number of data segments that one probe exchanges in both directions.
    pub(crate) fn max_segments(&self) -> u64 {
        if self.grpc.is_some() || &*self.http_get.scheme == "HTTPS" {
            8
        } else {
            self.tcp_socket.is_none().into()
        }
    }
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct ResourceRequirements {
    requests: ResourceAmounts,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Port {
    pub(crate) host_port: u16,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Lifecycle {
    pub(crate) pre_stop: Option<IgnoredAny>,
}

/// A pod volume as raw JSON. Its type is given by the key of its volume source, such as `emptyDir`.
pub(crate) type Volume = serde_json::Map<String, Value>;

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct PodStatus {
    phase: String,
    #[serde(rename = "hostIP")]
    node_address: String,
    conditions: Vec<Condition>,
    #[serde(rename = "podIPs")]
    addresses: Vec<PodAddress>,
    container_statuses: Vec<ContainerStatus>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct PodAddress {
    ip: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct ContainerStatus {
    name: Box<str>,
    state: ContainerState,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct ContainerState {
    waiting: WaitingState,
    terminated: Option<Box<TerminatedState>>,
}

/// The state of a container that has exited.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct TerminatedState {
    pub exit_code: i32,
    pub reason: String,
    pub message: Option<String>,
}

#[derive(Debug, Clone, Default, Deserialize)]
struct WaitingState {
    reason: Option<String>,
}

impl Pod {
    /// Frees the memory that is never read.
    pub(super) fn compact(mut self) -> Self {
        self.metadata.compact();
        let spec = &mut self.spec;
        for container in spec.containers.iter_mut().chain(&mut spec.init_containers) {
            container.args.clear();
        }
        // The API server fills these volumes, so they neither hold data nor tie a pod to a node.
        self.spec.volumes.retain(|volume| {
            ["projected", "configMap", "secret", "downwardAPI"]
                .iter()
                .all(|source| !volume.contains_key(*source))
        });
        self.status
            .conditions
            .retain(|condition| condition.kind == "Ready" || condition.status != "True");
        // A copy has no spare capacity.
        Self::from(PodFields::clone(&self))
    }

    /// Like [`Self::compact`], for a pod of another namespace. It keeps only the fields that affect
    /// the placement and the traffic of other pods.
    pub(super) fn into_foreign(mut self) -> Self {
        self.metadata.annotations.clear();
        self.spec.volumes.clear();
        self.spec.tolerations.clear();
        self.spec.node_selector.clear();
        self.spec.affinity.nodes = RequiredAffinity::default();
        self.spec.topology_spread_constraints.clear();
        self.compact()
    }

    /// Returns the arguments of all containers. The pods of a snapshot do not keep them.
    pub fn arguments(&self) -> impl Iterator<Item = &String> {
        self.spec
            .containers
            .iter()
            .flat_map(|container| &container.args)
    }

    pub fn node(&self) -> Option<&str> {
        Some(self.spec.node_name.as_str()).filter(|name| !name.is_empty())
    }

    pub fn node_address(&self) -> Option<IpAddr> {
        self.status.node_address.parse().ok()
    }

    pub(crate) fn set_node(&mut self, name: &str) {
        self.spec.node_name = name.into();
    }

    pub fn uses_host_network(&self) -> bool {
        self.spec.host_network
    }

    pub fn phase(&self) -> &str {
        &self.status.phase
    }

    pub fn is_terminating(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }

    pub fn has_finished(&self) -> bool {
        matches!(self.status.phase.as_str(), "Succeeded" | "Failed")
    }

    /// Returns `true` if the pod counts as a replica of its workload.
    pub fn is_active(&self) -> bool {
        !self.is_terminating() && !self.has_finished()
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.is_active() && true_condition(&self.status.conditions, "Ready").is_some()
    }

    pub(crate) fn is_released(&self) -> bool {
        self.metadata.label(LEAVING).is_some()
    }

    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.status
            .addresses
            .iter()
            .filter_map(|address| address.ip.parse().ok())
    }

    /// Returns the periodic probes for which the kubelet connects to the pod.
    pub(crate) fn network_probes(&self) -> impl Iterator<Item = &Probe> {
        let containers = self
            .spec
            .containers
            .iter()
            .chain(&self.spec.init_containers);
        containers
            .flat_map(|container| [&container.readiness_probe, &container.liveness_probe])
            .flatten()
            .filter(|probe| probe.exec.is_none())
    }

    /// Returns a start-up probe for which the kubelet connects to the pod.
    pub(crate) fn startup_probe(&self) -> Option<&Probe> {
        self.spec
            .containers
            .iter()
            .filter_map(|container| container.startup_probe.as_ref())
            .find(|probe| probe.exec.is_none())
    }

    /// Returns the scheduler's explanation if it found no node.
    pub fn unschedulable(&self) -> Option<&str> {
        self.status
            .conditions
            .iter()
            .find(|condition| {
                condition.kind == "PodScheduled" && condition.reason == "Unschedulable"
            })
            .map(|condition| condition.message.as_str())
    }

    /// Returns why a container is not running, such as `ImagePullBackOff`.
    pub(crate) fn waiting_reason(&self) -> Option<&str> {
        self.waiting_reasons().next()
    }

    pub fn waiting_reasons(&self) -> impl Iterator<Item = &str> {
        self.status
            .container_statuses
            .iter()
            .filter_map(|status| status.state.waiting.reason.as_deref())
    }

    /// Returns the state of a container if it has exited. The pod may still be running.
    pub fn termination(&self, container: &str) -> Option<&TerminatedState> {
        let statuses = &self.status.container_statuses;
        let status = statuses.iter().find(|status| &*status.name == container)?;
        status.state.terminated.as_deref()
    }

    pub fn have_containers_exited(&self) -> bool {
        let statuses = &self.status.container_statuses;
        !statuses.is_empty()
            && statuses
                .iter()
                .all(|status| status.state.terminated.is_some())
    }

    /// Returns the kind and the name of the workload that the pod belongs to.
    pub(crate) fn workload(&self) -> (&str, &str) {
        let metadata = &self.metadata;
        let owner = metadata
            .owner_references
            .iter()
            .find(|owner| self.is_released() && owner.kind == "Deployment")
            .or(metadata.controller());
        let Some(owner) = owner.filter(|owner| owner.kind != "Node") else {
            return ("Pod", &metadata.name);
        };
        let deployment = metadata
            .label(TEMPLATE_HASH)
            .filter(|_| owner.kind == "ReplicaSet")
            .and_then(|hash| owner.name.strip_suffix(hash)?.strip_suffix('-'));
        match deployment {
            Some(name) => ("Deployment", name),
            None => (&owner.kind, &owner.name),
        }
    }

    /// Returns the resources that the scheduler reserves for the pod.
    pub(crate) fn requests(&self) -> ResourceAmounts {
        let mut running = ResourceAmounts::default();
        let mut peak = ResourceAmounts::default();
        for container in &self.spec.init_containers {
            let mut current = running.clone();
            current.add(&container.resources.requests);
            peak.raise_to(&current);
            // A sidecar container keeps running alongside the containers that start after it.
            if container.restart_policy == "Always" {
                running = current;
            }
        }
        for container in &self.spec.containers {
            running.add(&container.resources.requests);
        }
        peak.raise_to(&running);
        peak.raise_to(&self.spec.resources.requests);
        peak.add(&self.spec.overhead);
        peak.set("pods", 1_000);
        peak
    }

    /// Returns `true` if a node matches the pod's node selector and required node affinity.
    pub(crate) fn selects(&self, node: &Node) -> bool {
        let terms = &self.spec.affinity.nodes.required.node_selector_terms;
        let is_steered = self.metadata.annotation(STEERING) == Some("required");
        contains_all(&node.metadata.labels, &self.spec.node_selector)
            && (terms.is_empty() || terms.iter().any(|term| term.matches(node, is_steered)))
    }
}
