//! [`StateFile`]: a manager's persistent state, kept in an append-only file that is rewritten at
//! each snapshot.

mod legacy_upgrade;
mod line_format;
mod membership_change;

use std::ffi::OsString;
use std::fmt::Display;
use std::fs::{File, OpenOptions};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};

use longhaul_consensus::raft::{PersistentState, StateRecord};
use longhaul_consensus::{DomainModel, NamedMigration};
use longhaul_core::storage;

use self::line_format::{Checksum, FileHeader, StateFileReader};

/// Advice appended to every error about a damaged state.
const RECOVERY_ADVICE: &str = "the state file is damaged. Stop all managers, replace it with the \
    state file whose last line has the highest term and index, and restart them. Alternatively, \
    delete the state files of all managers, which loses all migrations";

/// The configured consensus group that a manager belongs to.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ConsensusGroup<'a> {
    pub(crate) domains: &'a DomainModel,
    pub(crate) own: usize,
    /// The manager's view file, if any.
    pub(crate) view: Option<&'a Path>,
}

/// The file in which a manager persists its records.
#[derive(Debug)]
pub(crate) struct StateFile {
    /// The canonical path, so that replacing the file preserves symbolic links to it.
    path: PathBuf,
    file: File,
    head: FileHeader,
    /// Length of the file up to the last complete record.
    length: u64,
    sum: Checksum,
    /// True if records are synced with fsync, so that they survive a power loss. They survive a
    /// killed process either way.
    sync: bool,
}

/// The result of opening a state file.
#[derive(Debug)]
pub(crate) struct OpenedStateFile {
    pub(crate) state_file: StateFile,
    /// All stored records merged into one. Empty for a new state file.
    pub(crate) records: Vec<StateRecord>,
    /// Number of records read from the file. It differs each time the manager starts.
    pub(crate) read: u64,
    /// The migrations found while upgrading a version 1 state file.
    pub(crate) renamed: Vec<NamedMigration>,
}

impl StateFile {
    /// Opens or creates the state file. A partly written last line is truncated, which is safe
    /// because messages are sent only after the records they depend on are stored.
    pub(crate) fn open(
        path: &Path,
        sync: bool,
        group: ConsensusGroup<'_>,
    ) -> anyhow::Result<OpenedStateFile> {
        let file = open_locked(path)?;
        let mut persistent = PersistentState::default();
        let mut reader = StateFileReader::default();
        let (length, read) = read(path, &file, &mut reader, &mut persistent, group)?;
        file.set_len(length).with_context(|| cannot_open(path))?;
        let names = &group.domains.names;
        let canonical = std::fs::canonicalize(path).with_context(|| cannot_open(path))?;
        // Remove the temporary file left by a manager that was killed during a snapshot. The lock
        // ensures that it is not in use.
        storage::discard_file(temp_path(&canonical));
        let state_file = Self {
            path: canonical,
            file,
            head: FileHeader::new(names),
            length,
            sum: reader.sum,
            sync,
        };
        let mut opened = OpenedStateFile {
            state_file,
            records: Vec::new(),
            read,
            renamed: Vec::new(),
        };
        let before = reader.head.map(|head| head.managers);
        if read > 0 {
            let mut record = persistent.record();
            match &before {
                Some(before) => {
                    let vote = membership_change::remap_vote(record.vote, before, names, group.own);
                    let path = opened.state_file.path.display();
                    record.vote = vote.map_err(|reason| anyhow::anyhow!("{path}: {reason}"))?;
                }
                None => {
                    opened.renamed =
                        legacy_upgrade::upgrade(&opened.state_file.path, group, &mut record)?;
                }
            }
            opened.records.push(record);
        }
        if before.as_ref() != Some(names) {
            let written = opened.state_file.replace(&opened.records);
            written
                .with_context(|| format!("cannot rewrite {}", opened.state_file.path.display()))?;
        } else if sync {
            sync_folder(&opened.state_file.path).with_context(|| cannot_open(path))?;
        }
        Ok(opened)
    }

    /// Persists a record. On error, the file is left without any part of it.
    pub(crate) fn append(&mut self, record: &StateRecord) -> io::Result<()> {
        // If the file cannot be replaced, for example because it is a bind mount, append instead.
        if record.snapshot.is_some() && self.replace(std::slice::from_ref(record)).is_ok() {
            return Ok(());
        }
        let mut sum = self.sum;
        let line = sum.line(record)?;
        let written = self.file.write_all(line.as_bytes());
        let kept = written.and_then(|()| {
            if self.sync {
                self.file.sync_data()
            } else {
                Ok(())
            }
        });
        match kept {
            Ok(()) => {
                self.length += line.len() as u64;
                self.sum = sum;
            }
            Err(_) => self.file.set_len(self.length)?,
        }
        kept
    }

