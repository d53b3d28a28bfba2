//! The `hold` request, which marks a node as in use by one command.
//!
//! A hold lasts until its session ends. It only makes other `hold` requests fail, so commands that
//! are meant to act on held delays (`set`, `clear`, `panic`) keep working. The agent's daemon
//! answers with `reserved` or `taken`.

use serde::{Deserialize, Serialize};

/// A command or cluster object that keeps delays in place.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DelayHolder {
    /// A description of the holder, for the error message of other commands.
    pub by: String,
    /// Identifies the holder. Sessions with the same token can hold a node at the same time.
    pub token: String,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HoldRequest {
    Hold(DelayHolder),
}
