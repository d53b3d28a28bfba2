//! The error of a failed request, with a code for programs and a message for users.

use std::fmt;

use serde::{Deserialize, Serialize};

use longhaul_core::sanitize::OneLine;
use longhaul_measure::ProbeError;

/// Prefix of the handshake error when the session's interface does not exist.
pub const NO_INTERFACE: &str = "this host has no interface";

/// The reason with which `longhaul panic` closes sessions.
pub const STOPPED_BY_PANIC: &str = "the agent was stopped by `longhaul panic`";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "WireFailure")]
pub struct RequestFailure {
    pub message: String,
    #[serde(skip_serializing_if = "FailureCode::is_other")]
    pub code: FailureCode,
}

/// The kinds of failure that callers handle specially.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FailureCode {
    /// The node was not ready by the replay's start time, which all nodes share. Retrying with a
    /// later start time may succeed.
    StartMissed,
    /// The agent does not support the request, although another version might.
    UnknownRequest,
    /// Any other failure, including codes added by later versions.
    #[default]
    #[serde(other)]
    Other,
}

impl FailureCode {
    #[allow(clippy::trivially_copy_pass_by_ref)] // The signature that `serde` needs.
    fn is_other(&self) -> bool {
        *self == Self::Other
    }
}

impl RequestFailure {
    pub fn unknown_request(why: impl fmt::Display) -> Self {
        let message = OneLine(format_args!("{UNKNOWN_REQUEST}: {why}")).to_string();
        Self {
            message,
            code: FailureCode::UnknownRequest,
        }
    }

    /// Creates the error for a replay whose start time was missed by `late`.
    pub fn start_missed(late: impl fmt::Display) -> Self {
        Self {
            message: format!("{START_MISSED} by {late}"),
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

/// Message prefix of a missed replay start. Version 0.1.0 sends no failure codes, so they are
/// derived from such prefixes.
const START_MISSED: &str = "the common start was missed";
const UNKNOWN_REQUEST: &str = "the request cannot be read";

/// The serialized form of a failure, as sent by any agent version.
#[derive(Deserialize)]
struct WireFailure {
    message: String,
    code: Option<FailureCode>,
}

impl From<WireFailure> for RequestFailure {
    fn from(written: WireFailure) -> Self {
        let code = written.code.unwrap_or_else(|| match &written.message {
            message if message.starts_with(START_MISSED) => FailureCode::StartMissed,
            message if message.starts_with(UNKNOWN_REQUEST) => FailureCode::UnknownRequest,
            _ => FailureCode::Other,
        });
        Self {
            message: written.message,
            code,
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn codes_round_trip_across_versions() {
        for failure in [
            RequestFailure::start_missed("5s"),
            RequestFailure::unknown_request("unknown field `x`"),
            "no".into(),
        ] {
            let text = serde_json::to_string(&failure).unwrap();
            assert_eq!(
                text.contains("code"),
                failure.code != FailureCode::Other,
                "{text}"
            );
            assert_eq!(
                longhaul_core::json::from_str::<RequestFailure>(&text).unwrap(),
                failure
            );
            // The same failure in the format of version 0.1.0.
            let text = serde_json::json!({ "message": failure.message }).to_string();
            assert_eq!(
                longhaul_core::json::from_str::<RequestFailure>(&text).unwrap(),
                failure
            );
        }
        let later: RequestFailure =
            longhaul_core::json::from_str(r#"{"message": "no", "code": "out_of_ink"}"#).unwrap();
        assert_eq!(later, "no".into());
    }
}
