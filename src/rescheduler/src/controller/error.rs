//! Errors that prevent a periodic check of the controller from producing a recommendation.

use longhaul_policies::parameters::ParameterError;
use longhaul_policies::placement;

use crate::api::ApiError;
use crate::recommend::RecommendError;
use crate::traffic::TrafficError;

/// The reason why the controller's periodic check produced no recommendation. Its text becomes the
/// message of the `Ready` condition.
#[derive(Debug, thiserror::Error)]
pub(super) enum CheckError {
    #[error("trigger.window must be between 5s and 1h")]
    Window,
    #[error("there is no policy `{0}`; there are {names}", names = policy_names())]
    NoPolicy(String),
    #[error("there is no workload `{0}` to pin")]
    NoPinnedWorkload(String),
    #[error("the entry `{0}` has no running pods")]
    NoEntryPods(String),
    #[error("there is no Service {0} with a selector to probe")]
    NoService(String),
    #[error("the Service {0} has no cluster IP to probe")]
    NoClusterIp(String),
    #[error("the Service {0} has no such port")]
    NoPort(String),
    #[error(transparent)]
    Parameter(#[from] ParameterError),
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error(transparent)]
    Traffic(#[from] TrafficError),
    #[error(transparent)]
    Recommend(#[from] RecommendError),
}

fn policy_names() -> String {
    let names: Vec<&str> = placement::policies().map(|policy| policy.name).collect();
    names.join(", ")
}
