//! Writes a recommendation as a Kustomize component with preferred affinities. Performs no I/O.
//!
//! A gain needs both ends of an edge to stay, so every Deployment with traffic gets a patch. The
//! patches name nodes: they restart all pods at once, and affinities between those would be drawn
//! to the old pods.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_core::yaml;
use serde_json::{Value, json};

use super::Recommendation;
use crate::cluster::{ClusterSnapshot, Deployment, MoveBlocker, Node};
use crate::traffic::{TrafficEndpoint, TrafficGraph};
use crate::workload_locations::WorkloadLocations;

const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";
const KINDS: [&str; 3] = ["nodeAffinity", "podAffinity", "podAntiAffinity"];
const HOSTNAME: &str = "kubernetes.io/hostname";
const ZONE: &str = "topology.kubernetes.io/zone";

/// The first minor version of Kubernetes that enables `matchLabelKeys` in pod affinities.
const MATCH_LABEL_KEYS_SINCE: u32 = 31;

/// The file that makes Kustomize fail if it lacks a moved Deployment.
const NAME_CHECK: &str = "check-names.yaml";

/// The kind that a Deployment has during that check. Kustomize's error shows it.
const CHECKED_KIND: &str = "DeploymentWithSameNameAndNamespaceAsInCluster";

/// The annotation that lists the terms which a patch has added, so that the next one replaces them.
const ADDED_TERMS: &str = "longhaul.dev/affinity-terms";

#[derive(Debug, Default)]
pub struct AffinityPatch {
    /// The names and contents of the files.
    pub files: Vec<(String, String)>,
    /// The nodes that each patched Deployment prefers.
    pub nodes: BTreeMap<String, Vec<String>>,
    pub warnings: Vec<String>,
}

impl AffinityPatch {
    pub fn new(snapshot: &ClusterSnapshot, traffic: &TrafficGraph, found: &Recommendation) -> Self {
        let mut locations = WorkloadLocations::new(snapshot, traffic, None);
        for step in &found.moves {
            locations.apply(step);
        }
        let mut peers = BTreeMap::<&TrafficEndpoint, BTreeSet<&TrafficEndpoint>>::new();
        for (from, to, _) in traffic.assigned().filter(|(from, to, _)| from != to) {
            peers.entry(from).or_default().insert(to);
            peers.entry(to).or_default().insert(from);
        }
        let mut patch = Self::default();
        let workloads = snapshot.workloads();
        for (endpoint, name) in peers
            .keys()
            .filter_map(|endpoint| Some((*endpoint, endpoint.local()?)))
        {
            let nodes: Vec<String> = locations
                .nodes(endpoint)
                .into_keys()
                .map(str::to_owned)
                .collect();
            let is_moved = found.moves.iter().any(|step| step.workload == name);
            if snapshot.deployment(name).is_none()
                || (!is_moved && nodes.len() == snapshot.nodes.len())
            {
                continue;
            }
            let replicas = &workloads[name];
            if let Some(why) = exclusion(snapshot, replicas, !is_moved && nodes.len() == 1) {
                patch.warnings.push(format!(
                    "{name} is not patched, so its next rollout may place it elsewhere: {why}"
                ));
                continue;
            }
            let discarded = snapshot
                .local_data(&snapshot.pods[replicas[0]])
                .filter(|_| !is_moved);
            patch
                .warnings
                .extend(discarded.map(|data| format!("restarting {name} discards {data}")));
            patch.nodes.insert(name.to_owned(), nodes);
        }
        let served = snapshot.served_workloads();
        let mut list = Vec::new();
        for deployment in &snapshot.deployments {
            let name = &deployment.metadata.name;
            let Some(nodes) = patch.nodes.get(name) else {
                continue;
            };
            // The scheduler applies these terms in both directions, so they hold unpatched peers.
            let pod_terms: Vec<Value> = peers[&TrafficEndpoint::Workload(name.clone())].iter()
                .filter(|endpoint| locations.nodes(endpoint).into_iter().map(|(node, count)| (node, count == 1)).eq(nodes.iter().map(|node| (node.as_str(), true))))
                .filter_map(|endpoint| served.get(endpoint.local().filter(|name| !patch.nodes.contains_key(*name))?))
                .map(|service| {
                    let selector = json!({"matchLabels": service.spec.selector});
                    json!({"weight": 50, "podAffinityTerm": {"topologyKey": HOSTNAME, "labelSelector": selector}})
                })
                .collect();
            if KINDS
                .iter()
                .any(|kind| !own_terms(deployment, kind).is_empty())
            {
                patch.warnings.push(format!(
                    "{name} keeps its own preferred affinities, which compete with the new ones"
                ));
            }
            let file = format!("{name}-affinity.yaml");
            let namespaces = target_namespaces(snapshot, &workloads, name);
            let target = json!({"kind": "Deployment", "name": name, "namespace": namespaces});
            list.push(json!({"path": file, "target": target}));
            let spread = spread_terms(snapshot, deployment, nodes, workloads[name].len())
                .unwrap_or_else(|why| {
                    patch.warnings.push(format!(
                        "new replicas of {name} will prefer the same nodes: {why}"
                    ));
                    Vec::new()
                });
            patch.files.push((
                file,
                render(
                    deployment,
                    &[node_terms(snapshot, nodes), pod_terms, spread],
                ),
            ));
        }
        patch.add_component(&list, snapshot, found);
        patch
    }

