//! Runs the shards of a plan as a job of a cluster's own scheduler, which also retries them.
//!
//! ```text
//! job/job.json     the scheduler and its ID for the job; kept until the results are merged
//! job/unread.json  the same record, of a merged job with results that could not be fetched
//! job/plan/        a copy of the plan's files, and the list of trials that are already finished
//! job/shards/N/    the run directory of shard N; on Slurm, N.ended has its exit code
//! shard-logs/      the output of each shard
//! ```

mod folder_archive;
#[doc(hidden)]
pub mod fuzz_hooks;
mod job_manifest;
mod kubernetes;
pub mod pod_shard_runner;
mod slurm;
mod slurm_output;

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::{MergeError, MergeSummary, merge};
use crate::run::{
    DirectoryError, RunDirectory, TRIALS, file_error, missing_trials, read_json, remove,
};
use longhaul_core::formats::{self, WithFormat};
use longhaul_core::sanitize::{excerpt, shown_path};
use longhaul_kubernetes::kubectl::{Kubectl, KubectlError};

/// All supported cluster schedulers.
pub static ENGINES: [&dyn JobEngine; 2] = [&slurm::SlurmEngine, &kubernetes::KubernetesEngine];

const RECORD: &str = "job/job.json";
const UNREAD: &str = "job/unread.json";
const PLAN: &str = "job/plan";
const SHARDS: &str = "job/shards";
const LOGS: &str = "shard-logs";
const EARLIER_LOGS: &str = "shard-logs.1";

/// Name of the file in the job's plan directory that lists the finished trials, which shards skip.
const DONE: &str = "done.txt";

/// Maximum number of restarts of a killed shard.
const MAX_RETRIES: usize = 3;

/// Maximum number of notes of one kind about single shards.
const MAX_NOTES: usize = 5;

