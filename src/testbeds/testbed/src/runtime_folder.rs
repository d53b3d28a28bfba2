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

/// The folder from before this process entered a user namespace.
static PINNED: OnceLock<PathBuf> = OnceLock::new();

/// Keeps the present folder for the rest of this process. Call it before entering a user
/// namespace, in which the user has another ID.
pub fn pin() {
    PINNED.get_or_init(find_root);
}

/// Returns the folder for this user's labs.
pub fn root() -> PathBuf {
    PINNED.get().cloned().unwrap_or_else(find_root)
}

/// The folder depends on the user ID, as cron and sudo lack a login's variables. A login's own
/// folder would also vanish at logout.
fn find_root() -> PathBuf {
    let enclosing = crate::node_marker::enclosing_folder().and_then(Path::parent);
    if let Some(path) = std::env::var_os(ROOT_VARIABLE) {
        return path.into();
    }
    if let Some(path) = enclosing.filter(|path| usable(path)) {
        return path.to_owned();
    }

    let mut uid = Uid::effective().as_raw();
    let given = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
    if let Some(path) = given.filter(|path| path.is_absolute() && usable(path)) {
        // Inside a user namespace, only the name of the login's folder has the real ID.
        match login_uid(&path) {
            Some(real) => uid = real,
            None => return path.join("longhaul"),
        }
    }

    // The root user of a user namespace, as inside a lab, cannot write to /run.
    if uid == 0 && access("/run", AccessFlags::W_OK).is_ok() {
        "/run/longhaul".into()
    } else {
        format!("/tmp/longhaul-{uid}").into()
    }
}

fn login_uid(folder: &Path) -> Option<u32> {
    folder
        .strip_prefix("/run/user")
        .ok()?
        .to_str()?
        .parse()
        .ok()
}

/// Lists the contents of the folder, if it is safe to use.
pub fn entries() -> impl Iterator<Item = fs::DirEntry> {
    let root = root();
    let listing = check_root(&root).and_then(|()| fs::read_dir(root));
    listing.into_iter().flatten().flatten()
}

pub fn entry(name: &str) -> PathBuf {
    root().join(name)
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
