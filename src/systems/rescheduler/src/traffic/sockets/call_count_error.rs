//! Bounds the error of call counts, which are inferred from TCP segments. Performs no I/O.
//!
//! gRPC answers data with a ping, which the peer acknowledges. A call therefore takes one to three
//! segments in each direction, depending on timing. Socket counters do not show the protocol, so it
//! is taken from the Services or, failing that, from the size of the segments.

use super::report::FlowTotals;
use crate::cluster::{ClusterSnapshot, Pod};

const MAX_SEGMENTS_PER_CALL: u64 = 3;

/// Requests with a smaller mean size are too short for typical HTTP/1 headers.
const MIN_REQUEST_BYTES: u64 = 40;

/// A mean size below this in both directions suggests control frames among small messages.
const SMALL_BYTES: u64 = 140;

pub(super) fn is_http2(
    flow: &FlowTotals,
    snapshot: &ClusterSnapshot,
    server: Option<&Pod>,
) -> bool {
    let totals = &flow.amounts;
    let calls = totals.calls.max(1);
    server
        .and_then(|pod| declares_http2(snapshot, pod, flow.port))
        .unwrap_or(
            totals.request / calls < MIN_REQUEST_BYTES
                || totals.request.max(totals.response) / calls < SMALL_BYTES,
        )
}

/// Returns the largest number of counted calls that may not be calls.
pub(super) fn excess(flow: &FlowTotals, snapshot: &ClusterSnapshot, server: Option<&Pod>) -> u64 {
    let totals = &flow.amounts;
    let mut certain = totals.calls.saturating_sub(totals.uncertain_calls);
    if is_http2(flow, snapshot, server) {
        certain /= MAX_SEGMENTS_PER_CALL;
    }
    totals.calls.saturating_sub(certain.max(totals.connections))
}

/// Returns whether a pod's port serves HTTP/2, if its Services agree on a known protocol.
fn declares_http2(snapshot: &ClusterSnapshot, pod: &Pod, number: u16) -> Option<bool> {
    if pod.metadata.namespace != snapshot.namespace {
        return None;
    }
    let mut ports: Vec<_> = (snapshot.services.iter())
        .filter(|service| service.selects(&pod.metadata.labels))
        .flat_map(|service| &service.spec.ports)
        .collect();
    // A sidecar accepts connections on a port of its own.
    if ports.iter().any(|port| port.target() == Some(number)) {
        ports.retain(|port| port.target() == Some(number));
    }
    let mut declared = ports.iter().map(|port| {
        let protocol = port.app_protocol.as_deref().unwrap_or(&port.name);
        match protocol.split('-').next()? {
            "grpc" | "grpcs" | "http2" | "h2c" | "kubernetes.io/h2c" => Some(true),
            "http" | "redis" | "memcached" => Some(false),
            _ => None,
        }
    });
    let first = declared.next()?;
    first.filter(|_| declared.all(|other| other == first))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::test_fixtures::{object, shop};

    #[test]
    fn grpc_gets_a_range_and_plain_http_stays_exact() {
        let mut snapshot = shop();
        let ports =
            json!([{"name": "http", "port": 80}, {"name": "grpc", "port": 90, "targetPort": 9090}]);
        let service = json!({"spec": {"selector": {"app": "front"}, "ports": ports}});
        snapshot.services.push(object(service, &json!({})));
        for (case, port, [request, response, calls, connections], truth) in [
            ("grpc-go", 15_006, [99_190, 97_740, 3_398, 0], 1_200),
            (
                "grpc-go, in pairs",
                15_006,
                [201_284, 197_760, 3_507, 0],
                2_400,
            ),
            ("grpcio", 15_006, [8_600, 8_700, 73, 1], 50),
            ("large gRPC messages", 9090, [90_000, 400_000, 300, 0], 100),
            ("HTTP pool", 15_006, [113_992, 861_359, 1_201, 2], 1_201),
            ("short connections", 15_006, [2_169, 1_906, 20, 20], 20),
            ("small HTTP messages", 80, [3_500, 11_800, 100, 0], 100),
        ] {
            let flow = json!({
                "server": "10.0.0.1", "caller": "10.0.0.2", "port": port, "uncertainCalls": 0,
                "request": request, "response": response, "calls": calls, "connections": connections,
            });
            let excess = excess(&object(flow, &json!({})), &snapshot, snapshot.pods.first());
            assert!(calls - excess <= truth, "{case}");
            assert_eq!(excess == 0, calls == truth, "{case}");
        }
    }
}
