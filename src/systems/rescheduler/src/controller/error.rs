//! Errors that prevent a periodic check of the controller from producing a recommendation.

use longhaul_policies::parameters::ParameterError;
use longhaul_policies::placement;

use crate::api::ApiError;
use crate::credentials::CredentialsError;
use crate::measured_delays::{OutdatedDelays, UnmeasuredDelays};
use crate::recommend::RecommendError;
use crate::traffic::TrafficError;

/// The reason why the controller's periodic check produced no recommendation. Its text becomes the
/// message of the `Ready` condition.
#[derive(Debug, thiserror::Error)]
pub(super) enum PeriodicCheckError {
    #[error("trigger.window must be between 5s and 1h")]
    Window,
    #[error("unknown policy `{0}`; expected one of: {names}", names = policy_names())]
    NoPolicy(String),
    #[error("the pinned workload `{0}` does not exist")]
    NoPinnedWorkload(String),
    #[error("the entry point `{0}` has no running pods")]
    NoEntryPods(String),
    #[error("cannot probe the Service {0}: it does not exist or has no selector")]
    NoService(String),
    #[error("cannot probe the Service {0}: it has no cluster IP")]
    NoClusterIp(String),
    #[error("cannot probe the Service {0}: it has no port that matches `port`")]
    NoPort(String),
    #[error("cannot use the Secret {0} for a probe: {1}{advice}", advice = secret_advice(.1))]
    Secret(String, CredentialsError),
    #[error("the Secret of the probe {0} has certificates; set `scheme: HTTPS`")]
    NoTls(String),
    #[error(
        "the probe {0} would send its Secret to a server whose certificate is not checked; add \
         that certificate or its authority to the Secret as `ca.crt`"
    )]
    NoAuthority(String),
    /// A probe is too slow for its slot. Holds a description.
    #[error("{0}")]
    SlowProbe(String),
    #[error(transparent)]
    Outdated(#[from] OutdatedDelays),
    #[error(transparent)]
    Unmeasured(#[from] UnmeasuredDelays),
    #[error(transparent)]
    Parameter(#[from] ParameterError),
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error(transparent)]
    Traffic(#[from] TrafficError),
    #[error(transparent)]
    Recommend(#[from] RecommendError),
}

fn secret_advice(error: &CredentialsError) -> &'static str {
    match error {
        CredentialsError::Api(ApiError::Forbidden(_)) => {
            "; name it longhaul-probe, or let the rescheduler get it"
        }
        _ => "",
    }
}

fn policy_names() -> String {
    let names: Vec<&str> = placement::policies().map(|policy| policy.name).collect();
    names.join(", ")
}
