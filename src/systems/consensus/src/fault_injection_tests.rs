//! Fault-injection tests of Raft: seeded schedules in virtual time, checked against invariants.

use std::collections::BTreeMap;

use longhaul_harness::seeds;
use rand_chacha::ChaCha8Rng;

use crate::raft::{LogEntry, RaftMemberId, RaftNode, RaftOutput, RaftPacket, StateRecord};
use longhaul_core::units::{Moment, Span};
use longhaul_sim::{EventQueue, RandomStreams, unit_interval};

/// Virtual time at which fault injection stops. All members must have converged by `END`.
const FAULTS_END: Moment = Moment::from_millis(20_000);
const END: Moment = Moment::from_millis(35_000);

/// A deliberate bug that the fault schedules must detect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum InjectedBug {
    None,
    /// Members reply before their records are persisted.
    EarlyAnswers,
    /// A restarted member has lost its vote.
    ForgottenVote,
    /// A restarted member has lost the end of its log.
    ShortLog,
    /// Taking a snapshot wrongly discards the log entries that follow it.
    GreedySnapshot,
}

#[derive(Debug)]
enum Event {
    Wake(usize, u64),
    Deliver(RaftPacket),
    Kept(usize, u64, u64, StateRecord),
    Crash(usize),
    Start(usize),
    Propose,
    /// Starts or stops dropping all packets from one member to another.
    Cut(usize, usize, bool),
    /// Sets whether the given member's disk is full.
    Full(usize, bool),
}

#[derive(Default)]
struct SimulatedMember {
    raft: Option<RaftNode>,
    /// Number of times the member has crashed. Events scheduled before its last crash are ignored.
    incarnation: u64,
    disk: Vec<StateRecord>,
    is_full: bool,
    waiting: Vec<(u64, StateRecord)>,
    /// Completion time of the member's last write. Writes are sequential.
    written: Moment,
    /// Length of one second on the member's clock, in true seconds.
    drift: f64,
    applied: u64,
    /// Checksum of the applied entries.
    sum: u64,
}

struct RaftSimulation {
    bug: InjectedBug,
    /// Time at which packet loss and long delays stop.
    faults_end: Moment,
    /// Number of committed entries between snapshots.
    snapshots: u64,
    /// Number of snapshots that members received from other members and installed.
    restored: usize,
    /// If set, the next packet to this member that matches the filter is dropped.
    lost: Option<(RaftMemberId, PacketFilter)>,
    queue: EventQueue<Event>,
    rng: ChaCha8Rng,
    streams: RandomStreams,
    peers: Vec<SimulatedMember>,
    cut: Vec<Vec<bool>>,
    leaders: BTreeMap<u64, RaftMemberId>,
    log: BTreeMap<u64, LogEntry>,
    /// Checksum of the log up to each index.
    sums: BTreeMap<u64, u64>,
    applied: BTreeMap<(usize, u64), Moment>,
    proposed: u64,
}

type Violation = String;

/// A predicate that selects packets.
type PacketFilter = fn(&RaftPacket) -> bool;

/// The outcome of running one fault schedule.
#[derive(Debug, PartialEq, Eq)]
struct FaultRunSummary {
    entries: usize,
    restored: usize,
}

/// Returns the snapshot interval for a seed. Every fourth schedule has no snapshots.
fn snapshots(seed: u64) -> u64 {
    [u64::MAX, 1, 5, 20][usize::try_from(seed % 4).unwrap_or(0)]
}

fn run(seed: u64, members: usize, bug: InjectedBug) -> Result<FaultRunSummary, Violation> {
    let mut world = RaftSimulation::new(seed, members, bug);
    world.plan();
    while let Some((now, event)) = world.queue.next_until(END) {
        world.step(now, event)?;
    }
    let reached: Vec<u64> = world.peers.iter().map(|peer| peer.applied).collect();
    let last = world.log.keys().last().copied().unwrap_or(0);
    if reached.iter().any(|applied| *applied != last) || last < 10 {
        return Err(format!(
            "after the calm members have applied {reached:?} of {last} entries"
        ));
    }
    Ok(FaultRunSummary {
        entries: world.log.len(),
        restored: world.restored,
    })
}

