//! Scheduler extender logic: ranks nodes by their delay to the other pods with the same group
//! label. Performs no I/O.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use serde::{Deserialize, Deserializer, Serialize};

use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_matrix::DelayMatrix;
use longhaul_policies::parameters::{Given, ParameterError, Parameters};
use longhaul_policies::placement::plugins::Plugin;
use longhaul_policies::placement::problem::{Draft, Host, Resource, Service};
use longhaul_policies::placement::sequential_scheduling::{Cluster, Scorer};
use longhaul_policies::placement::{Problem, Setting};

/// Label that assigns a pod to a group of pods that talk to each other.
pub const GROUP_LABEL: &str = "longhaul.dev/group";
/// Highest score that an extender may give.
const MAX_SCORE: f64 = 10.0;

/// A request from kube-scheduler. Field names are capitalized because the Go struct has no JSON
/// tags.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ExtenderArgs {
    /// The pod that needs a node.
    pub pod: Pod,
    /// The candidate nodes. Empty if the extender is not configured with `nodeCacheCapable`.
    #[serde(default, deserialize_with = "or_empty")]
    pub node_names: Vec<String>,
}

/// Deserializes `null` as an empty list, because Go writes empty lists that way.
fn or_empty<'a, D: Deserializer<'a>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

/// Response to a `filter` request.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct FilterResult {
    /// The nodes that may run the pod. Always serialized, or kube-scheduler would drop every node.
    pub node_names: Vec<String>,
    /// The reason for each rejected node.
    pub failed_nodes: BTreeMap<String, String>,
    /// Error message of the extender; empty on success.
    pub error: String,
}

/// Score of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct HostPriority {
    /// Name of the node.
    pub host: String,
    /// Score from 0 to 10; higher is better.
    pub score: i64,
}

/// Returns the pod's group as `namespace/label`, if it has one.
pub fn group_of(pod: &Pod) -> Option<String> {
    let label = pod.labels().get(GROUP_LABEL)?;
    Some(format!("{}/{label}", pod.namespace().unwrap_or_default()))
}

/// Scores nodes by their mean delay to the nodes in `group`, which run the pod's peers: 10 for the
/// nearest, 0 for the farthest.
///
/// Unmeasured nodes score 0, as do all nodes if `group` is empty.
pub fn priorities(matrix: &DelayMatrix, group: &[String], nodes: &[String]) -> Vec<HostPriority> {
    let by_name = indices_by_name(matrix);
    let group = indices(&by_name, group);
    let means: Vec<Option<f64>> = nodes
        .iter()
        .map(|node| mean_delay(matrix, *by_name.get(node.as_str())?, &group))
        .collect();
    let min = means
        .iter()
        .flatten()
        .copied()
        .fold(f64::INFINITY, f64::min);
    let max = means.iter().flatten().copied().fold(0.0, f64::max);
    nodes
        .iter()
        .zip(&means)
        .map(|(node, mean)| HostPriority {
            host: node.clone(),
            score: mean.map_or(0, |mean| score(mean, min, max)),
        })
        .collect()
}

/// Returns the mean one-way delay from `from` to `group` in milliseconds, or `None` for an empty
/// group.
fn mean_delay(matrix: &DelayMatrix, from: NodeIndex, group: &[NodeIndex]) -> Option<f64> {
    let sum: f64 = group
        .iter()
        .map(|to| matrix.round_trip(from, *to).as_millis_f64() / 2.0)
        .sum();
    (!group.is_empty()).then(|| sum / group.len() as f64)
}

/// Maps a mean delay between `min` and `max` linearly to a score from 10 down to 0.
#[allow(clippy::cast_possible_truncation)] // Between 0 and 10.
fn score(mean: f64, min: f64, max: f64) -> i64 {
    if max > min {
        (MAX_SCORE * (max - mean) / (max - min)).round() as i64
    } else {
        MAX_SCORE as i64
    }
}

fn indices_by_name(matrix: &DelayMatrix) -> BTreeMap<&str, NodeIndex> {
    matrix
        .names()
        .iter()
        .map(NodeName::as_str)
        .zip(0..)
        .collect()
}

/// Returns the matrix indices of `nodes`, skipping unknown ones.
fn indices(by_name: &BTreeMap<&str, NodeIndex>, nodes: &[String]) -> Vec<NodeIndex> {
    nodes
        .iter()
        .filter_map(|node| by_name.get(node.as_str()))
        .copied()
        .collect()
}

/// A placement policy that chooses a single node for a pod.
pub struct NodePicker {
    scorer: Box<dyn Scorer>,
}

impl NodePicker {
    /// Creates the policy from a scheduler scoring plug-in. It considers only latency, since
    /// kube-scheduler has already filtered out nodes that lack resources.
    pub fn new(plugin: &'static Plugin, seed: u64) -> Result<Self, ParameterError> {
        // Scores are not rounded, so that small differences between nodes count.
        let wanted = [
            ("weight_cpu", "0"),
            ("weight_memory", "0"),
            ("weight_latency", "1"),
            ("round", "false"),
        ];
        let mut given: Given = wanted
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into();
        let known = plugin.policy.parameters;
        given.retain(|name, _| known.iter().any(|parameter| parameter.name == name));
        let parameters = Parameters::new(plugin.policy.name, plugin.policy.parameters, &given)?;
        let setting = Setting {
            parameters,
            stream: ChaCha8Rng::seed_from_u64(seed),
        };
        Ok(Self {
            scorer: (plugin.scorer)(setting),
        })
    }

