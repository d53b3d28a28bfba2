//! Request balancing with real processes. Preparation and evaluation are pure:
//!
//! ```text
//! Balancing + Trial ─script─► layout, request schedule, events (testbed time)
//!                     └files─► command lines, configurations                    … processes run …
//! Outcome ◄─records── the outcome of each request (back in plan time)  ◄──────────────┘
//! ```

mod process_config;
mod request_records;
#[cfg(test)]
mod tests;
mod trial_schedule;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use self::process_config::{instances, proxy, service};
use self::request_records::{outcome, requests};
use self::trial_schedule::TrialSchedule;
use super::steps::{BalancingBackend, play};
use super::{BalancingScenario, QueueDiscipline, TimelineEvent};
use crate::trial_backend::TrialBackend;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Moment, Span};
use longhaul_experiment::execute::external_program::provide;
use longhaul_experiment::kind_traits::{RealProcessScenario, Trial};
use longhaul_experiment::lab::balancer_query_counts::{BalancerQueryCounts, asked};
use longhaul_experiment::lab::instance_changes::{PendingInstanceChange, followed};
use longhaul_experiment::lab::lab_trial::LabTrial;
use longhaul_experiment::lab::trial_process::start_timeout;
use longhaul_experiment::lab::trial_programs::{LEAD, TrialPrograms, load_args};
use longhaul_experiment::link_change_event::LinkChangeEvent;
use longhaul_experiment::plan::PlanErrorKind;
use longhaul_experiment::time_scale::TimeScale;
use longhaul_experiment::trial_outcome::TrialOutcome;
use longhaul_matrix::DelayMatrix;

/// Polling interval for signals and processes.
const TICK: Duration = Duration::from_millis(50);

/// Interval between health checks of the lab.
const HEALTH_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Time that proxies need to collect a full set of RTT samples for new instances.
const FIRST_PROBES: Duration = Duration::from_secs(1);

/// Allowed range of `probeEvery`: a measurement takes several probes, and a proxy sends at most one
/// every 10 ms.
const PROBING: (Span, Span) = (Span::from_millis(50), Span::from_secs(3_600));

impl RealProcessScenario for BalancingScenario {
    fn check(&self, scale: TimeScale) -> Result<(), PlanErrorKind> {
        if self.service.discipline == QueueDiscipline::Sharing {
            return Err(PlanErrorKind::Unplayable(
                "services in a lab handle requests in arrival order; set `discipline: fifo` or `testbed: simulation`",
            ));
        }
        for (_, change) in &self.events {
            match change {
                TimelineEvent::Matrix(new) => new.check(scale)?,
                TimelineEvent::Link(link) => link.check(scale)?,
                _ => {}
            }
        }
        let probing = scale.on_testbed(self.probe_every);
        if !(PROBING.0..=PROBING.1).contains(&probing) {
            let what = format!(
                "probeEvery is {probing}; it must be from {} to {}",
                PROBING.0, PROBING.1
            );
            return Err(PlanErrorKind::Pace { what });
        }
        Ok(())
    }

    fn duration(&self) -> Span {
        self.duration
    }

    fn run(&self, trial: &Trial, lab: LabTrial) -> anyhow::Result<TrialOutcome> {
        let scale = lab.scale;
        let schedule = TrialSchedule::new(self, trial, scale);
        let mut world = LabBackend {
            plan: self,
            trial,
            schedule: &schedule,
            lab,
            programs: TrialPrograms::default(),
            present: Vec::new(),
            is_open: false,
            leaving: Vec::new(),
            begun: Moment::START,
        };
        world.start_load()?;
        play(self, trial.id.topology, &schedule.steps, &mut world)?;
        world.wait_for_loads()?;
        let asked = world.asked()?;
        let requests = requests(&schedule, world.programs.records(&world.lab)?)?;
        let conduct = world.lab.conduct()?;
        let mut outcome = outcome(self, trial, &schedule, &requests);
        let departures: Vec<_> = requests
            .iter()
            .map(|request| request.record.departure())
            .collect();
        conduct.note(&mut outcome, &departures, self.qos.within, scale);
        asked.note(&trial.strategy.name, &mut outcome);
        Ok(outcome)
    }
}

