//! Queries the agents of all nodes, and maps the reported addresses to workloads.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::thread;
use std::time::Duration;

use longhaul_core::formats;

use super::traffic_history::TrafficReport;
use super::{NAME, PORT, agent_discovery, call_count_error};
use crate::api::{ApiClient, ApiError, PODS, decode};
use crate::cluster::{ClusterSnapshot, Pod};
use crate::time::DurationWithUnit;
use crate::traffic::{TrafficEdge, TrafficEndpoint, TrafficError, TrafficGraph};

/// The maximum number of concurrent requests to agents.
const CONCURRENCY: usize = 16;

/// The reason why a node's agent gave no report.
#[derive(Debug, thiserror::Error)]
enum AgentError {
    #[error("the node's traffic agent is not ready")]
    NotReady,
    #[error("the node's traffic agent responded in the unsupported format {0}")]
    Format(String),
    #[error(transparent)]
    Api(#[from] ApiError),
}

/// Returns the traffic of the snapshot's namespace in the window that ends now.
pub fn observe(
    api: &dyn ApiClient,
    snapshot: &ClusterSnapshot,
    window: Duration,
) -> Result<TrafficGraph, TrafficError> {
    let agents = agent_discovery::find(&snapshot.pods)?;
    let own: Vec<&Pod> = snapshot
        .pods
        .iter()
        .filter(|pod| pod.metadata.namespace == snapshot.namespace && pod.is_ready())
        .collect();
    if own.is_empty() {
        return Err(TrafficError::NoPods(snapshot.namespace.clone()));
    }
    let mut reports = BTreeMap::new();
    for batch in agents.chunks(CONCURRENCY) {
        thread::scope(|scope| {
            let requests: Vec<_> = batch
                .iter()
                .filter_map(|agent| {
                    Some((
                        agent.node()?,
                        scope.spawn(|| fetch_report(api, agent, window)),
                    ))
                })
                .collect();
            for (node, request) in requests {
                let report = request
                    .join()
                    .unwrap_or_else(|panic| std::panic::resume_unwind(panic));
                reports.insert(node, report);
            }
        });
    }
    for pod in &own {
        check_observed(pod, &reports)?;
    }
    let own_nodes = own.iter().filter_map(|pod| pod.node()).collect();
    Ok(assemble(snapshot, &reports, &own_nodes, window))
}

fn fetch_report(
    api: &dyn ApiClient,
    agent: &Pod,
    window: Duration,
) -> Result<TrafficReport, AgentError> {
    if !agent.is_ready() {
        return Err(AgentError::NotReady);
    }
    let pod = PODS.at(&agent.metadata).path();
    let path = format!("{pod}:{PORT}/proxy/flows?seconds={}", window.as_secs());
    let report: TrafficReport = api.get(&path).and_then(|bytes| decode(&path, &bytes))?;
    if report.format != formats::SOCKETS {
        return Err(AgentError::Format(report.format));
    }
    Ok(report)
}

type AgentReports<'a> = BTreeMap<&'a str, Result<TrafficReport, AgentError>>;

/// Checks that an agent observes the pod's sockets, so that an empty report means no traffic.
fn check_observed(pod: &Pod, reports: &AgentReports<'_>) -> Result<(), TrafficError> {
    let node = pod.node().unwrap_or_default();
    let cause = match reports.get(node) {
        None => "the node has no traffic agent".to_owned(),
        Some(Err(cause)) => cause.to_string(),
        Some(Ok(report))
            if pod.spec.host_network
                || pod
                    .addresses()
                    .any(|address| report.observed.contains(&address)) =>
        {
            return Ok(());
        }
        Some(Ok(_)) => format!(
            "the node's traffic agent cannot find the network namespace of the pod {} in \
             /run/netns",
            pod.metadata.name
        ),
    };
    Err(TrafficError::Agent {
        node: node.to_owned(),
        cause,
    })
}

/// Maps IP addresses to the workloads and nodes that own them. A running pod takes precedence over
/// a finished one with the same address.
fn peers(snapshot: &ClusterSnapshot) -> BTreeMap<IpAddr, TrafficEndpoint> {
    let mut pods: Vec<&Pod> = snapshot
        .pods
        .iter()
        .filter(|pod| !pod.spec.host_network)
        .collect();
    pods.sort_by_key(|pod| !pod.has_finished());
    let nodes = snapshot.nodes.iter().flat_map(|node| {
        node.addresses()
            .map(|address| (address, TrafficEndpoint::Node(node.metadata.name.clone())))
    });
    let pods = pods.into_iter().flat_map(|pod| {
        pod.addresses().map(|address| {
            (
                address,
                TrafficEndpoint::Workload(snapshot.workload_of(pod)),
            )
        })
    });
    nodes.chain(pods).collect()
}

/// Returns the addresses from which the kubelets probe, with their nodes. Some networks, such as
/// Cilium, use one that the Node does not list. It calls the agent of that node alone, once per
/// connection.
fn kubelets<'a>(
    reports: &AgentReports<'a>,
    pods: &BTreeMap<IpAddr, &Pod>,
) -> BTreeMap<IpAddr, &'a str> {
    let mut callers = BTreeMap::<IpAddr, Vec<&str>>::new();
    for (node, report) in reports {
        for flow in report.iter().flat_map(|report| &report.flows) {
            let is_agent = pods
                .get(&flow.server)
                .is_some_and(|pod| pod.workload() == ("DaemonSet", NAME));
            if is_agent && flow.amounts.connections > flow.amounts.calls / 2 {
                callers.entry(flow.caller).or_default().push(node);
            }
        }
    }
    callers
        .into_iter()
        .filter(|(_, nodes)| nodes.len() == 1)
        .map(|(address, nodes)| (address, nodes[0]))
        .collect()
}

