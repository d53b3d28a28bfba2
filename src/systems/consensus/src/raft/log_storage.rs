//! [`RaftLogStorage`]: a member's in-memory storage for the `raft` crate.
//!
//! The storage that comes with `raft` is not used, because it is meant for tests and loses a
//! snapshot's index if no entry follows it.

use raft::eraftpb::{ConfState, Entry, HardState, Snapshot};
use raft::util::limit_size;
use raft::{Error, GetEntriesContext, RaftState, Storage, StorageError};

use super::RaftMemberId;
use super::state_record::{PersistentState, StateRecord};
use crate::raft_packet::LogEntry;

/// A member's log entries, snapshot and hard state.
#[derive(Debug)]
pub(super) struct RaftLogStorage {
    hard: HardState,
    members: ConfState,
    /// The snapshot that replaces all entries up to its index. Index 0 means that there is no
    /// snapshot.
    snapshot: LogEntry,
    entries: Vec<LogEntry>,
}

impl RaftLogStorage {
    pub(super) fn new(members: &[RaftMemberId], persistent: PersistentState) -> Self {
        let hard = HardState {
            term: persistent.term,
            vote: persistent.vote,
            commit: persistent.snapshot.index,
            ..HardState::default()
        };
        let members = ConfState::from((members.to_vec(), Vec::new()));
        Self {
            hard,
            members,
            snapshot: persistent.snapshot,
            entries: persistent.entries,
        }
    }

    pub(super) fn latest_snapshot(&self) -> &LogEntry {
        &self.snapshot
    }

    pub(super) fn set_hard_state(&mut self, state: HardState) {
        self.hard = state;
    }

    /// Appends entries, overwriting the log from the first entry's index on. The `raft` crate
    /// guarantees that there is no gap.
    pub(super) fn append(&mut self, entries: Vec<LogEntry>) {
        if let Some(first) = entries.first() {
            self.entries.truncate(self.offset(first.index));
            self.entries.extend(entries);
        }
    }

    /// Replaces the whole log with another member's snapshot.
    pub(super) fn restore(&mut self, snapshot: LogEntry) {
        self.hard.commit = self.hard.commit.max(snapshot.index);
        self.snapshot = snapshot;
        self.entries.clear();
    }

    /// Replaces the entries up to `index` with a snapshot of `data`. Returns a record that
    /// supersedes all earlier ones.
    pub(super) fn compact(&mut self, index: u64, data: Vec<u8>) -> Option<StateRecord> {
        let offset = self.offset(index);
        let term = self
            .entries
            .get(offset)
            .filter(|_| index > self.snapshot.index)?
            .term;
        self.entries.drain(..=offset);
        self.snapshot = LogEntry { term, index, data };
        Some(StateRecord {
            term: self.hard.term,
            vote: self.hard.vote,
            snapshot: Some(self.snapshot.clone()),
            entries: self.entries.clone(),
        })
    }

    fn offset(&self, index: u64) -> usize {
        usize::try_from(index.saturating_sub(self.snapshot.index + 1)).unwrap_or(usize::MAX)
    }

    fn end(&self) -> u64 {
        self.snapshot.index + self.entries.len() as u64
    }
}

impl Storage for RaftLogStorage {
    fn initial_state(&self) -> raft::Result<RaftState> {
        Ok(RaftState::new(self.hard.clone(), self.members.clone()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        if low <= self.snapshot.index {
            return Err(Error::Store(StorageError::Compacted));
        }
        let found = self
            .entries
            .get(self.offset(low)..self.offset(high))
            .ok_or(Error::Store(StorageError::Unavailable))?;
        let max_size = max_size.into();
        // Every entry takes more than one byte, so the byte limit also bounds the count.
        let max_entries = max_size.map_or(found.len(), |bytes| {
            usize::try_from(bytes).unwrap_or(usize::MAX).max(1)
        });
        let mut entries: Vec<Entry> = found
            .iter()
            .take(max_entries)
            .cloned()
            .map(LogEntry::entry)
            .collect();
        limit_size(&mut entries, max_size);
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        if index == self.snapshot.index {
            return Ok(self.snapshot.term);
        }
        if index < self.snapshot.index {
            return Err(Error::Store(StorageError::Compacted));
        }
        self.entries
            .get(self.offset(index))
            .map(|entry| entry.term)
            .ok_or(Error::Store(StorageError::Unavailable))
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.snapshot.index + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.end())
    }

    fn snapshot(&self, request_index: u64, _: u64) -> raft::Result<Snapshot> {
        if self.snapshot.index < request_index.max(1) {
            return Err(Error::Store(StorageError::SnapshotTemporarilyUnavailable));
        }
        Ok(self.snapshot.clone().snapshot(&self.members))
    }
}
