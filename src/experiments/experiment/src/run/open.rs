//! Opens a run directory for writing, by creating or resuming it.

use std::fs;
use std::path::Path;

use super::description::RunDescription;
use super::directory::RunDirectory;
use super::error::DirectoryError;
use super::layout::{FAILED, SIMULATED, TRIALS};
use super::platform::ExecutionPlatform;
use crate::trials::Plan;
use longhaul_core::storage;

impl RunDirectory {
    /// Creates a run directory for `plan` at `path`, or opens the existing one if `resume` is set.
    /// When resuming, the plan may have more repetitions, sweep points and strategies than before,
    /// and different claims and figures.
    pub fn open(
        path: &Path,
        plan: &Plan,
        description: &RunDescription,
        resume: bool,
    ) -> Result<Self, DirectoryError> {
        Self::open_on(
            &ExecutionPlatform::default(),
            path,
            plan,
            description,
            resume,
        )
    }

    /// Like [`Self::open`], for trials that run on `platform`.
    pub fn open_on(
        platform: &ExecutionPlatform,
        path: &Path,
        plan: &Plan,
        description: &RunDescription,
        resume: bool,
    ) -> Result<Self, DirectoryError> {
        let mut directory = Self::at(path, &description.version, &plan.folder);
        if directory.path.join("plan.json").exists() {
            if !resume {
                return Err(DirectoryError::Unasked(directory.path));
            }
            directory.resume(plan, description, platform)?;
            directory.sweep();
            return Ok(directory);
        }
        Self::create(path, || directory.begin(plan, description, platform))?;
        Ok(directory)
    }

    /// Removes temporary files that were left behind when a process was killed while writing.
    fn sweep(&self) {
        storage::sweep(&self.path);
        for folder in [
            "matrices",
            "impairments",
            "figures",
            TRIALS,
            SIMULATED,
            FAILED,
        ] {
            let folder = self.path.join(folder);
            storage::sweep(&folder);
            for trial in fs::read_dir(&folder).into_iter().flatten().flatten() {
                storage::sweep(&trial.path());
            }
        }
    }
}
