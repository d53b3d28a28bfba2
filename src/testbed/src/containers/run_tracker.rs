//! Tracks the runs of a project's containers.

use super::compose::{self, ProjectNode, ProjectRelation};
use super::events::{ContainerAction, ContainerEvent};
use crate::port::{DelayGap, MonitorEvent};
use longhaul_core::topology::NodeName;
use std::collections::{BTreeMap, BTreeSet};

/// One run of a container, identified by the container's ID and init PID.
pub(super) type ContainerRun = (String, u32);

/// The container starts seen so far, and which of them have been handled.
#[derive(Default)]
pub(super) struct RunTracker {
    /// The name and start count of each of the project's containers, by container ID.
    starts: BTreeMap<String, (String, usize)>,
    /// Container runs that have received their delays, or cannot have any.
    pub(super) settled: BTreeSet<ContainerRun>,
    /// IDs of newly created containers that have a region but no project.
    pub(super) guests: BTreeSet<String>,
}

pub(super) fn run_of(node: &ProjectNode) -> ContainerRun {
    (
        node.container.id.clone(),
        node.container.pid.unwrap_or_default(),
    )
}

pub(super) fn gap(name: &str, cause: String) -> MonitorEvent {
    MonitorEvent::Gap(DelayGap::now(
        name.parse().unwrap_or_else(|_| NodeName::numbered(0)),
        cause,
    ))
}

/// Returns `true` if a container has to be looked up before its program starts. That includes
/// those with the region `none`, whose packets have to be recognised.
pub(super) fn is_relevant(project: &str, labels: &compose::Labels) -> bool {
    match compose::owner(labels) {
        Some(owner) if owner != project => false,
        _ => {
            compose::label(labels, compose::PROJECT) == project || compose::region(labels).is_some()
        }
    }
}

impl RunTracker {
    /// Records an engine event. Returns `true` if the project's set of containers may have changed.
    pub(super) fn note(
        &mut self,
        project: &str,
        ContainerEvent { id, action }: ContainerEvent,
    ) -> bool {
        match action {
            ContainerAction::Created { labels } => {
                if compose::relation(project, &labels) == ProjectRelation::Guest {
                    self.guests.insert(id);
                }
                false
            }
            ContainerAction::Started { name, labels } => {
                if compose::relation(project, &labels) == ProjectRelation::Member {
                    self.starts.entry(id).or_insert((name, 0)).1 += 1;
                }
                is_relevant(project, &labels)
            }
            ContainerAction::Stopped => false,
            ContainerAction::Exited { .. } | ContainerAction::NetworksChanged => {
                self.settled.iter().any(|(known, _)| *known == id)
            }
        }
    }

    /// Returns the names of the containers that have started and exited unobserved since the last
    /// call.
    pub(super) fn take_missed_runs(&mut self) -> Vec<String> {
        let mut missed = Vec::new();
        for (id, (name, count)) in &mut self.starts {
            let seen = self.settled.iter().filter(|(known, _)| known == id).count();
            if *count > seen {
                *count = seen;
                missed.push(name.clone());
            }
        }
        missed
    }
}
