//! Derives the delays of edges that give only their distance.

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::{LatencyKey, LatencyParser, RawEdge};

/// The time that light needs for a kilometre of fibre.
const MICROS_PER_KM: f64 = 5.0;

/// A reader of distance attributes, which tracks those that it has used.
#[derive(Debug, Default)]
pub(crate) struct DistanceParser {
    pub(super) used: BTreeSet<String>,
}

impl DistanceParser {
    /// Gives an edge without a latency the one that its distance implies.
    pub(crate) fn complete<'a>(
        &mut self,
        edge: &mut RawEdge<'_>,
        mut attributes: impl Iterator<Item = (&'a str, Cow<'a, str>)>,
        latencies: &LatencyParser,
    ) {
        // A distance is no round trip, and must not be halved.
        if edge.latency.is_some() || latencies.splits() {
            return;
        }
        let found = attributes.find_map(|(key, text)| Some((key, kilometres(key, &text)?)));
        if let Some((key, km)) = found {
            self.used.insert(key.to_owned());
            let text = format!("{:.3}us", km * MICROS_PER_KM);
            edge.latency = Some((text.into(), LatencyKey::default(), edge.line));
        }
    }

    pub(super) fn note(&self) -> Option<String> {
        let key = self.used.first()?;
        Some(format!(
            "edges without a latency get {MICROS_PER_KM} µs for each kilometre of `{key}`, as light \
             in a straight fibre does"
        ))
    }
}

/// Parses a distance. A bare `length` may be part of a drawing, so it needs a unit.
fn kilometres(key: &str, text: &str) -> Option<f64> {
    let key = key.to_lowercase();
    let stem = key
        .strip_suffix("km")
        .map(|stem| stem.trim_end_matches(['_', '-', ' ']));
    let number = text.trim().strip_suffix("km");
    let is_distance = match stem.unwrap_or(&key) {
        "dist" | "distance" => true,
        "length" | "" => stem.is_some() || number.is_some(),
        _ => false,
    };
    let km: f64 = number.unwrap_or(text).trim().parse().ok()?;
    (is_distance && km.is_finite() && km >= 0.0).then_some(km)
}
