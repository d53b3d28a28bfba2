//! Simulates the application in virtual time.

mod event;
mod load_test_clients;
mod network;
mod node;
mod routing;
mod running_application;
mod slab;

use std::collections::BTreeSet;

use rand_chacha::ChaCha8Rng;

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, Moment, Rtt, Span};
use longhaul_policies::placement::Placement;
use longhaul_sim::{
    EventQueue, FifoServer, PathRates, RandomStreams, SendOutcome, SimulatedNetwork,
};

use self::event::{PacketDirection, SimulationEvent};
use self::load_test_clients::LoadTestClients;
use self::network::{LossyPaths, network};
use self::node::SimulatedNode;
use self::slab::Slab;
use super::ReschedulingScenario;
use super::client_nodes::ClientNodes;
use super::initial_placement::{begin, overload_caveat};
use super::load_test::add_results;
use super::metrics::{FinishedRequest, RequestStats};
use super::migration::{InstanceEvent, ServiceInstanceId};
use super::placement_table;
use super::request_generator::RequestGenerator;
use super::rescheduler::LoadCounters;
use super::service_times::ServiceTimeHistogram;
use super::trial_driver::{PlacementDecider, RunningApplication, TrialDriver};
use longhaul_application::{HTTP_HEADER_BYTES, RoundTrips, split_call_time};
use longhaul_dataplane::workload::ServiceTime;
use longhaul_experiment::kind_traits::{SimulationResult, Trial, TrialClock, TrialError};

/// An instance of a service.
#[derive(Debug)]
struct SimulatedInstance {
    service: usize,
    node: NodeIndex,
    threads: FifoServer,
    is_open: bool,
    /// Number of calls in flight.
    in_flight: usize,
}

/// A call in flight.
#[derive(Debug, Clone, Copy, Default)]
struct InFlightCall {
    request: usize,
    /// Index of this call in the call list of its request kind.
    index: usize,
    /// The parent call; `None` for a client's call.
    parent: Option<usize>,
    from: NodeIndex,
    instance: ServiceInstanceId,
    /// Arrival time at the instance.
    arrived: Moment,
    /// Number of sequential steps of child calls that have been started. `waiting` counts the
    /// current step's outstanding calls.
    step: usize,
    waiting: usize,
}

#[derive(Debug, Default)]
struct ClientRequest {
    kind: usize,
    sent: Moment,
    node: NodeIndex,
    /// Time of each call on a core, and afterwards without one. Both are drawn in advance, so that
    /// a request costs the same wherever the services run.
    works: Vec<(Span, Span)>,
    /// True until the request is counted as answered or as failed.
    is_awaited: bool,
}

/// Simulates a trial in which the given policy or program places the services.
pub(super) fn simulate(
    plan: &ReschedulingScenario,
    decider: PlacementDecider,
    trial: &Trial,
    clock: TrialClock,
) -> Result<SimulationResult, TrialError> {
    let placement = begin(plan, trial)?;
    let mut world = SimulatedApplication::new(plan, trial, &placement);
    let history = TrialDriver::new(plan, decider, trial, placement, clock).play(&mut world)?;
    // Run the load test, and drain the requests in flight so that slow ones are counted.
    while world.advance(Moment::from_nanos(u64::MAX))?.is_some() {}
    let spans = world.service_times.metrics();
    let mut outcome = world
        .stats
        .outcome(plan, trial.topology.matrix.names(), &history);
    outcome.metrics.extend(spans);
    add_results(
        &mut outcome,
        &plan.load_test.steps,
        &world.load_test.finished,
    );
    outcome.tables.push(world.service_times.table());
    outcome
        .evidence
        .push(placement_table::after_moves(plan, trial, &history)?);
    outcome.caveats.extend(overload_caveat(plan, trial)?);
    outcome.caveats.extend(world.loss.caveat());
    Ok(SimulationResult {
        outcome,
        events: world.queue.taken(),
    })
}

