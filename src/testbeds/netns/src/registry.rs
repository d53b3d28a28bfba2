//! The registry of this user's labs: folders, locks, control sockets, and cleanup of dead labs.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::mem::ManuallyDrop;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Instant;

use nix::fcntl::{Flock, FlockArg};
use nix::sys::inotify::{AddWatchFlags, InitFlags, Inotify};

use super::lab_folder::{self, FolderKind};
use super::program::MountPoint;
use longhaul_agent::peer_version::PeerVersion;
use longhaul_core::log::OrLog;
use longhaul_core::storage;
use longhaul_testbed::TestbedError;
use longhaul_testbed::port::lock_file_name;
use longhaul_testbed::runtime_folder::{
    self, LOCK_TIMEOUT, create_root, in_folder, is_own_root, is_removal, make_root, remove_root,
    root,
};

/// Format version of a lab's directory. It also applies to directories without `lab.json`, which
/// contain only `control`, `hosts`, `lock` and `log`.
const FORMAT: &str = "longhaul/lab/v1";

/// Name of the symlink in a lab's folder to its programs' [`MountPoint`], which is removed with the
/// lab.
pub const MOUNT_POINT: &str = "at";

/// Name of the symlink in a lab's folder to its programs' temporary files, which are removed with
/// the lab.
pub(super) const SCRATCH: &str = "scratch";

/// Prefix of the name of the folder that [`SCRATCH`] points to.
pub(super) const SCRATCH_PREFIX: &str = "longhaul-lab-";

/// A lab's registry entry: its folder, and the lock that marks it as running.
pub(super) struct RegistryEntry {
    folder: PathBuf,
    /// The lab's lock file. It is never unlocked explicitly, so a free lock means that the lab's
    /// last process has exited.
    lock: ManuallyDrop<Flock<File>>,
}

/// Checks that `name` is a valid lab name. It is used as a folder name.
pub fn check_name(name: &str) -> Result<(), TestbedError> {
    let begins = name.starts_with(|first: char| first.is_ascii_alphanumeric() || first == '_');
    if begins
        && name.len() <= 64
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
    {
        Ok(())
    } else {
        let rule =
            "use up to 64 letters, digits, `.`, `_` and `-`, beginning with a letter or digit";
        Err(format!("invalid lab name `{name}`: {rule}").into())
    }
}

/// Returns the path of a lab's control socket. Fails if another user could have created it.
pub(super) fn socket_path(name: &str) -> Result<PathBuf, TestbedError> {
    check_name(name)?;
    let folder = runtime_folder::entry(name);
    match runtime_folder::check_entry(&folder) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(in_folder(&root())(error)),
        _ => Ok(folder.join("control")),
    }
}

/// Returns the registry directory of the lab `name`, which also lists its programs.
pub fn folder(name: &str) -> Result<PathBuf, TestbedError> {
    let mut folder = socket_path(name)?;
    folder.pop();
    Ok(folder)
}

impl RegistryEntry {
    /// Registers the lab `name`, replacing any files left by a dead lab of that name.
    pub(super) fn create(name: &str) -> Result<Self, TestbedError> {
        check_name(name)?;
        make_root()?;
        let folder = runtime_folder::entry(name);
        let entry = Self::acquire(&folder).map_err(in_folder(&folder))?;
        entry.ok_or_else(|| {
            let advice =
                format!("choose another --name, or stop it with `longhaul lab down {name}`");
            format!("a lab named `{name}` is already running; {advice}").into()
        })
    }

    /// Locks `folder`, retrying briefly unless a running lab owns it. Retries are needed because
    /// processes that list labs hold each lock for a moment, and may remove the directory.
    fn acquire(folder: &Path) -> io::Result<Option<Self>> {
        let deadline = Instant::now() + LOCK_TIMEOUT;
        loop {
            let is_last_try = Instant::now() >= deadline;
            let taken = match Self::try_acquire(folder) {
                Err(error) if is_removal(&error) && !is_last_try => None,
                taken => taken?,
            };
            let settled = taken.is_some() || is_last_try;
            if settled || UnixStream::connect(folder.join("control")).is_ok() {
                return Ok(taken);
            }
            std::thread::sleep(LOCK_TIMEOUT / 100);
        }
    }

