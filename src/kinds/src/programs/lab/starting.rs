//! Trial startup: runs the preparation commands, starts the programs in plan order, and waits until
//! they are ready.

use std::time::{Duration, Instant};

use anyhow::bail;

use super::Stage;
use super::running::{Running, TICK};
use crate::programs::command::{Command, Ready, Test};
use longhaul_core::topology::NodeIndex;
use longhaul_experiment::lab::trial::LabTrial;
use longhaul_experiment::run::ProgramFailure;

/// Interval between runs of a readiness command.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

impl<'a> Stage<'a> {
    /// Starts the programs in plan order. Each starts on all its nodes at once, after the previous
    /// program is ready.
    pub(super) fn start_all(&mut self, lab: &LabTrial) -> anyhow::Result<()> {
        self.prepare(lab, None)?;
        for (number, service) in self.plan.start.iter().enumerate() {
            for node in self.site.nodes_of(&service.command) {
                let running = self.start_service(lab, number, node)?;
                self.services.insert((number, node), running);
            }
            if let Some(ready) = &service.ready {
                self.wait_until_ready(lab, number, ready)?;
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
            for node in self.site.nodes_of(command) {
                started.push(Running::start(lab, self.site, command, node, |_| {})?);
            }
            for mut running in started {
                while running.ended()?.is_none() {
                    lab.check_stop()?;
                    self.check_services()?;
                    std::thread::sleep(TICK);
                }
                if let Some(code) = running.ended()?.filter(|code| *code != 0) {
                    return Err(running.exit_error(code));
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
            self.check_services()?;
            let left = end.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Ok(());
            }
            std::thread::sleep(left.min(TICK));
        }
    }

    /// Fails if a started program has already exited.
    fn check_services(&mut self) -> anyhow::Result<()> {
        for service in self.services.values_mut() {
            if let Some(code) = service.ended()? {
                return Err(service.exit_error(code));
            }
        }
        Ok(())
    }

    fn wait_until_ready(
        &mut self,
        lab: &LabTrial,
        number: usize,
        ready: &Ready,
    ) -> anyhow::Result<()> {
        let deadline = Instant::now() + ready.within.as_duration();
        let command = &self.plan.start[number].command;
        let nodes = self.site.nodes_of(command);
        let mut waiting: Vec<Attempt<'a>> = nodes.into_iter().map(Attempt::new).collect();
        loop {
            lab.check_stop()?;
            self.check_services()?;
            let mut left = Vec::new();
            for mut attempt in waiting {
                if !self.is_ready(lab, number, &ready.test, &mut attempt)? {
                    left.push(attempt);
                }
            }
            let Some(first) = left.first() else {
                return Ok(());
            };
            if Instant::now() > deadline {
                let name = &self.plan.start[number].name;
                let node = &self.site.names[first.node];
                let log = self.site.log(command, first.node);
                let why = format!(
                    "{name} is not ready on {node} within {}{}; its log is {}",
                    ready.within,
                    first.why,
                    log.display()
                );
                bail!(ProgramFailure::new(why));
            }
            waiting = left;
            std::thread::sleep(TICK);
        }
    }

    fn is_ready(
        &mut self,
        lab: &LabTrial,
        number: usize,
        test: &Test,
        attempt: &mut Attempt<'a>,
    ) -> anyhow::Result<bool> {
        match test {
            Test::Run(command) => attempt.succeeds(lab, self, command),
            Test::Log(expression) => {
                let command = &self.plan.start[number].command;
                let output = self.site.output(lab, command, attempt.node);
                Ok(expression.is_match(&output))
            }
            Test::Port(_) => match self.services.get_mut(&(number, attempt.node)) {
                Some(service) => service.accepts(),
                None => Ok(false),
            },
        }
    }
}

/// The state of a program's readiness check on one node.
struct Attempt<'a> {
    node: NodeIndex,
    running: Option<Running<'a>>,
    /// Time at which the check runs next.
    next: Instant,
    /// Description of the last failure, for messages.
    why: String,
}

impl<'a> Attempt<'a> {
    fn new(node: NodeIndex) -> Self {
        Self {
            node,
            running: None,
            next: Instant::now(),
            why: String::new(),
        }
    }

    /// Polls the readiness command, restarting it after a failure. Returns `true` if it has
    /// succeeded.
    fn succeeds(
        &mut self,
        lab: &LabTrial,
        stage: &Stage<'a>,
        command: &Command,
    ) -> anyhow::Result<bool> {
        let Some(running) = &mut self.running else {
            if Instant::now() >= self.next {
                let running = Running::start(lab, stage.site, command, self.node, |_| {})?;
                self.running = Some(running);
            }
            return Ok(false);
        };
        match running.ended()? {
            None => Ok(false),
            Some(0) => Ok(true),
            Some(code) => {
                self.why = format!(": {}", running.exit_error(code));
                self.running = None;
                self.next = Instant::now() + RETRY_INTERVAL;
                Ok(false)
            }
        }
    }
}
