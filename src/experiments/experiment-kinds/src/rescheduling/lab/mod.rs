//! Rescheduling with real processes: services, a proxy per node and load generators. Services move
//! under load.

mod instance_processes;
mod process_config;
mod running_application;
pub(super) mod trial_outcome;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use anyhow::Context;
use serde_json::Value;

use self::instance_processes::StartingInstance;
use self::process_config::{
    APPLICATION, application_file, instance_name, instances, load_generator, loads, proxy, service,
};
use self::trial_outcome::{outcome, requests};
use super::initial_placement::{begin, overload_caveat};
use super::migration::{InstanceEvent, ServiceInstanceId};
use super::request_generator::RequestGenerator;
use super::trial_driver::{HistoryEntry, PlacementDecider, RunningApplication, TrialDriver};
use super::{ReschedulingScenario, TimelineEvent, placement_table};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Moment, Span};
use longhaul_experiment::execute::{reading, with_program};
use longhaul_experiment::kind_traits::{RealProcessScenario, Trial};
use longhaul_experiment::lab::instance_changes::PendingInstanceChange;
use longhaul_experiment::lab::lab_trial::LabTrial;
use longhaul_experiment::lab::trial_process::TrialProcess;
use longhaul_experiment::lab::trial_programs::TrialPrograms;
use longhaul_experiment::plan::PlanErrorKind;
use longhaul_experiment::time_scale::TimeScale;
use longhaul_experiment::trial_outcome::TrialOutcome;
use longhaul_policies::placement::{self, Placement};

impl RealProcessScenario for ReschedulingScenario {
    fn check(&self, scale: TimeScale) -> Result<(), PlanErrorKind> {
        self.changes
            .iter()
            .try_for_each(|(_, change)| match change {
                TimelineEvent::Delays(new) => new.check(scale),
                TimelineEvent::Link(link) => link.check(scale),
                TimelineEvent::FailMove(_) => Ok(()),
            })
    }

    fn duration(&self) -> Span {
        self.load_test
            .end()
            .map_or(self.duration, |end| end.since(Moment::START))
    }

    fn run(&self, trial: &Trial, lab: LabTrial) -> anyhow::Result<TrialOutcome> {
        let scale = lab.scale;
        let nodes = lab.nodes().len();
        let mut lab = LabApplication {
            plan: self,
            hosted: BTreeSet::new(),
            lab,
            programs: TrialPrograms::default(),
            instances: Vec::new(),
            starting: BTreeMap::new(),
            to_fail: BTreeSet::new(),
            open: BTreeSet::new(),
            pending: Vec::new(),
            next_check: Instant::now(),
            traffic: vec![Value::Array(Vec::new()); nodes],
        };
        lab.assemble(trial)?;
        let placement = begin(self, trial)?;
        let history = conduct(self, trial, placement, &mut lab)?;
        lab.wait_for_load_test()?;
        lab.programs
            .wait_for_loads(&lab.lab, self.timeout, |_| {})?;
        let calls = lab.count()?;
        let requests = requests(self, lab.programs.records(&lab.lab)?)?;
        let conduct = lab.lab.conduct()?;
        let mut outcome = outcome(self, trial, &requests, &history, &calls);
        outcome
            .evidence
            .push(placement_table::after_moves(self, trial, &history)?);
        outcome.caveats.extend(overload_caveat(self, trial)?);
        // A request that the load test's limit rejects is no sign of an overloaded machine.
        let departures: Vec<_> = requests
            .iter()
            .filter(|(_, record)| {
                record.departure().is_some() || !self.is_load_test(record.intended)
            })
            .map(|(_, record)| record.departure())
            .collect();
        conduct.note(&mut outcome, &departures, self.trigger.rule.target, scale);
        Ok(outcome)
    }
}

/// Runs the trial with its built-in policy or its external program. A single process of that
/// program decides for all nodes.
fn conduct(
    plan: &ReschedulingScenario,
    trial: &Trial,
    placement: Placement,
    lab: &mut LabApplication,
) -> anyhow::Result<Vec<HistoryEntry>> {
    let begun = Instant::now();
    let clock = || reading(begun);
    let Some(command) = &trial.strategy.program else {
        let policy = placement::find(trial.strategy.policy.name)
            .context("this strategy does not use a placement policy")?;
        let decider = PlacementDecider::policy(policy, trial);
        return TrialDriver::new(plan, decider, trial, placement, &clock).play(lab);
    };
    with_program(command, &lab.lab.plan_folder.clone(), |program| {
        let decider = PlacementDecider::program(program, trial)?;
        TrialDriver::new(plan, decider, trial, placement, &clock).play(lab)
    })
}

