//! [`DomainManager`]: the sans-I/O state machine of a domain's manager.
//!
//! It consumes time and packets, and emits packets, records to persist and events. The leader
//! proposes a migration, the others vote, and Raft commits it if a majority accepts.

mod apply_committed;
mod migration_steps;
mod proposals;
mod round_trip_times;
mod sending;
#[cfg(test)]
mod tests;
mod versioned_codec;

use std::collections::BTreeSet;
use std::net::SocketAddr;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use serde::{Deserialize, Serialize};

use longhaul_core::units::{Moment, Rtt, Span};
use longhaul_sim::RandomStreams;

use self::migration_steps::StepExecutor;
use self::proposals::LeaderActivity;
pub use self::round_trip_times::MAX_ROUND_TRIP;
use self::round_trip_times::RoundTripSamples;
use self::versioned_codec::VersionedCodec;
use crate::committed_migrations::CommittedMigrations;
use crate::gossip_membership::{self, GossipMembership, GossipOutput, LocalIdentity};
use crate::migration_ledger::MigrationLedger;
use crate::raft::{
    CorruptionError, RaftMemberId, RaftNode, RaftOutput, RaftPacket, StartError, StateRecord,
};
use crate::simulated_voting::LeaderRotation;
use crate::voting_rules::VotingRules;
use crate::wire_format::{self, DatagramError, ManagerPacket};
use crate::{DomainIndex, DomainLimits, DomainModel, Migration, ServiceLocations};

/// Maximum size of a packet.
pub const MAX_PACKET_BYTES: usize = 4_096;

/// Time that all managers of a new group except the designated first leader wait before starting an
/// election, so that the designated one wins.
const HEAD_START: Span = Span::from_secs(2);

/// Delay before the designated leader's first election campaign, which gives the other managers
/// time to start.
const FIRST_ATTEMPT_DELAY: Span = Span::from_millis(200);

/// Interval between RTT probes to all other managers.
const PROBE_INTERVAL: Span = Span::from_secs(1);

/// Configuration of one manager and of the group that it belongs to.
#[derive(Debug, Clone)]
pub struct ManagerSettings {
    pub own: DomainIndex,
    /// All domains with their services.
    pub domains: DomainModel,
    pub address: SocketAddr,
    /// Configured addresses of the managers, by domain. Gossip discovers the missing ones.
    pub told: Vec<Option<SocketAddr>>,
    /// Incarnation number, which must increase each time the manager restarts.
    pub life: u64,
    /// Parameters that decide which migrations are proposed and how managers vote on them.
    pub rules: VotingRules,
    /// The rule for handing over leadership.
    pub rotation: LeaderRotation,
    /// The order in which the domains take turns as leader.
    pub order: Vec<DomainIndex>,
    /// Delay from becoming leader to the first proposal, and between successive proposals.
    pub every: Span,
    pub timeout: Span,
}

/// An input to a manager.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ManagerInput {
    /// A packet from another manager.
    Packet(DomainIndex, Vec<u8>),
    Time,
    /// Confirms that the record with this sequence number has been persisted.
    Kept(u64),
}

/// An action that a manager requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ManagerOutput {
    /// Send a packet to another manager.
    Send(DomainIndex, Vec<u8>),
    /// Persist a record, then confirm it with [`ManagerInput::Kept`] and its number.
    Keep(u64, StateRecord),
    Event(ManagerEvent),
    /// A problem that needs an operator's attention.
    Warning(String),
}

/// An event as observed by one manager.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", tag = "event")]
pub enum ManagerEvent {
    /// The leader changed. `domain` is `None` if there is no leader.
    Leader {
        domain: Option<DomainIndex>,
        term: u64,
    },
    /// This manager proposed a migration and requested votes.
    Proposed(Migration),
    /// The manager of domain `by` voted on a proposed migration.
    Voted { by: DomainIndex, yes: bool },
    /// The migration was rejected, or too few managers voted in time.
    Rejected(Migration),
    /// The migration is committed, and its service has moved.
    Committed(Migration),
    /// This manager is the leader and has no migration to propose.
    Idle,
    /// The manager of another domain has joined.
    Joined { domain: DomainIndex },
    /// The manager of another domain has left or failed.
    Gone { domain: DomainIndex },
}

