//! Lets the agents of a testbed measure on request, for a client that cannot run commands in them.
//!
//! The request is an annotation of each `NodeDelays` object, and the result is in its status.

use std::time::{Duration, SystemTime};

use kube::api::DynamicObject;
use kube::{Api, ResourceExt};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::sync::watch;

use super::measurement_status::{measured_paths, node_index};
use super::measuring_agent::order;
use super::timeout_client::{ConflictPolicy, patch_status};
use crate::delay_lifetime::instant;
use crate::node_latencies::{PathLatency, Peer};
use crate::node_measurement::PROBE_INTERVAL;
use longhaul_core::units::Span;
use longhaul_measure::{IcmpProber, ProbeError, Prober, StopSignal};

pub(super) const REQUEST_ANNOTATION: &str = "longhaul.dev/measure";

const PROBES: u32 = 3;
/// The longest round trip that counts. A measurement ends sooner if all probes are answered.
const GRACE: Span = Span::from_secs(10);
/// The time that a prober needs to open its sockets.
const LEAD_TIME: Duration = Duration::from_millis(200);
/// The greatest distance between the start of a request and an agent's clock.
const MAX_CLOCK_DISTANCE: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct MeasurementRequest {
    /// The start, RFC 3339. It also identifies the request.
    pub(super) at: String,
    /// All nodes, in name order.
    pub(super) nodes: Vec<Peer>,
}

/// The value of `status.measurement`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Measurement {
    pub(super) at: String,
    pub(super) paths: Vec<PathLatency>,
}

impl MeasurementRequest {
    /// Returns the longest time from the start to the end of the measurement.
    pub(super) fn duration(&self) -> Duration {
        let rounds = u32::try_from(self.nodes.len()).unwrap_or(u32::MAX);
        PROBE_INTERVAL.as_duration() * (PROBES + 1) * rounds + GRACE.as_duration()
    }

    fn read(object: &DynamicObject) -> Option<Self> {
        longhaul_core::json::from_str(object.annotations().get(REQUEST_ANNOTATION)?).ok()
    }

    /// Measures the paths from `node`, unless the request is old or does not name any peer.
    fn measure(self, node: &str) -> Result<Option<Measurement>, ProbeError> {
        let now = SystemTime::now();
        let recent = now - MAX_CLOCK_DISTANCE..now + MAX_CLOCK_DISTANCE;
        let mut peers = self.nodes;
        peers.retain(|peer| peer.node != node);
        let start = instant(&self.at).filter(|at| recent.contains(at));
        let Some((start, first)) = start.zip(peers.first()) else {
            return Ok(None);
        };

        let me = node_index(&peers, node);
        let mut addresses = Vec::from_iter(peers.iter().map(|peer| peer.address));
        // The node's own address is never used.
        addresses.insert(me, first.address);
        let order = order(start.max(now + LEAD_TIME), me, addresses, PROBES, GRACE);
        let stop = StopSignal::new().map_err(ProbeError::Wait)?;
        let report = IcmpProber::new(stop).without_peers().run(&order)?;
        Ok(Some(Measurement {
            at: self.at,
            paths: measured_paths(&peers, node, &report),
        }))
    }
}

/// Answers the requests in the object of `node` until its watch ends.
pub(super) async fn serve(
    api: Api<DynamicObject>,
    node: &str,
    mut object: watch::Receiver<Option<DynamicObject>>,
) -> anyhow::Result<()> {
    let mut answered = None;
    loop {
        object.changed().await?;
        let request = object
            .borrow_and_update()
            .as_ref()
            .and_then(MeasurementRequest::read);
        let Some(request) = request.filter(|it| Some(&it.at) != answered.as_ref()) else {
            continue;
        };
        answered = Some(request.at.clone());

        let name = node.to_owned();
        match tokio::task::spawn_blocking(move || request.measure(&name)).await? {
            Ok(Some(measurement)) => {
                let patch = json!({"status": {"measurement": measurement}});
                patch_status(&api, node, patch, ConflictPolicy::Log).await;
            }
            Ok(None) => {}
            Err(error) => tracing::warn!(%error, "cannot measure for the recording"),
        }
    }
}
