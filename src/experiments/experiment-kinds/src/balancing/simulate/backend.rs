//! The [`TrialBackend`] implementation of the simulation.

use std::convert::Infallible;

use rand_chacha::ChaCha8Rng;

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Moment, Span};
use longhaul_matrix::DelayMatrix;
use longhaul_policies::balance::InstanceId;
use longhaul_sim::unit_interval;

use super::instance::SimulatedInstance;
use super::requests::SimulatedClient;
use super::{ExternalBalancer, SimulationEvent, SimulationState, index};
use crate::balancing::node_assignment::{self, crowd};
use crate::balancing::request_generator::{ClientId, RequestGenerator};
use crate::balancing::steps::BalancingBackend;
use crate::balancing::{BalancingScenario, TimelineEvent};
use crate::trial_backend::TrialBackend;
use longhaul_experiment::kind_traits::Trial;
use longhaul_experiment::link_change_event::LinkChangeEvent;

impl SimulationState<'_> {
    fn notify_removed(&mut self, now: Moment, instance: usize) {
        for balancer in &mut self.balancers {
            balancer.remove(now, InstanceId(index(instance)));
        }
        self.dismiss(now, InstanceId(index(instance)));
    }

    fn add_instance(&mut self, now: Moment, node: NodeIndex) {
        let number = self.stats.instance(node);
        let service = self.plan.service_of(number);
        self.instances.push(SimulatedInstance::new(node, service));
        for (from, balancer) in self.balancers.iter_mut().enumerate() {
            let round_trip = self.network.round_trip(from, node);
            balancer.add(now, InstanceId(index(number)), Some(round_trip));
        }
        if let Some(program) = &mut self.program {
            program.add(InstanceId(index(number)));
        }
    }

    fn add_client(&mut self, now: Moment, node: NodeIndex, client: ClientId) {
        let number = self.stats.client(node);
        let generator = RequestGenerator::new(self.plan, client, self.trial, number, now);
        if let Some(first) = generator.due() {
            self.queue.at(first, SimulationEvent::Send(index(number)));
        }
        self.clients.push(SimulatedClient {
            node,
            left: false,
            generator,
        });
    }
}

impl TrialBackend for SimulationState<'_> {
    type Error = Infallible;

    /// Creates the initial instances and clients instantly.
    fn start_load(&mut self) -> Result<(), Infallible> {
        let matrix = &self.trial.topology.matrix;
        for node in node_assignment::instances(self.plan, matrix, self.trial.layout) {
            self.add_instance(Moment::START, node);
        }
        for (node, name) in matrix.names().iter().enumerate() {
            for client in self.plan.members(name) {
                self.add_client(Moment::START, node, client);
            }
            let number = index(node);
            let balancer = self.balancers.get(node);
            let interval = balancer.and_then(|balancer| balancer.interval());
            let (probing, maintenance) = phases(self.plan, self.trial, node, interval);
            self.queue
                .at(Moment::START + probing, SimulationEvent::Probe(number));
            if interval.is_some() {
                self.queue.at(
                    Moment::START + maintenance,
                    SimulationEvent::Maintain(number),
                );
            }
        }
        self.start_program();
        Ok(())
    }

    /// Runs the simulation until the next timeline step. After the last step it drains the event
    /// queue, so that slow requests in flight are counted correctly.
    fn advance(&mut self, until: Moment) -> Result<(), Infallible> {
        self.now = until;
        let last = Moment::from_nanos(u64::MAX);
        while let Some((now, event)) = self.queue.next_until(last) {
            let has_failed = self
                .program
                .as_ref()
                .is_some_and(ExternalBalancer::has_failed);
            if has_failed || matches!(event, SimulationEvent::Pause) {
                break;
            }
            self.step(now, event);
        }
        Ok(())
    }

    fn set_delays(&mut self, matrix: &DelayMatrix) -> Result<(), Infallible> {
        self.network.change(matrix);
        Ok(())
    }

    fn set_link(&mut self, link: &LinkChangeEvent) -> Result<(), Infallible> {
        for (path, intent) in link.paths(self.trial.id.topology) {
            self.network
                .set_path(*path, &intent.all, self.trial.streams);
        }
        Ok(())
    }

    fn cut(&mut self, node: NodeIndex, apart: bool) -> Result<(), Infallible> {
        self.network.cut(node, apart);
        Ok(())
    }
}

impl BalancingBackend for SimulationState<'_> {
    fn change_load(&mut self, event: usize) -> Result<(), Infallible> {
        let matrix = &self.trial.topology.matrix;
        match &self.plan.events[event].1 {
            TimelineEvent::Join(group) => {
                let client = self.plan.newcomer();
                for node in crowd(&group.nodes, matrix, self.trial.layout, event) {
                    (0..group.each).for_each(|_| self.add_client(self.now, node, client));
                }
            }
            TimelineEvent::Leave(group) => {
                for node in crowd(&group.nodes, matrix, self.trial.layout, event) {
                    self.clients
                        .iter_mut()
                        .rev()
                        .filter(|client| client.node == node && !client.left)
                        .take(group.each as usize)
                        .for_each(|client| client.left = true);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn announce(&mut self, instance: usize, node: NodeIndex) -> Result<(), Infallible> {
        self.add_instance(self.now, node);
        self.introduce(self.now, InstanceId(index(instance)), node);
        Ok(())
    }

    fn withdraw(&mut self, instance: usize) -> Result<(), Infallible> {
        self.notify_removed(self.now, instance);
        Ok(())
    }

    fn fail(&mut self, instance: usize) -> Result<(), Infallible> {
        self.instances[instance].fail(self.now);
        self.notify_removed(self.now, instance);
        Ok(())
    }
}

/// Returns the random offsets of a balancer's first probe and, given an `interval`, its first
/// periodic update. The offsets model that real balancers do not start in sync.
pub(in crate::balancing) fn phases(
    plan: &BalancingScenario,
    trial: &Trial,
    node: NodeIndex,
    interval: Option<Span>,
) -> (Span, Span) {
    let mut rng = trial.streams.stream("phase", node as u64);
    let probing = random_offset(&mut rng, plan.probe_every);
    (
        probing,
        interval.map_or(Span::ZERO, |span| random_offset(&mut rng, span)),
    )
}

fn random_offset(rng: &mut ChaCha8Rng, span: Span) -> Span {
    let ms = span.as_millis_f64() * unit_interval(rng);
    Span::from_millis_f64(ms).unwrap_or_default()
}
