//! The measuring agent of a node. It watches the node's `NodeLatencies` object, measures on
//! schedule and writes the result to the object's status.

use std::net::IpAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kube::api::{DynamicObject, Patch, PatchParams};
use kube::{Api, Client};
use serde_json::{Value, json};
use tokio::sync::watch;

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;
use longhaul_measure::{
    IcmpProber, ProbeError, ProbePattern, ProbeReport, ProbeRequest, Prober, StopSignal,
};

use super::agent_endpoints::{agent_slices, ready_agents};
use super::measurement_status::{
    drop_departed, failure, measured_paths, next_start, node_index, result,
};
use super::node_resource_watch::{follow, objects};
use crate::node_latencies::{NodeLatencies, NodeLatenciesSpec, PathLatency, Peer};
use crate::node_measurement::PROBE_INTERVAL;

/// Timeout for the reply to a probe.
const GRACE: Span = Span::from_millis(2_000);
/// Lead time for the prober to open its sockets before a measurement.
const LEAD_TIME: Duration = Duration::from_millis(500);

/// Runs the measurement loop with ICMP pings.
pub(super) async fn run(client: Client, node: &str) -> anyhow::Result<()> {
    run_with(client, node, ping).await
}

/// Runs the measurement loop with `probe` as the prober. Returns only on error.
pub async fn run_with<P>(client: Client, node: &str, probe: P) -> anyhow::Result<()>
where
    P: Fn(&ProbeRequest) -> Result<ProbeReport, ProbeError> + Clone + Send + 'static,
{
    let api: Api<NodeLatencies> = Api::all(client.clone());
    let (sender, mut object) = watch::channel(None);
    let follower = follow(objects::<NodeLatencies>(client), node.to_owned(), sender);
    tokio::select! {
        () = follower => anyhow::bail!("the watch on the NodeLatencies object `{node}` ended unexpectedly"),
        ended = measure(&api, node, &mut object, &probe) => ended,
    }
}

async fn measure<P>(
    api: &Api<NodeLatencies>,
    node: &str,
    object: &mut watch::Receiver<Option<DynamicObject>>,
    probe: &P,
) -> anyhow::Result<()>
where
    P: Fn(&ProbeRequest) -> Result<ProbeReport, ProbeError> + Clone + Send + 'static,
{
    let mut measured: Option<NodeLatenciesSpec> = None;
    loop {
        let current = read(object.borrow_and_update().clone());
        let Some(current) = current.filter(|current| !current.spec.peers.is_empty()) else {
            object.changed().await?;
            continue;
        };
        let is_new = measured.as_ref() != Some(&current.spec);
        let start = next_start(SystemTime::now(), current.spec.interval, is_new);
        let wait = start
            .duration_since(SystemTime::now())
            .unwrap_or_default()
            .saturating_sub(LEAD_TIME);
        tokio::select! {
            () = tokio::time::sleep(wait) => {}
            changed = object.changed() => {
                changed?;
                continue;
            }
        }
        let order = order_for(node, &current.spec, start);
        let probe = probe.clone();
        let report = tokio::task::spawn_blocking(move || probe(&order)).await?;
        measured = Some(current.spec.clone());
        let before = read(object.borrow().clone())
            .and_then(|object| object.status)
            .unwrap_or_default();
        let status = match report {
            Ok(report) => {
                let mut paths = measured_paths(&current.spec.peers, node, &report);
                if paths.iter().any(|path| path.lost > 0) {
                    confirm_losses(api.clone().into_client(), &mut paths, &current.spec.peers)
                        .await;
                }
                result(
                    &current.spec,
                    &paths,
                    report
                        .first_refusal
                        .as_ref()
                        .map(|refusal| refusal.message.as_str()),
                    start,
                    &before.conditions,
                )
            }
            Err(error) => failure(&error, start, &before.conditions),
        };
        write(api, node, &status).await;
    }
}

/// Keeps only the losses to agents that still run. The peer list cannot tell, because the refresh
/// controller that maintains it restarts in the same upgrade as the agents.
async fn confirm_losses(client: Client, paths: &mut Vec<PathLatency>, peers: &[Peer]) {
    let agents = match agent_slices(client).await {
        Ok(slices) => ready_agents(&slices).await,
        Err(error) => Err(error),
    };
    match agents {
        Ok(agents) => drop_departed(paths, peers, &agents),
        Err(error) => {
            tracing::warn!(
                error = format!("{error:#}"),
                "cannot tell loss from restarts of agents; leaving those paths out"
            );
            drop_departed(paths, peers, &[]);
        }
    }
}

/// Parses the node's `NodeLatencies` object. An invalid object is logged and treated as missing.
fn read(object: Option<DynamicObject>) -> Option<NodeLatencies> {
    let read = object?.try_parse();
    read.inspect_err(
        |error| tracing::warn!(%error, "cannot parse this node's NodeLatencies object"),
    )
    .ok()
}

/// Writes the status of the node's `NodeLatencies` object. If that fails, the measurement is a gap.
async fn write(api: &Api<NodeLatencies>, node: &str, status: &Value) {
    let patch = Patch::Merge(json!({ "status": status }));
    match api
        .patch_status(node, &PatchParams::default(), &patch)
        .await
    {
        Ok(_) => tracing::info!("wrote the measurement to the NodeLatencies status"),
        Err(error) => {
            tracing::warn!(%error, "cannot write the measurement to the NodeLatencies status");
        }
    }
}

fn ping(order: &ProbeRequest) -> Result<ProbeReport, ProbeError> {
    let stop = StopSignal::new().map_err(ProbeError::Wait)?;
    IcmpProber::round_trips_only(stop).run(order)
}

/// Builds the instructions for this node's prober. All agents sort the nodes the same way, so each
/// node probes one peer at a time.
fn order_for(node: &str, spec: &NodeLatenciesSpec, start: SystemTime) -> ProbeRequest {
    let me = node_index(&spec.peers, node);
    let mut addresses: Vec<IpAddr> = spec.peers.iter().map(|peer| peer.address).collect();
    // The node's own address is never used.
    addresses.insert(me, addresses[0]);
    order(start, me, addresses, spec.probes, GRACE)
}

/// Builds the prober's instructions for a measurement that begins at `start`.
pub(super) fn order(
    start: SystemTime,
    me: NodeIndex,
    addresses: Vec<IpAddr>,
    probes: u32,
    grace: Span,
) -> ProbeRequest {
    let since = start.duration_since(UNIX_EPOCH).unwrap_or_default();
    let start_realtime_ns = u64::try_from(since.as_nanos()).unwrap_or(u64::MAX);
    ProbeRequest {
        run: start_realtime_ns,
        me,
        addresses,
        probes,
        warm_up: 1,
        interval: PROBE_INTERVAL,
        pattern: ProbePattern::Rounds,
        start_realtime_ns,
        grace,
    }
}
