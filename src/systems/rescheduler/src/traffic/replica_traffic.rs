//! The division of an edge's traffic among pairs of replicas. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use super::{TrafficEdge, TrafficEndpoint, TrafficGraph};
use crate::cluster::{ClusterSnapshot, Pod};

/// The share of an edge's bytes that running pods must account for, or its pairs are outdated.
const MIN_COVERAGE: f64 = 0.9;

/// The way in which an edge's calls are spread over the replicas at its ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReplicaRouting {
    /// The replicas are interchangeable, so all pairs count equally, whichever the connections use
    /// at the moment.
    Even,
    /// The replicas have roles, or callers prefer nearby ones, so the observed pairs count.
    Observed,
    /// The replicas have roles and the pairs are unknown, so any one may carry all of the traffic.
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
    /// True if a new connection reaches each of the targets with the same probability.
    pub(crate) are_targets_alike: bool,
    are_callers_alike: bool,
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

        // Without pairs, nothing shows whether the callers use a narrower Service.
        let are_targets_known = !observed.is_empty() || targets.len() >= servers.len();
        let are_targets_alike =
            are_targets_known && are_interchangeable(&servers) && !prefers_nearby;
        let are_callers_alike = are_interchangeable(&callers) && !prefers_nearby;
        let routing = if are_targets_alike && are_callers_alike {
            ReplicaRouting::Even
        } else if observed.is_empty() {
            ReplicaRouting::Unknown
        } else {
            ReplicaRouting::Observed
        };
        Self {
            routing,
            total: traffic.edges[ends],
            targets,
            are_targets_alike,
            are_callers_alike,
            callers: callers.len().max(1),
            observed,
        }
    }

    /// Forgets which of several interchangeable replicas the present connections use.
    pub(crate) fn by_location(mut self) -> Self {
        if self.routing == ReplicaRouting::Even {
            self.observed.clear();
            return self;
        }

        let mut spread = Vec::new();
        if self.are_targets_alike && !self.observed.is_empty() {
            for ((caller, _), edge) in self.grouped(|caller| caller, |_| 0) {
                let edge = edge.scaled(1.0 / self.targets.len() as f64);
                spread.extend(self.targets.iter().map(|target| (caller, *target, edge)));
            }
            self.observed = spread;
        } else if self.are_callers_alike && !self.observed.is_empty() {
            for ((_, target), edge) in self.grouped(|_| 0, |target| target) {
                let edge = edge.scaled(1.0 / self.callers as f64);
                spread.extend((0..self.callers).map(|caller| (caller, target, edge)));
            }
            self.observed = spread;
        }
        self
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
