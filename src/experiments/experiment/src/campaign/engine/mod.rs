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
pub mod fuzz_hooks;
mod job;
mod job_manifest;
mod kubernetes;
pub mod pod_shard_runner;
mod slurm;
mod slurm_output;

pub use job::{EngineError, JobEngine, JobHandle, JobRequest, JobStatus, SubmittedJob};

use std::path::Path;

use self::job::{JobRecord, RECORD, UNREAD};
use crate::run::{DirectoryError, file_error, migrate};
use longhaul_kubernetes::kubectl::Kubectl;

/// All supported cluster schedulers.
pub static ENGINES: [&dyn JobEngine; 2] = [&slurm::SlurmEngine, &kubernetes::KubernetesEngine];

impl SubmittedJob {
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
        let record: JobRecord = migrate::job_record(&file)?;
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
}