/// The state machine that represents one domain: it proposes, votes on and applies service
/// migrations.
#[derive(Debug)]
pub struct DomainManager {
    settings: ManagerSettings,
    raft: RaftNode,
    members: GossipMembership,
    codec: VersionedCodec,
    /// With `ledger`, the replicated state, which only committed entries and snapshots change.
    committed: CommittedMigrations,
    ledger: MigrationLedger,
    /// State for carrying out migrations. `None` if migrations are only recorded, not carried out.
    executor: Option<StepExecutor>,
    locations: ServiceLocations,
    limits: DomainLimits,
    vetoed: BTreeSet<Migration>,
    leader_activity: LeaderActivity,
    rounds: u64,
    /// Number of leadership transfers attempted since the leader last changed.
    transfer_attempts: usize,
    round_trips: Vec<RoundTripSamples>,
    next_probe: Moment,
    /// The time of each manager's last packet, or of this manager's start.
    last_heard: Vec<Moment>,
    /// For the designated first leader, the time of its next campaign and the time at which it
    /// stops trying.
    first_campaign: Option<(Moment, Moment)>,
    leader: Option<DomainIndex>,
    invalid_packets: u64,
    /// Warnings already emitted, kept to suppress duplicates.
    warned: BTreeSet<String>,
    /// Warnings raised during startup, held back until the manager first produces output.
    startup_warnings: Vec<ManagerOutput>,
}

/// Returns a manager's random generator. It depends on the number of persisted `records`, so that
/// election timeouts differ after a restart.
pub fn election_rng(seed: u64, own: DomainIndex, records: u64) -> ChaCha8Rng {
    RandomStreams::new(seed).stream("manager", (own as u64) << 32 | records)
}

fn member(domain: DomainIndex) -> RaftMemberId {
    domain as RaftMemberId + 1
}

fn domain(member: RaftMemberId) -> DomainIndex {
    usize::try_from(member.saturating_sub(1)).unwrap_or(usize::MAX)
}

impl DomainManager {
    /// Starts a manager from its persisted records.
    pub fn start(
        settings: ManagerSettings,
        kept: &[StateRecord],
        mut rng: ChaCha8Rng,
        now: Moment,
    ) -> Result<Self, StartError> {
        let gossip = ChaCha8Rng::from_rng(&mut rng);
        let identity = LocalIdentity {
            domain: settings.own,
            address: settings.address,
            life: settings.life,
        };
        let members = GossipMembership::start(&identity, &settings.told, gossip, now);
        let domains = settings.domains.names.len();
        let voters: Vec<RaftMemberId> = (0..domains).map(member).collect();
        let is_first = settings.order.first() == Some(&settings.own);
        let is_new = kept.is_empty();
        let begin = if is_new && !is_first {
            now + HEAD_START
        } else {
            now
        };
        let raft = RaftNode::start(member(settings.own), &voters, kept, rng, begin)?;
        let mut manager = Self {
            codec: VersionedCodec::new(domains),
            committed: CommittedMigrations::default(),
            ledger: MigrationLedger::default(),
            executor: None,
            raft,
            members,
            locations: settings.domains.homes.clone(),
            limits: DomainLimits::default(),
            vetoed: BTreeSet::new(),
            leader_activity: LeaderActivity::None,
            rounds: 0,
            transfer_attempts: 0,
            round_trips: vec![RoundTripSamples::default(); domains],
            next_probe: now,
            last_heard: vec![now; domains],
            first_campaign: (is_new && is_first)
                .then_some((now + FIRST_ATTEMPT_DELAY, now + HEAD_START)),
            leader: None,
            invalid_packets: 0,
            warned: BTreeSet::new(),
            startup_warnings: Vec::new(),
            settings,
        };
        let snapshot = manager.raft.snapshot().clone();
        let mut startup_warnings = Vec::new();
        if snapshot.index > 0 && !manager.restore(&snapshot, &mut startup_warnings) {
            return Err(CorruptionError("the snapshot cannot be read".to_owned()).into());
        }
        manager.startup_warnings = startup_warnings;
        Ok(manager)
    }

    /// Returns the time at which [`ManagerInput::Time`] must next be passed to the manager.
    pub fn wake_at(&self) -> Moment {
        let activity = match &self.leader_activity {
            LeaderActivity::Wait(at) => Some(*at),
            LeaderActivity::Vote(round) => Some(round.deadline),
            LeaderActivity::None | LeaderActivity::Commit(_) => None,
        };
        let others = [
            Some(self.next_probe),
            activity,
            self.first_campaign.map(|(at, _)| at),
        ];
        others
            .into_iter()
            .flatten()
            .fold(self.raft.wake_at().min(self.members.wake_at()), Moment::min)
    }

