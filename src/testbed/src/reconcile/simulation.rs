//! Runs the real changes, comparison, repairs and links against simulated hosts, and checks what
//! their packets would meet against a model that keeps the state of every path.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use super::{HeldDelays, Observation};
use crate::membership::{Member, MemberRole, Membership};
use crate::node_link::{Attempt, Backoff, NodeLink};
use crate::node_loss::{LossKind, NodeLoss};
use crate::port::RuleEdit;
use crate::{Connectivity, NodeResponses, NodeState, Testbed, TestbedError, rule_changes};
use longhaul_agent::host_protocol::{HostSettings, MemberStatus};
use longhaul_agent::protocol::{ApplyOutcome, NodeStatus, Request, Response};
use longhaul_core::random::fnv1a;
use longhaul_core::topology::{Node, NodeIndex};
use longhaul_core::units::Delay;
use longhaul_harness::seeds::scaled;
use longhaul_network::intended::{
    Expiry, NameScope, Partition, PathChanges, PathRule, RULE_FIELDS, Regions, RuleChange, Rules,
};
use longhaul_shaping::{Backend, BackendChoice, Impairment, Row};

const HOSTS: usize = 4;
const BASE_MS: u64 = 50;

/// The delay in milliseconds of each path, and whether it is cut.
type Paths = [[(u64, bool); HOSTS]; HOSTS];

struct Rng(u64);

impl Rng {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = fnv1a(self.0.to_le_bytes().into_iter());
        usize::try_from(self.0 >> 33).unwrap() % limit
    }
}

fn scope(nodes: &[Node]) -> NameScope {
    NameScope::new(nodes, &Regions::default())
}

#[derive(Default)]
struct Host {
    status: NodeStatus,
    /// True for each of the two operators that cannot reach the host. The first runs the holder.
    is_away: [bool; 2],
    refuses_holder: bool,
    last_refusal: Option<Instant>,
    /// The rows that it has got since the holder last read its status.
    unseen_rows: usize,
    link: NodeLink,
}

impl Host {
    fn apply(&mut self, own: NodeIndex, row: Row, named: &[Node]) {
        let known = Membership::read(&self.status)
            .map_or_else(|| scope(named), |known| known.extend(&scope(named)));
        let members = known.nodes.into_iter().map(|node| Member {
            node,
            region: None,
            role: MemberRole::Network,
            target: None,
            baseline: None,
        });
        let membership = Membership {
            own,
            members: members.collect(),
            interfaces: Vec::new(),
        };

        let settings = HostSettings {
            membership: serde_json::to_string(&membership).ok(),
            ..HostSettings::default()
        };
        self.status = NodeStatus {
            backend: Some(Backend::Userspace),
            row,
            member: Some(MemberStatus {
                settings,
                end_ms: None,
            }),
            ..NodeStatus::default()
        };
        self.unseen_rows += 1;
    }

    fn last_change(&self) -> u64 {
        Rules::stored_in(&self.status.row).unwrap().last_change()
    }
}

struct World {
    rng: Rng,
    start: Instant,
    seconds: u64,
    nodes: Vec<Node>,
    hosts: [Host; HOSTS],
    model: Paths,
    held: HeldDelays,
    /// The nodes as the holder has last seen them.
    held_nodes: Vec<Node>,
}

/// One command's connection to some of the hosts.
struct Command<'a> {
    world: &'a mut World,
    named: Vec<usize>,
    nodes: Vec<Node>,
    down: BTreeSet<NodeIndex>,
}

impl Testbed for Command<'_> {
    fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    fn ask(&mut self, requests: Vec<(NodeIndex, Request)>) -> Result<NodeResponses, TestbedError> {
        let answers = requests.into_iter().map(|(node, request)| {
            // The connection may break before the request arrives, or before the response does.
            self.check_connection(node)?;
            let host = &mut self.world.hosts[self.named[node]];
            let response = match request {
                Request::Status => Response::Status(Box::new(host.status.clone())),
                Request::Apply { row, .. } => {
                    host.apply(node, row, &self.nodes);
                    Response::Applied(ApplyOutcome {
                        backend: Backend::Userspace,
                        reason: String::new(),
                        operations: 1,
                    })
                }
                other => panic!("unexpected request: {other:?}"),
            };
            self.check_connection(node).map(|()| response)
        });
        Ok(answers.collect())
    }

    fn state(&self, node: NodeIndex) -> NodeState {
        let mut state = NodeState {
            may_return: true,
            ..NodeState::default()
        };
        if self.down.contains(&node) {
            state.connectivity = Connectivity::Down;
        }
        state
    }

    fn now_ns(&self) -> u64 {
        self.world.seconds * 1_000_000_000
    }
}

