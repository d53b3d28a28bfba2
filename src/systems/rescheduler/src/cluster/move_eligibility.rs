//! Rules that decide whether a pod may be moved at all. Performs no I/O.

use serde_json::Value;

use super::local_data::{LocalData, items};
use super::objects::Deployment;
use super::pod::{Container, Pod, TEMPLATE_HASH, Volume};
use super::pod_drain::{DrainBlocker, DrainPlan};

use super::snapshot::ClusterSnapshot;

/// The label or annotation that forbids moves (`never`) or declares them safe (`safe`).
const MOVE: &str = "longhaul.dev/move";

/// Annotations by which the owner of a workload accepts a risk.
const SAFE: &str = "longhaul.dev/move=safe";
const DISCARD: &str = "longhaul.dev/local-data=discard";
const LOSE_REQUESTS: &str = "longhaul.dev/lost-requests=accept";
pub(crate) const OVERLAP: &str = "longhaul.dev/overlap=accept";

/// The annotation that turns draining off.
const NO_DRAIN: &str = "longhaul.dev/drain=never";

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
pub enum MoveBlocker {
    #[error("the workload is a {0}, and only Deployments can run a second pod during a move")]
    Kind(String),
    #[error("the workload opts out of moves with {0}")]
    Marked(&'static str),
    #[error("the Deployment's strategy allows no extra pod (Recreate, or maxSurge: 0)")]
    NoSurge,
    #[error("the pod template sets nodeName")]
    NodeName,
    #[error("the volume `{0}` is bound to a node (hostPath, or a single-node volume)")]
    Volume(String),
    #[error("the pod uses host ports")]
    HostPorts,
    #[error(
        "the Service `{0}` has the traffic policy Local, so callers on the pod's node would lose \
         access to it"
    )]
    NodeLocal(String),
    #[error("the pod uses ResourceClaims (dynamic resource allocation)")]
    ResourceClaims,
    #[error("the pod has a system-critical priority")]
    Critical,
    #[error("the pod has neither resource requests nor measured usage; add requests")]
    UnknownDemand,
    #[error("the disruption budget `{0}` allows no eviction")]
    Budget(String),
    #[error("two disruption budgets select the pod, so it cannot be evicted")]
    TwoBudgets,
    #[error("the {0} `{1}` selects the pod by pod-template-hash")]
    SelectedByHash(&'static str, String),
    #[error("a move could lose requests: the pod has no readiness probe")]
    NoReadinessProbe,
    #[error(
        "a move could lose requests: the pod has no preStop hook, and cannot be drained because \
         {0}"
    )]
    Undrainable(DrainBlocker),
    #[error("a move would run two copies of the only replica, whereas its rollout does not")]
    Overlap,
    #[error("a move would lose {0}")]
    LocalData(LocalData),
    #[error("the Deployment is paused")]
    Paused,
    #[error("the Deployment is rolling out or scaling")]
    Changing,
    #[error("not all pods of the workload are ready")]
    Unready,
}

impl MoveBlocker {
    /// Returns `true` if the pod is likely to become movable without intervention.
    pub(crate) fn is_transient(&self) -> bool {
        matches!(self, Self::Changing | Self::Unready)
    }

    /// Returns the annotation, as `key=value`, that allows the move despite this reason.
    pub fn consent(&self) -> Option<&'static str> {
        match self {
            Self::NoReadinessProbe => Some(SAFE),
            Self::Undrainable(_) => Some(LOSE_REQUESTS),
            Self::Overlap => Some(OVERLAP),
            Self::LocalData(_) => Some(DISCARD),
            _ => None,
        }
    }

    /// Returns `false` for risks that a rollout by the Deployment itself does not add.
    pub(crate) fn blocks_rollout(&self) -> bool {
        !matches!(
            self,
            Self::NoSurge
                | Self::Budget(_)
                | Self::TwoBudgets
                | Self::SelectedByHash(..)
                | Self::NoReadinessProbe
                | Self::Undrainable(_)
                | Self::Overlap
        )
    }

    /// Returns `false` for precautions that matter less than ending the harm of an earlier move.
    pub(crate) fn blocks_rollback(&self) -> bool {
        !matches!(
            self,
            Self::Changing
                | Self::Unready
                | Self::Paused
                | Self::UnknownDemand
                | Self::NoReadinessProbe
                | Self::Undrainable(_)
        )
    }
}

