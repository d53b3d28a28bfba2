//! Simulates service chains in virtual time.

mod external_scheduler;
mod region_paths;

use rand_chacha::ChaCha8Rng;

use longhaul_core::units::{Moment, Span};
use longhaul_external_policies::{PolicyConnection, ReplyError};
use longhaul_policies::chains::{Central, Chooser, Place, Policy, Sidecars};
use longhaul_sim::{EventQueue, FifoServer, RandomStreams, SimulatedNetwork, unit_interval};

use self::external_scheduler::ExternalScheduler;
use self::region_paths::{delays, network};
use super::ChainsScenario;
use super::failures::PartStates;
use super::metrics::{ChainStats, outcome};
use super::replica_host::{HostEvent as AtHost, ReplicaHost};
use super::scheduler_inputs::{
    ExpectedArrivals, LoadEstimates, ReplicaCosts, choice_time, decision_time, emission,
};
use longhaul_experiment::kind_traits::{SimulationResult, Trial, TrialClock, TrialError};

/// A simulation event. Requests are identified by their slot (index) in the request table.
#[derive(Debug, Clone, Copy)]
enum SimulationEvent {
    Send,
    Decided(u32),
    /// The path that the external program chose for a request takes effect.
    Chosen(u32),
    /// Retransmits a request that has been lost the given number of times.
    Again(u32, u32),
    /// A request reaches its next host.
    Arrive(u32),
    Done(u32),
    /// Checks a processor-sharing host for finished requests.
    Check(u32, u32),
    /// Sidecars take a new snapshot of all loads.
    Refresh,
    /// Applies the link change with this index.
    Change(u32),
    /// Applies the failure or repair with this index.
    Failure(u32),
    /// The schedulers learn of the failure or repair with this index.
    Notice(u32),
}

/// A request that is passing through the chain.
#[derive(Debug, Clone, Copy)]
struct ChainRequest {
    sent: Moment,
    /// The time at which the request reached its host.
    arrived: Moment,
    hop: u32,
    /// The host that the request is at or is travelling to.
    host: u32,
    /// The region in which the request's current hop started.
    from: u32,
}

/// Policy or program that chooses hosts.
enum HostSelector<'a> {
    Policy(Box<dyn Chooser>),
    Program(Box<ExternalScheduler<'a>>),
}

struct ChainSimulation<'a> {
    plan: &'a ChainsScenario,
    place: Place,
    selector: HostSelector<'a>,
    queue: EventQueue<SimulationEvent>,
    /// Index of the trial's topology in the plan.
    topology: usize,
    network: SimulatedNetwork,
    streams: RandomStreams,
    /// True if links have changed since the schedulers last saw them.
    has_changed: bool,
    replica_costs: ReplicaCosts,
    hosts: Vec<ReplicaHost>,
    parts: PartStates,
    load_estimates: LoadEstimates,
    expected_arrivals: ExpectedArrivals,
    /// Transfer times between regions, as known to the schedulers.
    transfers: Vec<Vec<Span>>,
    scheduler: FifoServer,
    requests: Vec<ChainRequest>,
    /// The hosts that the central scheduler chose, indexed by request slot and hop.
    paths: Vec<u32>,
    free_slots: Vec<u32>,
    arrivals: ChaCha8Rng,
    rng: ChaCha8Rng,
    stats: ChainStats,
}

/// Runs a trial of a policy.
pub(super) fn simulate(
    plan: &ChainsScenario,
    policy: &Policy,
    trial: &Trial,
    clock: TrialClock,
) -> Result<SimulationResult, TrialError> {
    let parameters = &trial.strategy.parameters;
    let network = network(plan, trial);
    let delays = delays(&network);
    let mut costs = ReplicaCosts::new(plan, &delays);
    let mut place = (policy.place)(parameters);
    let mut chooser = (policy.build)(parameters);
    let mut measured = None;
    let mut schedulers = 1;
    match &mut place {
        Place::Central(central) => {
            measured = decision_time(plan, &costs, &delays, central.solver, clock)?;
            central.takes = measured.unwrap_or(central.takes);
            schedulers = central.schedulers;
        }
        Place::Sidecars(sidecars) if sidecars.is_measured => {
            sidecars.takes = choice_time(&mut costs, &mut *chooser, clock);
            // The client chooses the first host, and every sidecar except the last chooses the next
            // host.
            let all = sidecars.takes.as_nanos() * plan.services as u64;
            measured = Some(Span::from_nanos(all));
        }
        Place::Sidecars(_) => {}
    }
    let selector = HostSelector::Policy(chooser);
    let mut world = ChainSimulation::new(plan, trial, network, place, selector);
    world.run();
    Ok(world.simulated(schedulers, measured))
}

