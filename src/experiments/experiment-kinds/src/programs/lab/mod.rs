//! Runs a trial with real programs: preparation, startup, load, events and measurement.

mod apply_events;
mod data_location;
mod environment;
mod fault_injector;
mod fault_targets;
mod lab_file_programs;
mod post_trial_checks;
mod program_versions;
mod recovery_tracker;
mod restart_policy;
mod result_metrics;
mod running_program;
mod startup;
mod trial_run;
mod workload_clients;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::bail;
use nix::sys::signal::Signal;
use serde::{Deserialize, Serialize};

use self::environment::TrialEnvironment;
use self::restart_policy::RestartTimer;
pub(super) use self::result_metrics::TimeSeriesRow;
use self::running_program::{RunningProgram, TICK};
use self::trial_run::TrialRun;
use super::ProgramsScenario;
use super::active_faults::ProgramInstance;
use super::metric_definition::LOAD_GRACE;
use super::node_command::{ReadyCondition, TRIAL_NAMES};
use longhaul_core::host_info::monotonic_ns;
use longhaul_core::random::below;
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Delay, Moment, Span};
use longhaul_experiment::kind_traits::{RealProcessScenario, Trial};
use longhaul_experiment::lab::InterruptedError;
use longhaul_experiment::lab::fault_tables::{OperationOutcome, OperationRow, RestartRow};
use longhaul_experiment::lab::lab_trial::LabTrial;
use longhaul_experiment::lab::trial_programs::LEAD;
use longhaul_experiment::plan::PlanErrorKind;
use longhaul_experiment::program_failure::{Failure, FailureKind, ProgramFailure, generalized};
use longhaul_experiment::result_table::{FixedDecimals, TableRow};
use longhaul_experiment::time_scale::TimeScale;
use longhaul_experiment::trial_outcome::TrialOutcome;
use longhaul_matrix::DelayMatrix;
use longhaul_netns::program::DOMAIN_VARIABLE;
use longhaul_uml::skewed_clocks;

/// Additional grace period for commands started by events.
const EVENT_GRACE: Duration = Duration::from_secs(5);

impl RealProcessScenario for ProgramsScenario {
    fn check(&self, scale: TimeScale) -> Result<(), PlanErrorKind> {
        if scale.is_one() {
            return Ok(());
        }
        Err(PlanErrorKind::Unplayable(
            "`timeScale` cannot scale the clocks of real programs; remove it",
        ))
    }

    fn duration(&self) -> Span {
        self.warm_up + self.duration
    }

    fn run(&self, trial: &Trial, lab: LabTrial) -> anyhow::Result<TrialOutcome> {
        let logs = lab.kept().to_path_buf();
        self.run(trial, lab).map_err(|error| {
            if error.is::<InterruptedError>() || error.is::<ProgramFailure>() {
                return error;
            }
            anyhow::anyhow!("{error:#}; logs and results are in {}", logs.display())
        })
    }
}

impl ProgramsScenario {
    fn run(&self, trial: &Trial, mut lab: LabTrial) -> anyhow::Result<TrialOutcome> {
        let names = trial.topology.matrix.names();
        // Many programs take only seeds that fit a signed 32-bit integer.
        let seed = below(&mut trial.streams.stream("programs", 0), i32::MAX as usize);
        let values = [seed.to_string(), trial.id.repetition.to_string()];
        let parameters: Vec<_> = TRIAL_NAMES
            .map(str::to_owned)
            .into_iter()
            .zip(values)
            .chain(trial.strategy.free.clone())
            .collect();
        let environment = TrialEnvironment::new(self, &parameters, names, &lab)?;
        let mut outcome = TrialRun::new(self, trial).run(&environment, &mut lab)?;
        let expects_traffic = self.has_distant_server(&environment, &trial.topology.matrix);
        // Stops the supervisors on remote nodes.
        drop(environment);
        let health = lab.conduct()?;
        if expects_traffic {
            health.expect_traffic(&mut outcome);
        }
        health.note(&mut outcome, &[], self.duration, TimeScale::ONE);
        Ok(outcome)
    }

    /// Returns `true` if a delay lies between a load and a program that must listen on a port.
    fn has_distant_server(&self, environment: &TrialEnvironment, matrix: &DelayMatrix) -> bool {
        let adapters = self.workload.iter().map(|workload| &workload.adapter);
        let clients: Vec<NodeIndex> = adapters
            .chain(&self.load)
            .flat_map(|command| environment.nodes_of(command))
            .collect();
        self.start
            .iter()
            .filter(|program| program.listens())
            .flat_map(|program| environment.nodes_of(&program.command))
            .any(|server| {
                clients
                    .iter()
                    .any(|&client| client != server && matrix.delay(client, server) > Delay::ZERO)
            })
    }
}

/// A program that exited unexpectedly.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct UnexpectedExitRow {
    pub(super) program: String,
    pub(super) node: String,
    #[serde(with = "FixedDecimals::<3>")]
    pub(super) at_s: f64,
    pub(super) code: i32,
}