/// The [`TrialBackend`] implementation for a lab.
struct LabBackend<'a> {
    plan: &'a BalancingScenario,
    trial: &'a Trial<'a>,
    schedule: &'a TrialSchedule,
    lab: LabTrial<'a>,
    programs: TrialPrograms,
    /// Indices of the instances that the balancers currently know about.
    present: Vec<usize>,
    /// True once the balancers may route requests to the instances; until then they only probe
    /// them.
    is_open: bool,
    /// Removed instances that have not been stopped yet.
    leaving: Vec<PendingInstanceChange<usize>>,
    /// Time at which the current timeline step began.
    begun: Moment,
}

impl LabBackend<'_> {
    /// Starts all programs and waits until they are ready.
    fn assemble(&mut self) -> anyhow::Result<()> {
        // Process startup would distort the round trips, so proxies get the instances only once all
        // are ready.
        self.write_instances()?;
        for (number, instance) in self.schedule.instances.iter().enumerate() {
            if instance.announced {
                self.present.push(number);
            }
            if instance.started {
                self.deploy(number)?;
            }
        }
        for node in 0..self.lab.nodes().len() {
            let folder = match &self.trial.strategy.program {
                Some(command) => provide(&self.lab.files, node, &self.lab.plan_folder, command)?,
                None => PathBuf::new(),
            };
            let config = proxy(self.plan, self.trial, self.lab.scale, node, &folder)?;
            self.programs.add_proxy(&self.lab, &config)?;
        }
        let scale = self.lab.scale;
        let timeout = scale.on_testbed(self.plan.timeout);
        let within = scale.on_testbed(self.plan.qos.within);
        for (node, trace) in self.schedule.traces.iter().enumerate() {
            if !self.schedule.members[node].is_empty() {
                let args = load_args(node, timeout, within);
                self.programs
                    .add_load(&self.lab, node, &trace.to_csv(), &args)?;
            }
        }
        self.programs.wait_until_ready(&self.lab)?;
        // Fail early if an external balancer did not start.
        self.asked().map(drop)
    }

    /// Returns the query statistics of the external balancers, if the strategy uses any.
    fn asked(&self) -> anyhow::Result<BalancerQueryCounts> {
        match self.trial.strategy.program {
            Some(_) => asked(&self.lab),
            None => Ok(BalancerQueryCounts::default()),
        }
    }

    fn longest_round_trip(&self) -> Duration {
        let delays = self.trial.topology.matrix.delays();
        let longest = delays.iter().max().copied().unwrap_or_default();
        2 * self.lab.scale.on_testbed(longest.into()).as_duration()
    }

    /// Sleeps until `until` while monitoring signals and processes.
    fn wait_until(&mut self, until: Instant) -> anyhow::Result<()> {
        let mut next_check = Instant::now() + HEALTH_CHECK_INTERVAL;
        loop {
            self.lab.check_stop()?;
            let left = until.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Ok(());
            }
            if left > TICK {
                stop_unused(&mut self.leaving, &self.lab, &mut self.programs);
            }
            if Instant::now() > next_check && left > HEALTH_CHECK_INTERVAL {
                self.lab.check_nodes()?;
                self.check_programs()?;
                next_check = Instant::now() + HEALTH_CHECK_INTERVAL;
            }
            std::thread::sleep(left.min(TICK));
        }
    }

    fn wait_for_loads(&mut self) -> anyhow::Result<()> {
        let leaving = &mut self.leaving;
        let lab = &self.lab;
        self.programs
            .wait_for_loads(lab, self.plan.timeout, |programs| {
                stop_unused(leaving, lab, programs);
            })
    }

    /// Fails if one of the trial's processes has exited unexpectedly.
    fn check_programs(&mut self) -> anyhow::Result<()> {
        for (number, service) in &mut self.programs.services {
            if self.present.contains(number) && service.ended()?.is_some() {
                return Err(service.error_with_stderr("has ended"));
            }
        }
        self.programs.check()
    }

    /// Returns the error for an event on an instance that is gone.
    fn no_effect(&self, event: &str, instance: usize) -> anyhow::Error {
        let name = &self.schedule.instances[instance].name;
        anyhow::anyhow!(
            "`{event}: {name}` had no effect: the instance had already been removed or had failed"
        )
    }

    fn write_instances(&mut self) -> anyhow::Result<()> {
        let nodes = self.lab.nodes();
        let instances = instances(self.schedule, &self.present, nodes, self.is_open);
        self.programs.write_instances(&self.lab, &instances)
    }
}

