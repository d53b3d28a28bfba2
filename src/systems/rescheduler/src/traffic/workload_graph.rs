//! Traffic as a graph of workloads. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::cluster::ClusterSnapshot;
use crate::moves;
use crate::statistics::{Moments, TimeHistogram};

/// The prefix that distinguishes a node's name from a workload's.
const NODE_PREFIX: &str = "node:";
const OUTSIDE_PREFIX: &str = "outside:";

/// The caller or callee of a traffic edge.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum TrafficEndpoint {
    /// A workload, written `cart`, or `other/cart` if it is in another namespace.
    Workload(String),
    /// A node's own processes, and callers whose addresses it masquerades.
    Node(String),
    /// A server that no agent observes, by its address and port.
    Outside(String),
    Unknown,
}

impl TrafficEndpoint {
    pub(crate) fn parse(text: &str) -> Self {
        if let Some(address) = text.strip_prefix(OUTSIDE_PREFIX) {
            return Self::Outside(address.to_owned());
        }
        match text.strip_prefix(NODE_PREFIX) {
            Some(node) => Self::Node(node.to_owned()),
            None => Self::Workload(text.to_owned()),
        }
    }

    /// Returns `true` for the rescheduler, whose only requests to applications are probes.
    pub(super) fn is_prober(&self) -> bool {
        matches!(self, Self::Workload(name) if name.rsplit('/').next() == Some(moves::NAME))
    }

    /// Returns the workload's name if this peer is a workload in the observed namespace.
    pub fn local(&self) -> Option<&str> {
        match self {
            Self::Workload(name) if !name.contains('/') => Some(name),
            _ => None,
        }
    }
}

impl fmt::Display for TrafficEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Workload(name) => f.write_str(name),
            Self::Node(name) => write!(f, "{NODE_PREFIX}{name}"),
            Self::Outside(address) => write!(f, "{OUTSIDE_PREFIX}{address}"),
            Self::Unknown => f.write_str("(unknown)"),
        }
    }
}

/// Measurements of some of the calls, taken from their sockets.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct CallSamples {
    #[serde(skip_serializing_if = "Moments::is_empty")]
    pub(crate) round_trip_ms: Moments,
    /// The time that the server took, without the way to the caller.
    #[serde(skip_serializing_if = "Moments::is_empty")]
    pub(crate) response_ms: Moments,
    #[serde(skip_serializing_if = "Moments::is_empty")]
    pub(crate) response_bytes: Moments,
    /// The numbers of those responses below each of [`Self::SHORT_BYTES`].
    pub(crate) short_responses: [f64; 4],
}

impl CallSamples {
    /// Sizes that separate typical error responses from pages.
    pub(crate) const SHORT_BYTES: [f64; 4] = [128.0, 256.0, 512.0, 1_024.0];

    pub(crate) fn add_responses(&mut self, bytes: f64, count: f64) {
        self.response_bytes.add(Moments::repeated(bytes, count));
        for (short, limit) in self.short_responses.iter_mut().zip(Self::SHORT_BYTES) {
            if bytes < limit {
                *short += count;
            }
        }
    }
    pub(crate) fn add(&mut self, other: &Self) {
        self.round_trip_ms.add(other.round_trip_ms);
        self.response_ms.add(other.response_ms);
        self.response_bytes.add(other.response_bytes);
        for (short, more) in self.short_responses.iter_mut().zip(other.short_responses) {
            *short += more;
        }
    }

    pub(super) fn without_responses(self) -> Self {
        Self {
            round_trip_ms: self.round_trip_ms,
            ..Self::default()
        }
    }
}

/// Traffic totals from one caller to one callee over the observation window. `None` means that the
/// traffic source does not report the value.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct TrafficEdge {
    /// Bytes from the caller.
    pub request: Option<f64>,
    /// Bytes to the caller.
    pub response: Option<f64>,
    pub calls: Option<f64>,
    pub failed: Option<f64>,
    /// The sum of the response times of all calls.
    pub milliseconds: Option<f64>,
    /// Number of new connections, each of which costs a round trip.
    pub connections: Option<f64>,
    /// The largest amount by which `calls` may be too high.
    pub excess_calls: f64,
    pub(crate) samples: CallSamples,
}

pub(super) fn sum(a: Option<f64>, b: Option<f64>) -> Option<f64> {
    a.into_iter().chain(b).reduce(|a, b| a + b)
}

impl TrafficEdge {
    pub fn bytes(&self) -> Option<f64> {
        sum(self.request, self.response)
    }

