//! Prometheus metrics, by default with one series per node or pair of zones. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::atomic::AtomicU64;
use std::time::{SystemTime, UNIX_EPOCH};

use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};

use serde_json::Value;

use super::delay_lifetime::instant;
use super::delay_verification::NOTHING_TO_PROVE;
use super::latency_matrix::ClusterLatencies;
use super::node_delays::{NodeDelaysStatus, UnvalidatedNodeDelays};
use super::node_latencies::LatenciesObject;
use super::pod_delays_state::PodDelaysState;
use super::pod_delays_validation::ValidatedPodDelays;
use super::zone_latencies::{NodeLabels, between};

/// Media type of the metrics.
pub(crate) const METRICS_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
/// Maximum number of nodes for which per-pair series are exported.
const MAX_NODES_FOR_PAIRS: usize = 100;

type GaugeFamily = Family<Vec<(&'static str, String)>, Gauge<f64, AtomicU64>>;

/// The cluster state from which metrics are generated.
pub(crate) struct MetricsInput<'a> {
    /// The `NodeLatencies` objects of all nodes.
    pub objects: &'a [LatenciesObject],
    pub latencies: &'a ClusterLatencies,
    /// Zones of the nodes.
    pub zones: &'a NodeLabels,
    /// The `NodeDelays` objects.
    pub delays: &'a [UnvalidatedNodeDelays],
    /// The nodes that lack the object that they should have.
    pub undelayed: &'a BTreeSet<String>,
    /// The `PodDelays` objects of all namespaces.
    pub pod_delays: &'a [Value],
    /// True if a series is exported for each pair of nodes.
    pub with_pairs: bool,
    /// The current time, used to skip expired delays.
    pub now: SystemTime,
}

/// Renders the metrics in the Prometheus text format.
pub(crate) fn metrics(input: &MetricsInput<'_>) -> Result<String, fmt::Error> {
    let mut registry = Registry::with_prefix("longhaul");
    nodes(&mut registry, input);
    latencies(&mut registry, input);
    delays(&mut registry, input);
    pod_delays(&mut registry, input.pod_delays, input.now);
    let mut text = String::new();
    encode(&mut text, &registry)?;
    Ok(text)
}

fn series(registry: &mut Registry, name: &str, help: &str) -> GaugeFamily {
    let family = GaugeFamily::default();
    registry.register(name, help, family.clone());
    family
}

fn seconds(registry: &mut Registry, name: &str, help: &str) -> GaugeFamily {
    let family = GaugeFamily::default();
    registry.register_with_unit(name, help, Unit::Seconds, family.clone());
    family
}

