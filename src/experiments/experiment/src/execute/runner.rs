//! Runs trials on a pool of workers, and stores each as soon as it finishes.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use crate::kind_traits::Trial;
use crate::plan::TrialId;
use crate::program_failure::{Failure, ProgramFailure};
use crate::run::{DirectoryError, RunDirectory};
use crate::trial_outcome::TrialOutcome;

/// Runs one trial on a testbed.
pub trait TrialExecutor: Sync {
    /// Runs `trial` and returns its outcome.
    fn execute(&self, trial: &Trial) -> Result<TrialOutcome, ExecuteError>;
}

/// The reason why a trial did not complete.
#[derive(Debug, thiserror::Error)]
pub enum ExecuteError {
    #[error("{0}")]
    Failed(String),
    /// A user's program failed in this trial. Other trials continue.
    #[error(transparent)]
    Program(#[from] Box<ProgramFailure>),
    /// The user asked to stop. The trial is run again when the run is resumed.
    #[error("the trial was interrupted")]
    Interrupted,
}

/// Converts a trial's error, preserving a [`ProgramFailure`].
pub(crate) fn failed(error: anyhow::Error) -> ExecuteError {
    match error.downcast::<ProgramFailure>() {
        Ok(failure) => ExecuteError::Program(Box::new(failure)),
        Err(error) => ExecuteError::Failed(format!("{error:#}")),
    }
}

#[derive(Debug, thiserror::Error)]
pub enum RunError {
    #[error("trial {id} ({strategy} on {topology}): {error}")]
    Trial {
        id: String,
        strategy: String,
        topology: String,
        error: ExecuteError,
    },
    #[error(transparent)]
    Directory(#[from] DirectoryError),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunSummary {
    pub run: usize,
    /// Number of trials without results, because the user asked to stop or their program failed.
    pub left: usize,
    /// Trials whose program failed.
    pub failed: Vec<FailedTrial>,
}

/// A trial whose program failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedTrial {
    pub id: TrialId,
    pub strategy: String,
    pub failure: Failure,
}

impl FailedTrial {
    pub(crate) fn new(trial: &Trial, failure: Failure) -> Self {
        Self {
            id: trial.id,
            strategy: trial.strategy.name.clone(),
            failure,
        }
    }
}

/// Runs `trials` on `workers` threads until `stop` is set. Trials in progress are then completed.
/// `on_finished` is called for each trial after it is stored.
pub fn run(
    trials: &[Trial],
    directory: &RunDirectory,
    executor: &dyn TrialExecutor,
    workers: usize,
    stop: &AtomicBool,
    on_finished: &(dyn Fn(&Trial, &TrialOutcome) + Sync),
) -> Result<RunSummary, RunError> {
    let next = AtomicUsize::new(0);
    let done = AtomicUsize::new(0);
    let failure = Mutex::new(None);
    let failed = Mutex::new(Vec::new());
    let work = || {
        while !stop.load(Ordering::Relaxed) && failure.lock().is_ok_and(|failure| failure.is_none())
        {
            let Some(trial) = trials.get(next.fetch_add(1, Ordering::Relaxed)) else {
                break;
            };
            match run_trial(trial, directory, executor) {
                Ok(outcome) => {
                    done.fetch_add(1, Ordering::Relaxed);
                    on_finished(trial, &outcome);
                }
                Err(RunError::Trial {
                    error: ExecuteError::Interrupted,
                    ..
                }) => break,
                Err(RunError::Trial {
                    error: ExecuteError::Program(failure),
                    ..
                }) => {
                    if let Ok(mut failed) = failed.lock() {
                        failed.push(FailedTrial::new(trial, failure.failure));
                    }
                }
                Err(error) => {
                    if let Ok(mut failure) = failure.lock() {
                        failure.get_or_insert(error);
                    }
                }
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 1..workers.clamp(1, trials.len().max(1)) {
            scope.spawn(work);
        }
        work();
    });
    failure.into_inner().ok().flatten().map_or(Ok(()), Err)?;
    let run = done.into_inner();
    let mut failed = failed.into_inner().unwrap_or_default();
    failed.sort_by_key(|trial| trial.id);
    Ok(RunSummary {
        run,
        left: trials.len() - run,
        failed,
    })
}

fn run_trial(
    trial: &Trial,
    directory: &RunDirectory,
    executor: &dyn TrialExecutor,
) -> Result<TrialOutcome, RunError> {
    let _span = tracing::debug_span!("trial", id = %trial.id).entered();
    tracing::debug!(
        strategy = trial.strategy.name,
        topology = trial.topology.name,
        "starting"
    );
    let started = std::time::Instant::now();
    let executed = executor.execute(trial);
    tracing::debug!(
        succeeded = executed.is_ok(),
        "ended after {:.1?}",
        started.elapsed()
    );
    if let Err(ExecuteError::Program(failure)) = &executed {
        directory.keep_failed_program(trial)?;
        directory.keep_failure(trial.id, failure)?;
    }
    let outcome = executed.map_err(|error| RunError::Trial {
        id: trial.id.to_string(),
        strategy: trial.strategy.name.clone(),
        topology: trial.topology.name.clone(),
        error,
    })?;
    directory.keep(trial, &outcome)?;
    Ok(outcome)
}
