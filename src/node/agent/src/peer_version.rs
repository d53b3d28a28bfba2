//! The version of a peer. Both ends of a connection must speak the same protocol.

use serde::{Deserialize, Serialize};

use longhaul_core::program::version;

/// The protocol of sessions, labs, Compose holders and the launchers of trials.
///
/// Raise it with every change to their messages, or to the effect of one.
pub const PROTOCOL: u32 = 14;

/// The version information that a peer reports about itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerVersion {
    /// The version string, for messages.
    pub version: String,
    pub protocol: Option<u32>,
}

impl PeerVersion {
    pub fn own() -> Self {
        Self {
            version: version().to_owned(),
            protocol: Some(PROTOCOL),
        }
    }

    pub fn is_compatible(&self) -> bool {
        self.protocol == Some(PROTOCOL)
    }
}
