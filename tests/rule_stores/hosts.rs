//! Simulated hosts, each with its own copy of the rules, which two operators use.

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use longhaul_core::topology::{Node, NodeIndex};
use longhaul_shaping::{BackendChoice, Row};
use longhaul_testbed::TestbedError;
use longhaul_testbed::layout::HostLayout;
use longhaul_testbed::node_link::{Attempt, Backoff, NodeLink};
use longhaul_testbed::node_loss::{LossKind, NodeLoss};
use longhaul_testbed::reconcile::{HeldDelays, Observation};
use longhaul_testbed::transaction::{AgentStore, RuleEditOutcome, commit};

use crate::agents::{Agent, Connection};
use crate::model::{Matrix, NODES, Surroundings};
use crate::simulation::{Command, Incident, SimulatedTestbed, scope, without_ended_rules};

pub(crate) struct Hosts {
    nodes: Vec<Node>,
    agents: [Agent; NODES],
    /// True for each of the two operators that cannot reach a host.
    is_away: [[bool; 2]; NODES],
}

impl SimulatedTestbed for Hosts {
    const HAS_SUBSETS: bool = true;

    fn new(nodes: Vec<Node>) -> Self {
        let mut agents: [Agent; NODES] = Default::default();
        for (node, agent) in agents.iter_mut().enumerate() {
            agent.apply_as_member(node, Matrix::FIRST.row(&nodes, node).into(), &nodes);
        }
        Self {
            nodes,
            agents,
            is_away: Default::default(),
        }
    }

    fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    fn commit(
        &mut self,
        world: &mut Surroundings,
        command: &Command<'_>,
    ) -> Result<RuleEditOutcome, TestbedError> {
        let operator = world.below(2);
        let down = (0..command.named.len())
            .filter(|node| self.is_away[command.named[*node]][operator])
            .collect();
        let mut connection = Connection {
            world,
            agents: &mut self.agents,
            command,
            down,
            layout: Some(HostLayout::default()),
        };
        commit(&mut AgentStore::new(&mut connection), command.edit)
    }

    fn latest_change(&self) -> u64 {
        let numbers = self.agents.iter().map(|agent| agent.rules().last_change());
        numbers.max().unwrap()
    }

    fn row(&self, world: &Surroundings, node: NodeIndex) -> Row {
        without_ended_rules(&self.agents[node].status.intent, world)
            .row()
            .clone()
    }

    fn disturb(
        &mut self,
        world: &mut Surroundings,
        node: NodeIndex,
        is_redundant: bool,
    ) -> Incident {
        match world.below(6) {
            operator @ (0 | 1) => self.is_away[node][operator] ^= true,
            2 | 3 => self.is_away[node] = [false; 2],
            4 if is_redundant => {
                self.agents[node] = Agent::default();
                return Incident::Reboot;
            }
            _ => {
                let address = 0x0a01_0000 + u32::try_from(world.seconds).unwrap();
                self.nodes[node].ipv4 = Some(Ipv4Addr::from(address));
            }
        }
        Incident::Other
    }

    fn recover(&mut self, _: &mut Surroundings) {
        self.is_away = Default::default();
    }

    fn advance(&mut self, world: &Surroundings) {
        self.agents.iter_mut().for_each(|it| it.end_rules(world));
    }

    fn passes_status(&self, world: &Surroundings) -> bool {
        let statuses = self.agents.iter().map(|agent| agent.status.clone());
        let observation = Observation::new(scope(&self.nodes), statuses.enumerate(), world.now());
        observation.differences(true).is_empty()
    }
}

/// The holder's session with one host.
#[derive(Default)]
struct Session {
    link: NodeLink,
    is_refused: bool,
    last_refusal: Option<Instant>,
    /// The number of the host's rows when the holder last read its status.
    seen_writes: usize,
}

/// Hosts whose delays a running command of the first operator holds and repairs.
pub(crate) struct HeldHosts {
    hosts: Hosts,
    start: Instant,
    sessions: [Session; NODES],
    held: HeldDelays,
    /// The nodes as the holder has last seen them.
    held_nodes: Vec<Node>,
}

impl HeldHosts {
    fn now(&self, world: &Surroundings) -> Instant {
        self.start + Duration::from_secs(world.seconds)
    }

