//! The errors of `kubectl`. This is the only module that interprets its messages.

use std::io;
use std::time::Duration;

use longhaul_rescheduler::api::ApiError;

use crate::node_delays::DELAYS_PLURAL;

/// Error from querying a cluster through `kubectl`.
#[derive(Debug, thiserror::Error)]
pub enum KubectlError {
    #[error(
        "cannot start `{program}`: {source}; install kubectl, or set LONGHAUL_KUBECTL to its path"
    )]
    Missing { program: String, source: io::Error },
    #[error("{0}")]
    Failed(String),
    #[error(
        "this cluster has no running testbed pods; start them: longhaul manifests testbed | \
         kubectl apply -f -"
    )]
    NoTestbed,
    #[error(
        "the testbed pods are not running ({0}); see: kubectl describe pods --all-namespaces \
         --selector app.kubernetes.io/name=longhaul-testbed"
    )]
    Stuck(String),
    #[error("no node of the cluster matches `{0}`; see: kubectl get nodes --show-labels")]
    NoNodes(String),
    #[error(
        "`{program} {command}` did not finish within {} s; run it yourself to see what it waits \
         for, such as a login, or raise the timeout: LONGHAUL_KUBECTL_TIMEOUT=5m", .waited.as_secs()
    )]
    Hangs {
        program: String,
        /// The first arguments of the `kubectl` command.
        command: String,
        waited: Duration,
    },
    #[error(
        "cannot read the cluster's objects: {0}; the cluster may be running a newer version of \
         longhaul"
    )]
    Malformed(serde_json::Error),
}

/// Phrases with which kubectl reports that it has no cluster to talk to.
const UNREACHABLE: [&str; 3] = [
    "The connection to the server",
    "Unable to connect to the server",
    "context was not found",
];

/// Phrases with which kubectl reports that the API server, or the way to it, is down.
const OUTAGE: [&str; 5] = [
    "The connection to the server",
    "dial tcp",
    "TLS handshake timeout",
    "context deadline exceeded",
    "(ServiceUnavailable)",
];

/// The server that kubectl tries if it has no configuration.
const UNCONFIGURED_SERVER: &str = "localhost:8080";

/// The reason for which the API server rejected a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RejectionReason {
    /// The cluster lacks the resource type.
    UnknownKind,
    NotFound,
    Forbidden,
    /// The request is invalid, for example because of its label selector.
    BadRequest,
    /// An object does not match the definition of its kind.
    Invalid,
    Conflict,
    Expired,
    TooManyRequests,
    /// Any other failure, including those without a response.
    Other,
}

impl RejectionReason {
    fn parse(message: &str) -> Self {
        let status = message
            .split_once("Error from server (")
            .and_then(|(_, rest)| rest.split_once(')'));
        match status.map(|(reason, _)| reason) {
            Some("NotFound") => Self::NotFound,
            Some("Forbidden") => Self::Forbidden,
            Some("BadRequest") => Self::BadRequest,
            Some("Conflict" | "AlreadyExists") => Self::Conflict,
            Some("Expired" | "Gone") => Self::Expired,
            Some("TooManyRequests") => Self::TooManyRequests,
            None if message.contains("the server doesn't have a resource type") => {
                Self::UnknownKind
            }
            None if message.contains(" is invalid: ") => Self::Invalid,
            _ => Self::Other,
        }
    }
}

impl KubectlError {
    /// Returns the error of a failed command. If the cluster lacks a kind, it says what to install.
    pub(super) fn from_stderr(stderr: &[u8]) -> Self {
        let message = String::from_utf8_lossy(stderr);
        let remedy = match RejectionReason::parse(&message) {
            RejectionReason::UnknownKind if message.contains(DELAYS_PLURAL) => {
                "; install the testbed first: longhaul manifests testbed | kubectl apply -f -"
            }
            RejectionReason::UnknownKind => {
                "; install the agents first: longhaul manifests measure | kubectl apply -f -"
            }
            RejectionReason::Other if UNREACHABLE.iter().any(|text| message.contains(text)) => {
                " (check the cluster with `kubectl cluster-info`, or choose another with --context \
                 or KUBECONFIG)"
            }
            _ => "",
        };
        Self::Failed(format!("kubectl: {}{remedy}", message.trim()))
    }

    /// Returns `true` if the failure may end without any action of the user.
    pub fn is_outage(&self) -> bool {
        match self {
            Self::Hangs { .. } => true,
            Self::Failed(message) => {
                OUTAGE.iter().any(|text| message.contains(text))
                    && !message.contains(UNCONFIGURED_SERVER)
            }
            _ => false,
        }
    }

    pub(crate) fn reason(&self) -> RejectionReason {
        match self {
            Self::Failed(message) => RejectionReason::parse(message),
            _ => RejectionReason::Other,
        }
    }
}

/// Replaces a failure for `reason` with the default value, such as an empty list.
pub(crate) fn default_if<T: Default>(
    reason: RejectionReason,
    result: Result<T, KubectlError>,
) -> Result<T, KubectlError> {
    match result {
        Err(error) if error.reason() == reason => Ok(T::default()),
        result => result,
    }
}

impl From<KubectlError> for ApiError {
    fn from(error: KubectlError) -> Self {
        let message = error.to_string();
        match error.reason() {
            RejectionReason::NotFound => Self::NotFound(message),
            RejectionReason::Forbidden => Self::Forbidden(message),
            RejectionReason::Conflict => Self::Conflict(message),
            RejectionReason::Expired => Self::Expired(message),
            RejectionReason::TooManyRequests => Self::TooManyRequests(message),
            RejectionReason::UnknownKind
            | RejectionReason::BadRequest
            | RejectionReason::Invalid
            | RejectionReason::Other => Self::Other(message),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_status_of_the_server_decides_the_reason() {
        for (stderr, expected) in [
            (
                "Warning: deprecated\nError from server (Forbidden): no",
                RejectionReason::Forbidden,
            ),
            (
                "Error from server (Expired): too old",
                RejectionReason::Expired,
            ),
            (
                "Error from server (AlreadyExists): x",
                RejectionReason::Conflict,
            ),
            (
                "error: the server doesn't have a resource type \"x\"",
                RejectionReason::UnknownKind,
            ),
            (
                "Error from server (BadRequest): selector \"a=Forbidden(\"",
                RejectionReason::BadRequest,
            ),
            // An HTTP proxy refused the connection, which says nothing about the user's rights.
            (
                "Unable to connect to the server: Forbidden",
                RejectionReason::Other,
            ),
        ] {
            let error = KubectlError::from_stderr(stderr.as_bytes());
            assert_eq!(error.reason(), expected, "{stderr}");
        }
    }
}
