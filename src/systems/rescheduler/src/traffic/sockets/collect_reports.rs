//! Queries the agents of all nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;
use std::time::{Duration, SystemTime};

use serde::de::DeserializeOwned;

use longhaul_core::formats;

use super::address_book::{AddressBook, NodeReports};
use super::assembly::assemble;
use super::report::{SlotReport, TrafficReport};
use super::{PORT, agent_discovery};
use crate::api::{ApiClient, ApiError, PODS, SERVICES, decode, list, start};
use crate::cluster::{ClusterSnapshot, Pod};
use crate::probe::schedule::GUARD;
use crate::time::Timestamp;
use crate::traffic::{TrafficEndpoint, TrafficError, TrafficGraph};

/// The maximum number of concurrent requests to agents.
const CONCURRENCY: usize = 16;

/// The reason why a node's agent gave no report.
#[derive(Debug, thiserror::Error)]
enum AgentError {
    #[error("the node's traffic agent is not ready")]
    NotReady,
    #[error("the node's traffic agent responded in the unsupported format {0}")]
    Format(String),
    #[error(
        "the clocks of the node and of the sender of the probes differ by {:.1} s or more, so \
         probes would count as users; synchronise both", .0.as_secs_f64()
    )]
    Clock(Duration),
    #[error(transparent)]
    Api(#[from] ApiError),
}

/// Returns the traffic of the snapshot's namespace in the window that ends now. `is_probing` tells
/// the agents, and through them all later readers, that the caller probes the namespace.
pub(crate) fn observe(
    api: &dyn ApiClient,
    snapshot: &ClusterSnapshot,
    window: Duration,
    is_probing: bool,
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
    let own_nodes: BTreeSet<&str> = own.iter().filter_map(|pod| pod.node()).collect();
    let mut reports = NodeReports::new();
    let mut errors = BTreeMap::new();
    for batch in agents.chunks(CONCURRENCY) {
        thread::scope(|scope| {
            let requests: Vec<_> = batch
                .iter()
                .filter_map(|agent| {
                    let node = agent.node()?;
                    let probed = (is_probing && own_nodes.contains(node))
                        .then_some(snapshot.namespace.as_str());
                    Some((
                        node,
                        start(api, scope, move || fetch(api, agent, window, probed)),
                    ))
                })
                .collect();
            for (node, wait) in requests {
                match wait() {
                    Ok(report) => _ = reports.insert(node, report),
                    Err(error) => _ = errors.insert(node, error),
                }
            }
        });
    }
    for pod in &own {
        check_observed(pod, &reports, &errors)?;
    }
    let mut book = AddressBook::new(snapshot, &reports);
    let mut traffic = assemble(&book, &reports, &own_nodes, window);
    // An unknown address may be that of a Service in another namespace.
    if traffic
        .edges
        .keys()
        .any(|(_, to)| matches!(to, TrafficEndpoint::Outside(_)))
    {
        match list(api, &SERVICES.path(None)) {
            Err(ApiError::Forbidden(_)) => traffic.notes.push(
                "Services of other namespaces count as outside servers, as listing them is forbidden".to_owned(),
            ),
            services => {
                book.add_services(&services?);
                traffic = assemble(&book, &reports, &own_nodes, window);
            }
        }
    }
    for (node, cause) in errors {
        traffic
            .notes
            .push(format!("calls to pods on {node} are missing: {cause}"));
    }
    Ok(traffic)
}

fn fetch(
    api: &dyn ApiClient,
    agent: &Pod,
    window: Duration,
    probed: Option<&str>,
) -> Result<TrafficReport, AgentError> {
    if !agent.is_ready() {
        return Err(AgentError::NotReady);
    }
    let seconds = window.as_secs();
    let mut report: TrafficReport = get(api, agent, &format!("flows?seconds={seconds}"))?;
    if report.format != formats::SOCKETS {
        return Err(AgentError::Format(report.format));
    }
    let Some(namespace) = probed else {
        return Ok(report);
    };
    report.probed.push(namespace.to_owned());
    let sent = Timestamp(SystemTime::now());
    let slots: SlotReport = get(api, agent, &format!("slots?seconds=1&probed={namespace}"))?;
    let offset = sent
        .since(slots.clock)
        .max(slots.clock.since(Timestamp(SystemTime::now())));
    if offset > GUARD {
        return Err(AgentError::Clock(offset));
    }
    Ok(report)
}

fn get<T: DeserializeOwned>(api: &dyn ApiClient, agent: &Pod, query: &str) -> Result<T, ApiError> {
    let path = format!("{}:{PORT}/proxy/{query}", PODS.at(&agent.metadata).path());
    decode(&path, &api.get(&path)?)
}

/// Checks that an agent observes the pod's sockets, so that an empty report means no traffic.
fn check_observed(
    pod: &Pod,
    reports: &NodeReports<'_>,
    errors: &BTreeMap<&str, AgentError>,
) -> Result<(), TrafficError> {
    let node = pod.node().unwrap_or_default();
    let cause = match (reports.get(node), errors.get(node)) {
        (None, None) => "the node has no traffic agent".to_owned(),
        (None, Some(cause)) => cause.to_string(),
        (Some(report), _)
            if pod.spec.host_network
                || pod
                    .addresses()
                    .any(|address| report.observed.contains(&address)) =>
        {
            return Ok(());
        }
        (Some(_), _) => format!(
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
