//! Plans how a pod without a `preStop` hook leaves its Services before it is evicted. Performs no
//! I/O.
//!
//! Kubernetes stops a deleted pod and removes it from its Services at the same time, so requests
//! still arrive after it has exited. A running pod can only leave a Service by losing a label.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::pod::{Pod, TEMPLATE_HASH};
use super::selector::{LabelSelector, Labels};
use super::snapshot::ClusterSnapshot;
use crate::time::DurationWithUnit;

/// Bounds on the drain time, which is otherwise the pod's termination grace period.
const MIN_SECONDS: u64 = 10;
const MAX_SECONDS: u64 = 30;
/// The drain time behind a headless Service. Its DNS records usually live for 30 s.
const HEADLESS_SECONDS: u64 = 40;

const MESH_PROXIES: [&str; 4] = [
    "istio-proxy",
    "linkerd-proxy",
    "kuma-sidecar",
    "consul-dataplane",
];

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DrainPlan {
    /// The labels without which no Service selects the pod.
    pub(crate) labels: Labels,
    /// The time between leaving the Services and the eviction.
    pub(crate) time: DurationWithUnit,
}

impl DrainPlan {
    pub(crate) fn has_begun(&self, pod: &Pod) -> bool {
        self.labels
            .keys()
            .all(|key| pod.metadata.label(key).is_none())
    }
}

/// The reason why a pod must keep the labels that its Services select.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DrainBlocker {
    #[error("the NetworkPolicy `{0}` selects the pod by the same labels as its Service")]
    NetworkPolicy(String),
    #[error("service mesh policies may select the pod by the same labels as its Service")]
    Mesh,
    #[error("Cilium breaks the open connections of a pod that leaves its Service")]
    Cilium,
}

impl ClusterSnapshot {
    /// Returns how a pod can leave its Services, or `None` if it is in none.
    pub(super) fn plan_drain(&self, pod: &Pod) -> Result<Option<DrainPlan>, DrainBlocker> {
        let original = &pod.metadata.labels;
        let mut remaining = original.clone();
        remaining.remove(TEMPLATE_HASH);
        let mut labels = Labels::new();
        let grace = pod.spec.termination_grace_period_seconds;
        let mut seconds = grace.map_or(MAX_SECONDS, |grace| grace.clamp(MIN_SECONDS, MAX_SECONDS));
        for service in self
            .services
            .iter()
            .filter(|service| service.selects(original))
        {
            if is_meshed(pod) {
                return Err(DrainBlocker::Mesh);
            }
            if service.spec.cluster_ip == "None" {
                seconds = HEADLESS_SECONDS;
            } else if self.has_cilium() {
                return Err(DrainBlocker::Cilium);
            }
            if !service.selects(&remaining) {
                continue;
            }
            let choices = service.spec.selector.keys().map(|key| {
                let mut without = remaining.clone();
                without.remove(key);
                (self.policy_between(original, &without), key)
            });
            match choices.min() {
                Some((Some(policy), _)) => {
                    return Err(DrainBlocker::NetworkPolicy(policy.to_owned()));
                }
                Some((None, key)) => labels.extend(remaining.remove_entry(key)),
                None => {}
            }
        }
        let time = DurationWithUnit::seconds(seconds);
        Ok((!labels.is_empty()).then_some(DrainPlan { labels, time }))
    }

    /// Returns `true` if Cilium's agents run in the cluster. GKE calls them `anetd`.
    fn has_cilium(&self) -> bool {
        self.pods.iter().any(|pod| {
            pod.metadata.label("k8s-app") == Some("cilium")
                || matches!(pod.workload(), ("DaemonSet", "cilium" | "anetd"))
        })
    }

    /// Returns a `NetworkPolicy` that treats pods with the labels `a` and `b` differently.
    pub(super) fn policy_between(&self, a: &Labels, b: &Labels) -> Option<&str> {
        self.network_policies
            .iter()
            .find(|policy| distinguishes(&policy.spec, a, b))
            .map(|policy| policy.metadata.name.as_str())
    }
}

fn is_meshed(pod: &Pod) -> bool {
    let mut containers = pod.spec.containers.iter().chain(&pod.spec.init_containers);
    containers.any(|container| MESH_PROXIES.contains(&container.name.as_str()))
        || pod.metadata.annotation("ambient.istio.io/redirection") == Some("enabled")
}

/// Returns `true` if any `podSelector` in a `NetworkPolicy` matches exactly one of the label sets
/// `a` and `b`.
fn distinguishes(value: &Value, a: &Labels, b: &Labels) -> bool {
    match value {
        Value::Array(items) => items.iter().any(|item| distinguishes(item, a, b)),
        Value::Object(fields) => fields.iter().any(|(key, field)| match key.as_str() {
            "podSelector" => longhaul_core::json::from_ref::<LabelSelector>(field)
                .is_ok_and(|selector| selector.matches(a) != selector.matches(b)),
            _ => distinguishes(field, a, b),
        }),
        _ => false,
    }
}
