//! Simulates domain managers in virtual time.

use longhaul_consensus::manager::{
    DomainManager, ManagerInput, ManagerOutput, ManagerSettings, election_rng,
};
use longhaul_consensus::raft::{StartError, StateRecord};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Moment, Rtt};
use longhaul_matrix::DelayMatrix;
use longhaul_sim::{EventQueue, JitterAndLoss, SendOutcome, SimulatedNetwork};

use super::DomainsScenario;
use super::manager_group::{LogEntry, LogEvent, ManagerGroup, leader, play, seed, settings};
use super::metrics::{central, outcome};
use super::policy::SAGA;
use crate::trial_backend::TrialBackend;
use longhaul_experiment::kind_traits::{SimulationResult, Trial};
use longhaul_experiment::link_change_event::LinkChangeEvent;

#[derive(Debug)]
enum SimulationEvent {
    /// A timer fires for this incarnation of a manager.
    Wake(NodeIndex, u32),
    Packet(NodeIndex, NodeIndex, Vec<u8>),
    /// A record has been persisted.
    Kept(NodeIndex, u32, u64, StateRecord),
}

/// A simulated manager and the records on its disk.
///
/// `manager` is `None` while it is down, and it restarts from `disk` alone. A record reaches `disk`
/// only after the plan's disk time, so a kill loses the writes in progress.
#[derive(Debug)]
struct SimulatedManager {
    manager: Option<DomainManager>,
    /// Incarnation counter. Events of earlier incarnations are ignored.
    incarnation: u32,
    /// Time at which the manager's timer fires next. Previously scheduled timers with a later time
    /// are obsolete.
    wake_at: Option<Moment>,
    disk: Vec<StateRecord>,
}

pub(super) fn simulate(
    plan: &DomainsScenario,
    trial: &Trial,
) -> Result<SimulationResult, StartError> {
    if trial.strategy.policy.name == SAGA {
        return Ok(SimulationResult {
            outcome: central(plan, trial),
            events: 0,
        });
    }
    let settings = settings(plan, trial);
    let mut group = SimulatedGroup {
        plan,
        trial,
        network: network(trial),
        peers: settings
            .iter()
            .map(|_| SimulatedManager {
                manager: None,
                incarnation: 0,
                wake_at: None,
                disk: Vec::new(),
            })
            .collect(),
        settings,
        queue: EventQueue::new(),
        now: Moment::START,
        log: Vec::new(),
        caveats: Vec::new(),
    };
    play(plan, &trial.topology.matrix, &mut group)?;
    let alive: Vec<bool> = group
        .peers
        .iter()
        .map(|peer| peer.manager.is_some())
        .collect();
    let mut outcome = outcome(plan, trial, &group.log, &alive);
    outcome.caveats.append(&mut group.caveats);
    Ok(SimulationResult {
        outcome,
        events: group.queue.taken(),
    })
}

fn network(trial: &Trial) -> SimulatedNetwork {
    let matrix = &trial.topology.matrix;
    let network = SimulatedNetwork::new(matrix, Rtt::ZERO);
    let Some(intended) = &trial.topology.impaired else {
        return network;
    };
    network.disturbed(JitterAndLoss::new(
        matrix.len(),
        |from, to| intended.impairment(from, to),
        trial.streams,
    ))
}

struct SimulatedGroup<'a> {
    plan: &'a DomainsScenario,
    trial: &'a Trial<'a>,
    settings: Vec<ManagerSettings>,
    network: SimulatedNetwork,
    peers: Vec<SimulatedManager>,
    queue: EventQueue<SimulationEvent>,
    now: Moment,
    log: Vec<LogEntry>,
    caveats: Vec<String>,
}

