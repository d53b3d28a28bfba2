//! Rules that decide whether a pod may be moved at all. Performs no I/O.

use serde::Deserialize;
use serde_json::Value;

use super::objects::Deployment;
use super::pod::{Pod, TEMPLATE_HASH, Volume};
use super::selector::{LabelSelector, Labels};
use super::snapshot::Snapshot;

/// The label or annotation that forbids moves (`never`) or declares them safe (`safe`).
const MOVE: &str = "longhaul.dev/move";

/// The priority of `system-cluster-critical`.
const CRITICAL_PRIORITY: i64 = 2_000_000_000;

/// Labels and annotations that forbid an eviction, each with its required value if there is one.
const MARKS: [(&str, Option<&str>); 5] = [
    (MOVE, Some("never")),
    ("karpenter.sh/do-not-disrupt", None),
    ("karpenter.sh/do-not-evict", Some("true")),
    ("descheduler.alpha.kubernetes.io/prefer-no-eviction", None),
    (
        "cluster-autoscaler.kubernetes.io/safe-to-evict",
        Some("false"),
    ),
];

/// Volume types that two pods on different nodes can use at once.
const PORTABLE_VOLUMES: [&str; 11] = [
    "azureFile",
    "cephfs",
    "configMap",
    "csi",
    "downwardAPI",
    "emptyDir",
    "glusterfs",
    "image",
    "nfs",
    "projected",
    "secret",
];

/// The reason why a pod cannot be moved.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Immovable {
    #[error("it is a {0}, and only Deployments can run a second pod during a move")]
    Kind(String),
    #[error("it is marked with {0}")]
    Marked(&'static str),
    #[error("its strategy allows no extra pod (Recreate, or maxSurge: 0)")]
    NoSurge,
    #[error("its template names a node")]
    NodeName,
    #[error("its volume `{0}` is bound to a node (hostPath, or a single-node volume)")]
    Volume(String),
    #[error("it uses host ports")]
    HostPorts,
    #[error("it has resource claims")]
    ResourceClaims,
    #[error("it has a critical priority")]
    Critical,
    #[error("it has neither resource requests nor measured usage; add requests")]
    UnknownDemand,
    #[error("its disruption budget `{0}` allows no eviction")]
    Budget(String),
    #[error("two disruption budgets select it, so it cannot be evicted")]
    TwoBudgets,
    #[error("the {0} `{1}` selects it by pod-template-hash")]
    SelectedByHash(&'static str, String),
    #[error(
        "a move could lose requests without {0}; add one, or annotate the pods or the Deployment \
         with longhaul.dev/move=safe"
    )]
    Unsafe(&'static str),
    #[error("its Deployment is paused")]
    Paused,
    #[error("it is rolling out or scaling")]
    Changing,
    #[error("not all of its pods are ready")]
    Unready,
}

impl Immovable {
    /// Returns `true` if the pod is likely to become movable without intervention.
    pub(crate) fn is_transient(&self) -> bool {
        matches!(self, Self::Changing | Self::Unready)
    }
}

impl Snapshot {
    /// Checks that a pod may be moved. `replicas` are the indices of its workload's active pods.
    pub(crate) fn check_movable(&self, pod: &Pod, replicas: &[usize]) -> Result<(), Immovable> {
        let (kind, name) = pod.workload();
        let deployment = self
            .deployment(name)
            .filter(|_| kind == "Deployment")
            .ok_or_else(|| match kind {
                // Other controllers, such as Argo Rollouts, name their ReplicaSets the same way as
                // Deployments do.
                "Deployment" => Immovable::Kind("ReplicaSet".to_owned()),
                kind => Immovable::Kind(kind.to_owned()),
            })?;
        if let Some((key, _)) = MARKS.iter().find(|(key, value)| {
            mark(pod, deployment, key).any(|found| value.map_or(found != "false", |v| v == found))
        }) {
            return Err(Immovable::Marked(key));
        }
        check_strategy(deployment)?;
        self.check_node_independence(pod)?;
        self.check_budgets(pod)?;
        self.check_selectors(pod)?;
        let demand = self.demand(pod);
        if demand.get("cpu") == 0 && demand.get("memory") == 0 {
            return Err(Immovable::UnknownDemand);
        }
        if !mark(pod, deployment, MOVE).any(|value| value == "safe") {
            check_graceful(pod)?;
        }
        self.check_settled(deployment, replicas)
    }

    /// Checks that a Deployment has all its replicas, of one revision and ready.
    pub(crate) fn check_settled(
        &self,
        deployment: &Deployment,
        replicas: &[usize],
    ) -> Result<(), Immovable> {
        let Deployment { spec, status, .. } = deployment;
        if spec.paused {
            return Err(Immovable::Paused);
        }
        let pods: Vec<&Pod> = replicas
            .iter()
            .map(|index| &self.pods[*index])
            .filter(|pod| pod.workload().0 == "Deployment")
            .collect();
        if status.observed_generation < deployment.metadata.generation
            || [status.replicas, status.updated_replicas, pods.len()] != [spec.replicas; 3]
            || pods.iter().any(|pod| pod.is_released())
        {
            return Err(Immovable::Changing);
        }
        if status.available_replicas < spec.replicas || !pods.iter().all(|pod| pod.is_ready()) {
            return Err(Immovable::Unready);
        }
        Ok(())
    }