impl ClusterSnapshot {
    /// Checks that a pod may be moved. `replicas` are the indices of its workload's active pods.
    pub(crate) fn check_movable(&self, pod: &Pod, replicas: &[usize]) -> Result<(), MoveBlocker> {
        self.blockers(pod, replicas)
            .into_iter()
            .next()
            .map_or(Ok(()), Err)
    }

    /// Returns every reason why a pod may not be moved, the lasting ones first.
    pub(crate) fn blockers(&self, pod: &Pod, replicas: &[usize]) -> Vec<MoveBlocker> {
        let (kind, name) = pod.workload();
        let Some(deployment) = self.deployment(name).filter(|_| kind == "Deployment") else {
            // Other controllers, such as Argo Rollouts, name their ReplicaSets the same way as
            // Deployments do.
            let kind = if kind == "Deployment" {
                "ReplicaSet"
            } else {
                kind
            };
            return vec![MoveBlocker::Kind(kind.to_owned())];
        };
        let marked = MARKS.iter().find(|(key, value)| {
            mark(pod, deployment, key).any(|found| value.map_or(found != "false", |v| v == found))
        });
        let demand = self.demand(pod);
        let is_safe = has_consent(pod, deployment, SAFE);
        let has_probe =
            own_containers(pod, deployment).any(|container| container.readiness_probe.is_some());
        [
            marked.map(|(key, _)| MoveBlocker::Marked(key)),
            check_strategy(deployment).err(),
            self.check_node_independence(pod).err(),
            self.check_budgets(pod).err(),
            self.check_selectors(pod).err(),
            (demand.get("cpu") == 0 && demand.get("memory") == 0)
                .then_some(MoveBlocker::UnknownDemand),
            self.local_data(pod)
                .filter(|_| !has_consent(pod, deployment, DISCARD))
                .map(MoveBlocker::LocalData),
            (!has_probe && !is_safe).then_some(MoveBlocker::NoReadinessProbe),
            self.drain(pod, deployment)
                .err()
                .filter(|_| !is_safe && !has_consent(pod, deployment, LOSE_REQUESTS))
                .map(MoveBlocker::Undrainable),
            (needs_brief_overlap(pod, deployment) && stops_old_pod_first(deployment))
                .then_some(MoveBlocker::Overlap),
            self.check_settled(deployment, replicas).err(),
        ]
        .into_iter()
        .flatten()
        .collect()
    }

    /// Returns how a pod leaves its Services before its eviction, or `None` if it need not.
    pub(crate) fn drain(
        &self,
        pod: &Pod,
        deployment: &Deployment,
    ) -> Result<Option<DrainPlan>, DrainBlocker> {
        if own_containers(pod, deployment).all(|container| container.lifecycle.pre_stop.is_some())
            || has_consent(pod, deployment, NO_DRAIN)
            || needs_brief_overlap(pod, deployment)
        {
            return Ok(None);
        }
        // The container with the hook is likely to be the one that serves.
        self.plan_drain(pod).or_else(|why| {
            if has_hook(pod, deployment) {
                Ok(None)
            } else {
                Err(why)
            }
        })
    }

    /// Checks that a Deployment has all its replicas, of one revision and ready.
    pub(crate) fn check_settled(
        &self,
        deployment: &Deployment,
        replicas: &[usize],
    ) -> Result<(), MoveBlocker> {
        let Deployment { spec, status, .. } = deployment;
        if spec.paused {
            return Err(MoveBlocker::Paused);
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
            return Err(MoveBlocker::Changing);
        }
        if status.available_replicas < spec.replicas || !pods.iter().all(|pod| pod.is_ready()) {
            return Err(MoveBlocker::Unready);
        }
        Ok(())
    }

