//! The handshake between a session's client process and the keeper (the agent's daemon): one line
//! in each direction.
//!
//! It is the same in all releases, as the client only relays lines, and `panic` must end any
//! keeper.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::protocol::read_if;
use super::request_failure::FailureCode;

/// The version of the handshake, which is independent of the protocol of sessions.
pub(crate) const PROTOCOL: u32 = 1;

/// The first line that a client sends to the keeper (the agent's daemon).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum HandshakeRequest {
    Join {
        protocol: u32,
        testbed: String,
        lease_ms: u64,
    },
    Who,
    /// Asks the daemon to clear the node and exit, even if sessions still need their delays.
    End,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum HandshakeReply {
    /// The session was admitted, and the session protocol starts with the next line.
    Joined,
    Refused {
        message: String,
    },
    Holder(InterfaceOwner),
    /// The keeper is exiting. The connection stays open until it has exited.
    Ending,
}

/// The error for a handshake reply that does not match the greeting that was sent.
#[derive(Debug, thiserror::Error)]
#[error("the agent daemon sent an unexpected response: {0:?}")]
pub(crate) struct UnexpectedReply(pub(crate) Box<HandshakeReply>);

/// The last line that the daemon sends to a session, with the reason for closing it. The reason is
/// empty if the session asked to close.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CloseMessage {
    pub farewell: String,
    #[serde(default)]
    pub code: FailureCode,
}

impl CloseMessage {
    /// Parses a line, or returns `None` if it is not a close line.
    pub(crate) fn read(line: &[u8]) -> Option<Self> {
        read_if(line, br#"{"farewell":"#)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct InterfaceOwner {
    pub interface: String,
    pub testbed: String,
    pub user: String,
    /// The keeper's start time, in RFC 3339.
    pub since: String,
    pub keeper: i32,
    pub worker: Option<i32>,
    /// PID of the watchdog process that clears the node if the daemon dies or hangs.
    pub guardian: Option<i32>,
    pub sessions: usize,
    /// Remaining lifetime of delays that outlive their session, in seconds.
    pub detached_seconds: Option<u64>,
}

impl InterfaceOwner {
    /// Returns the error message for a session that is rejected because another testbed uses the
    /// interface, including how to resolve the conflict.
    pub(crate) fn refusal(&self) -> String {
        let sessions = match self.sessions {
            0 => "no session".to_owned(),
            1 => "1 session".to_owned(),
            more => format!("{more} sessions"),
        };
        let detached = self.detached_seconds.map_or_else(String::new, |seconds| {
            format!(
                ", detached for another {}",
                humantime::format_duration(Duration::from_secs(seconds))
            )
        });
        format!(
            "interface {} is in use by testbed `{}` of user {} since {} (agent process {}, \
             {sessions}{detached}); to share it, use the same testbed name (`testbed` in the \
             inventory, or the agent's `--testbed`); to free it, end its sessions or run \
             `longhaul panic` on that host",
            self.interface, self.testbed, self.user, self.since, self.keeper
        )
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn refusal_names_current_owner_and_remedy() {
        let holder = InterfaceOwner {
            interface: "eth0".to_owned(),
            testbed: "alpha".to_owned(),
            user: "root".to_owned(),
            since: "2026-11-22T01:00:00Z".to_owned(),
            keeper: 4711,
            worker: Some(4713),
            guardian: Some(4712),
            sessions: 0,
            detached_seconds: Some(90),
        };
        assert_eq!(
            holder.refusal(),
            "interface eth0 is in use by testbed `alpha` of user root since 2026-11-22T01:00:00Z \
             (agent process 4711, no session, detached for another 1m 30s); to share it, use the \
             same testbed name (`testbed` in the inventory, or the agent's `--testbed`); to free \
             it, end its sessions or run `longhaul panic` on that host"
        );
    }

    #[test]
    fn wire_format_is_stable() {
        let join = HandshakeRequest::Join {
            protocol: 1,
            testbed: "t".to_owned(),
            lease_ms: 10_000,
        };
        let text = r#"{"join":{"protocol":1,"testbed":"t","lease_ms":10000}}"#;
        assert_eq!(serde_json::to_string(&join).unwrap(), text);
        assert_eq!(
            serde_json::to_string(&HandshakeRequest::End).unwrap(),
            r#""end""#
        );
        assert_eq!(
            CloseMessage::read(br#"{"farewell":"x"}"#).unwrap().farewell,
            "x"
        );
        assert_eq!(CloseMessage::read(br#"{"id":1,"response":"ready"}"#), None);
    }
}
