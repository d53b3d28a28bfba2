//! Collects the programs and files that a plan's commands refer to. Performs no I/O.

use std::collections::BTreeMap;

use super::ProgramsScenario;
use super::command_template::{PlaceholderScope, PlaceholderValues};
use super::events::TimelineEvent;
use super::node_command::{CommandLine, NodeCommand, ReadyCondition};
use longhaul_experiment::kind_traits::CommandDependencies;

/// Returns the programs and files of all commands, expanded with `parameters`.
pub(super) fn dependencies(
    plan: &ProgramsScenario,
    parameters: &[(String, String)],
) -> CommandDependencies {
    let own = PlaceholderValues(parameters.iter().cloned().collect());
    let scope = PlaceholderScope {
        own: &own,
        each: &[],
        programs: &BTreeMap::new(),
    };
    let mut all = CommandDependencies::default();
    all.needed
        .extend(plan.files.iter().map(|file| file.display().to_string()));
    for command in plan
        .commands()
        .into_iter()
        .filter(|command| command.checkout.is_none())
    {
        let args = command.fill(&scope);
        all.programs.extend(args.first().cloned());
        match &command.line {
            CommandLine::Words(_) => all.files.extend(args),
            CommandLine::Shell(text) => all.files.extend(shell_words(text)),
        }
    }
    all
}

/// Splits a shell line into words that may be file names.
fn shell_words(text: &str) -> impl Iterator<Item = String> {
    text.split(|c: char| c.is_whitespace() || "'\"`;|&<>()".contains(c))
        .map(str::to_owned)
}

impl ProgramsScenario {
    /// Returns every command of the plan.
    pub(super) fn commands(&self) -> Vec<&NodeCommand> {
        let mut all: Vec<&NodeCommand> = self
            .prepare
            .iter()
            .map(|preparation| &preparation.command)
            .collect();
        for service in &self.start {
            all.push(&service.command);
            if let Some(ReadyCondition::Run(command)) =
                service.readiness.as_ref().map(|ready| &ready.condition)
            {
                all.push(command);
            }
        }
        all.extend(&self.load);
        all.extend(self.workload.iter().map(|workload| &workload.adapter));
        all.extend(self.roles.iter().map(|role| &role.command));
        all.extend(&self.checks);
        all.extend(self.events.iter().filter_map(|(_, change)| match change {
            TimelineEvent::Run(command, _) => Some(command),
            _ => None,
        }));
        all
    }
}
