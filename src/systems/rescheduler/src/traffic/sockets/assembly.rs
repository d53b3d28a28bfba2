//! Builds the traffic of a namespace from the reports of all agents. Performs no I/O.

use std::collections::BTreeSet;
use std::time::Duration;

use super::address_book::{AddressBook, NodeReports};
use super::report::{FlowTotals, TrafficReport};
use super::{call_count_error, kubelet_probes};
use crate::time::DurationWithUnit;
use crate::traffic::{TrafficEdge, TrafficEndpoint, TrafficGraph};

pub(crate) const SOURCE: &str = "sockets";

/// The shortest quiet time from which totals are extrapolated.
const MIN_QUIET_MS: u64 = 500;

pub(super) fn assemble(
    book: &AddressBook<'_>,
    reports: &NodeReports<'_>,
    own_nodes: &BTreeSet<&str>,
    requested: Duration,
) -> TrafficGraph {
    let own = own_nodes.iter().filter_map(|node| reports.get(node));
    // Agents that started at different times cover different windows. Totals are scaled down to
    // the shortest one that concerns the namespace.
    let window = own
        .clone()
        .map(TrafficReport::window)
        .min()
        .unwrap_or(requested);
    let mut traffic = TrafficGraph::new(SOURCE, Duration::from_secs(window.as_secs().max(1)));
    if let Some(quiet_ms) = own.map(|report| report.quiet_milliseconds).min()
        && is_probed(book, reports)
    {
        traffic.quiet_share = Some(quiet_ms as f64 / traffic.window.as_millis() as f64);
        if quiet_ms < MIN_QUIET_MS {
            traffic.mark_incomplete("probes ran for nearly all of the window; use a longer one");
        }
    }
    for (node, report) in reports {
        add_report(&mut traffic, book, node, report);
    }
    if traffic.window < Duration::from_secs(requested.as_secs()) {
        traffic.notes.push(format!(
            "the traffic agents have data for only {} of the {} requested",
            DurationWithUnit(traffic.window),
            DurationWithUnit(requested)
        ));
    }
    traffic
}

/// Returns `true` if probes were sent to the namespace, or to one whose calls lead to it.
fn is_probed(book: &AddressBook<'_>, reports: &NodeReports<'_>) -> bool {
    let mut probed: BTreeSet<&String> =
        reports.values().flat_map(|report| &report.probed).collect();
    let mut calls = BTreeSet::new();
    for flow in reports.values().flat_map(|report| &report.flows) {
        if let Some((caller, server)) = book.pod(flow.caller).zip(book.pod(flow.server)) {
            calls.insert((&caller.metadata.namespace, &server.metadata.namespace));
            if book.endpoint(flow.caller).is_prober() {
                probed.insert(&server.metadata.namespace);
            }
        }
    }
    while let Some((_, to)) = calls
        .iter()
        .find(|(from, to)| probed.contains(from) && !probed.contains(to))
    {
        probed.insert(to);
    }
    probed.contains(&book.snapshot.namespace)
}

fn add_report(
    traffic: &mut TrafficGraph,
    book: &AddressBook<'_>,
    node: &str,
    report: &TrafficReport,
) {
    if report.gaps > 0 {
        traffic.mark_incomplete(format!(
            "the traffic agent on {node} missed some connections"
        ));
    }
    let window = traffic.window;
    let quiet = traffic.quiet_share.and(Some(report.quiet_milliseconds));
    let counted = quiet.map_or(report.window(), |ms| {
        Duration::from_millis(ms.max(MIN_QUIET_MS))
    });
    // Do not scale for the small differences between agents that started together, which would
    // shrink a burst.
    let scale = if quiet.is_some() || counted > window + window / 10 + Duration::from_secs(10) {
        window.as_secs_f64() / counted.as_secs_f64()
    } else {
        1.0
    };
    let accepted = report
        .flows
        .iter()
        .map(|flow| (flow, Some(book.endpoint(flow.server))));
    let outgoing = report
        .outgoing
        .iter()
        .map(|flow| (flow, book.unobserved_server(flow)));
    for (flow, to) in accepted.chain(outgoing) {
        let Some(to) = to else {
            continue;
        };
        if let TrafficEndpoint::Outside(_) = to {
            let known = traffic.outside_round_trips.entry(to.clone()).or_default();
            known
                .entry(node.to_owned())
                .or_default()
                .add(flow.amounts.samples.round_trip_ms);
        }
        let mut amounts = Some(if quiet.is_some() {
            flow.quiet.clone()
        } else {
            flow.amounts.clone()
        });
        if let Some(pod) = book
            .pod(flow.server)
            .filter(|_| book.is_kubelet(flow.caller, node))
        {
            amounts = kubelet_probes::subtract(&flow.amounts, pod, report.window())
                .and(amounts)
                .and_then(|totals| kubelet_probes::subtract(&totals, pod, counted));
        }
        if let Some(amounts) = amounts {
            let flow = FlowTotals {
                amounts,
                ..flow.clone()
            };
            let edge = edge(&flow, book).scaled(scale);
            if !edge.samples.response_ms.is_empty() {
                let ends = (book.endpoint(flow.caller), to.clone());
                traffic
                    .response_times
                    .entry(ends)
                    .or_default()
                    .add(&flow.amounts.times);
            }
            let names = [flow.caller, flow.server]
                .map(|address| book.pod(address).map_or("", |pod| &pod.metadata.name));
            traffic.add_pair(book.endpoint(flow.caller), to, names, &edge);
        }
    }
    for (address, count) in &report.open {
        if let Some(pod) = book
            .pod(*address)
            .filter(|pod| pod.metadata.namespace == book.snapshot.namespace)
        {
            traffic
                .open_connections
                .insert(pod.metadata.name.clone(), *count);
        }
    }
}