    /// Atomically replaces the file with one that holds only `records`.
    fn replace(&mut self, records: &[StateRecord]) -> io::Result<()> {
        let mut sum = Checksum::default();
        let mut text = sum.line(&self.head)?;
        for record in records {
            text += &sum.line(record)?;
        }
        let temp = temp_path(&self.path);
        let mut file = create_locked(&temp)?;
        let replaced = (|| {
            file.set_permissions(self.file.metadata()?.permissions())?;
            file.write_all(text.as_bytes())?;
            if self.sync {
                file.sync_all()?;
            }
            std::fs::rename(&temp, &self.path)
        })();
        if let Err(error) = replaced {
            storage::discard_file(&temp);
            return Err(error);
        }
        self.file = file;
        self.length = text.len() as u64;
        self.sum = sum;
        if self.sync {
            sync_folder(&self.path)
        } else {
            Ok(())
        }
    }
}

fn cannot_open(path: &Path) -> String {
    format!("cannot open {}", path.display())
}

/// Returns the path of the temporary file that replaces a state file.
fn temp_path(path: &Path) -> PathBuf {
    let mut name = OsString::from(".longhaul-");
    name.push(path.file_name().unwrap_or_default());
    name.push(".part");
    path.with_file_name(name)
}

/// Creates a temporary file and locks it. Other longhaul processes that write to the same folder
/// remove unlocked temporary files, so this retries if the file was removed before it was locked.
fn create_locked(path: &Path) -> io::Result<File> {
    loop {
        let file = OpenOptions::new()
            .read(true)
            .append(true)
            .create_new(true)
            .open(path)?;
        file.lock()?;
        if file.metadata()?.nlink() > 0 {
            return Ok(file);
        }
    }
}

/// Opens a state file and locks it against other managers.
fn open_locked(path: &Path) -> anyhow::Result<File> {
    loop {
        let file = OpenOptions::new()
            .read(true)
            .append(true)
            .create(true)
            .open(path)
            .with_context(|| cannot_open(path))?;
        // Lock before reading or truncating, since another manager may be writing the last line.
        if file.try_lock().is_err() {
            bail!("another manager is using {}", path.display());
        }
        // Another manager may have replaced the file since it was opened.
        let opened = file.metadata().with_context(|| cannot_open(path))?;
        if !opened.is_file() {
            bail!(
                "{} is not a regular file; set `state` to the path of a regular file",
                path.display()
            );
        }
        if std::fs::metadata(path)
            .is_ok_and(|current| (current.dev(), current.ino()) == (opened.dev(), opened.ino()))
        {
            return Ok(file);
        }
    }
}

/// Reads all complete lines, and returns their total length and the number of records.
fn read(
    path: &Path,
    file: &File,
    reader: &mut StateFileReader,
    persistent: &mut PersistentState,
    group: ConsensusGroup<'_>,
) -> anyhow::Result<(u64, u64)> {
    let mut input = BufReader::new(file);
    let mut line = Vec::new();
    let mut length = 0;
    let mut lines = 0;
    let mut records = 0;
    loop {
        line.clear();
        input
            .read_until(b'\n', &mut line)
            .with_context(|| format!("cannot read {}", path.display()))?;
        let Some(text) = line.strip_suffix(b"\n") else {
            return Ok((length, records));
        };
        lines += 1;
        let damaged = |reason: &dyn Display| {
            anyhow::anyhow!("{}:{lines}: {reason}; {RECOVERY_ADVICE}", path.display())
        };
        let text =
            std::str::from_utf8(text).map_err(|_| damaged(&"the line is not valid UTF-8"))?;
        if let Some(format) = line_format::other_format(text).filter(|_| lines == 1) {
            bail!(
                "{} has the format `{format}`, which needs a newer version of longhaul; run that \
                 version instead",
                path.display()
            );
        }
        if let Some(record) = reader.read(text).map_err(|reason| damaged(&reason))? {
            let members = reader.head.as_ref().map(|head| head.managers.len());
            let members = members.unwrap_or(group.domains.names.len());
            persistent
                .take(record, members)
                .map_err(|corruption| damaged(&corruption))?;
            records += 1;
        }
        length += line.len() as u64;
    }
}

fn sync_folder(path: &Path) -> io::Result<()> {
    // A new file survives a power loss only if its folder is synced too.
    let folder = path
        .parent()
        .filter(|folder| !folder.as_os_str().is_empty())
        .unwrap_or(Path::new("."));
    File::open(folder)?.sync_all()
}

#[cfg(test)]
mod tests;
