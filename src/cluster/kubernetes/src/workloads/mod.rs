//! CLI access to a user's workloads, and the manifests of the components that observe their traffic
//! and move their pods.

mod kubectl_api;
mod manifests;
mod trial_namespace;

pub use kubectl_api::InvalidTimeout;
pub use manifests::{
    PrometheusOptions, UnsupportedVersion, rescheduler_manifests, traffic_manifests,
};
pub use trial_namespace::{ApplicationObjects, ReschedulerActivity, TrialError, TrialNamespace};

use std::time::SystemTime;

use serde_json::Value;

use longhaul_matrix::DelayMatrix;
use longhaul_rescheduler::api::{ApiClient, ApiError, kind, list, list_if_installed, list_map};
use longhaul_rescheduler::measured_delays::{MeasuredDelays, UnmeasuredDelays};

use crate::delay_changes::{has_service_rule, last_change};
use crate::kubectl::text;
use crate::latency_matrix::measured_at;
use crate::node_delays::DELAYS_PLURAL;
use crate::node_latencies::LatenciesObject;
use crate::pod_delays_validation::{ValidatedPodDelays, namespaces};
use crate::{GROUP, PLURAL, POD_DELAYS_PLURAL, VERSION, latencies, read_row};

const NAME_LABEL: &str = "app.kubernetes.io/name";
const TESTBED: &str = "longhaul-testbed";

fn measurements(api: &dyn ApiClient) -> Result<Vec<LatenciesObject>, ApiError> {
    let objects: Vec<Value> = match list(api, &format!("/apis/{GROUP}/{VERSION}/{PLURAL}")) {
        Err(ApiError::NotFound(_)) => return Ok(Vec::new()),
        objects => objects?,
    };
    Ok(objects
        .iter()
        .filter_map(|object| read_row(object).0)
        .collect())
}

/// Returns the delay matrix that the `measure` manifest set has published, if it is installed and
/// has one.
pub fn measured_delays(api: &dyn ApiClient) -> Result<Option<DelayMatrix>, ApiError> {
    Ok(latencies(&measurements(api)?, SystemTime::now()).matrix)
}

/// Like [`measured_delays`], with the facts that a decision needs about their age, and about
/// their validity for the pods of `namespace`.
pub fn dated_delays(
    api: &dyn ApiClient,
    namespace: &str,
) -> Result<Option<MeasuredDelays>, ApiError> {
    let mut objects = measurements(api)?;
    let now = SystemTime::now();
    let Some(matrix) = latencies(&objects, now).matrix else {
        return Ok(None);
    };
    objects.retain(|object| {
        matrix
            .names()
            .iter()
            .any(|own| own.as_str() == object.node())
    });
    let intervals = objects.iter().map(|own| own.spec.interval.as_duration());
    let Some((measured_at, interval)) =
        (objects.iter().filter_map(measured_at).min()).zip(intervals.max())
    else {
        return Ok(None);
    };

    let read = |object: Value| {
        (
            last_change(object.clone(), now),
            has_service_rule(object, now),
        )
    };
    let stored = stored_delays(api, read)?;
    let has_service_rule = stored.iter().any(|(_, has_rule)| *has_rule);
    let unmeasured = pod_delays_in(api, namespace, now)?
        .map(UnmeasuredDelays::PodDelays)
        .or(has_service_rule.then_some(UnmeasuredDelays::ServiceRule));

    Ok(Some(MeasuredDelays {
        matrix,
        measured_at,
        interval,
        changed_at: stored.iter().filter_map(|(change, _)| *change).max(),
        unmeasured,
    }))
}

/// Returns the namespace and name of a `PodDelays` object that may delay pods of `namespace`.
fn pod_delays_in(
    api: &dyn ApiClient,
    namespace: &str,
    now: SystemTime,
) -> Result<Option<String>, ApiError> {
    let objects: Vec<Value> = list_if_installed(api, kind(GROUP, VERSION, POD_DELAYS_PLURAL))?;
    let found = objects.iter().find(|object| {
        // An invalid object keeps its earlier spec.
        namespaces(object).iter().any(|own| own == namespace)
            && !ValidatedPodDelays::read(object).is_ok_and(|task| !task.is_active(now))
    });
    Ok(found.map(|it| {
        format!(
            "{}/{}",
            text(it, "/metadata/namespace"),
            text(it, "/metadata/name")
        )
    }))
}

/// Returns the last time at which a `NodeDelays` object has changed the delays, if there is one.
pub fn last_stored_change(api: &dyn ApiClient) -> Result<Option<SystemTime>, ApiError> {
    let now = SystemTime::now();
    let changes = stored_delays(api, |object| last_change(object, now))?;
    Ok(changes.into_iter().flatten().max())
}

/// Applies `read` to each `NodeDelays` object.
fn stored_delays<T>(api: &dyn ApiClient, read: impl Fn(Value) -> T) -> Result<Vec<T>, ApiError> {
    match list_map(
        api,
        &format!("/apis/{GROUP}/{VERSION}/{DELAYS_PLURAL}"),
        read,
    ) {
        Err(ApiError::NotFound(_)) => Ok(Vec::new()),
        stored => stored,
    }
}

/// Returns `true` if the cluster has agents that can delay its nodes.
pub fn has_testbed(api: &dyn ApiClient) -> Result<bool, ApiError> {
    let path = format!("/api/v1/pods?labelSelector={NAME_LABEL}%3D{TESTBED}");
    let is_agent = |pod: Value| pod["metadata"]["labels"][NAME_LABEL] == TESTBED;
    Ok(list_map(api, &path, is_agent)?.contains(&true))
}
