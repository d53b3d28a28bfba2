//! Partial models of Kubernetes objects other than pods, with the fields that longhaul reads.
//! Performs no I/O.

use std::net::IpAddr;

use ipnet::IpNet;
use serde::Deserialize;
use serde_json::Value;

use super::resource_amounts::ResourceAmounts;
use super::selector::{LabelSelector, Labels, Taint, contains_all};
use crate::time::Timestamp;

const ZONE: &str = "topology.kubernetes.io/zone";
/// Length above which an annotation is a document of another tool, such as an applied manifest.
const MAX_ANNOTATION_BYTES: usize = 512;

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Metadata {
    pub name: String,
    pub namespace: String,
    pub uid: String,
    pub(crate) resource_version: String,
    pub generation: i64,
    pub labels: Labels,
    pub(crate) annotations: Labels,
    pub(crate) owner_references: Vec<OwnerReference>,
    pub creation_timestamp: Option<Timestamp>,
    pub(crate) deletion_timestamp: Option<Timestamp>,
}

/// An object of any kind, of which only the metadata is read.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct PartialObject {
    pub metadata: Metadata,
}

impl Metadata {
    /// Frees the memory that is never read.
    pub(super) fn compact(&mut self) {
        self.annotations.retain(|key, value| {
            value.len() <= MAX_ANNOTATION_BYTES || key.starts_with("longhaul.dev/")
        });
    }

    pub(crate) fn controller(&self) -> Option<&OwnerReference> {
        self.owner_references.iter().find(|owner| owner.controller)
    }

    pub(crate) fn is_controlled_by(&self, uid: &str) -> bool {
        self.controller().is_some_and(|owner| owner.uid == uid)
    }

    pub fn annotation(&self, key: &str) -> Option<&str> {
        self.annotations.get(key).map(String::as_str)
    }

