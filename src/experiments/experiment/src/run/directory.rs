//! The run directory on disk. A trial exists once its `trial.json` does, which is written last.
//!
//! ```text
//! plan.yaml       as given           matrices/            pP-tT.csv: delays of point P, topology T
//! plan.json       as resolved        trials/pP-tT-rR-sS/  trial.json and a CSV per table
//! run.json        where and when     metrics.csv          every metric of every trial, long form
//!                                    trials/…/clock.json  wall-clock metrics
//!                                    failed/…             logs of failed programs
//!                                    simulated/…          simulations of a testbed's trials
//!                                    impairments/pP-tT.csv  impairments beyond delay
//! inputs/         the files that the plan names, by the list in inputs.json
//! campaign.json   digests of the inputs of each point, and the plan's figures
//! programs.json   digests of the files of programs, and of the programs that ran
//! virtual.json    the kernel of virtual time, and its settings
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tempfile::TempDir;

use super::description::RunDescription;
use super::error::{DirectoryError, UnusableFolderReason};
use super::file_operations::{file_error, read, read_json, write_atomic};
use super::layout::{
    CONVERSATION, FAILED, FAILURE_MESSAGE, FAILURE_RECORD, OUTLINE, SIMULATED, TRIALS,
};
use super::migrate;
use super::trial_record::{self, CLOCK, program_hash, versions};
use crate::kind_traits::{Trial, TrialRecord};
use crate::plan::document::PlanDocument;
use crate::plan::{PlanOverride, TrialId};
use crate::program_failure::{Failure, ProgramFailure};
use crate::result_table::ResultTable;
use crate::trial_outcome::TrialOutcome;
use crate::trials::CampaignMetadata;
use longhaul_core::formats::{self, WithFormat};
use longhaul_core::storage;
use longhaul_core::yaml;

/// A handle to the files of a run.
///
/// The files are the state, so that a run survives the end of its process at any moment. Results
/// are written atomically, and the file that marks them as complete comes last: `plan.json` for the
/// run, and `trial.json` for a trial. Threads may store different trials at the same time.
///
/// The handle caches `campaign.json`, and a clone does not see later changes to it. It takes no
/// lock; a command that adds trials holds a `RunLock`.
#[derive(Debug, Clone)]
pub struct RunDirectory {
    pub(super) path: PathBuf,
    /// The running longhaul version when writing, or the version that began the run when reading.
    pub(super) version: String,
    /// The plan's folder, which contains the strategies' external programs.
    plan_folder: PathBuf,
    metadata: CampaignMetadata,
    /// The folder that `path` names, if it is the view of an interrupted extension.
    pub(super) view: Option<Arc<TempDir>>,
}

impl RunDirectory {
    pub(super) fn at(path: &Path, version: &str, plan_folder: &Path) -> Self {
        Self {
            path: path.to_path_buf(),
            version: version.to_owned(),
            plan_folder: plan_folder.to_path_buf(),
            metadata: CampaignMetadata::default(),
            view: None,
        }
    }

    /// Opens an existing run. Fails if its extension was interrupted; see [`Self::for_reading`].
    pub fn existing(path: &Path) -> Result<(Self, RunDescription), DirectoryError> {
        if !path.join("plan.json").exists() {
            return Err(DirectoryError::NoRun(path.to_path_buf()));
        }
        if super::layout::is_interrupted(path) {
            return Err(UnusableFolderReason::Interrupted.at(path));
        }
        let mut directory = Self::at(path, "", Path::new(""));
        directory.read_outline()?;
        let description = directory.description()?;
        directory.version.clone_from(&description.version);
        Ok((directory, description))
    }

    /// Reads `plan.json`: the plan as resolved by the longhaul version that began the run.
    pub(crate) fn description(&self) -> Result<RunDescription, DirectoryError> {
        let file = self.path.join("plan.json");
        let mut description = migrate::description(&self.path)?;
        if description.points.is_empty() {
            let what = "the plan has no sweep points".to_owned();
            return Err(DirectoryError::Content { path: file, what });
        }
        self.metadata.restore_margins(&mut description.claims);
        Ok(description)
    }

    /// Returns the overrides that were recorded for the run in `path`.
    pub fn recorded_settings(path: &Path) -> Result<Vec<PlanOverride>, DirectoryError> {
        if !path.join("plan.json").exists() {
            return Ok(Vec::new());
        }
        Ok(Self::at(path, "", path)
            .description()?
            .settings
            .iter()
            .map(PlanOverride::from_words)
            .collect())
    }