impl RaftSimulation {
    fn new(seed: u64, members: usize, bug: InjectedBug) -> Self {
        let streams = RandomStreams::new(seed);
        let mut rng = streams.stream("faults", 0);
        let peers = (0..members)
            .map(|_| SimulatedMember {
                drift: 0.9 + 0.2 * unit_interval(&mut rng),
                ..SimulatedMember::default()
            })
            .collect();
        Self {
            bug,
            faults_end: FAULTS_END,
            snapshots: snapshots(seed),
            restored: 0,
            lost: None,
            queue: EventQueue::new(),
            rng,
            streams,
            peers,
            cut: vec![vec![false; members]; members],
            leaders: BTreeMap::new(),
            log: BTreeMap::new(),
            sums: BTreeMap::new(),
            applied: BTreeMap::new(),
            proposed: 0,
        }
    }

    fn draw(&mut self, bound: u64) -> u64 {
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // below `bound`
        let drawn = (unit_interval(&mut self.rng) * bound as f64) as u64;
        drawn
    }

    fn member(&mut self) -> usize {
        usize::try_from(self.draw(self.peers.len() as u64)).unwrap_or(0)
    }

    fn plan(&mut self) {
        for member in 0..self.peers.len() {
            self.queue.at(Moment::START, Event::Start(member));
        }
        for number in 0..100 {
            self.queue
                .at(Moment::from_millis(1_000 + number * 300), Event::Propose);
        }
        for _ in 0..12 {
            let at = Moment::from_millis(500 + self.draw(18_000));
            let until = (at + Span::from_millis(200 + self.draw(4_000))).min(FAULTS_END);
            let first = self.member();
            let second = self.member();
            let [begin, end] = match self.draw(4) {
                0 | 1 => [Event::Crash(first), Event::Start(first)],
                2 => [
                    Event::Cut(first, second, true),
                    Event::Cut(first, second, false),
                ],
                _ => [Event::Full(first, true), Event::Full(first, false)],
            };
            self.queue.at(at, begin);
            self.queue.at(until, end);
        }
    }

    fn step(&mut self, now: Moment, event: Event) -> Result<(), Violation> {
        let mut outputs = Vec::new();
        let member = match event {
            Event::Wake(member, incarnation) => {
                let peer = &mut self.peers[member];
                let Some(raft) = peer
                    .raft
                    .as_mut()
                    .filter(|_| peer.incarnation == incarnation)
                else {
                    return Ok(());
                };
                let own = scaled(now, 1.0 / peer.drift);
                raft.wake(own, &mut outputs);
                let wake = scaled(raft.wake_at(), peer.drift);
                self.queue.at(
                    wake.max(now + Span::from_micros(1)),
                    Event::Wake(member, incarnation),
                );
                member
            }
            Event::Deliver(packet) => {
                let member = usize::try_from(packet.to).unwrap_or(1) - 1;
                let Some(raft) = &mut self.peers[member].raft else {
                    return Ok(());
                };
                raft.hear(packet, &mut outputs);
                member
            }
            Event::Kept(member, incarnation, number, mut record) => {
                let peer = &mut self.peers[member];
                let Some(raft) = peer
                    .raft
                    .as_mut()
                    .filter(|_| peer.incarnation == incarnation)
                else {
                    return Ok(());
                };
                if peer.is_full {
                    peer.waiting.push((number, record));
                    return Ok(());
                }
                if self.bug == InjectedBug::GreedySnapshot && record.snapshot.is_some() {
                    record.entries.clear();
                }
                record.join(&mut peer.disk);
                raft.kept(number, &mut outputs);
                member
            }
            Event::Crash(member) => {
                let peer = &mut self.peers[member];
                (peer.raft, peer.incarnation) = (None, peer.incarnation + 1);
                peer.waiting.clear();
                return Ok(());
            }
            Event::Start(member) => return self.start(now, member),
            Event::Propose => {
                let members = self.peers.iter_mut().enumerate();
                let mut running =
                    members.filter_map(|(index, peer)| Some((index, peer.raft.as_mut()?)));
                let Some((member, leader)) = running.find(|(_, raft)| raft.leads()) else {
                    return Ok(());
                };
                self.proposed += 1;
                leader.propose(self.proposed.to_le_bytes().to_vec(), &mut outputs);
                member
            }
            Event::Cut(from, to, is_cut) => {
                self.cut[from][to] = is_cut;
                return Ok(());
            }
            Event::Full(member, is_full) => {
                let peer = &mut self.peers[member];
                peer.is_full = is_full;
                let incarnation = peer.incarnation;
                for (number, record) in std::mem::take(&mut peer.waiting) {
                    self.queue
                        .at(now, Event::Kept(member, incarnation, number, record));
                }
                return Ok(());
            }
        };
        self.handle_outputs(now, member, outputs)
    }

