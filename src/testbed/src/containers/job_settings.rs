//! The additions with which `longhaul ci` holds a project.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Container;
use super::compose::{self, Labels};
use super::control::JobSocket;
use crate::TestbedError;

#[derive(Debug, Clone)]
pub(crate) struct JobSettings {
    pub(crate) socket: Arc<JobSocket>,
    pub(crate) adoption: Option<Adoption>,
    pub(crate) runs: super::ServiceRuns,
}

/// Makes the containers that a test starts part of its project. Engines do not record who started a
/// container, so these are all new ones that belong to no project.
#[derive(Debug, Clone)]
pub(crate) struct Adoption {
    running_before: BTreeSet<String>,
}

impl Adoption {
    pub(crate) fn begin() -> Result<Self, TestbedError> {
        let running = compose::all_running(&compose::ENGINES)?;
        Ok(Self {
            running_before: running
                .into_iter()
                .map(|(_, details)| details.container.id)
                .collect(),
        })
    }

    pub(super) fn is_new(&self, container: &Container) -> bool {
        !self.running_before.contains(&container.id)
    }

    pub(super) fn covers(&self, id: &str, labels: &Labels) -> bool {
        compose::owner(labels).is_none() && !self.running_before.contains(id)
    }
}
