//! A folder with a short path, at which a trial's programs see their node's files.
//!
//! Outside the programs' mount namespaces, the folder contains only a lock file, which lets later
//! runs detect that its creator was killed.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use longhaul_core::storage;
use tempfile::TempDir;

/// Parent directory of the mount points. It must be short, as socket paths are limited to 107
/// bytes, and accessible to other users.
const BASE: &str = "/tmp";

const PREFIX: &str = "lhrun";

const LOCK: &str = "lock";

pub struct MountPoint {
    folder: TempDir,
    _lock: File,
}

impl MountPoint {
    pub fn new() -> io::Result<Self> {
        let temporary = PathBuf::from(BASE);
        let base = if temporary.is_dir() {
            temporary
        } else {
            std::env::temp_dir()
        };
        // A guest kernel sees the host's folders, but not their locks. Removing them would draw on
        // its random numbers, so that other runs on the host would change a seeded trial.
        if std::env::var_os("LONGHAUL_VIRTUAL").is_none() {
            remove_abandoned(&base);
        }
        loop {
            let folder = tempfile::Builder::new().prefix(PREFIX).tempdir_in(&base)?;
            let path = folder.path().join(LOCK);
            let lock = File::create(&path)?;
            lock.lock()?;
            // Another run may have removed it as abandoned before it was locked.
            if path.exists() {
                return Ok(Self {
                    folder,
                    _lock: lock,
                });
            }
        }
    }

    pub fn path(&self) -> &Path {
        self.folder.path()
    }

    /// Removes a mount point after its programs have exited. Does nothing if `path` is any other
    /// directory.
    pub(crate) fn remove(path: &Path) {
        let name = path.file_name().unwrap_or_default();
        if name.to_string_lossy().starts_with(PREFIX) {
            storage::discard_file(path.join(LOCK));
            let _ = fs::remove_dir(path);
        }
    }
}

fn has_only_lock(folder: &Path) -> bool {
    !folder.is_symlink()
        && fs::read_dir(folder).is_ok_and(|entries| entries.count() == 1)
        && fs::symlink_metadata(folder.join(LOCK))
            .is_ok_and(|lock| lock.is_file() && lock.len() == 0)
}

fn remove_abandoned(base: &Path) {
    for entry in fs::read_dir(base).into_iter().flatten().flatten() {
        if !entry.file_name().to_string_lossy().starts_with(PREFIX) || !has_only_lock(&entry.path())
        {
            continue;
        }
        let path = entry.path().join(LOCK);
        let is_abandoned = File::open(&path).is_ok_and(|lock| lock.try_lock().is_ok());
        if is_abandoned {
            // Another run may be removing it concurrently.
            storage::discard_file(path);
            let _ = fs::remove_dir(entry.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn create_lock(base: &Path, name: &str) -> File {
        let folder = base.join(name);
        fs::create_dir(&folder).expect("made");
        File::create(folder.join(LOCK)).expect("made")
    }

    #[test]
    fn removes_only_abandoned_mount_points() {
        let base = tempfile::tempdir().expect("a folder");
        let held = create_lock(base.path(), "lhrun1");
        let abandoned = create_lock(base.path(), "lhrun2");
        let foreign = create_lock(base.path(), "other");
        held.lock().expect("locked");
        drop((abandoned, foreign));
        remove_abandoned(base.path());
        let exists = ["lhrun1", "lhrun2", "other"].map(|name| base.path().join(name).exists());
        assert_eq!(exists, [true, false, true]);
    }
}
