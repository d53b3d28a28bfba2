//! Follows up on a trial that has failed in virtual time: replays it, and shrinks its faults.
//!
//! Each attempt is a run of its own below `shrunk/` of the search's run directory. Only the
//! smallest one that fails is kept, as `shrunk/TRIAL`.

mod shrink;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::thread;

use anyhow::{Context, anyhow};
use tempfile::TempDir;

use self::shrink::{FailureOracle, FaultList, shrink};
use crate::campaign::RerunComparison;
use crate::execute::virtual_time::{RecordingMode, VirtualTimeExecutor};
use crate::execute::{self, FailedTrial};
use crate::lab::InterruptedError;
use crate::lab::fault_tables::{DRAWN, SampledFaults};
use crate::plan::{FixedFault, TrialId};
use crate::report;
use crate::run::{
    ExecutionPlatform, GuestKernel, InputDigests, PlanFileCopies, RunDescription, RunDirectory,
    read_json, remove,
};
use crate::trials::Plan;
use longhaul_report::plot::PageFormat;
use longhaul_uml::UmlMachine;

const SHRUNK: &str = "shrunk";

/// A run in virtual time whose failures are examined.
pub struct FailureInvestigation<'a> {
    pub plan: &'a Plan,
    pub directory: &'a RunDirectory,
    pub guest: &'a GuestKernel,
    pub machine: &'a UmlMachine,
    pub version: &'a str,
    pub workers: usize,
    pub stop: &'a AtomicBool,
    /// Receives a description of each step.
    pub steps: &'a (dyn Fn(&str) + Sync),
}

/// The result of running a failed trial again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplayOutcome {
    /// All logs and packets are the same.
    Identical,
    /// It fails for the same reason, but takes another course.
    Similar,
    Different,
}

#[derive(Debug)]
pub enum ShrinkOutcome {
    /// The trial has drawn no faults.
    NoFaults,
    /// The failure does not occur once the faults are fixed events.
    Lost,
    Shrunk(ShrunkTrial),
}

#[derive(Debug)]
pub struct ShrunkTrial {
    /// The number of faults that the trial has drawn.
    pub drawn: usize,
    pub faults: Vec<FixedFault>,
    pub trials: usize,
    pub plan: PathBuf,
    pub picture: PathBuf,
    /// The result of running the smallest plan again.
    pub replay: ReplayOutcome,
}

/// A run of one trial, which is removed on drop.
struct TemporaryRun {
    folder: TempDir,
    /// The reason of its failure.
    reason: Option<String>,
}

