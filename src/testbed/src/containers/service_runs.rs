//! Finds the runs of services whose failure the exit code of a job's test can hide.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::compose::{self, PROJECT, SERVICE};
use super::events::{ContainerAction, ContainerEvent};

/// The lowest exit code that stands for a signal.
const SIGNALLED: i64 = 128;

#[derive(Debug)]
struct ServiceRun {
    id: String,
    service: String,
    is_by_test: bool,
    is_one_off: bool,
    is_stopped: bool,
    exit_code: Option<i64>,
}

impl ServiceRun {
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
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "service `{service}` ran twice: `ci` started it with the project (exit code {first}), and the \
     test ran it again (exit code {second}); if it is a test, give it `profiles: [test]`, and \
     otherwise run the test with --no-deps"
)]
pub struct RepeatedRun {
    service: String,
    first: i64,
    second: i64,
}

impl RepeatedRun {
    pub(crate) const fn hides_failure(&self) -> bool {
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
pub(crate) struct ServiceRuns(Arc<Mutex<RunLog>>);

impl ServiceRuns {
    fn lock(&self) -> MutexGuard<'_, RunLog> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn begin_test(&self) {
        self.lock().has_test_started = true;
    }

    pub(super) fn note(&self, project: &str, ContainerEvent { id, action }: &ContainerEvent) {
        let log = &mut *self.lock();
        match (action, log.runs.iter_mut().rfind(|run| run.id == *id)) {
            (ContainerAction::Started { labels, .. }, _)
                if compose::label(labels, PROJECT) == project =>
            {
                log.runs.push(ServiceRun {
                    id: id.clone(),
                    service: compose::label(labels, SERVICE).to_owned(),
                    is_by_test: log.has_test_started,
                    is_one_off: compose::is_one_off(labels),
                    is_stopped: false,
                    exit_code: None,
                });
            }
            (ContainerAction::Stopped, Some(run)) => run.is_stopped = true,
            (ContainerAction::Exited { code }, Some(run)) => run.exit_code = Some(*code),
            _ => {}
        }
    }

    /// Returns the test's last `compose run`, if that failed.
    pub(crate) fn failed(&self) -> Option<FailedRun> {
        let runs = &self.lock().runs;
        let last = runs.iter().rfind(|run| run.is_by_test && run.is_one_off)?;
        Some(FailedRun {
            service: last.service.clone(),
            code: last
                .exit_code
                .filter(|code| *code != 0 && !last.is_stopped)?,
        })
    }

    pub(crate) fn repeated(&self) -> Vec<RepeatedRun> {
        let runs = &self.lock().runs;
        let services: std::collections::BTreeSet<_> = runs.iter().map(|run| &run.service).collect();
        services
            .into_iter()
            .filter_map(|service| {
                let [first, second] = [false, true].map(|is_by_test| {
                    runs.iter()
                        .rfind(|run| run.service == *service && run.is_by_test == is_by_test)?
                        .result()
                });
                Some(RepeatedRun {
                    service: service.clone(),
                    first: first?,
                    second: second?,
                })
            })
            .collect()
    }
}
