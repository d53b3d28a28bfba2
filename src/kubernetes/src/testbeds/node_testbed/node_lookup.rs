//! Looks up the nodes and their agents for `watch`, which must not wait for a hanging API server.

use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use super::NodeSelection;
use crate::kubectl::{TESTBED, TestbedNode, by_name, running};
use longhaul_core::log::OrLog;
use longhaul_rescheduler::cluster::{Node, Pod};
use longhaul_testbed::TestbedError;

/// Time for which a round waits for a new lookup. A slower one serves a later round.
const MAX_WAIT: Duration = Duration::from_secs(3);

type Listing = Result<(Vec<Pod>, Vec<Node>), TestbedError>;

#[derive(Default)]
pub(super) struct NodeLookup {
    pending: Option<Receiver<Listing>>,
    pub(super) has_failed: bool,
}

impl NodeLookup {
    /// Brings the `known` nodes up to date, or leaves them as they are if that fails.
    pub(super) fn update(
        &mut self,
        selection: &NodeSelection,
        known: &mut Vec<TestbedNode>,
    ) -> Result<(), TestbedError> {
        let listing = self.poll(selection);
        self.has_failed = listing.is_err();
        let (pods, nodes) = listing?;
        merge(known, &pods, &nodes);
        Ok(())
    }

    fn poll(&mut self, selection: &NodeSelection) -> Listing {
        let (answer, wait) = match self.pending.take() {
            Some(answer) => (answer, Duration::ZERO),
            None => (start(selection.clone())?, MAX_WAIT),
        };
        answer.recv_timeout(wait).map_err(|error| {
            self.pending = (error == RecvTimeoutError::Timeout).then_some(answer);
            "kubectl has not answered yet".to_owned()
        })?
    }
}

fn start(selection: NodeSelection) -> Result<Receiver<Listing>, TestbedError> {
    let (sender, answer) = channel();
    thread::Builder::new()
        // The command may have ended meanwhile.
        .spawn(move || drop(sender.send(list(&selection))))
        .map_err(|error| format!("cannot start a thread: {error}"))?;
    Ok(answer)
}

fn list(selection: &NodeSelection) -> Listing {
    Ok((
        selection.kubectl.pods_of_set(TESTBED)?,
        selection.matching()?,
    ))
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