impl Command<'_> {
    fn check_connection(&mut self, node: NodeIndex) -> Result<(), String> {
        if self.down.contains(&node) || self.world.rng.below(40) == 0 {
            self.down.insert(node);
            return Err("no route".to_owned());
        }
        Ok(())
    }
}

impl World {
    fn new(seed: u64) -> Self {
        let nodes = crate::fake::nodes(HOSTS);
        let mut hosts: [Host; HOSTS] = Default::default();
        let mut held = HeldDelays::default();
        for (node, host) in hosts.iter_mut().enumerate() {
            let row = Row::from_paths(&nodes, node, |_| {
                Impairment::delay(Delay::from_nanos(BASE_MS * 1_000_000))
            });
            held.insert(node, row.clone(), BackendChoice::Auto, &nodes);
            host.apply(node, row, &nodes);
        }

        Self {
            rng: Rng(seed),
            start: Instant::now(),
            seconds: 0,
            held_nodes: nodes.clone(),
            nodes,
            hosts,
            model: [[(BASE_MS, false); HOSTS]; HOSTS],
            held,
        }
    }

    fn now(&self) -> Instant {
        self.start + Duration::from_secs(self.seconds)
    }

    /// Returns a change among the `named` hosts, and the model after it.
    fn draw_change(&mut self, named: &[usize]) -> (RuleChange, Paths) {
        let sender = named[self.rng.below(named.len())];
        let name = self.nodes[sender].name.as_str();
        let mut rule = PathRule::new([name, "*"], false, &PathChanges::default());
        let mut model = self.model;
        let kind = self.rng.below(6);
        for &peer in named {
            match kind {
                0 => model[peer] = model[peer].map(|(delay, _)| (delay, false)),
                1 => model[sender][peer].1 = true,
                2 => model[sender][peer].0 = BASE_MS,
                3 => model[sender][peer].0 += 3,
                _ => model[sender][peer].0 = self.seconds,
            }
        }

        let delay = *RULE_FIELDS
            .iter()
            .find(|field| field.name == "delay")
            .unwrap();
        match kind {
            0 => return (RuleChange::Heal(None), model),
            1 => {
                return (
                    RuleChange::Partition(Partition {
                        a: vec![name.to_owned()],
                        b: None,
                        one_way: true,
                    }),
                    model,
                );
            }
            2 => {}
            3 => rule.set(delay, "+3ms").unwrap(),
            _ => rule.set(delay, &format!("{}ms", self.seconds)).unwrap(),
        }
        (RuleChange::Set(rule), model)
    }

    fn run_command(&mut self) {
        let named: Vec<usize> = (0..HOSTS).filter(|_| self.rng.below(3) > 0).collect();
        if named.len() < 2 {
            return;
        }

        let (change, model) = self.draw_change(&named);
        let operator = self.rng.below(2);
        let nodes: Vec<Node> = named.iter().map(|host| self.nodes[*host].clone()).collect();
        let down = (0..named.len())
            .filter(|node| self.hosts[named[*node]].is_away[operator])
            .collect();
        let regions = Regions::default();
        let edit = RuleEdit::new(&change, &regions, scope(&nodes));
        let outcome = rule_changes::change(
            &mut Command {
                world: self,
                named,
                nodes,
                down,
            },
            &edit,
            true,
        );

        // A change that has failed counts too, if a lost host has missed the rollback.
        if self
            .hosts
            .iter()
            .any(|host| host.last_change() == self.seconds * 1_000)
        {
            self.model = model;
        } else {
            assert!(outcome.is_err() || change.only_removes());
        }
    }

