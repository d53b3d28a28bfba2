//! The folder that holds this user's labs, locks and records while they are in use.

use crate::TestbedError;
use crate::error::system;
use nix::unistd::{AccessFlags, Uid, access};
use std::fs::{self};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

pub const ROOT_VARIABLE: &str = "LONGHAUL_RUNTIME_DIR";

/// File mode of a registry directory that longhaul created. The sticky bit distinguishes it from
/// one that the user created, which must not be removed.
const OWN_ROOT: u32 = 0o1700;

/// How long to retry locking a lab's name. Processes that list labs may hold the lock briefly.
pub const LOCK_TIMEOUT: Duration = Duration::from_millis(500);

/// The folders from before this process entered a user namespace.
static PINNED: OnceLock<(PathBuf, Option<PathBuf>)> = OnceLock::new();

/// Keeps the present folders for the rest of this process. Call it before entering a user
/// namespace, in which the user has another ID.
pub fn pin() {
    PINNED.get_or_init(find_candidates);
}

/// Returns the folder for this user's new labs.
pub fn root() -> PathBuf {
    candidates().0
}

fn candidates() -> (PathBuf, Option<PathBuf>) {
    PINNED.get().cloned().unwrap_or_else(find_candidates)
}

/// Returns the folder for new labs, and the one that logins used up to version 0.6.0.
///
/// The folder depends on the user ID, as cron and sudo lack a login's variables. A login's own
/// folder would also vanish at logout.
fn find_candidates() -> (PathBuf, Option<PathBuf>) {
    let enclosing = crate::node_marker::enclosing_folder().and_then(Path::parent);
    if let Some(path) = std::env::var_os(ROOT_VARIABLE) {
        return (path.into(), None);
    }
    if let Some(path) = enclosing.filter(|path| usable(path)) {
        return (path.to_owned(), None);
    }

    let mut uid = Uid::effective().as_raw();
    let given = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
    if let Some(path) = given.filter(|path| path.is_absolute() && usable(path)) {
        // Inside a user namespace, only the name of the login's folder has the real ID.
        match login_uid(&path) {
            Some(real) => uid = real,
            None => return (path.join("longhaul"), None),
        }
    }

    // The root user of a user namespace, as inside a lab, cannot write to /run.
    let root = if uid == 0 && access("/run", AccessFlags::W_OK).is_ok() {
        "/run/longhaul".to_owned()
    } else {
        format!("/tmp/longhaul-{uid}")
    };
    (
        root.into(),
        Some(format!("/run/user/{uid}/longhaul").into()),
    )
}

fn login_uid(folder: &Path) -> Option<u32> {
    folder
        .strip_prefix("/run/user")
        .ok()?
        .to_str()?
        .parse()
        .ok()
}

/// Returns all folders in which this user may have labs.
pub fn roots() -> impl Iterator<Item = PathBuf> {
    let (root, former) = candidates();
    [root].into_iter().chain(former)
}

fn trusted_roots() -> impl Iterator<Item = PathBuf> {
    roots().filter(|root| check_root(root).is_ok())
}

/// Lists the contents of the folders that are safe to use.
pub fn entries() -> impl Iterator<Item = fs::DirEntry> {
    trusted_roots().flat_map(fs::read_dir).flatten().flatten()
}

/// Returns the path of the entry `name`, or else the one at which to create it.
pub fn entry(name: &str) -> PathBuf {
    let mut paths = trusted_roots().map(|root| root.join(name));
    paths
        .find(|path| path.exists())
        .unwrap_or_else(|| root().join(name))
}

/// Fails if another user could have created an [`entry`].
pub fn check_entry(path: &Path) -> io::Result<()> {
    check_root(path.parent().unwrap_or(path))
}

/// Returns `true` if a runtime directory belongs to this user. `su` and `sudo` leave another user's
/// directory in the environment.
fn usable(path: &Path) -> bool {
    fs::metadata(path)
        .is_ok_and(|metadata| metadata.is_dir() && metadata.uid() == Uid::effective().as_raw())
}

pub fn in_folder(path: &Path) -> impl FnOnce(io::Error) -> TestbedError {
    system(format!("cannot use the lab's folder {}", path.display()))
}

pub fn make_root() -> Result<(), TestbedError> {
    let path = root();
    let deadline = Instant::now() + LOCK_TIMEOUT;
    loop {
        match create_root(&path).and_then(|()| check_root(&path)) {
            Err(error) if is_removal(&error) && Instant::now() < deadline => {
                std::thread::sleep(LOCK_TIMEOUT / 100);
            }
            made => return made.map_err(in_folder(&path)),
        }
    }
}

pub fn create_root(path: &Path) -> io::Result<()> {
    fs::DirBuilder::new()
        .mode(OWN_ROOT)
        .recursive(true)
        .create(path)
}

/// Returns `true` if creating a folder may have failed because another lab, on exit, removed it at
/// the same moment.
pub fn is_removal(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::NotFound | io::ErrorKind::AlreadyExists
    )
}

/// Fails unless only this user can write to `path`. Otherwise another user could plant a lab there.
pub fn check_root(path: &Path) -> io::Result<()> {
    let metadata = fs::symlink_metadata(path)?;
    let is_private = metadata.is_dir()
        && metadata.uid() == Uid::effective().as_raw()
        && metadata.mode() & 0o022 == 0;
    if is_private {
        Ok(())
    } else {
        Err(io::Error::other(
            "the folder belongs to another user, or is writable by others",
        ))
    }
}

/// Removes the registry directory if it is empty. A directory set with `LONGHAUL_RUNTIME_DIR` is
/// removed only if longhaul created it.
pub fn remove_root(path: &Path) {
    if is_own_root(path) {
        let _ = fs::remove_dir(path);
    }
}

pub fn is_own_root(path: &Path) -> bool {
    std::env::var_os(ROOT_VARIABLE).is_none() || is_own(path)
}

pub fn is_own(root: &Path) -> bool {
    // The set-group-ID bit may be inherited.
    fs::metadata(root).is_ok_and(|metadata| metadata.mode() & 0o1777 == OWN_ROOT)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn distinguishes_user_created_registry_directory() {
        let given = tempfile::tempdir().unwrap();
        let created = given.path().join("run");
        create_root(given.path()).unwrap();
        create_root(&created).unwrap();
        assert!(!is_own(given.path()) && is_own(&created));
    }
}