    pub(crate) fn add(&mut self, other: &Self) {
        self.request = sum(self.request, other.request);
        self.response = sum(self.response, other.response);
        self.calls = sum(self.calls, other.calls);
        self.failed = sum(self.failed, other.failed);
        self.milliseconds = sum(self.milliseconds, other.milliseconds);
        self.connections = sum(self.connections, other.connections);
        self.excess_calls += other.excess_calls;
        self.samples.add(&other.samples);
    }

    pub(crate) fn scaled(mut self, factor: f64) -> Self {
        let amounts = [
            &mut self.request,
            &mut self.response,
            &mut self.calls,
            &mut self.failed,
            &mut self.milliseconds,
            &mut self.connections,
        ];
        for amount in amounts.into_iter().flatten() {
            *amount *= factor;
        }
        self.excess_calls *= factor;
        self
    }

    /// Returns `true` if `calls` may be more than 10 % too high.
    pub fn is_estimate(&self) -> bool {
        self.least_calls()
            .is_some_and(|least| self.excess_calls > least / 10.0)
    }

    pub fn least_calls(&self) -> Option<f64> {
        self.calls.map(|calls| calls - self.excess_calls)
    }

    fn is_idle(&self) -> bool {
        sum(self.bytes(), self.calls).is_none_or(|total| total <= 0.0)
    }
}

/// The traffic from and to the workloads of a namespace.
#[derive(Debug, Clone, PartialEq)]
pub struct TrafficGraph {
    pub source: String,
    pub window: Duration,
    /// Edges by caller and callee.
    pub edges: BTreeMap<(TrafficEndpoint, TrafficEndpoint), TrafficEdge>,
    /// The parts of each edge by the names of the calling and the called pod, if the source reports
    /// them. The name is empty for an end that is not a pod.
    pub(super) pairs:
        BTreeMap<(TrafficEndpoint, TrafficEndpoint), BTreeMap<[String; 2], TrafficEdge>>,
    /// Calls through a waypoint, with that waypoint. `edges` holds their two hops instead.
    pub(super) relayed:
        BTreeMap<(TrafficEndpoint, TrafficEndpoint), (TrafficEndpoint, TrafficEdge)>,
    /// Warnings about the data, to be shown to the user.
    pub notes: Vec<String>,
    /// True if the traffic source is known to have missed some traffic.
    pub is_incomplete: bool,
    /// The share of the window from which the totals were extrapolated, if probes took the rest.
    pub quiet_share: Option<f64>,
    /// The number of probes whose resulting calls are part of the totals.
    pub(crate) mixed_probes: f64,
    /// The round trips in milliseconds to each outside server, from the nodes that call it.
    pub(crate) outside_round_trips: BTreeMap<TrafficEndpoint, BTreeMap<String, Moments>>,
    /// The number of open connections that each pod has accepted, if the source knows it.
    pub(crate) open_connections: BTreeMap<String, usize>,
    /// The sampled times that the callee of each edge took to respond.
    pub(crate) response_times: BTreeMap<(TrafficEndpoint, TrafficEndpoint), TimeHistogram>,
}

impl TrafficGraph {
    /// Removes the response times, as when the delays have changed within the window.
    pub fn forget_response_times(&mut self) {
        let parts = self.pairs.values_mut().flat_map(BTreeMap::values_mut);
        let relayed = self.relayed.values_mut().map(|(_, edge)| edge);
        for edge in self.edges.values_mut().chain(parts).chain(relayed) {
            edge.milliseconds = None;
            edge.samples.response_ms = Moments::default();
        }
        self.response_times.clear();
    }

    pub(crate) fn new(source: &str, window: Duration) -> Self {
        Self {
            source: source.to_owned(),
            window,
            edges: BTreeMap::new(),
            pairs: BTreeMap::new(),
            relayed: BTreeMap::new(),
            notes: Vec::new(),
            is_incomplete: false,
            quiet_share: None,
            mixed_probes: 0.0,
            outside_round_trips: BTreeMap::new(),
            open_connections: BTreeMap::new(),
            response_times: BTreeMap::new(),
        }
    }

    pub(super) fn mark_incomplete(&mut self, note: impl Into<String>) {
        self.is_incomplete = true;
        self.notes.push(note.into());
    }

    /// Describes the window and the source, as in `over 1m, from sockets`.
    pub fn origin(&self) -> String {
        let part = if self.quiet_share.is_some() {
            " between probes"
        } else {
            ""
        };
        format!(
            "over {}, from {}{part}",
            crate::time::DurationWithUnit(self.window),
            self.source
        )
    }

    /// Returns the round trip from a node to an outside server, if a pod there has measured it.
    pub(crate) fn outside_round_trip_ms(
        &self,
        node: &str,
        server: &TrafficEndpoint,
    ) -> Option<f64> {
        self.outside_round_trips.get(server)?.get(node)?.mean()
    }