    /// Returns the field `trial` of the stored plan, or the value that has overridden it.
    pub(crate) fn selected_trial(&self, description: &RunDescription) -> Option<String> {
        if let Some((_, id)) = description
            .settings
            .iter()
            .rfind(|(path, _)| path == "trial")
        {
            return Some(id.clone());
        }
        let document: PlanDocument = yaml::parse(self.text("plan.yaml").ok()?.as_bytes()).ok()?;
        Some(document.trial?.value)
    }

    /// Returns the distinct longhaul versions that ran the trials.
    pub fn versions(&self) -> Result<Vec<String>, DirectoryError> {
        let began = self.description()?.version;
        let records = self.records()?;
        let versions = versions(&began, &records).into_iter();
        Ok(versions.map(|(version, _)| version.to_owned()).collect())
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn metadata(&self) -> &CampaignMetadata {
        &self.metadata
    }

    pub(crate) fn write_outline(
        &mut self,
        metadata: CampaignMetadata,
    ) -> Result<(), DirectoryError> {
        self.metadata = metadata;
        let named = WithFormat {
            format: formats::CAMPAIGN,
            document: &self.metadata,
        };
        self.write(OUTLINE, &named.to_json())
    }

    /// Reads the [`CampaignMetadata`] file.
    pub(super) fn read_outline(&mut self) -> Result<(), DirectoryError> {
        self.metadata = migrate::outline(&self.path)?;
        Ok(())
    }

    /// Returns `true` if a trial's results exist.
    pub fn has(&self, id: TrialId) -> bool {
        let folder = self.path.join(TRIALS).join(id.to_string());
        folder.join("trial.json").exists()
    }

    /// Returns `true` if any trial has finished or failed.
    pub(crate) fn has_attempts(&self) -> bool {
        [(TRIALS, "trial.json"), (FAILED, FAILURE_MESSAGE)]
            .into_iter()
            .any(|(kind, file)| {
                fs::read_dir(self.path.join(kind))
                    .into_iter()
                    .flatten()
                    .flatten()
                    .any(|trial| trial.path().join(file).exists())
            })
    }

    pub fn keep(&self, trial: &Trial, outcome: &TrialOutcome) -> Result<(), DirectoryError> {
        // Write the simulation first, since the trial's own record marks it as complete.
        if let Some(simulated) = &outcome.simulated {
            self.keep_in(SIMULATED, trial, simulated)?;
        }
        self.keep_in(TRIALS, trial, outcome)?;
        self.keep_earlier_failure(trial.id, &self.failure_folder(trial.id))?;
        storage::discard_all(self.failure_folder(trial.id));
        Ok(())
    }

    /// Stores a failed program's error, standard error and message transcript.
    pub fn keep_failure(
        &self,
        id: TrialId,
        failure: &ProgramFailure,
    ) -> Result<(), DirectoryError> {
        let folder = self.failure_folder(id);
        let record = WithFormat {
            format: formats::FAILURE,
            document: &failure.failure,
        };
        write_atomic(&folder.join(FAILURE_RECORD), record.to_json().as_bytes())?;
        let message = format!("{failure}\n");
        write_atomic(&folder.join(FAILURE_MESSAGE), message.as_bytes())?;
        write_atomic(&folder.join("stderr.txt"), failure.errors.as_bytes())?;
        if failure.conversation.is_empty() {
            return Ok(());
        }
        write_atomic(&folder.join(CONVERSATION), &failure.conversation)
    }

    /// Returns `true` if the last attempt at a trial failed.
    pub fn has_failed(&self, id: TrialId) -> bool {
        self.failure_folder(id).join(FAILURE_MESSAGE).exists()
    }

    /// Reads the failure of a trial whose last attempt failed.
    pub fn failure(&self, id: TrialId) -> Result<Option<Failure>, DirectoryError> {
        self.has_failed(id)
            .then(|| migrate::failure(&self.failure_folder(id)))
            .transpose()
    }

    /// Returns the folder for the files of a failed trial.
    pub fn failure_folder(&self, id: TrialId) -> PathBuf {
        self.path.join(FAILED).join(id.to_string())
    }

    /// Returns the hash of a trial's external program, if its strategy has one.
    pub(super) fn program_hash(&self, trial: &Trial) -> Option<String> {
        Some(program_hash(
            &self.plan_folder,
            trial.strategy.program.as_ref()?,
        ))
    }

    fn keep_in(
        &self,
        kind: &str,
        trial: &Trial,
        outcome: &TrialOutcome,
    ) -> Result<(), DirectoryError> {
        let id = trial.id;
        let folder = format!("{kind}/{id}");
        for table in outcome.tables.iter().chain(&outcome.evidence) {
            self.write(&format!("{folder}/{}.csv", table.name), &table.to_csv())?;
        }
        if !outcome.clocked.is_empty() {
            let clocked = serde_json::to_string_pretty(&outcome.clocked).unwrap_or_default();
            self.write(&format!("{folder}/{CLOCK}"), &(clocked + "\n"))?;
        }
        let metrics = outcome.metrics.iter();
        let tables = outcome.tables.iter();
        let record = TrialRecord {
            id: id.to_string(),
            version: Some(self.version.clone()),
            point: id.point,
            topology: id.topology,
            repetition: id.repetition,
            strategy: id.strategy,
            metrics: metrics
                .map(|(name, value)| (name.clone(), value.is_finite().then_some(*value)))
                .collect(),
            caveats: outcome.caveats.clone(),
            caveat_subjects: outcome.caveat_subjects.clone(),
            tables: tables.map(|table| table.name.clone()).collect(),
            program: self.program_hash(trial),
            digest: self.metadata.digest(id),
        };
        let record = WithFormat {
            format: formats::TRIAL,
            document: record,
        };
        self.write(&format!("{folder}/trial.json"), &record.to_json())
    }

    /// Moves the content of `from` into a trial's folder.
    pub(crate) fn adopt(&self, id: TrialId, from: &Path) -> Result<(), DirectoryError> {
        move_all(from, &self.path.join(TRIALS).join(id.to_string()))
    }

    /// Moves the content of `from` into a trial's failure folder.
    pub(crate) fn adopt_failed(&self, id: TrialId, from: &Path) -> Result<(), DirectoryError> {
        move_all(from, &self.failure_folder(id))
    }

    /// Reads the records of all finished trials, sorted by ID.
    pub fn records(&self) -> Result<Vec<TrialRecord>, DirectoryError> {
        self.records_in(TRIALS)
    }

    /// Reads the records of the simulations that were run for comparison with a testbed, sorted by
    /// trial ID.
    pub fn simulated(&self) -> Result<Vec<TrialRecord>, DirectoryError> {
        self.records_in(SIMULATED)
    }

    fn records_in(&self, kind: &str) -> Result<Vec<TrialRecord>, DirectoryError> {
        let folder = self.path.join(kind);
        let entries = match fs::read_dir(&folder) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(file_error("list", &folder))?,
        };
        let mut records = Vec::new();
        for entry in entries.flatten() {
            if entry.path().join("trial.json").exists() {
                records.push(trial_record::read(&entry.path(), &self.metadata)?);
            }
        }
        records.sort_by_key(|record| {
            (
                record.point,
                record.topology,
                record.repetition,
                record.strategy,
            )
        });
        Ok(records)
    }

