//! Resumes a run, and extends it if its plan has grown.
//!
//! Adding sweep points changes the indices of the existing ones, and adding strategies changes the
//! digests. An extension therefore rebuilds the run in a subfolder whose name records the current
//! phase. After a crash, the next resume completes the extension.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use super::delay_files::matrices;
use super::description::{RunDescription, matrix_file};
use super::directory::RunDirectory;
use super::error::{DirectoryError, UnusableFolderReason};
use super::file_operations::{file_error, remove};
use super::layout::{FAILED, MOVING, PREPARING, REPLACING};
use super::migrate;
use super::plan_file_copies::PlanFileCopies;
use super::platform::{ExecutionPlatform, VIRTUAL};
use super::program_inputs::{InputDigests, RECORD};
use super::provenance::Provenance;
use super::rules::Rules;
use crate::trials::{CampaignMetadata, Plan};

impl RunDirectory {
    pub(super) fn resume(
        &mut self,
        plan: &Plan,
        description: &RunDescription,
        platform: &ExecutionPlatform,
    ) -> Result<(), DirectoryError> {
        self.check_rules()?;
        let had_same_text = self.plan_text().unwrap_or_default() == plan.text;
        self.finish_extension()?;
        let same_text = self.plan_text().unwrap_or_default() == plan.text;
        if had_same_text && !same_text {
            return Err(UnusableFolderReason::PlanReplaced.at(self.path()));
        }

        let kept = migrate::comparable(self.description()?, plan);
        let scripts = InputDigests::read(self)?.unwrap_or_default().files;
        let mut metadata = CampaignMetadata::new(plan, &scripts);
        let stored_outline = migrate::resumed_outline(self, plan, &kept, &scripts);
        metadata.look = stored_outline.look;

        let changed_file = PlanFileCopies::first_changed(plan, self.path())?;
        let same_files = changed_file.is_none();
        let is_same_plan = description.goes_on(&kept, same_text);
        let is_unchanged = same_text
            && is_same_plan
            && description.settings == kept.settings
            && metadata == stored_outline;
        let mut former = Vec::new();
        if let (Some(own), Some(old)) = (description.points.first(), kept.points.first())
            && own.strategies.len() > old.strategies.len()
        {
            let positions: Option<Vec<usize>> = old
                .strategies
                .iter()
                .map(|old| own.strategy(&old.name))
                .collect();
            if positions.is_some_and(|found| !found.iter().copied().eq(0..found.len())) {
                return Err(UnusableFolderReason::ReorderedStrategies.at(self.path()));
            }
            former =
                CampaignMetadata::with_strategies(old.strategies.len(), plan, &scripts).digests;
        }
        let grown = CampaignMetadata {
            former,
            ..metadata.clone()
        };
        if !is_unchanged
            && same_files
            && let Some(points) = stored_outline.points_in(&grown)
            && self.is_contained(plan, description, &kept, &points)?
        {
            self.admit(plan, platform)?;
            self.write_outline(stored_outline)?;
            return self.extend(plan, description, &kept, platform, grown.former);
        }

        if let Some(file) = changed_file.filter(|_| same_text) {
            return Err(DirectoryError::OtherInput {
                run: self.path().to_path_buf(),
                name: file.display().to_string(),
            });
        }
        if same_text && description.settings != kept.settings {
            return Err(DirectoryError::OtherSettings {
                path: self.path().to_path_buf(),
                settings: kept.settings,
            });
        }
        // A description omits some fields, such as the variables of a command.
        let same_values = same_text || metadata.digests == stored_outline.digests;
        if !(is_same_plan && same_values && same_files && self.has_matrices_of(plan)?) {
            return Err(DirectoryError::OtherPlan(self.path().to_path_buf()));
        }
        self.admit(plan, platform)?;
        if *self.metadata() != stored_outline {
            self.write_outline(stored_outline)?;
        }
        Ok(())
    }

    /// Fails if new trials would follow other rules than the stored ones. Writes nothing.
    fn check_rules(&self) -> Result<(), DirectoryError> {
        let (run, description) = Self::for_reading(self.path())?;
        let path = self.path().to_path_buf();
        if description.rules > Rules::CURRENT {
            return Err(DirectoryError::Newer(path));
        }
        let errors = run.known_errors(&description);
        if errors.is_empty() {
            return Ok(());
        }
        Err(DirectoryError::OtherRules { path, errors })
    }