    /// Reboots a host, unless it has the only copy of a change.
    fn reboot(&mut self, world: &Surroundings, node: NodeIndex) -> Incident {
        let now = self.now(world);
        let agents = &mut self.hosts.agents;
        let session = &mut self.sessions[node];
        let last_change = agents[node].rules().last_change();
        let is_shared = agents
            .iter()
            .all(|it| it.rules().last_change() == last_change);
        if agents[node].writes - session.seen_writes > usize::from(is_shared) {
            return Incident::Other;
        }

        agents[node] = Agent::default();
        session.seen_writes = 0;
        if session.link.failure().is_none() {
            session
                .link
                .on_failure(now, NodeLoss::default(), Backoff::LOGIN);
        }
        Incident::Reboot
    }

    /// Updates the session with `node`, and returns `true` if it is open.
    fn connect(&mut self, now: Instant, node: NodeIndex) -> bool {
        let session = &mut self.sessions[node];
        let link = &mut session.link;
        let is_due = link.is_due(Attempt::StartSession, now);
        let loss = |kind| NodeLoss::new(kind, String::new());

        if self.hosts.is_away[node][0] && (is_due || link.failure().is_none()) {
            link.on_failure(now, loss(LossKind::Down), Backoff::LOGIN);
        } else if is_due && session.is_refused {
            let last = session.last_refusal.replace(now);
            assert!(last.is_none_or(|last| (now - last).as_secs() >= 120));
            link.on_failure(now, loss(LossKind::Refused), Backoff::LOGIN);
        } else if is_due {
            link.on_session(now);
            let is_clear = self.hosts.agents[node].status.backend.is_none();
            self.held.on_return(node, is_clear);
        }
        link.failure().is_none()
    }

    fn run_holder(&mut self, world: &Surroundings) {
        let now = self.now(world);
        let mut statuses = Vec::new();
        for node in 0..NODES {
            if self.connect(now, node) {
                let agent = &self.hosts.agents[node];
                self.held.on_status(node, &agent.status);
                self.held_nodes[node].clone_from(&self.hosts.nodes[node]);
                self.sessions[node].seen_writes = agent.writes;
                self.sessions[node].link.on_survey(now);
                statuses.push((node, agent.status.clone()));
            }
        }

        let scope = scope(&self.held_nodes);
        let observation = Observation::new(scope.clone(), statuses, world.now());
        let repairs = self.held.repairs(&observation, false, |_| scope.clone());
        for repair in repairs {
            let agent = &mut self.hosts.agents[repair.node];
            agent.apply_as_member(repair.node, repair.intent.clone(), &scope.nodes);
            agent.end_rules(world);
            self.held.on_repaired(&repair);
        }
    }
}

impl SimulatedTestbed for HeldHosts {
    const HAS_SUBSETS: bool = true;
    const IS_HELD: bool = true;

    fn new(nodes: Vec<Node>) -> Self {
        let mut held = HeldDelays::default();
        for node in 0..NODES {
            let row = Matrix::FIRST.row(&nodes, node);
            held.insert(node, row.into(), BackendChoice::Auto, &nodes);
        }
        Self {
            held_nodes: nodes.clone(),
            hosts: Hosts::new(nodes),
            start: Instant::now(),
            sessions: Default::default(),
            held,
        }
    }

    fn nodes(&self) -> &[Node] {
        self.hosts.nodes()
    }

    fn commit(
        &mut self,
        world: &mut Surroundings,
        command: &Command<'_>,
    ) -> Result<RuleEditOutcome, TestbedError> {
        self.hosts.commit(world, command)
    }

    fn latest_change(&self) -> u64 {
        self.hosts.latest_change()
    }

    fn row(&self, world: &Surroundings, node: NodeIndex) -> Row {
        self.hosts.row(world, node)
    }

    fn disturb(&mut self, world: &mut Surroundings, node: NodeIndex, _: bool) -> Incident {
        match world.below(9) {
            0 => return self.reboot(world, node),
            1 => self.sessions[node].is_refused ^= true,
            2..=4 => self.run_holder(world),
            _ => return self.hosts.disturb(world, node, false),
        }
        Incident::Other
    }

    fn recover(&mut self, world: &mut Surroundings) {
        self.hosts.recover(world);
        self.sessions
            .iter_mut()
            .for_each(|it| it.is_refused = false);

        world.seconds += 15 * 60;
        self.advance(world);
        self.run_holder(world);
    }

    fn advance(&mut self, world: &Surroundings) {
        self.hosts.advance(world);
    }

    fn passes_status(&self, world: &Surroundings) -> bool {
        self.hosts.passes_status(world)
    }
}
