//! Discrete-event simulation of request balancing.

mod backend;
mod external_balancer;
mod idle_connections;
mod instance;
mod requests;

use crate::trial_backend::TrialBackend;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Moment, Span};
use longhaul_experiment::kind_traits::{SimulationResult, Trial};
use longhaul_external_policies::{PolicyConnection, ReplyError};
use longhaul_policies::balance::{
    Balancer, Completion, InstanceId, Outcome as Ending, Policy, Setting, build,
};
use longhaul_sim::{EventQueue, JitterAndLoss, SendOutcome, SimulatedNetwork};

pub(super) use self::backend::phases;
pub(super) use self::external_balancer::seed;
use self::external_balancer::{ExternalBalancer, PendingRequest};
use self::idle_connections::IdleConnections;
use self::instance::SimulatedInstance;
use self::requests::{Request, RequestSlab, SimulatedClient};
use super::metrics::{FinishedRequest, RequestStats};
use super::regret::with_regret;
use super::steps::{BalancingStep, play, steps};
use super::{BalancingScenario, ConnectionMode};

#[derive(Debug, Clone, Copy)]
enum SimulationEvent {
    Send(u32),
    /// Retransmits a lost request or response, or sends a request whose connection is now open.
    Again(u32),
    /// A request reaches its instance.
    Arrive(u32),
    /// A request ends with this outcome, unless it has already ended.
    End(u32, Ending),
    /// Checks a processor-sharing instance for finished requests. Ignored if the instance has
    /// changed since the check was scheduled.
    Check(u32, u32),
    /// Runs the periodic update of a node's balancer.
    Maintain(u32),
    /// A node's balancer measures its round trips to the instances.
    Probe(u32),
    /// Queries the external program for a node's weights.
    Ask(u32),
    /// The external program's decision for a node takes effect.
    Decided(u32),
    /// Pauses the event loop so that a timeline step can be applied.
    Pause,
}

/// Simulates a trial with `policy` as every node's balancer.
pub fn simulate(balancing: &BalancingScenario, policy: &Policy, trial: &Trial) -> SimulationResult {
    let world = PreparedTrial::new(balancing, policy, trial).play();
    simulated(world, balancing, trial)
}

/// Runs a trial with an external program as the balancer.
pub(super) fn simulate_program(
    balancing: &BalancingScenario,
    trial: &Trial,
    connection: &mut dyn PolicyConnection,
) -> Result<SimulationResult, ReplyError> {
    let mut world = SimulationState::new(balancing, trial);
    world.program = Some(ExternalBalancer::start(connection, balancing, trial)?);
    let mut world = PreparedTrial::in_world(world).play();
    world
        .program
        .take()
        .map_or(Ok(()), ExternalBalancer::finish)?;
    Ok(simulated(world, balancing, trial))
}

fn simulated(
    world: SimulationState,
    balancing: &BalancingScenario,
    trial: &Trial,
) -> SimulationResult {
    let events = world.queue.taken();
    let names = trial.topology.matrix.names();
    SimulationResult {
        outcome: with_regret(world.stats.outcome(balancing, names), balancing, trial),
        events,
    }
}

/// A prepared trial, so that benchmarks can time the event loop without setup and evaluation.
pub struct PreparedTrial<'a> {
    world: SimulationState<'a>,
    steps: Vec<BalancingStep>,
}

impl<'a> PreparedTrial<'a> {
    /// Sets up the initial state of a trial.
    pub fn new(balancing: &'a BalancingScenario, policy: &Policy, trial: &'a Trial<'a>) -> Self {
        let mut world = SimulationState::new(balancing, trial);
        world.balancers = balancers(balancing, policy, trial);
        Self::in_world(world)
    }

    fn in_world(mut world: SimulationState<'a>) -> Self {
        let Ok(()) = world.start_load();
        // Simulated instances start instantly, so they need no deploy step.
        let steps = steps(
            world.plan,
            &world.trial.topology.matrix,
            world.instances.len(),
            world.plan.duration,
        );
        for step in &steps {
            world.queue.at(step.at, SimulationEvent::Pause);
        }
        Self { world, steps }
    }

