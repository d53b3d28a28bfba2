//! The lock that keeps two commands from writing to one run directory.

use std::fs::{self, File, TryLockError};
use std::path::Path;

use super::error::{DirectoryError, UnusableFolderReason};
use super::file_operations::file_error;

/// An exclusive lock on a run directory, released on drop or when the process exits.
#[derive(Debug)]
#[must_use]
pub struct RunLock {
    _directory: File,
}

impl RunLock {
    /// Creates the directory if it is missing, and locks it without waiting.
    ///
    /// File systems that cannot lock a directory, such as NFS, are used without a lock.
    pub fn acquire(path: &Path) -> Result<Self, DirectoryError> {
        if path.is_file() {
            return Err(DirectoryError::Taken(path.to_path_buf()));
        }
        fs::create_dir_all(path).map_err(file_error("create", path))?;
        let directory = File::open(path).map_err(file_error("open", path))?;
        if let Err(TryLockError::WouldBlock) = directory.try_lock() {
            return Err(UnusableFolderReason::Locked.at(path));
        }
        Ok(Self {
            _directory: directory,
        })
    }
}
