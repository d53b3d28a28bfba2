//! An external program as the balancer of all nodes in a simulation.
//!
//! Virtual time stops while the program computes. The decision time that it reports then delays
//! only the node concerned.

use std::collections::VecDeque;

use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::{Moment, Rtt, Span};
use longhaul_external_policies::balancing_protocol::{
    self as lines, CompletionStats, InstanceChanges, QueryKind,
};
use longhaul_external_policies::common_messages::parameters;
use longhaul_external_policies::{PolicyConnection, ReplyError};
use longhaul_policies::balance::{Completion, InstanceId, Qos, RequestId, Shares};
use longhaul_sim::EventQueue;

use super::{SimulationEvent, SimulationState, index};
use crate::balancing::BalancingScenario;
use longhaul_experiment::kind_traits::Trial;

/// A request that is waiting for its balancer to pick an instance.
#[derive(Debug, Clone, Copy)]
pub(super) struct PendingRequest {
    pub(super) id: RequestId,
    pub(super) client: usize,
    pub(super) node: NodeIndex,
    pub(super) sent: Moment,
    /// Service time.
    pub(super) work: Span,
}

/// The external program and its per-node state.
pub(super) struct ExternalBalancer<'a> {
    connection: &'a mut dyn PolicyConnection,
    names: &'a [NodeName],
    qos: Qos,
    asks: QueryKind,
    /// Names of all instances, by index.
    instances: Vec<String>,
    nodes: Vec<NodeBalancerState>,
    /// The error that stopped the program.
    error: Option<ReplyError>,
}

struct NodeBalancerState {
    shares: Shares,
    /// Requests completed since the last query, per instance.
    completions: Vec<CompletionStats>,
    /// True while the program's last decision for this node has not taken effect yet.
    is_busy: bool,
    /// Instances and weights that the program has returned but that have not taken effect yet.
    decided: Option<(Vec<InstanceId>, Vec<f64>)>,
    /// True if a query was postponed because a decision was pending.
    is_due: bool,
    /// Requests waiting to be assigned an instance. `picked` is the pending choice for the first of
    /// them.
    pending: VecDeque<PendingRequest>,
    picked: Option<InstanceId>,
}

impl NodeBalancerState {
    fn new(trial: &Trial, node: NodeIndex) -> Self {
        Self {
            shares: Shares::new(trial.streams.stream("balancer", node as u64)),
            completions: Vec::new(),
            is_busy: false,
            decided: None,
            is_due: false,
            pending: VecDeque::new(),
            picked: None,
        }
    }
}

/// Returns the external program's random seed for a node, which is the same in simulation and in a
/// lab. It has 53 bits because some JSON parsers read numbers as floats.
pub(in crate::balancing) fn seed(trial: &Trial, node: NodeIndex) -> u64 {
    trial.streams.below("proxy", node as u64).seed() >> 11
}

impl<'a> ExternalBalancer<'a> {
    /// Performs the handshake that describes the trial to the program.
    pub(super) fn start(
        connection: &'a mut dyn PolicyConnection,
        plan: &BalancingScenario,
        trial: &'a Trial,
    ) -> Result<Self, ReplyError> {
        let names = trial.topology.matrix.names();
        let seeds = names
            .iter()
            .enumerate()
            .map(|(node, name)| (name.as_str(), seed(trial, node)));
        let hello = lines::hello(&parameters(&trial.strategy.free), &plan.qos, seeds);
        let asks = lines::ready(&connection.ask(&hello)?)?;
        Ok(Self {
            connection,
            names,
            qos: plan.qos,
            asks,
            instances: Vec::new(),
            nodes: (0..names.len())
                .map(|node| NodeBalancerState::new(trial, node))
                .collect(),
            error: None,
        })
    }

    pub(super) fn has_failed(&self) -> bool {
        self.error.is_some()
    }

    pub(super) fn finish(self) -> Result<(), ReplyError> {
        self.error.map_or(Ok(()), Err)
    }

    /// Returns the query interval if the program provides weights.
    fn interval(&self) -> Option<Span> {
        match self.asks {
            QueryKind::Weights { every } => Some(every),
            QueryKind::Picks => None,
        }
    }

