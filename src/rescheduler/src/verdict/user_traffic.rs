//! Compares the traffic that users cause before and after a round of moves. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use longhaul_matrix::DelayMatrix;

use super::response_stats::RESOLUTION_MS;
use super::{Finding, ResponseStats, RollbackVerdict, RoundComparison, response_sizes};
use crate::cluster::ClusterSnapshot;
use crate::moves::rollback::WorkloadCheckpoint;
use crate::recommend::CostScale;
use crate::statistics::Moments;
use crate::traffic::{CallSamples, TrafficEndpoint, TrafficGraph};
use crate::workload_locations::WorkloadLocations;

/// The number of paths that a `Rescheduler`'s status stores.
const MAX_STORED_PATHS: usize = 300;

/// Relative changes below this are within the error of counting.
const NEGLIGIBLE: f64 = 0.02;

/// The factor by which requests, or the responses on an edge, may fall without raising doubt.
const MAX_FALL: f64 = 3.0;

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
    /// The round trip as the sockets measured it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    measured_ms: Option<f64>,
    /// The times that the callee took to respond.
    #[serde(default, skip_serializing_if = "Moments::is_empty")]
    response_ms: Moments,
}

impl CallPath {
    fn touches(&self, moves: &[WorkloadCheckpoint]) -> bool {
        moves
            .iter()
            .any(|moved| self.ends.contains(&moved.workload))
    }

    fn round_trip_ms(&self, delays: Option<&DelayMatrix>) -> Option<f64> {
        delays
            .and_then(|delays| super::round_trip_ms(delays, self.nodes.each_ref()))
            .or(self.measured_ms)
    }