    /// Tries once to lock `folder`. Returns `None` if another process holds the lock or has just
    /// removed the folder.
    fn try_acquire(folder: &Path) -> io::Result<Option<Self>> {
        // Another lab may have removed the root folder on exit.
        folder.parent().map_or(Ok(()), create_root)?;
        if FolderKind::read(folder) == FolderKind::Foreign {
            return Err(io::Error::new(
                io::ErrorKind::AlreadyExists,
                "it exists, and longhaul did not create it; choose another --name, or move it away",
            ));
        }
        fs::DirBuilder::new()
            .mode(0o700)
            .recursive(true)
            .create(folder)?;
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(false).mode(0o600);
        let lock = match options.open(folder.join("lock")) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            lock => lock?,
        };
        let Ok(lock) = Flock::lock(lock, FlockArg::LockExclusiveNonblock) else {
            return Ok(None);
        };
        if !is_same_file(&lock, folder) {
            return Ok(None);
        }
        // These are the files of a dead lab.
        remove_linked(folder);
        lab_folder::remove_contents(folder)?;
        Ok(Some(Self {
            folder: folder.to_owned(),
            lock: ManuallyDrop::new(lock),
        }))
    }

    /// Watches for the removal of the folder or its contents.
    pub(super) fn watch(&self) -> io::Result<LabFolderWatcher> {
        let notify = Inotify::init(InitFlags::IN_CLOEXEC | InitFlags::IN_NONBLOCK)?;
        let gone =
            AddWatchFlags::IN_DELETE | AddWatchFlags::IN_MOVED_FROM | AddWatchFlags::IN_MOVE_SELF;
        notify.add_watch(&self.folder, gone | AddWatchFlags::IN_DELETE_SELF)?;
        Ok(LabFolderWatcher {
            notify,
            socket: self.folder.join("control"),
        })
    }

    /// Writes `lab.json`, which tells other versions the folder's format and the version that runs
    /// the lab.
    pub(super) fn mark(&self) -> io::Result<()> {
        let note = serde_json::json!({ "format": FORMAT, "program": PeerVersion::own() });
        fs::write(self.folder.join(lab_folder::MARKER), format!("{note:#}\n"))
    }

    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }
}

pub(super) struct LabFolderWatcher {
    notify: Inotify,
    socket: PathBuf,
}

impl LabFolderWatcher {
    /// Returns a descriptor that becomes readable when a file is removed.
    pub(super) fn as_fd(&self) -> BorrowedFd<'_> {
        self.notify.as_fd()
    }

    /// Drains the pending file events, and returns `true` if the lab's control socket is gone.
    pub(super) fn is_lost(&self) -> bool {
        while self.notify.read_events().is_ok() {}
        !self.socket.exists()
    }
}

impl Drop for RegistryEntry {
    fn drop(&mut self) {
        // The folder may have been moved away, and its name taken by another lab.
        if is_same_file(&self.lock, &self.folder) || !self.folder.join("lock").exists() {
            remove(&self.folder);
        }
    }
}

fn is_same_file(lock: &File, folder: &Path) -> bool {
    let (Ok(held), Ok(named)) = (lock.metadata(), fs::metadata(folder.join("lock"))) else {
        return false;
    };
    held.ino() == named.ino()
}

/// A handle on a lab's lock file, for detecting from another process that the lab has ended.
pub(super) struct LivenessHandle(File);

impl LivenessHandle {
    /// Opens the lock file of the lab `name`, if there is one.
    pub(super) fn open(name: &str) -> Option<Self> {
        OpenOptions::new()
            .write(true)
            .open(runtime_folder::entry(name).join("lock"))
            .ok()
            .map(Self)
    }

    /// Returns `true` if all processes of the lab have exited: each holds the lock for its
    /// lifetime, even after the file is deleted.
    pub(super) fn has_ended(&self) -> bool {
        let Ok(handle) = self.0.try_clone() else {
            return false;
        };
        Flock::lock(handle, FlockArg::LockExclusiveNonblock).is_ok()
    }
}

/// Returns the sorted names of the running labs, and removes the entries of dead ones.
pub fn living() -> Vec<String> {
    let is_own_root = is_own_root(&root());
    let living = runtime_folder::entries()
        .filter(|entry| match FolderKind::read(&entry.path()) {
            FolderKind::Lab => true,
            FolderKind::Blank => is_own_root,
            FolderKind::Foreign => false,
        })
        .filter(|entry| !remove_if_dead(&entry.path()));
    let mut names: Vec<String> = living
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect();
    names.sort();
    names.dedup();
    names
}

