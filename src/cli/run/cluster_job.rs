//! `longhaul run --engine`: submits the trials to a cluster's scheduler, and follows the job.

use std::io::Write;
use std::path::Path;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use clap::Args;
use clap::builder::PossibleValuesParser;
use serde_json::json;

use super::RunArgs;
use crate::cli::merge::{report, resume_command, trials_left};
use crate::cli::progress::TrialProgress;
use crate::cli::terminal;
use longhaul_core::shell_quoting::quoted;
use longhaul_experiment::campaign::engine::{
    ENGINES, EngineError, JobEngine, JobRequest, JobStatus, SubmittedJob, first_error,
};
use longhaul_experiment::campaign::{MergeSummary, Shard, run_history};
use longhaul_experiment::kind_traits::Trial;
use longhaul_experiment::run::RunDirectory;
use longhaul_experiment::trials::Plan;
use longhaul_kubernetes::parse_image;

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

#[derive(Debug, Clone, Args)]
pub(super) struct JobArgs {
    /// Submit the trials as a job to this scheduler, wait for it, and merge the results; Ctrl-C
    /// cancels the job
    #[arg(long = "engine", alias = "on", value_name = "ENGINE", value_parser = PossibleValuesParser::new(ENGINES.map(JobEngine::name)), group = "namespaced", conflicts_with_all = ["until_failure", "trial", "only", "remote"], help_heading = "Several machines")]
    on: Option<String>,
    /// Number of shards to split the job into [default: 20]
    #[arg(long, value_name = "COUNT", requires = "on", value_parser = clap::value_parser!(u16).range(1..=1_000), help_heading = "Several machines")]
    shards: Option<u16>,
    /// Exit once the job is submitted; use --resume to attach to it later
    #[arg(long, requires = "on", help_heading = "Several machines")]
    detach: bool,
    /// Extra option for the job, such as --partition=short (Slurm) or limits.memory=2Gi
    /// (Kubernetes); may be given several times
    #[arg(
        long,
        value_name = "OPTION",
        requires = "on",
        allow_hyphen_values = true,
        help_heading = "Several machines"
    )]
    engine_option: Vec<String>,
    /// Container image for the job's pods; must contain longhaul and the plan's programs
    #[arg(long, value_name = "IMAGE", requires = "on", value_parser = parse_image, help_heading = "Several machines")]
    image: Option<String>,
}

impl JobArgs {
    pub(super) fn engine(&self) -> Option<&'static dyn JobEngine> {
        ENGINES
            .into_iter()
            .find(|engine| self.on.as_deref() == Some(engine.name()))
    }
}

pub(super) enum JobOutcome {
    Detached,
    Merged(MergeSummary),
    Cancelled(MergeSummary),
}

impl JobOutcome {
    pub(super) fn is_complete(&self) -> bool {
        matches!(self, Self::Merged(merged) if merged.missing.is_empty())
    }

    pub(super) fn conclude(
        &self,
        args: &RunArgs,
        run: &Path,
        out: &mut dyn Write,
    ) -> anyhow::Result<ExitCode> {
        let (Self::Merged(merged) | Self::Cancelled(merged)) = self else {
            return Ok(ExitCode::SUCCESS);
        };
        report(merged, run, out)?;
        if merged.missing.is_empty() {
            writeln!(out, "all trials have run; results are in {}", run.display())?;
            return Ok(ExitCode::SUCCESS);
        }
        let left = trials_left(merged, run)?;
        if left == 0 {
            return Ok(ExitCode::from(1));
        }
        let error = first_error(run).filter(|_| matches!(self, Self::Merged(_)));
        if let Some((log, error)) = &error {
            writeln!(terminal::errors(), "{}: {error}", log.display())?;
        }
        let image = args
            .job
            .image
            .iter()
            .map(|image| format!(" --image {image}"));
        let options = args
            .job
            .engine_option
            .iter()
            .map(|option| format!(" --engine-option {}", quoted(option)));
        let shards = args.job.shards.map(|count| format!(" --shards {count}"));
        let cluster = args.hosts.kube().job_kubectl()?.arguments;
        let cluster = cluster.iter().map(|option| format!(" {}", quoted(option)));
        let options: String = image.chain(options).chain(shards).chain(cluster).collect();
        let record = if args.record { " --record" } else { "" };
        writeln!(
            out,
            "{left} trials left; continue with {}{options}{}{record}",
            attach_command(args, run),
            args.kernel.as_flags()
        )?;
        let has_error = error.is_some_and(|(_, error)| error.starts_with("error:"));
        Ok(ExitCode::from(if has_error { 2 } else { 1 }))
    }
}

fn attach_command(args: &RunArgs, run: &Path) -> String {
    format!(
        "{} --engine {}",
        resume_command(run),
        args.job.on.as_deref().unwrap_or_default()
    )
}