/// Runs a trial in which an external program chooses the hosts.
pub(super) fn simulate_program(
    plan: &ChainsScenario,
    trial: &Trial,
    connection: &mut dyn PolicyConnection,
) -> Result<SimulationResult, ReplyError> {
    let network = network(plan, trial);
    let program = Box::new(ExternalScheduler::start(
        connection,
        plan,
        trial,
        &delays(&network),
    )?);
    let place = program.place();
    let mut world =
        ChainSimulation::new(plan, trial, network, place, HostSelector::Program(program));
    world.run();
    let simulated = world.simulated(1, None);
    match world.selector {
        HostSelector::Program(program) => program.finish().map(|()| simulated),
        HostSelector::Policy(_) => Ok(simulated),
    }
}

impl<'a> ChainSimulation<'a> {
    fn new(
        plan: &'a ChainsScenario,
        trial: &Trial,
        network: SimulatedNetwork,
        place: Place,
        selector: HostSelector<'a>,
    ) -> Self {
        let schedulers = match place {
            Place::Central(central) => central.schedulers,
            Place::Sidecars(_) => 1,
        };
        let hosts =
            (0..plan.services * plan.replicas).map(|_| ReplicaHost::new(plan.cores, plan.actors));
        let delays = delays(&network);
        Self {
            plan,
            place,
            selector,
            queue: EventQueue::new(),
            replica_costs: ReplicaCosts::new(plan, &delays),
            transfers: transfers(plan, &delays),
            topology: trial.id.topology,
            network,
            streams: trial.streams,
            has_changed: false,
            hosts: hosts.collect(),
            parts: PartStates::new(plan, trial),
            load_estimates: LoadEstimates::new(plan),
            expected_arrivals: ExpectedArrivals::new(plan),
            scheduler: FifoServer::new(schedulers),
            requests: Vec::new(),
            paths: Vec::new(),
            free_slots: Vec::new(),
            arrivals: trial.streams.stream("client", 0),
            rng: trial.streams.stream("policy", 0),
            stats: ChainStats::default(),
        }
    }

    fn simulated(&self, schedulers: usize, measured: Option<Span>) -> SimulationResult {
        let served: Vec<u64> = self.hosts.iter().map(|host| host.served).collect();
        SimulationResult {
            outcome: outcome(self.plan, &self.stats, &served, schedulers, measured),
            events: self.queue.taken(),
        }
    }

    fn run(&mut self) {
        for ((at, _), event) in self.plan.events.iter().zip(0..) {
            self.queue.at(*at, SimulationEvent::Change(event));
        }
        for ((at, _), event) in self.plan.failures.iter().zip(0..) {
            self.queue.at(*at, SimulationEvent::Failure(event));
            self.queue
                .at(*at + self.plan.detection, SimulationEvent::Notice(event));
        }
        let first = self.plan.load.first(Moment::START, &mut self.arrivals);
        self.queue.at(first, SimulationEvent::Send);
        if let Place::Sidecars(Sidecars { refresh, .. }) = self.place
            && refresh > Span::ZERO
        {
            self.queue.after(refresh, SimulationEvent::Refresh);
        }
        // Requests still in flight at the end count as unfinished.
        while let Some((now, event)) = self.queue.next_until(Moment::START + self.plan.duration) {
            self.step(now, event);
            if matches!(&self.selector, HostSelector::Program(program) if program.has_failed()) {
                return;
            }
        }
    }

