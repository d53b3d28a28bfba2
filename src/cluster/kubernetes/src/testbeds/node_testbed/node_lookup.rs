//! Looks up the nodes and their agents for `watch`.

use std::time::Duration;

use super::NodeSelection;
use crate::kubectl::{TESTBED, TestbedNode, by_name, running};
use crate::testbeds::background_lookup::BackgroundLookup;
use longhaul_core::log::OrLog;
use longhaul_rescheduler::cluster::{Node, Pod};
use longhaul_testbed::TestbedError;

pub(super) type NodeLookup = BackgroundLookup<(Vec<Pod>, Vec<Node>)>;

impl NodeLookup {
    /// Brings the `known` nodes up to date, or leaves them as they are if that fails.
    pub(super) fn update(
        &mut self,
        selection: &NodeSelection,
        interval: Duration,
        known: &mut Vec<TestbedNode>,
    ) -> Result<(), TestbedError> {
        let owned = selection.clone();
        let (pods, nodes) = self.poll(&selection.kubectl, interval, move |kubectl| {
            Ok((
                kubectl.pods_of_set(TESTBED)?,
                owned.with_kubectl(kubectl).matching()?,
            ))
        })?;
        merge(known, &pods, &nodes);
        Ok(())
    }
}

/// A known node stays for as long as it is selected, so that its time without an agent is a gap.
fn merge(known: &mut Vec<TestbedNode>, pods: &[Pod], nodes: &[Node]) {
    let current = running(pods, nodes)
        .or_log("found no agent")
        .unwrap_or_default();
    let selected = by_name(nodes);
    known.retain(|node| {
        selected.contains_key(node.name.as_str()) && current.iter().all(|new| new.name != node.name)
    });
    known.extend(current);
    known.sort_by(|a, b| a.name.cmp(&b.name));
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_core::json::from_value;
    use serde_json::json;

    #[test]
    fn follows_pods_and_nodes() {
        let mut known = Vec::new();
        for (nodes, pods, expected) in [
            ("b c", "b1 c1", "b1 c1"),
            ("b c", "", "b1 c1"),
            ("a b c", "c2", "b1 c2"),
            ("a c", "a1 b1 c2", "a1 c2"),
        ] {
            let nodes: Vec<Node> = nodes
                .split(' ')
                .map(|name| from_value(json!({"metadata": {"name": name}})).unwrap())
                .collect();
            let status = json!({"phase": "Running", "hostIP": "192.0.2.1"});
            let pods: Vec<Pod> = pods.split_whitespace()
                .map(|name| json!({"metadata": {"name": name}, "spec": {"nodeName": &name[..1]}, "status": status}))
                .map(|pod| from_value(pod).unwrap())
                .collect();
            merge(&mut known, &pods, &nodes);
            let found: Vec<_> = known.iter().map(|node| node.pod.as_str()).collect();
            assert_eq!(found.join(" "), expected);
        }
    }
}
