//! Writes a plan and its inputs into a new run directory.

use std::fs;
use std::io;
use std::path::Path;

use super::delay_files::{later, matrices};
use super::description::RunDescription;
use super::directory::RunDirectory;
use super::error::DirectoryError;
use super::file_operations::{file_error, remove};
use super::layout::{OUTLINE, STARTING};
use super::plan_file_copies::{LIST, PlanFileCopies};
use super::platform::{ExecutionPlatform, VIRTUAL};
use super::program_inputs::{INPUTS, InputDigests, RECORD};
use crate::trials::{CampaignMetadata, Plan};
use longhaul_core::remedy;
use longhaul_core::storage::{self, output_directory};

impl RunDirectory {
    /// Calls `write` to put a plan into an empty folder. It can be retried after an error or a
    /// crash.
    pub(super) fn create(
        path: &Path,
        write: impl FnOnce() -> Result<(), DirectoryError>,
    ) -> Result<(), DirectoryError> {
        let directory = Self::at(path, "", path);
        let marker = path.join(STARTING);
        if marker.exists() && !path.join("plan.json").exists() {
            directory.clear();
        }
        if !output_directory::is_empty(path)
            .unwrap_or_else(|error| error.kind() == io::ErrorKind::NotFound)
        {
            return Err(DirectoryError::Taken(directory.path));
        }
        fs::create_dir_all(path).map_err(file_error("create", path))?;
        fs::write(&marker, "")
            .map_err(remedy::writing)
            .map_err(file_error("write to", path))?;
        write().inspect_err(|_| directory.clear())?;
        remove(&marker)
    }

    /// Writes the run's plan and inputs. `plan.json` comes last, since it marks the folder as a
    /// run.
    pub(super) fn begin(
        &mut self,
        plan: &Plan,
        description: &RunDescription,
        platform: &ExecutionPlatform,
    ) -> Result<(), DirectoryError> {
        for (file, matrix) in matrices(plan).into_iter().chain(later(plan)) {
            self.write(&file, &matrix)?;
        }
        if let Some(guest) = &platform.guest {
            guest.write(&self.path)?;
        }
        InputDigests::begin(plan, platform, self)?;
        PlanFileCopies::keep(plan, self)?;
        let scripts = InputDigests::read(self)?.unwrap_or_default().files;
        self.write_outline(CampaignMetadata::new(plan, &scripts))?;
        self.write("plan.yaml", &plan.text)?;
        self.write("plan.json", &description.to_json())
    }

    /// Removes what `begin` wrote, so that the folder is empty again and the command
    /// can be retried.
    pub fn clear(&self) {
        for folder in ["matrices", "impairments", INPUTS] {
            storage::discard_all(self.path.join(folder));
        }
        storage::sweep(&self.path);
        for file in [
            RECORD,
            LIST,
            OUTLINE,
            VIRTUAL,
            "plan.yaml",
            "plan.json",
            STARTING,
        ] {
            storage::discard_file(self.path.join(file));
        }
    }
}
