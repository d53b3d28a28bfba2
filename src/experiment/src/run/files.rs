//! File operations that report failures as a [`DirectoryError`].

use std::fs;
use std::io;
use std::path::Path;

use super::error::DirectoryError;
use longhaul_core::input::Input;
use longhaul_core::storage::{self, remove_all};

/// Returns a function that wraps the I/O error of `operation` on `path`.
pub(crate) fn file_error(
    operation: &'static str,
    path: &Path,
) -> impl FnOnce(io::Error) -> DirectoryError {
    let path = path.to_path_buf();
    move |error| DirectoryError::File {
        operation,
        path,
        error,
    }
}

pub(super) fn read(path: &Path) -> Result<String, DirectoryError> {
    Input::open(path)
        .and_then(io::read_to_string)
        .map_err(file_error("read", path))
}

/// Reads and deserializes a JSON file.
pub(crate) fn read_json<T: serde::de::DeserializeOwned>(file: &Path) -> Result<T, DirectoryError> {
    serde_json::from_str(&read(file)?).map_err(|error| DirectoryError::Content {
        path: file.to_path_buf(),
        what: error.to_string(),
    })
}

/// Writes a file atomically, creating its parent folders.
pub fn write_atomic(path: &Path, bytes: &[u8]) -> Result<(), DirectoryError> {
    let folder = path.parent().unwrap_or(Path::new(""));
    fs::create_dir_all(folder).map_err(file_error("create", folder))?;
    storage::write(path, bytes).map_err(|failure| file_error("write", path)(failure.error))
}

/// Removes a file or folder, if it exists.
pub(crate) fn remove(path: &Path) -> Result<(), DirectoryError> {
    match fs::symlink_metadata(path) {
        Ok(metadata) if metadata.is_dir() => remove_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
    .map_err(file_error("remove", path))
}
