//! Reads a run whose extension was interrupted, without changing it.
//!
//! The trials of such a run are spread over two folders with different numberings. The extension is
//! finished in a temporary view, in which the files of trials are links to the originals.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::sync::Arc;

use super::description::RunDescription;
use super::directory::RunDirectory;
use super::error::DirectoryError;
use super::file_operations::{copy_file, file_error};
use super::layout::{FAILED, MOVING, PREPARING, REPLACING, SIMULATED, TRIALS, is_interrupted};

impl RunDirectory {
    /// Opens an existing run, even if its extension was interrupted. The handle must not be used to
    /// write, or to copy trials.
    pub fn for_reading(path: &Path) -> Result<(Self, RunDescription), DirectoryError> {
        if !is_interrupted(path) {
            return Self::existing(path);
        }
        let original = path.canonicalize().map_err(file_error("find", path))?;
        let view = tempfile::tempdir().map_err(file_error("create", &std::env::temp_dir()))?;
        mirror_run(&original, view.path())?;
        Self::at(view.path(), "", Path::new("")).finish_extension()?;

        let (mut directory, description) = Self::existing(view.path())?;
        directory.view = Some(Arc::new(view));
        Ok((directory, description))
    }

    pub(crate) fn is_being_extended(&self) -> bool {
        self.view.is_some()
    }
}

/// Copies the files that an extension may rewrite, and links everything else.
fn mirror_run(run: &Path, view: &Path) -> Result<(), DirectoryError> {
    mirror(run, view, |from, to| {
        let name = from.file_name().unwrap_or_default().to_str();
        match name.unwrap_or_default() {
            PREPARING => Ok(()),
            MOVING | REPLACING => mirror_run(from, to),
            TRIALS | SIMULATED | FAILED => mirror(from, to, link_entries),
            _ if from.is_file() => copy_file(from, to),
            _ => link_entries(from, to),
        }
    })
}

/// Creates a folder with a link to each entry of `from`, or a link if `from` is no folder.
fn link_entries(from: &Path, to: &Path) -> Result<(), DirectoryError> {
    if from.is_dir() {
        mirror(from, to, link)
    } else {
        link(from, to)
    }
}

fn link(from: &Path, to: &Path) -> Result<(), DirectoryError> {
    symlink(from, to).map_err(file_error("create", to))
}

/// Creates the folder `to`, and calls `add` with each entry of `from` and its path in `to`.
fn mirror(
    from: &Path,
    to: &Path,
    add: fn(&Path, &Path) -> Result<(), DirectoryError>,
) -> Result<(), DirectoryError> {
    fs::create_dir_all(to).map_err(file_error("create", to))?;
    for entry in fs::read_dir(from).map_err(file_error("list", from))? {
        let entry = entry.map_err(file_error("list", from))?;
        add(&entry.path(), &to.join(entry.file_name()))?;
    }
    Ok(())
}
