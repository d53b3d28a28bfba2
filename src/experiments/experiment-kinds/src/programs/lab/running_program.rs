//! [`RunningProgram`]: a program on a node. Dropping it kills all its processes.

use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};

use super::super::events::ActionKind;
use super::super::node_command::NodeCommand;
use super::environment::TrialEnvironment;
use super::restart_policy::RestartTimer;
use longhaul_core::sanitize::short;
use longhaul_core::topology::NodeIndex;
use longhaul_experiment::lab::lab_trial::LabTrial;
use longhaul_experiment::lab::trial_process::{
    EVENT_TICK, EVENT_TIMEOUT, MAX_QUOTED_CHARS, TrialProcess,
};
use longhaul_experiment::program_failure::{Failure, FailureKind, ProgramFailure, generalized};
use longhaul_jobs::remote_programs::RemoteProgramConnections;
use longhaul_netns::program::{
    HOLD_COMMAND, NOT_FOUND, PAUSE, ProgramConfig, RESUME, SHUT_DOWN, StateReport,
};

/// Polling interval for a program's exit.
pub(super) const TICK: Duration = Duration::from_millis(10);

/// The longest time for which an interruption by the user stays unnoticed.
const MAX_WAIT: Duration = Duration::from_millis(250);
/// Exit codes which mean that a program is missing or not executable, or that its limits or user
/// could not be applied.
const NOT_RUN: std::ops::RangeInclusive<i32> = 125..=NOT_FOUND;

/// Exit codes of a killed program: by SIGKILL, or by SIGTERM if it has no PID namespace.
const KILLED: [i32; 2] = [128 + 9, 128 + 15];

/// A program on a node.
pub(super) struct RunningProgram<'a> {
    /// Display name, such as `etcd on a`.
    name: String,
    /// The name without the node.
    program: String,
    supervisor: ProgramSupervisor<'a>,
    /// The exit code, once the program has exited.
    code: Option<i32>,
    /// The last output line of a remote program.
    last_line: String,
    reports: SupervisorReports,
    /// Set when the program is killed, if it can write results.
    kill_flag: Option<&'a Cell<bool>>,
    /// `None` unless the program restarts after a failure.
    pub(super) restart: Option<RestartTimer>,
}

/// The reports of a local supervisor.
#[derive(Default)]
struct SupervisorReports {
    /// The incomplete last line.
    partial: Vec<u8>,
    is_ready: bool,
    state: Option<StateReport>,
}

impl SupervisorReports {
    fn update(&mut self, holder: &mut TrialProcess) -> anyhow::Result<&Self> {
        holder.read_pending(&mut self.partial)?;
        for report in StateReport::take_from(&mut self.partial) {
            match report {
                StateReport::Ready => self.is_ready = true,
                state => self.state = Some(state),
            }
        }
        Ok(self)
    }
}

/// The process that supervises a program.
enum ProgramSupervisor<'a> {
    /// A supervisor process on this machine.
    Local(TrialProcess),
    /// A remote supervisor, and the program's ID there.
    Remote(&'a RefCell<RemoteProgramConnections>, u64),
}

/// Hint for a program that is not installed on a host.
const MISSING_ON_HOST: &str =
    "install it on that host, or put it next to the plan and use a relative path such as ./tool";

/// Hint for a program that is missing from the pod image in a cluster.
const MISSING_IN_IMAGE: &str = "the image of the testbed's pods does not contain it; add it (see \
    `Own programs` in docs/kubernetes/README.md), or put it next to the plan and use a relative path \
    such as ./tool";

impl<'a> RunningProgram<'a> {
    /// Starts a command on a node. `configure` sets any further options.
    pub(super) fn start(
        lab: &LabTrial,
        environment: &'a TrialEnvironment,
        command: &NodeCommand,
        node: NodeIndex,
        configure: impl FnOnce(&mut ProgramConfig),
    ) -> anyhow::Result<Self> {
        lab.check_stop()?;
        let mut order = environment.order(command, node);
        configure(&mut order);
        let kill_flag = environment.kill_flag(&order, node);
        let name = format!("{} on {}", command.name, environment.names[node]);
        let supervisor = if let Some(programs) = &environment.remote {
            ProgramSupervisor::Remote(programs, programs.borrow_mut().start(node, order)?)
        } else {
            let order =
                serde_json::to_string(&order).context("serialize the program's launch settings")?;
            let args = [HOLD_COMMAND.to_owned(), order];
            ProgramSupervisor::Local(lab.program(&name, &args, node)?)
        };
        Ok(Self {
            name,
            program: command.name.clone(),
            supervisor,
            code: None,
            last_line: String::new(),
            reports: SupervisorReports::default(),
            kill_flag,
            restart: None,
        })
    }