fn assemble(
    snapshot: &ClusterSnapshot,
    reports: &AgentReports<'_>,
    own_nodes: &BTreeSet<&str>,
    requested: Duration,
) -> TrafficGraph {
    let mut peers = peers(snapshot);
    let pods: BTreeMap<IpAddr, &Pod> = snapshot
        .pods
        .iter()
        .filter(|pod| !pod.has_finished() && !pod.spec.host_network)
        .flat_map(|pod| pod.addresses().map(move |address| (address, pod)))
        .collect();
    for (address, node) in kubelets(reports, &pods) {
        peers
            .entry(address)
            .or_insert_with(|| TrafficEndpoint::Node(node.to_owned()));
    }
    // Agents that started at different times cover different windows. Totals are scaled down to
    // the shortest one that concerns the namespace.
    let windows = own_nodes
        .iter()
        .filter_map(|node| reports.get(node)?.as_ref().ok());
    let window = windows
        .map(TrafficReport::window)
        .min()
        .unwrap_or(requested);
    let window = Duration::from_secs(window.as_secs().max(1));
    let mut traffic = TrafficGraph::new("sockets", window);
    for (node, report) in reports {
        let report = match report {
            Ok(report) => report,
            Err(cause) => {
                traffic
                    .notes
                    .push(format!("calls to pods on {node} are missing: {cause}"));
                continue;
            }
        };
        if report.gaps > 0 {
            traffic.is_incomplete = true;
            traffic.notes.push(format!(
                "the traffic agent on {node} missed some connections"
            ));
        }
        // Do not scale for the small differences between agents that started together, which would
        // shrink a burst.
        let scale = if report.window() > window + window / 10 + Duration::from_secs(10) {
            window.as_secs_f64() / report.window().as_secs_f64()
        } else {
            1.0
        };
        // Older agents report the connections from a pod to its own sidecar.
        for flow in report
            .flows
            .iter()
            .filter(|flow| !flow.server.is_loopback())
        {
            let server = pods.get(&flow.server).copied();
            let amounts = flow.amounts;
            let [request, response, calls, connections] = [
                amounts.request,
                amounts.response,
                amounts.calls,
                amounts.connections,
            ]
            .map(|amount| Some(amount as f64 * scale));
            let edge = TrafficEdge {
                request,
                response,
                calls,
                connections,
                excess_calls: call_count_error::excess(flow, snapshot, server) as f64 * scale,
                ..TrafficEdge::default()
            };
            let [from, to] = [flow.caller, flow.server].map(|address| {
                peers
                    .get(&address)
                    .cloned()
                    .unwrap_or(TrafficEndpoint::Unknown)
            });
            // Kubelet probes follow a pod to any node, so moving the pod cannot shorten their path.
            // They come from the node or from a link-local address, and make one call per
            // connection.
            let is_local = from == TrafficEndpoint::Node((*node).to_owned())
                || matches!(flow.caller, IpAddr::V4(caller) if caller.is_link_local());
            let probes = server.map_or(0, |pod| pod.probe_connections(report.window()));
            if !is_local || amounts.connections.max(amounts.calls / 2) > probes {
                let names = [flow.caller, flow.server]
                    .map(|address| pods.get(&address).map_or("", |pod| &pod.metadata.name));
                traffic.add_pair(from, to, names, &edge);
            }
        }
    }
    if window < Duration::from_secs(requested.as_secs()) {
        traffic.notes.push(format!(
            "the traffic agents have data for only {} of the {} requested",
            DurationWithUnit(window),
            DurationWithUnit(requested)
        ));
    }
    traffic
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::test_fixtures::{cluster, object};

    #[test]
    fn records_pairs_and_omits_sidecars_and_probes_from_unlisted_addresses() {
        let mut snapshot = cluster(&["a"]);
        for (name, address) in [
            ("front", "10.0.0.2"),
            ("cart", "10.0.0.3"),
            (NAME, "10.0.0.4"),
        ] {
            let mut patch = json!({"status": {"podIPs": [{"ip": address}]}});
            if name == NAME {
                let owner = json!({"kind": "DaemonSet", "name": NAME, "controller": true});
                patch["metadata"] = json!({"namespace": NAME, "ownerReferences": [owner]});
            }
            snapshot.deploy(name, &["n1"], &patch);
        }
        let flows = [
            ("10.0.0.2", "10.0.0.3"),
            ("10.0.0.2", "127.0.0.1"),
            ("10.0.0.177", "10.0.0.3"),
            ("10.0.0.177", "10.0.0.4"),
            ("10.0.0.99", "10.0.0.2"),
        ]
        .map(|(caller, server)| {
            json!({
                "caller": caller, "server": server, "request": 900, "response": 900,
                "calls": 6, "uncertainCalls": 0, "connections": 6,
            })
        });
        let report = json!({"format": "", "milliseconds": 60_000, "observed": [], "gaps": 0});
        let reports = [("n1", Ok(object(report, &json!({"flows": flows}))))].into();
        let traffic = assemble(&snapshot, &reports, &["n1"].into(), Duration::from_secs(60));
        let pairs: Vec<_> = traffic.pairs.values().flat_map(BTreeMap::keys).collect();
        assert_eq!(pairs, [&["front-h-0", "cart-h-0"], &["", "front-h-0"]]);
    }
}
