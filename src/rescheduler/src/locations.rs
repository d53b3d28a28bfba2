//! The nodes of each workload and the round trips between them, for tables and diagrams. Performs
//! no I/O.

use std::collections::BTreeMap;

use longhaul_matrix::DelayMatrix;

use crate::cluster::Snapshot;
use crate::recommend::Move;
use crate::traffic::Peer;

/// The node and zone of each replica, and the delays between the nodes.
#[derive(Debug, Clone, Default)]
pub struct Locations {
    /// The node of each replica.
    replicas: BTreeMap<Peer, Vec<String>>,
    zones: BTreeMap<String, String>,
    delays: Option<DelayMatrix>,
    /// The index of each node in the delay matrix.
    rows: BTreeMap<String, usize>,
}

impl Locations {
    pub fn new(snapshot: &Snapshot, delays: Option<DelayMatrix>) -> Self {
        let workloads = snapshot.workloads().into_iter().map(|(name, pods)| {
            let nodes = pods.iter().filter_map(|pod| snapshot.pods[*pod].node());
            (Peer::Workload(name), nodes.map(str::to_owned).collect())
        });
        let names = snapshot.nodes.iter().map(|node| &node.metadata.name);
        let nodes = names.map(|name| (Peer::Node(name.clone()), vec![name.clone()]));
        Self {
            replicas: workloads.chain(nodes).collect(),
            zones: (snapshot.nodes.iter())
                .filter_map(|node| Some((node.metadata.name.clone(), node.zone()?.to_owned())))
                .collect(),
            rows: (delays.iter().flat_map(DelayMatrix::names))
                .map(|name| name.as_str().to_owned())
                .zip(0..)
                .collect(),
            delays,
        }
    }

    pub fn apply(&mut self, pod_move: &Move) {
        let nodes = self
            .replicas
            .get_mut(&Peer::Workload(pod_move.workload.clone()));
        if let Some(node) = nodes
            .into_iter()
            .flatten()
            .find(|node| **node == pod_move.from)
        {
            node.clone_from(&pod_move.to);
        }
    }

    /// Returns the nodes that a caller or callee runs on, each with its number of replicas.
    pub fn nodes(&self, peer: &Peer) -> BTreeMap<&str, usize> {
        let mut counts = BTreeMap::new();
        for node in self.replicas.get(peer).into_iter().flatten() {
            *counts.entry(node.as_str()).or_default() += 1;
        }
        counts
    }

    pub fn zone(&self, node: &str) -> Option<&str> {
        self.zones.get(node).map(String::as_str)
    }

    pub fn round_trip_ms(&self, from: &str, to: &str) -> Option<f64> {
        let round_trip = self
            .delays
            .as_ref()?
            .round_trip(*self.rows.get(from)?, *self.rows.get(to)?);
        Some(round_trip.as_millis_f64())
    }

    /// Returns the mean round-trip time over all pairs of replicas, or `None` if any is unknown.
    pub fn mean_round_trip_ms(&self, from: &Peer, to: &Peer) -> Option<f64> {
        let callees = self.nodes(to);
        let mut total = 0.0;
        let mut pairs = 0;
        for (caller, callers) in self.nodes(from) {
            for (callee, count) in &callees {
                total += self.round_trip_ms(caller, callee)? * (callers * count) as f64;
                pairs += callers * count;
            }
        }
        (pairs > 0).then(|| total / pairs as f64)
    }
}
