//! Submits the trials of a run to a cluster's scheduler, and follows the job.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;

use super::error::SessionError;
use super::observer::{SessionEvent, SessionObserver};
use super::options::{JobOptions, RunOptions};
use super::resources::RunResources;
use crate::campaign::engine::{EngineError, JobEngine, JobRequest, JobStatus, SubmittedJob};
use crate::campaign::{MergeSummary, Shard, run_history};
use crate::kind_traits::Trial;
use crate::run::RunDirectory;
use crate::trials::Plan;
use longhaul_kubernetes::kubectl::Kubectl;

const DEFAULT_SHARDS: usize = 20;

/// Minimum interval between polls of the job's status. It limits the load on the scheduler, which
/// many users share.
const MIN_POLL: Duration = Duration::from_millis(500);
const MAX_POLL: Duration = Duration::from_secs(20);

/// Maximum time that the cluster's job scheduler may be unresponsive, for example while it
/// restarts.
const MAX_OUTAGE: Duration = Duration::from_secs(60);

/// Time after the end of a job in which unreadable results are tried again.
const MAX_UNREAD: Duration = Duration::from_secs(5);

pub enum JobOutcome {
    Detached,
    Merged(MergeSummary),
    Cancelled(MergeSummary),
}

impl JobOutcome {
    pub fn is_complete(&self) -> bool {
        matches!(self, Self::Merged(merged) if merged.missing.is_empty())
    }
}

fn request(options: &RunOptions, job: &JobOptions, plan: &Plan, kubectl: Kubectl) -> JobRequest {
    let is_real_time = plan.testbed.is_real_time();
    // A lab needs one CPU for its programs and one for its delays.
    let workers = options.workers.unwrap_or(if is_real_time { 2 } else { 1 });
    let mut arguments = job.kernel_arguments.clone();
    arguments.extend((!is_real_time).then(|| format!("--workers={workers}")));
    arguments.extend(options.record.then(|| "--record".to_owned()));
    JobRequest {
        name: plan.name.clone(),
        shards: job
            .shards
            .map_or(DEFAULT_SHARDS, usize::from)
            .min(Shard::max_count(plan)),
        workers,
        is_real_time,
        is_new_run: !options.resume,
        arguments,
        engine_options: job.engine_options.clone(),
        image: job.image.clone(),
        kubectl,
    }
}

/// Checks that the options suit the environment in which the plan runs. Called before anything is
/// written.
pub(super) fn check(
    options: &RunOptions,
    resources: &dyn RunResources,
    plan: &Plan,
) -> Result<(), SessionError> {
    if let Some(run) = &options.output
        && let Some(engine) = SubmittedJob::engine_of(run)
    {
        let requested = options.job.as_ref().map(|job| job.engine.name());
        if options.resume && requested == Some(engine.name()) {
            return Ok(());
        }
        return Err(SessionError::UnmergedJob {
            run: run.clone(),
            engine: engine.name(),
        });
    }
    let Some(job) = &options.job else {
        return Ok(resources.check_testbed(plan.testbed)?);
    };
    if plan.testbed.is_remote() {
        return Err(SessionError::JobOnRemoteTestbed(plan.testbed.labels().name));
    }
    let request = request(options, job, plan, resources.job_kubectl()?);
    Ok(job.engine.check(&request)?)
}

/// Runs the trials of one pass as a job.
pub(super) struct JobRunner {
    engine: &'static dyn JobEngine,
    request: JobRequest,
    detach: bool,
}

impl JobRunner {
    /// Returns `None` if this process runs the trials.
    pub(super) fn new(
        options: &RunOptions,
        resources: &dyn RunResources,
        plan: &Plan,
    ) -> Result<Option<Self>, SessionError> {
        let Some(job) = &options.job else {
            return Ok(None);
        };
        Ok(Some(Self {
            engine: job.engine,
            request: request(options, job, plan, resources.job_kubectl()?),
            detach: job.detach,
        }))
    }

    /// Fetches the results that an earlier job of the same engine has left in its cluster.
    pub(super) fn recover(&self, directory: &RunDirectory) -> Result<(), SessionError> {
        let job = SubmittedJob::unread(directory.path(), &self.request.kubectl)?;
        let Some(job) = job.filter(|job| job.engine.name() == self.engine.name()) else {
            return Ok(());
        };
        job.recover().map_err(|error| SessionError::UnreadJob {
            id: job.handle.id,
            folder: directory.path().join("job"),
            source: Box::new(error),
        })
    }

