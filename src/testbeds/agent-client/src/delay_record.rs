//! A file, stored next to the lab directories, that records container delays which outlast the
//! command that applied them.
//!
//! The record outlives the containers and their agents, so it distinguishes lost delays from
//! cleared ones. The follower (the background process that watches the containers) holds the file's
//! lock, and exits when the file is removed.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use serde::{Deserialize, Serialize};

use crate::inventory::{Host, Inventory};
use longhaul_core::log::OrLog;
use longhaul_core::remedy;
use longhaul_core::storage;
use longhaul_testbed::TestbedError;
use longhaul_testbed::port::DelayGap;
use longhaul_testbed::runtime_folder::{check_entry, entries, entry, make_root, remove_root};

const FORMAT: &str = "longhaul/containers/v1";

const FILE_PREFIX: &str = "containers@";

/// Time to wait for the background process that watches containers to exit. It may be blocked on a
/// container engine.
const TIMEOUT: Duration = Duration::from_secs(40);

/// Number of recent gaps that are kept beside a record.
const KEPT_GAPS: usize = 5;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The delays that should currently be applied to a testbed's containers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DelayRecord {
    format: String,
    pub until: SystemTime,
    /// Names of the delayed containers.
    pub containers: Vec<String>,
    /// The region of this machine, if it is a node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host_region: Option<String>,
    /// The entries of the lists of `--containers` that share the follower.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub listed: Vec<ListedContainer>,
}

/// A container as one command has listed it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedContainer {
    pub host: Host,
    pub until: SystemTime,
    /// False if the command has set rules without an applied network.
    pub has_network: bool,
}

impl ListedContainer {
    pub fn is_in(&self, inventory: &Inventory) -> bool {
        inventory
            .hosts
            .iter()
            .any(|host| host.name == self.host.name)
    }
}

/// A record whose file lock this process holds.
#[derive(Debug)]
pub struct LockedRecord {
    file: File,
    path: PathBuf,
    gap_file: File,
    gaps: Vec<String>,
}

/// Returns the path of a testbed's record. The `@` keeps it distinct from any lab name.
fn path_of(testbed: &str) -> PathBuf {
    entry(&format!("{FILE_PREFIX}{}", testbed.replace('/', "_")))
}

/// Opens a testbed's record, unless another user could have written it.
fn open(testbed: &str) -> Option<File> {
    let path = path_of(testbed);
    check_entry(&path).ok()?;
    File::open(path).ok()
}

fn gaps_beside(record: &Path) -> PathBuf {
    let mut path = record.as_os_str().to_owned();
    path.push("@gaps");
    path.into()
}

fn remove(path: &Path) -> io::Result<()> {
    storage::discard_file(gaps_beside(path));
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    if let Some(root) = path.parent() {
        remove_root(root);
    }
    Ok(())
}

impl DelayRecord {
    /// Reads the record of a testbed, unless it has expired.
    pub fn read(testbed: &str) -> Option<Self> {
        let record: Self =
            longhaul_core::json::from_reader(io::BufReader::new(open(testbed)?)).ok()?;
        (record.until > SystemTime::now()).then_some(record)
    }

    /// Returns the names under which records may exist.
    pub fn testbeds() -> Vec<String> {
        entries()
            .filter_map(|entry| entry.file_name().into_string().ok())
            .filter_map(|name| name.strip_prefix(FILE_PREFIX).map(str::to_owned))
            .collect()
    }

    /// Returns a line for each of the last gaps that the follower has seen.
    pub fn gaps(testbed: &str) -> Vec<String> {
        let text = Self::read(testbed)
            .and_then(|_| fs::read_to_string(gaps_beside(&path_of(testbed))).ok());
        text.unwrap_or_default()
            .lines()
            .map(str::to_owned)
            .collect()
    }

    /// Writes and locks a new record for a testbed, stopping the background process that holds the
    /// previous one.
    pub fn hold(
        testbed: &str,
        containers: Vec<String>,
        stay: Duration,
    ) -> Result<LockedRecord, TestbedError> {
        Self::hold_with(testbed, containers, None, Vec::new(), stay)
    }

    pub fn hold_with(
        testbed: &str,
        containers: Vec<String>,
        host_region: Option<&str>,
        listed: Vec<ListedContainer>,
        stay: Duration,
    ) -> Result<LockedRecord, TestbedError> {
        Self::end(testbed)?;
        make_root()?;
        let record = Self {
            format: FORMAT.to_owned(),
            until: SystemTime::now() + stay,
            containers,
            host_region: host_region.map(str::to_owned),
            listed,
        };
        let path = path_of(testbed);
        LockedRecord::create(&path, &record)
            .map_err(remedy::writing)
            .map_err(|error| format!("cannot write {}: {error}", path.display()).into())
    }

    /// Removes a testbed's record and waits for the background process that holds it to exit.
    /// Returns `true` if there was a record.
    pub fn end(testbed: &str) -> Result<bool, TestbedError> {
        let Some(file) = open(testbed) else {
            return Ok(false);
        };
        let path = path_of(testbed);
        remove(&path).map_err(|error| format!("cannot remove {}: {error}", path.display()))?;
        let deadline = Instant::now() + TIMEOUT;
        while matches!(file.try_lock(), Err(TryLockError::WouldBlock)) {
            if Instant::now() > deadline {
                return Err(format!(
                    "the process `lh-follower` of testbed `{testbed}` did not exit within {TIMEOUT:?}; kill it and try again"
                )
                .into());
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(true)
    }
}

impl LockedRecord {
    /// Writes `record` to `path` atomically and keeps the file locked.
    fn create(path: &Path, record: &DelayRecord) -> io::Result<Self> {
        let mut new = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(path))?;
        new.as_file().lock()?;
        new.write_all(&serde_json::to_vec(record)?)?;
        Ok(Self {
            file: new.persist(path)?,
            gap_file: File::create(gaps_beside(path))?,
            gaps: Vec::new(),
            // Store an absolute path, as the follower changes its working directory.
            path: std::path::absolute(path)?,
        })
    }

    /// Saves a gap for `status`, as the follower has no output.
    pub fn save_gap(&mut self, gap: &DelayGap) -> io::Result<()> {
        if self.gaps.len() == KEPT_GAPS {
            self.gaps.remove(0);
        }
        self.gaps.push(format!("warning: {gap}\n"));
        let text = self.gaps.concat();
        self.gap_file.write_all_at(text.as_bytes(), 0)?;
        self.gap_file.set_len(text.len() as u64)
    }

    /// Returns `true` if the record has been neither removed nor replaced.
    pub fn is_current(&self) -> bool {
        let (Ok(held), Ok(named)) = (self.file.metadata(), fs::metadata(&self.path)) else {
            return false;
        };
        held.ino() == named.ino()
    }

    /// Removes the record of delays that have expired.
    pub fn expire(&self) {
        if self.is_current() {
            // A failure is harmless, as readers ignore an expired record.
            remove(&self.path).or_log("cannot remove the record of the delays");
        }
    }
}
