//! Schedules a node's measurements and turns their results into status updates. Performs no I/O.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Rtt, Span};
use longhaul_measure::{ProbeError, ProbeReport, percentile};
use serde_json::{Value, json};

use super::status_conditions::{condition, rfc3339};
use crate::node_latencies::{Condition, NodeLatenciesSpec, PathLatency, Peer};
use crate::peer_selection::MeasuringAgent;

/// Minimum time that an agent needs to prepare a measurement.
const LEAD: Duration = Duration::from_secs(2);
/// New peers are measured at the next multiple of this interval, so that all agents start together.
const NEW_PEERS_INTERVAL: Span = Span::from_millis(10_000);

/// Returns the start time of the next measurement, which is the same for all agents: a multiple of
/// `interval`, or an earlier time if there are new peers.
pub(super) fn next_start(now: SystemTime, interval: Span, is_new: bool) -> SystemTime {
    let step = if is_new {
        interval.min(NEW_PEERS_INTERVAL)
    } else {
        interval
    }
    .as_nanos()
    .max(1);
    let earliest = (now + LEAD).duration_since(UNIX_EPOCH).unwrap_or_default();
    let earliest = u64::try_from(earliest.as_nanos()).unwrap_or(u64::MAX);
    UNIX_EPOCH + Duration::from_nanos(earliest.div_ceil(step).saturating_mul(step))
}

/// Returns the index of `node` among all nodes sorted by name. `peers` must be sorted by name.
pub(super) fn node_index(peers: &[Peer], node: &str) -> NodeIndex {
    peers.partition_point(|peer| peer.node.as_str() < node)
}

/// Returns the statistics of each peer that was probed.
pub(super) fn measured_paths(peers: &[Peer], node: &str, report: &ProbeReport) -> Vec<PathLatency> {
    let me = node_index(peers, node);
    peers
        .iter()
        .enumerate()
        .filter_map(|(position, peer)| {
            path(&peer.node, position + usize::from(position >= me), report)
        })
        .collect()
}

/// Drops the paths that lost probes to an address at which none of the `agents` runs any more.
/// Such a loss says nothing about the network.
pub(super) fn drop_departed(
    paths: &mut Vec<PathLatency>,
    peers: &[Peer],
    agents: &[MeasuringAgent],
) {
    for peer in peers {
        if !agents
            .iter()
            .any(|agent| agent.node == peer.node && agent.address == peer.address)
        {
            paths.retain(|path| path.to != peer.node || path.lost == 0);
        }
    }
}

/// Builds the status after a successful measurement.
pub(super) fn result(
    spec: &NodeLatenciesSpec,
    paths: &[PathLatency],
    refusal: Option<&str>,
    start: SystemTime,
    before: &[Condition],
) -> Value {
    let silent = paths.iter().filter(|path| path.p50.is_none()).count();
    let (status, reason, message) = match (silent, refusal) {
        (0, _) if paths.len() < spec.peers.len() => (
            "False",
            "Incomplete",
            format!(
                "measured {} of {} paths; other agents may be restarting",
                paths.len(),
                spec.peers.len()
            ),
        ),
        (0, _) => (
            "True",
            "Complete",
            format!("measured {} paths", paths.len()),
        ),
        (_, Some(refusal)) => ("False", "Refused", refusal.to_owned()),
        (silent, None) => (
            "False",
            "NoAnswer",
            format!(
                "{silent} of {} peers did not answer the probes",
                paths.len()
            ),
        ),
    };
    let condition = condition("Measured", (status, reason, message), start, before);
    json!({ "measuredAt": rfc3339(start), "paths": paths, "conditions": [condition] })
}

/// Builds the status patch after a failed measurement. It keeps the previous result and its time.
pub(super) fn failure(error: &ProbeError, start: SystemTime, before: &[Condition]) -> Value {
    let condition = condition(
        "Measured",
        ("False", "Failed", error.to_string()),
        start,
        before,
    );
    json!({ "conditions": [condition] })
}

/// Returns the sorted round-trip times of the answered probes to node `to`.
pub(super) fn round_trips(report: &ProbeReport, to: NodeIndex) -> Vec<Rtt> {
    let answered = report.sent.iter().filter(|probe| probe.to == to);
    let mut round_trips: Vec<Rtt> = answered
        .filter_map(|probe| Some(Rtt::from_nanos(probe.rx_ns?.saturating_sub(probe.tx_ns))))
        .collect();
    round_trips.sort_unstable();
    round_trips
}

