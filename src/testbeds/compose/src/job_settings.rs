//! The additions with which `longhaul ci` holds a project.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use super::compose::{self, Labels};
use super::control::JobSocket;
use super::events::{ContainerAction, ContainerEvent};
use super::project_nodes::KIND;
use super::service_runs::Membership;
use longhaul_agent_client::engine::engine_cli::is_oom_killed_in_podman;
use longhaul_agent_client::engine::inspect::Container;
use longhaul_testbed::TestbedError;
use longhaul_testbed::port::TestbedLock;

#[derive(Debug, Clone)]
pub struct JobSettings {
    pub socket: Arc<JobSocket>,
    pub adoption: Option<Adoption>,
    pub runs: super::ServiceRuns,
}

impl JobSettings {
    pub(super) fn note(&self, project: &str, ContainerEvent { id, action }: &ContainerEvent) {
        match action {
            ContainerAction::Started { name, labels } => {
                let membership = self.membership(project, id, name, labels);
                tracing::debug!(
                    container = id.as_str(),
                    ?membership,
                    "a container has started"
                );
                self.runs.note_start(project, id, name, labels, membership);
            }
            ContainerAction::Stopped => self.runs.note_stop(id),
            ContainerAction::OutOfMemory => self.runs.note_oom_kill(id),
            ContainerAction::Exited { code } => {
                // Podman has no event for a lack of memory.
                if self.runs.is_unexplained_kill(id, *code) && is_oom_killed_in_podman(id) {
                    self.runs.note_oom_kill(id);
                }
                self.runs.note_exit(id, *code);
            }
            _ => {}
        }
    }

    fn membership(&self, project: &str, id: &str, name: &str, labels: &Labels) -> Membership {
        if compose::region(labels) == Some(longhaul_testbed::port::node_matching::NO_REGION)
            || is_reaper(name, labels)
        {
            return Membership::Excluded;
        }
        match (compose::owner(labels), &self.adoption) {
            (Some(owner), _) if owner == project => Membership::Member,
            (Some(owner), _)
                if labels.contains_key(compose::GUEST_OF)
                    || TestbedLock::holder_of(KIND, owner).is_some() =>
            {
                Membership::Excluded
            }
            (Some(owner), _) => Membership::OtherProject(owner.clone()),
            (None, Some(adoption)) if adoption.covers(id, labels) => Membership::Member,
            (None, Some(adoption)) if !adoption.is_undisputed(id) => Membership::Disputed,
            (None, _) => Membership::NoProject,
        }
    }
}

/// Returns `true` for the reaper of Testcontainers, which removes all containers when it loses its
/// connection.
pub(super) fn is_reaper(name: &str, labels: &Labels) -> bool {
    name.starts_with("testcontainers-ryuk") || labels.contains_key("org.testcontainers.ryuk")
}

/// Makes the containers that a test starts part of its project. Engines do not record who started a
/// container, so these are all new ones that belong to no project, unless another job would claim
/// them too.
#[derive(Debug, Clone)]
pub struct Adoption {
    project: String,
    /// The address of the engine; empty for the default one.
    pub(super) engine: String,
    running_before: BTreeSet<String>,
    /// The first answer of `is_undisputed` for each container, as other jobs come and go.
    decisions: Arc<Mutex<BTreeMap<String, bool>>>,
}

impl Adoption {
    pub fn begin(project: &str) -> Result<Self, TestbedError> {
        let running = compose::all_running(&compose::ENGINES)?;
        Ok(Self {
            project: project.to_owned(),
            engine: std::env::var("DOCKER_HOST").unwrap_or_default(),
            decisions: Arc::default(),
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
        compose::owner(labels).is_none()
            && !self.running_before.contains(id)
            && self.is_undisputed(id)
    }

    /// Returns `false` if another job was adopting containers when this one appeared.
    pub(super) fn is_undisputed(&self, id: &str) -> bool {
        let mut decisions = self
            .decisions
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        *decisions.entry(id.to_owned()).or_insert_with(|| {
            let is_disputed = TestbedLock::other_holders(KIND, &self.project)
                .iter()
                .any(|other| other.adopts_from.as_ref() == Some(&self.engine));
            tracing::debug!(
                container = id,
                is_disputed,
                "found a container without a project"
            );
            !is_disputed
        })
    }
}
