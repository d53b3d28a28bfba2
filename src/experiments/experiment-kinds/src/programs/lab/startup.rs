//! Trial startup: runs the preparation commands, starts the programs in plan order, and waits until
//! they are ready.

use std::time::{Duration, Instant};

use anyhow::bail;

use super::TrialProcesses;
use super::running_program::{RunningProgram, TICK};
use crate::programs::events::ActionKind;
use crate::programs::node_command::{NodeCommand, ReadinessCheck, ReadyCondition};
use longhaul_core::topology::NodeIndex;
use longhaul_experiment::lab::lab_trial::LabTrial;
use longhaul_experiment::program_failure::{Failure, FailureKind, ProgramFailure, generalized};

/// Longest interval between runs of a readiness command.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(100);

impl<'a> TrialProcesses<'a> {
    /// Starts the programs in plan order. Each starts on all its nodes at once, after the previous
    /// program is ready.
    pub(super) fn start_all(&mut self, lab: &LabTrial) -> anyhow::Result<()> {
        self.prepare(lab, None)?;
        for (number, service) in self.plan.start.iter().enumerate() {
            let nodes = self.environment.nodes_of(&service.command);
            for &node in &nodes {
                let running = self.start_service(lab, number, node)?;
                self.services.insert((number, node), running);
            }
            if let Some(startup) = self.startup(number, &nodes) {
                self.wait_until_ready(lab, startup)?;
            }
            self.prepare(lab, Some(number))?;
        }
        Ok(())
    }

    /// Runs the preparation commands that wait for the program with index `after`, or those that
    /// wait for no program if it is `None`.
    fn prepare(&mut self, lab: &LabTrial, after: Option<usize>) -> anyhow::Result<()> {
        let own = self
            .plan
            .prepare
            .iter()
            .filter(|preparation| preparation.after == after);
        for command in own.map(|preparation| &preparation.command) {
            let mut started = Vec::new();
            for node in self.environment.nodes_of(command) {
                started.push(RunningProgram::start(
                    lab,
                    self.environment,
                    command,
                    node,
                    |_| {},
                )?);
            }
            for mut running in started {
                while running.ended()?.is_none() {
                    lab.check_stop()?;
                    self.check_services(lab)?;
                    std::thread::sleep(TICK);
                }
                if let Some(code) = running.ended()?.filter(|code| *code != 0) {
                    return Err(running.exit_error(code, FailureKind::Setup));
                }
            }
        }
        Ok(())
    }

    /// Waits for the warm-up period before the load starts.
    pub(super) fn warm_up(&mut self, lab: &LabTrial) -> anyhow::Result<()> {
        let end = Instant::now() + self.plan.warm_up.as_duration();
        loop {
            lab.check_stop()?;
            self.check_services(lab)?;
            let left = end.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Ok(());
            }
            self.wait(left);
        }
    }

    /// Waits until each program has been executed, which nothing else shows without `ready`.
    pub(super) fn confirm_started(&mut self, lab: &LabTrial) -> anyhow::Result<()> {
        self.services
            .values_mut()
            .try_for_each(|program| program.confirm(lab, ActionKind::Start))
    }

    /// Fails if a started program has already exited.
    fn check_services(&mut self, lab: &LabTrial) -> anyhow::Result<()> {
        self.restart_failed(lab)?;
        for service in self.services.values_mut() {
            if let Some(code) = service.final_exit()? {
                return Err(service.exit_error(code, FailureKind::Setup));
            }
        }
        Ok(())
    }

    /// Begins the readiness check of a program on `nodes`. Returns `None` if it has no such check.
    pub(super) fn startup(&self, number: usize, nodes: &[NodeIndex]) -> Option<ReadinessWait<'a>> {
        let readiness = self.plan.start[number].readiness.as_ref()?;
        Some(ReadinessWait {
            number,
            readiness,
            deadline: Instant::now() + readiness.within.as_duration(),
            waiting: nodes.iter().copied().map(ReadinessAttempt::new).collect(),
        })
    }

    fn wait_until_ready(
        &mut self,
        lab: &LabTrial,
        mut startup: ReadinessWait<'a>,
    ) -> anyhow::Result<()> {
        loop {
            lab.check_stop()?;
            self.check_services(lab)?;
            if startup.poll(lab, self)? {
                return Ok(());
            }
            std::thread::sleep(TICK);
        }
    }

    fn is_ready(
        &mut self,
        lab: &LabTrial,
        number: usize,
        condition: &ReadyCondition,
        attempt: &mut ReadinessAttempt<'a>,
    ) -> anyhow::Result<bool> {
        match condition {
            ReadyCondition::Run(command) => attempt.succeeds(lab, self, command),
            ReadyCondition::Log(expression) => {
                let command = &self.plan.start[number].command;
                let output = self.environment.output(lab, command, attempt.node);
                Ok(expression.is_match(output.get(attempt.old_output..).unwrap_or_default()))
            }
            ReadyCondition::Port(_) => match self.services.get_mut(&(number, attempt.node)) {
                Some(service) => service.accepts(),
                None => Ok(false),
            },
        }
    }
}