/// An instance of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ServiceInstance {
    service: usize,
    node: NodeIndex,
}

/// An application that runs in a lab.
struct LabApplication<'a> {
    plan: &'a ReschedulingScenario,
    lab: LabTrial<'a>,
    programs: TrialPrograms,
    /// All instances, including those that have ended.
    instances: Vec<ServiceInstance>,
    /// The running instances that the file server of a remote node has started, which needs no
    /// login. The others are in `programs`.
    hosted: BTreeSet<ServiceInstanceId>,
    starting: BTreeMap<ServiceInstanceId, StartingInstance>,
    /// Services whose next new instance is made to fail.
    to_fail: BTreeSet<usize>,
    /// Instances that requests are routed to.
    open: BTreeSet<ServiceInstanceId>,
    pending: Vec<PendingInstanceChange<InstanceEvent>>,
    /// The time of the next health check.
    next_check: Instant,
    /// Each proxy's latest traffic report.
    traffic: Vec<Value>,
}

impl LabApplication<'_> {
    /// Starts all processes, then starts the load generators simultaneously.
    fn assemble(&mut self, trial: &Trial) -> anyhow::Result<()> {
        let services = self.plan.application.services.len();
        let replicas = self
            .plan
            .layout
            .replicas(services, trial.topology.matrix.names());
        for (replica, node) in begin(self.plan, trial)?.iter() {
            let service = replicas[replica].service;
            self.open.insert(self.instances.len());
            self.instances.push(ServiceInstance { service, node });
        }
        self.write_instances()?;
        let scale = self.lab.scale;
        let timeout = scale.on_testbed(self.plan.timeout);
        let application = application_file(self.plan, scale);
        for node in 0..self.lab.nodes().len() {
            self.lab.files.write(node, APPLICATION, &application)?;
            self.programs
                .add_proxy(&self.lab, &proxy(self.plan, timeout, node))?;
        }
        for number in 0..self.instances.len() {
            self.lab.check_stop()?;
            let service = self.service(number)?;
            self.programs.services.insert(number, service);
        }
        let sends = RequestGenerator::new(self.plan, trial.streams);
        for (node, trace) in loads(self.plan, trial, scale, sends)? {
            let args = load_generator(node, timeout, None);
            self.programs.add_load(&self.lab, node, &trace, &args)?;
        }
        // The load test has its own generators, so that its limit applies to no other request.
        let test = &self.plan.load_test;
        for (node, trace) in loads(self.plan, trial, scale, test.sends(trial.streams))? {
            let number = self.lab.nodes().len() + node;
            let args = load_generator(number, timeout, test.in_flight);
            self.programs
                .add_numbered_load(&self.lab, node, number, &trace, &args)?;
        }
        self.programs.wait_until_ready(&self.lab)?;
        self.lab.reset_counters()?;
        self.programs.start_load(&mut self.lab)
    }

    /// Watches the processes until the load test has sent its requests. No move proceeds meanwhile.
    fn wait_for_load_test(&mut self) -> anyhow::Result<()> {
        let Some(end) = self.plan.load_test.end() else {
            return Ok(());
        };
        while let Some((_, event)) = self.advance(end)? {
            if let InstanceEvent::Failed(instance, why) = event
                && self.open.contains(&instance)
            {
                self.lose(&why)?;
            }
        }
        Ok(())
    }

    fn service_args(&self, number: ServiceInstanceId) -> Vec<String> {
        let instance = self.instances[number];
        service(
            self.plan,
            self.lab.scale,
            self.lab.nodes(),
            number,
            instance,
        )
    }

    fn service(&self, number: ServiceInstanceId) -> anyhow::Result<TrialProcess> {
        let name = format!("service-{}", number + 1);
        let node = self.instances[number].node;
        self.lab.program(&name, &self.service_args(number), node)
    }

    fn write_instances(&mut self) -> anyhow::Result<()> {
        let instances = instances(self.plan, &self.instances, &self.open, self.lab.nodes());
        self.programs.write_instances(&self.lab, &instances)
    }
}
