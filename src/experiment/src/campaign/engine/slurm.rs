//! Runs the shards (parts) of a plan as a Slurm job array. The run directory and the longhaul
//! executable must be accessible on all nodes.

use std::env;
use std::fmt::Write;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use super::{
    DONE, Engine, EngineError, Handle, Job, LOGS, MAX_RETRIES, PLAN, Request, SHARDS, Status,
};
use crate::report::quoted;
use longhaul_testbed::process::{self, Input};

const TIMEOUT: Duration = Duration::from_secs(120);

pub(super) struct Slurm;

impl Engine for Slurm {
    fn name(&self) -> &'static str {
        "slurm"
    }

    fn check(&self, request: &Request) -> Result<(), EngineError> {
        if request.image.is_some() || !request.kubectl.arguments.is_empty() {
            return Err(EngineError::Unsupported(
                "--image and the options of a cluster are for --on kubernetes",
            ));
        }
        run("sbatch", &["--version"], Input::Null).map(drop)
    }

    fn submit(&self, folder: &Path, request: &Request) -> Result<Handle, EngineError> {
        let program = env::current_exe().map_err(|error| EngineError::Missing {
            program: "longhaul",
            error,
        })?;
        let mut arguments = vec![
            "--parsable".to_owned(),
            "--requeue".to_owned(),
            format!("--array=1-{}", request.shards),
            format!("--job-name=longhaul-{}", request.name),
            format!("--cpus-per-task={}", request.workers),
            format!("--chdir={}", folder.display()),
            format!("--output={LOGS}/shard-%a.log"),
            "--open-mode=append".to_owned(),
        ];
        arguments.extend_from_slice(&request.engine_options);
        let printed = run("sbatch", &arguments, Input::Text(script(&program, request)))?;
        // In a federation, Slurm appends the cluster name to the job ID.
        let (id, cluster) = printed
            .trim()
            .split_once(';')
            .unwrap_or((printed.trim(), ""));
        Ok(Handle {
            id: id.to_owned(),
            scope: Vec::from_iter((!cluster.is_empty()).then(|| format!("--clusters={cluster}"))),
        })
    }

    fn poll(&self, job: &Job) -> Result<Status, EngineError> {
        let mut arguments = job.handle.scope.clone();
        arguments.extend(
            [
                "--noheader",
                "--array",
                "--format=%T %r",
                "--jobs",
                &job.handle.id,
            ]
            .map(str::to_owned),
        );
        match run("squeue", &arguments, Input::Null) {
            // Slurm forgets a job some minutes after its end.
            Err(EngineError::Refused { message, .. }) if message.contains("Invalid job id") => {
                Ok(Status::default())
            }
            printed => Ok(status(&printed?)),
        }
    }

    fn remove(&self, job: &Job) -> Result<(), EngineError> {
        if self.poll(job)?.is_active {
            run(
                "scancel",
                &[&job.handle.scope[..], std::slice::from_ref(&job.handle.id)].concat(),
                Input::Null,
            )?;
        }
        Ok(())
    }
}

/// Returns the batch script, which runs in the run directory.
///
/// Slurm itself requeues a shard whose node fails or is preempted. If the shard's process is
/// killed, the script requests the requeue. The shard then resumes.
fn script(program: &Path, request: &Request) -> String {
    let mut text = "#!/bin/sh\n".to_owned();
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
         [ -e \"$shard/plan.json\" ] || rm -rf \"$shard\"\n\
         {} run {PLAN}/plan.yaml --shard \"$SLURM_ARRAY_TASK_ID/{}\" --skip {PLAN}/{DONE} --output \"$shard\" --resume {}\n\
         code=$?\n\
         if [ $code -gt 128 ] && [ \"${{SLURM_RESTART_COUNT:-0}}\" -lt {MAX_RETRIES} ]; then\n\
         \x20 scontrol requeue \"${{SLURM_ARRAY_JOB_ID}}_$SLURM_ARRAY_TASK_ID\"\n\
         fi\n\
         exit $code\n",
        quoted(&program.to_string_lossy()),
        request.shards,
        arguments.join(" "),
    );
    text
}

/// Parses Slurm's listing of unfinished array tasks, each with its state and the reason for it.
fn status(printed: &str) -> Status {
    let tasks: Vec<_> = printed
        .lines()
        .filter(|line| !line.starts_with("CLUSTER:"))
        .filter_map(|line| line.split_once(' '))
        .collect();
    Status {
        is_active: !tasks.is_empty(),
        running: tasks
            .iter()
            .filter(|(state, _)| *state == "RUNNING")
            .count(),
        remote_trials: 0,
        reason: tasks
            .iter()
            .find(|(state, reason)| *state == "PENDING" && *reason != "None")
            .map(|(_, reason)| (*reason).to_owned()),
    }
}

fn run(
    program: &'static str,
    arguments: &[impl AsRef<std::ffi::OsStr>],
    input: Input,
) -> Result<String, EngineError> {
    let mut command = Command::new(program);
    // These environment variables would change which tasks `squeue` lists.
    command
        .args(arguments)
        .env_remove("SQUEUE_STATES")
        .env_remove("SQUEUE_PARTITION")
        .env_remove("SQUEUE_USERS");
    let output = process::output(&mut command, input, TIMEOUT)
        .map_err(|error| EngineError::Missing { program, error })?;
    if !output.status.success() {
        let message = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        return Err(EngineError::Refused { program, message });
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
