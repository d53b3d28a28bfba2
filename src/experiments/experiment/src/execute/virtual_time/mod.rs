//! Runs trials in virtual time. Each trial runs in a lab inside its own guest kernel, whose random
//! seed is derived from the trial.
//!
//! The guest reads the plan from a copy of the run directory, always at the same path, so that
//! neither later edits nor the directory's name can affect a trial.

mod guest_messages;
mod guest_trial;

use std::fs;
use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, bail};

use self::guest_messages::{ANSWER, GuestRequest, GuestResponse, RUN};
pub use self::guest_trial::{COMMAND, main};
use super::runner::{ExecuteError, TrialExecutor, failed};
use crate::kind_traits::{RealProcessScenario, Trial};
use crate::lab::packet_and_log_recorder;
use crate::plan::TrialId;
use crate::program_failure::{Failure, ProgramFailure};
use crate::run::{InputDigests, RunDirectory, write_atomic};
use crate::time_scale::TimeScale;
use crate::trial_outcome::TrialOutcome;
use crate::trials::Plan;
use longhaul_core::random::fnv1a;
use longhaul_core::storage;
use longhaul_core::units::Span;
use longhaul_uml::{FinishedJob, GuestJob, UmlError, UmlMachine, WORK, copy_tree};

/// The parts of a run directory that a trial reads.
const READ: [&str; 5] = [
    "plan.yaml",
    "plan.json",
    "inputs.json",
    "programs.json",
    "inputs",
];

/// Maximum virtual time that a trial may take beyond its planned duration.
const MAX_OVERHEAD: Span = Span::from_secs(3_600);

/// Selects the trials that keep a packet capture and a merged log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecordingMode {
    None,
    /// Keeps the recordings of failed trials only. All trials are still recorded, since recording
    /// affects timing.
    Failed,
    All,
}

/// An executor that runs each trial in a new guest kernel. It may be used from several threads.
pub struct VirtualTimeExecutor<'a> {
    pub machine: &'a UmlMachine,
    pub recording: RecordingMode,
    plan: &'a Plan,
    directory: &'a RunDirectory,
    stop: &'a AtomicBool,
    /// Lock held while writing files that all trials share.
    shared_files: Mutex<()>,
}

impl<'a> VirtualTimeExecutor<'a> {
    pub fn new(
        machine: &'a UmlMachine,
        plan: &'a Plan,
        directory: &'a RunDirectory,
        stop: &'a AtomicBool,
    ) -> Self {
        Self {
            machine,
            recording: RecordingMode::None,
            plan,
            directory,
            stop,
            shared_files: Mutex::new(()),
        }
    }

    fn job(&self, trial: &Trial) -> anyhow::Result<GuestJob> {
        let request = GuestRequest {
            trial: trial.id.to_string(),
            settings: self.plan.settings.clone(),
            records: self.recording != RecordingMode::None,
        };
        Ok(GuestJob {
            arguments: vec![COMMAND.into(), serde_json::to_string(&request)?.into()],
            directory: WORK.into(),
            inputs: READ
                .map(|name| (self.directory.path().join(name), Path::new(RUN).join(name)))
                .into(),
            returns_changes: false,
            // The seed ignores the sweep point, because points are renumbered when a sweep is
            // extended.
            seed: fnv1a(
                self.plan.seed.to_le_bytes().into_iter().chain(
                    TrialId {
                        point: 0,
                        ..trial.id
                    }
                    .to_string()
                    .into_bytes(),
                ),
            ),
            time_limit: time_limit(trial, self.plan.time_scale),
        })
    }

