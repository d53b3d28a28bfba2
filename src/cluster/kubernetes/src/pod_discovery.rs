//! Finds the pods to delay and their regions.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;

use longhaul_rescheduler::cluster::{Metadata, Node, Pod};

use super::kubectl::{Kubectl, KubectlError, by_name, is_starting, node_name};
use super::region_pod::RegionPod;

/// Namespace and application name of the agents that delay pods.
pub const PODS: &str = "longhaul-pods";
/// Pod label that names the pod's region.
pub const REGION: &str = "longhaul.dev/region";
/// Alternative name of the region label, as used in Docker Compose files.
const SHORT_REGION: &str = "longhaul.region";
/// Node label that gives the default region of the node's pods.
const NODE_REGION: &str = "topology.kubernetes.io/region";
/// Timeout for waiting for pods that are starting.
const START_TIMEOUT: Duration = Duration::from_secs(120);
/// Polling interval while pods are starting.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Criteria for selecting pods.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PodQuery {
    /// Label selector for the pods, such as `app=geth`.
    pub labels: String,
    /// Comma-separated namespaces; `None` for the namespace of kubectl's context.
    pub namespace: Option<String>,
    /// Label selector for the pods' nodes.
    pub nodes: Option<String>,
    /// If set, a pod that cannot be delayed is an error. Otherwise it is skipped, or gets the
    /// region `none`.
    pub needs_regions: bool,
}

/// Reason why a pod cannot be delayed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PodError {
    #[error(
        "no pod in {namespace} matches `{labels}`; see: kubectl get pods --all-namespaces \
         --show-labels"
    )]
    None { labels: String, namespace: String },
    #[error(
        "pod `{pod}` uses the host network of node `{node}`; exclude the pod, or omit --pods to \
         delay the traffic of whole nodes"
    )]
    HostNetwork { pod: String, node: String },
    #[error(
        "pod `{pod}` has no region: neither the pod nor its node `{node}` has a region label; add \
         one: kubectl --namespace {namespace} label pod {pod} {REGION}=eu-west"
    )]
    NoRegion {
        pod: String,
        namespace: String,
        node: String,
    },
    #[error(
        "pod `{pod}` has no address: {why}; see: kubectl --namespace {namespace} describe pod {pod}"
    )]
    NoAddress {
        pod: String,
        namespace: String,
        why: String,
    },
    #[error(
        "node `{node}` has no running agent to delay the traffic of pod `{pod}`; install the \
         agents: longhaul manifests pods | kubectl apply -f - ; if they are already installed, \
         see: kubectl --namespace {PODS} get pods --output wide"
    )]
    NoAgent { node: String, pod: String },
}

/// Returns the value of an object's label, unless it is missing or empty.
fn label<'a>(metadata: &'a Metadata, name: &str) -> Option<&'a str> {
    metadata.label(name).filter(|label| !label.is_empty())
}

/// Returns the region from a pod's own `longhaul.dev/region` or `longhaul.region` label.
fn own_region(pod: &Pod) -> Option<&str> {
    label(&pod.metadata, REGION).or_else(|| label(&pod.metadata, SHORT_REGION))
}

/// Returns the default region of a node's pods.
pub(crate) fn node_region(node: &Node) -> Option<&str> {
    label(&node.metadata, NODE_REGION)
}

/// Assigns a pod to its own region, or else to `default_region`. Returns `None` if the pod has no
/// address yet.
pub(crate) fn read_pod(
    pod: &Pod,
    default_region: Option<&str>,
) -> Result<Option<RegionPod>, PodError> {
    let name = pod.metadata.name.clone();
    let namespace = pod.metadata.namespace.clone();
    let scheduled_on = node_name(pod).to_owned();
    if pod.uses_host_network() {
        return Err(PodError::HostNetwork {
            pod: name,
            node: scheduled_on,
        });
    }
    let addresses: Vec<IpAddr> = pod.addresses().collect();
    if addresses.is_empty() {
        return Ok(None);
    }
    let Some(region) = own_region(pod).or(default_region) else {
        return Err(PodError::NoRegion {
            pod: name,
            namespace,
            node: scheduled_on,
        });
    };
    Ok(Some(RegionPod {
        name,
        uid: pod.metadata.uid.clone(),
        namespace,
        node: scheduled_on,
        region: region.to_owned(),
        labels: pod.metadata.labels.clone(),
        addresses,
        is_starting: pod.phase() == "Pending",
        is_ending: pod.is_terminating(),
    }))
}

/// The pods that match a selection.
#[derive(Debug, Default)]
pub(crate) struct SelectedPods {
    /// Pods that can be delayed, sorted by namespace and name, each with the name of its agent's
    /// pod.
    pub(crate) pods: Vec<(RegionPod, String)>,
    /// Names of the pods that cannot be delayed, each with the reason.
    pub(crate) obstacles: Vec<(String, PodError)>,
}

/// Parses the pods that are neither terminated nor terminating. Unless `needs_regions`, pods
/// without a region get the region `none`.
fn read_pods(
    all: &[Pod],
    nodes: &[Node],
    needs_regions: bool,
) -> (Vec<RegionPod>, Vec<(String, PodError)>) {
    let nodes = by_name(nodes);
    let fallback = (!needs_regions).then_some("none");
    let mut found = Vec::new();
    let mut obstacles = Vec::new();
    for pod in all.iter().filter(|pod| pod.is_active()) {
        let name = pod.metadata.name.clone();
        let region = nodes.get(node_name(pod)).copied().and_then(node_region);
        match read_pod(pod, region.or(fallback)) {
            Ok(Some(pod)) => found.push(pod),
            Ok(None) => {
                let error = PodError::NoAddress {
                    pod: name.clone(),
                    namespace: pod.metadata.namespace.clone(),
                    why: why_without_address(pod).to_owned(),
                };
                obstacles.push((name, error));
            }
            Err(error) => obstacles.push((name, error)),
        }
    }
    found.sort_by(|a, b| (&a.namespace, &a.name).cmp(&(&b.namespace, &b.name)));
    (found, obstacles)
}