/// An application whose requests are trees of calls.
///
/// Every call ends with exactly one `Answered` event, even after a timeout, and only after all its
/// children. Its parent's and its request's slots therefore stay valid for as long as it needs
/// them. `instances` only grows, and a withdrawn instance becomes idle when its last call has
/// ended.
struct SimulatedApplication<'a> {
    plan: &'a ReschedulingScenario,
    /// Number of calls per service, for round-robin over its replicas.
    turns: Vec<usize>,
    /// Index of the trial's topology in the plan.
    topology: usize,
    streams: RandomStreams,
    /// True if an external program decides the placement.
    has_program: bool,
    now: Moment,
    queue: EventQueue<SimulationEvent>,
    network: SimulatedNetwork,
    rates: PathRates,
    loss: LossyPaths,
    nodes: Vec<SimulatedNode>,
    instances: Vec<SimulatedInstance>,
    clients: ClientNodes,
    shows_clients: bool,
    requests: Slab<ClientRequest>,
    calls: Slab<InFlightCall>,
    /// The send time and kind of each remaining request.
    sends: Box<dyn Iterator<Item = (Moment, usize)> + 'a>,
    load_test: LoadTestClients,
    service_time_rng: ChaCha8Rng,
    /// The running totals that the rescheduler observes.
    counters: LoadCounters,
    /// Services whose next new instance is made to fail.
    to_fail: BTreeSet<usize>,
    stats: RequestStats,
    service_times: ServiceTimeHistogram,
}

impl<'a> SimulatedApplication<'a> {
    fn new(plan: &'a ReschedulingScenario, trial: &Trial<'a>, placement: &Placement) -> Self {
        let layout = &plan.layout;
        let nodes = trial.topology.matrix.names();
        let services = plan.application.services.len();
        let (network, rates, loss) = network(plan, trial);
        let regular = RequestGenerator::new(plan, trial.streams);
        let mut world = Self {
            plan,
            turns: vec![0; services],
            topology: trial.id.topology,
            streams: trial.streams,
            has_program: trial.strategy.program.is_some(),
            now: Moment::START,
            queue: EventQueue::new(),
            network,
            rates,
            loss,
            nodes: Vec::from_iter(
                nodes
                    .iter()
                    .map(|name| SimulatedNode::new(plan.capacities.get(name).free_cpu())),
            ),
            instances: Vec::new(),
            clients: ClientNodes::new(plan, trial, placement),
            shows_clients: plan.shows_clients(),
            requests: Slab::default(),
            calls: Slab::default(),
            sends: Box::new(regular.chain(plan.load_test.sends(trial.streams))),
            load_test: LoadTestClients::new(plan.load_test.in_flight),
            service_time_rng: trial.streams.stream("work", 0),
            counters: LoadCounters::default(),
            to_fail: BTreeSet::new(),
            stats: RequestStats::default(),
            service_times: ServiceTimeHistogram::default(),
        };
        for (replica, node) in layout
            .replicas(services, nodes)
            .iter()
            .zip(placement.nodes())
        {
            let instance = world.instance(replica.service, *node);
            world.instances[instance].is_open = true;
        }
        world.schedule_send();
        world
    }

    fn one_way(&self, from: NodeIndex, to: NodeIndex, trip: Rtt) -> Delay {
        let mut twice = trip.as_nanos();
        if self.has_program {
            twice += self.network.delay(from, to).as_nanos();
            twice = twice.saturating_sub(self.network.delay(to, from).as_nanos());
        }
        Delay::from_nanos(twice / 2)
    }

    fn step(&mut self, now: Moment, event: SimulationEvent) -> Option<InstanceEvent> {
        match event {
            SimulationEvent::Send(kind) => self.send(now, kind),
            SimulationEvent::Arrive(call) => self.arrive(now, call),
            SimulationEvent::Computed(node) => self.end_computing(now, node),
            SimulationEvent::Again(call, direction, losses) => {
                self.transmit(now, call, direction, losses);
            }
            SimulationEvent::Worked(call) => self.proceed(now, call),
            SimulationEvent::Answered(call) => return self.answered(now, call),
            SimulationEvent::Ready(instance) => return Some(InstanceEvent::Ready(instance)),
            SimulationEvent::Known(instance) => return Some(InstanceEvent::Known(instance)),
            SimulationEvent::Idle(instance) => return Some(InstanceEvent::Idle(instance)),
            SimulationEvent::Failed(instance) => {
                return Some(InstanceEvent::Failed(
                    instance,
                    "a `failMove` event made the new instance fail".to_owned(),
                ));
            }
        }
        None
    }

