//! The objectives of a recommendation and their units. Performs no I/O.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::RangeEstimate;
use crate::cluster::ClusterSnapshot;
use crate::traffic::{TrafficEdge, TrafficGraph};

const SECONDS_PER_DAY: f64 = 86_400.0;

/// The assumed size of a call in bytes, used if no edge reports both calls and bytes.
const DEFAULT_CALL_BYTES: f64 = 2_000.0;

/// The size of the smallest plausible call, which bounds the calls of an edge that has only bytes.
const MIN_CALL_BYTES: f64 = 20.0;

/// The quantity that a recommendation minimises.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum CostObjective {
    /// Calls times round-trip time.
    #[default]
    Calls,
    /// Bytes times one-way delay, as in `TraDE`.
    Bytes,
    /// Bytes between zones.
    Zones,
}

impl FromStr for CostObjective {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "calls" => Ok(Self::Calls),
            "bytes" => Ok(Self::Bytes),
            "zones" => Ok(Self::Zones),
            _ => Err("expected calls, bytes or zones".to_owned()),
        }
    }
}

/// The unit of costs and gains.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CostUnit {
    /// Milliseconds spent on network round trips per request to the named workload.
    PerRequest(String),
    KilobyteMilliseconds,
    GigabytesPerDay,
}

impl CostUnit {
    pub fn symbol(&self) -> &'static str {
        match self {
            Self::PerRequest(_) => "ms",
            Self::KilobyteMilliseconds => "KB·ms",
            Self::GigabytesPerDay => "GB a day",
        }
    }

    /// Formats an amount with its symbol and at least three significant digits.
    pub fn amount(&self, amount: f64) -> String {
        let decimals = match amount.abs() {
            100.0.. => 0,
            10.0.. => 1,
            1.0.. => 2,
            0.0 => 0,
            _ => 3,
        };
        format!("{amount:.decimals$} {}", self.symbol())
    }

    /// Formats a range as in `20.0 to 40.0 ms`, or as one amount if its ends are the same.
    pub fn range(&self, estimate: RangeEstimate) -> String {
        let [low, high] = estimate.range().map(|end| self.amount(end));
        if low == high {
            return high;
        }
        format!("{}to {high}", low.trim_end_matches(self.symbol()))
    }
}

impl fmt::Display for CostUnit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PerRequest(entry) => write!(f, "round trips per request to {entry}"),
            Self::KilobyteMilliseconds => f.write_str("traffic times delay"),
            Self::GigabytesPerDay => f.write_str("traffic between zones"),
        }
    }
}

/// The contribution of some traffic to the cost.
#[derive(Debug, Clone, Copy)]
pub(super) struct TrafficWeight {
    /// The cost in KB·ms for each millisecond of one-way delay.
    pub(super) kilobytes: RangeEstimate,
    /// The part of the weight that applies to the delay from the caller to the callee.
    pub(super) request_share: f64,
}

impl TrafficWeight {
    /// Returns the request and response bytes for a placement problem, which weights each by ½.
    pub(super) fn bytes(self) -> [f64; 2] {
        [self.request_share, 1.0 - self.request_share]
            .map(|share| 2_000.0 * self.kilobytes.expected * share)
    }
}

/// Converts traffic edges to the byte counts of a placement problem, and the problem's cost to a
/// [`CostUnit`].
#[derive(Debug, Clone)]
pub(crate) struct CostScale {
    objective: CostObjective,
    call_bytes: f64,
    pub(super) unit: CostUnit,
    /// Conversion factor from the problem's cost in KB·ms to the unit.
    factor: RangeEstimate,
    /// The share of the cost that requests can be waiting for, given their response time.
    pub(super) awaited_share: f64,
    pub(crate) entries: Vec<String>,
    /// The number of requests that enter the application.
    pub(crate) requests: RangeEstimate,
}

