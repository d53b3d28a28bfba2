//! Validates `{name}` placeholders: each has a value in every strategy, and every parameter is
//! used.

use std::collections::BTreeMap;

use super::super::ProgramsScenario;
use super::super::events::TimelineEvent;
use super::super::node_command::{
    ALL_RESULTS, CommandLine, NAMES, NAMES_IN_LABS, NodeCommand, START, TRIAL_NAMES, variable,
};
use super::super::plan_schema::PlanSections;
use super::invalid;
use longhaul_core::sanitize::excerpt;
use longhaul_core::yaml::{Located, YamlLocation};
use longhaul_experiment::plan::LocatedPlanError;

type Parameters = BTreeMap<String, String>;

/// Checks the parameters of all strategies against the commands.
pub(super) fn check(own: &PlanSections, built: &ProgramsScenario) -> Result<(), LocatedPlanError> {
    let commands = built.commands();
    let mut all: BTreeMap<String, Parameters> = BTreeMap::new();
    for Located { value, spot } in &own.strategies {
        let mut parameters = Parameters::new();
        for (name, text) in &value.parameters.0 {
            if NAMES.contains(&name.value.as_str()) {
                let message = format!("`{}` is a reserved name; rename the parameter", name.value);
                return Err(invalid(name.spot, message));
            }
            if !commands.iter().any(|command| uses(command, &name.value)) {
                let name_shown = excerpt(&name.value);
                let message = format!(
                    "no command uses the parameter `{name_shown}`; write {{{name_shown}}} where its value belongs"
                );
                return Err(invalid(name.spot, message));
            }
            parameters.insert(name.value.clone(), text.value.clone());
        }
        for command in &commands {
            let mut names = [&NAMES[..], &TRIAL_NAMES].concat();
            names.extend(follows_start(command, built).then_some(START));
            let is_check = built.checks.iter().any(|check| check.name == command.name);
            names.extend(is_check.then_some(ALL_RESULTS));
            let known = KnownPlaceholders {
                names: &names,
                parameters: &parameters,
                strategy: Some(&value.name),
            };
            if let Some(message) = unknown_name(command, &known, built) {
                return Err(invalid(own.programs.spot, message));
            }
        }
        if let Some((other, _)) = all.iter().find(|(_, other)| **other == parameters) {
            let message = format!(
                "strategy {} is identical to {}; give them different parameters, which commands use as {{name}}",
                excerpt(&value.name),
                excerpt(other)
            );
            return Err(invalid(*spot, message));
        }
        all.insert(value.name.clone(), parameters);
    }
    Ok(())
}

/// Returns `true` if the command runs after the trial's clock has started.
fn follows_start(command: &NodeCommand, built: &ProgramsScenario) -> bool {
    let events = built.events.iter().filter_map(|(_, change)| match change {
        TimelineEvent::Run(command, _) => Some(command),
        _ => None,
    });
    built
        .load
        .iter()
        .chain(events)
        .chain(&built.checks)
        .chain(built.workload.iter().map(|workload| &workload.adapter))
        .chain(built.roles.iter().map(|role| &role.command))
        .any(|other| other.name == command.name)
}

/// Checks the placeholders in a lab file's commands, which cannot use strategy parameters or plan
/// times.
pub(super) fn check_in_lab(
    location: YamlLocation,
    built: &ProgramsScenario,
) -> Result<(), LocatedPlanError> {
    let known = KnownPlaceholders {
        names: &NAMES_IN_LABS,
        parameters: &Parameters::new(),
        strategy: None,
    };
    let mut unknown = built.commands().into_iter();
    match unknown.find_map(|command| unknown_name(command, &known, built)) {
        Some(message) => Err(invalid(location, message)),
        None => Ok(()),
    }
}

/// The placeholder names that are defined.
struct KnownPlaceholders<'a> {
    names: &'a [&'static str],
    parameters: &'a Parameters,
    /// The strategy that the parameters belong to.
    strategy: Option<&'a str>,
}

/// Returns `true` if a command uses the placeholder `name`. For shell lines, any occurrence of the
/// variable's name counts.
fn uses(command: &NodeCommand, name: &str) -> bool {
    let is_in_line = match &command.line {
        CommandLine::Shell(text) => text.contains(&variable(name)),
        CommandLine::Words(_) => false,
    };
    is_in_line || command.words().any(|word| word.names().contains(&name))
}

/// Returns an error message if a command uses an undefined placeholder.
fn unknown_name(
    command: &NodeCommand,
    known: &KnownPlaceholders,
    built: &ProgramsScenario,
) -> Option<String> {
    let KnownPlaceholders {
        names, parameters, ..
    } = known;
    if let CommandLine::Shell(text) = &command.line {
        let names = names
            .iter()
            .copied()
            // Shell lines of older plans may contain the newer names in braces.
            .filter(|name| NAMES.contains(name))
            .chain(parameters.keys().map(String::as_str));
        for name in names {
            let braced = format!("{{{name}}}");
            let in_shell = format!("${braced}");
            if text.replace(&in_shell, "").contains(&braced) {
                let variable = variable(name);
                return Some(format!(
                    "{}: with `shell: true`, values are passed as environment variables; write \
                     \"${variable}\" instead of {braced}",
                    command.name
                ));
            }
        }
    }
    for argument in command.words() {
        let mut programs = argument.programs();
        if let Some(name) =
            programs.find(|name| built.start.iter().all(|service| service.name != *name))
        {
            return Some(format!(
                "{}: cannot list the nodes of `{name}`: `start` has no such program",
                command.name
            ));
        }
        let is_known = |name: &&str| names.contains(name) || parameters.contains_key(*name);
        if let Some(name) = argument.names().into_iter().find(|name| !is_known(name)) {
            if name == START && known.strategy.is_some() {
                return Some(format!(
                    "{}: {{start}} is available only in loads and events; make this program write \
                     Unix timestamps instead",
                    command.name
                ));
            }
            let (whose, more) = match known.strategy {
                Some(strategy) => (
                    format!("for the strategy {}", excerpt(strategy)),
                    ", and the strategy's parameters",
                ),
                None => ("in a lab".to_owned(), ""),
            };
            return Some(format!(
                "{}: {{{name}}} has no value {whose}; the placeholders are {}{more} (write {{{{ \
                 for a literal brace)",
                command.name,
                names.join(", ")
            ));
        }
    }
    None
}
