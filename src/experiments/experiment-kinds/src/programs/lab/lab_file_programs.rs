//! Runs the programs that a lab file defines, and kills, pauses and restarts them on request.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};

use super::TrialProcesses;
use super::environment::TrialEnvironment;
use super::recovery_tracker::RecoveryTracker;
use super::running_program::TICK;
use super::startup::ReadinessWait;
use crate::programs::ProgramsScenario;
use crate::programs::active_faults::ProgramInstance;
use crate::programs::events::{ActionKind, ProgramEvent, TimelineEvent};
use longhaul_core::formats::{LAB_PROGRAMS, WithFormat};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_experiment::lab::lab_trial::LabTrial;
use longhaul_experiment::run::write_atomic;
use longhaul_netns::MOUNT_POINT;
use longhaul_netns::program_control::{
    ControlRequest, ControlSocket, LIST, ProgramAction, ProgramList, ProgramState, ProgramStatus,
    WaitingClient,
};

/// Polling interval for program exits.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The time that a program has to exit after `SIGTERM`.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// Exit code of a program that `SIGKILL` has ended.
const KILLED: i32 = 128 + 9;

impl ProgramsScenario {
    /// Starts all programs, and keeps their list in `lab_folder` up to date. Without a `socket` to
    /// serve, returns when the last has exited.
    pub(in crate::programs) fn run_with_lab(
        &self,
        mut lab: LabTrial,
        names: &[NodeName],
        lab_folder: &Path,
        socket: Option<&ControlSocket>,
        on_ready: &mut dyn FnMut(),
    ) -> anyhow::Result<()> {
        let environment = TrialEnvironment::new(self, &[], names, &lab)?;
        if let Some(at) = environment.mount_point() {
            symlink(at, lab_folder.join(MOUNT_POINT))
                .context("create the link to the programs' folder")?;
        }
        let mut processes = TrialProcesses::new(self, &environment);
        // A test suite may start a lab for each test.
        processes.first_retry = TICK;
        processes.start_all(&lab)?;
        processes.confirm_started(&lab)?;
        lab.start = Instant::now();
        let mut supervisor = LabFileSupervisor {
            processes,
            lab_folder,
            paused: BTreeSet::new(),
            exit_codes: BTreeMap::new(),
            crashes: Vec::new(),
            restarts: Vec::new(),
            stopped: BTreeSet::new(),
            stops: Vec::new(),
            recoveries: RecoveryTracker::default(),
        };
        supervisor.write_list()?;
        on_ready();
        if let Some(socket) = socket {
            return supervisor.serve(&lab, socket);
        }
        while !supervisor.processes.services.is_empty() {
            std::thread::sleep(POLL_INTERVAL);
            supervisor.note_ends(&lab)?;
        }
        Ok(())
    }
}

/// The programs of a running lab.
///
/// `state` derives an instance's state in this order: it has ended if it is in `exit_codes`, was
/// killed if `processes` does not run it, and otherwise is paused or running. The exit of an
/// instance in `stopped` is never a crash.
struct LabFileSupervisor<'a> {
    processes: TrialProcesses<'a>,
    lab_folder: &'a Path,
    paused: BTreeSet<ProgramInstance>,
    /// The exit codes of the instances that have ended by themselves, until they are restarted.
    exit_codes: BTreeMap<ProgramInstance, i32>,
    /// Descriptions of all unplanned ends, oldest first.
    crashes: Vec<String>,
    /// The restarts that wait for readiness. They do not block other requests, as a member of a
    /// cluster may become ready only when another is back.
    restarts: Vec<PendingRestart<'a>>,
    /// The instances that were asked to exit, until they are restarted.
    stopped: BTreeSet<ProgramInstance>,
    stops: Vec<PendingStop>,
    recoveries: RecoveryTracker<'a>,
}

struct PendingStop {
    program: usize,
    nodes: Vec<NodeIndex>,
    deadline: Instant,
    client: WaitingClient,
}

struct PendingRestart<'a> {
    program: usize,
    nodes: Vec<NodeIndex>,
    startup: ReadinessWait<'a>,
    client: WaitingClient,
}