#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    #[error("cannot run `{program}`: {error}; use a machine from which jobs can be submitted")]
    Missing {
        program: &'static str,
        error: io::Error,
    },
    #[error("`{program}` failed: {message}")]
    Refused {
        program: &'static str,
        message: String,
    },
    #[error("{0}")]
    Unsupported(&'static str),
    #[error(
        "the plan's files take {0} kB compressed, but a ConfigMap holds at most 1000 kB; put the \
         large files into the image"
    )]
    TooLarge(usize),
    #[error("this cluster's MaxArraySize is too small for the job; use --shards {0}")]
    TooManyShards(usize),
    #[error(
        "invalid --engine-option `{}`; --engine kubernetes takes requests.RESOURCE=AMOUNT, limits.RESOURCE=AMOUNT, \
         toleration=KEY[=VALUE][:EFFECT], node-selector=KEY=VALUE and pull-secret=NAME", excerpt(.0)
    )]
    PodOption(String),
    #[error("the job was submitted to {submitted}, but this command is connected to {current}")]
    OtherOrigin { submitted: String, current: String },
    #[error(
        "`squeue` does not list the job, but some of its shards have not reported an exit code"
    )]
    Unlisted,
    #[error("the results in the pod's log are truncated")]
    Truncated,
    #[error("cannot transfer {}: {error}", shown_path(.path))]
    Archive { path: PathBuf, error: io::Error },
    #[error(transparent)]
    Kubectl(#[from] KubectlError),
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    Merge(#[from] MergeError),
}

pub trait JobEngine: Sync {
    /// Returns the value of `--engine` that selects this scheduler.
    fn name(&self) -> &'static str;

    /// Validates a job request before any files are written.
    fn check(&self, request: &JobRequest) -> Result<(), EngineError>;

    /// Submits a job that runs all shards. `run` is the run directory.
    fn submit(&self, run: &Path, request: &JobRequest) -> Result<JobHandle, EngineError>;

    /// Polls the job's status and fetches the shards that have finished. Fails if it is unknown
    /// whether the job has ended.
    fn poll(&self, job: &SubmittedJob) -> Result<JobStatus, EngineError>;

    /// Stops the job and keeps its finished trials. The job may stay active for a while.
    fn cancel(&self, job: &SubmittedJob) -> Result<JobStatus, EngineError>;

    /// Removes the resources of an ended job from the cluster.
    fn remove(&self, job: &SubmittedJob) -> Result<(), EngineError>;
}

#[derive(Debug, Clone)]
pub struct JobRequest {
    /// The name of the plan.
    pub name: String,
    pub shards: usize,
    /// Number of CPUs per shard.
    pub workers: u16,
    /// True if trials run in a lab, in real time.
    pub is_real_time: bool,
    /// True if this command has created the run directory.
    pub is_new_run: bool,
    /// Extra arguments for each shard's `longhaul run`.
    pub arguments: Vec<String>,
    /// Options whose syntax the engine defines.
    pub engine_options: Vec<String>,
    pub image: Option<String>,
    pub kubectl: Kubectl,
}

/// The identifier by which the cluster scheduler knows a job.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct JobHandle {
    pub id: String,
    /// Arguments that select the cluster and namespace. They are stored because the defaults may
    /// change later.
    #[serde(default)]
    pub scope: Vec<String>,
    /// The place in which the ID is valid. Version 0.3.0 did not store this and the later fields.
    #[serde(skip_serializing_if = "Option::is_none")]
    origin: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    uid: Option<String>,
    shards: Option<usize>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JobStatus {
    pub is_active: bool,
    pub running: usize,
    /// Number of finished trials in shards that have not been fetched yet.
    pub remote_trials: usize,
    /// The reason why a shard is pending.
    pub reason: Option<String>,
    /// An error for each finished shard whose results could not be fetched.
    pub unread: Vec<String>,
    /// Possible reasons for missing trials.
    notes: Vec<String>,
}

#[derive(Serialize, Deserialize)]
struct JobRecord {
    engine: String,
    #[serde(flatten)]
    handle: JobHandle,
}

/// A job that was submitted, and whose results are not merged yet.
pub struct SubmittedJob {
    pub engine: &'static dyn JobEngine,
    pub handle: JobHandle,
    run: PathBuf,
    kubectl: Kubectl,
}

impl SubmittedJob {
    pub fn submit(
        engine: &'static dyn JobEngine,
        directory: &RunDirectory,
        request: &JobRequest,
    ) -> Result<Self, EngineError> {
        let run = directory
            .path()
            .canonicalize()
            .map_err(file_error("find", directory.path()))?;
        remove(&run.join("job"))?;
        let done: String = directory
            .records()?
            .into_iter()
            .map(|record| record.id + "\n")
            .collect();
        directory.copy_plan(&run.join(PLAN))?.write(DONE, &done)?;
        // Errors in an earlier job's logs must not be mistaken for errors of this job.
        let logs = run.join(LOGS);
        if logs.exists() {
            remove(&run.join(EARLIER_LOGS))?;
            fs::rename(&logs, run.join(EARLIER_LOGS)).map_err(file_error("move", &logs))?;
        }
        for folder in [SHARDS, LOGS].map(|name| run.join(name)) {
            fs::create_dir_all(&folder).map_err(file_error("create", &folder))?;
        }
        let handle = engine.submit(&run, request).inspect_err(|_| {
            let _ = remove(&run.join("job"));
            let _ = fs::remove_dir(&logs);
            // Let the user repeat the corrected command without `--resume`.
            if request.is_new_run && done.is_empty() {
                directory.clear();
            }
        })?;
        let job = Self {
            engine,
            handle,
            run,
            kubectl: request.kubectl.clone(),
        };
        let record = WithFormat {
            format: formats::JOB,
            document: JobRecord {
                engine: engine.name().to_owned(),
                handle: job.handle.clone(),
            },
        };
        // Without its record, no later command could attach to the job.
        directory
            .write(RECORD, &record.to_json())
            .inspect_err(|_| drop(engine.cancel(&job)))?;
        Ok(job)
    }

    /// Returns the scheduler to which the run directory's job was submitted, if there is such a
    /// job.
    pub fn engine_of(run: &Path) -> Option<&'static dyn JobEngine> {
        Some(Self::attach(run, &Kubectl::default()).ok()??.engine)
    }

    /// Loads the submitted job that is recorded in the run directory, if there is one.
    pub fn attach(run: &Path, kubectl: &Kubectl) -> Result<Option<Self>, DirectoryError> {
        Self::load(run, RECORD, kubectl)
    }

    /// Loads the merged job that still has results in its cluster, if there is one.
    pub fn unread(run: &Path, kubectl: &Kubectl) -> Result<Option<Self>, DirectoryError> {
        Self::load(run, UNREAD, kubectl)
    }

    fn load(run: &Path, record: &str, kubectl: &Kubectl) -> Result<Option<Self>, DirectoryError> {
        let file = run.join(record);
        if !file.exists() {
            return Ok(None);
        }
        let record: JobRecord = read_json(&file)?;
        let engine = ENGINES
            .into_iter()
            .find(|engine| engine.name() == record.engine);
        let what = format!("unknown job engine `{}`", record.engine);
        Ok(Some(Self {
            engine: engine.ok_or(DirectoryError::Content { path: file, what })?,
            handle: record.handle,
            run: run.canonicalize().map_err(file_error("find", run))?,
            kubectl: kubectl.clone(),
        }))
    }

    /// Counts the finished trials of the shards that are available locally.
    pub fn local_trials(&self) -> usize {
        self.shards().iter().map(|shard| count_trials(shard)).sum()
    }

    /// Merges the trials that are available locally into the run. The job may still be active.
    pub fn merge(&self) -> Result<MergeSummary, EngineError> {
        let shards = self.shards();
        if !shards.is_empty() {
            return Ok(merge(&shards, &self.run)?);
        }
        let (directory, description) = RunDirectory::existing(&self.run)?;
        Ok(MergeSummary {
            missing: missing_trials(&directory, &description),
            notes: Vec::new(),
        })
    }

    /// Merges the shards of a job that has ended with `status`. Removes the job, unless it has the
    /// only copy of some results. The shard logs are kept.
    pub fn collect(self, status: JobStatus) -> Result<MergeSummary, EngineError> {
        let mut merged = self.merge()?;
        if !merged.missing.is_empty() {
            merged
                .notes
                .extend(status.notes.into_iter().take(MAX_NOTES));
        }
        if merged.missing.is_empty() || status.unread.is_empty() {
            self.remove()?;
            return Ok(merged);
        }
        merged
            .notes
            .extend(status.unread.into_iter().take(MAX_NOTES));
        merged.notes.push(format!(
            "job {} stays in the cluster; `--resume --on {}` tries once more to fetch its results \
             and then deletes the job",
            self.handle.id,
            self.engine.name()
        ));
        let record = self.run.join(RECORD);
        fs::rename(&record, self.run.join(UNREAD)).map_err(file_error("move", &record))?;
        for shard in self.shards() {
            remove(&shard)?;
        }
        Ok(merged)
    }

    /// Merges the results of an [unread](Self::unread) job that can be fetched now, and removes it.
    pub fn recover(&self) -> Result<(), EngineError> {
        if self.engine.poll(self)?.is_active {
            self.engine.cancel(self)?;
        }
        self.merge()?;
        self.remove()
    }

    fn remove(&self) -> Result<(), EngineError> {
        self.engine.remove(self)?;
        Ok(remove(&self.run.join("job"))?)
    }

    /// Fails if the job is known to have been submitted to another place than the current one.
    fn check_origin(
        &self,
        current: impl FnOnce() -> Result<String, EngineError>,
    ) -> Result<(), EngineError> {
        let Some(submitted) = self.handle.origin.clone() else {
            return Ok(());
        };
        let current = current()?;
        if current == submitted {
            return Ok(());
        }
        Err(EngineError::OtherOrigin { submitted, current })
    }

    /// Returns `true` if each trial of the job has a result or a failure in its shard.
    fn has_tried_all_trials(&self) -> Result<bool, DirectoryError> {
        let (plan, description) = RunDirectory::existing(&self.run.join(PLAN))?;
        let done = plan.text(DONE)?;
        let done: BTreeSet<&str> = done.lines().collect();
        let mut left = description.trial_ids();
        left.retain(|id| plan.outline().original(*id) == *id && !done.contains(&*id.to_string()));
        for shard in self.shards() {
            let (shard, _) = RunDirectory::existing(&shard)?;
            left.retain(|id| !shard.has(*id) && !shard.failure_folder(*id).exists());
        }
        Ok(left.is_empty())
    }

    fn shards(&self) -> Vec<PathBuf> {
        let mut shards: Vec<PathBuf> = fs::read_dir(self.run.join(SHARDS))
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path())
            .filter(|shard| shard.join("plan.json").exists())
            .collect();
        shards.sort();
        shards
    }
}

fn count_trials(run: &Path) -> usize {
    fs::read_dir(run.join(TRIALS))
        .into_iter()
        .flatten()
        .flatten()
        .filter(|entry| entry.path().join("trial.json").exists())
        .count()
}

/// Returns the path of the first shard log that contains an error, and the last error in that log.
pub fn first_error(run: &Path) -> Option<(PathBuf, String)> {
    let mut logs: Vec<PathBuf> = fs::read_dir(run.join(LOGS))
        .ok()?
        .flatten()
        .map(|entry| entry.path())
        .collect();
    logs.sort();
    logs.into_iter().find_map(|log| {
        let text = fs::read_to_string(&log).ok()?;
        let error = text
            .lines()
            .rev()
            .find(|line| line.contains("error:") || line.starts_with("trial "))?;
        Some((log, error.to_owned()))
    })
}
