//! Applies the events of a timeline to programs, and confirms their effect.
//!
//! An event is sent to all its nodes before the first confirmation is awaited.

use anyhow::bail;

use super::TrialProcesses;
use super::running_program::RunningProgram;
use crate::programs::events::{ActionKind, ProgramEvent, TimelineEvent};
use longhaul_core::topology::NodeIndex;
use longhaul_experiment::lab::lab_trial::LabTrial;
use longhaul_experiment::program_failure::{Failure, FailureKind, ProgramFailure};

impl<'a> TrialProcesses<'a> {
    pub(super) fn apply(&mut self, lab: &LabTrial, change: &TimelineEvent) -> anyhow::Result<()> {
        match change {
            TimelineEvent::Link(_) | TimelineEvent::Begin(..) | TimelineEvent::End(..) => {}
            TimelineEvent::Do(action) => {
                let mut affected = Vec::new();
                for node in action.nodes(&self.plan.start, self.environment.node_names()) {
                    affected.push((node, self.begin(lab, action, node)?));
                }
                for (node, mut service) in affected {
                    service.confirm(lab, action.kind)?;
                    if action.kind != ActionKind::Kill {
                        self.services.insert((action.program, node), service);
                    }
                }
            }
            TimelineEvent::Run(command, _) => {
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
                    running.confirm(lab, ActionKind::Start)?;
                    self.commands.push((running, command.may_fail));
                }
            }
        }
        Ok(())
    }

    /// Begins an action on one node, and takes its program out of the running ones.
    fn begin(
        &mut self,
        lab: &LabTrial,
        action: &ProgramEvent,
        node: NodeIndex,
    ) -> anyhow::Result<RunningProgram<'a>> {
        let kind = action.kind;
        if kind == ActionKind::Start {
            return self.start_service(lab, action.program, node);
        }
        let Some(mut service) = self.services.remove(&(action.program, node)) else {
            let program = &self.plan.start[action.program];
            let reason = format!(
                "{kind} {} had no effect: the program had ended",
                program.name
            );
            let message = format!(
                "{kind} {} on {} had no effect: the program had ended; its log is {}",
                program.name,
                self.environment.names[node],
                self.environment.log(&program.command, node).display()
            );
            bail!(ProgramFailure::new(Failure::new(
                FailureKind::Setup,
                reason,
                message
            )));
        };
        if let Some(timer) = &mut service.restart {
            timer.is_paused = kind == ActionKind::Stop;
        }
        match kind {
            _ if service.awaits_restart() => {}
            ActionKind::Stop => service.stop()?,
            ActionKind::Continue => service.resume()?,
            _ => service.terminate(),
        }
        Ok(service)
    }
}
