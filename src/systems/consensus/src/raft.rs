//! [`RaftNode`]: a sans-I/O Raft member built on the `raft` crate.
//!
//! It consumes time and packets, and emits packets, records to persist and committed entries.
//! Randomness is seeded, so runs in virtual time are reproducible.

mod log_storage;
mod state_record;

use std::collections::VecDeque;

use raft::eraftpb::ConfState;
use raft::{Config, ProgressState, RawNode, SnapshotStatus, StateRole};
use rand_chacha::ChaCha8Rng;
use slog::{Discard, Logger, o};

use longhaul_core::units::{Moment, Rtt, Span};
use longhaul_sim::unit_interval;

use self::log_storage::RaftLogStorage;
pub use self::state_record::{CorruptionError, PersistentState, StateRecord};
pub use crate::raft_packet::{LogEntry, RaftMemberId, RaftPacket};

/// Duration of one tick of Raft's logical clock.
const TICK: Span = Span::from_millis(25);

/// Ticks between heartbeats: 125 ms.
const HEARTBEAT_TICKS: usize = 5;

/// Election timeout of the member that is first in line to succeed the leader: 500 ms, which
/// tolerates round trips of 250 ms.
const ELECTION_TICKS: usize = 20;

/// Election timeout added for each further position in the order of succession, so that an earlier
/// member's vote request arrives first and votes are not split.
const SUCCESSION_TICKS: usize = 12;

/// Number of members after the leader in the order of succession that get staggered election
/// timeouts. All other members wait longer.
const SUCCESSORS: usize = 4;

/// Maximum random addition to the election timeout.
const MAX_JITTER_TICKS: usize = 20;

/// Maximum bytes of entries per packet, small enough to avoid fragmentation.
const MAX_APPEND_BYTES: u64 = 1_000;

/// Maximum bytes of committed entries per batch.
const MAX_COMMITTED_BYTES: u64 = 1 << 20;

/// Ticks after which an unacknowledged snapshot is resent.
const SNAPSHOT_RETRY_TICKS: usize = 2 * ELECTION_TICKS;

/// The longest round trip that the unscaled timeouts tolerate with a margin.
const BASE_RTT: Rtt = Rtt::from_millis(300);

/// Maximum factor by which the timeouts are scaled.
const MAX_STRETCH: u64 = 100;

/// Returns the factor by which to scale all timeouts in a group whose longest RTT is `longest`. A
/// leader must have time to hear from a quorum before it steps down, and votes must return before
/// the next election.
pub fn stretch(longest: Rtt) -> u64 {
    longest
        .as_nanos()
        .div_ceil(BASE_RTT.as_nanos())
        .clamp(1, MAX_STRETCH)
}

/// An output of a Raft member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RaftOutput {
    Send(RaftPacket),
    /// Persist this record, then call [`RaftNode::kept`] with its sequence number. The call is not
    /// needed if the number is 0.
    Keep(u64, StateRecord),
    /// A snapshot from another member replaces all entries up to its index, including entries not
    /// yet reported as committed.
    Restored(LogEntry),
    /// This log entry has been committed, so it can no longer be lost.
    Committed(LogEntry),
    /// The known leader changed. `None` means that there is no leader.
    Leader(Option<RaftMemberId>),
}

