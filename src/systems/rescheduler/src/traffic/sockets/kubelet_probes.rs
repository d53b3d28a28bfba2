//! Removes the kubelet's probes from the traffic between a node and its own pod. Performs no I/O.
//!
//! They follow a pod to any node, so a move cannot shorten their path. They have the same source
//! address as users who arrive through a node port, so their number is taken from the pod's spec.

use std::time::Duration;

use super::report::TrafficTotals;
use crate::cluster::Pod;

/// The kubelet probes a few more times while a pod starts.
const EXTRA_PROBES: u64 = 5;

/// The share of other calls from which on the samples of a flow describe those calls.
const MIN_SAMPLED_SHARE: f64 = 0.75;

/// Returns the traffic that the probes during `window` do not explain, if there is any.
pub(super) fn subtract(
    totals: &TrafficTotals,
    pod: &Pod,
    window: Duration,
) -> Option<TrafficTotals> {
    let mut expected = 0;
    let mut limit = 0;
    let mut segments = 0;
    for probe in pod.network_probes() {
        let count = window.as_secs() / probe.period_seconds.max(1);
        expected += count;
        limit += count + count / 4 + EXTRA_PROBES;
        segments = segments.max(probe.max_segments());
    }
    if let Some(probe) = pod.startup_probe() {
        limit += probe
            .failure_threshold
            .min(window.as_secs() / probe.period_seconds.max(1) + 1);
        segments = segments.max(probe.max_segments());
    }
    if limit == 0 {
        return Some(totals.clone());
    }
    let probes = if totals.connections <= limit {
        totals.connections
    } else {
        expected
    };
    let calls = totals.calls.saturating_sub(probes * segments);
    // One probe may have connected before the window.
    if calls <= segments {
        return None;
    }
    let share = calls as f64 / totals.calls as f64;
    let mut rest = totals.clone().part(share);
    rest.connections = totals.connections - probes;
    if share >= MIN_SAMPLED_SHARE {
        rest.samples = totals.samples;
        rest.times.clone_from(&totals.times);
    }
    Some(rest)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::test_fixtures::{object, pod};

    #[test]
    fn probes_are_removed_and_users_from_the_same_address_remain() {
        for (probe, connections, calls, expected) in [
            (json!({"grpc": {}}), 12, 50, None),
            (json!({"httpGet": {"scheme": "HTTPS"}}), 13, 52, None),
            (json!({"httpGet": {}}), 12, 12, None),
            (json!({"httpGet": {}}), 12, 27, Some(15)),
            (json!({"httpGet": {}}), 72, 72, Some(60)),
            (json!({"tcpSocket": {}}), 12, 5, Some(5)),
            (json!({"exec": {}}), 12, 12, Some(12)),
        ] {
            let probe: serde_json::Value = object(probe, &json!({"periodSeconds": 5}));
            let patch = json!({"spec": {"containers": [{"readinessProbe": probe}]}});
            let pod = object(pod("cart", 0, "n1"), &patch);
            let totals = TrafficTotals {
                calls,
                connections,
                ..TrafficTotals::default()
            };
            let rest = subtract(&totals, &pod, Duration::from_secs(60));
            assert_eq!(rest.map(|rest| rest.calls), expected, "{probe}");
        }
    }
}