impl TableRow for UnexpectedExitRow {
    const TABLE: &'static str = "ends";
}

/// Time by which each load command postpones the start of the trial, to allow for its startup.
const LEAD_PER_LOAD: Duration = Duration::from_millis(20);

type IsFailureAllowed = bool;

/// The running programs of a trial.
struct TrialProcesses<'a> {
    plan: &'a ProgramsScenario,
    environment: &'a TrialEnvironment,
    /// Running programs, keyed by their index in the plan's `start` section and their node.
    services: BTreeMap<(usize, NodeIndex), RunningProgram<'a>>,
    loads: Vec<RunningProgram<'a>>,
    /// Commands started by events.
    commands: Vec<(RunningProgram<'a>, IsFailureAllowed)>,
    /// The programs that have ended by themselves, and may do so.
    ends: Vec<UnexpectedExitRow>,
    ended: BTreeSet<ProgramInstance>,
    restarts: BTreeMap<ProgramInstance, RestartRow>,
    /// The end of a program that has failed the trial.
    crash: Option<OperationRow>,
    /// True if the programs of `start` have the wall clock of their node.
    has_clocks: bool,
    pending: Vec<fault_injector::PendingFault<'a>>,
    /// Pause after the first failure of a readiness command. Later pauses are longer.
    first_retry: Duration,
    /// The seed of the workload's operations.
    seed: u64,
}

impl Drop for TrialProcesses<'_> {
    /// Signals all programs at once before they are dropped, since stopping them one by one is
    /// slow.
    fn drop(&mut self) {
        let services = self.services.values_mut();
        let commands = self.commands.iter_mut().map(|(command, _)| command);
        let others = self.loads.iter_mut().chain(commands);
        services.chain(others).for_each(RunningProgram::terminate);
    }
}

impl<'a> TrialProcesses<'a> {
    fn new(plan: &'a ProgramsScenario, environment: &'a TrialEnvironment) -> Self {
        Self {
            plan,
            environment,
            services: BTreeMap::new(),
            loads: Vec::new(),
            commands: Vec::new(),
            ends: Vec::new(),
            ended: BTreeSet::new(),
            restarts: BTreeMap::new(),
            crash: None,
            has_clocks: false,
            pending: Vec::new(),
            first_retry: startup::RETRY_INTERVAL,
            seed: 0,
        }
    }

    /// Starts all loads at the same instant, which is time zero of the trial.
    fn start_loads(&mut self, lab: &mut LabTrial) -> anyhow::Result<()> {
        let mut loads = Vec::new();
        for load in &self.plan.load {
            for node in self.environment.nodes_of(load) {
                loads.push((load, node, lab.files.clock_offset(node)?));
            }
        }
        let lead = LEAD + LEAD_PER_LOAD * u32::try_from(loads.len()).unwrap_or(u32::MAX);
        let start_ns = monotonic_ns()? + u64::try_from(lead.as_nanos()).unwrap_or(u64::MAX);
        lab.start = Instant::now() + lead;
        self.environment.start.set(Some(
            (UNIX_EPOCH.elapsed().unwrap_or_default() + lead).as_secs_f64(),
        ));
        for (load, node, offset) in loads {
            let running = RunningProgram::start(lab, self.environment, load, node, |order| {
                order.start_ns = Some(start_ns.saturating_add_signed(offset));
            })?;
            self.loads.push(running);
        }
        self.start_drivers(lab, Some(start_ns), &BTreeSet::new())
    }

