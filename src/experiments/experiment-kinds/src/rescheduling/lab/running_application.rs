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
    /// Makes `then` follow once all proxies have read the next list of instances.
    fn wait_for_proxies(&mut self, then: InstanceEvent, without: String) {
        self.pending.push(PendingInstanceChange {
            then,
            generation: self.programs.generation + 1,
            without,
            nodes: (0..self.lab.nodes().len()).collect(),
        });
    }

    /// Returns an event of a change that all proxies have followed. Every proxy parses each list of
    /// instances, so the changes of simultaneous moves share one.
    fn poll_proxies(&mut self) -> anyhow::Result<Option<InstanceEvent>> {
        if let Some(done) = self.pending.iter().position(|it| it.nodes.is_empty()) {
            return Ok(Some(self.pending.remove(done).then));
        }
        let written = self.programs.generation;
        if self.pending.iter().any(|it| it.generation > written) {
            self.write_instances()?;
        }
        Ok(followed(&mut self.pending, &self.lab.files))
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
        loop {
            self.lab.check_stop()?;
            let is_check_due = Instant::now() > self.next_check;
            let event = match self.poll_instances(is_check_due)? {
                None => self.poll_proxies()?,
                event => event,
            };
            if let Some(event) = event {
                return Ok(Some((self.lab.now(), event)));
            }
            let left = due.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Ok(None);
            }
            if is_check_due {
                self.lab.check_nodes()?;
                self.programs.check()?;
                self.next_check = Instant::now() + HEALTH_CHECK_INTERVAL;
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
            InstanceCommand::Start(number) => self.start_instance(number)?,
            InstanceCommand::Announce(number) => {
                self.open.insert(number);
                self.pending
                    .retain(|pending| pending.then != InstanceEvent::Idle(number));
                self.wait_for_proxies(InstanceEvent::Known(number), String::new());
            }
            InstanceCommand::Withdraw(number) => {
                self.open.remove(&number);
                let name = instance_name(self.plan, number, self.instances[number]);
                self.wait_for_proxies(InstanceEvent::Idle(number), name);
            }
            InstanceCommand::End(number) => self.end_instance(number)?,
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
        self.note(link.describe(), begun);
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
