//! The [`RunningApplication`] implementation for a simulation.

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, Moment};
use longhaul_experiment::kind_traits::TrialError;
use longhaul_experiment::link_change_event::LinkChangeEvent;
use longhaul_matrix::DelayMatrix;
use longhaul_sim::FifoServer;

use super::event::SimulationEvent;
use super::{SimulatedApplication, SimulatedInstance};
use crate::rescheduling::migration::{InstanceCommand, InstanceEvent, ServiceInstanceId};
use crate::rescheduling::rescheduler::LoadCounters;
use crate::rescheduling::trial_driver::RunningApplication;

impl RunningApplication for SimulatedApplication<'_> {
    type Error = TrialError;

    fn advance(&mut self, until: Moment) -> Result<Option<(Moment, InstanceEvent)>, TrialError> {
        while let Some((now, simulation_event)) = self.queue.next_until(until) {
            self.now = now;
            if let Some(event) = self.step(now, simulation_event) {
                return Ok(Some((now, event)));
            }
        }
        self.now = until;
        Ok(None)
    }

    fn instance(&mut self, service: usize, node: NodeIndex) -> ServiceInstanceId {
        self.instances.push(SimulatedInstance {
            service,
            node,
            threads: FifoServer::new(self.plan.service_cores(service)),
            is_open: false,
            in_flight: 0,
        });
        self.instances.len() - 1
    }

    fn execute(&mut self, command: InstanceCommand) -> Result<(), TrialError> {
        let now = self.now;
        match command {
            InstanceCommand::Start(instance) => {
                let at = now + self.plan.start_time;
                if self.to_fail.remove(&self.instances[instance].service) {
                    self.queue.at(at, SimulationEvent::Failed(instance));
                } else {
                    self.queue.at(at, SimulationEvent::Ready(instance));
                }
            }
            InstanceCommand::Announce(instance) => {
                self.instances[instance].is_open = true;
                self.queue.at(now, SimulationEvent::Known(instance));
            }
            InstanceCommand::Withdraw(instance) => {
                self.instances[instance].is_open = false;
                if self.instances[instance].in_flight == 0 {
                    self.queue.at(now, SimulationEvent::Idle(instance));
                }
            }
            InstanceCommand::End(_) => {}
        }
        Ok(())
    }

    fn fail_next(&mut self, service: usize) {
        self.to_fail.insert(service);
    }

    fn set_delays(&mut self, matrix: &DelayMatrix) -> Result<(), TrialError> {
        self.network.change(matrix);
        Ok(())
    }

    fn set_link(&mut self, link: &LinkChangeEvent) -> Result<(), TrialError> {
        for (path, intent) in link.paths(self.topology) {
            self.network.set_path(*path, &intent.all, self.streams);
            self.rates.set(*path, &intent.all);
            self.loss.set(*path, &intent.all);
        }
        Ok(())
    }

    fn counted(&mut self) -> Result<LoadCounters, TrialError> {
        self.count_timeouts();
        Ok(self.counters.clone())
    }

    /// Measures the delays between nodes. Built-in policies get half of each round-trip time, as
    /// with TraDE's pings. External programs get one-way delays, as in a lab.
    fn measure(&mut self) -> Result<Vec<Delay>, TrialError> {
        let nodes = self.network.nodes();
        let mut delays = vec![Delay::ZERO; nodes * nodes];
        for from in 0..nodes {
            for to in (0..nodes).filter(|to| *to != from) {
                let trip = self.network.measure(from, to);
                let measured = trip.map(|trip| self.one_way(from, to, trip));
                delays[from * nodes + to] = measured.unwrap_or(self.plan.unreachable());
            }
        }
        Ok(delays)
    }

    fn is_virtual(&self) -> bool {
        true
    }
}
