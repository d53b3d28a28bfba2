//! File operations that report failures as a [`DirectoryError`].

use std::fs;
use std::io;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt, symlink};
use std::path::Path;

use super::error::DirectoryError;
use longhaul_core::limited_reader::LimitedReader;
use longhaul_core::log::OrLog;
use longhaul_core::remedy;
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
    LimitedReader::open(path)
        .and_then(io::read_to_string)
        .map_err(file_error("read", path))
}

/// Reads and deserializes a JSON file.
pub(crate) fn read_json<T: serde::de::DeserializeOwned>(file: &Path) -> Result<T, DirectoryError> {
    longhaul_core::json::from_str(&read(file)?).map_err(|error| DirectoryError::Content {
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

/// Writes a file atomically with the permission bits of `original`. It is private until then.
pub(super) fn write_like(
    original: &fs::Metadata,
    path: &Path,
    mut content: impl io::Read,
) -> io::Result<()> {
    let folder = path.parent().unwrap_or(Path::new(""));
    fs::create_dir_all(folder)?;
    // `storage::sweep` removes unlocked files with such names.
    let mut file = tempfile::Builder::new()
        .prefix(".longhaul-")
        .suffix(".part")
        .tempfile_in(folder)?;
    let _ = file.as_file().try_lock();
    io::copy(&mut content, file.as_file_mut())?;
    let mode = original.permissions().mode() & 0o777;
    // Some file systems have no modes. The copy then stays as it was created.
    file.as_file()
        .set_permissions(fs::Permissions::from_mode(mode))
        .or_log("cannot set the mode of a copy");
    file.persist(path)?;
    Ok(())
}

/// Copies a file with its mode, following symbolic links.
pub(super) fn copy_file(from: &Path, to: &Path) -> Result<(), DirectoryError> {
    fs::File::open(from)
        .and_then(|file| write_like(&file.metadata()?, to, file))
        .map_err(file_error("copy", from))
}

/// Copies a file, link or folder, if it exists. No copy is more accessible than its original.
pub(super) fn copy(from: &Path, to: &Path) -> Result<(), DirectoryError> {
    let metadata = match fs::symlink_metadata(from) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        metadata => metadata
            .map_err(|error| remedy::reading(from, error))
            .map_err(file_error("read", from))?,
    };
    if metadata.is_file() {
        return copy_file(from, to);
    }
    let parent = to.parent().unwrap_or(Path::new(""));
    fs::create_dir_all(parent).map_err(file_error("create", parent))?;
    if metadata.is_symlink() {
        let target = fs::read_link(from).map_err(file_error("read", from))?;
        symlink(target, to).map_err(file_error("copy", from))?;
    } else if metadata.is_dir() {
        let mode = (metadata.permissions().mode() & 0o777) | 0o700;
        fs::DirBuilder::new()
            .recursive(true)
            .mode(mode)
            .create(to)
            .map_err(file_error("create", to))?;
        for entry in fs::read_dir(from).map_err(file_error("list", from))? {
            let name = entry.map_err(file_error("list", from))?.file_name();
            copy(&from.join(&name), &to.join(&name))?;
        }
    }
    Ok(())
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
