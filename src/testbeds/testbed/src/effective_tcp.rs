//! The TCP settings that are in force on the nodes.

use longhaul_network::intended::{BufferSize, TcpSettings};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The TCP settings of a node, as its kernel reports them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EffectiveTcpSettings {
    pub congestion: String,
    /// True if the node's routes select the algorithm, rather than the default of its namespace.
    pub by_route: bool,
    /// Maximum size of a send buffer, in bytes.
    pub send_buffer: u32,
    /// Maximum size of a receive buffer, in bytes.
    pub receive_buffer: u32,
}

impl EffectiveTcpSettings {
    /// Returns `true` if every field that `settings` sets is in force.
    pub fn satisfies(&self, settings: &TcpSettings) -> bool {
        settings
            .congestion
            .as_ref()
            .is_none_or(|name| name.as_str() == self.congestion)
            && settings
                .send_buffer
                .is_none_or(|size| size.bytes() == self.send_buffer)
            && settings
                .receive_buffer
                .is_none_or(|size| size.bytes() == self.receive_buffer)
    }
}

impl fmt::Display for EffectiveTcpSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}{}, send buffer up to {}, receive buffer up to {}",
            self.congestion,
            if self.by_route {
                " (set on the routes)"
            } else {
                ""
            },
            BufferSize::from_bytes(self.send_buffer),
            BufferSize::from_bytes(self.receive_buffer)
        )
    }
}