    /// Returns the time that a call computes, and the time that it then waits.
    fn work(&self, call: usize) -> (Span, Span) {
        let call = &self.calls.all[call];
        self.requests.all[call.request].works[call.index]
    }

    fn arrive(&mut self, now: Moment, call: usize) {
        self.calls.all[call].arrived = now;
        let (work, _) = self.work(call);
        let instance = &mut self.instances[self.calls.all[call].instance];
        let node = instance.node;
        self.nodes[node].take(now, &mut instance.threads, call, work);
        self.set_alarm(node);
    }

    fn end_computing(&mut self, now: Moment, node: NodeIndex) {
        while let Some(call) = self.nodes[node].pop_ended(now) {
            match self.work(call) {
                (_, Span::ZERO) => self.proceed(now, call),
                (_, wait) => self.queue.at(now + wait, SimulationEvent::Worked(call)),
            }
        }
        self.set_alarm(node);
    }

    fn set_alarm(&mut self, node: NodeIndex) {
        if let Some(at) = self.nodes[node].new_alarm() {
            self.queue.at(at, SimulationEvent::Computed(node));
        }
    }

    fn schedule_send(&mut self) {
        if let Some((at, kind)) = self.sends.next() {
            self.queue.at(at, SimulationEvent::Send(kind));
        }
    }

    fn send(&mut self, now: Moment, kind: usize) {
        self.schedule_send();
        let plan = self.plan;
        let rng = &mut self.service_time_rng;
        let calls = plan.application.requests[kind].calls.iter().enumerate();
        let works = calls.map(|(index, call)| {
            let work = plan.service_time(call.to).draw(rng);
            let time = plan.call_times.get(&(kind, index));
            let time = time.map_or(Span::ZERO, |time| ServiceTime::from(*time).draw(rng));
            let (computing, wait) = split_call_time(time, plan.cpu_share(call.to));
            (work + computing, wait)
        });
        let request = ClientRequest {
            kind,
            sent: now,
            node: self.clients.draw(kind),
            works: works.collect(),
            is_awaited: true,
        };

        let node = request.node;
        if !plan.is_load_test(now) || self.load_test.admit(node, kind, now) {
            let request = self.requests.add(request);
            self.call(now, request, 0, None, node);
        }
    }

    /// Sends a call to one instance of its service.
    fn call(
        &mut self,
        now: Moment,
        request: usize,
        index: usize,
        parent: Option<usize>,
        from: NodeIndex,
    ) {
        let kind = self.requests.all[request].kind;
        let service = self.plan.application.requests[kind].calls[index].to;
        let instance = self.route(service, from);
        self.instances[instance].in_flight += 1;
        let call = self.calls.add(InFlightCall {
            request,
            index,
            parent,
            from,
            instance,
            arrived: now,
            step: 0,
            waiting: 0,
        });
        self.transmit(now, call, PacketDirection::Request, 0);
    }

    /// Sends a call or its response, retransmitting lost packets as TCP does. A call that has not
    /// got through by the client's timeout fails, and its parent call continues.
    fn transmit(&mut self, now: Moment, number: usize, direction: PacketDirection, losses: u32) {
        let call = self.calls.all[number];
        let node = self.instances[call.instance].node;
        let kind = &self.plan.application.requests[self.requests.all[call.request].kind];
        let sizes = &kind.calls[call.index];
        let (from, to, bytes, next) = match direction {
            PacketDirection::Request => (
                call.from,
                node,
                sizes.request_bytes,
                SimulationEvent::Arrive(number),
            ),
            PacketDirection::Response => (
                node,
                call.from,
                sizes.response_bytes,
                SimulationEvent::Answered(number),
            ),
        };
        if sizes.round_trips == RoundTrips::ZERO {
            self.queue.at(now, next);
            return;
        }
        // A call of less than one round trip takes that share of each way.
        let share = sizes.round_trips.min(RoundTrips::ONE);
        let way = Span::from_nanos(self.network.delay(from, to).as_nanos());
        let further = sizes.round_trips.beyond_first().of(way);
        self.loss.note_message((from, to), bytes);
        if let SendOutcome::Takes(time) = self.network.pass(now, from, to) {
            let transfer = self
                .rates
                .send(now, (from, to), u64::from(bytes) + HTTP_HEADER_BYTES);
            self.queue
                .at(now + transfer + share.of(time) + further, next);
            return;
        }
        let again = now + self.network.retransmit_after(from, to, losses + 1);
        let deadline = self.requests.all[call.request].sent + self.plan.timeout;
        if again <= deadline {
            self.queue
                .at(again, SimulationEvent::Again(number, direction, losses + 1));
        } else {
            let late = deadline.max(now) + Span::from_nanos(1);
            self.queue.at(late, SimulationEvent::Answered(number));
        }
    }