    /// Returns the path that these calls would take without the moves.
    fn unmoved(&self, moves: &[WorkloadCheckpoint]) -> Self {
        let mut path = self.clone();
        for (end, node) in self.ends.iter().zip(&mut path.nodes) {
            if let Some(moved) = moves
                .iter()
                .find(|moved| moved.workload == *end && moved.to == *node)
            {
                node.clone_from(&moved.from);
            }
        }
        path
    }
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct UserTraffic {
    pub(super) entries: Vec<String>,
    /// The number of requests that were observed, without extrapolation.
    requests: f64,
    requests_per_second: f64,
    pub(super) unassigned: f64,
    paths: Vec<CallPath>,
    /// True if `paths` lacks the lightest ones.
    is_truncated: bool,
    /// The responses of the entries.
    #[serde(skip_serializing_if = "Option::is_none")]
    responses: Option<ResponseStats>,
    /// True if `responses` comes from a mesh, and so includes failures.
    pub(super) has_failures: bool,
    samples: CallSamples,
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
                    measured_ms: part.samples.round_trip_ms.mean(),
                    response_ms: part.samples.response_ms,
                });
            }
        }
        let arriving = traffic.arriving_at(&scale.entries);
        Self {
            entries: scale.entries.clone(),
            requests: scale.requests.expected * traffic.quiet_share.unwrap_or(1.0),
            requests_per_second: scale.requests.expected / traffic.window.as_secs_f64().max(1.0),
            unassigned: traffic.unassigned_share(&scale.entries),
            paths,
            is_truncated: false,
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
        self.is_truncated = self.paths.len() > MAX_STORED_PATHS;
        self.paths.truncate(MAX_STORED_PATHS);
    }

    pub(super) fn calls(&self, workload: &str) -> bool {
        self.paths
            .iter()
            .any(|path| path.ends[1] == workload && path.round_trips > 0.0)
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
        if let Some((old, new)) = self.responses.zip(after.responses) {
            let (verdict, change) = round.compare_responses(old, new);
            findings.push((verdict, format!("for users, {change}")));
        } else {
            let remark = "the users' own response times could not be sampled";
            findings.push((RollbackVerdict::Kept, remark.to_owned()));
            // Without the callees' times, a longer way to them may be the price of a shorter one
            // beyond.
            let is_timed = |entry: &&String| {
                self.paths
                    .iter()
                    .chain(&after.paths)
                    .all(|path| path.ends[0] != **entry || !path.response_ms.is_empty())
            };
            findings.extend(
                self.entries
                    .iter()
                    .filter(is_timed)
                    .filter_map(|entry| self.compare_waits(after, entry, round)),
            );
        }
        // The gain of most users may have been chosen at the cost of these, so the pods stay.
        for caller in self.other_clients() {
            let loss = self
                .compare_waits(after, caller, round)
                .filter(|(verdict, _)| verdict.is_harmful());
            findings.extend(loss.map(|(_, why)| (RollbackVerdict::Inconclusive, why)));
        }
        findings.extend(response_sizes::compare(&self.samples, &after.samples));
        if self.requests.min(after.requests) >= MIN_CALLS {
            findings.extend(self.compare_round_trips(after, round));
            let doubts = self.missing_responses(after, round.moves).into_iter();
            findings.extend(doubts.map(|why| (RollbackVerdict::Inconclusive, why)));
        }
        findings
    }

    /// Returns the callers whose requests start outside the application and bypass its entries.
    fn other_clients(&self) -> BTreeSet<&str> {
        let called: BTreeSet<_> = self.paths.iter().map(|path| &path.ends[1]).collect();
        let bypassing = self.paths.iter().filter(|path| {
            !called.contains(&path.ends[0])
                && !path.ends.iter().any(|end| self.entries.contains(end))
        });
        bypassing.map(|path| path.ends[0].as_str()).collect()
    }

    /// Compares the times that `caller` waits for a call: the round trip, and the callee's time if
    /// that was sampled. Each path has the weight of its calls.
    fn compare_waits(
        &self,
        after: &Self,
        caller: &str,
        round: &RoundComparison<'_>,
    ) -> Option<Finding> {
        let [old, new] = [self, after].map(|side| {
            let mut waits = Moments::default();
            for (path, ms) in side
                .timed_paths(round)
                .filter(|(path, _)| path.ends[0] == caller)
            {
                let calls = path.least_round_trips * side.requests;
                waits.add(path.response_ms.with_count(calls).shifted(ms));
            }
            ResponseStats::from_times(waits)
        });
        let (verdict, change) = round.compare_responses(old?, new?);
        Some((verdict, format!("for the calls of {caller}, {change}")))
    }

    /// Returns the paths whose round trip is known, with that time. The way from unknown callers
    /// counts only if their callee has moved, as it varies with the users.
    fn timed_paths<'a>(
        &'a self,
        round: &'a RoundComparison<'_>,
    ) -> impl Iterator<Item = (&'a CallPath, f64)> {
        self.paths
            .iter()
            .filter(|path| !path.nodes[0].is_empty() || path.touches(round.moves))
            .filter_map(|path| Some((path, path.round_trip_ms(round.delays)?)))
    }

    /// Compares the time that a request spends on round trips. The mix of requests varies between
    /// windows, so the later calls are also priced at the earlier distances, which cancels that.
    fn compare_round_trips(&self, after: &Self, round: &RoundComparison<'_>) -> Option<Finding> {
        let mut distances = BTreeMap::<&[String; 2], Moments>::new();
        let mut old = 0.0;
        for (path, ms) in self.timed_paths(round) {
            distances
                .entry(&path.ends)
                .or_default()
                .add(Moments::repeated(ms, path.round_trips));
            old += path.round_trips * ms;
        }
        if distances.is_empty() {
            return None;
        }
        let [mut new, mut least, mut unmoved, mut worst_rise] = [0.0; 4];
        for (path, ms) in after.timed_paths(round) {
            let known = distances.get(&path.ends).and_then(|found| found.mean());
            if known.is_none() && self.is_truncated && !path.touches(round.moves) {
                continue;
            }
            let earlier = known
                .or_else(|| path.unmoved(round.moves).round_trip_ms(round.delays))
                .unwrap_or(ms);
            new += path.round_trips * ms;
            least += path.least_round_trips * ms;
            unmoved += path.round_trips * earlier;
            worst_rise += (ms - earlier)
                * if ms > earlier {
                    path.round_trips
                } else {
                    path.least_round_trips
                };
        }
        let worse = round.thresholds.worse;
        let sampling_error = 3.0 / self.requests.min(after.requests).sqrt();
        let is_exact = self
            .paths
            .iter()
            .all(|path| path.round_trips - path.least_round_trips < NEGLIGIBLE);
        let bound = if is_exact { "" } else { "the upper bound of " };
        let change = format!(
            "{bound}round trips per request to {} went from {old:.1} to {new:.1} ms",
            self.entries.join(", ")
        );
        let has_times = self.responses.and(after.responses).is_some();
        Some(
            if exceeds(least, old, worse + sampling_error) && self.unassigned < NEGLIGIBLE {
                (RollbackVerdict::Slower, change)
            } else if exceeds(new, unmoved, NEGLIGIBLE) {
                let verdict = if exceeds(new, unmoved, worse) {
                    RollbackVerdict::Slower
                } else {
                    RollbackVerdict::Inconclusive
                };
                (
                    verdict,
                    format!("{change}, and would be {unmoved:.1} ms without the moves"),
                )
            } else if exceeds(new, old, NEGLIGIBLE) {
                (
                    RollbackVerdict::Inconclusive,
                    format!("{change}, as requests make more calls"),
                )
            } else if !has_times && exceeds(unmoved + worst_rise, unmoved, NEGLIGIBLE) {
                (
                    RollbackVerdict::Inconclusive,
                    format!("{change}, but the counts of calls are too uncertain"),
                )
            } else {
                (RollbackVerdict::Kept, change)
            },
        )
    }

    /// Describes the responses that have nearly stopped, as they do when calls fail or hang.
    fn missing_responses(&self, after: &Self, moves: &[WorkloadCheckpoint]) -> Vec<String> {
        let mut doubts = Vec::new();
        if after.requests_per_second * MAX_FALL < self.requests_per_second {
            doubts.push(format!(
                "the answered requests fell from {:.1} to {:.1} a second",
                self.requests_per_second, after.requests_per_second
            ));
        }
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

fn exceeds(ms: f64, reference_ms: f64, tolerance: f64) -> bool {
    ms - reference_ms > RESOLUTION_MS.max(tolerance * reference_ms)
}