    /// Runs the trial and returns the number of events processed.
    pub fn run(self) -> u64 {
        self.play().queue.taken()
    }

    fn play(mut self) -> SimulationState<'a> {
        let topology = self.world.trial.id.topology;
        let Ok(()) = play(self.world.plan, topology, &self.steps, &mut self.world);
        self.world
    }
}

/// Builds one balancer per node.
fn balancers(plan: &BalancingScenario, policy: &Policy, trial: &Trial) -> Vec<Box<dyn Balancer>> {
    (0..trial.topology.matrix.len())
        .map(|node| {
            let setting = Setting {
                qos: plan.qos,
                parameters: trial.strategy.parameters.clone(),
                stream: trial.streams.stream("balancer", node as u64),
            };
            build(policy, setting)
        })
        .collect()
}

/// The state of a simulated trial.
///
/// Events refer to a request by its slot in `requests`. Several of them may try to end it, such as
/// its timeout and its response, but only the first counts in `stats` and reaches the balancer. The
/// slot is reused only when no event or instance refers to it any more.
struct SimulationState<'a> {
    plan: &'a BalancingScenario,
    trial: &'a Trial<'a>,
    /// The time at which clients stop sending.
    end: Moment,
    now: Moment,
    queue: EventQueue<SimulationEvent>,
    network: SimulatedNetwork,
    /// One balancer per node; empty if an external program decides.
    balancers: Vec<Box<dyn Balancer>>,
    program: Option<ExternalBalancer<'a>>,
    instances: Vec<SimulatedInstance>,
    clients: Vec<SimulatedClient<'a>>,
    requests: RequestSlab,
    stats: RequestStats,
    /// Pools of idle connections; `None` if a connection is always available.
    idle_connections: Option<IdleConnections>,
}

impl<'a> SimulationState<'a> {
    /// Creates the simulation state, without any balancers yet.
    fn new(plan: &'a BalancingScenario, trial: &'a Trial<'a>) -> Self {
        let matrix = &trial.topology.matrix;
        let mut network = SimulatedNetwork::new(matrix, plan.local_rtt);
        if let Some(intended) = &trial.topology.impaired {
            network = network.disturbed(JitterAndLoss::new(
                matrix.len(),
                |from, to| intended.impairment(from, to),
                trial.streams,
            ));
        }
        Self {
            plan,
            trial,
            end: Moment::START + plan.duration,
            now: Moment::START,
            queue: EventQueue::new(),
            network,
            balancers: Vec::new(),
            program: None,
            instances: Vec::new(),
            clients: Vec::new(),
            requests: RequestSlab::default(),
            stats: RequestStats::new(plan.qos, plan.warm_up, plan.duration),
            idle_connections: (plan.connections == ConnectionMode::Opened)
                .then(IdleConnections::default),
        }
    }

    fn step(&mut self, now: Moment, event: SimulationEvent) {
        match event {
            SimulationEvent::Send(client) => self.send(now, client as usize),
            SimulationEvent::Again(slot) => self.again(now, slot),
            SimulationEvent::Arrive(slot) => self.arrive(now, slot),
            SimulationEvent::End(slot, ending) => self.end(now, slot, ending),
            SimulationEvent::Check(instance, version) => {
                self.check(now, instance as usize, version);
            }
            SimulationEvent::Maintain(node) => self.maintain(now, node as usize),
            SimulationEvent::Probe(node) => self.probe(now, node as usize),
            SimulationEvent::Ask(node) => self.ask(now, node as usize),
            SimulationEvent::Decided(node) => self.decided(now, node as usize),
            SimulationEvent::Pause => {}
        }
    }

    fn send(&mut self, now: Moment, number: usize) {
        let client = &mut self.clients[number];
        if client.left || now >= self.end {
            return;
        }
        let work = client.generator.take();
        let node = client.node;
        if let Some(next) = client.generator.due() {
            self.queue.at(next, SimulationEvent::Send(index(number)));
        }
        let request = PendingRequest {
            id: self.requests.next_id(),
            client: number,
            node,
            sent: now,
            work,
        };
        if self.program.is_some() {
            self.ask_for(now, request);
            return;
        }
        let picked = self.balancers[node].pick(now, request.id);
        self.dispatch(now, &request, picked);
    }

