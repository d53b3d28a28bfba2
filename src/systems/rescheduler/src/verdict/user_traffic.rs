//! Compares the traffic that users cause before and after a round of moves. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Finding, ResponseStats, RollbackVerdict, RoundComparison, response_sizes};
use crate::cluster::ClusterSnapshot;
use crate::moves::rollback::WorkloadCheckpoint;
use crate::recommend::CostScale;
use crate::statistics::TimeHistogram;
use crate::traffic::{CallSamples, TrafficEndpoint, TrafficGraph};
use crate::workload_locations::WorkloadLocations;

/// The number of paths that a `Rescheduler`'s status stores.
const MAX_STORED_PATHS: usize = 300;

/// The factor by which requests, or the responses on an edge, may fall without raising doubt.
const MAX_FALL: f64 = 3.0;

/// The factor by which the load may change around a trade-off. Beyond it, the load could explain
/// the response times, and an overload before the moves would hide their harm.
const MAX_LOAD_CHANGE: f64 = 2.0;

/// The number of calls from which their absence is no chance.
const MIN_CALLS: f64 = 5.0;

/// The traffic between two workloads on a pair of nodes. Amounts are per request of a user.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct CallPath {
    /// The caller and the callee.
    ends: [String; 2],
    /// Their nodes. That of an end outside the cluster is empty.
    nodes: [String; 2],
    /// The number of calls and handshakes, and its lower bound.
    round_trips: f64,
    least_round_trips: f64,
    response_bytes: f64,
}

impl CallPath {
    fn touches(&self, moves: &[WorkloadCheckpoint]) -> bool {
        moves
            .iter()
            .any(|moved| self.ends.contains(&moved.workload))
    }
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct UserTraffic {
    pub(super) entries: Vec<String>,
    /// The number of requests that were observed, without extrapolation.
    requests: f64,
    requests_per_second: f64,
    /// True if the number of requests is only an upper bound, as for gRPC.
    is_estimate: bool,
    paths: Vec<CallPath>,
    /// The workloads with their nodes. Only the window after the moves needs them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    placement: BTreeSet<[String; 2]>,
    /// The responses of the entries.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) responses: Option<ResponseStats>,
    /// True if `responses` comes from a mesh, and so includes failures.
    pub(super) has_failures: bool,
    samples: CallSamples,
    times: TimeHistogram,
}

impl UserTraffic {
    pub(super) fn new(
        snapshot: &ClusterSnapshot,
        traffic: &TrafficGraph,
        scale: &CostScale,
    ) -> Self {
        let locations = WorkloadLocations::new(snapshot, traffic, None);
        let requests = scale.requests.expected.max(1.0);
        let mut paths = Vec::new();
        for ((from, to), edge) in &traffic.edges {
            let is_entry = scale.entries.iter().any(|entry| to.local() == Some(entry));
            if *to == TrafficEndpoint::Unknown || (*from == TrafficEndpoint::Unknown && !is_entry) {
                continue;
            }
            for ((caller, callee), part) in locations.between_nodes(from, to, edge) {
                let calls = scale.calls(&part);
                let handshakes = part.connections.unwrap_or_default();
                paths.push(CallPath {
                    ends: [from, to].map(ToString::to_string),
                    nodes: [caller, callee].map(str::to_owned),
                    round_trips: (calls.expected + handshakes) / requests,
                    least_round_trips: (calls.low + handshakes) / requests,
                    response_bytes: part.response.unwrap_or_default() / requests,
                });
            }
        }
        let arriving = traffic.arriving_at(&scale.entries);
        Self {
            entries: scale.entries.clone(),
            requests: scale.requests.expected * traffic.quiet_share.unwrap_or(1.0),
            requests_per_second: scale.requests.expected / traffic.window.as_secs_f64().max(1.0),
            is_estimate: arriving.is_estimate(),
            paths,
            placement: snapshot
                .pods
                .iter()
                .filter(|pod| pod.is_active() && pod.metadata.namespace == snapshot.namespace)
                .filter_map(|pod| Some([pod.workload().1, pod.node()?].map(str::to_owned)))
                .collect(),
            times: traffic.response_times_at(&scale.entries),
            responses: ResponseStats::from_any_times(&arriving),
            has_failures: ResponseStats::from_edge(&arriving).is_some(),
            samples: arriving.samples,
        }
    }

    pub(super) fn truncate(&mut self, moves: &[WorkloadCheckpoint]) {
        self.paths.sort_by(|a, b| {
            b.touches(moves)
                .cmp(&a.touches(moves))
                .then(b.round_trips.total_cmp(&a.round_trips))
        });
        self.paths.truncate(MAX_STORED_PATHS);
        self.placement.clear();
    }

    /// Returns the peers of the moved workloads, and all peers that share a node with one of those.
    pub(super) fn anchors(&self, moves: &[WorkloadCheckpoint]) -> BTreeSet<&str> {
        let mut anchors = BTreeSet::new();
        loop {
            let count = anchors.len();
            for path in &self.paths {
                let ends = path.ends.each_ref().map(String::as_str);
                let is_local = path.nodes[0] == path.nodes[1];
                if path.touches(moves) || (is_local && ends.iter().any(|end| anchors.contains(end)))
                {
                    anchors.extend(ends);
                }
            }
            if anchors.len() == count {
                return anchors;
            }
        }
    }