impl LabFileSupervisor<'_> {
    fn serve(&mut self, lab: &LabTrial, socket: &ControlSocket) -> anyhow::Result<()> {
        loop {
            let request = socket.receive(self.poll_interval());
            self.note_ends(lab)?;
            match request {
                Some((ControlRequest::Crashes, client)) => client.reply(&Ok(self.crashes.clone())),
                Some((
                    ControlRequest::Act {
                        control,
                        program,
                        nodes,
                    },
                    client,
                )) => match self.select(&program, &nodes) {
                    Ok((program, nodes)) => self.handle(lab, control, program, nodes, client)?,
                    Err(error) => self.reply(client, Err(error)),
                },
                None => {}
            }
            self.poll_restarts(lab);
            self.poll_stops();
        }
    }

    fn poll_interval(&self) -> Duration {
        if !self.restarts.is_empty() || !self.stops.is_empty() {
            TICK
        } else if self.processes.services.is_empty() {
            Duration::MAX
        } else {
            POLL_INTERVAL
        }
    }

    fn reply(&self, client: WaitingClient, nodes: anyhow::Result<Vec<NodeIndex>>) {
        let names = &self.processes.environment.names;
        client.reply(&match nodes {
            Ok(nodes) => Ok(nodes.into_iter().map(|node| names[node].clone()).collect()),
            Err(error) => Err(format!("{error:#}")),
        });
    }

    /// Returns the index of the program `name`, and the nodes that a request means.
    fn select(&self, name: &str, wanted: &[NodeIndex]) -> anyhow::Result<(usize, Vec<NodeIndex>)> {
        let TrialProcesses {
            plan, environment, ..
        } = self.processes;
        let Some(program) = plan.start.iter().position(|service| service.name == name) else {
            let known: Vec<&str> = plan.start.iter().map(|service| &*service.name).collect();
            bail!(
                "the lab has no program `{name}`; its programs are {}",
                known.join(", ")
            );
        };
        let mut nodes = environment.nodes_of(&plan.start[program].command);
        if !wanted.iter().all(|node| nodes.contains(node)) {
            let known: Vec<&str> = nodes
                .iter()
                .map(|node| &*environment.names[*node])
                .collect();
            bail!("--on: program `{name}` runs only on {}", known.join(", "));
        }
        nodes.retain(|node| wanted.is_empty() || wanted.contains(node));
        Ok((program, nodes))
    }

    fn handle(
        &mut self,
        lab: &LabTrial,
        action: ProgramAction,
        program: usize,
        nodes: Vec<NodeIndex>,
        client: WaitingClient,
    ) -> anyhow::Result<()> {
        let kind = match action {
            ProgramAction::Kill | ProgramAction::Restart => ActionKind::Kill,
            ProgramAction::Stop => {
                self.begin_stop(program, nodes, client);
                return self.write_list();
            }
            ProgramAction::Pause => ActionKind::Stop,
            ProgramAction::Resume => ActionKind::Continue,
        };
        let mut outcome = self.act(lab, kind, program, &nodes);
        let mut startup = None;
        if action == ProgramAction::Restart && outcome.is_ok() {
            startup = self
                .processes
                .startup(program, &nodes)
                .map(|startup| startup.after_output(lab, &self.processes));
            outcome = self.act(lab, ActionKind::Start, program, &nodes);
        }
        self.write_list()?;
        match startup.filter(|_| outcome.is_ok()) {
            Some(startup) => self.restarts.push(PendingRestart {
                program,
                nodes,
                startup,
                client,
            }),
            None => self.reply(client, outcome.map(|()| nodes)),
        }
        Ok(())
    }

    /// Applies a plan's event to the instances that are not yet in the state that it leads to.
    fn act(
        &mut self,
        lab: &LabTrial,
        kind: ActionKind,
        program: usize,
        nodes: &[NodeIndex],
    ) -> anyhow::Result<()> {
        use ProgramState::{Ended, Killed, Paused, Running, Stopped};

        let mut affected = Vec::new();
        for &node in nodes {
            match (kind, self.state((program, node))) {
                (ActionKind::Stop | ActionKind::Continue, Killed | Ended | Stopped) => bail!(
                    "{} is not running; start it with `longhaul lab restart`, or choose nodes with --on",
                    self.name((program, node))
                ),
                (ActionKind::Kill, Killed | Ended | Stopped)
                | (ActionKind::Stop, Paused)
                | (ActionKind::Continue, Running) => {}
                _ => affected.push(node),
            }
        }
        if affected.is_empty() {
            return Ok(());
        }
        let names = self.processes.environment.node_names();
        let on = Some(affected.iter().map(|node| names[*node].clone()).collect());
        let outcome = self
            .processes
            .apply(lab, &TimelineEvent::Do(ProgramEvent { kind, program, on }));
        for instance in affected.into_iter().map(|node| (program, node)) {
            self.exit_codes.remove(&instance);
            self.stopped.remove(&instance);
            if kind == ActionKind::Stop {
                self.paused.insert(instance);
            } else {
                self.paused.remove(&instance);
            }
            // A failed event ends the instances that it has not confirmed.
            if let Err(error) = &outcome
                && self.state(instance) == Killed
            {
                self.crashes
                    .push(format!("{} has ended: {error:#}", self.name(instance)));
            }
        }
        outcome
    }

    fn begin_stop(&mut self, program: usize, nodes: Vec<NodeIndex>, client: WaitingClient) {
        for instance in nodes.iter().map(|node| (program, *node)) {
            if let Some(running) = self.processes.services.get_mut(&instance) {
                running.shut_down();
                self.paused.remove(&instance);
                self.stopped.insert(instance);
            }
        }
        self.stops.push(PendingStop {
            program,
            nodes,
            deadline: Instant::now() + STOP_TIMEOUT,
            client,
        });
    }

    fn poll_stops(&mut self) {
        for stop in std::mem::take(&mut self.stops) {
            let running = stop
                .nodes
                .iter()
                .map(|node| (stop.program, *node))
                .find(|instance| {
                    self.stopped.contains(instance)
                        && self.processes.services.contains_key(instance)
                });
            match running {
                None => self.reply(stop.client, Ok(stop.nodes)),
                Some(_) if Instant::now() < stop.deadline => self.stops.push(stop),
                Some(instance) => {
                    let error = anyhow::anyhow!(
                        "{} still runs {STOP_TIMEOUT:?} after SIGTERM; repeat the command to wait longer, or use `longhaul lab kill`",
                        self.name(instance)
                    );
                    self.reply(stop.client, Err(error));
                }
            }
        }
    }

    fn poll_restarts(&mut self, lab: &LabTrial) {
        for mut restart in std::mem::take(&mut self.restarts) {
            let is_ready = self
                .require_running(lab, &restart)
                .and_then(|()| restart.startup.poll(lab, &mut self.processes));
            match is_ready {
                Ok(false) => self.restarts.push(restart),
                outcome => self.reply(restart.client, outcome.map(|_| restart.nodes)),
            }
        }
    }

    fn require_running(&self, lab: &LabTrial, restart: &PendingRestart) -> anyhow::Result<()> {
        for instance in restart.nodes.iter().map(|node| (restart.program, *node)) {
            ensure!(
                self.processes.services.contains_key(&instance),
                "{} has ended before it was ready{}",
                self.name(instance),
                self.last_output(lab, instance)
            );
        }
        Ok(())
    }

    /// Records the programs that have ended by themselves.
    fn note_ends(&mut self, lab: &LabTrial) -> anyhow::Result<()> {
        let has_restarts = self.processes.restart_failed(lab)?;
        let has_new_states = self.recoveries.update(lab, &mut self.processes);
        let ended = self.processes.take_ended()?;
        if ended.is_empty() && !has_restarts && !has_new_states {
            return Ok(());
        }
        for (instance, code) in ended {
            self.exit_codes.insert(instance, code);
            if self.processes.plan.start[instance.0].is_crash(code)
                && !self.stopped.contains(&instance)
            {
                self.crashes.push(format!(
                    "{} has ended with exit code {code}{}{}",
                    self.name(instance),
                    longhaul_core::remedy::for_exit_code(code),
                    self.last_output(lab, instance)
                ));
            }
        }
        self.write_list()
    }

    fn name(&self, (program, node): ProgramInstance) -> String {
        let TrialProcesses {
            plan, environment, ..
        } = self.processes;
        format!(
            "program `{}` on `{}`",
            plan.start[program].name, environment.names[node]
        )
    }

    /// Quotes the last line of an instance's log, as the end of a message.
    fn last_output(&self, lab: &LabTrial, (program, node): ProgramInstance) -> String {
        let TrialProcesses {
            plan, environment, ..
        } = self.processes;
        environment.last_output(lab, &plan.start[program].command, node)
    }

    fn state(&self, instance: ProgramInstance) -> ProgramState {
        if self.exit_codes.contains_key(&instance) {
            if self.stopped.contains(&instance) {
                ProgramState::Stopped
            } else {
                ProgramState::Ended
            }
        } else if !self.processes.services.contains_key(&instance) {
            ProgramState::Killed
        } else if self.paused.contains(&instance) {
            ProgramState::Paused
        } else {
            ProgramState::Running
        }
    }

    fn write_list(&self) -> anyhow::Result<()> {
        let TrialProcesses {
            plan, environment, ..
        } = self.processes;
        let recoveries = self.recoveries.states();
        let mut programs = Vec::new();
        for (program, service) in plan.start.iter().enumerate() {
            for node in environment.nodes_of(&service.command) {
                let state = self.state((program, node));
                let exit_code = self.exit_codes.get(&(program, node)).copied();
                programs.push(ProgramStatus {
                    program: service.name.clone(),
                    node: environment.names[node].clone(),
                    log: environment.log(&service.command, node),
                    exit_code: exit_code.or((state == ProgramState::Killed).then_some(KILLED)),
                    state,
                    crashed: state == ProgramState::Ended
                        && exit_code.is_some_and(|code| service.is_crash(code)),
                    restarts: self
                        .processes
                        .restarts
                        .get(&(program, node))
                        .map(|row| row.restarts),
                    recovery: recoveries
                        .get(&(program, node))
                        .copied()
                        .filter(|_| state == ProgramState::Running),
                });
            }
        }
        let list = WithFormat {
            format: LAB_PROGRAMS,
            document: ProgramList { programs },
        };
        write_atomic(&self.lab_folder.join(LIST), list.to_json().as_bytes())
            .context("write the list of programs")
    }
}