    fn step(&mut self, now: Moment, simulation_event: SimulationEvent) {
        match simulation_event {
            SimulationEvent::Send => {
                let next = self.plan.load.next(now, &mut self.arrivals);
                self.queue.at(next, SimulationEvent::Send);
                self.send(now);
            }
            SimulationEvent::Decided(slot) => self.decided(now, slot),
            SimulationEvent::Chosen(slot) => self.chosen(now, slot),
            SimulationEvent::Again(slot, losses) => self.pass(now, slot, losses),
            SimulationEvent::Arrive(slot) => {
                let host = self.requests[slot as usize].host;
                if self.parts.was_down(host as usize, now) {
                    return self.lose_at_host(slot);
                }
                self.requests[slot as usize].arrived = now;
                match self.hosts[host as usize].take(now, slot, self.plan.work) {
                    AtHost::Done(at) => self.queue.at(at, SimulationEvent::Done(slot)),
                    AtHost::Check(at, version) => {
                        self.queue.at(at, SimulationEvent::Check(host, version));
                    }
                }
            }
            SimulationEvent::Done(slot) => self.done(now, slot),
            SimulationEvent::Check(host, version) => {
                let Some((done, next)) =
                    self.hosts[host as usize].check(now, version, self.plan.work)
                else {
                    return;
                };
                if let Some(AtHost::Check(at, version)) = next {
                    self.queue.at(at, SimulationEvent::Check(host, version));
                }
                for slot in done {
                    self.done(now, slot);
                }
            }
            SimulationEvent::Change(event) => self.change(now, event),
            SimulationEvent::Failure(event) => self.parts.apply(now, event as usize),
            SimulationEvent::Notice(event) => self.parts.notice(event as usize),
            SimulationEvent::Refresh => {
                self.load_estimates.refresh(&self.hosts);
                self.learn_delays(now);
                if let Place::Sidecars(Sidecars { refresh, .. }) = self.place {
                    self.queue.after(refresh, SimulationEvent::Refresh);
                }
            }
        }
    }

    fn send(&mut self, now: Moment) {
        let request = ChainRequest {
            sent: now,
            arrived: now,
            hop: 0,
            host: 0,
            from: 0,
        };
        let slot = self.free_slots.pop().unwrap_or_else(|| {
            self.requests.push(request);
            self.paths
                .resize(self.requests.len() * self.plan.services, 0);
            u32::try_from(self.requests.len() - 1).unwrap_or(u32::MAX)
        });
        self.requests[slot as usize] = request;
        self.stats.sent(now);
        if let HostSelector::Program(program) = &mut self.selector {
            program.begin(slot);
        }
        match (self.place, &self.selector) {
            (Place::Central(_), _) if self.parts.was_down(self.hosts.len(), now) => self.lose(slot),
            (Place::Central(_), HostSelector::Program(_)) => self.wait_for_path(now, slot),
            (Place::Central(Central { takes, .. }), HostSelector::Policy(_)) => {
                self.stats.decided = self.stats.decided + takes;
                let done = self.scheduler.take(now, takes);
                self.queue.at(done, SimulationEvent::Decided(slot));
            }
            (Place::Sidecars(_), _) => self.forward(now, slot, self.hosts.len(), 0),
        }
    }

    /// Plans a request's path. The central scheduler knows when its requests reach each host, and
    /// chooses by the load expected on arrival.
    fn decided(&mut self, now: Moment, slot: u32) {
        let (Place::Central(Central { through, .. }), HostSelector::Policy(chooser)) =
            (self.place, &mut self.selector)
        else {
            return;
        };
        let detour = if through {
            self.plan.transfer(self.plan.link.within_region)
        } else {
            Span::ZERO
        };
        let services = self.plan.services;
        let replicas = self.plan.replicas;
        let mut region = 0;
        let mut leaves = now + detour;
        for hop in 0..services {
            let first = hop * replicas;
            let arrivals: Vec<Moment> = self
                .replica_costs
                .regions
                .iter()
                .map(|to| leaves + self.transfers[region][*to])
                .collect();
            let loads = arrivals
                .iter()
                .enumerate()
                .map(|(replica, at)| self.expected_arrivals.load(first + replica, *at));
            let seen = self.replica_costs.see(region, loads, &[]);
            let replica = self.parts.choose(
                &mut **chooser,
                first,
                seen,
                &mut random_index(&mut self.rng),
            );
            self.expected_arrivals
                .enter(first + replica, now, arrivals[replica]);
            let host = u32::try_from(first + replica).unwrap_or(u32::MAX);
            self.paths[slot as usize * services + hop] = host;
            region = self.replica_costs.regions[replica];
            leaves = arrivals[replica] + self.plan.work;
        }
        self.begin_path(now + detour, slot);
    }

    /// Sends a request on the path that was chosen for it.
    fn begin_path(&mut self, now: Moment, slot: u32) {
        if self
            .parts
            .was_down(self.hosts.len(), self.requests[slot as usize].sent)
        {
            return self.lose(slot);
        }
        let first = slot as usize * self.plan.services;
        for host in &self.paths[first..first + self.plan.services] {
            self.hosts[*host as usize].load += 1;
        }
        self.transmit(now, slot, 0, self.paths[first] as usize);
    }