    fn start(&mut self, now: Moment, member: usize) -> Result<(), Violation> {
        let members: Vec<RaftMemberId> = (1..=self.peers.len() as u64).collect();
        let peer = &mut self.peers[member];
        if peer.raft.is_some() {
            return Ok(());
        }
        match (self.bug, peer.disk.last_mut()) {
            (InjectedBug::ForgottenVote, Some(last)) => last.vote = 0,
            (InjectedBug::ShortLog, Some(last)) => last.entries.clear(),
            _ => {}
        }
        let incarnation = member as u64 * 1_000 + peer.incarnation;
        let rng = self.streams.stream("member", incarnation);
        let own = scaled(now, 1.0 / peer.drift);
        let started = RaftNode::start(members[member], &members, &peer.disk, rng, own)
            .map_err(|error| error.to_string())?;
        let snapshot = started.snapshot().clone();
        peer.raft = Some(started);
        (peer.applied, peer.sum) = (0, 0);
        if snapshot.index > 0 {
            self.restore(member, &snapshot)?;
        }
        let peer = &self.peers[member];
        self.queue.at(now, Event::Wake(member, peer.incarnation));
        Ok(())
    }

    /// Executes a member's outputs and checks them against the invariants.
    fn handle_outputs(
        &mut self,
        now: Moment,
        member: usize,
        outputs: Vec<RaftOutput>,
    ) -> Result<(), Violation> {
        for output in outputs {
            match output {
                RaftOutput::Send(packet) => self.send(now, &packet),
                RaftOutput::Keep(number, record) => {
                    let incarnation = self.peers[member].incarnation;
                    let takes = Span::from_micros(100 + self.draw(20_000));
                    let peer = &mut self.peers[member];
                    peer.written = peer.written.max(now) + takes;
                    let written = peer.written;
                    if self.bug == InjectedBug::EarlyAnswers {
                        let mut outputs = Vec::new();
                        if let Some(raft) = &mut self.peers[member].raft {
                            raft.kept(number, &mut outputs);
                        }
                        self.handle_outputs(now, member, outputs)?;
                    }
                    self.queue
                        .at(written, Event::Kept(member, incarnation, number, record));
                }
                RaftOutput::Committed(entry) => self.apply(now, member, &entry)?,
                RaftOutput::Restored(snapshot) => {
                    self.restored += 1;
                    self.restore(member, &snapshot)?;
                }
                RaftOutput::Leader(leader) => {
                    let own = member as u64 + 1;
                    let raft = self.peers[member].raft.as_ref();
                    let term = raft.map_or(0, RaftNode::term);
                    if leader == Some(own) && *self.leaders.entry(term).or_insert(own) != own {
                        return Err(format!("two leaders in term {term}"));
                    }
                }
            }
        }
        self.compact(now, member)
    }

    /// Takes a snapshot if enough entries were applied since the last one.
    fn compact(&mut self, now: Moment, member: usize) -> Result<(), Violation> {
        let peer = &mut self.peers[member];
        let Some(raft) = &mut peer.raft else {
            return Ok(());
        };
        if raft.applied() < raft.snapshot().index.saturating_add(self.snapshots) {
            return Ok(());
        }
        let mut outputs = Vec::new();
        raft.compact(peer.sum.to_le_bytes().to_vec(), &mut outputs);
        self.handle_outputs(now, member, outputs)
    }

    fn restore(&mut self, member: usize, snapshot: &LogEntry) -> Result<(), Violation> {
        let peer = &mut self.peers[member];
        if snapshot.index < peer.applied {
            let (before, after) = (peer.applied, snapshot.index);
            return Err(format!(
                "member {member} goes back from {before} to {after}"
            ));
        }
        let index = snapshot.index;
        let Some(sum) = self.sums.get(&index).copied() else {
            return Err(format!("nobody has applied entry {index} of the snapshot"));
        };
        if sum.to_le_bytes()[..] != snapshot.data {
            return Err(format!(
                "the snapshot of entry {index} has something else than the entries"
            ));
        }
        peer.applied = snapshot.index;
        peer.sum = sum;
        Ok(())
    }

    fn apply(&mut self, now: Moment, member: usize, entry: &LogEntry) -> Result<(), Violation> {
        let peer = &mut self.peers[member];
        if entry.index != peer.applied + 1 {
            let (index, last) = (entry.index, peer.applied);
            return Err(format!("member {member} applies {index} after {last}"));
        }
        peer.applied = entry.index;
        let content = entry.data.iter().fold(entry.term, |sum, byte| {
            sum.wrapping_mul(257) + u64::from(*byte)
        });
        peer.sum = peer.sum.wrapping_mul(0x0100_0000_01b3) ^ content;
        self.sums.insert(entry.index, peer.sum);
        self.applied.entry((member, entry.index)).or_insert(now);
        let known = self.log.entry(entry.index).or_insert_with(|| entry.clone());
        if known != entry {
            return Err(format!("entry {} is {known:?} and {entry:?}", entry.index));
        }
        Ok(())
    }

