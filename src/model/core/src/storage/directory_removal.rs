//! Removes files and directories, also those that other programs have written to.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// Removes a directory recursively, including read-only subdirectories. The caller must know that
/// longhaul created it.
pub fn remove_all(folder: &Path) -> io::Result<()> {
    if fs::symlink_metadata(folder)?.is_dir() {
        make_writable(folder);
    }
    fs::remove_dir_all(folder)
}

/// Like [`remove_all`] for a directory that may be missing, and only logs a failure.
pub fn discard_all(folder: impl AsRef<Path>) {
    log_failure(folder.as_ref(), remove_all(folder.as_ref()));
}

/// Removes a file that may be missing, and only logs a failure.
pub fn discard_file(file: impl AsRef<Path>) {
    log_failure(file.as_ref(), fs::remove_file(file.as_ref()));
}

fn log_failure(path: &Path, removal: io::Result<()>) {
    if let Err(error) = removal
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::debug!("cannot remove {}: {error}", path.display());
    }
}

/// Makes a directory tree writable by its owner, without following symlinks. Errors surface later,
/// on removal.
fn make_writable(folder: &Path) {
    let _ = fs::set_permissions(folder, Permissions::from_mode(0o700));
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    for entry in entries {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            make_writable(&entry.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn removes_read_only_directories_without_following_symlinks() {
        let folder = tempfile::tempdir().expect("a folder");
        let work = folder.path().join("work");
        let outside = folder.path().join("outside");
        let cache = work.join("cache/module");
        for made in [&cache, &outside] {
            fs::create_dir_all(made).expect("made");
            fs::write(made.join("file"), "x").expect("written");
        }
        symlink(&outside, work.join("link")).expect("linked");
        for closed in [&cache, &work.join("cache"), &outside] {
            fs::set_permissions(closed, Permissions::from_mode(0o555)).expect("closed");
        }
        remove_all(&work).expect("removed");
        assert!(!work.exists());
        let mode = fs::metadata(&outside).expect("kept").permissions().mode();
        assert_eq!(mode & 0o777, 0o555);
        make_writable(&outside);
    }
}