/// Removes a lab's folder unless its lock is held. Returns `true` if the lab is dead.
fn remove_if_dead(folder: &Path) -> bool {
    let Ok(file) = OpenOptions::new().write(true).open(folder.join("lock")) else {
        // This succeeds only for an empty folder. Its creator was either killed before locking it,
        // or will retry.
        let _ = fs::remove_dir(folder);
        return true;
    };
    let Ok(lock) = Flock::lock(file, FlockArg::LockExclusiveNonblock) else {
        return false;
    };
    // A new lab may have taken the name since the file was opened.
    if !is_same_file(&lock, folder) {
        return true;
    }
    tracing::debug!("removing {}, as its lab has ended", folder.display());
    remove(folder);
    true
}

fn remove(folder: &Path) {
    if FolderKind::read(folder) == FolderKind::Foreign {
        return;
    }
    remove_linked(folder);
    // A command that is killed while it holds the delays leaves its lock file.
    let name = folder.file_name().unwrap_or_default().to_string_lossy();
    storage::discard_file(folder.with_file_name(lock_file_name("lab", &name)));
    lab_folder::remove(folder).or_log("cannot remove the lab's folder");
    // This succeeds only if no other lab is left. Do not use `root()` here, as inside a user
    // namespace the user appears to be root.
    if let Some(parent) = folder.parent() {
        remove_root(parent);
    }
}

/// Removes the temporary folders that a lab's folder links to.
fn remove_linked(folder: &Path) {
    if let Ok(at) = fs::read_link(folder.join(MOUNT_POINT)) {
        MountPoint::remove(&at);
    }
    if let Ok(scratch) = fs::read_link(folder.join(SCRATCH))
        && scratch
            .file_name()
            .is_some_and(|name| name.to_string_lossy().starts_with(SCRATCH_PREFIX))
    {
        storage::discard_all(&scratch);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Retries are needed because processes that list labs hold each lock briefly, and may remove
    /// the lab's directory.
    #[test]
    fn acquire_retries_briefly_held_lock() {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path().join("net");
        for removes in [false, true] {
            fs::create_dir_all(&folder).unwrap();
            let lock = File::create(folder.join("lock")).unwrap();
            let lock = Flock::lock(lock, FlockArg::LockExclusive).unwrap();
            assert!(RegistryEntry::try_acquire(&folder).unwrap().is_none());
            let observer = std::thread::spawn({
                let folder = folder.clone();
                move || {
                    if removes {
                        fs::remove_dir_all(&folder).unwrap();
                    }
                    drop(lock);
                }
            });
            let entry = RegistryEntry::acquire(&folder).unwrap();
            assert!(entry.is_some(), "removes: {removes}");
            observer.join().unwrap();
        }
        let entry = RegistryEntry::try_acquire(&folder).unwrap().unwrap();
        assert!(RegistryEntry::acquire(&folder).unwrap().is_none());
        drop(entry);
        assert!(!folder.exists());
    }

    #[test]
    fn removes_empty_folder_of_dead_lab() {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path().join("net");
        fs::create_dir(&folder).unwrap();
        assert!(remove_if_dead(&folder) && !folder.exists());
    }

    #[test]
    fn watch_detects_removed_socket() {
        let root = tempfile::tempdir().unwrap();
        let entry = RegistryEntry::try_acquire(&root.path().join("net"))
            .unwrap()
            .unwrap();
        let control = entry.folder().join("control");
        fs::write(&control, "").unwrap();
        let watch = entry.watch().unwrap();
        assert!(!watch.is_lost());
        fs::remove_file(control).unwrap();
        assert!(watch.is_lost());
    }

    #[test]
    fn lab_names_must_be_valid_folder_names() {
        for good in ["trade", "a.b-c_1", "9"] {
            assert!(check_name(good).is_ok(), "{good}");
        }
        for bad in ["", ".", "..", "a/b", "-x", "a b", &"x".repeat(65)] {
            assert!(check_name(bad).is_err(), "{bad}");
        }
    }
}
