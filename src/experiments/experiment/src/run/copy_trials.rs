//! Copies trials between runs whose sweep points may be numbered differently.
//!
//! In this module, `points` maps each source point to the target points that have the same inputs.

use std::fs;
use std::path::Path;

use super::directory::RunDirectory;
use super::error::DirectoryError;
use super::file_operations::{copy, file_error, remove, write_atomic};
use super::layout::{FAILED, OUTLINE, SIMULATED, TRIALS};
use super::plan_file_copies::LIST;
use super::platform::{GuestKernel, VIRTUAL};
use super::program_inputs::{INPUTS, InputDigests, RECORD};
use crate::plan::TrialId;

impl RunDirectory {
    /// Copies the plan and its inputs, without any trials, into a new run directory.
    pub(crate) fn copy_plan(&self, to: &Path) -> Result<Self, DirectoryError> {
        let names = [
            "matrices",
            "impairments",
            INPUTS,
            LIST,
            RECORD,
            OUTLINE,
            VIRTUAL,
            "plan.yaml",
            "plan.json",
        ];
        Self::create(to, || {
            names
                .iter()
                .try_for_each(|name| copy(&self.path().join(name), &to.join(name)))
        })?;
        Ok(Self::existing(to)?.0)
    }

    /// Records the installed programs and the kernel of trials that are about to be added, and
    /// whose provenance has been checked. Entries that no trial has used are replaced.
    pub(crate) fn record_machine(
        &self,
        mut inputs: InputDigests,
        guest: Option<&GuestKernel>,
    ) -> Result<(), DirectoryError> {
        let is_used = self.has_attempts();
        if let Some(guest) = guest
            && !(is_used && self.path().join(VIRTUAL).exists())
        {
            guest.write(self.path())?;
        }
        let kept = InputDigests::read(self)?.unwrap_or_default();
        inputs.files.clone_from(&kept.files);
        if is_used {
            inputs.programs.extend(kept.programs.clone());
        }
        if inputs == kept {
            return Ok(());
        }
        inputs.write_in(self.path())
    }

    /// Copies trials between the plan as written and the sweep point that duplicates it.
    pub(crate) fn copy_twins(&self) -> Result<(), DirectoryError> {
        if let Some(points) = self
            .metadata()
            .twin()
            .and_then(|_| self.metadata().points_in(self.metadata()))
        {
            self.copy_trials(self, &points)?;
            self.copy_measurements(self, &points)?;
        }
        Ok(())
    }

    /// Copies the trials that this run lacks, and the failure logs of trials that neither run has
    /// completed.
    pub(crate) fn copy_trials(
        &self,
        source: &Self,
        points: &[Vec<usize>],
    ) -> Result<(), DirectoryError> {
        for record in source.records()? {
            self.copy_trial(source, record.trial_id(), points)?;
        }
        self.copy_failures(source, points)
    }

    pub(super) fn copy_failures(
        &self,
        source: &Self,
        points: &[Vec<usize>],
    ) -> Result<(), DirectoryError> {
        if source.path() == self.path() || !source.path().join(FAILED).exists() {
            return Ok(());
        }
        for old in source.description()?.trial_ids() {
            let id = TrialId {
                point: points[old.point][0],
                ..old
            };
            if source.violation(old).is_some() && !source.has(old) {
                // A pass does not disprove a violation, as a race may not recur.
                for &point in &points[old.point] {
                    self.remove_passed(TrialId { point, ..old })?;
                }
            }
            if self.has(id) {
                self.keep_earlier_failure(id, &source.failure_folder(old))?;
            } else if source.failure_folder(old).exists() && self.violation(id).is_none() {
                remove(&self.failure_folder(id))?;
                copy(&source.failure_folder(old), &self.failure_folder(id))?;
            }
        }
        Ok(())
    }

    fn remove_passed(&self, id: TrialId) -> Result<(), DirectoryError> {
        for kind in [TRIALS, SIMULATED] {
            let folder = self.path().join(kind).join(id.to_string());
            remove(&folder.join("trial.json"))?;
            remove(&folder)?;
        }
        Ok(())
    }

    /// Moves trials from another run one at a time, so that extra disk space is needed for only one
    /// trial.
    pub(super) fn take_trials(
        &self,
        source: &Self,
        points: &[Vec<usize>],
    ) -> Result<(), DirectoryError> {
        for record in source.records()? {
            self.copy_trial(source, record.trial_id(), points)?;
            source.remove_passed(record.trial_id())?;
        }
        Ok(())
    }

    fn copy_trial(
        &self,
        source: &Self,
        old: TrialId,
        points: &[Vec<usize>],
    ) -> Result<(), DirectoryError> {
        for point in points.get(old.point).into_iter().flatten() {
            let id = TrialId {
                point: *point,
                ..old
            };
            if self.has(id) || self.violation(id).is_some() {
                continue;
            }
            // The record marks a trial as complete, so it is written last.
            for kind in [SIMULATED, TRIALS] {
                let from = source.path().join(kind).join(old.to_string());
                let to = self.path().join(kind).join(id.to_string());
                if !from.join("trial.json").exists() {
                    continue;
                }
                remove(&to)?;
                for entry in fs::read_dir(&from)
                    .map_err(file_error("list", &from))?
                    .flatten()
                {
                    if entry.file_name() != "trial.json" {
                        copy(&entry.path(), &to.join(entry.file_name()))?;
                    }
                }
                let text = source.text(&format!("{kind}/{old}/trial.json"))?;
                let mut text = renumber(&text, old, id);
                if let Some((was, is)) = source
                    .metadata()
                    .digest(old)
                    .zip(self.metadata().digest(id))
                {
                    text = text.replacen(&was, &is, 1);
                }
                write_atomic(&to.join("trial.json"), text.as_bytes())?;
            }
            self.keep_earlier_failure(id, &self.failure_folder(id))?;
            remove(&self.failure_folder(id))?;
        }
        Ok(())
    }

    /// Copies the other run's measured delays, unless this run has its own.
    pub(crate) fn copy_measurements(
        &self,
        source: &Self,
        points: &[Vec<usize>],
    ) -> Result<(), DirectoryError> {
        let folder = source.path().join("matrices");
        for entry in fs::read_dir(&folder)
            .map_err(file_error("list", &folder))?
            .flatten()
        {
            let name = entry.file_name().to_string_lossy().into_owned();
            let Some((kind, rest)) = name.split_once("-p") else {
                continue;
            };
            let Some((Ok(old), rest)) = rest
                .split_once('-')
                .map(|(point, rest)| (point.parse::<usize>(), rest))
            else {
                continue;
            };
            for point in points.get(old).into_iter().flatten() {
                let target = self.path().join(format!("matrices/{kind}-p{point}-{rest}"));
                if !target.exists() {
                    copy(&entry.path(), &target)?;
                }
            }
        }
        Ok(())
    }
}

/// Changes the trial ID in a record by editing its text, since parsing and printing the record
/// could change the last digit of a metric.
fn renumber(text: &str, old: TrialId, new: TrialId) -> String {
    text.replacen(&format!("\"{old}\""), &format!("\"{new}\""), 1)
        .replacen(
            &format!("\"point\": {},", old.point),
            &format!("\"point\": {},", new.point),
            1,
        )
}
