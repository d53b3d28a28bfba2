//! [`RunMemory`]: the small state that a periodic command keeps from one run to the next, so that
//! it prints only what has changed.
//!
//! The state decides only what is printed. A lost or damaged one counts as a first run.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::log::OrLog;
use crate::random::fnv1a;
use crate::sanitize::shown_path;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug, thiserror::Error)]
pub enum MemoryError {
    #[error("there is no folder for the state of this command; set HOME or XDG_STATE_HOME")]
    NoFolder,
    #[error("cannot keep the state of this command in {}: {error}; check the folder, or set XDG_STATE_HOME", shown_path(.path))]
    File { path: PathBuf, error: io::Error },
}

/// The open state file of one job. Other runs of the job wait while it exists.
#[derive(Debug)]
pub struct RunMemory {
    file: File,
    path: PathBuf,
}

impl RunMemory {
    /// Opens the state that `command` keeps about `subject`, in the user's folder for such files.
    /// Waits up to `timeout` for an earlier run to end, and then goes on beside it.
    pub fn open(command: &str, subject: &str, timeout: Duration) -> Result<Self, MemoryError> {
        let name = format!("{command}-{:016x}.json", fnv1a(subject.bytes()));
        Self::open_at(state_folder()?.join(name), timeout)
    }

    fn open_at(path: PathBuf, timeout: Duration) -> Result<Self, MemoryError> {
        tracing::debug!("keeping the state of this command in {}", path.display());
        match open_locked(&path, timeout) {
            Ok(file) => Ok(Self { file, path }),
            Err(error) => Err(MemoryError::File { path, error }),
        }
    }

    /// Returns the state that the last run has saved.
    pub fn read<T: DeserializeOwned + Default>(&self) -> T {
        let bytes = fs::read(&self.path).or_log("cannot read the state");
        bytes
            .filter(|bytes| !bytes.is_empty())
            .and_then(|bytes| crate::json::from_slice(&bytes).or_log("the state is damaged"))
            .unwrap_or_default()
    }

    /// Replaces the state. Print the news first, so that a crash repeats them and never loses them.
    pub fn save(&self, state: &impl Serialize) -> Result<(), MemoryError> {
        // A new file would not have the lock.
        let written = serde_json::to_vec(state)
            .map_err(io::Error::from)
            .and_then(|bytes| {
                self.file.write_all_at(&bytes, 0)?;
                self.file.set_len(bytes.len() as u64)
            });
        written.map_err(|error| MemoryError::File {
            path: self.path.clone(),
            error,
        })
    }
}

fn state_folder() -> Result<PathBuf, MemoryError> {
    let given = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from);
    let folder = given
        .filter(|path| path.is_absolute())
        .or_else(|| Some(std::env::home_dir()?.join(".local/state")))
        .ok_or(MemoryError::NoFolder)?;
    Ok(folder.join("longhaul"))
}

fn open_locked(path: &Path, timeout: Duration) -> io::Result<File> {
    if let Some(folder) = path.parent() {
        fs::create_dir_all(folder)?;
    }
    let file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)?;

    let deadline = Instant::now() + timeout;
    loop {
        match file.try_lock() {
            Err(TryLockError::WouldBlock) if Instant::now() < deadline => {
                std::thread::sleep(POLL_INTERVAL);
            }
            // A run that hangs, or a file system without locks, must not stop the job.
            locked => {
                locked.or_log("going on without the lock of the state");
                return Ok(file);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn open(path: &Path) -> RunMemory {
        RunMemory::open_at(path.to_owned(), Duration::ZERO).unwrap()
    }

    #[test]
    fn state_outlasts_a_run_unless_it_is_damaged() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("new/job.json");
        assert_eq!(open(&path).read::<Vec<u8>>(), Vec::<u8>::new());

        open(&path).save(&[1, 2, 3]).unwrap();
        open(&path).save(&[4]).unwrap();
        assert_eq!(open(&path).read::<Vec<u8>>(), [4]);

        fs::write(&path, "[4").unwrap();
        assert_eq!(open(&path).read::<Vec<u8>>(), Vec::<u8>::new());
    }

    #[test]
    fn second_run_sees_the_state_of_the_first() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("job.json");
        let first = open(&path);

        let second = std::thread::spawn(move || {
            let memory = RunMemory::open_at(path, Duration::from_secs(600));
            memory.unwrap().read::<u8>()
        });
        first.save(&7).unwrap();
        drop(first);

        assert_eq!(second.join().unwrap(), 7);
    }

    #[test]
    fn hanging_run_does_not_stop_the_next() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("job.json");
        let hanging = open(&path);

        open(&path).save(&7).unwrap();

        assert_eq!(hanging.read::<u8>(), 7);
    }
}