impl SimulatedGroup<'_> {
    fn record(&mut self, by: NodeIndex, what: LogEvent) {
        self.log.push(LogEntry {
            at: self.now,
            by,
            what,
        });
    }

    fn take(&mut self, node: NodeIndex, input: ManagerInput) {
        let now = self.now;
        let mut outputs = Vec::new();
        let Some(manager) = &mut self.peers[node].manager else {
            return;
        };
        manager.take(now, input, &mut outputs);
        for output in outputs {
            match output {
                ManagerOutput::Send(to, bytes) => {
                    if let SendOutcome::Takes(delay) = self.network.pass(now, node, to) {
                        self.queue
                            .at(now + delay, SimulationEvent::Packet(node, to, bytes));
                    }
                }
                ManagerOutput::Keep(number, record) => {
                    let life = self.peers[node].incarnation;
                    self.queue.at(
                        now + self.plan.disk,
                        SimulationEvent::Kept(node, life, number, record),
                    );
                }
                ManagerOutput::Event(event) => self.record(node, LogEvent::Reported(event)),
                // Plan validation already covers the managers' warnings.
                ManagerOutput::Warning(_) => {}
            }
        }
        self.schedule_wake(node);
    }

    fn schedule_wake(&mut self, node: NodeIndex) {
        let peer = &mut self.peers[node];
        let Some(at) = peer.manager.as_ref().map(DomainManager::wake_at) else {
            return;
        };
        if peer.wake_at.is_none_or(|planned| at < planned) {
            peer.wake_at = Some(at);
            self.queue
                .at(at, SimulationEvent::Wake(node, peer.incarnation));
        }
    }

    fn step(&mut self, event: SimulationEvent) {
        match event {
            SimulationEvent::Wake(node, life)
                if self.peers[node].incarnation == life
                    && self.peers[node].wake_at == Some(self.now) =>
            {
                self.peers[node].wake_at = None;
                self.take(node, ManagerInput::Time);
            }
            SimulationEvent::Packet(from, to, bytes) if self.network.connects(from, to) => {
                self.take(to, ManagerInput::Packet(from, bytes));
            }
            SimulationEvent::Kept(node, life, number, record)
                if self.peers[node].incarnation == life =>
            {
                record.join(&mut self.peers[node].disk);
                self.take(node, ManagerInput::Kept(number));
            }
            _ => {}
        }
    }
}

impl TrialBackend for SimulatedGroup<'_> {
    type Error = StartError;

    fn start_load(&mut self) -> Result<(), StartError> {
        (0..self.peers.len()).try_for_each(|node| self.start(node))
    }

    fn advance(&mut self, until: Moment) -> Result<(), StartError> {
        while let Some((now, event)) = self.queue.next_until(until) {
            self.now = now;
            self.step(event);
        }
        self.now = until;
        Ok(())
    }

    fn set_delays(&mut self, matrix: &DelayMatrix) -> Result<(), StartError> {
        self.network.change(matrix);
        Ok(())
    }

    fn set_link(&mut self, link: &LinkChangeEvent) -> Result<(), StartError> {
        for (path, intent) in link.paths(self.trial.id.topology) {
            self.network
                .set_path(*path, &intent.all, self.trial.streams);
        }
        Ok(())
    }

    fn cut(&mut self, node: NodeIndex, apart: bool) -> Result<(), StartError> {
        self.network.cut(node, apart);
        self.record(
            node,
            if apart {
                LogEvent::Cut
            } else {
                LogEvent::Rejoined
            },
        );
        Ok(())
    }
}

impl ManagerGroup for SimulatedGroup<'_> {
    fn start(&mut self, node: NodeIndex) -> Result<(), StartError> {
        let peer = &mut self.peers[node];
        if peer.manager.is_none() {
            let rng = election_rng(seed(self.trial, node), node, peer.disk.len() as u64);
            let settings = ManagerSettings {
                life: u64::from(peer.incarnation) + 1,
                ..self.settings[node].clone()
            };
            let mut manager = DomainManager::start(settings, &peer.disk, rng, self.now)?;
            manager.set_limits(self.plan.limits(self.trial));
            peer.manager = Some(manager);
            peer.wake_at = None;
            self.record(node, LogEvent::Started);
            self.schedule_wake(node);
        }
        Ok(())
    }

    fn kill(&mut self, node: NodeIndex) -> Result<(), StartError> {
        let peer = &mut self.peers[node];
        peer.manager = None;
        peer.incarnation += 1;
        self.record(node, LogEvent::Failed);
        Ok(())
    }

    fn reject_event(&mut self, at: Moment, why: &str) -> Result<(), StartError> {
        let at = at.since(Moment::START);
        self.caveats
            .push(format!("The event at {at} had no effect: {why}."));
        Ok(())
    }

    fn leader(&self) -> Option<NodeIndex> {
        leader(&self.log)
    }
}