    /// Returns the domain in which each service runs, as far as this manager knows.
    pub fn homes(&self) -> &ServiceLocations {
        &self.locations
    }

    /// Returns the current leader, as far as this manager knows.
    pub fn leader(&self) -> Option<DomainIndex> {
        self.leader
    }

    /// Returns the domains whose managers are alive, including this one.
    pub fn present(&self) -> impl Iterator<Item = DomainIndex> {
        (0..self.settings.told.len())
            .filter(|domain| *domain == self.settings.own || self.members.has(*domain))
    }

    /// Returns the address of a domain's manager, or `None` while it is unknown.
    pub fn address(&self, domain: DomainIndex) -> Option<SocketAddr> {
        self.members.address(domain)
    }

    /// Returns the domain of the manager that sent `bytes` from `address`. A sender whose address
    /// is not configured is identified by the contents of its gossip packets.
    pub fn sender(&self, address: SocketAddr, bytes: &[u8]) -> Option<DomainIndex> {
        (0..self.settings.told.len())
            .find(|domain| self.address(*domain) == Some(address))
            .or_else(|| {
                let Ok((ManagerPacket::Gossip(gossip), _)) =
                    wire_format::read(bytes, &self.settings.domains)
                else {
                    return None;
                };
                let (domain, own) = gossip_membership::sender(&gossip)?;
                (own == address && self.settings.told.get(domain) == Some(&None)).then_some(domain)
            })
    }

    /// Returns the number of invalid packets that were dropped.
    pub fn refused(&self) -> u64 {
        self.invalid_packets + self.raft.refused()
    }

    /// Processes an input and appends the resulting outputs to `out`.
    pub fn take(&mut self, now: Moment, input: ManagerInput, out: &mut Vec<ManagerOutput>) {
        let mut raft_outputs = Vec::new();
        out.append(&mut self.startup_warnings);
        match input {
            ManagerInput::Time => self.tick(now, &mut raft_outputs, out),
            ManagerInput::Kept(number) => self.raft.kept(number, &mut raft_outputs),
            ManagerInput::Packet(from, bytes) => {
                self.receive(now, from, &bytes, &mut raft_outputs, out);
            }
        }
        self.handle_raft_outputs(now, raft_outputs, out);
        self.drive_migration(now, out);
        self.advance_task(now, out);
        self.take_snapshot(now, out);
        out.retain(
            |output| !matches!(output, ManagerOutput::Send(to, _) if self.address(*to).is_none()),
        );
    }

    fn tick(
        &mut self,
        now: Moment,
        raft_outputs: &mut Vec<RaftOutput>,
        out: &mut Vec<ManagerOutput>,
    ) {
        self.raft.wake(now, raft_outputs);
        if self.members.wake_at() <= now {
            let mut gossip_outputs = Vec::new();
            self.members.tick(now, &mut gossip_outputs);
            self.handle_gossip(gossip_outputs, out);
        }
        if self.next_probe <= now {
            self.next_probe = now + PROBE_INTERVAL;
            self.send_all(&ManagerPacket::Ping(now.as_nanos()), out);
        }
        if let Some((_, until)) = self.first_campaign.filter(|(at, _)| *at <= now) {
            self.first_campaign =
                Some((now + self.attempt_interval(), until)).filter(|(next, until)| next < until);
            self.raft.campaign(raft_outputs);
        }
    }