fn edge(flow: &FlowTotals, book: &AddressBook<'_>) -> TrafficEdge {
    let server = book.pod(flow.server);
    let totals = &flow.amounts;
    TrafficEdge {
        request: Some(totals.request as f64),
        response: Some(totals.response as f64),
        calls: Some(totals.calls as f64),
        connections: Some(totals.connections as f64),
        excess_calls: call_count_error::excess(flow, book.snapshot, server) as f64,
        // In HTTP/2, the last segments of a socket need not be a request and its response.
        samples: if call_count_error::is_http2(flow, book.snapshot, server) {
            totals.samples.without_responses()
        } else {
            totals.samples
        },
        ..TrafficEdge::default()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::{Value, json};

    use super::*;
    use crate::test_fixtures::{cluster, object};
    use crate::traffic::sockets::NAME;

    const FRONT: &str = "10.0.0.2";
    const CART: &str = "10.0.0.3";
    const AGENT: &str = "10.0.0.4";

    fn totals(calls: u64) -> Value {
        json!({"request": 150 * calls, "response": 150 * calls, "calls": calls, "uncertainCalls": 0, "connections": calls})
    }

    fn flow(caller: &str, server: &str, quiet_calls: u64) -> Value {
        object(
            totals(6),
            &json!({"caller": caller, "server": server, "port": 80, "quiet": totals(quiet_calls)}),
        )
    }

    fn traffic(fields: &Value) -> TrafficGraph {
        let mut snapshot = cluster(&["a"]);
        for (name, address) in [("front", FRONT), ("cart", CART), (NAME, AGENT)] {
            let mut patch = json!({"status": {"podIPs": [{"ip": address}]}});
            if name == NAME {
                let owner = json!({"kind": "DaemonSet", "name": NAME, "controller": true});
                patch["metadata"] = json!({"namespace": NAME, "ownerReferences": [owner]});
            }
            snapshot.deploy(name, &["n1"], &patch);
        }
        for spec in [
            json!({"clusterIP": "10.96.0.3", "selector": {"app": "cart"}}),
            json!({"clusterIP": "10.96.0.9"}),
        ] {
            snapshot
                .services
                .push(object(json!({}), &json!({"spec": spec})));
        }
        let report = json!({"format": "", "milliseconds": 60_000, "quietMilliseconds": 30_000, "observed": [], "gaps": 0, "flows": []});
        let reports = [("n1", object(report, fields))].into();
        assemble(
            &AddressBook::new(&snapshot, &reports),
            &reports,
            &["n1"].into(),
            Duration::from_secs(60),
        )
    }

    fn calls(fields: &Value) -> Vec<String> {
        let edges = traffic(fields).edges.into_iter();
        edges
            .map(|((from, to), edge)| format!("{from} {to} {}", edge.calls.unwrap_or_default()))
            .collect()
    }

    #[test]
    fn records_pairs_and_omits_probes_from_unlisted_addresses() {
        let flows = [
            (FRONT, CART),
            ("10.0.0.177", CART),
            ("10.0.0.177", AGENT),
            ("10.0.0.99", FRONT),
        ]
        .map(|(caller, server)| flow(caller, server, 3));
        let traffic = traffic(&json!({"flows": flows}));
        let pairs: Vec<_> = traffic.pairs.values().flat_map(BTreeMap::keys).collect();
        assert_eq!(pairs, [&["front-h-0", "cart-h-0"], &["", "front-h-0"]]);
    }

    #[test]
    fn probed_namespace_counts_only_quiet_slots() {
        let flows = [flow(FRONT, CART, 1), flow(CART, FRONT, 0)];
        assert_eq!(
            calls(&json!({"flows": flows, "probed": ["shop"]})),
            ["front cart 2"]
        );
        assert_eq!(
            calls(&json!({"flows": flows, "probed": ["other"]})),
            ["cart front 6", "front cart 6"]
        );
    }

    #[test]
    fn outgoing_connections_count_unless_they_lead_to_a_pod() {
        let outgoing = [CART, "10.96.0.3", "10.96.0.9", "192.0.2.1", "169.254.20.10"]
            .map(|server| flow(FRONT, server, 3));
        assert_eq!(
            calls(&json!({"outgoing": outgoing})),
            [
                "front outside:10.96.0.9:80 6",
                "front outside:192.0.2.1:80 6"
            ]
        );
    }
}