    /// Adds an instance. [`introduce`](Self::introduce) announces it to the nodes.
    pub(super) fn add(&mut self, instance: InstanceId) {
        self.instances.push(format!("i{}", instance.0 + 1));
        for node in &mut self.nodes {
            node.shares.add(instance);
            node.completions.push(CompletionStats::default());
        }
    }

    /// Announces new instances and their round trips to a node.
    pub(super) fn introduce(&mut self, now: Moment, node: NodeIndex, rtts: &[(InstanceId, Rtt)]) {
        let add = rtts
            .iter()
            .map(|(id, rtt)| (self.instances[id.0 as usize].as_str(), Some(*rtt)));
        let changes = InstanceChanges {
            add: add.collect(),
            ..InstanceChanges::default()
        };
        let line = lines::changes(now, self.names[node].as_str(), &changes);
        self.connection.tell(&line);
    }

    pub(super) fn measured(&mut self, now: Moment, node: NodeIndex, rtts: &[(InstanceId, Rtt)]) {
        if rtts.is_empty() || self.has_failed() {
            return;
        }
        let measured = rtts
            .iter()
            .map(|(id, rtt)| (self.instances[id.0 as usize].as_str(), *rtt));
        let changes = InstanceChanges {
            measured: measured.collect(),
            ..InstanceChanges::default()
        };
        let line = lines::changes(now, self.names[node].as_str(), &changes);
        self.connection.tell(&line);
    }

    /// Removes an instance from a node's view.
    fn remove(&mut self, now: Moment, node: NodeIndex, instance: InstanceId) {
        self.nodes[node].shares.remove(instance);
        let changes = InstanceChanges {
            remove: vec![&self.instances[instance.0 as usize]],
            ..InstanceChanges::default()
        };
        let line = lines::changes(now, self.names[node].as_str(), &changes);
        self.connection.tell(&line);
    }

    pub(super) fn complete(&mut self, now: Moment, node: NodeIndex, completion: &Completion) {
        let instance = completion.instance.0 as usize;
        if self.has_failed() {
            return;
        }
        if self.interval().is_some() {
            self.nodes[node].completions[instance].count(completion, &self.qos);
            return;
        }
        let name = self.names[node].as_str();
        let line = lines::end(now, name, &self.instances[instance], completion);
        self.connection.tell(&line);
    }

    /// Asks the program for a node's weights, or postpones the query until its previous decision
    /// has taken effect.
    fn ask_weights(
        &mut self,
        now: Moment,
        node: NodeIndex,
        queue: &mut EventQueue<SimulationEvent>,
    ) {
        let state = &mut self.nodes[node];
        state.is_due = state.is_busy;
        if state.is_busy || state.shares.instances().is_empty() || self.error.is_some() {
            return;
        }
        let done = self
            .instances
            .iter()
            .map(String::as_str)
            .zip(state.completions.iter().copied());
        let completions = done.filter(|(_, done)| !done.is_empty());
        let question = lines::done(now, self.names[node].as_str(), completions);
        state.completions.fill(CompletionStats::default());
        let present = state.shares.instances().to_vec();
        let names = present.iter().map(|id| &*self.instances[id.0 as usize]);
        let answer = self.connection.ask(&question);
        match answer.and_then(|reply| lines::weights(&reply, names)) {
            Ok(answer) if answer.took == Span::ZERO => state.shares.set(&answer.decided),
            Ok(answer) => {
                state.is_busy = true;
                state.decided = Some((present, answer.decided));
                queue.at(now + answer.took, SimulationEvent::Decided(index(node)));
            }
            Err(error) => self.error = Some(error),
        }
    }

    /// Asks the program to pick an instance for `request`. Returns the time at which the choice
    /// takes effect, and the instance.
    fn ask_pick(&mut self, now: Moment, request: &PendingRequest) -> Option<(Moment, InstanceId)> {
        let present = self.nodes[request.node].shares.instances();
        let names = present.iter().map(|id| &*self.instances[id.0 as usize]);
        let question = lines::pick(now, self.names[request.node].as_str(), request.id.0);
        let answer = self.connection.ask(&question);
        match answer.and_then(|reply| lines::picked(&reply, names)) {
            Ok(answer) => Some((now + answer.took, present[answer.decided])),
            Err(error) => {
                self.error = Some(error);
                None
            }
        }
    }
}