    fn add_component(
        &mut self,
        patches: &[Value],
        snapshot: &ClusterSnapshot,
        found: &Recommendation,
    ) {
        let mut component = json!({
            "apiVersion": "kustomize.config.k8s.io/v1alpha1",
            "kind": "Component",
            "patches": patches,
        });
        if !found.moves.is_empty() {
            component["transformers"] = json!([NAME_CHECK]);
            self.files
                .push((NAME_CHECK.to_owned(), name_check(snapshot, found)));
        }
        self.files
            .push(("kustomization.yaml".to_owned(), yaml::to_string(&component)));
    }
}

/// Returns the pattern for the namespace of a Deployment's manifest. Kustomize takes one without a
/// namespace to be in `default`, and applies its field `namespace` only after the components.
fn target_namespaces(
    snapshot: &ClusterSnapshot,
    workloads: &BTreeMap<String, Vec<usize>>,
    name: &str,
) -> String {
    if workloads.contains_key(&format!("default/{name}")) {
        snapshot.namespace.clone()
    } else {
        format!("{}|default", snapshot.namespace)
    }
}

/// Kustomize skips a patch without a target in silence, and only some of the moves could lengthen
/// an edge. The transformer for replicas fails instead, and changes nothing if its field does not
/// exist. It ignores namespaces, so the patch's target has a kind of its own meanwhile.
fn name_check(snapshot: &ClusterSnapshot, found: &Recommendation) -> String {
    let mut text = String::from(
        "# Changes nothing, but fails if a moved Deployment has another name or namespace than in\n\
         # the cluster. If your kustomization changes those, list this component in an overlay.\n",
    );
    let workloads = snapshot.workloads();
    for step in &found.moves {
        let name = &step.workload;
        let namespaces = target_namespaces(snapshot, &workloads, name);
        let check = json!({
            "apiVersion": "builtin",
            "kind": "ReplicaCountTransformer",
            "metadata": {"name": name},
            "replica": {"name": name},
            "fieldSpecs": [{"kind": CHECKED_KIND, "path": "noSuchField"}],
        });
        for transformer in [
            kind_change(name, &namespaces, "Deployment", CHECKED_KIND),
            check,
            kind_change(name, &namespaces, CHECKED_KIND, "Deployment"),
        ] {
            text += "---\n";
            text += &yaml::to_string(&transformer);
        }
    }
    text
}

fn kind_change(name: &str, namespaces: &str, from: &str, to: &str) -> Value {
    json!({
        "apiVersion": "builtin",
        "kind": "PatchTransformer",
        "metadata": {"name": format!("{name}-to-{to}")},
        "target": {"kind": from, "name": name, "namespace": namespaces},
        "patch": json!([{"op": "replace", "path": "/kind", "value": to}]).to_string(),
    })
}

