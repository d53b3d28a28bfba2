//! The metadata and the status of a `PodDelays` object. Performs no I/O.

use std::collections::BTreeMap;

use longhaul_rescheduler::cluster::{Condition, Metadata};
use serde::Deserialize;
use serde_json::Value;

use crate::NodeState;

/// The parts of a `PodDelays` object that can be read even if its spec is invalid.
#[derive(Debug, Clone)]
pub(crate) struct PodDelaysState {
    pub(crate) metadata: Metadata,
    pub(crate) status: PartialStatus,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct PartialStatus {
    /// The generation that the conditions refer to.
    pub(crate) observed_generation: i64,
    conditions: Vec<Condition>,
    /// Number of delayed pods.
    pub(crate) delayed: usize,
    pub(crate) nodes: BTreeMap<String, NodeState>,
}

impl PodDelaysState {
    pub(crate) fn read(object: &Value) -> Self {
        Self {
            metadata: longhaul_core::json::from_ref::<Metadata>(&object["metadata"])
                .unwrap_or_default(),
            status: longhaul_core::json::from_ref::<PartialStatus>(&object["status"])
                .unwrap_or_default(),
        }
    }
}

impl PartialStatus {
    pub(crate) fn condition(&self, kind: &str) -> Option<&Condition> {
        self.conditions
            .iter()
            .find(|condition| condition.kind == kind)
    }
}