fn path(to: &str, index: NodeIndex, report: &ProbeReport) -> Option<PathLatency> {
    let round_trips = round_trips(report, index);
    // A probe that a stalled agent never sent is not lost.
    let sent = report.sent.iter().filter(|probe| probe.to == index).count();
    let probes = u32::try_from(sent).ok().filter(|probes| *probes > 0)?;
    Some(PathLatency {
        to: to.to_owned(),
        p50: percentile(&round_trips, 50).map(round_to_micros),
        p99: percentile(&round_trips, 99).map(round_to_micros),
        min: round_trips.first().copied().map(round_to_micros),
        max: round_trips.last().copied().map(round_to_micros),
        lost: u32::try_from(sent - round_trips.len()).ok()?,
        probes: Some(probes),
    })
}

/// Rounds an RTT to microseconds, which matches the clocks' accuracy and keeps the status short.
fn round_to_micros(rtt: Rtt) -> Rtt {
    Rtt::from_micros((rtt.as_nanos() + 500) / 1_000)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use longhaul_measure::SentProbe;

    fn at(text: &str) -> SystemTime {
        humantime::parse_rfc3339(text).unwrap()
    }

    fn spec(peers: &[&str]) -> NodeLatenciesSpec {
        NodeLatenciesSpec {
            interval: Span::from_millis(600_000),
            probes: 2,
            peers: peers
                .iter()
                .map(|node| Peer {
                    node: (*node).to_owned(),
                    address: [10, 0, 0, 1].into(),
                })
                .collect(),
        }
    }

    /// Builds a probe report with one probe for each `(node, RTT in microseconds)`; 0 means lost.
    fn report(answers: &[(NodeIndex, u64)]) -> ProbeReport {
        ProbeReport {
            sent: answers
                .iter()
                .map(|(to, us)| SentProbe {
                    to: *to,
                    seq: 0,
                    tx_ns: 5,
                    rx_ns: (*us > 0).then_some(5 + us * 1_000),
                })
                .collect(),
            ..ProbeReport::default()
        }
    }

    #[test]
    fn measurements_start_at_multiples_of_the_interval() {
        for (now, is_new, expected) in [
            ("2026-12-21T10:03:00Z", false, "2026-12-21T10:10:00Z"),
            // Too late for 10:10.
            ("2026-12-21T10:09:59Z", false, "2026-12-21T10:20:00Z"),
            ("2026-12-21T10:03:00Z", true, "2026-12-21T10:03:10Z"),
        ] {
            let start = next_start(at(now), Span::from_millis(600_000), is_new);
            assert_eq!(rfc3339(start), expected);
        }
    }

    fn status(answers: &[(NodeIndex, u64)]) -> Value {
        let spec = spec(&["a", "c"]);
        let paths = measured_paths(&spec.peers, "b", &report(answers));
        result(&spec, &paths, None, at("2026-12-21T10:10:00Z"), &[])
    }

    #[test]
    fn result_maps_probe_indices_to_peers() {
        let found = status(&[(0, 500), (0, 300), (0, 0), (0, 400), (2, 0)]);
        let expected = json!([
            {"to": "a", "p50": "400us", "p99": "500us", "min": "300us", "max": "500us", "lost": 1, "probes": 4},
            {"to": "c", "lost": 1, "probes": 1},
        ]);
        assert_eq!(found["paths"], expected);
    }

    #[test]
    fn condition_tells_silent_peers_from_unmeasured_ones() {
        for (answers, reason) in [
            (&[(0, 400), (2, 700)][..], "Complete"),
            (&[(0, 400), (2, 0)], "NoAnswer"),
            (&[(0, 400)], "Incomplete"),
        ] {
            assert_eq!(status(answers)["conditions"][0]["reason"], reason);
        }
    }

    #[test]
    fn failed_measurement_keeps_previous_result() {
        let patch = failure(&ProbeError::Stopped, at("2026-12-21T10:20:00Z"), &[]);
        assert_eq!(patch.as_object().unwrap().len(), 1);
        assert_eq!(patch["conditions"][0]["reason"], "Failed");
    }
}
