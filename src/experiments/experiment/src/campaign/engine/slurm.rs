//! Runs the shards (parts) of a plan as a Slurm job array. The run directory and the longhaul
//! executable must be accessible on all nodes.
//!
//! Job IDs repeat, so a task belongs to the job only if it also works in the run directory. A job
//! has ended if each shard has marked its end, or if the cluster that accepted it says so.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{env, fs, io};

use nix::unistd::getuid;

use super::job::{
    DONE, EngineError, JobEngine, JobHandle, JobRequest, JobStatus, LOGS, MAX_RETRIES, PLAN,
    SHARDS, SubmittedJob,
};
use super::slurm_output::{self, ArrayTask, TASK_FORMAT, setting};
use longhaul_core::child::bounded_command::{self, StdinSource};
use longhaul_core::shell_quoting::quoted;

const TIMEOUT: Duration = Duration::from_secs(120);

/// The ID of a job for which `sbatch` printed none. Such a job is found by its working directory.
const UNKNOWN_ID: &str = "(no ID)";

pub(super) struct SlurmEngine;

impl JobEngine for SlurmEngine {
    fn name(&self) -> &'static str {
        "slurm"
    }

    fn check(&self, request: &JobRequest) -> Result<(), EngineError> {
        if request.image.is_some() || !request.kubectl.arguments.is_empty() {
            return Err(EngineError::Unsupported(
                "--image and the Kubernetes connection options require --engine kubernetes",
            ));
        }
        run("sbatch", &["--version"], StdinSource::Null).map(drop)
    }

    fn submit(&self, folder: &Path, request: &JobRequest) -> Result<JobHandle, EngineError> {
        let program = env::current_exe().map_err(|error| EngineError::Missing {
            program: "longhaul",
            error,
        })?;
        let log = log_pattern(folder);
        let mut arguments = vec![
            "--parsable".to_owned(),
            "--requeue".to_owned(),
            format!("--array=1-{}", request.shards),
            format!("--job-name=longhaul-{}", request.name),
            format!("--cpus-per-task={}", request.workers),
            format!("--chdir={}", folder.display()),
            format!("--output={}", log.as_deref().unwrap_or("/dev/null")),
            "--open-mode=append".to_owned(),
        ];
        arguments.extend_from_slice(&request.engine_options);
        let script = script(&program, request, log.is_none());
        let printed = match run("sbatch", &arguments, StdinSource::Text(script)) {
            Ok(printed) => printed,
            // Slurm may have accepted the job all the same.
            Err(error) if is_timeout(&error) => String::new(),
            Err(error) => return Err(array_limit(&error, request.shards).unwrap_or(error)),
        };
        let submitted = slurm_output::submitted(&printed);
        let cluster = submitted.and_then(|(_, cluster)| cluster);
        let scope = Vec::from_iter(cluster.map(|cluster| format!("--clusters={cluster}")));
        Ok(JobHandle {
            id: submitted.map_or(UNKNOWN_ID.to_owned(), |(id, _)| id.to_string()),
            origin: origin(&scope).ok(),
            scope,
            uid: None,
            shards: Some(request.shards),
        })
    }

    fn poll(&self, job: &SubmittedJob) -> Result<JobStatus, EngineError> {
        // A preempted shard may mark its end and then be requeued, so an active task comes first.
        let listed = match own_tasks(job) {
            Ok(Some(tasks)) if tasks.iter().any(ArrayTask::is_active) => return Ok(status(&tasks)),
            listed => listed,
        };
        if have_shards_ended(job)? {
            return Ok(final_status(
                job,
                &listed.ok().flatten().unwrap_or_default(),
            ));
        }
        job.check_origin(|| origin(&job.handle.scope))?;
        match listed? {
            Some(tasks) if !tasks.is_empty() => Ok(final_status(job, &tasks)),
            // Slurm forgets a job some minutes after its end.
            None if job.handle.origin.is_some() => Ok(final_status(job, &[])),
            _ => Err(EngineError::Unlisted),
        }
    }

    fn cancel(&self, job: &SubmittedJob) -> Result<JobStatus, EngineError> {
        job.check_origin(|| origin(&job.handle.scope))?;
        let tasks = own_tasks(job)?.unwrap_or_default();
        let active = tasks.iter().filter(|task| task.is_active());
        for id in active.map(|task| task.job).collect::<BTreeSet<_>>() {
            run_in(&job.handle.scope, "scancel", &[&id.to_string()])?;
        }
        self.poll(job)
    }

    fn remove(&self, _: &SubmittedJob) -> Result<(), EngineError> {
        Ok(())
    }
}