/// An error when starting a member.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("Raft cannot start: {0}")]
    Raft(#[from] raft::Error),
    /// The persisted records are inconsistent.
    #[error("the saved state is corrupt: {0}")]
    Damaged(#[from] CorruptionError),
}

/// Outgoing packets that are held back until a record has been persisted.
struct PendingPackets {
    number: u64,
    is_persisted: bool,
    packets: Vec<RaftPacket>,
}

/// A sans-I/O member of a Raft group.
///
/// Raft requires a member to persist its term, vote and entries before it answers (Ongaro and
/// Ousterhout, "In Search of an Understandable Consensus Algorithm", figure 2). Packets that depend
/// on a [`RaftOutput::Keep`] are therefore held until [`kept`](Self::kept) has confirmed that
/// record and all earlier ones. An entry counts as applied as soon as it is reported as committed.
/// The members are fixed, and pre-vote and the leader's quorum check are enabled.
pub struct RaftNode {
    node: RawNode<RaftLogStorage>,
    own_id: RaftMemberId,
    members: Vec<RaftMemberId>,
    rng: ChaCha8Rng,
    /// The election timeout in ticks, and the term, role and leader for which it was drawn.
    election_timeout: (usize, (u64, StateRole, RaftMemberId)),
    next_tick: Moment,
    /// Number of ticks so far. Only one in every `timeout_scale` ticks is passed to the `raft`
    /// crate.
    ticks: u64,
    timeout_scale: u64,
    /// One element for each unreleased `Ready` of the `raft` crate, oldest first.
    pending: VecDeque<PendingPackets>,
    /// The leader that was last reported to the caller.
    leader: Option<RaftMemberId>,
    /// Number of invalid packets that were dropped.
    invalid_packets: u64,
}

impl std::fmt::Debug for RaftNode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let raft = &self.node.raft;
        f.debug_struct("Consensus")
            .field("own", &self.own_id)
            .field("term", &raft.term)
            .finish_non_exhaustive()
    }
}

impl RaftNode {
    /// Starts a member from its persisted records. Committed entries are reported again.
    pub fn start(
        own_id: RaftMemberId,
        members: &[RaftMemberId],
        kept: &[StateRecord],
        rng: ChaCha8Rng,
        now: Moment,
    ) -> Result<Self, StartError> {
        let log = RaftLogStorage::new(members, PersistentState::new(kept, members.len())?);
        let applied = log.latest_snapshot().index;
        let config = Config {
            id: own_id,
            applied,
            election_tick: ELECTION_TICKS,
            min_election_tick: ELECTION_TICKS,
            max_election_tick: ELECTION_TICKS
                + SUCCESSORS * SUCCESSION_TICKS
                + MAX_JITTER_TICKS
                + 1,
            heartbeat_tick: HEARTBEAT_TICKS,
            max_size_per_msg: MAX_APPEND_BYTES,
            max_inflight_msgs: 64,
            check_quorum: true,
            pre_vote: true,
            max_committed_size_per_ready: MAX_COMMITTED_BYTES,
            ..Config::default()
        };
        let node = RawNode::new(&config, log, &Logger::root(Discard, o!()))?;
        let mut raft = Self {
            node,
            own_id,
            members: members.to_vec(),
            rng,
            election_timeout: (ELECTION_TICKS, (u64::MAX, StateRole::Follower, 0)),
            next_tick: now + TICK,
            ticks: 0,
            timeout_scale: 1,
            pending: VecDeque::new(),
            leader: None,
            invalid_packets: 0,
        };
        raft.set_election_timeout();
        Ok(raft)
    }

    /// Returns when [`wake`](Self::wake) must be called next.
    pub fn wake_at(&self) -> Moment {
        self.next_tick
    }

    pub fn wake(&mut self, now: Moment, outputs: &mut Vec<RaftOutput>) {
        while self.next_tick <= now {
            self.next_tick += TICK;
            self.ticks += 1;
            if self.ticks.is_multiple_of(self.timeout_scale) {
                self.node.tick();
                self.set_election_timeout();
            } else if self.ticks.is_multiple_of(HEARTBEAT_TICKS as u64) {
                // Other members may have shorter timeouts than this leader.
                self.node.ping();
            }
            if self
                .ticks
                .is_multiple_of(SNAPSHOT_RETRY_TICKS as u64 * self.timeout_scale)
            {
                self.repeat_snapshots();
            }
        }
        self.process_ready(outputs);
    }

    /// Scales all timeouts by `factor` from now on.
    pub fn stretch(&mut self, factor: u64) {
        self.timeout_scale = factor.max(1);
    }

    /// Returns the latest snapshot. Its index is 0 if there is none.
    pub fn snapshot(&self) -> &LogEntry {
        self.node.store().latest_snapshot()
    }

    /// Returns the index of the last entry that was reported as committed.
    pub fn applied(&self) -> u64 {
        self.node.raft.raft_log.applied()
    }