    /// Dispatches a request to the instance that its balancer chose.
    fn dispatch(&mut self, now: Moment, pending: &PendingRequest, picked: Option<InstanceId>) {
        let PendingRequest {
            client, node, sent, ..
        } = *pending;
        let Some(instance) = picked
            .map(|instance| instance.0 as usize)
            .filter(|instance| *instance < self.instances.len())
        else {
            self.stats.end(&FinishedRequest {
                client,
                instance: None,
                sent,
                latency: now.since(sent),
                answered: false,
                processing: None,
            });
            return;
        };
        let request = Request::new(pending.id, (client, node), instance, sent, pending.work);
        let slot = self.requests.insert(request);
        // A refusal needs no connection.
        let connects = self.instances[instance].is_open()
            && self
                .idle_connections
                .as_mut()
                .is_some_and(|idle| !idle.take(node, instance));
        if connects {
            let (from, to) = self.endpoints(slot);
            let round_trip = Span::from(self.network.round_trip(from, to));
            self.requests[slot].ends_planned += 1;
            self.queue
                .at(now + round_trip, SimulationEvent::Again(slot));
        } else {
            self.transmit(now, slot);
        }
    }

    /// Returns the nodes of a request's client and of its instance.
    fn endpoints(&self, slot: u32) -> (NodeIndex, NodeIndex) {
        let request = &self.requests[slot];
        (request.node(), self.instances[request.instance()].node)
    }

    /// Sends or resends a request to its instance.
    fn transmit(&mut self, now: Moment, slot: u32) {
        let (from, to) = self.endpoints(slot);
        match self.network.pass(now, from, to) {
            SendOutcome::Takes(delay) => self.queue.at(now + delay, SimulationEvent::Arrive(slot)),
            SendOutcome::Lost => self.retry(now, slot),
            SendOutcome::Cut => self.lose(slot),
        }
    }

    /// Retransmits a randomly lost packet, as TCP does, unless the timeout comes first.
    fn retry(&mut self, sent: Moment, slot: u32) {
        self.requests[slot].losses += 1;
        let request = self.requests[slot];
        let (client, instance) = self.endpoints(slot);
        let pause = self
            .network
            .retransmit_after(client, instance, request.losses);
        let again = sent + pause;
        if again > request.sent + self.plan.timeout {
            self.lose(slot);
        } else {
            self.requests[slot].ends_planned += 1;
            self.queue.at(again, SimulationEvent::Again(slot));
        }
    }

    fn again(&mut self, now: Moment, slot: u32) {
        self.requests[slot].ends_planned -= 1;
        let request = self.requests[slot];
        if request.ended {
            self.requests.remove_if_over(slot);
        } else if !request.served {
            self.transmit(now, slot);
        } else if self.instances[request.instance()].lost(now) {
            self.lose(slot);
        } else {
            self.leave_instance(now, slot);
        }
    }

    /// Marks a request as lost and schedules its timeout.
    fn lose(&mut self, slot: u32) {
        self.requests[slot].served = true;
        let deadline = self.requests[slot].sent + self.plan.timeout;
        self.schedule_end(deadline, slot, Ending::TimedOut);
    }

    fn schedule_end(&mut self, at: Moment, slot: u32, ending: Ending) {
        self.requests[slot].ends_planned += 1;
        self.queue.at(at, SimulationEvent::End(slot, ending));
    }

    fn arrive(&mut self, now: Moment, slot: u32) {
        let request = &mut self.requests[slot];
        request.arrived = now;
        let number = request.instance();
        let node = request.node();
        let work = request.work;
        let instance = &mut self.instances[number];
        if !instance.is_open() {
            // No process listens, so the request is refused at once. If the refusal is lost, the
            // request is resent.
            match self.network.pass(now, instance.node, node) {
                SendOutcome::Takes(delay) => {
                    self.requests[slot].served = true;
                    self.schedule_end(now + delay, slot, Ending::Failed);
                }
                SendOutcome::Lost => self.retry(now, slot),
                SendOutcome::Cut => self.lose(slot),
            }
            return;
        }
        self.requests[slot].losses = 0;
        if let Some(done) = instance.take(now, slot, work) {
            self.answer(slot, done);
        } else {
            let deadline = self.requests[slot].sent + self.plan.timeout;
            self.schedule_end(deadline, slot, Ending::TimedOut);
            self.schedule_check(number);
        }
    }