    fn check_node_independence(&self, pod: &Pod) -> Result<(), Immovable> {
        let spec = &pod.spec;
        if let Some(volume) = spec.volumes.iter().find(|volume| !self.is_portable(volume)) {
            let name = volume.get("name").and_then(Value::as_str);
            return Err(Immovable::Volume(name.unwrap_or_default().to_owned()));
        }
        let mut ports = spec
            .containers
            .iter()
            .chain(&spec.init_containers)
            .flat_map(|container| &container.ports);
        if spec.host_network || ports.any(|port| port.host_port != 0) {
            return Err(Immovable::HostPorts);
        }
        if !spec.resource_claims.is_empty() {
            return Err(Immovable::ResourceClaims);
        }
        if spec.priority >= CRITICAL_PRIORITY {
            return Err(Immovable::Critical);
        }
        Ok(())
    }

    fn is_portable(&self, volume: &Volume) -> bool {
        let Some(source) = volume.get("persistentVolumeClaim") else {
            // Every pod gets a new ephemeral volume.
            return volume.contains_key("ephemeral")
                || PORTABLE_VOLUMES
                    .iter()
                    .any(|kind| volume.contains_key(*kind));
        };
        self.claims
            .iter()
            .filter(|claim| source["claimName"] == claim.metadata.name)
            .filter_map(|claim| claim.spec["accessModes"].as_array())
            .flatten()
            .any(|mode| mode == "ReadWriteMany" || mode == "ReadOnlyMany")
    }

    fn check_budgets(&self, pod: &Pod) -> Result<(), Immovable> {
        let mut budgets = self.budgets.iter().filter(|budget| {
            let selector = budget.spec.selector.as_ref();
            selector.is_some_and(|selector| selector.matches(&pod.metadata.labels))
        });
        match (budgets.next(), budgets.next()) {
            (Some(_), Some(_)) => Err(Immovable::TwoBudgets),
            (Some(budget), None)
                if is_zero(&budget.spec.max_unavailable) || budget.spec.min_available == "100%" =>
            {
                Err(Immovable::Budget(budget.metadata.name.clone()))
            }
            _ => Ok(()),
        }
    }

    /// Checks that removing the pod's `pod-template-hash` label, as a move does, does not change
    /// which selectors match it.
    fn check_selectors(&self, pod: &Pod) -> Result<(), Immovable> {
        let labels = &pod.metadata.labels;
        let mut released = labels.clone();
        released.remove(TEMPLATE_HASH);
        let service = self
            .services
            .iter()
            .find(|service| service.selects(labels) != service.selects(&released))
            .map(|service| ("Service", &service.metadata));
        let budget = self
            .budgets
            .iter()
            .find(|budget| {
                budget
                    .spec
                    .selector
                    .iter()
                    .any(|selector| selector.matches(labels) != selector.matches(&released))
            })
            .map(|budget| ("disruption budget", &budget.metadata));
        let policy = self
            .network_policies
            .iter()
            .find(|policy| distinguishes(&policy.spec, labels, &released))
            .map(|policy| ("NetworkPolicy", &policy.metadata));
        match service.or(budget).or(policy) {
            Some((kind, metadata)) => Err(Immovable::SelectedByHash(kind, metadata.name.clone())),
            None => Ok(()),
        }
    }
}

/// Returns the values of a key among the labels and annotations of a pod and its Deployment.
fn mark<'a>(pod: &'a Pod, deployment: &'a Deployment, key: &str) -> impl Iterator<Item = &'a str> {
    [&pod.metadata, &deployment.metadata]
        .map(|metadata| [metadata.label(key), metadata.annotation(key)])
        .into_iter()
        .flatten()
        .flatten()
}

fn is_zero(amount: &Value) -> bool {
    amount == 0 || amount == "0%"
}

fn check_strategy(deployment: &Deployment) -> Result<(), Immovable> {
    let strategy = &deployment.spec.strategy;
    if strategy["type"] == "Recreate" || is_zero(&strategy["rollingUpdate"]["maxSurge"]) {
        return Err(Immovable::NoSurge);
    }
    if deployment.spec.template["spec"]["nodeName"].is_string() {
        return Err(Immovable::NodeName);
    }
    Ok(())
}

fn check_graceful(pod: &Pod) -> Result<(), Immovable> {
    let containers = &pod.spec.containers;
    if containers
        .iter()
        .all(|container| container.readiness_probe.is_none())
    {
        return Err(Immovable::Unsafe("a readiness probe"));
    }
    if containers
        .iter()
        .all(|container| container.lifecycle.pre_stop.is_none())
    {
        return Err(Immovable::Unsafe("a preStop hook"));
    }
    Ok(())
}

/// Returns `true` if any `podSelector` in a `NetworkPolicy` matches exactly one of the label sets
/// `a` and `b`.
fn distinguishes(value: &Value, a: &Labels, b: &Labels) -> bool {
    match value {
        Value::Array(items) => items.iter().any(|item| distinguishes(item, a, b)),
        Value::Object(fields) => fields.iter().any(|(key, field)| match key.as_str() {
            "podSelector" => LabelSelector::deserialize(field)
                .is_ok_and(|selector| selector.matches(a) != selector.matches(b)),
            _ => distinguishes(field, a, b),
        }),
        _ => false,
    }
}