    /// Blocks until one of `programs` exits or `timeout` elapses. It may return earlier.
    pub(super) fn wait_for_any(programs: impl Iterator<Item = &'a Self>, timeout: Duration) {
        let running = programs.filter(|program| program.code.is_none());
        let local = running.map(|program| match &program.supervisor {
            ProgramSupervisor::Local(holder) => Some(holder),
            ProgramSupervisor::Remote(..) => None,
        });
        match local.collect::<Option<Vec<_>>>() {
            Some(holders) => TrialProcess::wait_for_any(holders.into_iter(), timeout.min(MAX_WAIT)),
            None => std::thread::sleep(timeout.min(TICK)),
        }
    }

    /// Returns the exit code once all of the program's processes have exited.
    pub(super) fn ended(&mut self) -> anyhow::Result<Option<i32>> {
        if self.code.is_none() {
            self.code = match &mut self.supervisor {
                ProgramSupervisor::Local(program) => program.ended()?,
                ProgramSupervisor::Remote(programs, id) => {
                    let end = programs.borrow_mut().end(*id)?;
                    end.map(|end| {
                        self.last_line = end.said;
                        end.code
                    })
                }
            };
            if self.code.is_some_and(|code| code > 128) {
                self.mark_killed();
            }
        }
        Ok(self.code)
    }

    fn mark_killed(&self) {
        if let Some(flag) = self.kill_flag {
            flag.set(true);
        }
    }

    /// Returns `true` if the program is known to have failed, and will be started again.
    pub(super) fn awaits_restart(&self) -> bool {
        self.restart.is_some()
            && self
                .code
                .is_some_and(|code| code != 0 && !NOT_RUN.contains(&code))
    }

    /// Like [`Self::ended`], but ignores an exit that a restart follows.
    pub(super) fn final_exit(&mut self) -> anyhow::Result<Option<i32>> {
        Ok(self.ended()?.filter(|_| !self.awaits_restart()))
    }

    /// Returns `true` if the program's port accepts connections.
    pub(super) fn accepts(&mut self) -> anyhow::Result<bool> {
        match &mut self.supervisor {
            ProgramSupervisor::Local(program) => Ok(self.reports.update(program)?.is_ready),
            ProgramSupervisor::Remote(programs, id) => Ok(programs.borrow_mut().is_ready(*id)?),
        }
    }

    fn state(&mut self) -> anyhow::Result<Option<StateReport>> {
        match &mut self.supervisor {
            ProgramSupervisor::Local(program) => Ok(self.reports.update(program)?.state.clone()),
            ProgramSupervisor::Remote(programs, id) => Ok(programs.borrow_mut().state(*id)?),
        }
    }

    /// Waits until the program is in the state that `kind` leads to.
    pub(super) fn confirm(&mut self, lab: &LabTrial, kind: ActionKind) -> anyhow::Result<()> {
        let deadline = Instant::now() + EVENT_TIMEOUT;
        loop {
            // The exit is read first, so that no report before it is missed.
            match (kind, self.ended()?, self.state()?) {
                _ if self.awaits_restart() => return Ok(()),
                (_, _, Some(StateReport::Failed(why))) => bail!("{kind} {}: {why}", self.name),
                (ActionKind::Kill, Some(code), _) if KILLED.contains(&code) => return Ok(()),
                (ActionKind::Stop, None, Some(StateReport::Stopped))
                | (ActionKind::Start | ActionKind::Continue, _, Some(StateReport::Running)) => {
                    return Ok(());
                }
                (_, Some(code), _) => return Err(self.exit_error(code, FailureKind::Setup)),
                _ => {}
            }
            ensure!(
                Instant::now() < deadline,
                "{kind} {} had no effect within {EVENT_TIMEOUT:?}",
                self.name
            );
            lab.check_stop()?;
            std::thread::sleep(EVENT_TICK);
        }
    }

