//! The state of a running keeper that is to be replaced. Performs no I/O.
//!
//! This is the only code that talks to a keeper of another protocol. It relies on `reserve`, and on
//! `status` and `apply` in their present form or that of release 0.8.0.

use std::net::IpAddr;

use ipnet::IpNet;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::host_protocol::{HostSettings, MemberStatus};
use crate::intent::NodeIntent;
use crate::protocol::{ReplayPhase, Request};
use crate::stored_row;
use longhaul_core::json::{from_ref, from_str};
use longhaul_core::units::Delay;
use longhaul_shaping::{Backend, BackendChoice, Impairment, Row, RowPath};

/// The part of a keeper's status that its successor needs.
#[derive(Debug, Deserialize)]
pub struct PredecessorState {
    #[serde(default)]
    pub intent: NodeIntent,
    pub member: Option<MemberStatus>,
    backend: Option<Backend>,
    #[serde(default)]
    is_backend_automatic: bool,
    replay: Option<Replay>,
    /// The rules as a keeper of 0.8.0 has written them.
    #[serde(skip)]
    written_rules: Option<Value>,
}

#[derive(Debug, Deserialize)]
struct Replay {
    phase: ReplayPhase,
}

impl PredecessorState {
    /// Reads the response to `status`.
    pub fn read(response: &Value) -> serde_json::Result<Self> {
        let mut status = response["status"].clone();
        let Some(row) = status.get("row").cloned() else {
            return from_ref(&status);
        };

        if let Some(members) = status.pointer_mut("/member/settings/membership")
            && let Some(text) = members.as_str()
        {
            *members = from_str(text)?;
        }
        Ok(Self {
            intent: stored_row::read_intent(&row)?,
            written_rules: Some(row["rules"].clone()),
            ..from_ref(&status)?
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
        let idle = Row::from_iter([RowPath::to(
            &[IpNet::from(IpAddr::from([0; 4]))],
            Impairment::delay(Delay::from_millis(1)),
        )]);
        let backend = self.backend().unwrap_or_default();
        let Some(mut rules) = self.written_rules.clone() else {
            let mut intent = NodeIntent::new(idle.clone(), self.intent.node_rules().clone());
            intent.set_row(idle);
            return json!(Request::Apply { intent, backend });
        };

        if let Some(rules) = rules.as_object_mut() {
            // With a scope, the rules would be laid over the last step of a replay.
            rules.remove("scope");
        }
        json!({ "apply": { "row": { "paths": idle.paths, "rules": rules }, "backend": backend } })
    }
}