/// Returns anti-affinities among the replicas, without which the preference for `nodes` outweighs
/// the scheduler's spreading. They apply within a revision, so old pods do not repel a rollout.
fn spread_terms(
    snapshot: &ClusterSnapshot,
    deployment: &Deployment,
    nodes: &[String],
    replicas: usize,
) -> Result<Vec<Value>, &'static str> {
    let newest = snapshot.nodes.iter().filter_map(Node::minor_version).max();
    if newest.is_some_and(|minor| minor < MATCH_LABEL_KEYS_SINCE) {
        return Err("spreading them needs Kubernetes 1.31");
    }
    if replicas > nodes.len() {
        return Err("its placement has several replicas on one node");
    }
    let zones: BTreeSet<&str> = nodes
        .iter()
        .filter_map(|name| snapshot.node(name)?.zone())
        .collect();
    // A term for zones would separate the replicas that are meant to share one.
    let keys = std::iter::once(HOSTNAME).chain((zones.len() == nodes.len()).then_some(ZONE));
    let terms = keys.map(|key| {
        json!({"weight": 100, "podAffinityTerm": {
            "topologyKey": key,
            "labelSelector": deployment.spec.selector,
            "matchLabelKeys": ["pod-template-hash"],
        }})
    });
    Ok(terms.collect())
}

/// Returns the reason why a Deployment must not be patched, which restarts its pods.
fn exclusion(
    snapshot: &ClusterSnapshot,
    replicas: &[usize],
    stays_on_one_node: bool,
) -> Option<String> {
    if stays_on_one_node && replicas.len() > 1 {
        return Some("a preference would keep its replicas from spreading".to_owned());
    }
    let blockers = snapshot.blockers(&snapshot.pods[replicas[0]], replicas);
    blockers.into_iter().find_map(|blocker| match &blocker {
        MoveBlocker::LocalData(data) => Some(format!(
            "a restart would lose {data}; to accept that, annotate it with {}",
            blocker.consent()?
        )),
        MoveBlocker::Marked(_) | MoveBlocker::Changing => Some(blocker.to_string()),
        _ => None,
    })
}

/// Returns terms that prefer `nodes`, and their zones in case those are full or replaced.
fn node_terms(snapshot: &ClusterSnapshot, nodes: &[String]) -> Vec<Value> {
    let mut terms = Vec::new();
    for (key, weight) in [(HOSTNAME, 100), (ZONE, 30)] {
        let values: Option<BTreeSet<&str>> = nodes
            .iter()
            .map(|name| snapshot.node(name)?.metadata.label(key))
            .collect();
        if let Some(values) = values {
            let requirement = json!({"key": key, "operator": "In", "values": values});
            terms
                .push(json!({"weight": weight, "preference": {"matchExpressions": [requirement]}}));
        } else if key == HOSTNAME {
            terms.extend(nodes.iter().map(|name| {
                let requirement =
                    json!({"key": "metadata.name", "operator": "In", "values": [name]});
                json!({"weight": weight, "preference": {"matchFields": [requirement]}})
            }));
        }
    }
    terms
}

fn preferred_terms<'a>(deployment: &'a Deployment, kind: &str) -> &'a [Value] {
    deployment.spec.template["spec"]["affinity"][kind][PREFERRED]
        .as_array()
        .map_or(&[], Vec::as_slice)
}

/// Returns the preferred terms of a Deployment that no earlier patch has added.
fn own_terms<'a>(deployment: &'a Deployment, kind: &str) -> Vec<&'a Value> {
    let added: Vec<Value> = deployment
        .metadata
        .annotation(ADDED_TERMS)
        .and_then(|text| longhaul_core::json::from_str(text).ok())
        .unwrap_or_default();
    let mut terms: Vec<&Value> = preferred_terms(deployment, kind).iter().collect();
    for term in &added {
        if let Some(index) = terms.iter().rposition(|found| *found == term) {
            terms.remove(index);
        }
    }
    terms
}

/// Returns a strategic merge patch. It replaces a list of terms as a whole, and so repeats the
/// Deployment's own.
fn render(deployment: &Deployment, terms_by_kind: &[Vec<Value>; 3]) -> String {
    let added = json!(terms_by_kind.concat()).to_string();
    let mut patch = json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": deployment.metadata.name, "annotations": {ADDED_TERMS: added}},
    });
    for (kind, new) in KINDS.into_iter().zip(terms_by_kind) {
        let mut terms = own_terms(deployment, kind);
        if !new.is_empty() || terms.len() < preferred_terms(deployment, kind).len() {
            terms.extend(new);
            patch["spec"]["template"]["spec"]["affinity"][kind][PREFERRED] = json!(terms);
        }
    }
    yaml::to_string(&patch)
}
