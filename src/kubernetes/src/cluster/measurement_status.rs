//! Schedules a node's measurements and turns their results into status updates. Performs no I/O.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Rtt, Span};
use longhaul_measure::{ProbeError, ProbeReport, percentile};

use super::status_conditions::{condition, rfc3339};
use crate::node_latencies::{NodeLatenciesSpec, NodeLatenciesStatus, PathLatency, Peer};

/// Minimum time that an agent needs to prepare a measurement.
const LEAD: Duration = Duration::from_secs(2);
/// New peers are measured at the next multiple of this interval, so that all agents start together.
const NEW_PEERS_INTERVAL: Span = Span::from_millis(10_000);
/// Thresholds above which a median RTT counts as changed: a fraction and a number of milliseconds.
/// Both must be exceeded.
const CHANGE_THRESHOLD: (f64, f64) = (0.1, 0.05);
/// Age after which an unchanged status is written again.
const MAX_STATUS_AGE: Duration = Duration::from_secs(30 * 60);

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

/// Builds the status after a successful measurement.
pub(super) fn result(
    spec: &NodeLatenciesSpec,
    node: &str,
    report: &ProbeReport,
    start: SystemTime,
    before: &NodeLatenciesStatus,
) -> NodeLatenciesStatus {
    let me = node_index(&spec.peers, node);
    let paths: Vec<PathLatency> = spec
        .peers
        .iter()
        .enumerate()
        .map(|(position, peer)| {
            let index = if position < me {
                position
            } else {
                position + 1
            };
            path(&peer.node, index, spec.probes, report)
        })
        .collect();
    let silent = paths.iter().filter(|path| path.p50.is_none()).count();
    let (status, reason, message) = match (silent, &report.first_refusal) {
        (0, _) => (
            "True",
            "Complete",
            format!("measured {} paths", paths.len()),
        ),
        (_, Some(refusal)) => ("False", "Refused", refusal.clone()),
        (silent, None) => (
            "False",
            "NoAnswer",
            format!(
                "{silent} of {} peers did not answer the probes",
                paths.len()
            ),
        ),
    };
    let condition = condition(
        "Measured",
        (status, reason, message),
        start,
        &before.conditions,
    );
    NodeLatenciesStatus {
        measured_at: Some(rfc3339(start)),
        paths,
        conditions: vec![condition],
    }
}