    /// Returns the best of `nodes` for a new pod, or `None` if no pod of its group is scheduled yet
    /// or no latency is known.
    pub fn decide(
        &mut self,
        matrix: &DelayMatrix,
        group: &[String],
        nodes: &[String],
    ) -> Option<String> {
        let by_name = indices_by_name(matrix);
        let group = indices(&by_name, group);
        let candidates = indices(&by_name, nodes);
        if group.is_empty() || candidates.is_empty() {
            return None;
        }
        let problem = problem(matrix, &group)?;
        let running = Cluster::running(&problem);
        let scores = self.scorer.scores(&running, group.len(), &candidates);
        // Reversed so that the first of equal scores wins; `max_by` returns the last.
        let ranked = candidates.iter().zip(&scores).rev();
        let (node, _) = ranked.max_by(|(_, a), (_, b)| a.total_cmp(b))?;
        Some(matrix.names()[*node].to_string())
    }
}

/// Builds a placement problem with one service for each scheduled pod of the group. The new pod is
/// the last service.
fn problem(matrix: &DelayMatrix, group: &[NodeIndex]) -> Option<Problem> {
    let resources = ["cpu", "memory"].map(|name| Resource {
        name: name.to_owned(),
        unit: 1,
    });
    let pod = |current: Option<NodeIndex>, number: usize| Service {
        name: format!("pod {number}"),
        demand: vec![0; resources.len()],
        allowed: None,
        current,
        group: 0,
    };
    let placed = group
        .iter()
        .enumerate()
        .map(|(number, node)| pod(Some(*node), number));
    let draft = Draft {
        hosts: matrix
            .names()
            .iter()
            .map(|name| Host {
                name: name.clone(),
                capacity: vec![1, 1],
                used: vec![0, 0],
            })
            .collect(),
        services: placed.chain([pod(None, group.len())]).collect(),
        delays: matrix.delays().to_vec(),
        resources: resources.to_vec(),
        ..Draft::default()
    };
    Problem::new(draft).ok()
}

/// Builds the response to `filter`: only the chosen node, or all nodes if none was chosen.
pub fn filtered(nodes: Vec<String>, chosen: Option<&String>) -> FilterResult {
    let mut result = FilterResult {
        node_names: nodes,
        failed_nodes: BTreeMap::new(),
        error: String::new(),
    };
    if let Some(chosen) = chosen {
        let nodes = std::mem::replace(&mut result.node_names, vec![chosen.clone()]);
        for node in nodes.into_iter().filter(|node| node != chosen) {
            let why = format!("node {chosen} is closer to the other pods of the group");
            result.failed_nodes.insert(node, why);
        }
    }
    result
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_core::units::Delay;
    use longhaul_policies::placement::plugins::PLUGINS;

    /// Returns a matrix with nodes a, b and c in a line, 1 ms and 5 ms apart.
    fn line() -> DelayMatrix {
        let names = ["a", "b", "c"].map(|name| name.parse().unwrap()).to_vec();
        DelayMatrix::new(
            names,
            [0, 1, 6, 1, 0, 5, 6, 5, 0].map(Delay::from_millis).to_vec(),
        )
        .unwrap()
    }

    fn names(names: &[&str]) -> Vec<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn nearest_node_scores_highest() {
        for (group, nodes, expected) in [
            (&["a"][..], &["a", "b", "c"][..], &[10, 8, 0][..]),
            // x was not measured.
            (&["a", "c"], &["b", "x"], &[10, 0]),
            // The first pod of a group may run on any node.
            (&[], &["a", "b"], &[0, 0]),
            (&["gone"], &["a", "b"], &[0, 0]),
        ] {
            let found = priorities(&line(), &names(group), &names(nodes));
            let scores: Vec<i64> = found.iter().map(|priority| priority.score).collect();
            assert_eq!(scores, expected, "{group:?}");
        }
    }

    #[test]
    fn every_plugin_picks_nearest_node() {
        for plugin in PLUGINS {
            let mut picker = NodePicker::new(plugin, 1).unwrap();
            for (group, nodes, expected) in [
                (&["c"][..], &["a", "b"][..], Some("b")),
                (&["a", "a", "c"], &["a", "b", "c"], Some("a")),
                (&[], &["a", "b"], None),
                (&["a"], &["x"], None),
            ] {
                let chosen = picker.decide(&line(), &names(group), &names(nodes));
                assert_eq!(chosen.as_deref(), expected, "{}", plugin.policy.name);
            }
        }
    }

    #[test]
    fn wire_format_matches_kube_scheduler() {
        let pod = r#""Pod":{"metadata":{"name":"p","namespace":"d","labels":{"longhaul.dev/group":"g"}},"spec":{}}"#;
        for (nodes, expected) in [(r#"["a"]"#, &["a"][..]), ("null", &[])] {
            let text = format!(r#"{{{pod},"Nodes":null,"NodeNames":{nodes}}}"#);
            let request: ExtenderArgs = longhaul_core::json::from_str(&text).unwrap();
            assert_eq!(group_of(&request.pod).as_deref(), Some("d/g"));
            assert_eq!(request.node_names, expected);
        }
        let answer = filtered(names(&["a", "b"]), Some(&"b".to_owned()));
        assert_eq!(
            serde_json::to_string(&answer).unwrap(),
            r#"{"NodeNames":["b"],"FailedNodes":{"a":"node b is closer to the other pods of the group"},"Error":""}"#
        );
        assert_eq!(filtered(names(&["a", "b"]), None).node_names, ["a", "b"]);
        let scores = priorities(&line(), &names(&["a"]), &names(&["a"]));
        assert_eq!(
            serde_json::to_string(&scores).unwrap(),
            r#"[{"Host":"a","Score":10}]"#
        );
    }
}
