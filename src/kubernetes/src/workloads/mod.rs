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
use longhaul_rescheduler::api::{ApiClient, ApiError, list};

use crate::{GROUP, PLURAL, VERSION, latencies, read_row};

/// Returns the delay matrix that the `measure` manifest set has published, if it is installed and
/// has one.
pub fn measured_delays(api: &dyn ApiClient) -> Result<Option<DelayMatrix>, ApiError> {
    let objects: Vec<Value> = match list(api, &format!("/apis/{GROUP}/{VERSION}/{PLURAL}")) {
        Err(ApiError::NotFound(_)) => return Ok(None),
        objects => objects?,
    };
    let objects: Vec<_> = objects
        .iter()
        .filter_map(|object| read_row(object).0)
        .collect();
    Ok(latencies(&objects, SystemTime::now()).matrix)
}