/// Builds the status after a failed measurement. The previous result and its time are kept.
pub(super) fn failure(
    error: &ProbeError,
    start: SystemTime,
    before: NodeLatenciesStatus,
) -> NodeLatenciesStatus {
    let condition = condition(
        "Measured",
        ("False", "Failed", error.to_string()),
        start,
        &before.conditions,
    );
    NodeLatenciesStatus {
        conditions: vec![condition],
        ..before
    }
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

fn path(to: &str, index: NodeIndex, probes: u32, report: &ProbeReport) -> PathLatency {
    let round_trips = round_trips(report, index);
    PathLatency {
        to: to.to_owned(),
        p50: percentile(&round_trips, 50).map(round_to_micros),
        p99: percentile(&round_trips, 99).map(round_to_micros),
        lost: probes.saturating_sub(u32::try_from(round_trips.len()).unwrap_or(u32::MAX)),
    }
}

/// Rounds an RTT to microseconds, which matches the clocks' accuracy and keeps the status short.
fn round_to_micros(rtt: Rtt) -> Rtt {
    Rtt::from_micros((rtt.as_nanos() + 500) / 1_000)
}

fn measured_at(status: &NodeLatenciesStatus) -> Option<SystemTime> {
    humantime::parse_rfc3339(status.measured_at.as_deref()?).ok()
}

/// Returns `true` if the new status differs enough from the previous one to be written.
pub(super) fn needs_write(before: &NodeLatenciesStatus, now: &NodeLatenciesStatus) -> bool {
    let is_old = match (measured_at(before), measured_at(now)) {
        (Some(before), Some(now)) => now
            .duration_since(before)
            .is_ok_and(|age| age >= MAX_STATUS_AGE),
        (before, now) => before != now,
    };
    is_old
        || before.conditions != now.conditions
        || before.paths.len() != now.paths.len()
        || before.paths.iter().zip(&now.paths).any(|(before, now)| {
            before.to != now.to || before.lost != now.lost || has_moved(before.p50, now.p50)
        })
}

fn has_moved(before: Option<Rtt>, now: Option<Rtt>) -> bool {
    let (Some(before), Some(now)) = (before, now) else {
        return before != now;
    };
    let change = (now.as_millis_f64() - before.as_millis_f64()).abs();
    change > before.as_millis_f64() * CHANGE_THRESHOLD.0 && change > CHANGE_THRESHOLD.1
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

    /// Builds a probe report with one answered probe for each `(node, RTT in microseconds)` entry.
    fn report(answers: &[(NodeIndex, u64)]) -> ProbeReport {
        ProbeReport {
            sent: answers
                .iter()
                .map(|(to, us)| SentProbe {
                    to: *to,
                    seq: 0,
                    tx_ns: 5,
                    rx_ns: Some(5 + us * 1_000),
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

    #[test]
    fn result_maps_probe_indices_to_peers() {
        let start = at("2026-12-21T10:10:00Z");
        let before = NodeLatenciesStatus::default();
        let measured = |answers: &[(NodeIndex, u64)]| {
            result(&spec(&["a", "c"]), "b", &report(answers), start, &before)
        };
        let found = measured(&[(0, 400), (2, 700)]);
        let round_trips = found
            .paths
            .iter()
            .map(|path| (&*path.to, path.p50, path.lost));
        let expected = [
            ("a", Some(Rtt::from_micros(400)), 1),
            ("c", Some(Rtt::from_micros(700)), 1),
        ];
        assert_eq!(round_trips.collect::<Vec<_>>(), expected);
        assert_eq!(found.conditions[0].status, "True");
        assert_eq!(found.conditions[0].message, "measured 2 paths");
        let silent = measured(&[(0, 400)]);
        assert_eq!(
            silent.conditions[0].message,
            "1 of 2 peers did not answer the probes"
        );
    }

    #[test]
    fn status_is_written_only_on_change() {
        let none = NodeLatenciesStatus::default();
        let measured = |us, time, before: &NodeLatenciesStatus| {
            result(&spec(&["a"]), "b", &report(&[(0, us)]), at(time), before)
        };
        assert!(needs_write(
            &none,
            &measured(1_000, "2026-12-21T10:10:00Z", &none)
        ));
        for (before_us, us, time, expected) in [
            (1_000, 1_090, "2026-12-21T10:20:00Z", false),
            (1_000, 1_110, "2026-12-21T10:20:00Z", true),
            // The status is half an hour old.
            (1_000, 1_000, "2026-12-21T10:40:00Z", true),
            // A change of 40 µs is below the absolute threshold.
            (100, 140, "2026-12-21T10:20:00Z", false),
        ] {
            let mut before = measured(before_us, "2026-12-21T10:10:00Z", &none);
            let now = measured(us, time, &before);
            assert_eq!(
                needs_write(&before, &now),
                expected,
                "{before_us} {us} {time}"
            );
            before.paths[0].lost = 0;
            assert!(needs_write(&before, &now), "a loss");
        }
    }

    #[test]
    fn failed_measurement_keeps_previous_result() {
        let start = at("2026-12-21T10:10:00Z");
        let none = NodeLatenciesStatus::default();
        let before = result(&spec(&["a"]), "b", &report(&[(0, 1)]), start, &none);
        let later = at("2026-12-21T10:20:00Z");
        let now = failure(&ProbeError::Stopped, later, before.clone());
        assert_eq!(now.paths, before.paths);
        assert_eq!(now.measured_at, before.measured_at);
        assert_eq!(now.conditions[0].last_transition_time, rfc3339(later));
    }
}
