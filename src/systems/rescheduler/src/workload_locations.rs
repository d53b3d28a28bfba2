//! The nodes of each workload and the round trips between them, for tables and diagrams. Performs
//! no I/O.

use std::collections::BTreeMap;

use longhaul_matrix::DelayMatrix;

use crate::cluster::ClusterSnapshot;
use crate::recommend::RecommendedMove;
use crate::traffic::{ReplicaTraffic, TrafficEdge, TrafficEndpoint, TrafficGraph};

/// The node and zone of each replica, and the delays between the nodes.
#[derive(Debug, Clone, Default)]
pub struct WorkloadLocations {
    /// The node of each replica.
    replicas: BTreeMap<TrafficEndpoint, Vec<String>>,
    /// The position of each of the namespace's pods among the replicas of its workload.
    pods: BTreeMap<String, usize>,
    replica_traffic: BTreeMap<(TrafficEndpoint, TrafficEndpoint), ReplicaTraffic>,
    zones: BTreeMap<String, String>,
    delays: Option<DelayMatrix>,
    /// The index of each node in the delay matrix.
    rows: BTreeMap<String, usize>,
}

impl WorkloadLocations {
    pub fn new(
        snapshot: &ClusterSnapshot,
        traffic: &TrafficGraph,
        delays: Option<DelayMatrix>,
    ) -> Self {
        let workloads = snapshot.workloads();
        let replica_traffic = traffic
            .edges
            .keys()
            .map(|ends| {
                (
                    ends.clone(),
                    ReplicaTraffic::new(snapshot, &workloads, traffic, ends),
                )
            })
            .collect();
        let pods = workloads
            .iter()
            .filter(|(name, _)| !name.contains('/'))
            .flat_map(|(_, pods)| pods.iter().zip(0..))
            .map(|(pod, replica)| (snapshot.pods[*pod].metadata.name.clone(), replica))
            .collect();
        let workloads = workloads.into_iter().map(|(name, pods)| {
            let nodes = pods.iter().filter_map(|pod| snapshot.pods[*pod].node());
            (
                TrafficEndpoint::Workload(name),
                nodes.map(str::to_owned).collect(),
            )
        });
        let names = snapshot.nodes.iter().map(|node| &node.metadata.name);
        let nodes = names.map(|name| (TrafficEndpoint::Node(name.clone()), vec![name.clone()]));
        Self {
            replicas: workloads.chain(nodes).collect(),
            pods,
            replica_traffic,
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

    pub fn apply(&mut self, pod_move: &RecommendedMove) {
        let nodes = self
            .replicas
            .get_mut(&TrafficEndpoint::Workload(pod_move.workload.clone()));
        let replica = pod_move.pod.as_ref().and_then(|pod| self.pods.get(pod));
        if let Some(node) = nodes
            .zip(replica)
            .and_then(|(nodes, replica)| nodes.get_mut(*replica))
        {
            node.clone_from(&pod_move.to);
        }
    }

    /// Returns the nodes that a caller or callee runs on, each with its number of replicas.
    pub fn nodes(&self, endpoint: &TrafficEndpoint) -> BTreeMap<&str, usize> {
        let mut counts = BTreeMap::new();
        for node in self.replicas.get(endpoint).into_iter().flatten() {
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

    /// Returns an edge's traffic by the nodes of its ends. An unknown node has an empty name.
    pub fn between_nodes(
        &self,
        from: &TrafficEndpoint,
        to: &TrafficEndpoint,
        edge: &TrafficEdge,
    ) -> BTreeMap<(&str, &str), TrafficEdge> {
        match self.replica_traffic.get(&(from.clone(), to.clone())) {
            Some(split) => split.grouped(
                |replica| self.node(from, replica),
                |replica| self.node(to, replica),
            ),
            None => [(("", ""), *edge)].into(),
        }
    }

    fn node(&self, endpoint: &TrafficEndpoint, replica: usize) -> &str {
        self.replicas
            .get(endpoint)
            .map_or("", |nodes| &nodes[replica])
    }

    /// Returns the mean round-trip time of an edge's traffic, or `None` if any part's is unknown.
    pub fn mean_round_trip_ms(
        &self,
        from: &TrafficEndpoint,
        to: &TrafficEndpoint,
        edge: &TrafficEdge,
    ) -> Option<f64> {
        let has_calls = edge.calls > Some(0.0);
        let mut total = 0.0;
        let mut weights = 0.0;
        for ((caller, callee), part) in self.between_nodes(from, to, edge) {
            let weight = if has_calls { part.calls } else { part.bytes() }?;
            let measured = part
                .samples
                .round_trip_ms
                .mean()
                .filter(|_| matches!(to, TrafficEndpoint::Outside(_)));
            total += self.round_trip_ms(caller, callee).or(measured)? * weight;
            weights += weight;
        }
        (weights > 0.0).then(|| total / weights)
    }
}
