//! [`RunSession`]: passes over the trials that are missing from a run directory.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::SystemTime;

use super::cluster_job::{JobOutcome, JobRunner};
use super::error::SessionError;
use super::local_trials;
use super::observer::{SessionEvent, SessionObserver};
use super::options::RunOptions;
use super::prepared_run::PreparedRun;
use crate::campaign::{self, RerunComparison, UndecidedClaims};
use crate::execute::{FailedTrial, RunSummary};
use crate::plan::TestbedKind;
use crate::run::{DirectoryError, PlanFileCopies, RunDescription, RunDirectory, RunLock};
use crate::trials::Plan;
use longhaul_core::storage::output_directory;

/// The work of one command on a run directory.
///
/// The session holds the directory's lock until it is dropped, so the caller should write the
/// report before that. It makes one pass over the missing trials, or several with
/// `--until-decided`. Only the first pass may create the run; the others resume it with more
/// repetitions. Each pass reads from the directory which trials are missing, so a later command can
/// continue wherever this one stops.
pub struct RunSession<'a> {
    pub(super) prepared: PreparedRun<'a>,
    folder: PathBuf,
    stop: Arc<AtomicBool>,
    /// True if the next pass may find a run in the directory.
    resume: bool,
    /// The number of trials that this process has run, over all passes.
    run: usize,
    known_failures: usize,
    kept_violations: usize,
    _lock: RunLock,
}

pub struct SessionOutcome {
    pub last_pass: RunPassOutcome,
    /// The number of unclear claims, if `--until-decided` has run to its end.
    pub undecided: Option<usize>,
}

pub enum RunPassOutcome {
    Local(RunSummary),
    Job(JobOutcome),
}

impl RunPassOutcome {
    fn is_complete(&self) -> bool {
        match self {
            Self::Local(summary) => summary.left == 0,
            Self::Job(outcome) => outcome.is_complete(),
        }
    }
}

impl<'a> RunSession<'a> {
    /// Chooses the run directory and locks it. No thread is started yet.
    pub fn new(prepared: PreparedRun<'a>) -> Result<Self, SessionError> {
        let output = prepared.options.output.as_deref();
        let folder =
            output_directory::given_or_new(output, &prepared.plan().name, SystemTime::now())?;
        Ok(Self {
            _lock: RunLock::acquire(&folder)?,
            resume: prepared.options.resume,
            prepared,
            folder,
            stop: Arc::default(),
            run: 0,
            known_failures: 0,
            kept_violations: 0,
        })
    }

    /// Returns the plan, with the repetitions that the run has reached.
    pub fn plan(&self) -> &Plan {
        self.prepared.plan()
    }

    /// Returns the options, including the trial that the plan selects.
    pub fn options(&self) -> &RunOptions {
        &self.prepared.options
    }

    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Returns the flag that stops the trials or cancels the job.
    pub fn stop_flag(&self) -> &Arc<AtomicBool> {
        &self.stop
    }

    /// Returns the number of trials that a resumed search has left out, as they have failed before.
    pub fn known_failures(&self) -> usize {
        self.known_failures
    }

    /// Returns the number of failures in the last pass's summary that an earlier command has found.
    pub fn kept_violations(&self) -> usize {
        self.kept_violations
    }

    /// Compares the run with its original, if it is a repeat.
    pub fn compare_with_original(&self) -> Result<Option<RerunComparison>, DirectoryError> {
        match &self.prepared.environment.original {
            Some(original) => RerunComparison::compare(original, &self.folder),
            None => Ok(None),
        }
    }