    /// Returns `true` if the log has entries that are not applied yet.
    pub(crate) fn has_pending_entries(&self) -> bool {
        self.applied() < self.node.raft.raft_log.last_index()
    }

    /// Replaces all applied entries with a snapshot. `data` is the state after applying them.
    pub fn compact(&mut self, data: Vec<u8>, outputs: &mut Vec<RaftOutput>) {
        let applied = self.applied();
        if let Some(record) = self.node.mut_store().compact(applied, data) {
            outputs.push(RaftOutput::Keep(0, record));
        }
    }

    /// Resends snapshots that may have been lost. Otherwise the `raft` crate would wait for a reply
    /// forever.
    fn repeat_snapshots(&mut self) {
        let waiting: Vec<RaftMemberId> = self
            .node
            .raft
            .prs()
            .iter()
            .filter(|(_, progress)| progress.state == ProgressState::Snapshot)
            .map(|(member, _)| *member)
            .collect();
        for member in waiting {
            self.node.report_snapshot(member, SnapshotStatus::Failure);
        }
    }

    /// Processes a packet. A packet that no correct member could have sent is dropped and counted.
    pub fn hear(&mut self, packet: RaftPacket, outputs: &mut Vec<RaftOutput>) {
        if self.is_plausible(&packet)
            && self
                .node
                .step(packet.message(&ConfState::from((self.members.clone(), Vec::new()))))
                .is_ok()
        {
            self.set_election_timeout();
        } else {
            self.invalid_packets += 1;
        }
        self.process_ready(outputs);
    }

    /// Confirms that the record with this sequence number was persisted.
    pub fn kept(&mut self, number: u64, outputs: &mut Vec<RaftOutput>) {
        if let Some(pending) = self
            .pending
            .iter_mut()
            .find(|pending| pending.number == number)
        {
            pending.is_persisted = true;
        }
        self.release(outputs);
        self.process_ready(outputs);
    }

    /// Starts an election now.
    pub fn campaign(&mut self, outputs: &mut Vec<RaftOutput>) {
        // Another campaign would invalidate the votes in flight.
        if self.node.raft.state != StateRole::Candidate {
            // If this member cannot campaign now, another one will.
            let _ = self.node.campaign();
        }
        self.set_election_timeout();
        self.process_ready(outputs);
    }

    /// Proposes an entry if this member is the leader. Returns `true` if the proposal was accepted
    /// for replication.
    pub fn propose(&mut self, data: Vec<u8>, outputs: &mut Vec<RaftOutput>) -> bool {
        let is_taken = self.leads() && self.node.propose(Vec::new(), data).is_ok();
        self.process_ready(outputs);
        is_taken
    }

    /// Transfers leadership to another member.
    pub fn transfer(&mut self, to: RaftMemberId, outputs: &mut Vec<RaftOutput>) {
        self.node.transfer_leader(to);
        self.process_ready(outputs);
    }

    /// Returns `true` if this member is the leader and has applied all previously committed
    /// entries.
    pub fn leads(&self) -> bool {
        let raft = &self.node.raft;
        raft.state == StateRole::Leader && raft.commit_to_current_term()
    }

    pub fn term(&self) -> u64 {
        self.node.raft.term
    }

    /// Returns the number of invalid packets that were dropped.
    pub fn refused(&self) -> u64 {
        self.invalid_packets
    }

    /// Returns `true` if a correctly working member could have sent the packet. This check is
    /// needed because the `raft` crate panics on packets that contradict committed entries.
    fn is_plausible(&self, packet: &RaftPacket) -> bool {
        let is_known = packet.to == self.own_id
            && packet.from != self.own_id
            && self.members.contains(&packet.from);
        if packet.is_snapshot() {
            return is_known
                && matches!(packet.entries.as_slice(), [snapshot] if snapshot.index > 0);
        }
        let log = &self.node.raft.raft_log;
        let mut entries = packet.entries.iter().zip(packet.index + 1..);
        let follows = entries.all(|(entry, index)| entry.index == index);
        let contradicts = packet.entries.iter().any(|entry| {
            (log.first_index()..=log.committed).contains(&entry.index)
                && log.term(entry.index).is_ok_and(|term| term != entry.term)
        });
        // The commit index of an append may exceed the local log: after a lost packet, the leader
        // uses such appends to find the end of the log.
        let commits_too_much = packet.is_heartbeat() && packet.commit > log.last_index();
        is_known && follows && !commits_too_much && !contradicts
    }

