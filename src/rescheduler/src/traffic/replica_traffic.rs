//! The division of an edge's traffic among pairs of replicas. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use super::{TrafficEdge, TrafficEndpoint, TrafficGraph};
use crate::cluster::{ClusterSnapshot, Pod};

/// The share of an edge's bytes that running pods must account for, or its pairs are outdated.
const MIN_COVERAGE: f64 = 0.9;

/// The number of new connections of each pair that shows that callers do not stick to a replica.
const MIN_CONNECTIONS: f64 = 10.0;

/// The way in which callers choose among the replicas of a callee.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReplicaRouting {
    /// Callers keep choosing anew, so a replacement gets the share of the pod that it replaces.
    Balanced,
    /// Callers keep their connections. If either end is replaced, they reconnect to any replica.
    Sticky,
    /// The pairs are unknown, so any one of them may carry all of the traffic.
    Unknown,
}

/// The traffic of one edge by replica. A replica is identified by its position in
/// [`ClusterSnapshot::workloads`], and any other peer counts as one replica.
#[derive(Debug, Clone)]
pub(crate) struct ReplicaTraffic {
    pub(crate) routing: ReplicaRouting,
    pub(crate) total: TrafficEdge,
    /// The replicas of the callee that a new connection is expected to reach.
    pub(crate) targets: Vec<usize>,
    callers: usize,
    /// The traffic by caller and callee. Empty if the source has no pairs.
    observed: Vec<(usize, usize, TrafficEdge)>,
}

impl ReplicaTraffic {
    pub(crate) fn new(
        snapshot: &ClusterSnapshot,
        workloads: &BTreeMap<String, Vec<usize>>,
        traffic: &TrafficGraph,
        ends: &(TrafficEndpoint, TrafficEndpoint),
    ) -> Self {
        let [callers, servers] = [&ends.0, &ends.1].map(|peer| {
            let pods = workloads.get(&peer.to_string()).into_iter().flatten();
            pods.map(|pod| &snapshot.pods[*pod]).collect::<Vec<_>>()
        });
        let observed = observed_pairs(traffic, ends, &callers, &servers);
        let reached: BTreeSet<usize> = observed.iter().map(|(_, server, _)| *server).collect();
        // Callers are taken to use the narrowest Service that explains the observations.
        let mut targets: Vec<usize> = (0..servers.len().max(1)).collect();
        let mut prefers_nearby = false;
        for service in snapshot
            .services
            .iter()
            .filter(|_| ends.1.local().is_some())
        {
            let selected: Vec<usize> = (0..servers.len())
                .filter(|replica| service.selects(&servers[*replica].metadata.labels))
                .collect();
            if !selected.is_empty() && reached.iter().all(|replica| selected.contains(replica)) {
                prefers_nearby |= service.routes_by_topology();
                if selected.len() < targets.len() {
                    targets = selected;
                }
            }
        }
        let total = traffic.edges[ends];
        let routing = if observed.is_empty() {
            let is_uniform = are_interchangeable(&callers)
                && are_interchangeable(&servers)
                && targets.len() == servers.len();
            if total.is_balanced && is_uniform && !prefers_nearby {
                ReplicaRouting::Balanced
            } else {
                ReplicaRouting::Unknown
            }
        } else if keeps_connecting(&observed, targets.len()) && !prefers_nearby {
            ReplicaRouting::Balanced
        } else {
            ReplicaRouting::Sticky
        };
        Self {
            routing,
            total,
            targets,
            callers: callers.len().max(1),
            observed,
        }
    }

    /// Sums the traffic by groups of replicas, to which the two functions map each replica. Without
    /// observed pairs, all callers are assumed to call all targets equally.
    pub(crate) fn grouped<K: Ord + Copy>(
        &self,
        caller: impl Fn(usize) -> K,
        server: impl Fn(usize) -> K,
    ) -> BTreeMap<(K, K), TrafficEdge> {
        let mut groups = BTreeMap::<(K, K), TrafficEdge>::new();
        for (from, to, edge) in &self.observed {
            groups
                .entry((caller(*from), server(*to)))
                .or_default()
                .add(edge);
        }
        if self.observed.is_empty() {
            let servers = shares(self.targets.iter().copied().map(server));
            for (from, caller_share) in shares((0..self.callers).map(caller)) {
                for (to, server_share) in &servers {
                    groups.insert((from, *to), self.total.scaled(caller_share * server_share));
                }
            }
        }
        groups
    }
}

/// Returns the distinct items, each with its relative frequency.
pub(crate) fn shares<K: Ord>(items: impl ExactSizeIterator<Item = K>) -> BTreeMap<K, f64> {
    let share = 1.0 / items.len() as f64;
    let mut shares = BTreeMap::new();
    for item in items {
        *shares.entry(item).or_default() += share;
    }
    shares
}

fn are_interchangeable(pods: &[&Pod]) -> bool {
    pods.len() == 1 || pods.iter().all(|pod| pod.workload().0 == "Deployment")
}

/// Returns `true` if every active caller opened many connections to each of the targets.
fn keeps_connecting(observed: &[(usize, usize, TrafficEdge)], targets: usize) -> bool {
    let callers: BTreeSet<usize> = observed.iter().map(|(caller, ..)| *caller).collect();
    observed.len() == callers.len() * targets
        && observed
            .iter()
            .all(|(.., edge)| edge.connections >= Some(MIN_CONNECTIONS))
}

/// Returns the traffic between running pods, scaled up to the edge's total.
fn observed_pairs(
    traffic: &TrafficGraph,
    ends: &(TrafficEndpoint, TrafficEndpoint),
    callers: &[&Pod],
    servers: &[&Pod],
) -> Vec<(usize, usize, TrafficEdge)> {
    let mut pairs: Vec<_> = (traffic.pairs.get(ends).into_iter().flatten())
        .filter_map(|([from, to], edge)| {
            Some((replica(callers, from)?, replica(servers, to)?, *edge))
        })
        .collect();
    let covered: f64 = pairs.iter().filter_map(|(.., edge)| edge.bytes()).sum();
    let total = traffic.edges[ends].bytes().unwrap_or_default();
    if covered <= MIN_COVERAGE * total {
        return Vec::new();
    }
    for (.., edge) in &mut pairs {
        *edge = edge.scaled(total / covered);
    }
    pairs
}

fn replica(pods: &[&Pod], name: &str) -> Option<usize> {
    if pods.is_empty() {
        return Some(0);
    }
    pods.iter().position(|pod| pod.metadata.name == name)
}