/// The readiness check of a program on several nodes.
pub(super) struct ReadinessWait<'a> {
    number: usize,
    readiness: &'a ReadinessCheck,
    deadline: Instant,
    waiting: Vec<ReadinessAttempt<'a>>,
}

impl<'a> ReadinessWait<'a> {
    /// Ignores the program's output so far, which says nothing about its next run.
    pub(super) fn after_output(mut self, lab: &LabTrial, processes: &TrialProcesses) -> Self {
        let command = &processes.plan.start[self.number].command;
        for attempt in &mut self.waiting {
            attempt.old_output = processes
                .environment
                .output(lab, command, attempt.node)
                .len();
        }
        self
    }

    /// Returns `true` if the program is ready on all nodes. Fails once its time is up.
    pub(super) fn poll(
        &mut self,
        lab: &LabTrial,
        processes: &mut TrialProcesses<'a>,
    ) -> anyhow::Result<bool> {
        for mut attempt in std::mem::take(&mut self.waiting) {
            if !processes.is_ready(lab, self.number, &self.readiness.condition, &mut attempt)? {
                self.waiting.push(attempt);
            }
        }
        let Some(first) = self.waiting.first() else {
            return Ok(true);
        };
        if Instant::now() > self.deadline {
            let service = &processes.plan.start[self.number];
            let condition = match &self.readiness.condition {
                ReadyCondition::Port(port) => format!("that it listens on port {port}"),
                ReadyCondition::Log(_) => "that it prints the text of `ready.log`".to_owned(),
                ReadyCondition::Run(_) => "the command of `ready.run`".to_owned(),
            };
            let reason = format!(
                "{} is not ready within {}{}",
                service.name,
                self.readiness.within,
                generalized(first.why.lines().next().unwrap_or_default())
            );
            let message = format!(
                "{} is not ready on {} within {}{}; its log is {}; check {condition}, or raise \
                 `ready.within`",
                service.name,
                processes.environment.names[first.node],
                self.readiness.within,
                first.why,
                processes
                    .environment
                    .log(&service.command, first.node)
                    .display()
            );
            bail!(ProgramFailure::new(Failure::new(
                FailureKind::Setup,
                reason,
                message
            )));
        }
        Ok(false)
    }
}

/// The state of a program's readiness check on one node.
struct ReadinessAttempt<'a> {
    node: NodeIndex,
    running: Option<RunningProgram<'a>>,
    /// Length of the output of earlier runs in the program's log.
    old_output: usize,
    /// Time at which the check runs next.
    next: Instant,
    failures: u32,
    /// Description of the last failure, for messages.
    why: String,
}

impl<'a> ReadinessAttempt<'a> {
    fn new(node: NodeIndex) -> Self {
        Self {
            node,
            running: None,
            old_output: 0,
            next: Instant::now(),
            failures: 0,
            why: String::new(),
        }
    }

    /// Polls the readiness command, restarting it after a failure. Returns `true` if it has
    /// succeeded.
    fn succeeds(
        &mut self,
        lab: &LabTrial,
        processes: &TrialProcesses<'a>,
        command: &NodeCommand,
    ) -> anyhow::Result<bool> {
        let Some(running) = &mut self.running else {
            if Instant::now() >= self.next {
                let running =
                    RunningProgram::start(lab, processes.environment, command, self.node, |_| {})?;
                self.running = Some(running);
            }
            return Ok(false);
        };
        match running.ended()? {
            None => Ok(false),
            Some(0) => Ok(true),
            Some(code) => {
                self.why = format!(": {}", running.exit_error(code, FailureKind::Setup));
                self.running = None;
                self.failures += 1;
                self.next =
                    Instant::now() + RETRY_INTERVAL.min(processes.first_retry * self.failures);
                Ok(false)
            }
        }
    }
}
