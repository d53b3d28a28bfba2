//! Starts, watches and ends the processes of the instances that moves create.

use std::collections::BTreeSet;
use std::time::Instant;

use super::{LabApplication, instance_name};
use crate::rescheduling::migration::{InstanceEvent, ServiceInstanceId};
use longhaul_dataplane::remote::HostedState;
use longhaul_experiment::lab::trial_process::start_timeout;

/// A new instance that does not answer yet.
pub(super) struct StartingInstance {
    /// The end of the plan's `startTime`.
    earliest: Instant,
    deadline: Instant,
    /// True if the plan makes the instance fail.
    must_fail: bool,
    is_ready: bool,
}

impl LabApplication<'_> {
    pub(super) fn start_instance(&mut self, number: ServiceInstanceId) -> anyhow::Result<()> {
        let start_time = self.lab.scale.on_testbed(self.plan.start_time);
        let earliest = Instant::now() + start_time.as_duration();

        let instance = self.instances[number];
        if self.lab.files.are_local() {
            let service = self.service(number)?;
            self.programs.services.insert(number, service);
        } else {
            let args = self.service_args(number);
            self.lab.files.host(instance.node, number, &args)?;
            self.hosted.insert(number);
        }

        let starting = StartingInstance {
            earliest,
            deadline: earliest + start_timeout(self.starting.len() + 1),
            must_fail: self.to_fail.remove(&instance.service),
            is_ready: false,
        };
        self.starting.insert(number, starting);
        Ok(())
    }

    /// Kills an instance, which has drained or failed.
    pub(super) fn end_instance(&mut self, number: ServiceInstanceId) -> anyhow::Result<()> {
        self.starting.remove(&number);
        self.programs.services.remove(&number);
        if self.hosted.remove(&number) {
            let node = self.instances[number].node;
            self.lab.files.end_hosted(node, number)?;
        }
        Ok(())
    }

    /// Returns an instance that has failed or become ready. Remote nodes without a starting
    /// instance are only asked if `checks_all` is set.
    pub(super) fn poll_instances(
        &mut self,
        checks_all: bool,
    ) -> anyhow::Result<Option<InstanceEvent>> {
        let failure = match self.poll_own()? {
            None => self.poll_hosted(checks_all)?,
            failure => failure,
        };
        if let Some((number, why)) = failure {
            self.end_instance(number)?;
            self.pending
                .retain(|pending| pending.then != InstanceEvent::Known(number));
            return Ok(Some(InstanceEvent::Failed(number, why)));
        }

        let now = Instant::now();
        let due = self.starting.iter().find_map(|(number, starting)| {
            let failed =
                |why: &str| Some((*number, InstanceEvent::Failed(*number, why.to_owned())));
            if now < starting.earliest {
                None
            } else if starting.must_fail {
                failed("the new instance was killed by a `failMove` event")
            } else if starting.is_ready {
                Some((*number, InstanceEvent::Ready(*number)))
            } else if now > starting.deadline {
                failed("the new instance was not ready in time")
            } else {
                None
            }
        });
        Ok(due.map(|(number, event)| {
            self.starting.remove(&number);
            event
        }))
    }

    /// Updates the instances that are child processes. Returns one that has ended, with the reason.
    fn poll_own(&mut self) -> anyhow::Result<Option<(ServiceInstanceId, String)>> {
        for (number, service) in &mut self.programs.services {
            match service.ended() {
                Ok(None) => {}
                Ok(Some(_)) => {
                    let error = service.error_with_stderr("has ended");
                    return Ok(Some((*number, error.to_string())));
                }
                Err(error) => return Ok(Some((*number, error.to_string()))),
            }
            if let Some(starting) = self.starting.get_mut(number) {
                starting.is_ready = service.is_ready()?;
            }
        }
        Ok(None)
    }

    fn is_awaited(&self, number: ServiceInstanceId) -> bool {
        self.starting.get(&number).is_some_and(|it| !it.is_ready)
    }

    /// Like [`Self::poll_own`], for hosted instances.
    fn poll_hosted(
        &mut self,
        checks_all: bool,
    ) -> anyhow::Result<Option<(ServiceInstanceId, String)>> {
        let nodes: BTreeSet<_> = self
            .hosted
            .iter()
            .filter(|number| checks_all || self.is_awaited(**number))
            .map(|number| self.instances[*number].node)
            .collect();

        for node in nodes {
            for (number, state) in self.lab.files.hosted(node)? {
                if let HostedState::Ended(last_line) = state {
                    let name = instance_name(self.plan, number, self.instances[number]);
                    return Ok(Some((number, format!("{name} has ended: {last_line}"))));
                }
                if let Some(starting) = self.starting.get_mut(&number) {
                    starting.is_ready = state == HostedState::Ready;
                }
            }
        }
        Ok(None)
    }
}