    /// Overrides the random election timeout of the `raft` crate, so that members succeed the
    /// leader in order. The timeout is redrawn when the role, term or leader changes.
    fn set_election_timeout(&mut self) {
        let raft = &mut self.node.raft;
        let era = (raft.term, raft.state, raft.leader_id);
        if self.election_timeout.1 != era {
            let [own, leader] = [self.own_id, raft.leader_id].map(|member| {
                self.members
                    .iter()
                    .position(|other| *other == member)
                    .unwrap_or(0)
            });
            let count = self.members.len();
            let rank = (own + 2 * count - leader - 1) % count;
            let max_jitter = MAX_JITTER_TICKS / if rank < SUCCESSORS { 10 } else { 1 };
            #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // at most that
            let jitter = (unit_interval(&mut self.rng) * (max_jitter + 1) as f64) as usize;
            self.election_timeout = (
                ELECTION_TICKS + rank.min(SUCCESSORS) * SUCCESSION_TICKS + jitter,
                era,
            );
        }
        raft.set_randomized_election_timeout(self.election_timeout.0);
    }

    /// Drains the pending work of the `raft` crate into `outputs`.
    fn process_ready(&mut self, outputs: &mut Vec<RaftOutput>) {
        while self.node.has_ready() {
            let mut ready = self.node.ready();
            let now = ready.take_messages().into_iter();
            outputs.extend(
                now.filter_map(RaftPacket::from_message)
                    .map(RaftOutput::Send),
            );
            let later = ready.take_persisted_messages().into_iter();
            let number = ready.number();
            let entries: Vec<_> = ready
                .take_entries()
                .into_iter()
                .map(LogEntry::from_entry)
                .collect();
            let committed = ready.take_committed_entries();
            let is_restored = !ready.snapshot().is_empty();
            let snapshot = is_restored.then(|| LogEntry::from_snapshot(ready.snapshot()));
            let log = self.node.mut_store();
            if let Some(snapshot) = &snapshot {
                log.restore(snapshot.clone());
                outputs.push(RaftOutput::Restored(snapshot.clone()));
            }
            log.append(entries.clone());
            if let Some(state) = ready.hs() {
                log.set_hard_state(state.clone());
            }
            if ready.must_sync() {
                let record = StateRecord {
                    term: self.node.raft.term,
                    vote: self.node.raft.vote,
                    snapshot,
                    entries,
                };
                outputs.push(RaftOutput::Keep(number, record));
            }
            self.pending.push_back(PendingPackets {
                number,
                is_persisted: !ready.must_sync(),
                packets: later.filter_map(RaftPacket::from_message).collect(),
            });
            self.node.advance_append_async(ready);
            if is_restored {
                // The `raft` crate cannot campaign until a snapshot is persisted, so report it as
                // persisted early. Its messages still wait in `pending`.
                self.node.on_persist_ready(number);
            }
            outputs.extend(
                committed
                    .into_iter()
                    .map(LogEntry::from_entry)
                    .map(RaftOutput::Committed),
            );
            self.node.advance_apply();
            self.release(outputs);
        }
        let leader = Some(self.node.raft.leader_id).filter(|leader| *leader != 0);
        if leader != self.leader {
            self.leader = leader;
            outputs.push(RaftOutput::Leader(leader));
        }
    }

    /// Sends, in order, the held-back packets whose records have been persisted.
    fn release(&mut self, outputs: &mut Vec<RaftOutput>) {
        while self
            .pending
            .front()
            .is_some_and(|pending| pending.is_persisted)
            && let Some(pending) = self.pending.pop_front()
        {
            outputs.extend(pending.packets.into_iter().map(RaftOutput::Send));
            self.node.on_persist_ready(pending.number);
        }
    }
}