impl PodQuery {
    /// Returns the error for a selection that matches no pods.
    pub(crate) fn no_pods(&self) -> PodError {
        let namespace = self
            .namespace
            .as_ref()
            .map(|name| format!("namespace `{name}`"));
        PodError::None {
            labels: self.labels.clone(),
            namespace: namespace.unwrap_or_else(|| "the namespace of kubectl's context".to_owned()),
        }
    }
}

fn why_without_address(pod: &Pod) -> &str {
    if node_name(pod).is_empty() {
        "the pod is not scheduled on any node"
    } else {
        "the pod has not started"
    }
}

impl Kubectl {
    /// Looks up the chosen pods. If `waits` is set, first waits for pods that are starting.
    pub(crate) fn select_pods(
        &self,
        choice: &PodQuery,
        waits: bool,
    ) -> Result<SelectedPods, KubectlError> {
        let start = Instant::now();
        let nodes = self.nodes(choice.nodes.as_deref())?;
        let names = by_name(&nodes);
        let labels = format!("--selector={}", choice.labels);
        let pods = loop {
            let mut pods: Vec<Pod> =
                self.list_in(choice.namespace.as_deref(), &["pods", &labels])?;
            pods.retain(|pod| choice.nodes.is_none() || names.contains_key(node_name(pod)));
            let is_pending = pods.iter().any(|pod| {
                !pod.has_finished() && is_starting(pod) && pod.addresses().next().is_none()
            });
            if !waits || !is_pending || start.elapsed() >= START_TIMEOUT {
                break pods;
            }
            std::thread::sleep(POLL_INTERVAL);
        };
        let (pods, obstacles) = read_pods(&pods, &nodes, choice.needs_regions);
        let agents = self.agents(PODS, &pods.iter().map(|pod| &*pod.node).collect())?;
        let mut selected = SelectedPods {
            pods: Vec::new(),
            obstacles,
        };
        for pod in pods {
            match agents.get(&pod.node) {
                Some(agent) => selected.pods.push((pod, agent.clone())),
                None => selected.obstacles.push((
                    pod.name.clone(),
                    PodError::NoAgent {
                        node: pod.node,
                        pod: pod.name,
                    },
                )),
            }
        }
        Ok(selected)
    }

    /// Lists the objects in the given comma-separated namespaces, or by default in the namespace of
    /// kubectl's context.
    pub(crate) fn list_in<T: DeserializeOwned>(
        &self,
        namespaces: Option<&str>,
        args: &[&str],
    ) -> Result<Vec<T>, KubectlError> {
        let Some(namespaces) = namespaces else {
            return self.list(args);
        };
        let mut all = Vec::new();
        for namespace in namespaces.split(',').collect::<BTreeSet<_>>() {
            all.extend(self.list(&[args, &[&format!("--namespace={namespace}")]].concat())?);
        }
        Ok(all)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, json};

    use super::*;

    fn pod(name: &str, change: impl Fn(&mut Value)) -> Pod {
        let mut pod = json!({
            "metadata": {"name": name, "namespace": "net", "labels": {REGION: "eu"}},
            "spec": {"nodeName": "a"},
            "status": {"phase": "Running", "podIPs": [{"ip": "10.0.0.1"}, {"ip": "fd00::1"}]},
        });
        change(&mut pod);
        longhaul_core::json::from_value(pod).unwrap()
    }

    #[test]
    fn region_falls_back_to_node_label() {
        let node = json!({"metadata": {"name": "a", "labels": {NODE_REGION: "us"}}});
        let pods = [
            pod("two", |pod| pod["metadata"]["labels"] = json!({})),
            pod("one", |_| {}),
            pod("done", |pod| pod["status"]["phase"] = json!("Succeeded")),
            pod("going", |pod| {
                pod["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
            }),
        ];
        let (found, _) = read_pods(
            &pods,
            &[longhaul_core::json::from_value(node).unwrap()],
            true,
        );
        let regions: Vec<_> = found.iter().map(|pod| (&*pod.name, &*pod.region)).collect();
        assert_eq!(regions, [("one", "eu"), ("two", "us")]);
        assert_eq!(found[0].addresses.len(), 2);
        let short = pod("p", |pod| {
            pod["metadata"]["labels"] = json!({SHORT_REGION: "ap"});
        });
        assert_eq!(own_region(&short), Some("ap"));
    }

    #[test]
    fn reports_pods_that_cannot_be_delayed() {
        type Change = fn(&mut Value);
        let changes: [(Change, &str); 4] = [
            (
                |pod| pod["spec"]["hostNetwork"] = json!(true),
                "pod `p` uses the host network of node `a`",
            ),
            (
                |pod| pod["metadata"]["labels"] = json!({REGION: ""}),
                "pod `p` has no region",
            ),
            (
                |pod| pod["status"] = json!({"phase": "Pending"}),
                "pod `p` has no address: the pod has not started",
            ),
            (
                |pod| {
                    pod["status"] = json!({"phase": "Pending"});
                    pod["spec"] = json!({});
                },
                "pod `p` has no address: the pod is not scheduled on any node",
            ),
        ];
        for (change, expected) in changes {
            let message = read_pods(&[pod("p", change)], &[], true).1[0].1.to_string();
            assert!(message.starts_with(expected), "{message}");
        }
    }
}