    pub fn label(&self, key: &str) -> Option<&str> {
        self.labels.get(key).map(String::as_str)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct OwnerReference {
    pub(crate) kind: String,
    pub(crate) name: String,
    pub(crate) uid: String,
    pub(crate) controller: bool,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct Condition {
    #[serde(rename = "type")]
    pub kind: String,
    pub status: String,
    pub reason: String,
    pub message: String,
}

pub(crate) fn true_condition<'a>(conditions: &'a [Condition], kind: &str) -> Option<&'a Condition> {
    conditions
        .iter()
        .find(|condition| condition.kind == kind && condition.status == "True")
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct Node {
    pub metadata: Metadata,
    pub(crate) spec: NodeSpec,
    pub(crate) status: NodeStatus,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct NodeSpec {
    pub(crate) unschedulable: bool,
    pub(crate) taints: Vec<Taint>,
    #[serde(rename = "podCIDRs")]
    pod_networks: Vec<IpNet>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct NodeStatus {
    pub(crate) allocatable: ResourceAmounts,
    conditions: Vec<Condition>,
    addresses: Vec<NodeAddress>,
    #[serde(rename = "nodeInfo")]
    info: NodeInfo,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct NodeInfo {
    kubelet_version: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct NodeAddress {
    #[serde(rename = "type")]
    kind: String,
    address: String,
}

impl Node {
    /// Returns the minor version of the kubelet, which is never newer than the control plane.
    pub(crate) fn minor_version(&self) -> Option<u32> {
        self.status
            .info
            .kubelet_version
            .split('.')
            .nth(1)?
            .parse()
            .ok()
    }

    pub fn zone(&self) -> Option<&str> {
        self.metadata.label(ZONE)
    }

    pub fn is_ready(&self) -> bool {
        true_condition(&self.status.conditions, "Ready").is_some()
    }

    pub fn taints(&self) -> &[Taint] {
        &self.spec.taints
    }

    pub fn pod_networks(&self) -> &[IpNet] {
        &self.spec.pod_networks
    }

    pub fn internal_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.status
            .addresses
            .iter()
            .filter(|entry| entry.kind == "InternalIP")
            .filter_map(|entry| entry.address.parse().ok())
    }

    /// Returns the source addresses that the node itself may use to reach pods. These include the
    /// first two addresses of its pod CIDR, which bridges and overlay devices take.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        let gateways = self.spec.pod_networks.iter().flat_map(|network| {
            std::iter::once(network.network()).chain(
                network
                    .hosts()
                    .take(2)
                    .find(|address| *address != network.network()),
            )
        });
        self.status
            .addresses
            .iter()
            .filter_map(|entry| entry.address.parse().ok())
            .chain(gateways)
    }
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Deployment {
    pub(crate) metadata: Metadata,
    pub(crate) spec: DeploymentSpec,
    pub(crate) status: DeploymentStatus,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct DeploymentSpec {
    pub(crate) replicas: usize,
    pub(crate) paused: bool,
    pub(crate) min_ready_seconds: u64,
    pub(crate) selector: Value,
    pub(crate) strategy: Value,
    pub(crate) template: Value,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct DeploymentStatus {
    pub(crate) observed_generation: i64,
    pub(crate) replicas: usize,
    pub(crate) updated_replicas: usize,
    pub(crate) available_replicas: usize,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ReplicaSet {
    pub(crate) metadata: Metadata,
    pub(crate) spec: ReplicaSetSpec,
    status: ReplicaSetStatus,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ReplicaSetSpec {
    pub(crate) replicas: usize,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct ReplicaSetStatus {
    conditions: Vec<Condition>,
}

impl ReplicaSet {
    /// Returns the reason why the `ReplicaSet` cannot create a pod, such as an exhausted quota.
    pub(crate) fn failure(&self) -> Option<&str> {
        true_condition(&self.status.conditions, "ReplicaFailure")
            .map(|condition| condition.message.as_str())
    }
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct Service {
    pub metadata: Metadata,
    pub(crate) spec: ServiceSpec,
    status: Value,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ServiceSpec {
    pub(crate) selector: Labels,
    #[serde(rename = "clusterIP")]
    pub(crate) cluster_ip: String,
    #[serde(rename = "clusterIPs")]
    cluster_ips: Vec<String>,
    pub(crate) ports: Vec<ServicePort>,
    traffic_distribution: Option<String>,
    internal_traffic_policy: String,
    external_traffic_policy: String,
    #[serde(rename = "externalIPs")]
    external_ips: Vec<String>,
    session_affinity: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ServicePort {
    pub(crate) port: u16,
    pub(crate) name: String,
    pub(crate) app_protocol: Option<String>,
    target_port: Value,
    node_port: Option<u16>,
}

impl ServicePort {
    /// Returns the number of the pods' port, unless the Service refers to it by name.
    pub(crate) fn target(&self) -> Option<u16> {
        match &self.target_port {
            Value::Null => Some(self.port),
            port => port.as_u64()?.try_into().ok(),
        }
    }
}

impl Service {
    /// Returns the cluster IPs, starting with the primary one. A headless Service has none.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        let primary = &self.spec.cluster_ip;
        let others = self
            .spec
            .cluster_ips
            .iter()
            .filter(move |ip| *ip != primary);
        std::iter::once(primary)
            .chain(others)
            .filter_map(|ip| ip.parse().ok())
    }

    pub fn ports(&self) -> impl Iterator<Item = u16> {
        self.spec.ports.iter().map(|port| port.port)
    }

    pub fn port_named(&self, name: &str) -> Option<u16> {
        let port = self.spec.ports.iter().find(|port| port.name == name)?;
        Some(port.port)
    }

    pub fn node_port_named(&self, name: &str) -> Option<u16> {
        let mut ports = self.spec.ports.iter();
        ports.find(|port| port.name == name)?.node_port
    }

    fn balancers(&self) -> impl Iterator<Item = &Value> {
        let balancers = self.status["loadBalancer"]["ingress"].as_array();
        balancers.into_iter().flatten()
    }

    /// Returns its external IPs, and the addresses of its load balancers.
    pub fn external_addresses(&self) -> impl Iterator<Item = IpAddr> {
        let balancers = self.balancers().filter_map(|own| own["ip"].as_str());
        let external = self.spec.external_ips.iter().map(String::as_str);
        external.chain(balancers).filter_map(|ip| ip.parse().ok())
    }

    /// Returns `true` if one of its load balancers has only a host name.
    pub fn has_named_balancer(&self) -> bool {
        self.balancers().any(|own| own["ip"].is_null())
    }

    /// Returns `true` if requests to its node ports and external addresses are not masqueraded.
    pub fn keeps_external_source(&self) -> bool {
        self.spec.external_traffic_policy == "Local"
    }

    /// Returns `true` if a connection to its cluster IP may go to any of its ready endpoints.
    pub fn balances_evenly(&self) -> bool {
        !self.routes_by_topology() && self.spec.session_affinity != "ClientIP"
    }

    pub fn selects(&self, labels: &Labels) -> bool {
        !self.spec.selector.is_empty() && contains_all(labels, &self.spec.selector)
    }

    /// Returns `true` if pods reach the Service only on the nodes of its endpoints.
    pub(crate) fn is_internally_local(&self) -> bool {
        self.spec.internal_traffic_policy == "Local"
    }

    /// Returns `true` if some callers reach the Service only on the nodes of its endpoints.
    pub(crate) fn is_node_local(&self) -> bool {
        self.is_internally_local() || self.spec.external_traffic_policy == "Local"
    }

    /// Returns `true` if the Service routes callers to nearby pods instead of evenly to all pods.
    pub(crate) fn routes_by_topology(&self) -> bool {
        self.spec.traffic_distribution.is_some()
            || self.is_internally_local()
            || self
                .metadata
                .annotation("service.kubernetes.io/topology-mode")
                .is_some_and(|mode| mode.eq_ignore_ascii_case("auto"))
    }
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct DisruptionBudget {
    pub(crate) metadata: Metadata,
    pub(crate) spec: DisruptionBudgetSpec,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct DisruptionBudgetSpec {
    pub(crate) selector: Option<LabelSelector>,
    pub(crate) max_unavailable: Value,
    pub(crate) min_available: Value,
}

/// An object whose spec is kept as raw JSON and searched, instead of being parsed into a type.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct UntypedObject {
    pub(crate) metadata: Metadata,
    pub(crate) spec: Value,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct EndpointSlice {
    pub metadata: Metadata,
    endpoints: Option<Vec<Value>>,
    ports: Option<Vec<EndpointPort>>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct EndpointPort {
    /// The name of the Service's port.
    pub name: String,
    pub port: Option<u16>,
    protocol: String,
}

impl EndpointPort {
    pub fn protocol(&self) -> &str {
        &self.protocol
    }

    pub fn is_tcp(&self) -> bool {
        matches!(self.protocol.as_str(), "" | "TCP")
    }
}

impl EndpointSlice {
    pub fn ports(&self) -> impl Iterator<Item = &EndpointPort> {
        self.ports.iter().flatten()
    }

    /// Returns the IP addresses of all endpoints, ready or not.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.endpoints().map(|(address, _)| address)
    }

    /// Returns the IP addresses of all endpoints, each with `true` if it receives traffic.
    pub fn endpoints(&self) -> impl Iterator<Item = (IpAddr, bool)> {
        self.endpoints.iter().flatten().flat_map(|endpoint| {
            let is_ready = endpoint["conditions"]["ready"] != false;
            let addresses = endpoint["addresses"].as_array().into_iter().flatten();
            addresses.filter_map(move |address| Some((address.as_str()?.parse().ok()?, is_ready)))
        })
    }

    pub fn service(&self) -> Option<&str> {
        self.metadata.label("kubernetes.io/service-name")
    }

    /// Returns `true` if the pod with this UID receives traffic.
    pub(crate) fn routes_to(&self, uid: &str) -> bool {
        self.endpoints.iter().flatten().any(|endpoint| {
            endpoint["targetRef"]["uid"] == uid && endpoint["conditions"]["ready"] != false
        })
    }
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct PodMetrics {
    pub(crate) metadata: ObjectName,
    pub(crate) containers: Vec<ContainerMetrics>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ContainerMetrics {
    pub(crate) usage: ResourceAmounts,
}

/// Metadata without labels, which matters because metrics-server does not page its lists.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct ObjectName {
    pub(crate) name: String,
    pub(crate) namespace: String,
}
