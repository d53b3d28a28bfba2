//! The copy of a testbed's rules that each row carries.

use serde::{Deserialize, Serialize};

use super::Row;

/// Rules in the encoding of the crate `longhaul_network`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredRules {
    /// The number of changes since the delays were applied.
    pub version: u64,
    pub json: String,
    /// True if the row must not go to an older agent, which would forget the rules.
    pub is_required: bool,
    /// True if an agent before protocol 10 would apply a rule for some ports to all.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_port_filters: bool,
    /// True if there are rejections or an end of the network, which earlier agents would ignore.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_protocol_11: bool,
    /// The testbed's nodes, if the agent is to apply the rules to the steps of a replay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scope: Option<String>,
    /// The testbed's nodes, if the agent is to end rules at their times, or to reject connections.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
}

impl Row {
    /// Returns `true` if the row carries rules for the steps of a replay. Applying such a row
    /// replaces the rules, and lets the replay continue.
    pub fn has_replay_rules(&self) -> bool {
        self.rules
            .as_ref()
            .is_some_and(|rules| rules.scope.is_some())
    }
}
