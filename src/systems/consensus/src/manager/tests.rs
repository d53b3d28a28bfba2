//! Tests of log snapshots and of changes to the application, using managers with simulated disks in
//! virtual time.
#![allow(clippy::unwrap_used)]

mod execution;

use std::net::SocketAddr;

use super::*;
use crate::raft::stretch;
use longhaul_sim::EventQueue;

const TEN: &str = include_str!("../../../../../graphs/dreams-10.yaml");

#[derive(Debug)]
enum SimEvent {
    Wake(usize),
    Packet(usize, usize, Vec<u8>),
    Kept(usize, u64),
}

/// A group of three managers that take turns as leader.
struct Trio {
    now: Moment,
    managers: Vec<Option<DomainManager>>,
    disks: Vec<Vec<StateRecord>>,
    queue: EventQueue<SimEvent>,
    warnings: Vec<String>,
    /// The largest number of log entries that any simulated disk has held.
    max_entries: usize,
}

impl Trio {
    fn new() -> Self {
        let mut trio = Self {
            now: Moment::START,
            managers: vec![None, None, None],
            disks: vec![Vec::new(); 3],
            queue: EventQueue::new(),
            warnings: Vec::new(),
            max_entries: 0,
        };
        (0..3).for_each(|own| trio.start(own, TEN));
        trio
    }

    fn start(&mut self, own: usize, application: &str) {
        let names = ["us-east4", "europe-west3", "asia-southeast1"].map(str::to_owned);
        let address_of =
            |domain: usize| SocketAddr::from(([10, 0, 0, u8::try_from(domain).unwrap()], 7_400));
        let settings = ManagerSettings {
            own,
            domains: DomainModel::parse("ten", application.as_bytes(), &names).unwrap(),
            address: address_of(own),
            told: (0..3).map(|domain| Some(address_of(domain))).collect(),
            life: self.now.as_nanos() + 1,
            rules: VotingRules::default(),
            rotation: LeaderRotation::AfterEach,
            order: vec![0, 1, 2],
            every: Span::from_millis(20),
            timeout: Span::from_millis(100),
        };
        let rng = election_rng(1, own, self.now.as_nanos());
        self.managers[own] =
            Some(DomainManager::start(settings, &self.disks[own], rng, self.now).unwrap());
        self.queue.at(self.now, SimEvent::Wake(own));
    }

    fn run(&mut self, time: Span) {
        let until = self.now + time;
        while let Some((now, event)) = self.queue.next_until(until) {
            self.now = now;
            match event {
                SimEvent::Wake(node) => {
                    self.take(node, ManagerInput::Time);
                    if let Some(manager) = &self.managers[node] {
                        self.queue.at(
                            manager.wake_at().max(now + Span::from_micros(1)),
                            SimEvent::Wake(node),
                        );
                    }
                }
                SimEvent::Packet(from, to, bytes) => {
                    self.take(to, ManagerInput::Packet(from, bytes));
                }
                SimEvent::Kept(node, number) => self.take(node, ManagerInput::Kept(number)),
            }
        }
        self.now = until;
    }

    fn take(&mut self, node: usize, input: ManagerInput) {
        let Some(manager) = &mut self.managers[node] else {
            return;
        };
        let mut outputs = Vec::new();
        manager.take(self.now, input, &mut outputs);
        for output in outputs {
            match output {
                ManagerOutput::Send(to, bytes) => {
                    self.queue.at(
                        self.now + Span::from_millis(1),
                        SimEvent::Packet(node, to, bytes),
                    );
                }
                ManagerOutput::Keep(number, record) => {
                    record.join(&mut self.disks[node]);
                    let entries = self.disks[node]
                        .iter()
                        .map(|record| record.entries.len())
                        .sum();
                    self.max_entries = self.max_entries.max(entries);
                    self.queue.at(self.now, SimEvent::Kept(node, number));
                }
                ManagerOutput::Event(_) => {}
                ManagerOutput::Warning(message) => self.warnings.push(message),
            }
        }
    }

    /// Returns the domain of a service according to each running manager.
    fn homes(&self, service: &str) -> Vec<String> {
        self.managers
            .iter()
            .flatten()
            .map(|manager| {
                let domains = &manager.settings.domains;
                let home = manager.homes().real[domains.service(service).unwrap()];
                domains.names[home].clone()
            })
            .collect()
    }

    fn applied(&self) -> u64 {
        self.managers
            .iter()
            .flatten()
            .map(|manager| manager.raft.applied())
            .max()
            .unwrap()
    }
}

#[test]
fn snapshots_limit_log_size_and_restore_lagging_members() {
    let mut trio = Trio::new();
    trio.run(Span::from_secs(5));
    trio.managers[2] = None;
    trio.disks[2].clear();
    trio.run(Span::from_secs(60));
    let before = trio.applied();
    assert!(before > 1_000, "{before} entries are too few");
    trio.start(2, TEN);
    trio.run(Span::from_secs(5));
    let snapshot = trio.disks[2][0].snapshot.as_ref();
    assert!(snapshot.unwrap().index + 400 > before);
    assert_eq!(trio.homes("ms10"), ["asia-southeast1"; 3]);
    assert!(trio.max_entries < 300, "{}", trio.max_entries);
    assert_eq!(trio.warnings, [""; 0]);
}

/// A migrated service stays in its new domain when other services are added or renamed, or the
/// declared placement changes.
#[test]
fn migrations_survive_application_changes() {
    for seconds in [1, 30] {
        let mut trio = Trio::new();
        trio.run(Span::from_secs(3 + seconds));
        assert_eq!(trio.homes("ms10"), ["asia-southeast1"; 3]);
        let first = "services:\n  - {name: ms0, domain: us-east4}\n";
        let added = TEN.replace("services:\n", first);
        let renamed = TEN.replace("ms10", "ms11");
        let declared = TEN.replace("ms10, domain: europe-west3", "ms10, domain: us-east4");
        let gone =
            "`ms10` was migrated to asia-southeast1, but the application has no such service";
        let moved = "although the application now declares it in us-east4";
        for (application, service, home, warning) in [
            (added, "ms10", "asia-southeast1", None),
            (renamed, "ms11", "europe-west3", Some(gone)),
            (declared, "ms10", "asia-southeast1", Some(moved)),
        ] {
            trio.managers = vec![None, None, None];
            trio.warnings.clear();
            (0..3).for_each(|own| trio.start(own, &application));
            // Check the state before a leader proposes a new migration.
            while !trio
                .managers
                .iter()
                .flatten()
                .all(|manager| manager.leader().is_some())
            {
                trio.run(Span::from_millis(1));
            }
            trio.run(Span::from_millis(10));
            assert_eq!(trio.homes(service), [home; 3], "{service}");
            let warnings = trio.warnings.join("\n");
            assert_eq!(warnings.is_empty(), warning.is_none(), "{warnings}");
            assert!(warnings.contains(warning.unwrap_or_default()), "{warnings}");
        }
    }
}

#[test]
fn timeouts_scale_with_longest_rtt() {
    for (ms, factor) in [
        (0, 1),
        (250, 1),
        (300, 1),
        (301, 2),
        (500, 2),
        (800, 3),
        (1_200, 4),
        (1_000_000, 100),
    ] {
        assert_eq!(stretch(Rtt::from_millis(ms)), factor, "{ms} ms");
    }
    let mut trips = RoundTripSamples::default();
    for ms in [250, 4_000, 260, 250, 251] {
        trips.add(Rtt::from_millis(ms));
    }
    // A single slow sample does not affect the estimate.
    assert_eq!(trips.shortest(), Some(Rtt::from_millis(250)));
}