    pub(super) fn compare(&self, after: &Self, round: &RoundComparison<'_>) -> Vec<Finding> {
        let mut findings = Vec::new();
        if self.has_failures != after.has_failures {
            let why = "the mesh reported responses in only one of the windows";
            return vec![(RollbackVerdict::Inconclusive, why.to_owned())];
        }
        if let Some((old, new)) = self.responses.zip(after.responses) {
            let (verdict, change) = round.compare_responses(old, new);
            findings.push((verdict, format!("for users, {change}")));
        } else if round.after.metrics.latency_ms.is_none() {
            let remark = "the users' own response times could not be sampled";
            findings.push((RollbackVerdict::Kept, remark.to_owned()));
        }
        findings.extend(round.compare_tails(&self.times, &after.times));
        // Times that may miss the price of a trade-off must not suggest a gain.
        if round.lacks_latency_query() && !round.moves.is_empty() {
            findings.retain(|(verdict, _)| *verdict != RollbackVerdict::Kept);
        }
        findings.extend(response_sizes::compare(&self.samples, &after.samples));
        findings.push(self.compare_rates(after));
        let mut doubts = self.missing_responses(after, round.moves);
        if !round.safety.is_safe() && !round.moves.is_empty() {
            doubts.extend(self.load_change(after));
        }
        // Connections may stay with other replicas, and the times then say nothing about the move.
        for moved in round.moves {
            let is_active = after
                .paths
                .iter()
                .flat_map(|path| path.ends.iter().zip(&path.nodes))
                .any(|(end, node)| {
                    *end == moved.workload && (*node == moved.to || round.safety.is_safe())
                });
            let WorkloadCheckpoint { workload, to, .. } = moved;
            if !after.placement.contains(&[workload.clone(), to.clone()]) {
                doubts.push(format!("{workload} no longer runs on {to}"));
            } else if !is_active {
                doubts.push(format!("{workload} has no traffic on {to}"));
            }
            if let Some((old, new)) = self.worker_rate(workload).zip(after.worker_rate(workload)) {
                let change = format!("{workload} went from {old:.1} to {new:.1} calls a second");
                findings.push((RollbackVerdict::Kept, change));
            }
        }
        findings.extend(
            doubts
                .into_iter()
                .map(|why| (RollbackVerdict::Inconclusive, why)),
        );
        findings
    }

    fn load_change(&self, after: &Self) -> Option<String> {
        let old = self.requests_per_second;
        let new = after.requests_per_second;
        (old.max(new) > MAX_LOAD_CHANGE * old.min(new)).then(|| {
            format!("the load changed too much to compare times, from {old:.1}/s to {new:.1}/s")
        })
    }

    fn compare_rates(&self, after: &Self) -> Finding {
        let old = self.requests_per_second;
        let new = after.requests_per_second;
        let verdict = if new * MAX_FALL < old {
            RollbackVerdict::Inconclusive
        } else {
            RollbackVerdict::Kept
        };
        let entries = self.entries.join(", ");
        let unit = if self.is_estimate || after.is_estimate {
            "TCP exchanges"
        } else {
            "requests"
        };
        (
            verdict,
            format!("the traffic of {entries} went from {old:.1} to {new:.1} {unit} a second"),
        )
    }

    /// Returns the calls a second of a workload that nothing calls, such as a queue worker.
    fn worker_rate(&self, workload: &String) -> Option<f64> {
        let is_called = self.entries.contains(workload)
            || self.paths.iter().any(|path| path.ends[1] == *workload);
        self.paths
            .iter()
            .filter(|path| !is_called && path.ends[0] == *workload)
            .map(|path| path.round_trips * self.requests_per_second)
            .reduce(|sum, rate| sum + rate)
    }

    /// Describes the responses that have nearly stopped, as they do when calls fail or hang.
    fn missing_responses(&self, after: &Self, moves: &[WorkloadCheckpoint]) -> Vec<String> {
        let mut doubts = Vec::new();
        let remaining = after.responses_by_edge(moves);
        for (ends @ [from, to], [calls, old]) in self.responses_by_edge(moves) {
            let new = remaining.get(&ends).map_or(0.0, |[_, bytes]| *bytes);
            if calls * self.requests.min(after.requests) >= MIN_CALLS && new * MAX_FALL < old {
                doubts.push(format!("the responses of {to} to {from} fell from {old:.0} to {new:.0} bytes per request, which suggests errors"));
            }
        }
        doubts
    }

    /// Returns the calls and the bytes of responses on each edge of the moved workloads. The
    /// addresses of nodes and outside servers may depend on a pod's node, so they count as one
    /// peer.
    fn responses_by_edge(&self, moves: &[WorkloadCheckpoint]) -> BTreeMap<[&str; 2], [f64; 2]> {
        let mut edges = BTreeMap::<_, [f64; 2]>::new();
        for path in self.paths.iter().filter(|path| path.touches(moves)) {
            let ends = path
                .ends
                .each_ref()
                .map(|end| match TrafficEndpoint::parse(end) {
                    TrafficEndpoint::Workload(_) => end.as_str(),
                    _ => "nodes and outside servers",
                });
            let [calls, bytes] = edges.entry(ends).or_default();
            *calls += path.least_round_trips;
            *bytes += path.response_bytes;
        }
        edges
    }
}
