//! The state of a running keeper that is to be replaced. Performs no I/O.
//!
//! This is the only code that talks to a keeper of another protocol. It relies on what protocol 12
//! (release 0.8.0) shares with the present one: `reserve`, `status` as far as it is read here, and
//! the request of [`PredecessorState::idle_request`].

use serde::Deserialize;
use serde_json::{Value, json};

use crate::host_protocol::{HostSettings, MemberStatus};
use crate::protocol::ReplayPhase;
use longhaul_shaping::{Backend, BackendChoice, Row};

/// The part of a keeper's status that its successor needs.
#[derive(Debug, Deserialize)]
pub struct PredecessorState {
    pub row: Row,
    pub member: Option<MemberStatus>,
    backend: Option<Backend>,
    #[serde(default)]
    is_backend_automatic: bool,
    replay: Option<Replay>,
    /// The rules as the keeper has written them.
    #[serde(skip)]
    written_rules: Value,
}

#[derive(Debug, Deserialize)]
struct Replay {
    phase: ReplayPhase,
}

impl PredecessorState {
    /// Reads the response to `status`.
    pub fn read(response: &Value) -> serde_json::Result<Self> {
        let status = &response["status"];
        Ok(Self {
            written_rules: status["row"]["rules"].clone(),
            ..longhaul_core::json::from_ref(status)?
        })
    }

    /// Returns the choice with which the row was applied, or `None` if nothing is applied.
    pub fn backend(&self) -> Option<BackendChoice> {
        Some(match self.backend? {
            _ if self.is_backend_automatic => BackendChoice::Auto,
            Backend::Netem => BackendChoice::Netem,
            Backend::Userspace => BackendChoice::Userspace,
        })
    }

    pub(crate) fn is_replaying(&self) -> bool {
        let phase = self.replay.as_ref().map(|replay| replay.phase);
        matches!(phase, Some(ReplayPhase::Armed | ReplayPhase::Running))
    }

    pub(crate) fn settings(&self) -> Option<&HostSettings> {
        Some(&self.member.as_ref()?.settings)
    }

    /// Returns a request after which the keeper captures no packet, but keeps its rejections.
    ///
    /// An empty row would end the delay line, which then sends its queued packets at once.
    pub(crate) fn idle_request(&self) -> Value {
        let mut rules = self.written_rules.clone();
        if let Some(rules) = rules.as_object_mut() {
            // With a scope, the rules would be laid over the last step of a replay.
            rules.remove("scope");
        }
        let path = json!({ "selectors": ["0.0.0.0/32"], "impairment": { "delay": 1_000_000 } });
        json!({ "apply": { "row": { "paths": [path], "rules": rules }, "backend": self.backend() } })
    }
}