    /// Sends the response to a request that the instance finishes at `done`.
    fn answer(&mut self, slot: u32, done: Moment) {
        let request = &mut self.requests[slot];
        request.served = true;
        request.done = done;
        self.leave_instance(done, slot);
    }

    /// Sends or resends a response, and schedules its arrival or the timeout.
    fn leave_instance(&mut self, sent: Moment, slot: u32) {
        let (client, instance) = self.endpoints(slot);
        let deadline = self.requests[slot].sent + self.plan.timeout;
        match self.network.pass(sent, instance, client) {
            SendOutcome::Takes(delay) if sent + delay <= deadline => {
                self.schedule_end(sent + delay, slot, Ending::Answered);
            }
            SendOutcome::Lost => self.retry(sent, slot),
            SendOutcome::Takes(_) | SendOutcome::Cut => {
                self.schedule_end(deadline, slot, Ending::TimedOut);
            }
        }
    }

    fn schedule_check(&mut self, number: usize) {
        let instance = &mut self.instances[number];
        if let Some((next, version)) = instance.next_check() {
            self.queue
                .at(next, SimulationEvent::Check(index(number), version));
        }
    }

    fn check(&mut self, now: Moment, number: usize, version: u32) {
        if !self.instances[number].is_current(version) {
            return;
        }
        for slot in self.instances[number].done(now) {
            if self.requests[slot].ended {
                self.requests[slot].served = true;
                self.requests.remove_if_over(slot);
            } else {
                self.answer(slot, now);
            }
        }
        self.schedule_check(number);
    }

    fn end(&mut self, now: Moment, slot: u32, ending: Ending) {
        self.requests[slot].ends_planned -= 1;
        let request = self.requests[slot];
        if request.ended {
            self.requests.remove_if_over(slot);
            return;
        }
        let instance = &self.instances[request.instance()];
        let node = request.node();
        let answered = ending == Ending::Answered;
        if answered && (instance.lost(request.done) || !self.network.connects(instance.node, node))
        {
            self.lose(slot);
            return;
        }
        self.requests[slot].ended = true;
        let latency = now.since(request.sent);
        let completion = Completion {
            request: request.id,
            instance: InstanceId(index(request.instance())),
            latency,
            outcome: ending,
        };
        if let Some(idle) = self.idle_connections.as_mut().filter(|_| answered) {
            idle.release(node, request.instance());
        }
        match &mut self.program {
            Some(program) => program.complete(now, node, &completion),
            None => self.balancers[node].complete(now, &completion),
        }
        self.stats.end(&FinishedRequest {
            client: request.client(),
            instance: Some(request.instance()),
            sent: request.sent,
            latency,
            answered,
            processing: answered.then(|| request.done.since(request.arrived)),
        });
        self.requests.remove_if_over(slot);
    }

    fn maintain(&mut self, now: Moment, node: NodeIndex) {
        self.balancers[node].maintain(now);
        if let Some(interval) = self.balancers[node].interval().filter(|_| now < self.end) {
            let interval = interval.max(Span::from_micros(1));
            self.queue
                .after(interval, SimulationEvent::Maintain(index(node)));
        }
    }

    fn probe(&mut self, now: Moment, node: NodeIndex) {
        let mut measured = Vec::new();
        for (number, instance) in self.instances.iter().enumerate() {
            if !instance.is_open() {
                continue;
            }
            if let Some(rtt) = self.network.measure(node, instance.node) {
                measured.push((InstanceId(index(number)), rtt));
            }
        }
        match &mut self.program {
            Some(program) => program.measured(now, node, &measured),
            None => {
                for (instance, rtt) in measured {
                    self.balancers[node].measured(now, instance, rtt);
                }
            }
        }
        if now < self.end {
            self.queue
                .after(self.plan.probe_every, SimulationEvent::Probe(index(node)));
        }
    }
}

/// Narrows an index to `u32`. Indices in a simulation stay far below 2^32.
fn index(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}