fn set<const N: usize>(family: &GaugeFamily, labels: [(&'static str, &str); N], value: f64) {
    let labels = labels.map(|(name, value)| (name, value.to_owned()));
    family.get_or_create(&labels.into()).set(value);
}

/// Converts an RFC 3339 timestamp to seconds since the Unix epoch.
fn timestamp(rfc3339: &str) -> Option<f64> {
    let since = instant(rfc3339)?.duration_since(UNIX_EPOCH).ok()?;
    Some(since.as_secs_f64())
}

fn nodes(registry: &mut Registry, input: &MetricsInput<'_>) {
    let help = "1 if the node has no recent, complete latency measurement";
    let missing = series(registry, "node_missing", help);
    let help = "Start time of the node's latest measurement";
    let measured = seconds(registry, "measured_timestamp", help);
    let help = "Unanswered probes in the node's latest measurement";
    let lost = series(registry, "lost_probes", help);
    for row in input.objects {
        let name = &row.metadata.name;
        let is_missing = input.latencies.missing.contains(name);
        set(&missing, [("node", name)], f64::from(is_missing));
        let Some(status) = &row.status else { continue };
        if let Some(at) = status.measured_at.as_deref().and_then(timestamp) {
            set(&measured, [("node", name)], at);
        }
    }
    // A stale loss must not keep an alert firing.
    for paths in input.latencies.rounds.chunk_by(|a, b| a.from == b.from) {
        let unanswered = paths.iter().map(|path| f64::from(path.lost));
        set(&lost, [("node", paths[0].from.as_str())], unanswered.sum());
    }
}

fn latencies(registry: &mut Registry, input: &MetricsInput<'_>) {
    let help = "Median one-way delay between zones";
    let zones = seconds(registry, "zone_delay", help);
    if let Some(matrix) = between(&input.latencies.rounds, input.zones) {
        for (from, to) in matrix.paths() {
            let [from_zone, to_zone] = [from, to].map(|zone| matrix.names()[zone].as_str());
            let delay = matrix.delay(from, to).as_millis_f64() / 1e3;
            set(&zones, [("from", from_zone), ("to", to_zone)], delay);
        }
    }
    let medians = seconds(
        registry,
        "node_rtt",
        "Median round-trip time from a node to the other nodes",
    );
    let mut by_node: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
    for round in &input.latencies.rounds {
        let rtt = round.p50.map(|rtt| rtt.as_millis_f64() / 1e3);
        by_node.entry(&round.from).or_default().extend(rtt);
    }
    for (node, mut rtts) in by_node {
        rtts.sort_by(f64::total_cmp);
        if let Some(median) = rtts.get(rtts.len() / 2) {
            set(&medians, [("node", node)], *median);
        }
    }
    if input.with_pairs && input.objects.len() <= MAX_NODES_FOR_PAIRS {
        let pairs = seconds(registry, "rtt", "Median round-trip time between two nodes");
        for round in &input.latencies.rounds {
            if let Some(rtt) = round.p50 {
                let labels = [("from", round.from.as_str()), ("to", &round.to)];
                set(&pairs, labels, rtt.as_millis_f64() / 1e3);
            }
        }
    }
}

/// Registers the `NodeDelays` metrics. Expired and suspended objects have no series, as they are
/// not expected to be effective.
fn delays(registry: &mut Registry, input: &MetricsInput<'_>) {
    let help = "1 if pings confirm the node's delays, 0 if it should have delays and may lack them";
    let effective = series(registry, "delays_effective", help);
    let help = "Step of the node's timeline that is in force, counted from 1";
    let steps = series(registry, "delays_step", help);
    let expires = seconds(
        registry,
        "delays_expire_timestamp",
        "Time at which the node's delays expire",
    );

    for name in input.undelayed {
        set(&effective, [("node", name)], 0.0);
    }
    for object in input
        .delays
        .iter()
        .filter(|object| object.is_active(input.now))
    {
        let labels = [("node", object.metadata.name.as_str())];
        // A killed agent leaves its last status behind.
        let status = object.status.as_ref().filter(|status| {
            let valid_until = status.valid_until.as_deref().and_then(instant);
            valid_until.is_none_or(|valid_until| valid_until > input.now)
        });
        set(
            &effective,
            labels,
            f64::from(status.is_some_and(is_effective)),
        );
        if let Some(step) = status.and_then(|status| status.step) {
            set(&steps, labels, step as f64);
        }
        if let Ok(spec) = &object.spec
            && let Some(end) = spec.expires.as_deref().and_then(timestamp)
        {
            set(&expires, labels, end);
        }
    }
}

fn is_effective(status: &NodeDelaysStatus) -> bool {
    status.conditions.iter().any(|condition| {
        condition.kind == "Effective"
            && (condition.status == "True" || condition.reason == NOTHING_TO_PROVE)
    })
}

/// Registers the `PodDelays` metrics. Expired and suspended objects have no series.
fn pod_delays(registry: &mut Registry, all: &[Value], now: SystemTime) {
    let conditions = [
        (
            "Applied",
            "pod_delays_applied",
            "1 if all selected pods have their network delays",
        ),
        (
            "Effective",
            "pod_delays_effective",
            "1 if pings confirm the delays between pods",
        ),
        (
            "Interrupted",
            "pod_delays_interrupted",
            "1 if a selected pod has run without its network delays",
        ),
    ]
    .map(|(kind, name, help)| (kind, series(registry, name, help)));
    let pods = series(
        registry,
        "delayed_pods",
        "Number of pods that have network delays from a PodDelays object",
    );
    let expires = seconds(
        registry,
        "pod_delays_expire_timestamp",
        "Time at which the delays between pods expire",
    );
    for object in all {
        let task = ValidatedPodDelays::read(object).ok();
        if task.as_ref().is_some_and(|task| !task.is_active(now)) {
            continue;
        }
        let PodDelaysState { metadata, status } = PodDelaysState::read(object);
        // Prometheus would rename a label called `namespace`, as it uses that name for the scraped
        // pod's namespace.
        let labels = [
            ("object_namespace", metadata.namespace.as_str()),
            ("object", metadata.name.as_str()),
        ];
        for (kind, family) in &conditions {
            let is_true = status
                .condition(kind)
                .is_some_and(|condition| condition.status == "True");
            set(family, labels, f64::from(is_true));
        }
        set(&pods, labels, status.delayed as f64);
        if let Some(end) = task.and_then(|task| task.end?.duration_since(UNIX_EPOCH).ok()) {
            set(&expires, labels, end.as_secs_f64());
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::latency_matrix::latencies;
    use serde_json::json;

    #[test]
    fn metrics_per_node_pair_are_opt_in() {
        let now = humantime::parse_rfc3339("2026-12-22T10:05:00Z").unwrap();
        let objects = [("n\"1", "n2"), ("n2", "n\"1")].map(|(name, to)| {
            let paths = json!([{"to": to, "p50": "8ms", "p99": "9ms", "lost": 1}]);
            let row = json!({
                "metadata": {"name": name},
                "spec": {"interval": "10m", "probes": 10, "peers": []},
                "status": {"measuredAt": "2026-12-22T10:00:00Z", "paths": paths},
            });
            longhaul_core::json::from_value(row).unwrap()
        });
        let delays = [
            ("n2", json!({"expires": "2026-12-22T12:00:00Z"})),
            ("expired", json!({"expires": "2026-12-22T10:00:00Z"})),
            ("suspended", json!({"permanent": true, "suspend": true})),
            ("killed", json!({"permanent": true})),
        ]
        .map(|(name, spec)| {
            let condition = json!({"type": "Effective", "status": "True", "reason": "x", "lastTransitionTime": "x"});
            let valid_until = format!("2026-12-22T10:0{}:00Z", if name == "killed" { 4 } else { 6 });
            let status = json!({"conditions": [condition], "step": 2, "validUntil": valid_until});
            UnvalidatedNodeDelays::read(json!({"metadata": {"name": name}, "spec": spec, "status": status}))
                .unwrap()
        });
        let zones = [("n\"1", "a"), ("n2", "b")];
        let text = |with_pairs| {
            metrics(&MetricsInput {
                objects: &objects,
                latencies: &latencies(&objects, now),
                zones: &zones
                    .map(|(node, zone)| (node.to_owned(), zone.to_owned()))
                    .into(),
                delays: &delays,
                undelayed: &["new".to_owned()].into(),
                pod_delays: &[],
                with_pairs,
                now,
            })
            .unwrap()
        };
        let few = text(false);
        for line in [
            "longhaul_node_missing{node=\"n2\"} 0.0",
            "longhaul_measured_timestamp_seconds{node=\"n\\\"1\"} 1797933600.0",
            "longhaul_lost_probes{node=\"n2\"} 1.0",
            "longhaul_zone_delay_seconds{from=\"a\",to=\"b\"} 0.004",
            "longhaul_delays_effective{node=\"n2\"} 1.0",
            "longhaul_delays_effective{node=\"new\"} 0.0",
            "longhaul_delays_effective{node=\"killed\"} 0.0",
            "longhaul_delays_step{node=\"n2\"} 2.0",
            "longhaul_delays_expire_timestamp_seconds{node=\"n2\"} 1797940800.0",
        ] {
            assert!(few.lines().any(|actual| actual == line), "{line}\n{few}");
        }
        for absent in ["expired", "suspended", "longhaul_rtt"] {
            assert!(!few.contains(absent), "{absent}\n{few}");
        }
        assert!(text(true).contains("longhaul_rtt_seconds{from=\"n2\",to=\"n\\\"1\"} 0.008"));
    }
}
