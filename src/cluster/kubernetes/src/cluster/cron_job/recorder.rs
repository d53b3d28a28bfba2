//! Has the agents measure all paths once, and appends the result to a recording.

use std::collections::BTreeMap;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use anyhow::Context;
use serde_json::{Value, json};

use crate::cluster::requested_measurement::{Measurement, MeasurementRequest, REQUEST_ANNOTATION};
use crate::cluster::status_conditions::rfc3339;
use crate::cron_job::{CLAIM, own_job};
use crate::kubectl::text;
use crate::node_latencies::Peer;
use crate::testbeds::periodic_refresh::{ClusterNodes, NODE_DELAYS};
use longhaul_core::message::Message;
use longhaul_rescheduler::api::{ApiClient, ApiError, CLAIMS, PatchKind, find, kind, list_map};
use longhaul_testbed::port::OperationReport;
use longhaul_verify::recording::{PathSample, TraceRecorder};

/// The longest wait for the refresh that has started at the same time.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(35);
/// The time that a request or its result may take to arrive.
const TRANSIT_TIME: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(super) fn run(
    api: &dyn ApiClient,
    namespace: &str,
    file: &Path,
) -> anyhow::Result<OperationReport> {
    let recorder = TraceRecorder::new(file)?;
    let retained = retain_volume(api, namespace);
    wait_for_refresh(api, namespace)?;

    let cluster = ClusterNodes::read(api)?;
    let at = SystemTime::now() + TRANSIT_TIME;
    let results = measure(api, &cluster, at)?;
    let samples = samples(&cluster.names(), &results);
    let mut lines = Vec::from_iter(recorder.append(at, &samples)?);
    lines.extend(retained.context(
        "cannot set the reclaim policy of the recording's volume to Retain, so removing the \
         manifest set would delete the recording",
    )?);

    let measured = samples.iter().filter(|sample| sample.probes > 0).count();
    let verdict = format!("recorded {measured} of {} paths", samples.len());
    lines.push(Message::verdict(verdict));
    Ok(OperationReport {
        lines,
        is_success: measured > 0 && measured == samples.len(),
    })
}

/// Makes the volume outlast its claim, which is deleted with the namespace.
fn retain_volume(api: &dyn ApiClient, namespace: &str) -> Result<Option<Message>, ApiError> {
    let claim: Option<Value> = find(api, CLAIMS.named(Some(namespace), CLAIM))?;
    let Some(name) = claim
        .as_ref()
        .and_then(|it| it["spec"]["volumeName"].as_str())
    else {
        return Ok(None);
    };
    let address = kind("", "v1", "persistentvolumes").named(None, name);
    let volume: Option<Value> = find(api, address)?;
    if volume.is_none_or(|it| it["spec"]["persistentVolumeReclaimPolicy"] == "Retain") {
        return Ok(None);
    }

    let patch = json!({"spec": {"persistentVolumeReclaimPolicy": "Retain"}});
    api.patch(address, PatchKind::Merge, &patch)?;
    let note = format!("the volume {name} is now kept if its claim is deleted");
    Ok(Some(Message::note(note)))
}

fn wait_for_refresh(api: &dyn ApiClient, namespace: &str) -> Result<(), ApiError> {
    let start = Instant::now();
    loop {
        sleep(POLL_INTERVAL);
        let is_idle = own_job(api, namespace)?.is_none_or(|job| !job.is_running());
        if is_idle || start.elapsed() > REFRESH_TIMEOUT {
            return Ok(());
        }
    }
}

/// Returns the results of the nodes that have answered in time.
fn measure(
    api: &dyn ApiClient,
    cluster: &ClusterNodes,
    at: SystemTime,
) -> Result<BTreeMap<String, Measurement>, ApiError> {
    let mut asked = Vec::from_iter(cluster.nodes.iter().filter(|it| cluster.answers(&it.name)));
    asked.retain(|node| cluster.has_object(&node.name));
    let peers = asked.iter().filter_map(|node| {
        Some(Peer {
            node: node.name.clone(),
            address: *node.addresses.first()?,
        })
    });
    let request = MeasurementRequest {
        at: rfc3339(at),
        nodes: peers.collect(),
    };
    if request.nodes.len() < 2 {
        return Ok(BTreeMap::new());
    }

    let value = json!(request).to_string();
    let patch = json!({"metadata": {"annotations": {REQUEST_ANNOTATION: value}}});
    for peer in &request.nodes {
        match api.patch(
            NODE_DELAYS.named(None, &peer.node),
            PatchKind::Merge,
            &patch,
        ) {
            Ok(()) | Err(ApiError::NotFound(_)) => {}
            Err(error) => return Err(error),
        }
    }

    let deadline = Instant::now() + TRANSIT_TIME + request.duration() + TRANSIT_TIME;
    let result = |object: Value| {
        let found: Measurement =
            longhaul_core::json::from_ref(&object["status"]["measurement"]).ok()?;
        (found.at == request.at).then(|| (text(&object, "/metadata/name").to_owned(), found))
    };
    loop {
        sleep(POLL_INTERVAL);
        let results = list_map(api, &NODE_DELAYS.path(None), result)?;
        let results = BTreeMap::from_iter(results.into_iter().flatten());
        if results.len() >= request.nodes.len() || Instant::now() > deadline {
            return Ok(results);
        }
    }
}

/// A path is a gap unless both of its nodes have answered, as a dead node is no loss.
fn samples(nodes: &[&str], results: &BTreeMap<String, Measurement>) -> Vec<PathSample> {
    let mut samples = Vec::new();
    for &from in nodes {
        let paths = results.get(from).into_iter().flat_map(|own| &own.paths);
        let paths = BTreeMap::from_iter(paths.map(|path| (path.to.as_str(), path)));
        for &to in nodes.iter().filter(|to| **to != from) {
            samples.push(match paths.get(to).filter(|_| results.contains_key(to)) {
                Some(path) => path.sample(from, path.probes.unwrap_or_default()),
                None => PathSample::gap(from, to),
            });
        }
    }
    samples
}
