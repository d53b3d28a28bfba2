//! The objectives of a recommendation and their units. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::RecommendError;
use crate::traffic::{Edge, Peer, Traffic};

const SECONDS_PER_DAY: f64 = 86_400.0;

/// The assumed size of a call in bytes, used if no edge reports both calls and bytes.
const DEFAULT_CALL_BYTES: f64 = 2_000.0;

/// The quantity that a recommendation minimises.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum By {
    /// Calls times round-trip time.
    #[default]
    Calls,
    /// Bytes times one-way delay, as in `TraDE`.
    Bytes,
    /// Bytes between zones.
    Zones,
}

impl FromStr for By {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "calls" => Ok(Self::Calls),
            "bytes" => Ok(Self::Bytes),
            "zones" => Ok(Self::Zones),
            _ => Err("write calls, bytes or zones".to_owned()),
        }
    }
}

/// The unit of costs and gains.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Unit {
    /// Milliseconds spent on network round trips per request to the named workload.
    PerRequest(String),
    KilobyteMilliseconds,
    GigabytesPerDay,
}

impl Unit {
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
}

impl fmt::Display for Unit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PerRequest(entry) => write!(f, "round trips per request to {entry}"),
            Self::KilobyteMilliseconds => f.write_str("traffic times delay"),
            Self::GigabytesPerDay => f.write_str("traffic between zones"),
        }
    }
}

/// Converts traffic edges to the byte counts of a placement problem, and the problem's cost to a
/// [`Unit`].
#[derive(Debug, Clone)]
pub(super) struct Scale {
    by: By,
    call_bytes: f64,
    pub(super) unit: Unit,
    /// Conversion factor from the problem's cost in KB·ms to the unit.
    pub(super) factor: f64,
    pub(super) entries: Vec<String>,
}

impl Scale {
    pub(super) fn new(by: By, traffic: &Traffic, entries: &[String]) -> Self {
        let (bytes, calls) = traffic
            .assigned()
            .filter_map(|(_, _, edge)| edge.bytes().zip(edge.calls))
            .fold((0.0, 0.0), |total, edge| {
                (total.0 + edge.0, total.1 + edge.1)
            });
        let mut scale = Self {
            by,
            call_bytes: if bytes > 0.0 && calls > 0.0 {
                bytes / calls
            } else {
                DEFAULT_CALL_BYTES
            },
            unit: Unit::KilobyteMilliseconds,
            factor: 1.0,
            entries: entries.to_vec(),
        };
        if entries.is_empty() {
            scale.entries.extend(scale.infer_entry(traffic));
        }
        match by {
            By::Calls => {
                scale.unit = Unit::PerRequest(scale.entries.join(", "));
                scale.factor = 1.0 / scale.requests(traffic).max(1.0);
            }
            By::Bytes => {}
            By::Zones => {
                scale.unit = Unit::GigabytesPerDay;
                scale.factor = SECONDS_PER_DAY / traffic.window.as_secs_f64() / 1e6;
            }
        }
        scale
    }

    /// Returns the number of calls on an edge. If the edge has no call count, it is estimated from
    /// the bytes.
    fn calls(&self, edge: &Edge) -> f64 {
        edge.calls
            .unwrap_or_else(|| edge.bytes().unwrap_or_default() / self.call_bytes)
    }

    /// Infers the entry workload: the busiest one that no other workload in the namespace calls.
    fn infer_entry(&self, traffic: &Traffic) -> Option<String> {
        let mut outgoing = BTreeMap::<&str, f64>::new();
        let mut called = BTreeSet::new();
        for (from, to, edge) in traffic.assigned().filter(|(from, to, _)| from != to) {
            if let Some(to) = to.local() {
                outgoing.entry(to).or_default();
                called.extend(from.local().map(|_| to));
            }
            if let Some(from) = from.local() {
                *outgoing.entry(from).or_default() += self.calls(edge);
            }
        }
        let entry = outgoing.into_iter().max_by(|a, b| {
            let [a_is_root, b_is_root] =
                [a, b].map(|(name, calls)| *calls > 0.0 && !called.contains(name));
            a_is_root.cmp(&b_is_root).then(a.1.total_cmp(&b.1))
        });
        entry.map(|(name, _)| name.to_owned())
    }

    /// Returns the number of requests that enter the application. An entry workload that receives
    /// hardly any, such as a load generator that only gets readiness probes, is assumed to generate
    /// the requests itself.
    fn requests(&self, traffic: &Traffic) -> f64 {
        let arriving = self.calls(&traffic.arriving_at(&self.entries));
        let leaving = traffic
            .assigned()
            .filter(|(from, _, _)| self.entries.iter().any(|entry| from.local() == Some(entry)))
            .map(|(_, _, edge)| self.calls(edge))
            .fold(0.0, f64::max);
        if arriving >= leaving / 20.0 {
            arriving
        } else {
            leaving
        }
    }

    /// Returns the request and response bytes that represent a traffic edge in the placement
    /// problem. The problem's cost function weights each direction by ½.
    pub(super) fn bytes(
        &self,
        from: &Peer,
        to: &Peer,
        edge: &Edge,
    ) -> Result<[f64; 2], RecommendError> {
        if self.by == By::Calls {
            let round_trips = self.calls(edge) + edge.connections.unwrap_or_default();
            return Ok([2_000.0 * round_trips; 2]);
        }
        if edge.bytes().is_none() {
            return Err(RecommendError::NoBytes {
                from: from.to_string(),
                to: to.to_string(),
            });
        }
        let weight = if self.by == By::Zones { 2.0 } else { 1.0 };
        Ok([edge.request, edge.response].map(|bytes| weight * bytes.unwrap_or_default()))
    }
}
