//! [`StateRecord`]: state that a member must persist before it replies.

use serde::{Deserialize, Serialize};

use super::RaftMemberId;
use crate::raft_packet::LogEntry;

/// An update of a member's persistent state. Later records override earlier ones.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct StateRecord {
    /// Latest term that the member has seen.
    pub term: u64,
    /// The member that received this member's vote in `term`, or 0 if it has not voted.
    pub vote: RaftMemberId,
    /// A snapshot that supersedes all earlier records and all entries up to its index.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<LogEntry>,
    /// Log entries that replace all existing entries starting at the index of the first one.
    pub entries: Vec<LogEntry>,
}

impl StateRecord {
    /// Appends the record to `kept`, first dropping all earlier records if it has a snapshot.
    pub fn join(self, kept: &mut Vec<Self>) {
        if self.snapshot.is_some() {
            kept.clear();
        }
        kept.push(self);
    }
}

/// An inconsistency in the persisted records.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct CorruptionError(pub(crate) String);

/// A member's persistent state after replaying its records.
#[derive(Debug, Default)]
pub struct PersistentState {
    pub(super) term: u64,
    pub(super) vote: RaftMemberId,
    pub(super) snapshot: LogEntry,
    pub(super) entries: Vec<LogEntry>,
}

impl PersistentState {
    /// Rebuilds the state by replaying `records`. `members` is the size of the group.
    pub(super) fn new(records: &[StateRecord], members: usize) -> Result<Self, CorruptionError> {
        let mut state = Self::default();
        records
            .iter()
            .try_for_each(|record| state.take(record.clone(), members))?;
        Ok(state)
    }

    /// Converts the state into a single equivalent record.
    pub fn record(self) -> StateRecord {
        let snapshot = Some(self.snapshot).filter(|snapshot| snapshot.index > 0);
        StateRecord {
            term: self.term,
            vote: self.vote,
            snapshot,
            entries: self.entries,
        }
    }

    /// Applies a record after checking that it is consistent with the earlier ones, because the
    /// `raft` crate panics if the log has gaps. `members` is the size of the group.
    pub fn take(&mut self, record: StateRecord, members: usize) -> Result<(), CorruptionError> {
        if record.term < self.term {
            let term = record.term;
            let last = self.term;
            return Err(CorruptionError(format!(
                "the Raft term decreases from {last} to {term}"
            )));
        }
        if record.vote > members as u64 {
            let vote = record.vote;
            return Err(CorruptionError(format!(
                "a vote is recorded for manager {vote}, but there are only {members} managers"
            )));
        }
        self.term = record.term;
        self.vote = record.vote;
        if let Some(snapshot) = record.snapshot {
            self.snapshot = snapshot;
            self.entries.clear();
        }
        let Some(first) = record.entries.first() else {
            return Ok(());
        };
        let next = self.snapshot.index + self.entries.len() as u64 + 1;
        if first.index > next {
            let first = first.index;
            return Err(CorruptionError(format!(
                "gap in the log: expected entry {next}, found entry {first}"
            )));
        }
        let Some(kept) = first.index.checked_sub(self.snapshot.index + 1) else {
            let first = first.index;
            let snapshot = self.snapshot.index;
            return Err(CorruptionError(format!(
                "log entry {first} is recorded after a snapshot that already covers entries up to {snapshot}"
            )));
        };
        self.entries
            .truncate(usize::try_from(kept).unwrap_or(usize::MAX));
        for entry in record.entries {
            let last = self.entries.last().unwrap_or(&self.snapshot);
            let LogEntry { term, index, .. } = entry;
            if index != last.index + 1 {
                let last = last.index;
                return Err(CorruptionError(format!(
                    "log entry {index} is out of sequence after entry {last}"
                )));
            }
            if term < last.term || term > record.term {
                return Err(CorruptionError(format!(
                    "log entry {index} has the invalid term {term}"
                )));
            }
            self.entries.push(entry);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn entry(term: u64, index: u64) -> LogEntry {
        LogEntry {
            term,
            index,
            data: Vec::new(),
        }
    }

    fn record(term: u64, snapshot: Option<(u64, u64)>, entries: &[(u64, u64)]) -> StateRecord {
        let entries = entries
            .iter()
            .map(|(term, index)| entry(*term, *index))
            .collect();
        StateRecord {
            term,
            vote: 1,
            snapshot: snapshot.map(|(term, index)| entry(term, index)),
            entries,
        }
    }

    fn first_record() -> StateRecord {
        record(1, None, &[(1, 1), (1, 2)])
    }

    #[test]
    fn replay_detects_inconsistent_records() {
        for (next, expected) in [
            (record(2, None, &[(2, 3)]), 3),
            (record(2, None, &[(2, 2)]), 2),
            (record(2, Some((1, 9)), &[(2, 10)]), 10),
        ] {
            let found = PersistentState::new(&[first_record(), next], 3).unwrap();
            assert_eq!(found.entries.last().unwrap().index, expected);
        }
        let voted = StateRecord {
            vote: 4,
            ..record(2, None, &[])
        };
        for (next, expected) in [
            (
                record(2, None, &[(2, 4)]),
                "gap in the log: expected entry 3, found entry 4",
            ),
            (
                record(2, None, &[(2, 3), (2, 5)]),
                "log entry 5 is out of sequence after entry 3",
            ),
            (
                record(2, None, &[(3, 3)]),
                "log entry 3 has the invalid term 3",
            ),
            (
                record(2, None, &[(0, 3)]),
                "log entry 3 has the invalid term 0",
            ),
            (record(0, None, &[]), "the Raft term decreases from 1 to 0"),
            (
                record(2, Some((1, 9)), &[(2, 4)]),
                "log entry 4 is recorded after a snapshot that already covers entries up to 9",
            ),
            (
                voted,
                "a vote is recorded for manager 4, but there are only 3 managers",
            ),
        ] {
            let damage = PersistentState::new(&[first_record(), next], 3).unwrap_err();
            assert_eq!(damage.to_string(), expected);
        }
    }
}
