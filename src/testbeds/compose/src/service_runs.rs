//! The log of the containers that start or exit during a job.

mod accounting;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::compose;
use super::compose::{Labels, SERVICE};
use longhaul_agent_client::engine::inspect::{Container, PROJECT};

/// Label with the folder of a project's first compose file.
const FOLDER: &str = "com.docker.compose.project.working_dir";

/// The lowest exit code that stands for a signal.
const SIGNALLED: i64 = 128;

/// The relation of a container to a job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Membership {
    /// The container is delayed, or its packets are a gap.
    Member,
    /// The container is left out on purpose, or belongs to another job.
    Excluded,
    OtherProject(String),
    NoProject,
    /// The container has no project, and several jobs would adopt it.
    Disputed,
}

#[derive(Debug)]
struct ServiceRun {
    id: String,
    name: String,
    labels: Labels,
    membership: Membership,
    /// The service, if Compose created the container for the job's project.
    service: Option<String>,
    is_by_test: bool,
    is_stopped: bool,
    has_exited_in_test: bool,
    /// The number of its processes that were killed for lack of memory.
    oom_kills: usize,
    exit_code: Option<i64>,
}

impl ServiceRun {
    fn is_one_off(&self) -> bool {
        compose::is_one_off(&self.labels)
    }

    /// Returns the exit code if the run has ended by itself.
    fn result(&self) -> Option<i64> {
        self.exit_code
            .filter(|code| !self.is_stopped && *code < SIGNALLED)
    }
}

#[derive(Debug, Default)]
struct RunLog {
    runs: Vec<ServiceRun>,
    has_test_started: bool,
    /// True if the engine reports starts and exits.
    has_events: bool,
}

impl RunLog {
    fn latest(&mut self, id: &str) -> Option<&mut ServiceRun> {
        self.runs.iter_mut().rfind(|run| run.id == id)
    }

    fn push(
        &mut self,
        project: &str,
        id: &str,
        name: &str,
        labels: &Labels,
        membership: Membership,
    ) {
        let is_service = compose::label(labels, PROJECT) == project;
        self.runs.push(ServiceRun {
            id: id.to_owned(),
            name: name.to_owned(),
            labels: labels.clone(),
            membership,
            service: is_service.then(|| compose::label(labels, SERVICE).to_owned()),
            is_by_test: self.has_test_started,
            is_stopped: false,
            has_exited_in_test: false,
            oom_kills: 0,
            exit_code: None,
        });
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "service `{service}` ran twice: with the project (exit code {first}), and during the test \
     (exit code {second}); if it is a test, give it `profiles: [test]`; if it must run once, let \
     the test use `run --no-deps` and no `up` (with pytest-docker, return [] from `docker_setup`)"
)]
pub struct RepeatedRun {
    service: String,
    first: i64,
    second: i64,
}

impl RepeatedRun {
    pub const fn hides_failure(&self) -> bool {
        self.first != 0 && self.second == 0
    }
}

/// A container of `compose run` that failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "the test exited with 0, but its last `compose run`, of service `{service}`, ended with exit \
     code {code}; with Podman, omit --rm, which can lose the exit code"
)]
pub struct FailedRun {
    service: String,
    code: i64,
}

#[derive(Debug, Clone, Default)]
pub struct ServiceRuns(Arc<Mutex<RunLog>>);

impl ServiceRuns {
    fn lock(&self) -> MutexGuard<'_, RunLog> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn begin_test(&self) {
        self.lock().has_test_started = true;
    }

    pub(super) fn note_start(
        &self,
        project: &str,
        id: &str,
        name: &str,
        labels: &Labels,
        membership: Membership,
    ) {
        let mut log = self.lock();
        // A lookup can find a node before the engine reports its start.
        let is_known = log
            .latest(id)
            .is_some_and(|run| run.membership == Membership::Member);
        let membership = if is_known {
            Membership::Member
        } else {
            membership
        };
        log.push(project, id, name, labels, membership);
    }

    pub(super) fn note_stop(&self, id: &str) {
        if let Some(run) = self.lock().latest(id) {
            run.is_stopped = true;
        }
    }

    /// Returns `true` if `code` means that a node got a `SIGKILL` for which no event accounts.
    pub(super) fn is_unexplained_kill(&self, id: &str, code: i64) -> bool {
        code == SIGNALLED + i64::from(libc::SIGKILL)
            && self.lock().latest(id).is_some_and(|run| {
                run.membership == Membership::Member && !run.is_stopped && run.oom_kills == 0
            })
    }

    pub(super) fn note_oom_kill(&self, id: &str) {
        if let Some(run) = self.lock().latest(id) {
            run.oom_kills += 1;
        }
    }

    pub(super) fn note_exit(&self, id: &str, code: i64) {
        let mut log = self.lock();
        let has_test_started = log.has_test_started;
        if let Some(run) = log.latest(id) {
            run.exit_code = Some(code);
            run.has_exited_in_test = has_test_started;
        }
    }

    /// Records the nodes of a lookup, which include guests and containers older than the job.
    pub(super) fn note_nodes<'a>(
        &self,
        project: &str,
        nodes: impl Iterator<Item = &'a Container>,
        has_events: bool,
    ) {
        let mut log = self.lock();
        log.has_events = has_events;
        for Container {
            id, name, labels, ..
        } in nodes
        {
            match log.latest(id) {
                Some(run) => run.membership = Membership::Member,
                None => log.push(project, id, name, labels, Membership::Member),
            }
        }
    }

    /// Returns the test's last `compose run`, if that failed.
    pub fn failed(&self) -> Option<FailedRun> {
        let runs = &self.lock().runs;
        let last = runs
            .iter()
            .rfind(|run| run.is_by_test && run.service.is_some() && run.is_one_off())?;
        Some(FailedRun {
            service: last.service.clone()?,
            code: last
                .exit_code
                .filter(|code| *code != 0 && !last.is_stopped)?,
        })
    }

    pub fn repeated(&self) -> Vec<RepeatedRun> {
        let runs = &self.lock().runs;
        let services: std::collections::BTreeSet<_> =
            runs.iter().filter_map(|run| run.service.as_ref()).collect();
        services
            .into_iter()
            .filter_map(|service| {
                let [first, second] = [false, true].map(|is_by_test| {
                    runs.iter().rfind(|run| {
                        run.service.as_ref() == Some(service) && run.is_by_test == is_by_test
                    })
                });
                let first = first?;
                let second = second?;
                // A container that keeps failing is reported with its exits.
                if first.id == second.id
                    && first.has_exited_in_test
                    && first.result()? != 0
                    && second.result()? != 0
                {
                    return None;
                }
                Some(RepeatedRun {
                    service: service.clone(),
                    first: first.result()?,
                    second: second.result()?,
                })
            })
            .collect()
    }
}
