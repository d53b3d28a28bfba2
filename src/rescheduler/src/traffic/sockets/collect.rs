//! Queries the agents of all nodes, and maps the reported addresses to workloads.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::thread;
use std::time::Duration;

use longhaul_core::formats;

use super::history::Report;
use super::{PORT, agents};
use crate::api::{Api, ApiError, PODS, decode};
use crate::cluster::{Pod, Snapshot};
use crate::time::Period;
use crate::traffic::{Edge, Peer, Traffic, TrafficError};

/// The maximum number of concurrent requests to agents.
const CONCURRENCY: usize = 16;

/// The reason why a node's agent gave no report.
#[derive(Debug, thiserror::Error)]
enum AgentError {
    #[error("its agent is not ready")]
    NotReady,
    #[error("its agent answers in the format {0}")]
    Format(String),
    #[error(transparent)]
    Api(#[from] ApiError),
}

/// Returns the traffic of the snapshot's namespace in the window that ends now.
pub fn observe(
    api: &dyn Api,
    snapshot: &Snapshot,
    window: Duration,
) -> Result<Traffic, TrafficError> {
    let agents = agents::find(&snapshot.pods)?;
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

fn fetch_report(api: &dyn Api, agent: &Pod, window: Duration) -> Result<Report, AgentError> {
    if !agent.is_ready() {
        return Err(AgentError::NotReady);
    }
    let pod = PODS.at(&agent.metadata).path();
    let path = format!("{pod}:{PORT}/proxy/flows?seconds={}", window.as_secs());
    let report: Report = api.get(&path).and_then(|bytes| decode(&path, &bytes))?;
    if report.format != formats::SOCKETS {
        return Err(AgentError::Format(report.format));
    }
    Ok(report)
}

type Reports<'a> = BTreeMap<&'a str, Result<Report, AgentError>>;

/// Checks that an agent observes the pod's sockets, so that an empty report means no traffic.
fn check_observed(pod: &Pod, reports: &Reports<'_>) -> Result<(), TrafficError> {
    let node = pod.node().unwrap_or_default();
    let cause = match reports.get(node) {
        None => "it has no agent".to_owned(),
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
            "its agent does not find the network namespace of the pod {} in /run/netns",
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
fn peers(snapshot: &Snapshot) -> BTreeMap<IpAddr, Peer> {
    let mut pods: Vec<&Pod> = snapshot
        .pods
        .iter()
        .filter(|pod| !pod.spec.host_network)
        .collect();
    pods.sort_by_key(|pod| !pod.has_finished());
    let nodes = snapshot.nodes.iter().flat_map(|node| {
        node.addresses()
            .map(|address| (address, Peer::Node(node.metadata.name.clone())))
    });
    let pods = pods.into_iter().flat_map(|pod| {
        pod.addresses()
            .map(|address| (address, Peer::Workload(snapshot.workload_of(pod))))
    });
    nodes.chain(pods).collect()
}

fn assemble(
    snapshot: &Snapshot,
    reports: &Reports<'_>,
    own_nodes: &BTreeSet<&str>,
    requested: Duration,
) -> Traffic {
    let peers = peers(snapshot);
    let servers: BTreeMap<IpAddr, &Pod> = (snapshot.pods.iter().filter(|pod| !pod.has_finished()))
        .flat_map(|pod| pod.addresses().map(move |address| (address, pod)))
        .collect();
    // Agents that started at different times cover different windows. Totals are scaled down to
    // the shortest one that concerns the namespace.
    let windows = own_nodes
        .iter()
        .filter_map(|node| reports.get(node)?.as_ref().ok());
    let window = windows.map(Report::window).min().unwrap_or(requested);
    let window = Duration::from_secs(window.as_secs().max(1));
    let mut traffic = Traffic::new("sockets", window);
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
            traffic
                .notes
                .push(format!("the agent on {node} missed some connections"));
        }
        // Do not scale for the small differences between agents that started together, which would
        // shrink a burst.
        let scale = if report.window() > window + window / 10 + Duration::from_secs(10) {
            window.as_secs_f64() / report.window().as_secs_f64()
        } else {
            1.0
        };
        for flow in &report.flows {
            let amounts = flow.amounts;
            let [request, response, calls, connections] = [
                amounts.request,
                amounts.response,
                amounts.calls,
                amounts.connections,
            ]
            .map(|amount| Some(amount as f64 * scale));
            let edge = Edge {
                request,
                response,
                calls,
                connections,
                is_estimate: amounts.uncertain_calls > amounts.calls / 10,
                ..Edge::default()
            };
            let [from, to] = [flow.caller, flow.server]
                .map(|address| peers.get(&address).cloned().unwrap_or(Peer::Unknown));
            // Kubelet probes follow a pod to any node, so moving the pod cannot shorten their path.
            // They come from the node or from a link-local address, and make one call per
            // connection.
            let is_local = from == Peer::Node((*node).to_owned())
                || matches!(flow.caller, IpAddr::V4(caller) if caller.is_link_local());
            let probes = servers
                .get(&flow.server)
                .map_or(0, |pod| pod.probe_connections(report.window()));
            if !is_local || amounts.connections.max(amounts.calls / 2) > probes {
                traffic.add(from, to, &edge);
            }
        }
    }
    if window < Duration::from_secs(requested.as_secs()) {
        traffic.notes.push(format!(
            "the agents have data for only {} of the {} requested",
            Period(window),
            Period(requested)
        ));
    }
    traffic
}