    /// Submits the pending trials, or attaches to the run's existing job, and waits for it.
    pub(super) fn run(
        &self,
        directory: &RunDirectory,
        pending: &[Trial],
        stop: &AtomicBool,
        observer: &mut dyn SessionObserver,
    ) -> Result<JobOutcome, SessionError> {
        let job = match SubmittedJob::attach(directory.path(), &self.request.kubectl)? {
            Some(job) => job,
            None if pending.is_empty() => {
                let mut missing = crate::run::missing_trials(directory, &directory.description()?);
                missing.retain(|id| directory.violation(*id).is_some());
                return Ok(JobOutcome::Merged(MergeSummary {
                    missing,
                    ..MergeSummary::default()
                }));
            }
            None => {
                self.engine.check(&self.request)?;
                SubmittedJob::submit(self.engine, directory, &self.request)?
            }
        };
        observer.notify(SessionEvent::JobStarted {
            job: &job,
            run: directory.path(),
            trials: pending.len(),
        })?;
        if self.detach {
            return Ok(JobOutcome::Detached);
        }
        let status = match follow(&job, pending.len(), stop, observer) {
            Ok(status) => status,
            Err(error) => {
                return Err(SessionError::LostJob {
                    left: job.merge()?.missing.len(),
                    id: job.handle.id,
                    folder: directory.path().join("job"),
                    error: Box::new(error),
                });
            }
        };
        let summary = job.collect(status)?;
        // Record this command, because the report shows how to repeat the run and a shard's
        // command would not do that.
        if directory.path().join("run.json").exists() {
            let command = json!({"trials": 0, "command": std::env::args().collect::<Vec<_>>()});
            run_history::add(directory, vec![command], summary.missing.len())?;
        }
        Ok(if stop.load(Ordering::Relaxed) {
            JobOutcome::Cancelled(summary)
        } else {
            JobOutcome::Merged(summary)
        })
    }
}

/// Shows the job's progress until it has ended, and returns its last status. Cancels the job once
/// `stop` is set.
fn follow(
    job: &SubmittedJob,
    trials: usize,
    stop: &AtomicBool,
    observer: &mut dyn SessionObserver,
) -> Result<JobStatus, EngineError> {
    let progress = observer.begin_trials(trials, None);
    let start = Instant::now();
    let mut answered = start;
    let mut ended = None;
    let mut reasons = Vec::new();
    let mut finished = 0;
    let mut is_cancelled = false;
    loop {
        // Ctrl-C also ends the programs of a poll in progress, so only the next poll counts.
        let is_stopping = stop.load(Ordering::Relaxed);
        let mut polled = job.engine.poll(job);
        if is_stopping && !is_cancelled && polled.as_ref().is_ok_and(|status| status.is_active) {
            polled = job.engine.cancel(job);
            is_cancelled = true;
        }
        let reason = match polled {
            Ok(status) if status.is_active => {
                answered = Instant::now();
                ended = None;
                let count = finished.max(job.local_trials() + status.remote_trials);
                (finished..count).for_each(|_| progress.ended(""));
                finished = count;
                progress.step(&format!("{} shards running", status.running));
                status.reason.filter(|_| status.running == 0)
            }
            Ok(status) => {
                let waited = ended.get_or_insert_with(Instant::now).elapsed();
                if status.unread.is_empty() || is_stopping || waited >= MAX_UNREAD {
                    progress.finish();
                    return Ok(status);
                }
                None
            }
            Err(error @ EngineError::OtherOrigin { .. }) => return Err(error),
            Err(error) if is_stopping || answered.elapsed() >= MAX_OUTAGE => return Err(error),
            Err(error) => Some(error.to_string()),
        };
        if let Some(reason) = reason.filter(|reason| !reasons.contains(reason)) {
            progress.waiting(&reason);
            reasons.push(reason);
        }
        let next = Instant::now() + (start.elapsed() / 20).clamp(MIN_POLL, MAX_POLL);
        thread::sleep(MIN_POLL);
        while Instant::now() < next && !stop.load(Ordering::Relaxed) {
            thread::sleep(MIN_POLL);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::engine::ENGINES;
    use crate::plan::TestbedKind;

    #[test]
    fn shards_in_real_time_get_two_cpus_and_no_workers() {
        let job = JobOptions {
            engine: ENGINES[0],
            shards: None,
            detach: false,
            engine_options: Vec::new(),
            image: None,
            kernel_arguments: Vec::new(),
        };
        for (testbed, workers, arguments) in [
            (TestbedKind::Lab, 2, ""),
            (TestbedKind::Virtual, 1, "--workers=1"),
        ] {
            let plan = Plan {
                testbed,
                ..Plan::default()
            };
            let request = request(&RunOptions::default(), &job, &plan, Kubectl::default());
            assert_eq!(request.workers, workers);
            assert_eq!(request.arguments.join(" "), arguments);
        }
    }
}