    /// Returns the names of the trials' wall-clock metrics.
    pub(crate) fn timed_metrics(
        &self,
        records: &[TrialRecord],
    ) -> Result<BTreeSet<String>, DirectoryError> {
        let mut names = BTreeSet::new();
        for record in records {
            let file = self.path.join(TRIALS).join(&record.id).join(CLOCK);
            if file.exists() {
                names.extend(read_json::<BTreeMap<String, Option<f64>>>(&file)?.into_keys());
            }
        }
        Ok(names)
    }

    pub fn table(&self, record: &TrialRecord, name: &str) -> Result<ResultTable, DirectoryError> {
        let file = format!("{TRIALS}/{}/{name}.csv", record.id);
        ResultTable::from_csv(name, &self.text(&file)?).map_err(|error| DirectoryError::Content {
            path: self.path.join(file),
            what: error.to_string(),
        })
    }

    /// Writes a file atomically. `name` is relative to the run and may include folders.
    pub fn write(&self, name: &str, text: &str) -> Result<(), DirectoryError> {
        write_atomic(&self.path.join(name), text.as_bytes())
    }

    /// Reads a file. `name` is relative to the run and may include folders.
    pub fn text(&self, name: &str) -> Result<String, DirectoryError> {
        read(&self.path.join(name))
    }
}

/// Moves the content of a folder, if it exists, into another.
fn move_all(from: &Path, folder: &Path) -> Result<(), DirectoryError> {
    let entries = match fs::read_dir(from) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries.map_err(file_error("list", from))?,
    };
    fs::create_dir_all(folder).map_err(file_error("create", folder))?;
    for entry in entries.flatten() {
        let to = folder.join(entry.file_name());
        // A killed run may have left a folder at the destination.
        storage::discard_all(&to);
        fs::rename(entry.path(), &to).map_err(file_error("move", &entry.path()))?;
    }
    Ok(())
}
