//! State that the agents of all nodes exchange before a pod may start. Performs no I/O.

use std::collections::BTreeSet;
use std::fmt::Write;

use super::pod_delays::PodDelaysStatus;
use super::region_pod::RegionPod;
use longhaul_core::random::fnv1a;

/// Returns a fingerprint of a `PodDelays` generation and its selected pods. Agents with equal
/// fingerprints apply the same delays to the same pods.
pub(crate) fn peers(generation: i64, pods: &[RegionPod]) -> String {
    let mut text = generation.to_string();
    for pod in pods {
        // Writing to a string cannot fail.
        let _ = write!(text, ";{} {} {:?}", pod.uid, pod.region, pod.addresses);
    }
    format!("{:016x}", fnv1a(text.bytes()))
}

/// Returns the UID prefixes of the starting pods, for this node's entry in the `PodDelays` status.
pub(crate) fn starting(pods: &[RegionPod]) -> Vec<String> {
    pods.iter()
        .filter(|pod| pod.is_starting)
        .map(|pod| uid_prefix(pod).to_owned())
        .collect()
}

/// Returns a prefix of the pod's UID that is long enough to distinguish pods starting at the same
/// time.
fn uid_prefix(pod: &RegionPod) -> &str {
    pod.uid.get(..8).unwrap_or(&pod.uid)
}

impl PodDelaysStatus {
    /// Returns `true` if every node with selected pods already delays packets to the starting
    /// `pod`, under this generation.
    pub(crate) fn covers(&self, generation: i64, pod: &RegionPod, pods: &[RegionPod]) -> bool {
        // The agent of a dead node no longer reports, and its pods are terminating.
        let nodes: BTreeSet<&str> = pods
            .iter()
            .filter(|pod| !pod.is_ending)
            .map(|pod| &*pod.node)
            .collect();
        nodes.into_iter().all(|node| {
            self.nodes
                .get(node)
                .filter(|state| state.generation == generation)
                .is_some_and(|state| state.starting.iter().any(|known| known == uid_prefix(pod)))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pod_delays::NodeState;
    use crate::pod_delays_validation::tests::pod;

    fn state(generation: i64, pods: &[RegionPod]) -> NodeState {
        NodeState {
            generation,
            starting: starting(pods),
            ..NodeState::default()
        }
    }

    #[test]
    fn pod_start_waits_for_all_nodes() {
        let mut pods = [pod("a", "eu", 1), pod("c", "us", 3)];
        pods[1].is_starting = true;
        let mut status = PodDelaysStatus::default();
        let mut covered_after = |node: &str, state| {
            status.nodes.insert(node.to_owned(), state);
            status.covers(2, &pods[1], &pods)
        };
        assert!(!covered_after("node-us", state(2, &pods)));
        assert!(!covered_after("node-eu", state(2, &pods[..1])));
        assert!(!covered_after("node-eu", state(1, &pods)));
        assert!(covered_after("node-eu", state(2, &pods)));
    }

    #[test]
    fn fingerprint_changes_with_pods_and_generation() {
        let pods = [pod("a", "eu", 1), pod("c", "us", 3)];
        let now = peers(2, &pods);
        assert_eq!(now, peers(2, &pods.clone()));
        assert!(now != peers(1, &pods) && now != peers(2, &pods[..1]));
    }
}
