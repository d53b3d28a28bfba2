//! The [`RunningApplication`] implementation for a lab. It starts and stops service instances and
//! routes requests to them.

use std::time::{Duration, Instant};

use anyhow::bail;

use super::trial_outcome::counted;
use super::{LabApplication, ServiceInstance, instance_name};
use crate::rescheduling::migration::{InstanceCommand, InstanceEvent, ServiceInstanceId};
use crate::rescheduling::rescheduler::LoadCounters;
use crate::rescheduling::trial_driver::RunningApplication;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, Moment};
use longhaul_experiment::lab::instance_changes::{PendingInstanceChange, followed};
use longhaul_experiment::lab::trial_process::start_timeout;
use longhaul_experiment::link_change_event::LinkChangeEvent;
use longhaul_matrix::DelayMatrix;

/// Polling interval while instances are starting or draining.
const MOVING_TICK: Duration = Duration::from_millis(10);

/// Polling interval while no instance is starting or draining.
const TICK: Duration = Duration::from_millis(50);

/// Interval between health checks of the lab.
const HEALTH_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Number of probes per path when measuring delays for a new placement.
const PROBES: u32 = 5;

impl LabApplication<'_> {
    fn wait_for_proxies(&mut self, then: InstanceEvent, without: String) {
        self.pending.push(PendingInstanceChange {
            then,
            generation: self.programs.generation,
            without,
            nodes: (0..self.lab.nodes().len()).collect(),
        });
    }

    /// Records the timing of the plan's path change that began at `begun`.
    fn note(&mut self, what: String, begun: Moment) {
        let planned = self
            .plan
            .path_changes()
            .take_while(|at| *at <= begun)
            .last()
            .unwrap_or(begun);
        self.lab.note(what, planned, begun);
    }

    /// Polls for the next instance event.
    fn poll_event(&mut self) -> anyhow::Result<Option<InstanceEvent>> {
        for (number, service) in &mut self.programs.services {
            let error = match service.ended() {
                Ok(None) => continue,
                Ok(Some(_)) => service.error_with_stderr("has ended"),
                Err(error) => error,
            };
            let number = *number;
            self.programs.services.remove(&number);
            self.starting.remove(&number);
            self.pending
                .retain(|pending| pending.then != InstanceEvent::Known(number));
            return Ok(Some(InstanceEvent::Failed(number, error.to_string())));
        }
        for (number, deadline) in &self.starting {
            let Some(service) = self.programs.services.get_mut(number) else {
                continue;
            };
            let number = *number;
            let is_late = Instant::now() > *deadline;
            if service.is_ready()? || is_late {
                self.starting.remove(&number);
                return Ok(Some(if is_late {
                    InstanceEvent::Failed(
                        number,
                        "the new instance was not ready in time".to_owned(),
                    )
                } else {
                    InstanceEvent::Ready(number)
                }));
            }
        }
        Ok(followed(&mut self.pending, &self.lab.files))
    }

    /// Returns the cumulative counters of all proxies.
    pub(super) fn count(&mut self) -> anyhow::Result<LoadCounters> {
        for (node, traffic) in self.traffic.iter_mut().enumerate() {
            // Keep the previous report of a proxy that is too busy to answer.
            if let Ok(report) = self.lab.files.traffic(node) {
                *traffic = report;
            }
        }
        Ok(counted(self.plan, self.lab.scale, &self.traffic)?)
    }
}

impl RunningApplication for LabApplication<'_> {
    type Error = anyhow::Error;

    fn advance(&mut self, until: Moment) -> anyhow::Result<Option<(Moment, InstanceEvent)>> {
        let due = self.lab.instant(until);
        let mut next_check = Instant::now() + HEALTH_CHECK_INTERVAL;
        loop {
            self.lab.check_stop()?;
            if let Some(event) = self.poll_event()? {
                return Ok(Some((self.lab.now(), event)));
            }
            let left = due.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Ok(None);
            }
            if Instant::now() > next_check {
                self.lab.check_nodes()?;
                self.programs.check()?;
                next_check = Instant::now() + HEALTH_CHECK_INTERVAL;
            }
            let is_moving = !self.starting.is_empty() || !self.pending.is_empty();
            std::thread::sleep(left.min(if is_moving { MOVING_TICK } else { TICK }));
        }
    }

    fn instance(&mut self, service: usize, node: NodeIndex) -> ServiceInstanceId {
        self.instances.push(ServiceInstance { service, node });
        self.instances.len() - 1
    }

    fn execute(&mut self, command: InstanceCommand) -> anyhow::Result<()> {
        match command {
            InstanceCommand::Start(number) => {
                let mut service = self.service(number)?;
                if self.to_fail.remove(&self.instances[number].service) {
                    service.kill();
                }
                self.programs.services.insert(number, service);
                let timeout = start_timeout(self.starting.len() + 1);
                self.starting.insert(number, Instant::now() + timeout);
            }
            InstanceCommand::Announce(number) => {
                self.open.insert(number);
                self.pending
                    .retain(|pending| pending.then != InstanceEvent::Idle(number));
                self.write_instances()?;
                self.wait_for_proxies(InstanceEvent::Known(number), String::new());
            }
            InstanceCommand::Withdraw(number) => {
                self.open.remove(&number);
                self.write_instances()?;
                let name = instance_name(self.plan, number, self.instances[number]);
                self.wait_for_proxies(InstanceEvent::Idle(number), name);
            }
            InstanceCommand::End(number) => {
                // The instance has drained or failed, so it can be killed.
                self.starting.remove(&number);
                self.programs.services.remove(&number);
            }
        }
        Ok(())
    }

    fn lose(&mut self, why: &str) -> anyhow::Result<()> {
        bail!("{why}")
    }

    fn fail_next(&mut self, service: usize) {
        self.to_fail.insert(service);
    }

    fn set_delays(&mut self, matrix: &DelayMatrix) -> anyhow::Result<()> {
        let begun = self.lab.now();
        self.lab.set_delays(matrix)?;
        self.note("delays change".to_owned(), begun);
        Ok(())
    }

    fn set_link(&mut self, link: &LinkChangeEvent) -> anyhow::Result<()> {
        let begun = self.lab.now();
        self.lab.set_link(link)?;
        self.note(link.words(), begun);
        Ok(())
    }

    fn counted(&mut self) -> anyhow::Result<LoadCounters> {
        self.count()
    }

    fn measure(&mut self) -> anyhow::Result<Vec<Delay>> {
        self.lab.measure(PROBES, self.plan.unreachable())
    }

    fn is_virtual(&self) -> bool {
        false
    }
}
