//! [`JobEngine`], which each scheduler implements, and the [`SubmittedJob`] that it runs.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::campaign::merge::{MergeError, MergeSummary, merge};
use crate::run::{DirectoryError, RunDirectory, TRIALS, file_error, missing_trials, remove};
use longhaul_core::formats::{self, WithFormat};
use longhaul_core::log::OrLog;
use longhaul_core::sanitize::{excerpt, shown_path};
use longhaul_core::storage::scratch_folder;
use longhaul_kubernetes::kubectl::{Kubectl, KubectlError};

pub(super) const RECORD: &str = "job/job.json";

pub(super) const UNREAD: &str = "job/unread.json";

pub(super) const PLAN: &str = "job/plan";

pub(super) const SHARDS: &str = "job/shards";

pub(super) const LOGS: &str = "shard-logs";

const EARLIER_LOGS: &str = "shard-logs.1";

/// Name of the file in the job's plan directory that lists the finished trials, which shards skip.
pub(super) const DONE: &str = "done.txt";

/// Maximum number of restarts of a killed shard.
pub(super) const MAX_RETRIES: usize = 3;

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
    /// The place in which the ID is valid, if it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) origin: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) uid: Option<String>,
    /// The number of shards, if each marks its end.
    pub(super) shards: Option<usize>,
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
    pub(super) notes: Vec<String>,
    /// The name of the log of the first shard that has ended with an error.
    pub(super) error_log: Option<String>,
}

impl JobStatus {
    /// Records that the shard with this log has exited. The code 1 means that trials have failed,
    /// and one above 128 that the shard was killed.
    pub(super) fn add_exit(&mut self, log: String, code: i32) {
        if (2..=128).contains(&code) {
            self.error_log.get_or_insert(log);
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct JobRecord {
    pub(super) engine: String,
    #[serde(flatten)]
    pub(super) handle: JobHandle,
}

/// A job that was submitted, and whose results are not merged yet.
///
/// Its record is in the run directory from submission until collection, so another process can
/// attach to it. A job whose record cannot be written is cancelled. Dropping this value leaves the
/// job running.
pub struct SubmittedJob {
    pub engine: &'static dyn JobEngine,
    pub handle: JobHandle,
    pub(super) run: PathBuf,
    pub(super) kubectl: Kubectl,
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
        let folder = run.join("job");
        scratch_folder::recreate(&folder).map_err(file_error("create", &folder))?;
        let mut violations = missing_trials(directory, &directory.description()?);
        violations.retain(|id| directory.violation(*id).is_some());
        let done: String = directory
            .records()?
            .into_iter()
            .map(|record| record.id)
            .chain(violations.iter().map(ToString::to_string))
            .map(|id| id + "\n")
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
            scratch_folder::discard(&folder);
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
            .inspect_err(|_| {
                engine
                    .cancel(&job)
                    .or_log("cannot cancel the unrecorded job");
            })?;
        Ok(job)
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
            ..MergeSummary::default()
        })
    }

    /// Merges the shards of a job that has ended with `status`. Removes the job, unless it has the
    /// only copy of some results. The shard logs are kept.
    pub fn collect(self, status: JobStatus) -> Result<MergeSummary, EngineError> {
        let mut summary = self.merge()?;
        summary.error_log = status.error_log.map(|name| Path::new(LOGS).join(name));
        if !summary.missing.is_empty() {
            summary
                .notes
                .extend(status.notes.into_iter().take(MAX_NOTES));
        }
        if summary.missing.is_empty() || status.unread.is_empty() {
            self.remove()?;
            return Ok(summary);
        }
        summary
            .notes
            .extend(status.unread.into_iter().take(MAX_NOTES));
        summary.notes.push(format!(
            "job {} stays in the cluster; `--resume --engine {}` tries once more to fetch its results \
             and then deletes the job",
            self.handle.id,
            self.engine.name()
        ));
        let record = self.run.join(RECORD);
        fs::rename(&record, self.run.join(UNREAD)).map_err(file_error("move", &record))?;
        for shard in self.shards() {
            remove(&shard)?;
        }
        Ok(summary)
    }

    /// Merges the results of an [unread](Self::unread) job that can be fetched now, and removes it.
    pub fn recover(&self) -> Result<(), EngineError> {
        if self.engine.poll(self)?.is_active {
            self.engine.cancel(self)?;
        }
        self.merge()?;
        self.remove()
    }

    pub(super) fn remove(&self) -> Result<(), EngineError> {
        self.engine.remove(self)?;
        Ok(remove(&self.run.join("job"))?)
    }

    /// Fails if the job is known to have been submitted to another place than the current one.
    pub(super) fn check_origin(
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
    pub(super) fn has_tried_all_trials(&self) -> Result<bool, DirectoryError> {
        let (plan, description) = RunDirectory::existing(&self.run.join(PLAN))?;
        let done = plan.text(DONE)?;
        let done: BTreeSet<&str> = done.lines().collect();
        let mut left = description.trial_ids();
        left.retain(|id| plan.metadata().original(*id) == *id && !done.contains(&*id.to_string()));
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

pub(super) fn count_trials(run: &Path) -> usize {
    fs::read_dir(run.join(TRIALS))
        .into_iter()
        .flatten()
        .flatten()
        .filter(|entry| entry.path().join("trial.json").exists())
        .count()
}