    /// Runs the missing trials. With `--until-decided`, it adds repetitions while they can decide a
    /// claim.
    pub fn run(
        &mut self,
        observer: &mut dyn SessionObserver,
    ) -> Result<SessionOutcome, SessionError> {
        let limit = self.options().until_decided;
        if limit.is_some()
            && let Ok((_, kept)) = RunDirectory::existing(&self.folder)
            && kept.repetitions > self.plan().repetitions
        {
            self.prepared.set_repetitions(kept.repetitions)?;
        }
        loop {
            let last_pass = self.pass(observer)?;
            let Some(limit) = limit.filter(|_| last_pass.is_complete()) else {
                return Ok(SessionOutcome {
                    last_pass,
                    undecided: None,
                });
            };
            let (directory, description) = RunDirectory::existing(&self.folder)?;
            let claims = campaign::undecided(&directory, &description)?;
            let repetitions = self.plan().repetitions;
            let Some(next) = extension(claims, repetitions, limit) else {
                return Ok(SessionOutcome {
                    last_pass,
                    undecided: Some(claims.count),
                });
            };
            observer.notify(SessionEvent::Extending {
                undecided: claims.count,
                repetitions,
                next,
            })?;
            self.prepared.set_repetitions(next)?;
        }
    }

    /// Creates the run or resumes it.
    fn open(&mut self, observer: &mut dyn SessionObserver) -> Result<RunDirectory, SessionError> {
        let PreparedRun {
            options,
            environment,
            ..
        } = &self.prepared;
        let plan = self.prepared.plan();
        let description = RunDescription::new(plan, options.version);
        let mut directory = RunDirectory::open_on(
            &environment.platform,
            &self.folder,
            plan,
            &description,
            self.resume,
        )?;
        if !self.resume {
            let files = PlanFileCopies::program_files(plan)?;
            observer.notify(SessionEvent::FilesCopied(&files))?;
            if let Some(original) = &environment.original {
                campaign::inherit_looks(&mut directory, original)?;
            }
        }
        self.resume = true;
        if options.until_decided.is_some() {
            campaign::start_looking(&mut directory)?;
        }
        Ok(directory)
    }

    fn pass(&mut self, observer: &mut dyn SessionObserver) -> Result<RunPassOutcome, SessionError> {
        let directory = self.open(observer)?;
        let prepared = &self.prepared;
        let options = &prepared.options;
        let job = JobRunner::new(options, prepared.resources, prepared.plan())?;
        if let Some(job) = &job {
            job.recover(&directory)?;
        }
        let mut pending = campaign::pending(&directory, &prepared.trials()?)?;
        if options.until_failure && options.selection.trial.is_empty() {
            // A resumed search would stop at the same seed again.
            let count = pending.len();
            if prepared.plan().testbed == TestbedKind::Virtual {
                pending.retain(|trial| !directory.has_failed(trial.id));
            } else {
                pending.retain(|trial| directory.violation(trial.id).is_none());
            }
            self.known_failures = count - pending.len();
        }
        let mut violations = Vec::new();
        pending.retain(|trial| {
            let Some(failure) = directory.violation(trial.id) else {
                return true;
            };
            tracing::debug!(id = %trial.id, "keeping an earlier violation");
            violations.push(FailedTrial::new(trial, failure));
            false
        });
        self.kept_violations = violations.len();
        if let Some(job) = &job {
            let outcome = job.run(&directory, &pending, &self.stop, observer)?;
            return Ok(RunPassOutcome::Job(outcome));
        }
        let summary = local_trials::run_all(
            prepared, &directory, &pending, violations, &self.stop, observer,
        )?;
        self.run += summary.run;
        Ok(RunPassOutcome::Local(RunSummary {
            run: self.run,
            ..summary
        }))
    }
}

/// Returns the repetitions of the next pass, or `None` if `--until-decided` ends.
fn extension(claims: UndecidedClaims, repetitions: u32, limit: u32) -> Option<u32> {
    campaign::next_repetitions(repetitions, limit).filter(|_| claims.needs_trials)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_grows_only_while_trials_can_decide_a_claim() {
        let mut claims = UndecidedClaims {
            count: 1,
            needs_trials: true,
        };
        assert_eq!(extension(claims, 4, 100), Some(8));
        assert_eq!(extension(claims, 100, 100), None);
        claims.needs_trials = false;
        assert_eq!(extension(claims, 4, 100), None);
    }
}