impl SimulationState<'_> {
    /// Announces the initial instances to the program and sends the first queries.
    pub(super) fn start_program(&mut self) {
        let Some(program) = &mut self.program else {
            return;
        };
        let instances: Vec<_> = self
            .instances
            .iter()
            .enumerate()
            .map(|(number, instance)| (InstanceId(index(number)), instance.node))
            .collect();
        for node in 0..program.names.len() {
            let far = instances
                .iter()
                .map(|(id, host)| (*id, self.network.round_trip(node, *host)));
            program.introduce(Moment::START, node, &far.collect::<Vec<_>>());
        }
        if program.interval().is_some() {
            (0..program.names.len()).for_each(|node| self.ask(Moment::START, node));
        }
    }

    /// Queries a node's weights and schedules the next query.
    pub(super) fn ask(&mut self, now: Moment, node: NodeIndex) {
        let Some(program) = &mut self.program else {
            return;
        };
        let Some(every) = program.interval().filter(|_| now < self.end) else {
            return;
        };
        program.ask_weights(now, node, &mut self.queue);
        self.queue.after(every, SimulationEvent::Ask(index(node)));
    }

    /// Announces a new instance to all nodes.
    pub(super) fn introduce(&mut self, now: Moment, instance: InstanceId, host: NodeIndex) {
        let Some(program) = self
            .program
            .as_mut()
            .filter(|program| !program.has_failed())
        else {
            return;
        };
        for node in 0..program.names.len() {
            let far = self.network.round_trip(node, host);
            program.introduce(now, node, &[(instance, far)]);
            if program.interval().is_some() {
                program.ask_weights(now, node, &mut self.queue);
            }
        }
    }

    /// Notifies all nodes that an instance was removed.
    pub(super) fn dismiss(&mut self, now: Moment, instance: InstanceId) {
        let Some(program) = self
            .program
            .as_mut()
            .filter(|program| !program.has_failed())
        else {
            return;
        };
        for node in 0..program.names.len() {
            program.remove(now, node, instance);
            if program.interval().is_some() {
                program.ask_weights(now, node, &mut self.queue);
            }
        }
    }

    /// Picks an instance for a request, or queues the request for the program.
    pub(super) fn ask_for(&mut self, now: Moment, request: PendingRequest) {
        let Some(program) = &mut self.program else {
            return;
        };
        let node = &mut program.nodes[request.node];
        if program.asks != QueryKind::Picks {
            let picked = node.shares.pick();
            self.dispatch(now, &request, picked);
            return;
        }
        node.pending.push_back(request);
        if !node.is_busy {
            self.serve_waiting(now, request.node);
        }
    }

    /// Applies the program's pending decision for a node.
    pub(super) fn decided(&mut self, now: Moment, node: NodeIndex) {
        let Some(program) = &mut self.program else {
            return;
        };
        let state = &mut program.nodes[node];
        state.is_busy = false;
        if let Some((instances, shares)) = state.decided.take() {
            state.shares.set_for(&instances, &shares);
        }
        if state.is_due {
            program.ask_weights(now, node, &mut self.queue);
            return;
        }
        if let Some(picked) = state.picked.take()
            && let Some(request) = state.pending.pop_front()
        {
            let is_over = now >= request.sent + self.plan.timeout;
            self.dispatch(now, &request, (!is_over).then_some(picked));
        }
        self.serve_waiting(now, node);
    }

    /// Dispatches a node's waiting requests, stopping at the first for which the program reports a
    /// non-zero computation time.
    fn serve_waiting(&mut self, now: Moment, node: NodeIndex) {
        while let Some(program) = self
            .program
            .as_mut()
            .filter(|program| !program.has_failed())
        {
            let state = &mut program.nodes[node];
            let Some(request) = state.pending.front().copied() else {
                return;
            };
            // The request has timed out, or no instance is left.
            let is_over = now >= request.sent + self.plan.timeout;
            if is_over || state.shares.instances().is_empty() {
                state.pending.pop_front();
                self.dispatch(now, &request, None);
                continue;
            }
            let Some((at, picked)) = program.ask_pick(now, &request) else {
                return;
            };
            let state = &mut program.nodes[node];
            if at > now {
                state.is_busy = true;
                state.picked = Some(picked);
                self.queue.at(at, SimulationEvent::Decided(index(node)));
                return;
            }
            state.pending.pop_front();
            self.dispatch(now, &request, Some(picked));
        }
    }
}
