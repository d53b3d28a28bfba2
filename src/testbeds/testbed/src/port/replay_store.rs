//! Storage for timelines outside the agents, from which a restarted agent resumes them.

use std::time::SystemTime;

use serde_json::Value;

use super::{DelayExpiry, OperationReport};
use crate::TestbedError;
use longhaul_agent::protocol::ReplayRequest;

/// The place in which a testbed keeps a detached replay.
pub enum ReplayStorage {
    /// The testbed has only its agents.
    Agents,
    Objects(Box<dyn ReplayStore>),
    /// The testbed stores delays as objects, but cannot store this replay, for the given reason.
    Unavailable(String),
}

/// Stores the timelines of all nodes, given in node order, as Kubernetes objects.
pub trait ReplayStore {
    /// Returns the objects. Without a `start`, the timeline starts when they are created.
    fn objects(
        &self,
        timelines: &[ReplayRequest],
        start: Option<SystemTime>,
        expiry: DelayExpiry,
    ) -> Value;

    /// Writes the objects, and waits until the agents follow them.
    fn keep(
        &self,
        timelines: &[ReplayRequest],
        start: SystemTime,
        until: SystemTime,
    ) -> Result<OperationReport, TestbedError>;
}
