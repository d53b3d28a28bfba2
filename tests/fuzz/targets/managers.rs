//! Fuzz targets for the packets that domain managers exchange, and for their services file.

use std::net::SocketAddr;

use longhaul_consensus::manager::{DomainManager, ManagerInput, ManagerOutput, ManagerSettings};
use longhaul_consensus::simulated_voting::LeaderRotation;
use longhaul_consensus::voting_rules::VotingRules;
use longhaul_consensus::{DomainModel, ServiceLocations};
use longhaul_core::units::{Moment, Span};
use longhaul_sim::{EventQueue, RandomStreams};

use crate::claims;

pub(crate) const DOMAINS: &[&str] = &[
    "apiVersion: longhaul/v1\n",
    "services: [{name: a, domain: x}]\n",
    "affinities: [{between: [a, b], strength: 9}]\n",
    "beliefs: [{by: [a], of: b, domain: y}]\n",
    "fixed: true",
    ", ",
    "[",
    "]",
    "{",
    "}",
];

/// Parses a file of services, and checks that the affinity between different domains (the cut) is
/// at most the total affinity.
pub(crate) fn domains(bytes: &[u8]) {
    let names = ["x", "y"].map(str::to_owned);
    match DomainModel::parse("d.yaml", bytes, &names) {
        Err(error) => claims::message(&error),
        Ok(domains) => {
            let total: u64 = domains
                .links
                .iter()
                .flatten()
                .map(|(_, strength)| u64::from(*strength))
                .sum();
            assert!(2 * domains.cut(&domains.homes) <= total);
        }
    }
}

enum Next {
    Wake(usize),
    Packet(usize, usize, Vec<u8>),
    Kept(usize, u64),
}

/// Three simulated managers that replicate one log.
struct Trio {
    managers: Vec<DomainManager>,
    queue: EventQueue<Next>,
}

impl Trio {
    fn new() -> Self {
        let links = vec![vec![(1, 9)], vec![(0, 9), (2, 5)], vec![(1, 5)]];
        let domains = DomainModel {
            names: ["x", "y", "z"].map(str::to_owned).to_vec(),
            services: ["a", "b", "c"].map(str::to_owned).to_vec(),
            fixed: vec![false; 3],
            homes: ServiceLocations::accurate(&links, vec![0, 1, 2]),
            links,
        };
        let managers = (0..3)
            .map(|own: u8| {
                let (every, timeout) = (Span::from_millis(100), Span::from_millis(100));
                let (rules, rotation) = (VotingRules::default(), LeaderRotation::WhenIdle);
                let address_of = |number| SocketAddr::from(([10, 0, 0, number], 7_400));
                let (address, told) = (
                    address_of(own),
                    (0..3).map(|number| Some(address_of(number))).collect(),
                );
                let (domains, order) = (domains.clone(), vec![0, 1, 2]);
                let own = usize::from(own);
                let settings = ManagerSettings {
                    own,
                    domains,
                    address,
                    told,
                    life: 1,
                    rules,
                    rotation,
                    order,
                    every,
                    timeout,
                };
                DomainManager::start(
                    settings,
                    &[],
                    RandomStreams::new(1).stream("manager", own as u64),
                    Moment::START,
                )
                .unwrap()
            })
            .collect();
        let mut trio = Self {
            managers,
            queue: EventQueue::new(),
        };
        (0..3).for_each(|node| trio.queue.at(Moment::START, Next::Wake(node)));
        trio
    }

    fn run(&mut self, until: Moment) {
        while let Some((now, next)) = self.queue.next_until(until) {
            match next {
                Next::Wake(node) => {
                    self.take(now, node, ManagerInput::Time);
                    self.queue
                        .at(self.managers[node].wake_at(), Next::Wake(node));
                }
                Next::Packet(from, to, bytes) => {
                    self.take(now, to, ManagerInput::Packet(from, bytes));
                }
                Next::Kept(node, number) => self.take(now, node, ManagerInput::Kept(number)),
            }
        }
    }

    fn take(&mut self, now: Moment, node: usize, input: ManagerInput) {
        let mut outputs = Vec::new();
        self.managers[node].take(now, input, &mut outputs);
        for output in outputs {
            match output {
                ManagerOutput::Send(to, bytes) => {
                    self.queue
                        .at(now + Span::from_millis(1), Next::Packet(node, to, bytes));
                }
                ManagerOutput::Keep(number, _) => self.queue.at(now, Next::Kept(node, number)),
                ManagerOutput::Event(_) | ManagerOutput::Warning(_) => {}
            }
        }
    }
}

/// Injects the input as a packet from one domain manager, and checks that all managers keep
/// running.
pub(crate) fn packet(bytes: &[u8]) {
    let Some((first, packet)) = bytes.split_first() else {
        return;
    };
    let (from, to) = (usize::from(first % 3), usize::from(first / 3 % 3));
    let mut trio = Trio::new();
    trio.run(Moment::from_millis(800));
    let before = trio.managers[to].refused();
    trio.take(
        Moment::from_millis(800),
        to,
        ManagerInput::Packet(from, packet.to_vec()),
    );
    let refused = trio.managers[to].refused() - before;
    assert!(
        refused <= 1 && (refused == 1 || from != to),
        "a packet of its own is taken"
    );
    trio.run(Moment::from_millis(1_200));
}