    /// Adds traffic to an edge, unless the traffic is zero or neither end is in the namespace.
    pub(crate) fn add(&mut self, from: TrafficEndpoint, to: TrafficEndpoint, edge: &TrafficEdge) {
        if !edge.is_idle() && (from.local().is_some() || to.local().is_some()) {
            self.edges.entry((from, to)).or_default().add(edge);
        }
    }

    /// Adds traffic like [`Self::add`], and records the pods at its ends.
    pub(crate) fn add_pair(
        &mut self,
        from: TrafficEndpoint,
        to: TrafficEndpoint,
        pods: [&str; 2],
        edge: &TrafficEdge,
    ) {
        self.add(from.clone(), to.clone(), edge);
        let ends = (from, to);
        if !edge.is_idle() && self.edges.contains_key(&ends) {
            let pairs = self.pairs.entry(ends).or_default();
            pairs.entry(pods.map(str::to_owned)).or_default().add(edge);
        }
    }

    /// Returns the edges whose caller and callee are both known.
    pub fn assigned(
        &self,
    ) -> impl Iterator<Item = (&TrafficEndpoint, &TrafficEndpoint, &TrafficEdge)> {
        self.edges
            .iter()
            .map(|((from, to), edge)| (from, to, edge))
            .filter(|(from, to, _)| {
                **from != TrafficEndpoint::Unknown && **to != TrafficEndpoint::Unknown
            })
    }

    /// Returns the fraction of calls or of bytes, whichever is larger, whose caller or callee is
    /// unknown. Traffic from unknown callers to the workloads in `entries` is excluded, because
    /// requests are expected to enter there from outside.
    pub fn unassigned_share(&self, entries: &[String]) -> f64 {
        self.share(entries, TrafficEdge::bytes)
            .max(self.share(entries, |edge| edge.calls))
    }

    fn share(&self, entries: &[String], amount: fn(&TrafficEdge) -> Option<f64>) -> f64 {
        let mut unknown = 0.0;
        let mut total = 0.0;
        for ((from, to), edge) in &self.edges {
            let is_entry = entries.iter().any(|entry| to.local() == Some(entry));
            // Unknown callers of an entry are its users, and no sign of a gap in the observation.
            if is_entry && *from == TrafficEndpoint::Unknown {
                continue;
            }
            let amount = amount(edge).unwrap_or_default();
            total += amount;
            if *from == TrafficEndpoint::Unknown || *to == TrafficEndpoint::Unknown {
                unknown += amount;
            }
        }
        if total > 0.0 { unknown / total } else { 0.0 }
    }

    /// Returns the total traffic to `workloads` from all other peers.
    pub(crate) fn arriving_at(&self, workloads: &[String]) -> TrafficEdge {
        let mut total = TrafficEdge::default();
        for ((from, to), edge) in &self.edges {
            if enters(workloads, from, to) {
                total.add(edge);
            }
        }
        total
    }

    /// Returns the response times of the traffic that [`Self::arriving_at`] sums.
    pub(crate) fn response_times_at(&self, workloads: &[String]) -> TimeHistogram {
        let mut total = TimeHistogram::default();
        for ((from, to), times) in &self.response_times {
            if enters(workloads, from, to) && !from.is_prober() {
                total.add(times);
            }
        }
        total
    }

    /// Replaces the workloads and nodes that do not exist in a cluster by
    /// [`TrafficEndpoint::Unknown`].
    pub fn resolve(&mut self, snapshot: &ClusterSnapshot) {
        let workloads = snapshot.workloads();
        let mut missing = BTreeSet::new();
        for ((from, to), edge) in std::mem::take(&mut self.edges) {
            let ends = [from, to].map(|peer| match &peer {
                TrafficEndpoint::Workload(name) if workloads.contains_key(name) => peer,
                TrafficEndpoint::Node(name) if snapshot.node(name).is_some() => peer,
                TrafficEndpoint::Outside(_) | TrafficEndpoint::Unknown => peer,
                _ => {
                    missing.insert(peer.to_string());
                    TrafficEndpoint::Unknown
                }
            });
            self.edges.entry(ends.into()).or_default().add(&edge);
        }
        if !missing.is_empty() {
            let names = Vec::from_iter(missing).join(", ");
            self.notes.push(format!(
                "these workloads or nodes are not in the cluster, so their traffic is not assigned \
                 to any workload: {}",
                longhaul_core::sanitize::short(&names, 300)
            ));
        }
    }
}

fn enters(workloads: &[String], from: &TrafficEndpoint, to: &TrafficEndpoint) -> bool {
    workloads.iter().any(|name| to.local() == Some(name))
        && !workloads.iter().any(|name| from.local() == Some(name))
}