    /// Reboots a host, unless it has the only copy of a change.
    fn reboot(&mut self, node: NodeIndex) {
        let host = &self.hosts[node];
        let copies = self
            .hosts
            .iter()
            .filter(|peer| peer.last_change() == host.last_change());
        if host.unseen_rows == 0 || host.unseen_rows == 1 && copies.count() == HOSTS {
            let now = self.now();
            let host = &mut self.hosts[node];
            host.status = NodeStatus::default();
            if host.link.failure().is_none() {
                host.link
                    .on_failure(now, NodeLoss::default(), Backoff::LOGIN);
            }
        }
    }

    fn run_holder(&mut self) {
        let now = self.now();
        let mut statuses = Vec::new();
        for (node, host) in self.hosts.iter_mut().enumerate() {
            let is_due = host.link.is_due(Attempt::StartSession, now);
            let loss = |kind| NodeLoss::new(kind, String::new());
            if host.is_away[0] && (is_due || host.link.failure().is_none()) {
                host.link
                    .on_failure(now, loss(LossKind::Down), Backoff::LOGIN);
            } else if is_due && host.refuses_holder {
                let last = host.last_refusal.replace(now);
                assert!(last.is_none_or(|last| (now - last).as_secs() >= 120));
                host.link
                    .on_failure(now, loss(LossKind::Refused), Backoff::LOGIN);
            } else if is_due {
                host.link.on_session(now);
                self.held.on_return(node, host.status.backend.is_none());
            }

            if host.link.failure().is_none() {
                self.held.on_status(node, &host.status);
                self.held_nodes[node].clone_from(&self.nodes[node]);
                host.unseen_rows = 0;
                host.link.on_survey(now);
                statuses.push((node, host.status.clone()));
            }
        }

        let scope = scope(&self.held_nodes);
        let observation = Observation::new(scope.clone(), statuses, Expiry(0)).unwrap();
        for repair in self
            .held
            .repairs(&observation, false, |_| scope.clone())
            .unwrap()
        {
            self.hosts[repair.node].apply(repair.node, repair.row.clone(), &scope.nodes);
            self.held.on_repaired(&repair);
        }
    }

    fn step(&mut self, has_holder: bool) {
        self.seconds += 1 + self.rng.below(20) as u64;
        let node = self.rng.below(HOSTS);
        match self.rng.below(14) {
            operator @ (0 | 1) => self.hosts[node].is_away[operator] ^= true,
            2 => self.hosts[node].is_away = [false; 2],
            3 => {
                self.nodes[node].ipv4 = Some(Ipv4Addr::from(
                    0x0a01_0000 + u32::try_from(self.seconds).unwrap(),
                ));
            }
            4 if has_holder => self.reboot(node),
            5 if has_holder => self.hosts[node].refuses_holder ^= true,
            6..=8 if has_holder => self.run_holder(),
            _ => self.run_command(),
        }
    }

    /// Returns the verdict of `status`, after checking that a passing one is right.
    fn passes_status(&self, seed: u64) -> bool {
        let statuses = self
            .hosts
            .iter()
            .map(|host| host.status.clone())
            .enumerate();
        let observation = Observation::new(scope(&self.nodes), statuses, Expiry(0)).unwrap();
        if !observation.differences(true).is_empty() {
            return false;
        }

        for (from, host) in self.hosts.iter().enumerate() {
            for to in (0..HOSTS).filter(|to| *to != from) {
                let actual = host
                    .status
                    .row
                    .pings_to(self.nodes[to].address(false).unwrap());
                let actual = (
                    actual.delay.as_nanos() / 1_000_000,
                    actual.expected_loss() > 0.5,
                );
                assert_eq!(
                    actual, self.model[from][to],
                    "seed {seed}, second {}, path {from} → {to}",
                    self.seconds
                );
            }
        }
        true
    }
}

#[test]
fn seeded_faults_show_in_status_until_the_holder_repairs_them() {
    let mut verdicts = [0_u64; 2];
    for seed in 0..scaled(2_000) {
        let mut world = World::new(seed);
        for _ in 0..30 {
            world.step(seed % 2 == 0);
            verdicts[usize::from(world.passes_status(seed))] += 1;
        }

        for host in &mut world.hosts {
            host.is_away = [false; 2];
            host.refuses_holder = false;
        }
        world.seconds += 15 * 60;
        world.run_holder();
        assert!(world.passes_status(seed), "seed {seed}");
    }
    assert!(
        verdicts.iter().all(|count| *count > scaled(5_000)),
        "{verdicts:?}"
    );
}