    /// Sends a packet with random delay, loss, duplication and reordering.
    fn send(&mut self, now: Moment, packet: &RaftPacket) {
        let [from, to] =
            [packet.from, packet.to].map(|member| usize::try_from(member).unwrap_or(1) - 1);
        let has_faults = now < self.faults_end;
        if self
            .lost
            .is_some_and(|(member, is_lost)| packet.to == member && is_lost(packet))
        {
            self.lost = None;
            return;
        }
        if self.cut[from][to] || (has_faults && self.draw(100) < 5) {
            return;
        }
        let copies = 1 + usize::from(has_faults && self.draw(100) < 3);
        let spread = if has_faults { 120_000 } else { 10_000 };
        for _ in 0..copies {
            let delay = Span::from_micros(5_000 + self.draw(spread));
            self.queue.at(now + delay, Event::Deliver(packet.clone()));
        }
    }
}

fn scaled(at: Moment, factor: f64) -> Moment {
    Moment::START
        + Span::from_millis_f64(at.since(Moment::START).as_millis_f64() * factor)
            .unwrap_or_default()
}

/// Returns the number of schedules to run. `LONGHAUL_SCHEDULES` overrides the default.
fn schedules() -> u64 {
    std::env::var("LONGHAUL_SCHEDULES")
        .map_or(seeds::scaled(300), |text| text.parse().expect("a number"))
}

#[test]
fn members_agree_under_seeded_faults() {
    let mut restored = 0;
    for seed in 0..schedules() {
        let members = 3 + usize::try_from(seed % 3).unwrap_or(0) * 2;
        match run(seed, members, InjectedBug::None) {
            Ok(summary) => restored += summary.restored,
            Err(violation) => panic!("seed {seed}, {members} members: {violation}"),
        }
    }
    // Some member must have fallen far enough behind to install a snapshot.
    assert!(restored > 0);
}

/// After a packet loss, the leader probes with empty appends, which followers must not drop.
#[test]
fn lost_packet_is_recovered_quickly() {
    let filters: [(&str, PacketFilter); 3] = [
        ("entry", |packet| {
            !packet.is_snapshot() && packet.has_entries()
        }),
        ("notice of its commitment", |packet| {
            !packet.is_heartbeat() && !packet.has_entries() && packet.commit > 1
        }),
        ("heartbeat", RaftPacket::is_heartbeat),
    ];
    for (seed, (name, is_lost)) in filters.into_iter().enumerate() {
        let mut world = RaftSimulation::new(seed as u64, 3, InjectedBug::None);
        world.faults_end = Moment::START;
        (0..3).for_each(|member| world.queue.at(Moment::START, Event::Start(member)));
        let proposed = Moment::from_millis(5_000);
        world.queue.at(proposed, Event::Propose);
        while let Some((now, event)) = world.queue.next_until(Moment::from_millis(8_000)) {
            if matches!(event, Event::Propose) {
                let leader = *world.leaders.values().last().unwrap_or(&0);
                world.lost = Some((leader % 3 + 1, is_lost));
            }
            assert_eq!(world.step(now, event), Ok(()), "{name}");
        }
        assert!(world.lost.is_none(), "{name}: nothing was lost");
        let last = *world.log.keys().last().unwrap_or(&0);
        for member in 0..3 {
            let took = world.applied[&(member, last)].since(proposed);
            assert!(
                took < Span::from_millis(400),
                "{name}, member {member}: {took:?}"
            );
        }
    }
}

#[test]
fn injected_bugs_are_detected() {
    for bug in [
        InjectedBug::EarlyAnswers,
        InjectedBug::ForgottenVote,
        InjectedBug::ShortLog,
        InjectedBug::GreedySnapshot,
    ] {
        let found = (0..2_000).find_map(|seed| Some((seed, run(seed, 3, bug).err()?)));
        println!("{bug:?}: {found:?}");
        assert!(found.is_some(), "{bug:?} is not found");
    }
}

#[test]
fn fault_schedules_are_deterministic() {
    assert_eq!(run(7, 5, InjectedBug::None), run(7, 5, InjectedBug::None));
}