    fn trial(&self, trial: &Trial) -> anyhow::Result<TrialOutcome> {
        let mut errors = Vec::new();
        let options = &self.plan.options[trial.id.point].kernel;
        let finished = match self.machine.run_with(
            &options.over(self.machine.settings()),
            &self.job(trial)?,
            [&mut std::io::sink(), &mut errors],
            self.stop,
        ) {
            Err(error @ (UmlError::Spinning(_) | UmlError::TimeLimit(_))) => {
                bail!(ProgramFailure::new(Failure::setup(error.to_string())))
            }
            finished => finished?,
        };
        let Ok(answer) = fs::read(finished.out().join(ANSWER)) else {
            bail!(
                "the trial's process exited with code {}: {} {}",
                finished.code,
                String::from_utf8_lossy(&errors).trim(),
                finished.caveats.join(" ")
            );
        };
        let response: GuestResponse =
            longhaul_core::json::from_slice(&answer).context("cannot parse the trial's result")?;
        self.keep_files(
            trial,
            &finished,
            !matches!(response, GuestResponse::Done(_)),
        )?;
        let folder = self.directory.failure_folder(trial.id);
        match response {
            GuestResponse::Done(outcome) => {
                let mut outcome = TrialOutcome::from(outcome);
                outcome.caveats.extend(finished.caveats.iter().cloned());
                Ok(outcome)
            }
            GuestResponse::ProgramFailed(mut program) => {
                let message = &mut program.failure.message;
                *message = explain(trial, &folder, &finished, message);
                bail!(program)
            }
            GuestResponse::Failed(why) => bail!(explain(trial, &folder, &finished, &why)),
        }
    }

    fn keep_files(
        &self,
        trial: &Trial,
        finished: &FinishedJob,
        has_failed: bool,
    ) -> anyhow::Result<()> {
        let from = finished.out().join(RUN);
        let own =
            Path::new(if has_failed { "failed" } else { "trials" }).join(trial.id.to_string());
        if !has_failed && self.recording != RecordingMode::All {
            for name in packet_and_log_recorder::FILES {
                storage::discard_file(from.join(&own).join(name));
            }
        }
        // An earlier attempt may have left files.
        storage::discard_all(self.directory.path().join(&own));
        copy_tree(&from.join(&own), &self.directory.path().join(&own))?;

        let _lock = self
            .shared_files
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        // Every trial measures its lab. Keep the first trial's matrices, regardless of which ends
        // first.
        let is_first = trial.id.repetition == 0 && trial.id.strategy == 0;
        for entry in fs::read_dir(from.join("matrices"))
            .into_iter()
            .flatten()
            .flatten()
        {
            let to = self
                .directory
                .path()
                .join("matrices")
                .join(entry.file_name());
            if is_first || !to.exists() {
                write_atomic(&to, &fs::read(entry.path())?)?;
            }
        }
        if let Some(inputs) = InputDigests::read_in(&from)?
            .filter(|inputs| inputs.programs.values().all(|tool| tool.version.is_some()))
        {
            inputs.write_in(self.directory.path())?;
        }
        Ok(())
    }
}

fn explain(trial: &Trial, folder: &Path, finished: &FinishedJob, why: &str) -> String {
    let why = why.replace(
        &guest_trial::failure_folder(trial.id)
            .to_string_lossy()
            .into_owned(),
        &folder.to_string_lossy(),
    );
    [why]
        .into_iter()
        .chain(finished.caveats.iter().cloned())
        .collect::<Vec<_>>()
        .join("\n  ")
}

fn time_limit(trial: &Trial, scale: TimeScale) -> Span {
    let duration = trial
        .point
        .scenario
        .real_processes()
        .map_or(Span::ZERO, RealProcessScenario::duration);
    scale.on_testbed(duration) + MAX_OVERHEAD
}

impl TrialExecutor for VirtualTimeExecutor<'_> {
    fn execute(&self, trial: &Trial) -> Result<TrialOutcome, ExecuteError> {
        self.trial(trial).map_err(|error| {
            if matches!(error.downcast_ref(), Some(UmlError::Interrupted)) {
                return ExecuteError::Interrupted;
            }
            failed(error)
        })
    }
}