    fn check_node_independence(&self, pod: &Pod) -> Result<(), MoveBlocker> {
        let spec = &pod.spec;
        if let Some(volume) = spec.volumes.iter().find(|volume| !self.is_portable(volume)) {
            let name = volume.get("name").and_then(Value::as_str);
            return Err(MoveBlocker::Volume(name.unwrap_or_default().to_owned()));
        }
        let mut ports = spec
            .containers
            .iter()
            .chain(&spec.init_containers)
            .flat_map(|container| &container.ports);
        if spec.host_network || ports.any(|port| port.host_port != 0) {
            return Err(MoveBlocker::HostPorts);
        }
        if let Some(service) = (self.services.iter())
            .find(|service| service.is_node_local() && service.selects(&pod.metadata.labels))
        {
            return Err(MoveBlocker::NodeLocal(service.metadata.name.clone()));
        }
        if !spec.resource_claims.is_empty() {
            return Err(MoveBlocker::ResourceClaims);
        }
        if spec.priority >= CRITICAL_PRIORITY {
            return Err(MoveBlocker::Critical);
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

    fn check_budgets(&self, pod: &Pod) -> Result<(), MoveBlocker> {
        let mut budgets = self.budgets.iter().filter(|budget| {
            let selector = budget.spec.selector.as_ref();
            selector.is_some_and(|selector| selector.matches(&pod.metadata.labels))
        });
        match (budgets.next(), budgets.next()) {
            (Some(_), Some(_)) => Err(MoveBlocker::TwoBudgets),
            (Some(budget), None)
                if is_zero(&budget.spec.max_unavailable) || budget.spec.min_available == "100%" =>
            {
                Err(MoveBlocker::Budget(budget.metadata.name.clone()))
            }
            _ => Ok(()),
        }
    }

    /// Checks that removing the pod's `pod-template-hash` label, as a move does, does not change
    /// which selectors match it.
    fn check_selectors(&self, pod: &Pod) -> Result<(), MoveBlocker> {
        let labels = &pod.metadata.labels;
        let mut released = labels.clone();
        released.remove(TEMPLATE_HASH);
        let service = self
            .services
            .iter()
            .find(|service| service.selects(labels) != service.selects(&released))
            .map(|service| ("Service", service.metadata.name.as_str()));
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
            .map(|budget| ("disruption budget", budget.metadata.name.as_str()));
        let policy = self
            .policy_between(labels, &released)
            .map(|name| ("NetworkPolicy", name));
        match service.or(budget).or(policy) {
            Some((kind, name)) => Err(MoveBlocker::SelectedByHash(kind, name.to_owned())),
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

fn check_strategy(deployment: &Deployment) -> Result<(), MoveBlocker> {
    let strategy = &deployment.spec.strategy;
    if deployment.spec.template["spec"]["nodeName"].is_string() {
        return Err(MoveBlocker::NodeName);
    }
    if strategy["type"] == "Recreate" || is_zero(&strategy["rollingUpdate"]["maxSurge"]) {
        return Err(MoveBlocker::NoSurge);
    }
    Ok(())
}

/// Returns `true` if the rollout of a single replica does not wait for the new pod. Kubernetes
/// rounds a percentage down.
fn stops_old_pod_first(deployment: &Deployment) -> bool {
    let unavailable = &deployment.spec.strategy["rollingUpdate"]["maxUnavailable"];
    unavailable.as_u64() > Some(0) || unavailable == "100%"
}

/// Returns `true` if two copies of a pod may run no longer than in its own rollout. A single
/// replica may rely on being the only one, for example to run jobs.
pub(crate) fn needs_brief_overlap(pod: &Pod, deployment: &Deployment) -> bool {
    deployment.spec.replicas == 1 && !has_consent(pod, deployment, OVERLAP)
}

pub(crate) fn has_hook(pod: &Pod, deployment: &Deployment) -> bool {
    own_containers(pod, deployment).any(|container| container.lifecycle.pre_stop.is_some())
}

fn has_consent(pod: &Pod, deployment: &Deployment, annotation: &str) -> bool {
    annotation
        .split_once('=')
        .is_some_and(|(key, value)| mark(pod, deployment, key).any(|found| found == value))
}

/// Returns the containers of a pod that are in its template, and so were not injected.
fn own_containers<'a>(
    pod: &'a Pod,
    deployment: &'a Deployment,
) -> impl Iterator<Item = &'a Container> {
    let template = &deployment.spec.template["spec"]["containers"];
    pod.spec.containers.iter().filter(move |container| {
        template.is_null() || items(template).any(|own| own["name"] == container.name)
    })
}