    /// Waits until a plan time while monitoring all programs.
    fn advance(&mut self, lab: &mut LabTrial, until: Moment) -> anyhow::Result<()> {
        let due = lab.instant(until);
        loop {
            lab.check_stop()?;
            self.note_ends(lab)?;
            self.check_loads()?;
            self.check_commands()?;
            let left = due.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Ok(());
            }
            self.wait(left);
        }
    }

    /// Blocks until a program exits or `timeout` elapses. It may return earlier.
    fn wait(&self, timeout: Duration) {
        let commands = self.commands.iter().map(|(command, _)| command);
        let all = self.services.values().chain(&self.loads).chain(commands);
        RunningProgram::wait_for_any(all, timeout.min(self.time_to_restart().unwrap_or(timeout)));
    }

    /// Removes the programs that have exited, and returns them with their exit codes.
    fn take_ended(&mut self) -> anyhow::Result<Vec<((usize, NodeIndex), i32)>> {
        let mut gone = Vec::new();
        for (key, service) in &mut self.services {
            if let Some(code) = service.final_exit()? {
                gone.push((*key, code));
            }
        }
        for (key, _) in &gone {
            self.services.remove(key);
        }
        Ok(gone)
    }

    /// Fails if a server has ended by itself, and records the other programs that have.
    fn note_ends(&mut self, lab: &LabTrial) -> anyhow::Result<()> {
        self.restart_failed(lab)?;
        for (instance, code) in self.take_ended()? {
            let service = &self.plan.start[instance.0];
            let end = UnexpectedExitRow {
                program: service.name.clone(),
                node: self.environment.names[instance.1].clone(),
                at_s: lab.now().as_secs_f64(),
                code,
            };
            if service.is_crash(code) {
                let last_line = self
                    .environment
                    .last_line(lab, &service.command, instance.1);
                return Err(self.crashed(lab, end, last_line.as_deref()).into());
            }
            self.ended.insert(instance);
            self.ends.push(end);
        }
        Ok(())
    }

    fn crashed(
        &mut self,
        lab: &LabTrial,
        end: UnexpectedExitRow,
        last_line: Option<&str>,
    ) -> ProgramFailure {
        let UnexpectedExitRow {
            program,
            node,
            at_s,
            code,
        } = end;
        let signal = Signal::try_from(code - 128).ok();
        let ending = format!(
            "has ended by itself with exit code {code}{}",
            signal.map_or_default(|signal| format!(" ({signal})"))
        );
        let what = format!("{program} on {node} {ending}");
        lab.log(&what);

        // The last output of a server names the cause, unless a signal has surprised it.
        let cause = match (signal, last_line) {
            (None | Some(Signal::SIGABRT), Some(line)) => format!(": {}", generalized(line)),
            _ => String::new(),
        };
        let output = last_line.map_or_default(|line| format!("; its last output: {line}"));
        let failure = ProgramFailure::new(Failure::new(
            FailureKind::Violation,
            format!("{program} {ending}{cause}"),
            format!("{what}\n  at {at_s:.3} s{output}"),
        ));
        self.crash = Some(OperationRow {
            node,
            what,
            from_s: at_s,
            until_s: at_s,
            mark: OperationOutcome::Offending,
        });
        failure
    }

    /// Returns `true` if all commands of events have exited with 0. Returns an error if one has
    /// failed that may not.
    fn check_commands(&mut self) -> anyhow::Result<bool> {
        let mut have_succeeded = true;
        for (command, may_fail) in &mut self.commands {
            match command.ended()? {
                Some(0) => {}
                Some(code) if !*may_fail => {
                    return Err(command.exit_error(code, FailureKind::Setup));
                }
                _ => have_succeeded = false,
            }
        }
        Ok(have_succeeded)
    }

    /// Returns `true` if all loads have exited. Returns an error if one of them failed.
    fn check_loads(&mut self) -> anyhow::Result<bool> {
        let mut have_ended = true;
        for load in &mut self.loads {
            match load.ended()? {
                None => have_ended = false,
                Some(0) => {}
                Some(code) => return Err(load.exit_error(code, FailureKind::Violation)),
            }
        }
        Ok(have_ended)
    }

    fn start_service(
        &self,
        lab: &LabTrial,
        number: usize,
        node: NodeIndex,
    ) -> anyhow::Result<RunningProgram<'a>> {
        let service = &self.plan.start[number];
        let port = match service.readiness.as_ref().map(|ready| &ready.condition) {
            Some(ReadyCondition::Port(port)) => Some((self.environment.address(node), *port)),
            _ => None,
        };
        let mut running =
            RunningProgram::start(lab, self.environment, &service.command, node, |order| {
                order.lasts = true;
                order.port = port;
                if self.has_clocks {
                    let clock = (DOMAIN_VARIABLE.to_owned(), skewed_clocks::domain_name(node));
                    order.environment.push(clock);
                }
            })?;
        running.restart = service.restarts_on_failure.then(RestartTimer::default);
        Ok(running)
    }

    fn finish_loads(&mut self, lab: &LabTrial) -> anyhow::Result<()> {
        let workload = self
            .plan
            .workload
            .as_ref()
            .map(|workload| workload.settings.overtime());
        let deadline = Instant::now() + LOAD_GRACE + workload.unwrap_or_default();
        loop {
            lab.check_stop()?;
            self.note_ends(lab)?;
            self.check_commands()?;
            if self.check_loads()? {
                return Ok(());
            }
            if Instant::now() > deadline {
                let message = format!(
                    "a load still runs {} s after the duration of the plan; make it stop in time, \
                     for example by passing it {{duration}}",
                    LOAD_GRACE.as_secs()
                );
                let reason = "a load still runs after the duration of the plan";
                bail!(ProgramFailure::new(Failure::new(
                    FailureKind::Setup,
                    reason,
                    message
                )));
            }
            self.wait(Duration::MAX);
        }
    }

    /// Waits for the commands started by events. Returns `true` if all of them succeeded.
    fn finish_commands(&mut self) -> anyhow::Result<bool> {
        let deadline = Instant::now() + EVENT_GRACE;
        for (command, _) in &mut self.commands {
            while command.ended()?.is_none() && Instant::now() < deadline {
                std::thread::sleep(TICK);
            }
        }
        self.check_commands()
    }
}