    /// Issues a call's next group of child calls, or sends its response if none are left.
    fn proceed(&mut self, now: Moment, number: usize) {
        let call = self.calls.all[number];
        let node = self.instances[call.instance].node;
        let kind = self.requests.all[call.request].kind;
        let calls = &self.plan.application.requests[kind].calls;
        let Some(step) = calls[call.index].steps.get(call.step) else {
            let sent = self.requests.all[call.request].sent;
            if sent >= Moment::START + self.plan.warm_up && !self.plan.is_load_test(sent) {
                self.service_times.add(now.since(call.arrived));
            }
            self.transmit(now, number, PacketDirection::Response, 0);
            return;
        };
        self.calls.all[number].step += 1;
        self.calls.all[number].waiting = step.len();
        for index in step {
            self.call(now, call.request, *index, Some(number), node);
        }
    }

    fn answered(&mut self, now: Moment, number: usize) -> Option<InstanceEvent> {
        let call = self.calls.all[number];
        self.calls.free.push(number);
        if let Some(parent) = call.parent {
            let caller = self.instances[self.calls.all[parent].instance].service;
            self.count(&call, caller);
            let kind = &self.plan.application.requests[self.requests.all[call.request].kind];
            let followers = &kind.calls[call.index].followers;
            for index in followers {
                self.call(now, call.request, *index, Some(parent), call.from);
            }
            let waiting = &mut self.calls.all[parent].waiting;
            *waiting = *waiting + followers.len() - 1;
            if *waiting == 0 {
                self.proceed(now, parent);
            }
        } else {
            if self.shows_clients {
                self.count(&call, self.plan.client_caller(call.from));
            }
            self.end(now, call.request);
        }
        let server = &mut self.instances[call.instance];
        server.in_flight -= 1;
        (!server.is_open && server.in_flight == 0).then_some(InstanceEvent::Idle(call.instance))
    }

    /// Counts the bytes of a call as the proxies do.
    fn count(&mut self, call: &InFlightCall, from: usize) {
        let kind = &self.plan.application.requests[self.requests.all[call.request].kind];
        let sent = &kind.calls[call.index];
        let flow = self.counters.traffic.entry((from, sent.to)).or_default();
        flow.calls += 1;
        flow.request += u64::from(sent.request_bytes);
        flow.response += u64::from(sent.response_bytes);
    }

    /// Counts the requests whose clients have given up, although the services still work on them.
    fn count_timeouts(&mut self) {
        for request in &mut self.requests.all {
            if request.is_awaited && self.now.since(request.sent) > self.plan.timeout {
                request.is_awaited = false;
                self.counters.seen.failed += 1;
            }
        }
    }

    fn end(&mut self, now: Moment, request: usize) {
        let ClientRequest {
            kind, sent, node, ..
        } = self.requests.all[request];
        self.requests.free.push(request);
        let took = now.since(sent);
        let seen = &mut self.counters.seen;
        let was_awaited = std::mem::take(&mut self.requests.all[request].is_awaited);
        if took <= self.plan.timeout {
            seen.good += 1;
            seen.time = seen.time + took;
        } else if was_awaited {
            seen.failed += 1;
        }
        let finished = FinishedRequest {
            kind,
            sent,
            took: (took <= self.plan.timeout).then_some(took),
        };
        if self.plan.is_load_test(sent) {
            self.load_test.end(node, finished);
        } else {
            self.stats.end(finished);
        }
    }
}