    /// Lets the policy choose a replica for `hop` from the true loads.
    fn choose(&mut self, region: usize, hop: usize) -> Option<usize> {
        let HostSelector::Policy(chooser) = &mut self.selector else {
            return None;
        };
        let first = hop * self.plan.replicas;
        let replicas = self.plan.replicas;
        let hosts = &self.hosts[first..first + replicas];
        let loads = hosts.iter().map(|host| host.load);
        let seen = self.replica_costs.see(region, loads, &[]);
        Some(self.parts.choose(
            &mut **chooser,
            first,
            seen,
            &mut random_index(&mut self.rng),
        ))
    }

    /// Lets the policy choose a replica for `hop` from a sidecar's view of the loads.
    fn choose_by_estimate(&mut self, chooser: usize, region: usize, hop: usize) -> Option<usize> {
        let HostSelector::Policy(policy) = &mut self.selector else {
            return None;
        };
        let replicas = self.plan.replicas;
        let (loads, own) = self.load_estimates.loads(chooser, hop * replicas, replicas);
        let seen = self.replica_costs.see(region, loads, own);
        Some(self.parts.choose(
            &mut **policy,
            hop * replicas,
            seen,
            &mut random_index(&mut self.rng),
        ))
    }

    fn done(&mut self, now: Moment, slot: u32) {
        let ChainRequest {
            sent,
            arrived,
            hop,
            host,
            ..
        } = self.requests[slot as usize];
        if self.parts.was_down(host as usize, arrived) {
            return self.lose_at_host(slot);
        }
        self.hosts[host as usize].load -= 1;
        let region = self.replica_costs.regions[host as usize % self.plan.replicas];
        self.stats.emission += emission(self.plan, region);
        self.requests[slot as usize].hop += 1;
        if hop as usize + 1 == self.plan.services {
            self.stats.finished(sent, now);
            self.free_slots.push(slot);
            if let HostSelector::Program(program) = &mut self.selector {
                program.end(now, slot, now.since(sent));
            }
            return;
        }
        match self.place {
            Place::Central(_) => {
                let next =
                    self.paths[slot as usize * self.plan.services + hop as usize + 1] as usize;
                self.transmit(now, slot, region, next);
            }
            Place::Sidecars(Sidecars { takes, .. }) => {
                self.forward(now + takes, slot, host as usize, region);
            }
        }
    }

    /// Loses a request at its host, and releases the hosts that expect it.
    fn lose_at_host(&mut self, slot: u32) {
        let ChainRequest { hop, host, .. } = self.requests[slot as usize];
        self.hosts[host as usize].load -= 1;
        if let Place::Central(_) = self.place {
            let path = &self.paths[slot as usize * self.plan.services..][..self.plan.services];
            for later in &path[hop as usize + 1..] {
                self.hosts[*later as usize].load -= 1;
            }
        }
        self.lose(slot);
    }

    fn lose(&mut self, slot: u32) {
        self.stats.lost.push(self.requests[slot as usize].sent);
        self.free_slots.push(slot);
    }

    /// Forwards a request to the next host that a sidecar or the client chooses.
    fn forward(&mut self, now: Moment, slot: u32, chooser: usize, region: usize) {
        let Place::Sidecars(sidecars) = self.place else {
            return;
        };
        let hop = self.requests[slot as usize].hop as usize;
        let is_informed = sidecars.refresh == Span::ZERO;
        let chosen = match &self.selector {
            HostSelector::Program(_) => self.ask_pick(now, slot, chooser, region),
            HostSelector::Policy(_) if is_informed => self
                .choose(region, hop)
                .map(|replica| (replica, Span::ZERO)),
            HostSelector::Policy(_) => self
                .choose_by_estimate(chooser, region, hop)
                .map(|replica| (replica, Span::ZERO)),
        };
        // A missing choice means that the program failed, which ends the trial.
        let Some((replica, took)) = chosen else {
            return;
        };
        if sidecars.counts_own && !is_informed {
            self.load_estimates.count(chooser, replica);
        }
        let host = hop * self.plan.replicas + replica;
        self.hosts[host].load += 1;
        self.transmit(now + took, slot, region, host);
    }
}

/// Returns the transfer times between regions for these delays.
fn transfers(plan: &ChainsScenario, delays: &[Vec<Span>]) -> Vec<Vec<Span>> {
    delays
        .iter()
        .map(|row| row.iter().map(|delay| plan.transfer(*delay)).collect())
        .collect()
}

/// Returns a function that draws a random index less than its argument.
fn random_index(rng: &mut ChaCha8Rng) -> impl FnMut(usize) -> usize + '_ {
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // below the factor
    |below| (unit_interval(rng) * below as f64) as usize
}

#[cfg(test)]
mod tests;