    /// Returns `true` if `plan` contains every trial of the run. Equal digests are not enough, as
    /// another version may interpret the same text differently.
    fn is_contained(
        &self,
        plan: &Plan,
        description: &RunDescription,
        kept: &RunDescription,
        points: &[Vec<usize>],
    ) -> Result<bool, DirectoryError> {
        // Round-trip through JSON like `kept`, since that can change the last digit of numbers.
        let Ok(own) = longhaul_core::json::from_str::<RunDescription>(&description.to_json())
        else {
            return Ok(false);
        };
        if own.repetitions < kept.repetitions || points.len() != kept.points.len() {
            return Ok(false);
        }
        let matrices: BTreeMap<String, String> = matrices(plan).into_iter().collect();
        for (old, point) in kept.points.iter().zip(points) {
            if !own
                .points
                .get(point[0])
                .is_some_and(|own| own.contains(old))
            {
                return Ok(false);
            }
            for (topology, old) in old.topologies.iter().enumerate() {
                if matrices.get(&matrix_file(point[0], topology)) != Some(&self.text(&old.file)?) {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    fn has_matrices_of(&self, plan: &Plan) -> Result<bool, DirectoryError> {
        for (file, matrix) in matrices(plan) {
            if self.text(&file)? != matrix {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Checks that new trials would have the provenance of the existing ones, and records the
    /// factors that are new.
    fn admit(&self, plan: &Plan, platform: &ExecutionPlatform) -> Result<(), DirectoryError> {
        let inputs = InputDigests::from_plan(plan, platform)?;
        // The digests of the sweep points cover the set of files, so it cannot grow.
        let copied = InputDigests::read(self)?.unwrap_or_default().files;
        if let Some(name) = inputs.files.keys().find(|name| !copied.contains_key(*name)) {
            return Err(DirectoryError::OtherInput {
                run: self.path().to_path_buf(),
                name: name.clone(),
            });
        }
        let guest = platform.guest.as_ref();
        Provenance::read(self)?
            .join(Provenance::expected(plan, &inputs, guest))
            .map_err(|found| found.in_run(self.path()))?;
        self.record_machine(inputs, guest)?;
        PlanFileCopies::renew_programs(plan, self.path())
    }

    fn extend(
        &mut self,
        plan: &Plan,
        description: &RunDescription,
        kept: &RunDescription,
        platform: &ExecutionPlatform,
        former: Vec<String>,
    ) -> Result<(), DirectoryError> {
        let mut next = Self::at(&self.path().join(PREPARING), &kept.version, &plan.folder);
        // Keep the version that began the run, since trials without a version are attributed to it.
        next.begin(
            plan,
            &RunDescription {
                version: kept.version.clone(),
                ..description.clone()
            },
            platform,
        )?;
        // Keep the run's existing record, which also has the programs' versions.
        remove(&next.path().join(RECORD))?;
        remove(&next.path().join(VIRTUAL))?;
        let look = self.metadata().look;
        let look = look + u32::from(look > 0 && description.repetitions > kept.repetitions);
        next.write_outline(CampaignMetadata {
            look,
            former,
            ..next.metadata().clone()
        })?;
        rename(next.path(), &self.path().join(MOVING))?;
        self.finish_extension()
    }

    /// Completes any interrupted extension of the run, and reads the [`CampaignMetadata`]. Each
    /// step is idempotent.
    pub(super) fn finish_extension(&mut self) -> Result<(), DirectoryError> {
        let [preparing, moving, replacing] =
            [PREPARING, MOVING, REPLACING].map(|name| self.path().join(name));
        remove(&preparing)?;
        if moving.exists() {
            self.read_outline()?;
            let (next, _) = Self::existing(&moving)?;
            let points = self
                .metadata()
                .points_in(next.metadata())
                .ok_or_else(|| DirectoryError::OtherPlan(moving.clone()))?;
            next.copy_measurements(self, &points)?;
            let is_renumbered = (points.iter().enumerate()).any(|(old, new)| !new.contains(&old));
            if is_renumbered || !next.metadata().former.is_empty() {
                next.copy_failures(self, &points)?;
                remove(&self.path().join(FAILED))?;
                next.take_trials(self, &points)?;
            }
            rename(&moving, &replacing)?;
        }
        if replacing.exists() {
            for entry in fs::read_dir(&replacing)
                .map_err(file_error("list", &replacing))?
                .flatten()
            {
                let target = self.path().join(entry.file_name());
                // A file is replaced in one step, so that `plan.json` is never missing.
                if target.is_dir() {
                    remove(&target)?;
                }
                rename(&entry.path(), &target)?;
            }
            remove(&replacing)?;
        }
        self.read_outline()?;
        if self.metadata().former.is_empty() {
            return Ok(());
        }
        self.write_outline(CampaignMetadata {
            former: Vec::new(),
            ..self.metadata().clone()
        })
    }
}

fn rename(from: &Path, to: &Path) -> Result<(), DirectoryError> {
    fs::rename(from, to).map_err(file_error("move", from))
}