impl CostScale {
    /// Infers an entry if `entries` is empty, preferably one for which `is_preferred` holds.
    pub(crate) fn new(
        objective: CostObjective,
        snapshot: &ClusterSnapshot,
        traffic: &TrafficGraph,
        entries: &[String],
        is_preferred: &dyn Fn(&str) -> bool,
    ) -> Self {
        let (bytes, calls) = traffic
            .assigned()
            .filter_map(|(_, _, edge)| edge.bytes().zip(edge.calls))
            .fold((0.0, 0.0), |total, edge| {
                (total.0 + edge.0, total.1 + edge.1)
            });
        let mut scale = Self {
            objective,
            call_bytes: if bytes > 0.0 && calls > 0.0 {
                bytes / calls
            } else {
                DEFAULT_CALL_BYTES
            },
            unit: CostUnit::KilobyteMilliseconds,
            factor: RangeEstimate::exact(1.0),
            entries: entries.to_vec(),
            awaited_share: 1.0,
            requests: RangeEstimate::default(),
        };
        if entries.is_empty() {
            let entry =
                traffic.infer_entry(snapshot, &|edge| scale.calls(edge).expected, is_preferred);
            scale.entries.extend(entry);
        }
        let served = snapshot.served_workloads();
        let has_users = traffic.has_all_arrivals()
            && scale
                .entries
                .iter()
                .any(|entry| served.contains_key(entry.as_str()));
        // The few calls that health checks and timers cause are no sign of a load generator.
        let least_generated = match (has_users, entries) {
            (false, _) => 0.0,
            (true, []) => 2.0 * traffic.window.as_secs_f64(),
            (true, _) => f64::INFINITY,
        };
        scale.requests = scale.count_requests(traffic, least_generated);
        match objective {
            CostObjective::Calls => {
                scale.unit = CostUnit::PerRequest(scale.entries.join(", "));
                let requests = scale.requests;
                scale.factor = RangeEstimate {
                    low: 1.0 / requests.high.max(1.0),
                    expected: 1.0 / requests.expected.max(1.0),
                    high: 1.0 / requests.low.max(1.0),
                };
            }
            CostObjective::Bytes => {}
            CostObjective::Zones => {
                scale.unit = CostUnit::GigabytesPerDay;
                scale.factor =
                    RangeEstimate::exact(SECONDS_PER_DAY / traffic.window.as_secs_f64() / 1e6);
            }
        }
        scale
    }

    /// Converts a cost or a gain in KB·ms to the unit.
    pub(super) fn convert(&self, amount: RangeEstimate) -> RangeEstimate {
        let amount = amount.times(self.factor);
        let expected = amount.expected * self.awaited_share;
        RangeEstimate {
            low: amount.low.min(expected),
            expected,
            high: amount.high * self.awaited_share,
        }
    }

    /// Returns the number of calls on an edge. If the edge has no call count, it is estimated from
    /// the bytes.
    pub(crate) fn calls(&self, edge: &TrafficEdge) -> RangeEstimate {
        if let Some((calls, low)) = edge.calls.zip(edge.least_calls()) {
            return RangeEstimate {
                low,
                ..RangeEstimate::exact(calls)
            };
        }
        let bytes = edge.bytes().unwrap_or_default();
        RangeEstimate {
            low: 0.0,
            expected: bytes / self.call_bytes,
            high: bytes / self.call_bytes.min(MIN_CALL_BYTES),
        }
    }

    /// Returns `true` if the cost depends on calls, and the edge has no count of them.
    pub(super) fn lacks_calls(&self, edge: &TrafficEdge) -> bool {
        self.objective == CostObjective::Calls && edge.calls.is_none()
    }

    /// Counts the requests that enter the application. An entry that receives hardly any, but makes
    /// `least_generated` calls, is assumed to generate the requests itself.
    fn count_requests(&self, traffic: &TrafficGraph, least_generated: f64) -> RangeEstimate {
        let arriving = self.calls(&traffic.arriving_at(&self.entries));
        let leaving = traffic
            .end_to_end()
            .filter(|(from, _, _)| self.entries.iter().any(|entry| from.local() == Some(entry)))
            .map(|(_, _, edge)| self.calls(edge))
            .max_by(|a, b| a.expected.total_cmp(&b.expected))
            .unwrap_or_default();
        // Other sources than the agents count the kubelet's probes among the arrivals.
        let max_calls = if traffic.has_all_arrivals() {
            200.0
        } else {
            20.0
        };
        let requests = if leaving.expected <= least_generated.max(max_calls * arriving.expected) {
            arriving
        } else {
            leaving
        };
        // Without a lower bound, the estimate defines what a request is.
        if requests.low > 0.0 {
            requests
        } else {
            RangeEstimate::exact(requests.expected)
        }
    }

    pub(super) fn weight(&self, edge: &TrafficEdge) -> TrafficWeight {
        if self.objective == CostObjective::Calls {
            // The search multiplies weights by one-way delays. A weight of 2, split evenly between
            // the directions, makes each call and each handshake cost one round trip.
            let handshakes = RangeEstimate::exact(edge.connections.unwrap_or_default());
            return TrafficWeight {
                kilobytes: self
                    .calls(edge)
                    .plus(handshakes)
                    .times(RangeEstimate::exact(2.0)),
                request_share: 0.5,
            };
        }
        let bytes = edge.bytes().unwrap_or_default();
        let weight = if self.objective == CostObjective::Zones {
            1.0
        } else {
            0.5
        };
        TrafficWeight {
            kilobytes: RangeEstimate::exact(weight * bytes / 1_000.0),
            request_share: edge.request.unwrap_or_default() / bytes.max(f64::MIN_POSITIVE),
        }
    }
}
