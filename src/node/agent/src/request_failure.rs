//! The error of a failed request, with a code for programs and a message for users.

use std::fmt;

use serde::{Deserialize, Serialize};

use longhaul_core::sanitize::OneLine;
use longhaul_measure::ProbeError;

/// The exit code of a session that `longhaul panic` has closed.
pub const EXIT_STOPPED: u8 = 3;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestFailure {
    pub message: String,
    #[serde(default, skip_serializing_if = "FailureCode::is_other")]
    pub code: FailureCode,
}

/// The kinds of failure that callers handle specially.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FailureCode {
    /// The node was not ready by the replay's start time, which all nodes share. Retrying with a
    /// later start time may succeed.
    StartMissed,
    /// The session's interface does not exist.
    NoInterface,
    /// `longhaul panic` has ended the keeper.
    Stopped,
    #[default]
    Other,
}

impl FailureCode {
    #[allow(clippy::trivially_copy_pass_by_ref)] // The signature that `serde` needs.
    fn is_other(&self) -> bool {
        *self == Self::Other
    }
}

impl RequestFailure {
    pub fn invalid_request(why: impl fmt::Display) -> Self {
        let version = longhaul_core::program::version();
        OneLine(format_args!(
            "longhaul {version} cannot parse this request; use the same version on both ends: {why}"
        ))
        .to_string()
        .into()
    }

    pub fn stopped() -> Self {
        Self {
            message: "the agent was stopped by `longhaul panic`".to_owned(),
            code: FailureCode::Stopped,
        }
    }

    /// Creates the error for a replay whose start time was missed by `late`.
    pub fn start_missed(late: impl fmt::Display) -> Self {
        Self {
            message: format!("the common start was missed by {late}"),
            code: FailureCode::StartMissed,
        }
    }
}

impl From<String> for RequestFailure {
    fn from(message: String) -> Self {
        Self {
            message,
            code: FailureCode::Other,
        }
    }
}

impl From<&str> for RequestFailure {
    fn from(message: &str) -> Self {
        message.to_owned().into()
    }
}

impl From<&ProbeError> for RequestFailure {
    fn from(error: &ProbeError) -> Self {
        let code = if matches!(error, ProbeError::StartMissed { .. }) {
            FailureCode::StartMissed
        } else {
            FailureCode::Other
        };
        Self {
            message: error.to_string(),
            code,
        }
    }
}

impl fmt::Display for RequestFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}
