//! Remembers the failures of trials that later succeeded. Verdicts mention them, as a run that is
//! resumed until it is complete may contain only survivors.

use std::fs;
use std::path::{Path, PathBuf};

use super::directory::RunDirectory;
use super::error::DirectoryError;
use super::file_operations::{copy_file, read_json, write_atomic};
use super::layout::{FAILURE_MESSAGE, TRIALS};
use crate::kind_traits::{Trial, TrialRecord};
use crate::plan::TrialId;
use crate::program_failure::{Failure, FailureKind};

/// The file of a finished trial that has the reason of its last failure.
const EARLIER_FAILURE: &str = "earlier-failure.txt";

/// The file of a failed trial that has the hash of its strategy's external program.
const PROGRAM_HASH: &str = "program-hash.txt";

impl RunDirectory {
    /// Returns the failure of a trial that has shown a violation. Such a trial never runs again, as
    /// a race may not recur. A failure that cannot be read counts as one, so that it is not lost.
    pub fn violation(&self, id: TrialId) -> Option<Failure> {
        [id, self.metadata().original(id)]
            .into_iter()
            .filter_map(|id| {
                self.failure(id).unwrap_or_else(|error| {
                    let reason = "the failure cannot be read";
                    Some(Failure::new(
                        FailureKind::Violation,
                        reason,
                        error.to_string(),
                    ))
                })
            })
            .find(Failure::is_violation)
    }

    /// Records which version of an external program has failed.
    pub(crate) fn keep_failed_program(&self, trial: &Trial) -> Result<(), DirectoryError> {
        let Some(hash) = self.program_hash(trial) else {
            return Ok(());
        };
        write_atomic(
            &self.failure_folder(trial.id).join(PROGRAM_HASH),
            hash.as_bytes(),
        )
    }

    /// Attaches the failure in `folder`, if any, to a finished trial. The failure of a program that
    /// has changed since says nothing about the trial.
    pub(super) fn keep_earlier_failure(
        &self,
        id: TrialId,
        folder: &Path,
    ) -> Result<(), DirectoryError> {
        let reason = folder.join(FAILURE_MESSAGE);
        if !reason.exists() {
            return Ok(());
        }
        let record: TrialRecord = read_json(&self.trial_file(id, "trial.json"))?;
        if record.program != fs::read_to_string(folder.join(PROGRAM_HASH)).ok() {
            return Ok(());
        }
        copy_file(&reason, &self.trial_file(id, EARLIER_FAILURE))
    }

    /// Returns `true` if a trial succeeded only after it had failed.
    pub(crate) fn was_retried(&self, id: TrialId) -> bool {
        self.trial_file(id, EARLIER_FAILURE).exists()
    }

    fn trial_file(&self, id: TrialId, name: &str) -> PathBuf {
        self.path().join(TRIALS).join(id.to_string()).join(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program_failure::ProgramFailure;

    #[test]
    fn stored_kind_decides_whatever_the_message_says() {
        let folder = tempfile::tempdir().expect("a folder");
        let run = RunDirectory::at(folder.path(), "", folder.path());
        let id = TrialId {
            point: 0,
            topology: 0,
            repetition: 0,
            strategy: 0,
        };
        for (kind, message) in [
            (FailureKind::Setup, "load-1 on a has ended with exit code 1"),
            (FailureKind::Violation, "reworded"),
        ] {
            let failure = Failure::new(kind, "reason", message);
            run.keep_failure(id, &ProgramFailure::new(failure.clone()))
                .expect("written");
            assert_eq!(run.violation(id), failure.is_violation().then_some(failure));
        }
    }
}