impl FailureInvestigation<'_> {
    pub fn replay(&self, failed: &FailedTrial) -> anyhow::Result<ReplayOutcome> {
        (self.steps)(&format!("replaying {}", failed.id));
        let run = self.directory.path();
        let plan = PlanFileCopies::load_plan(run, None, &self.plan.settings)?;
        self.compare(run, &plan, failed.id, &failed.failure.reason)
    }

    /// Runs a trial that has failed in the run `original` again.
    fn compare(
        &self,
        original: &Path,
        plan: &Plan,
        id: TrialId,
        reason: &str,
    ) -> anyhow::Result<ReplayOutcome> {
        let attempt = self.attempt(plan, id)?;
        if attempt.reason.as_deref() != Some(reason) {
            return Ok(ReplayOutcome::Different);
        }
        let repeat = RerunComparison::compare(original, attempt.folder.path())?;
        Ok(if repeat.is_some_and(|repeat| repeat.is_identical()) {
            ReplayOutcome::Identical
        } else {
            ReplayOutcome::Similar
        })
    }

    pub fn shrink(&self, failed: &FailedTrial) -> anyhow::Result<ShrinkOutcome> {
        let file = self.directory.failure_folder(failed.id).join(DRAWN);
        if !file.exists() {
            return Ok(ShrinkOutcome::NoFaults);
        }
        let drawn: SampledFaults = read_json(&file)?;
        let mut candidates = CandidateRunner {
            investigation: self,
            id: failed.id,
            reason: failed.failure.reason.clone(),
            smallest: None,
            trials: 0,
        };
        let count = drawn.faults.len();
        let mut starts = vec![drawn.resolved, drawn.faults];
        starts.dedup();
        let Some(start) = candidates.first_failing(&starts)? else {
            return Ok(ShrinkOutcome::Lost);
        };
        let faults = shrink(starts.swap_remove(start), &mut candidates)?;
        let smallest = candidates
            .smallest
            .context("no attempt reproduced the failure")?;
        let folder = self
            .directory
            .path()
            .join(SHRUNK)
            .join(failed.id.to_string());
        remove(&folder)?;
        fs::rename(smallest.folder.keep(), &folder).context("cannot save the shrunk plan")?;

        let id = TrialId {
            point: 0,
            ..failed.id
        };
        let (directory, description) = RunDirectory::existing(&folder)?;
        report::make(&directory, &description)?.write(&folder, PageFormat::default())?;
        let plan = PlanFileCopies::load_plan(&folder, None, &[])?;
        Ok(ShrinkOutcome::Shrunk(ShrunkTrial {
            drawn: count,
            faults,
            trials: candidates.trials,
            replay: self.compare(&folder, &plan, id, &candidates.reason)?,
            plan: folder.join("plan.yaml"),
            picture: report::failure_picture(&folder, id),
        }))
    }

    fn attempt(&self, plan: &Plan, id: TrialId) -> anyhow::Result<TemporaryRun> {
        let parent = self.directory.path().join(SHRUNK);
        let folder = fs::create_dir_all(&parent)
            .and_then(|()| {
                tempfile::Builder::new()
                    .prefix(".attempt-")
                    .tempdir_in(&parent)
            })
            .with_context(|| format!("cannot create a folder in {}", parent.display()))?;
        let is_recorded = self.guest.is_recorded;
        let defaults = self.guest.defaults().clone();
        let platform = ExecutionPlatform {
            guest: Some(self.guest.clone().configured(plan, defaults, is_recorded)),
            is_job: false,
        };
        let description = RunDescription::new(plan, self.version);
        let directory = RunDirectory::open_on(&platform, folder.path(), plan, &description, false)?;
        self.copy_versions(&directory)?;
        let mut executor = VirtualTimeExecutor::new(self.machine, plan, &directory, self.stop);
        if is_recorded {
            executor.recording = RecordingMode::Failed;
        }
        let trials: Vec<_> = plan.trials().filter(|trial| trial.id == id).collect();
        let summary = execute::run(&trials, &directory, &executor, 1, self.stop, &|_, _| ())?;
        if summary.run == 0 && summary.failed.is_empty() {
            return Err(InterruptedError.into());
        }
        let reason = summary
            .failed
            .first()
            .map(|failed| failed.failure.reason.clone());
        Ok(TemporaryRun { folder, reason })
    }

    /// Saves an attempt the time to ask its programs for their versions.
    fn copy_versions(&self, attempt: &RunDirectory) -> anyhow::Result<()> {
        if let (Some(known), Some(mut inputs)) = (
            InputDigests::read(self.directory)?,
            InputDigests::read(attempt)?,
        ) {
            for (name, tool) in &mut inputs.programs {
                let same = known.programs.get(name);
                if let Some(same) = same.filter(|same| same.digest == tool.digest) {
                    tool.version.clone_from(&same.version);
                }
            }
            inputs.write_in(attempt.path())?;
        }
        Ok(())
    }
}

/// Runs variants of a failed trial with fixed faults.
struct CandidateRunner<'a> {
    investigation: &'a FailureInvestigation<'a>,
    id: TrialId,
    reason: String,
    /// The last attempt that has failed for this reason.
    smallest: Option<TemporaryRun>,
    trials: usize,
}

impl CandidateRunner<'_> {
    fn attempt(&self, faults: &[FixedFault]) -> anyhow::Result<TemporaryRun> {
        let FailureInvestigation {
            plan, directory, ..
        } = self.investigation;
        let text = plan
            .with_fixed_faults(self.id, faults)
            .context("cannot rewrite the plan with fixed faults")?;
        let plan = PlanFileCopies::load_plan(directory.path(), Some(&text), &[])?;
        let id = TrialId {
            point: 0,
            ..self.id
        };
        self.investigation.attempt(&plan, id)
    }

    fn attempt_all(&self, candidates: &[FaultList]) -> anyhow::Result<Vec<TemporaryRun>> {
        thread::scope(|scope| {
            let threads: Vec<_> = candidates
                .iter()
                .map(|faults| scope.spawn(|| self.attempt(faults)))
                .collect();
            threads
                .into_iter()
                .map(|thread| thread.join().map_err(|_| anyhow!("a trial panicked"))?)
                .collect()
        })
    }
}

impl FailureOracle for CandidateRunner<'_> {
    type Error = anyhow::Error;

    fn first_failing(&mut self, candidates: &[FaultList]) -> anyhow::Result<Option<usize>> {
        let workers = self.investigation.workers;
        for (number, batch) in candidates.chunks(workers).enumerate() {
            (self.investigation.steps)(&format!(
                "shrinking {}, attempt {}",
                self.id,
                self.trials + 1
            ));
            for (index, attempt) in self.attempt_all(batch)?.into_iter().enumerate() {
                self.trials += 1;
                if attempt.reason.as_ref() == Some(&self.reason) {
                    self.smallest = Some(attempt);
                    return Ok(Some(number * workers + index));
                }
            }
        }
        Ok(None)
    }
}

impl Drop for FailureInvestigation<'_> {
    fn drop(&mut self) {
        // This removes only an empty folder.
        let _ = fs::remove_dir(self.directory.path().join(SHRUNK));
    }
}
