//! A snapshot of a Compose project before a test, used to detect readiness and to restore the
//! project afterwards.

use std::collections::BTreeSet;

use super::compose;
use super::compose::{ContainerList, ProjectRelation};
use longhaul_agent_client::engine::engine_cli;
use longhaul_agent_client::engine::engine_cli::ContainerFilter;
use longhaul_agent_client::engine::inspect::ContainerDetails;
use longhaul_agent_client::inventory::Engine;
use longhaul_core::message::Message;
use longhaul_testbed::port::node_matching::NO_REGION;
use longhaul_testbed::{ErrorKind, TestbedError};

/// Number of lines of a failed container's output that are shown.
const LOG_LINES: usize = 20;

/// A snapshot of a project's containers.
#[derive(Debug)]
pub struct ProjectSnapshot {
    project: String,
    containers: ContainerList,
}

/// The state of the containers that were started since a [`ProjectSnapshot`], or were running then.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProjectReadiness {
    /// All services are ready. Contains messages about those that have already exited.
    Ready(Vec<Message>),
    /// Describes a container that is not ready yet.
    Waiting(String),
    /// Describes a container that has failed, with the last lines of its output.
    Failed(String, Vec<String>),
}

fn list(project: &str) -> Result<ContainerList, TestbedError> {
    Ok(compose::own(project, ContainerFilter::All)?)
}

impl ProjectSnapshot {
    pub fn take(project: &str) -> Result<Self, TestbedError> {
        Ok(Self {
            project: project.to_owned(),
            containers: list(project)?,
        })
    }

    /// Returns `true` if the project had no containers.
    pub fn is_empty(&self) -> bool {
        self.containers.is_empty()
    }

    /// Returns `true` if a container has been stopped ever since the snapshot.
    fn has_stayed_stopped(&self, now: &ContainerDetails) -> bool {
        self.containers.iter().any(|(_, before)| {
            before.container.id == now.container.id
                && before.container.pid.is_none()
                && now.container.pid.is_none()
                && before.started_at == now.started_at
        })
    }

    /// Asks the engine whether the services are ready, as `docker compose up --wait` does.
    pub fn readiness(&self) -> Result<ProjectReadiness, TestbedError> {
        let now = list(&self.project)?;
        Ok(self.evaluate(&now, |engine, id| {
            engine_cli::log_tail(engine, id, LOG_LINES)
        }))
    }

    fn evaluate(
        &self,
        now: &ContainerList,
        log: impl Fn(Engine, &str) -> Vec<String>,
    ) -> ProjectReadiness {
        let mut waiting = None;
        let mut notes = Vec::new();
        for (engine, details) in now {
            let container = &details.container;
            if compose::is_one_off(&container.labels) || self.has_stayed_stopped(details) {
                continue;
            }
            let name = container
                .labels
                .get(compose::SERVICE)
                .unwrap_or(&container.name);
            let is_node =
                compose::relation(&self.project, &container.labels) == ProjectRelation::Member;
            let failure = match (container.pid, details.health.as_deref()) {
                _ if details.is_restarting => {
                    waiting = Some(format!(
                        "service `{name}` exited with code {} and is restarting",
                        container.exit_code
                    ));
                    continue;
                }
                (Some(_), Some("starting")) => {
                    waiting = Some(format!(
                        "the health check of service `{name}` has not passed"
                    ));
                    continue;
                }
                (Some(_), Some("unhealthy")) => format!("service `{name}` is unhealthy"),
                (None, _) if is_node && container.exit_code != 0 => format!(
                    "service `{name}` has exited with code {} (to exclude a service, add the \
                     label `{}: {NO_REGION}`)",
                    container.exit_code,
                    longhaul_testbed::port::node_matching::REGION
                ),
                (None, _) if is_node => {
                    notes.push(Message::note(format!(
                        "`{name}` has exited with code 0 and is left out of the testbed"
                    )));
                    continue;
                }
                _ => continue,
            };
            return ProjectReadiness::Failed(failure, log(*engine, &container.id));
        }
        waiting.map_or(ProjectReadiness::Ready(notes), ProjectReadiness::Waiting)
    }

    /// Removes the containers that are not in the snapshot, and stops those that were stopped in
    /// it. Containers are matched by name, as Compose recreates a container whose settings have
    /// changed.
    pub fn restore(&self, with_volumes: bool) -> Result<(), TestbedError> {
        let running = self.names(true);
        let stopped = self.names(false);
        for (engine, ContainerDetails { container, .. }) in list(&self.project)? {
            let arguments: &[&str] = match container.name.as_str() {
                name if running.contains(name) => continue,
                name if stopped.contains(name) && container.pid.is_none() => continue,
                name if stopped.contains(name) => &["stop"],
                _ if with_volumes => &["rm", "--force", "--volumes"],
                _ => &["rm", "--force"],
            };
            let done = engine_cli::succeed(engine, &[arguments, &[&container.id]].concat());
            // The engine may concurrently remove a container that was started with `--rm`.
            if let Err(why) = done
                && !compose::is_one_off(&container.labels)
            {
                return Err(TestbedError::new(ErrorKind::Tool, why));
            }
        }
        Ok(())
    }

    /// Returns the names of the running containers if `is_running` is set, and of the stopped ones
    /// otherwise.
    fn names(&self, is_running: bool) -> BTreeSet<&str> {
        self.containers
            .iter()
            .filter(|(_, details)| details.container.pid.is_some() == is_running)
            .map(|(_, details)| details.container.name.as_str())
            .collect()
    }

    /// Returns `true` if the project has containers now.
    pub fn has_containers_now(&self) -> Result<bool, TestbedError> {
        Ok(!list(&self.project)?.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use longhaul_agent_client::engine::inspect::Container;

    fn service(pid: Option<u32>, exit_code: i32, started_at: &str) -> ContainerDetails {
        let labels = [
            (longhaul_agent_client::engine::inspect::PROJECT, "shop"),
            (compose::SERVICE, "db"),
        ];
        ContainerDetails {
            container: Container {
                pid,
                exit_code,
                labels: labels
                    .map(|(name, value)| (name.to_owned(), value.to_owned()))
                    .into(),
                ..Container::default()
            },
            started_at: started_at.to_owned(),
            ..ContainerDetails::default()
        }
    }

    fn with_health(health: &str) -> ContainerDetails {
        ContainerDetails {
            health: Some(health.to_owned()),
            ..service(Some(7), 0, "today")
        }
    }

    #[test]
    fn readiness_ignores_containers_never_started() {
        let snapshot = ProjectSnapshot {
            project: "shop".to_owned(),
            containers: vec![(Engine::Docker, service(None, 1, "yesterday"))],
        };
        let restarting = ContainerDetails {
            is_restarting: true,
            ..service(None, 1, "today")
        };
        for (now, expected) in [
            (service(None, 1, "yesterday"), "Ready"),
            (service(None, 1, "today"), "Failed"),
            (service(None, 0, "today"), "Ready"),
            (restarting, "Waiting"),
            (with_health("starting"), "Waiting"),
            (with_health("healthy"), "Ready"),
            (with_health("unhealthy"), "Failed"),
        ] {
            let readiness =
                snapshot.evaluate(&vec![(Engine::Docker, now.clone())], |_, _| Vec::new());
            assert!(
                format!("{readiness:?}").starts_with(expected),
                "{now:?}: {readiness:?}"
            );
        }
    }
}