/// Lists the job's tasks, or returns `None` if Slurm states that it has no job with this ID.
fn own_tasks(job: &SubmittedJob) -> Result<Option<Vec<ArrayTask>>, EngineError> {
    let filter = match job.handle.id.parse::<u64>() {
        Ok(id) => format!("--jobs={id}"),
        Err(_) => format!("--user={}", getuid()),
    };
    let arguments = [
        "--noheader",
        "--all",
        "--array",
        "--states=all",
        TASK_FORMAT,
        &filter,
    ];
    let mut tasks = match run_in(&job.handle.scope, "squeue", &arguments) {
        Err(error) if says(&error, "Invalid job id") => return Ok(None),
        printed => slurm_output::tasks(&printed?),
    };
    tasks.retain(|task| {
        Path::new(&task.folder)
            .canonicalize()
            .is_ok_and(|folder| folder == job.run)
    });
    Ok(Some(tasks))
}

fn have_shards_ended(job: &SubmittedJob) -> Result<bool, EngineError> {
    let Some(shards) = job.handle.shards else {
        return Ok(job.has_tried_all_trials()?);
    };
    Ok((1..=shards).all(|shard| end_mark(job, shard).exists()))
}

/// Returns the file into which a shard writes its exit code.
fn end_mark(job: &SubmittedJob, shard: usize) -> PathBuf {
    job.run.join(format!("{SHARDS}/{shard}.ended"))
}

/// Returns the status of a job that has ended, with the exit codes of its shards.
fn final_status(job: &SubmittedJob, tasks: &[ArrayTask]) -> JobStatus {
    let mut status = status(tasks);
    for shard in 1..=job.handle.shards.unwrap_or(0) {
        if let Ok(mark) = fs::read_to_string(end_mark(job, shard))
            && let Ok(code) = mark.trim().parse()
        {
            status.add_exit(format!("shard-{shard}.log"), code);
        }
    }
    status
}

/// Describes the cluster and the user, since Slurm may hide the jobs of other users.
fn origin(scope: &[String]) -> Result<String, EngineError> {
    let config = run_in(scope, "scontrol", &["show", "config"])?;
    let name = setting(&config, "ClusterName").ok_or_else(|| EngineError::Refused {
        program: "scontrol",
        message: "the Slurm configuration has no ClusterName".to_owned(),
    })?;
    let host = setting(&config, "SlurmctldHost[0]").unwrap_or_default();
    Ok(format!("cluster {name} at {host} as user {}", getuid()))
}

/// Explains a refusal that is due to `MaxArraySize`, which is one more than the highest index.
fn array_limit(error: &EngineError, shards: usize) -> Option<EngineError> {
    if !says(error, "Invalid job array specification") {
        return None;
    }
    let config = run_in(&[], "scontrol", &["show", "config"]).ok()?;
    match setting(&config, "MaxArraySize")?.parse::<usize>().ok()? {
        0 | 1 => Some(EngineError::Unsupported(
            "this cluster's MaxArraySize allows no job arrays; submit `longhaul run --shard N/COUNT` yourself",
        )),
        size => (shards >= size).then_some(EngineError::TooManyShards(size - 1)),
    }
}

fn says(error: &EngineError, text: &str) -> bool {
    matches!(error, EngineError::Refused { message, .. } if message.contains(text))
}

fn is_timeout(error: &EngineError) -> bool {
    match error {
        EngineError::Missing { error, .. } => error.kind() == io::ErrorKind::TimedOut,
        error => says(error, "Socket timed out"),
    }
}

