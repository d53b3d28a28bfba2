//! The fields of Jobs that longhaul reads. Performs no I/O.

use serde::Deserialize;

use super::objects::{Condition, Metadata, true_condition};

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct Job {
    pub metadata: Metadata,
    spec: JobSpec,
    status: JobStatus,
}

#[derive(Debug, Clone, Default, Deserialize)]
struct JobSpec {
    completions: Option<usize>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct JobStatus {
    conditions: Vec<Condition>,
}

impl Job {
    pub fn completions(&self) -> Option<usize> {
        self.spec.completions
    }

    pub fn has_finished(&self) -> bool {
        ["Complete", "Failed"]
            .iter()
            .any(|kind| true_condition(&self.status.conditions, kind).is_some())
    }
}
