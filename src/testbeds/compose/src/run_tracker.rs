//! Tracks the runs of a project's containers.

use super::compose::{self, ProjectNode, ProjectRelation};
use super::events::{ContainerAction, ContainerEvent};
use longhaul_agent_client::engine::inspect::Container;
use longhaul_core::topology::NodeName;
use longhaul_testbed::port::{DelayGap, MonitorEvent};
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
    /// The number of settled runs that a restart has replaced, by container ID.
    replaced: BTreeMap<String, usize>,
    /// IDs of the containers that were removed since the last lookup.
    removed: BTreeSet<String>,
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
            compose::label(labels, longhaul_agent_client::engine::inspect::PROJECT) == project
                || compose::region(labels).is_some()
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
            ContainerAction::Stopped | ContainerAction::OutOfMemory => false,
            ContainerAction::Removed => {
                self.removed.insert(id);
                false
            }
            ContainerAction::Exited { .. } | ContainerAction::NetworksChanged => {
                self.replaced.contains_key(&id)
                    || self.settled.iter().any(|(known, _)| *known == id)
            }
        }
    }

    /// Returns the names of the containers that have started and exited unobserved since the last
    /// call. `listed` is the result of the latest lookup.
    pub(super) fn take_missed_runs(&mut self, listed: &[Container]) -> Vec<String> {
        let mut missed = Vec::new();
        for (id, (name, count)) in &mut self.starts {
            let seen = self.settled.iter().filter(|(known, _)| known == id).count()
                + self.replaced.get(id).copied().unwrap_or(0);
            if *count > seen {
                *count = seen;
                missed.push(name.clone());
            }
        }
        self.forget_ended_runs(listed);
        missed
    }

    fn forget_ended_runs(&mut self, listed: &[Container]) {
        self.settled.retain(|(id, pid)| {
            let is_replaced = listed.iter().any(|container| {
                container.id == *id && container.pid.is_some_and(|current| current != *pid)
            });
            if is_replaced {
                *self.replaced.entry(id.clone()).or_default() += 1;
            }
            !is_replaced && !self.removed.contains(id)
        });
        for id in std::mem::take(&mut self.removed) {
            self.starts.remove(&id);
            self.replaced.remove(&id);
            self.guests.remove(&id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn note(runs: &mut RunTracker, action: ContainerAction) {
        let id = "7".to_owned();
        runs.note("shop", ContainerEvent { id, action });
    }

    #[test]
    fn ended_runs_are_forgotten_after_missed_ones_are_reported() {
        let started = ContainerAction::Started {
            name: "db".to_owned(),
            labels: [(
                longhaul_agent_client::engine::inspect::PROJECT.to_owned(),
                "shop".to_owned(),
            )]
            .into(),
        };
        let mut runs = RunTracker::default();
        runs.guests.insert("7".to_owned());
        for pid in 1..10 {
            note(&mut runs, started.clone());
            runs.settled.insert(("7".to_owned(), pid));
            let container = Container {
                id: "7".to_owned(),
                pid: Some(pid),
                ..Container::default()
            };
            assert_eq!(runs.take_missed_runs(&[container]), [""; 0]);
            assert_eq!(runs.settled.len(), 1);
        }
        note(&mut runs, started);
        note(&mut runs, ContainerAction::Removed);
        assert_eq!(runs.take_missed_runs(&[]), ["db"]);
        assert!(runs.starts.is_empty() && runs.settled.is_empty() && runs.guests.is_empty());
        assert!(runs.replaced.is_empty() && runs.removed.is_empty());
    }
}