fn request(args: &RunArgs, plan: &Plan) -> anyhow::Result<JobRequest> {
    let is_real_time = plan.testbed.is_real_time();
    // A lab needs one CPU for its programs and one for its delays.
    let workers = args.workers.unwrap_or(if is_real_time { 2 } else { 1 });
    let mut arguments = args.kernel.arguments();
    arguments.extend((!is_real_time).then(|| format!("--workers={workers}")));
    arguments.extend(args.record.then(|| "--record".to_owned()));
    Ok(JobRequest {
        name: plan.name.clone(),
        shards: args
            .job
            .shards
            .map_or(DEFAULT_SHARDS, usize::from)
            .min(Shard::max_count(plan)),
        workers,
        is_real_time,
        is_new_run: !args.resume,
        arguments,
        engine_options: args.job.engine_option.clone(),
        image: args.job.image.clone(),
        kubectl: args.hosts.kube().job_kubectl()?,
    })
}

/// Checks that the options suit the environment in which the plan runs. Called before anything is
/// written.
pub(super) fn check(args: &RunArgs, plan: &Plan) -> anyhow::Result<()> {
    let submitted = args
        .output
        .as_ref()
        .and_then(|run| Some((run, SubmittedJob::engine_of(run)?)));
    if let Some((run, engine)) = submitted {
        ensure!(
            args.resume && args.job.on.as_deref() == Some(engine.name()),
            "{} has a submitted job whose results are not merged yet; attach to it with {} \
             --engine {}",
            run.display(),
            resume_command(run),
            engine.name()
        );
        return Ok(());
    }
    let Some(engine) = args.job.engine() else {
        return args.hosts.check(plan.testbed);
    };
    ensure!(
        !plan.testbed.is_remote(),
        "--engine only applies to trials in simulation, labs and virtual time, but the plan has \
         `testbed: {}`",
        plan.testbed.labels().name
    );
    Ok(engine.check(&request(args, plan)?)?)
}

/// Fetches the results that an earlier job of the same engine has left in its cluster.
pub(super) fn recover(args: &RunArgs, directory: &RunDirectory) -> anyhow::Result<()> {
    let Some(engine) = args.job.engine() else {
        return Ok(());
    };
    let job = SubmittedJob::unread(directory.path(), &args.hosts.kube().job_kubectl()?)?;
    let Some(job) = job.filter(|job| job.engine.name() == engine.name()) else {
        return Ok(());
    };
    job.recover().with_context(|| {
        format!(
            "cannot fetch the remaining results of job {} (to continue without them, delete {})",
            job.handle.id,
            directory.path().join("job").display()
        )
    })
}

/// Submits the pending trials, or attaches to the run's existing job, and waits for it while
/// showing progress. Returns `None` without `--engine`.
pub(super) fn run(
    args: &RunArgs,
    plan: &Plan,
    directory: &RunDirectory,
    pending: &[Trial],
    stop: &AtomicBool,
    out: &mut dyn Write,
) -> anyhow::Result<Option<JobOutcome>> {
    let Some(engine) = args.job.engine() else {
        return Ok(None);
    };
    let request = request(args, plan)?;
    let job = match SubmittedJob::attach(directory.path(), &request.kubectl)? {
        Some(job) => job,
        None if pending.is_empty() => return Ok(Some(JobOutcome::Merged(MergeSummary::default()))),
        None => {
            engine.check(&request)?;
            SubmittedJob::submit(engine, directory, &request)?
        }
    };
    let attach = attach_command(args, directory.path());
    writeln!(
        out,
        "job {} on {} runs {} trials; to attach again: {attach}",
        job.handle.id,
        engine.name(),
        pending.len()
    )?;
    out.flush()?;
    if args.job.detach {
        return Ok(Some(JobOutcome::Detached));
    }
    let status = match follow(&job, pending.len(), stop) {
        Ok(status) => status,
        Err(error) => {
            let left = job.merge()?.missing.len();
            bail!(
                "{error}\njob {} may still be running, and {left} trials are not merged; attach \
                 again, or delete {} if the job has ended",
                job.handle.id,
                directory.path().join("job").display()
            );
        }
    };
    let merged = job.collect(status)?;
    // Record this command, because the report shows how to repeat the run and a shard's command
    // would not do that.
    if directory.path().join("run.json").exists() {
        let command = json!({"trials": 0, "command": std::env::args().collect::<Vec<_>>()});
        run_history::add(directory, vec![command], merged.missing.len())?;
    }
    Ok(Some(if stop.load(Ordering::Relaxed) {
        JobOutcome::Cancelled(merged)
    } else {
        JobOutcome::Merged(merged)
    }))
}

/// Shows the job's progress until it has ended, and returns its last status. Cancels the job once
/// `stop` is set.
fn follow(job: &SubmittedJob, trials: usize, stop: &AtomicBool) -> Result<JobStatus, EngineError> {
    let progress = TrialProgress::new(trials);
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
            let _ = writeln!(terminal::errors(), "waiting: {reason}");
            reasons.push(reason);
        }
        let next = Instant::now() + (start.elapsed() / 20).clamp(MIN_POLL, MAX_POLL);
        thread::sleep(MIN_POLL);
        while Instant::now() < next && !stop.load(Ordering::Relaxed) {
            thread::sleep(MIN_POLL);
        }
    }
}