/// Stops the removed instances that no proxy uses any more.
fn stop_unused(
    leaving: &mut Vec<PendingInstanceChange<usize>>,
    lab: &LabTrial,
    programs: &mut TrialPrograms,
) {
    while let Some(instance) = followed(leaving, &lab.files) {
        if let Some(service) = programs.services.get_mut(&instance) {
            service.finish();
        }
    }
}

impl TrialBackend for LabBackend<'_> {
    type Error = anyhow::Error;

    /// Starts all processes, enables routing once the proxies have measured their RTTs, and sends
    /// the start time to all load generators.
    fn start_load(&mut self) -> anyhow::Result<()> {
        self.assemble()?;
        self.lab.reset_counters()?;
        self.wait_until(Instant::now() + LEAD)?;
        self.write_instances()?;
        self.wait_until(Instant::now() + FIRST_PROBES + 2 * self.longest_round_trip())?;
        self.is_open = true;
        self.write_instances()?;
        self.programs.start_load(&mut self.lab)
    }

    fn advance(&mut self, until: Moment) -> anyhow::Result<()> {
        self.wait_until(self.lab.instant(until))?;
        self.begun = self.lab.now();
        Ok(())
    }

    fn set_delays(&mut self, matrix: &DelayMatrix) -> anyhow::Result<()> {
        self.lab.set_delays(matrix)
    }

    fn set_link(&mut self, link: &LinkChangeEvent) -> anyhow::Result<()> {
        self.lab.set_link(link)
    }

    fn cut(&mut self, node: NodeIndex, apart: bool) -> anyhow::Result<()> {
        self.lab.cut(node, apart)
    }

    fn note(&mut self, event: usize) {
        let (at, change) = &self.plan.events[event];
        self.lab.note(change.describe(), *at, self.begun);
    }
}

impl BalancingBackend for LabBackend<'_> {
    fn deploy(&mut self, instance: usize) -> anyhow::Result<()> {
        let nodes = self.lab.nodes();
        let args = service(self.plan, self.schedule, instance, nodes, self.lab.scale);
        let name = format!("service-{}", instance + 1);
        let node = self.schedule.instances[instance].node;
        let program = self.lab.program(&name, &args, node)?;
        self.programs.services.insert(instance, program);
        Ok(())
    }

    fn announce(&mut self, instance: usize, _: NodeIndex) -> anyhow::Result<()> {
        if let Some(service) = self.programs.services.get_mut(&instance) {
            service.ready(Instant::now() + start_timeout(1))?;
        }
        self.present.push(instance);
        self.write_instances()
    }

    fn withdraw(&mut self, instance: usize) -> anyhow::Result<()> {
        if !self.present.contains(&instance) {
            return Err(self.no_effect("remove", instance));
        }
        self.present.retain(|other| *other != instance);
        self.write_instances()?;
        self.leaving.push(PendingInstanceChange {
            then: instance,
            generation: self.programs.generation,
            without: self.schedule.instances[instance].name.clone(),
            nodes: (0..self.lab.nodes().len()).collect(),
        });
        Ok(())
    }

    fn fail(&mut self, instance: usize) -> anyhow::Result<()> {
        let service = self.programs.services.remove(&instance);
        service
            .ok_or_else(|| self.no_effect("fail", instance))?
            .kill_running()?;
        self.present.retain(|other| *other != instance);
        self.write_instances()
    }
}
