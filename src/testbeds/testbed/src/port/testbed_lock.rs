//! The lock file that gives one command exclusive use of a local lab or compose project.
//!
//! The agents' daemons also refuse a second command, but they are not yet running while a project
//! starts. The file is in the runtime directory, and becomes stale when its process exits.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use serde::{Deserialize, Serialize};

use super::DelayHolder;
use crate::runtime_folder::{check_entry, entries, entry, make_root, remove_root, root};
use crate::{ErrorKind, Testbed, TestbedError};
use longhaul_agent::interface_lock::user_name;
use longhaul_agent::matrix_owner::machine_name;
use longhaul_agent::replay::now_ns;
use longhaul_core::sanitize::OneLine;
use nix::unistd::Uid;

/// Environment variable through which `longhaul ci` shares its lock with the commands that its test
/// runs.
pub const HOLDER_VARIABLE: &str = "LONGHAUL_HOLDER";

/// How long to wait for another command to release the testbed. This is enough for a command that
/// applies detached delays and exits.
const TIMEOUT: Duration = Duration::from_secs(8);

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Returns the description that identifies this command as a lock owner.
pub fn this_command(verb: &str) -> DelayHolder {
    let token = std::env::var(HOLDER_VARIABLE)
        .ok()
        .filter(|token| !token.is_empty());
    DelayHolder {
        by: format!("`longhaul {verb}` of {}", own_name()),
        token: token.unwrap_or_else(|| format!("{}-{:x}", std::process::id(), now_ns())),
    }
}

/// Claims a testbed's nodes for `holder`, waiting briefly if another command has claimed them.
pub fn wait_for_hold(testbed: &mut dyn Testbed, holder: &DelayHolder) -> Result<(), TestbedError> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match testbed
            .sessions()
            .map_or(Ok(()), |sessions| sessions.hold(holder))
        {
            Err(error) if error.kind() == ErrorKind::Held && Instant::now() < deadline => {
                std::thread::sleep(POLL_INTERVAL);
            }
            held => return held,
        }
    }
}

/// Returns the error for a command that finds `what` held by another command.
pub fn held_error(what: &str, by: &str, since: &str) -> TestbedError {
    TestbedError::new(
        ErrorKind::Held,
        format!(
            "{what} is held by {} since {}; stop that first, or change the delays with `longhaul \
             set`",
            OneLine(by),
            OneLine(since)
        ),
    )
}

#[derive(Debug, Serialize, Deserialize)]
struct LockFileContents {
    holder: DelayHolder,
    since: String,
    #[serde(flatten)]
    settings: LockOwnerSettings,
}

/// A held lock file. Dropping it removes the file.
#[derive(Debug)]
pub struct TestbedLock {
    file: File,
    path: PathBuf,
}

/// Returns the name of a lock file. The `@` keeps it distinct from any lab name.
pub fn lock_file_name(kind: &str, name: &str) -> String {
    format!("held-{kind}@{}", name.replace('/', "_"))
}

fn path_of(kind: &str, name: &str) -> PathBuf {
    entry(&lock_file_name(kind, name))
}

/// Reads a lock file. Returns `None` unless its holder is still running.
fn read(path: &Path) -> Option<LockFileContents> {
    check_entry(path).ok()?;
    let file = File::open(path).ok()?;
    matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock))
        .then(|| longhaul_core::json::from_reader(io::BufReader::new(file)).ok())?
}

impl TestbedLock {
    /// Acquires the lock file of a testbed. Returns `None` if the lock is already held under the
    /// same owner token.
    pub fn acquire(
        kind: &str,
        name: &str,
        holder: &DelayHolder,
        settings: LockOwnerSettings,
    ) -> Result<Option<Self>, TestbedError> {
        let path = std::path::absolute(path_of(kind, name)).map_err(|error| error.to_string())?;
        let contents = LockFileContents {
            holder: holder.clone(),
            since: humantime::format_rfc3339_seconds(SystemTime::now()).to_string(),
            settings,
        };
        let deadline = Instant::now() + TIMEOUT;
        loop {
            make_root()?;
            let is_late = Instant::now() > deadline;
            match Self::try_acquire(&path, &contents) {
                Ok(Some(lock)) => return Ok(Some(lock)),
                // Another command may have removed the empty folder just now.
                Err(error) if error.kind() != io::ErrorKind::NotFound || is_late => {
                    return Err(format!("cannot lock {}: {error}", path.display()).into());
                }
                _ => {}
            }
            match read(&path) {
                Some(other) if other.holder.token == holder.token => return Ok(None),
                Some(other) if is_late => {
                    let what = format!("{kind} `{name}`");
                    return Err(held_error(&what, &other.holder.by, &other.since));
                }
                None if is_late => {
                    let message = format!("another process has locked {}", path.display());
                    return Err(TestbedError::new(ErrorKind::Held, message));
                }
                _ => std::thread::sleep(POLL_INTERVAL),
            }
        }
    }

    fn try_acquire(path: &Path, contents: &LockFileContents) -> io::Result<Option<Self>> {
        let file = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open(path)?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Ok(None),
            Err(TryLockError::Error(error)) => return Err(error),
        }
        let mut lock = Self {
            file,
            path: path.to_owned(),
        };
        if !lock.is_current() {
            return Err(io::ErrorKind::NotFound.into());
        }
        lock.file.set_len(0)?;
        lock.file.write_all(&serde_json::to_vec(contents)?)?;
        Ok(Some(lock))
    }

    /// Returns the settings of the command that holds the testbed, if there is one.
    pub fn holder_of(kind: &str, name: &str) -> Option<LockOwnerSettings> {
        read(&path_of(kind, name)).map(|contents| contents.settings)
    }

    /// Returns the settings of the commands that hold other testbeds of this kind than `name`.
    pub fn other_holders(kind: &str, name: &str) -> Vec<LockOwnerSettings> {
        let prefix = lock_file_name(kind, "");
        let own = lock_file_name(kind, name);
        entries()
            .filter_map(|entry| entry.file_name().into_string().ok())
            .filter(|file| file.starts_with(&prefix) && *file != own)
            .filter_map(|file| read(&entry(&file)))
            .map(|contents| contents.settings)
            .collect()
    }

    /// Removes the lock file, which tells the owning command that its delays are being cleared.
    /// Returns `true` if the lock had an owner.
    pub fn revoke(kind: &str, name: &str) -> bool {
        let path = path_of(kind, name);
        let is_held = read(&path).is_some();
        if check_entry(&path).is_ok() && fs::remove_file(path).is_ok() {
            remove_root(&root());
        }
        is_held
    }

    /// Returns `true` if the lock has not been revoked.
    pub fn is_current(&self) -> bool {
        match (self.file.metadata(), fs::metadata(&self.path)) {
            (Ok(held), Ok(named)) => held.ino() == named.ino(),
            _ => false,
        }
    }
}

/// The settings of the lock's owner that other commands need.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct LockOwnerSettings {
    /// The region of the containers that have no label for it.
    pub default_region: Option<String>,
    pub host_region: Option<String>,
    /// The address of the engine whose new containers the owner takes for its own.
    pub adopts_from: Option<String>,
}

impl Drop for TestbedLock {
    fn drop(&mut self) {
        if self.is_current()
            && fs::remove_file(&self.path).is_ok()
            && let Some(root) = self.path.parent()
        {
            remove_root(root);
        }
    }
}

/// Returns the name by which other commands see this one while it owns a host lock.
pub fn own_name() -> String {
    let machine = machine_name();
    format!(
        "user {} on {machine} (process {})",
        user_name(Uid::current()),
        std::process::id()
    )
}