    /// Returns the error for an exit with `code`. The error fails only this trial rather than the
    /// whole run, unless the node cannot start the program at all.
    pub(super) fn exit_error(&self, code: i32, kind: FailureKind) -> anyhow::Error {
        let error = self.describe_exit(code);
        if NOT_RUN.contains(&code) {
            return error;
        }
        let mut message = error.to_string();
        let last_line = self.last_line();
        if last_line
            .as_ref()
            .is_some_and(|line| line.contains("No such file"))
        {
            message +=
                "\n  nodes get the files that a command names; list any others under its `files`";
        }
        let reason = format!(
            "{} has ended with exit code {code}{}",
            self.program,
            last_line.map_or_default(|line| format!(": {}", generalized(&line)))
        );
        ProgramFailure::new(Failure::new(kind, reason, message)).into()
    }

    /// Returns the failure of a program that has not exited within `limit`.
    pub(super) fn timeout_failure(&self, limit: Duration) -> ProgramFailure {
        let [reason, message] =
            [&self.program, &self.name].map(|name| format!("{name} still runs after {limit:?}"));
        ProgramFailure::new(Failure::new(FailureKind::Setup, reason, message))
    }

    fn last_line(&self) -> Option<String> {
        match &self.supervisor {
            ProgramSupervisor::Local(program) => program.last_error_line(),
            ProgramSupervisor::Remote(..) if self.last_line.is_empty() => None,
            ProgramSupervisor::Remote(..) => Some(short(&self.last_line, MAX_QUOTED_CHARS)),
        }
    }

    /// Fails if `code` means that the node cannot start the program at all.
    pub(super) fn require_started(&self, code: i32) -> anyhow::Result<()> {
        ensure!(!NOT_RUN.contains(&code), self.describe_exit(code));
        Ok(())
    }

    /// Returns an error that describes the program's exit and quotes its last line of output.
    fn describe_exit(&self, code: i32) -> anyhow::Error {
        let what = format!("has ended with exit code {code}");
        let (programs, id) = match &self.supervisor {
            ProgramSupervisor::Local(program) => return program.error_with_stderr(&what),
            ProgramSupervisor::Remote(programs, id) => (programs, *id),
        };
        let last_line = self.last_line().map_or_default(|line| format!(": {line}"));
        let advice = match (code, programs.borrow().place(id).plain) {
            (NOT_FOUND, true) => format!("; {MISSING_IN_IMAGE}"),
            (NOT_FOUND, false) => format!("; {MISSING_ON_HOST}"),
            _ => String::new(),
        };
        anyhow::anyhow!("{} {what}{last_line}{advice}", self.name)
    }

    pub(super) fn stop(&self) -> anyhow::Result<()> {
        match &self.supervisor {
            ProgramSupervisor::Local(program) => program.signal(PAUSE),
            ProgramSupervisor::Remote(programs, id) => programs.borrow_mut().stop(*id)?,
        }
        Ok(())
    }

    /// Sends `SIGTERM` to all processes of a local program.
    pub(super) fn shut_down(&mut self) {
        self.restart = None;
        if let ProgramSupervisor::Local(program) = &self.supervisor
            && self.code.is_none()
        {
            program.signal(SHUT_DOWN);
        }
    }

    pub(super) fn resume(&self) -> anyhow::Result<()> {
        match &self.supervisor {
            ProgramSupervisor::Local(program) => program.signal(RESUME),
            ProgramSupervisor::Remote(programs, id) => programs.borrow_mut().resume(*id)?,
        }
        Ok(())
    }

    /// Asks all of the program's processes to exit, without waiting.
    pub(super) fn terminate(&mut self) {
        if self.awaits_restart() {
            return;
        }
        if self.code.is_none() {
            self.mark_killed();
        }
        match &mut self.supervisor {
            ProgramSupervisor::Local(program) => program.finish(),
            // Ignore errors, since the programs on a lost node exit by themselves.
            ProgramSupervisor::Remote(programs, id) => drop(programs.borrow_mut().kill(*id)),
        }
    }

    /// Kills all of the program's processes and waits until they have exited.
    pub(super) fn kill(&mut self) {
        if self.code.is_some() {
            return;
        }
        self.terminate();
        let deadline = Instant::now() + EVENT_TIMEOUT;
        while matches!(self.ended(), Ok(None)) && Instant::now() < deadline {
            std::thread::sleep(TICK);
        }
    }
}

impl Drop for RunningProgram<'_> {
    fn drop(&mut self) {
        self.kill();
    }
}
