//! [`RaftPacket`]: the wire format of Raft messages, limited to normal entries and snapshots.

use raft::eraftpb::{ConfState, Entry, EntryType, Message, MessageType, Snapshot};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// One-based ID of a Raft member.
pub type RaftMemberId = u64;

/// A Raft message as sent over the network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftPacket {
    kind: RaftMessageKind,
    pub(crate) to: RaftMemberId,
    pub(crate) from: RaftMemberId,
    term: u64,
    log_term: u64,
    pub(crate) index: u64,
    pub(crate) entries: Vec<LogEntry>,
    pub(crate) commit: u64,
    commit_term: u64,
    is_rejected: bool,
    reject_hint: u64,
    context: Vec<u8>,
}

/// A log entry, or a snapshot of the state after all entries up to its index.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct LogEntry {
    /// Term of the leader that created the entry.
    pub term: u64,
    /// One-based position in the log.
    pub index: u64,
    /// The payload, which is empty in the no-op entry that a new leader appends.
    #[serde(with = "content")]
    pub data: Vec<u8>,
}

/// Serializes entry data as text in human-readable files and as bytes in packets. Bytes are also
/// accepted in files, because earlier releases wrote them.
mod content {
    use super::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Written {
        Text(String),
        Bytes(Vec<u8>),
    }

    pub(super) fn serialize<S: Serializer>(data: &[u8], to: S) -> Result<S::Ok, S::Error> {
        match std::str::from_utf8(data) {
            Ok(text) if to.is_human_readable() => text.serialize(to),
            _ => data.serialize(to),
        }
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u8>, D::Error> {
        if !from.is_human_readable() {
            return Vec::deserialize(from);
        }
        Ok(match Written::deserialize(from)? {
            Written::Text(text) => text.into_bytes(),
            Written::Bytes(bytes) => bytes,
        })
    }
}

/// Types of Raft messages that are sent over the network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum RaftMessageKind {
    Append,
    AppendResponse,
    Vote,
    VoteResponse,
    PreVote,
    PreVoteResponse,
    Heartbeat,
    HeartbeatResponse,
    TimeoutNow,
    /// A message whose only entry is a snapshot. Earlier releases do not support this type.
    Snapshot,
}

const KINDS: [(RaftMessageKind, MessageType); 10] = [
    (RaftMessageKind::Append, MessageType::MsgAppend),
    (
        RaftMessageKind::AppendResponse,
        MessageType::MsgAppendResponse,
    ),
    (RaftMessageKind::Vote, MessageType::MsgRequestVote),
    (
        RaftMessageKind::VoteResponse,
        MessageType::MsgRequestVoteResponse,
    ),
    (RaftMessageKind::PreVote, MessageType::MsgRequestPreVote),
    (
        RaftMessageKind::PreVoteResponse,
        MessageType::MsgRequestPreVoteResponse,
    ),
    (RaftMessageKind::Heartbeat, MessageType::MsgHeartbeat),
    (
        RaftMessageKind::HeartbeatResponse,
        MessageType::MsgHeartbeatResponse,
    ),
    (RaftMessageKind::TimeoutNow, MessageType::MsgTimeoutNow),
    (RaftMessageKind::Snapshot, MessageType::MsgSnapshot),
];

impl RaftPacket {
    /// Converts a message of the `raft` crate to a packet. Returns `None` for local messages, which
    /// are never sent.
    pub(crate) fn from_message(mut message: Message) -> Option<Self> {
        let (kind, _) = KINDS
            .into_iter()
            .find(|(_, known)| *known == message.get_msg_type())?;
        let entries = match kind {
            RaftMessageKind::Snapshot => vec![LogEntry::from_snapshot(message.get_snapshot())],
            _ => message
                .take_entries()
                .into_iter()
                .map(LogEntry::from_entry)
                .collect(),
        };
        Some(Self {
            kind,
            to: message.to,
            from: message.from,
            term: message.term,
            log_term: message.log_term,
            index: message.index,
            entries,
            commit: message.commit,
            commit_term: message.commit_term,
            is_rejected: message.reject,
            reject_hint: message.reject_hint,
            context: message.take_context().to_vec(),
        })
    }

    /// Returns `true` if this is a heartbeat, whose commit index the receiver accepts without
    /// checking its log.
    pub(crate) fn is_heartbeat(&self) -> bool {
        self.kind == RaftMessageKind::Heartbeat
    }

    /// Returns `true` if this packet carries a snapshot instead of entries.
    pub(crate) fn is_snapshot(&self) -> bool {
        self.kind == RaftMessageKind::Snapshot
    }

    /// Returns `true` if this packet carries entries.
    #[cfg(test)]
    pub(crate) fn has_entries(&self) -> bool {
        !self.entries.is_empty()
    }

    #[cfg(test)]
    pub(crate) fn with_snapshot(snapshot: LogEntry) -> Self {
        let mut message = Message::default();
        message.set_msg_type(MessageType::MsgSnapshot);
        message.set_snapshot(snapshot.snapshot(&ConfState::default()));
        Self::from_message(message).unwrap_or_else(|| unreachable!("snapshots go over the network"))
    }

    /// Converts the packet to a message of the `raft` crate, for a group with these `members`.
    pub(crate) fn message(mut self, members: &ConfState) -> Message {
        let mut message = Message::default();
        if let Some((_, kind)) = KINDS.into_iter().find(|(kind, _)| *kind == self.kind) {
            message.set_msg_type(kind);
        }
        message.to = self.to;
        message.from = self.from;
        message.term = self.term;
        message.log_term = self.log_term;
        message.index = self.index;
        if self.is_snapshot() {
            message.set_snapshot(self.entries.pop().unwrap_or_default().snapshot(members));
        }
        message.set_entries(self.entries.into_iter().map(LogEntry::entry).collect());
        message.commit = self.commit;
        message.commit_term = self.commit_term;
        message.reject = self.is_rejected;
        message.reject_hint = self.reject_hint;
        message.set_context(self.context.into());
        message
    }
}

impl LogEntry {
    pub(crate) fn from_entry(mut entry: Entry) -> Self {
        Self {
            term: entry.term,
            index: entry.index,
            data: entry.take_data().to_vec(),
        }
    }

    pub(crate) fn from_snapshot(snapshot: &Snapshot) -> Self {
        let metadata = snapshot.get_metadata();
        Self {
            term: metadata.term,
            index: metadata.index,
            data: snapshot.data.to_vec(),
        }
    }

    pub(crate) fn snapshot(self, members: &ConfState) -> Snapshot {
        let mut snapshot = Snapshot::default();
        let metadata = snapshot.mut_metadata();
        metadata.term = self.term;
        metadata.index = self.index;
        metadata.set_conf_state(members.clone());
        snapshot.data = self.data.into();
        snapshot
    }

    pub(crate) fn entry(self) -> Entry {
        let mut entry = Entry::default();
        entry.set_entry_type(EntryType::EntryNormal);
        entry.term = self.term;
        entry.index = self.index;
        entry.set_data(self.data.into());
        entry
    }
}