    fn receive(
        &mut self,
        now: Moment,
        from: DomainIndex,
        bytes: &[u8],
        raft_outputs: &mut Vec<RaftOutput>,
        out: &mut Vec<ManagerOutput>,
    ) {
        let is_other = bytes.len() <= MAX_PACKET_BYTES
            && from < self.round_trips.len()
            && from != self.settings.own;
        let packet = if is_other {
            self.codec.decode(from, bytes, &self.settings.domains)
        } else {
            Err(DatagramError::Malformed)
        };
        if packet.is_ok() {
            self.last_heard[from] = now;
        }
        match packet {
            // Ignore everything but gossip until the sender's address is known.
            Ok(packet)
                if !matches!(packet, ManagerPacket::Gossip(_)) && self.address(from).is_none() => {}
            Ok(ManagerPacket::Raft(packet)) => self.receive_raft(from, packet, raft_outputs),
            Ok(ManagerPacket::Part(chunk)) => {
                if let Some(packet) = self.codec.add_part(from, chunk) {
                    self.receive_raft(from, packet, raft_outputs);
                }
            }
            Ok(ManagerPacket::Propose { round, migration }) => {
                let yes = self.vote(from, &migration, out);
                self.send(from, &ManagerPacket::Vote { round, yes }, out);
            }
            Ok(ManagerPacket::Vote { round, yes }) => self.count_vote(from, round, yes, out),
            Ok(ManagerPacket::Order { id, stage, term }) => {
                self.handle_order(now, from, (id, stage), term, out);
            }
            Ok(ManagerPacket::Outcome {
                id,
                stage,
                is_success,
            }) => self.handle_outcome(from, (id, stage), is_success),
            Ok(ManagerPacket::Gossip(gossip)) => {
                let mut gossip_outputs = Vec::new();
                self.invalid_packets +=
                    u64::from(!self.members.receive(now, &gossip, &mut gossip_outputs));
                self.handle_gossip(gossip_outputs, out);
            }
            Ok(ManagerPacket::Ping(at)) => self.send(from, &ManagerPacket::Pong(at), out),
            Ok(ManagerPacket::Pong(at)) if at <= now.as_nanos() => {
                self.round_trips[from].add(Rtt::from_nanos(now.as_nanos() - at));
                self.adapt_to_distances(out);
            }
            Err(DatagramError::Later(version)) => {
                self.invalid_packets += 1;
                let name = &self.settings.domains.names[from];
                self.warn(
                    format!(
                        "dropping packets from the manager of {name}: it uses protocol version \
                         {version}, but this manager supports only up to {}; upgrade longhaul here",
                        wire_format::LATEST
                    ),
                    out,
                );
            }
            _ => self.invalid_packets += 1,
        }
    }

    fn receive_raft(
        &mut self,
        from: DomainIndex,
        packet: RaftPacket,
        raft_outputs: &mut Vec<RaftOutput>,
    ) {
        let is_valid = !packet.is_snapshot()
            || packet
                .entries
                .iter()
                .all(|entry| CommittedMigrations::read(&entry.data).is_some());
        if packet.from == member(from) && is_valid {
            self.raft.hear(packet, raft_outputs);
        } else {
            self.invalid_packets += 1;
        }
    }

    fn handle_raft_outputs(
        &mut self,
        now: Moment,
        raft_outputs: Vec<RaftOutput>,
        out: &mut Vec<ManagerOutput>,
    ) {
        for output in raft_outputs {
            match output {
                RaftOutput::Send(packet) => {
                    self.send(domain(packet.to), &ManagerPacket::Raft(packet), out);
                }
                RaftOutput::Keep(number, record) => out.push(ManagerOutput::Keep(number, record)),
                RaftOutput::Committed(entry) => self.apply(&entry, out),
                RaftOutput::Restored(snapshot) => {
                    if !self.restore(&snapshot, out) {
                        self.warn("another manager's snapshot cannot be read".to_owned(), out);
                    }
                }
                RaftOutput::Leader(leader) => {
                    let domain = leader.map(domain);
                    self.first_campaign = self.first_campaign.filter(|_| domain.is_none());
                    (self.transfer_attempts, self.leader) = (0, domain);
                    self.leader_activity = LeaderActivity::None;
                    out.push(ManagerOutput::Event(ManagerEvent::Leader {
                        domain,
                        term: self.raft.term(),
                    }));
                }
            }
        }
        if matches!(self.leader_activity, LeaderActivity::None) && self.raft.leads() {
            self.leader_activity = LeaderActivity::Wait(now + self.settings.every);
        }
    }

    fn warn(&mut self, message: String, out: &mut Vec<ManagerOutput>) {
        if self.warned.insert(message.clone()) {
            out.push(ManagerOutput::Warning(message));
        }
    }

    fn handle_gossip(&mut self, gossip_outputs: Vec<GossipOutput>, out: &mut Vec<ManagerOutput>) {
        for output in gossip_outputs {
            match output {
                GossipOutput::Send(to, gossip) => {
                    self.send(to, &ManagerPacket::Gossip(gossip), out);
                }
                GossipOutput::Joined(domain) => {
                    out.push(ManagerOutput::Event(ManagerEvent::Joined { domain }));
                }
                GossipOutput::Gone(domain) => {
                    out.push(ManagerOutput::Event(ManagerEvent::Gone { domain }));
                }
            }
        }
    }
}