/// Returns Slurm's file name pattern for the logs. A backslash cannot be written in a pattern.
fn log_pattern(folder: &Path) -> Option<String> {
    let folder = folder.to_str().filter(|folder| !folder.contains('\\'))?;
    Some(format!("{}/{LOGS}/shard-%a.log", folder.replace('%', "%%")))
}

/// Returns the batch script, which runs in the run directory.
///
/// Slurm itself requeues a shard whose node fails or is preempted. If the shard's process is
/// killed, the script requests the requeue. The shard then resumes.
fn script(program: &Path, request: &JobRequest, opens_log: bool) -> String {
    let mut text = "#!/bin/sh\n".to_owned();
    if opens_log {
        let _ = writeln!(text, "exec >> {LOGS}/shard-$SLURM_ARRAY_TASK_ID.log 2>&1");
    }
    if let Some(kernel) =
        env::var_os("LONGHAUL_KERNEL").and_then(|kernel| std::path::absolute(kernel).ok())
    {
        let _ = writeln!(
            text,
            "export LONGHAUL_KERNEL={}",
            quoted(&kernel.to_string_lossy())
        );
    }
    let arguments: Vec<String> = request
        .arguments
        .iter()
        .map(|argument| quoted(argument))
        .collect();
    let _ = write!(
        text,
        "shard={SHARDS}/$SLURM_ARRAY_TASK_ID\n\
         rm -f \"$shard.ended\"\n\
         [ -e \"$shard/plan.json\" ] || rm -rf \"$shard\"\n\
         {} run {PLAN}/plan.yaml --shard \"$SLURM_ARRAY_TASK_ID/{}\" --skip {PLAN}/{DONE} --output \"$shard\" --resume {}\n\
         code=$?\n\
         if [ $code -gt 128 ] && [ \"${{SLURM_RESTART_COUNT:-0}}\" -lt {MAX_RETRIES} ]; then\n\
         \x20 scontrol requeue \"${{SLURM_ARRAY_JOB_ID}}_$SLURM_ARRAY_TASK_ID\"\n\
         else\n\
         \x20 echo $code > \"$shard.ended\"\n\
         fi\n\
         exit $code\n",
        quoted(&program.to_string_lossy()),
        request.shards,
        arguments.join(" "),
    );
    text
}

fn status(tasks: &[ArrayTask]) -> JobStatus {
    JobStatus {
        is_active: tasks.iter().any(ArrayTask::is_active),
        running: tasks.iter().filter(|task| task.state == "RUNNING").count(),
        reason: tasks
            .iter()
            .find(|task| task.state == "PENDING" && task.reason != "None")
            .map(|task| task.reason.clone()),
        notes: tasks
            .iter()
            .filter(|task| !task.is_active() && task.state != "COMPLETED")
            .map(|task| format!("shard {} ended in state {}", task.shard, task.state))
            .collect(),
        ..JobStatus::default()
    }
}

/// Runs a command on the cluster that `scope` selects.
fn run_in(
    scope: &[String],
    program: &'static str,
    arguments: &[&str],
) -> Result<String, EngineError> {
    let scope: Vec<&str> = scope.iter().map(String::as_str).collect();
    run(program, &[&scope, arguments].concat(), StdinSource::Null)
}

fn run(
    program: &'static str,
    arguments: &[impl AsRef<std::ffi::OsStr>],
    input: StdinSource,
) -> Result<String, EngineError> {
    let mut command = Command::new(program);
    command.args(arguments);
    // These variables are filters, which could hide the job.
    for (name, _) in env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("SQUEUE_") || text.starts_with("SCANCEL_") {
            command.env_remove(&name);
        }
    }
    let output = bounded_command::output(&mut command, input, TIMEOUT)
        .map_err(|error| EngineError::Missing { program, error })?;
    if !output.status.success() {
        let message = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        return Err(EngineError::Refused { program, message });
    }
    Ok(String::from_utf8_lossy_owned(output.stdout))
}
