//! [`RerunComparison`]: the comparison of a repeated run with its original.

use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};

use super::merge::SourceRun;
use crate::kind_traits::TrialRecord;
use crate::lab::packet_and_log_recorder;
use crate::plan::{TestbedKind, TrialId};
use crate::plural::counted;
use crate::run::{DirectoryError, Provenance, ProvenanceMismatch, TRIALS, list_trials, read_json};
use longhaul_core::sanitize::{OneLine, shown_path};
use longhaul_netns::program::LOGS;

#[derive(Debug)]
pub struct RerunComparison {
    original: PathBuf,
    is_real_time: bool,
    /// Number of trials that have finished or failed in both runs.
    compared: usize,
    differing: Vec<TrialId>,
    mismatches: Vec<ProvenanceMismatch>,
    /// The version of longhaul that began the original, if it is another one.
    version: Option<String>,
}

impl RerunComparison {
    /// Compares the trials that have the same inputs. Returns `None` if the original has no trials.
    pub fn compare(original: &Path, repeat: &Path) -> Result<Option<Self>, DirectoryError> {
        let old = SourceRun::open(original)?;
        let new = SourceRun::open(repeat)?;
        if !old.directory.has_attempts() {
            return Ok(None);
        }
        let version = &old.description.version;
        let mut result = Self {
            original: original.to_path_buf(),
            is_real_time: TestbedKind::named(&new.description.testbed)
                .is_some_and(TestbedKind::is_real_time),
            compared: 0,
            differing: Vec::new(),
            mismatches: Provenance::read(&old.directory)?
                .differences(&Provenance::read(&new.directory)?),
            version: (*version != new.description.version).then(|| version.clone()),
        };
        let [before, after] = old.outlines(&new).unwrap_or_default();
        let points: Vec<Option<usize>> = after
            .digests
            .iter()
            .map(|own| before.digests.iter().position(|other| other == own))
            .collect();
        for id in new.description.trial_ids() {
            // A point that equals the plan as written has only copies of its trials.
            if after.original(id) != id && EndedTrial::read(&new, after.original(id))?.is_some() {
                continue;
            }
            if let Some(&Some(point)) = points.get(id.point)
                && let Some(first) = EndedTrial::read(&old, TrialId { point, ..id })?
                && let Some(second) = EndedTrial::read(&new, id)?
            {
                result.compared += 1;
                if !first.matches(&second) {
                    result.differing.push(id);
                }
            }
        }
        Ok(Some(result))
    }

    /// Returns `true` if trials were compared, and none differs.
    pub(crate) fn is_identical(&self) -> bool {
        self.compared > 0 && self.differing.is_empty()
    }
}

impl fmt::Display for RerunComparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let original = shown_path(&self.original);
        let count = self.compared;
        if count == 0 {
            writeln!(
                f,
                "not compared with {original}, which ran none of these trials with the same plan"
            )?;
        } else if self.is_real_time {
            let settings = if self.mismatches.is_empty() {
                "the same"
            } else {
                "different"
            };
            writeln!(
                f,
                "this run repeats {original} with {settings} recorded settings; real-time results \
                 vary, so compare the two runs with `longhaul compare`"
            )?;
        } else if self.differing.is_empty() {
            writeln!(
                f,
                "matches the original {original} in {count} of {}",
                counted(count, "trial")
            )?;
        } else {
            writeln!(
                f,
                "differs from the original {original} in {} of {}: {}",
                self.differing.len(),
                counted(count, "trial"),
                list_trials(&self.differing)
            )?;
        }
        for mismatch in &self.mismatches {
            writeln!(f, "  the original had {mismatch}")?;
        }
        if let Some(version) = &self.version {
            writeln!(
                f,
                "  the original was started with longhaul {}",
                OneLine(version)
            )?;
        }
        Ok(())
    }
}

/// A trial that has finished or failed.
struct EndedTrial {
    folder: PathBuf,
    /// The record without wall-clock metrics; `None` for a failure.
    record: Option<TrialRecord>,
}

impl EndedTrial {
    fn read(run: &SourceRun, id: TrialId) -> Result<Option<Self>, DirectoryError> {
        if run.directory.has(id) {
            let folder = run.directory.path().join(TRIALS).join(id.to_string());
            let record = Some(read_json(&folder.join("trial.json"))?);
            return Ok(Some(Self { folder, record }));
        }
        let folder = run.directory.failure_folder(id);
        Ok(folder.exists().then_some(Self {
            folder,
            record: None,
        }))
    }

    /// Returns `true` if `repeat` has the same outcome, metrics, logs and recording. Metrics that a
    /// later version has added are ignored, as are files that only one side has kept.
    fn matches(&self, repeat: &Self) -> bool {
        let same_outcome = match (&self.record, &repeat.record) {
            (Some(old), Some(new)) => old
                .metrics
                .iter()
                .all(|(name, value)| new.metrics.get(name) == Some(value)),
            (None, None) => true,
            _ => false,
        };
        let logs = fs::read_dir(self.folder.join(LOGS))
            .into_iter()
            .flatten()
            .flatten();
        let mut files = logs
            .map(|log| Path::new(LOGS).join(log.file_name()))
            .chain(packet_and_log_recorder::FILES.map(PathBuf::from));
        same_outcome
            && files.all(|file| {
                match (
                    fs::read(self.folder.join(&file)),
                    fs::read(repeat.folder.join(&file)),
                ) {
                    (Ok(old), Ok(new)) => old == new,
                    _ => true,
                }
            })
    }
}
