//! Builds [`ProgramsScenario`] from its plan section and validates it against all strategies and
//! topologies.

mod checks;
mod commands;
mod events;
mod fault_limits;
pub(super) mod measures;
mod placeholders;
mod workload;

use super::events::impossible;
use super::node_command::{NodeCommand, ReadinessCheck, ReadyCondition};
use super::plan_schema::{
    CommandDocument, LabProgramsDocument, MisplacedFaults, NodeNameList, PlanSections,
    ProgramsDocument, ReadinessDocument,
};
use super::{LongRunningProgram, NodeRoleQuery, ProgramsScenario, SetupCommand};
use crate::shared_plan_fields::{MAX_DURATION, bounded, unknown};
use crate::timeline::timeline;
use commands::{command, refused_fields};
use longhaul_core::units::{Moment, Span};
use longhaul_core::yaml::{Located, YamlLocation};
use longhaul_experiment::plan::{
    LocatedPlanError, PlanBuildError, PlanErrorKind, ScenarioInput, Topology, all, both,
    folder_name, out_of_range,
};
use longhaul_netns::addressing::check_host_names;
use regex::Regex;

/// Default timeout for a program to become ready.
const DEFAULT_READY_TIMEOUT: Span = Span::from_secs(60);

/// The values of `restart`, and whether each restarts a program that has failed.
pub(super) const RESTARTS: [(&str, bool); 2] = [("no", false), ("on-failure", true)];

/// Returns an error with a free-form message.
fn invalid(location: YamlLocation, message: impl Into<String>) -> LocatedPlanError {
    (location, PlanErrorKind::Form(message.into()))
}

/// The programs, roles and topologies that events and faults may refer to.
struct EventScope<'a> {
    programs: &'a [&'a str],
    roles: Vec<NodeRoleQuery>,
    topologies: &'a [Topology],
}

/// Builds the scenario from a plan. Fails if any topology or strategy does not support it.
pub(super) fn programs(input: &ScenarioInput) -> Result<ProgramsScenario, PlanBuildError> {
    if let Ok(MisplacedFaults {
        programs: Some(section),
        ..
    }) = input.parse()
        && let Some(faults) = section.faults
    {
        return Err(invalid(
            faults.spot,
            "`faults` belongs at the top level of the plan, beside `programs`",
        )
        .into());
    }
    let own: PlanSections = input.parse()?;
    let Located {
        value: document,
        spot,
    } = &own.programs;
    if document.start.is_empty() && document.load.is_empty() {
        return Err((*spot, PlanErrorKind::NoneOf("program in `start` or `load`")).into());
    }
    let (duration, warm_up) = times(document);
    let programs = names_of(&document.start)?;
    let scope = EventScope {
        programs: &programs,
        roles: checks::roles(&document.roles, input.topologies)?,
        topologies: input.topologies,
    };
    let mut number = 0;
    let end = duration.as_ref().map_or(MAX_DURATION, |duration| *duration);
    let events = timeline(input, &own.timeline, end, |event, location| {
        number += 1;
        Ok(events::change(event, number, location, &scope)?)
    });
    let start = services(&document.start, &programs, input.topologies);
    let prepare = preparations(&document.prepare, &programs, input.topologies);
    let sections = [
        &document.prepare,
        &document.start,
        &document.load,
        &document.roles,
    ];
    let entries = sections.into_iter().flatten().map(|at| &at.value);
    let files = commands::files(entries.chain(checks::commands(document.check.as_ref())));
    let commands = both(
        both(start, prepare),
        both(loads(document, input.topologies), files),
    );
    let judging = both(
        measures::measures(document.metrics.as_ref()),
        checks::checks(document.check.as_ref(), input.topologies),
    );
    let rest = both(both(duration, warm_up), both(judging, events));
    let (((start, prepare), (load, files)), ((duration, warm_up), (judging, events))) =
        both(commands, rest)?;
    let ((definitions, metrics), (checks, consistency_checks)) = judging;
    let limits = own.faults.as_ref();
    let faults = limits.map(|at| fault_limits::limits(at, duration, &start, &scope));
    for topology in input.topologies {
        if let Err(error) = check_host_names(topology.matrix.names()) {
            input.refuse_if_new(&format!("topology {}: {error}", topology.name));
        }
    }
    if own.has_lasting_stop() {
        input.refuse_if_new(
            "the event `stop` would freeze a program, not shut it down; write `pause` to freeze \
             it, or `kill` to end it",
        );
    }
    let mut built = ProgramsScenario {
        workload: None,
        prepare,
        warm_up,
        duration,
        load,
        events,
        faults: faults.transpose()?.flatten(),
        roles: scope.roles,
        checks,
        consistency_checks,
        metrics,
        definitions,
        files,
        start,
    };
    if let Some(document) = &document.workload {
        workload::add(&mut built, document, input.topologies)?;
    }
    both(
        check_order(input, &own, &built),
        placeholders::check(&own, &built),
    )?;
    Ok(built)
}

/// Returns the duration and the warm-up.
fn times(
    document: &ProgramsDocument,
) -> (
    Result<Span, LocatedPlanError>,
    Result<Span, LocatedPlanError>,
) {
    let bounds = (Span::from_secs(1), MAX_DURATION);
    let duration = bounded(
        &document.duration,
        "duration",
        bounds,
        "from 1s to 1000000s",
    );
    let warm_up = match &document.warm_up {
        None => Ok(Span::ZERO),
        Some(at) => bounded(at, "warmUp", (Span::ZERO, MAX_DURATION), "at most 1000000s"),
    };
    (duration, warm_up)
}

/// Validates and returns the program names in the `start` section. This is done first, since other
/// entries refer to them.
fn names_of(documents: &[Located<CommandDocument>]) -> Result<Vec<&str>, LocatedPlanError> {
    let mut names = Vec::new();
    for Located { value, spot } in documents {
        let Some(name) = &value.name else {
            return Err(invalid(*spot, "each program in `start` needs a name"));
        };
        folder_name(name)?;
        if names.contains(&name.value.as_str()) {
            let name = name.value.clone();
            let what = "programs";
            return Err((*spot, PlanErrorKind::Twice { what, name }));
        }
        names.push(&name.value);
    }
    Ok(names)
}

/// Checks that each event is valid for its program's state at the time of the event.
fn check_order(
    input: &ScenarioInput,
    own: &PlanSections,
    built: &ProgramsScenario,
) -> Result<(), LocatedPlanError> {
    for topology in input.topologies {
        let names = topology.matrix.names();
        if let Some((at, message)) = impossible(&built.start, &built.events, names) {
            let entries = own.timeline.iter().map(|entry| &entry.value);
            let repeated = entries.clone().find(|entry| entry.every.is_some());
            let entry = entries
                .clone()
                .find(|entry| {
                    entry
                        .at
                        .as_ref()
                        .is_some_and(|then| Moment::START + then.0 == at)
                })
                .or(repeated);
            let location = entry.map_or(input.spot("timeline"), |entry| entry.event.spot);
            return Err(invalid(location, message));
        }
    }
    Ok(())
}

/// Builds the `programs:` section of a lab file for the lab's nodes.
pub(super) fn in_lab(
    Located {
        value: document,
        spot,
    }: &Located<LabProgramsDocument>,
    nodes: &Topology,
) -> Result<ProgramsScenario, PlanBuildError> {
    if document.start.is_empty() {
        return Err((*spot, PlanErrorKind::NoneOf("program in `start`")).into());
    }
    let nodes = std::slice::from_ref(nodes);
    let programs = names_of(&document.start)?;
    let prepare = preparations(&document.prepare, &programs, nodes);
    let (start, prepare) = both(services(&document.start, &programs, nodes), prepare)?;
    let entries = document.prepare.iter().chain(&document.start);
    let built = ProgramsScenario {
        prepare,
        warm_up: Span::ZERO,
        duration: Span::ZERO,
        load: Vec::new(),
        workload: None,
        events: Vec::new(),
        faults: None,
        roles: Vec::new(),
        checks: Vec::new(),
        consistency_checks: Vec::new(),
        metrics: Vec::new(),
        definitions: Vec::new(),
        files: entries
            .flat_map(|at| &at.value.files)
            .map(|file| file.value.clone())
            .collect(),
        start,
    };
    placeholders::check_in_lab(*spot, &built)?;
    Ok(built)
}

fn services(
    documents: &[Located<CommandDocument>],
    names: &[&str],
    topologies: &[Topology],
) -> Result<Vec<LongRunningProgram>, PlanBuildError> {
    let entries = documents.iter().zip(names);
    all(entries.map(|(document, name)| start_entry(document, name, topologies)))
}

fn start_entry(
    Located { value, spot }: &Located<CommandDocument>,
    name: &str,
    topologies: &[Topology],
) -> Result<LongRunningProgram, LocatedPlanError> {
    refused_fields(value, &["after"], "prepare")?;
    let ready = value.ready.as_ref().map(|at| ready(at, value, topologies));
    let restarts_on_failure = match &value.restart {
        Some(at) => RESTARTS
            .into_iter()
            .find_map(|(word, restarts)| (word == at.value).then_some(restarts))
            .ok_or_else(|| invalid(at.spot, "`restart` must be `on-failure` or `no`"))?,
        None => false,
    };
    Ok(LongRunningProgram {
        restarts_on_failure,
        name: name.to_owned(),
        command: command(value, *spot, name, topologies)?,
        readiness: ready.transpose()?,
    })
}

fn ready(
    at: &Located<ReadinessDocument>,
    service: &CommandDocument,
    topologies: &[Topology],
) -> Result<ReadinessCheck, LocatedPlanError> {
    let ready = &at.value;
    let condition = match (&ready.run, &ready.port, &ready.log) {
        (Some(run), None, None) => {
            let name = service.name.as_ref().map_or("", |name| &name.value);
            let document = CommandDocument {
                run: Some(run.clone()),
                shell: service.shell,
                user: service.user.clone(),
                cwd: service.cwd.clone(),
                env: service.env.clone(),
                on: service.on.as_ref().map(|on| Located {
                    value: NodeNameList::clone(&on.value),
                    spot: on.spot,
                }),
                ..CommandDocument::default()
            };
            let name = format!("{name}-ready");
            ReadyCondition::Run(Box::new(command(&document, run.spot, &name, topologies)?))
        }
        (None, Some(port), None) => ReadyCondition::Port(port.value),
        (None, None, Some(log)) => {
            let expression = Regex::new(&format!("(?m){}", log.value));
            ReadyCondition::Log(expression.map_err(|_| {
                invalid(
                    log.spot,
                    "`log` is not a valid regular expression; escape special characters with `\\`",
                )
            })?)
        }
        _ => {
            return Err(invalid(
                at.spot,
                "`ready` needs exactly one of `run`, `port` or `log`",
            ));
        }
    };
    let within = match &ready.within {
        None => DEFAULT_READY_TIMEOUT,
        Some(at) => bounded(
            at,
            "within",
            (Span::from_millis(1), MAX_DURATION),
            "at least 1ms",
        )?,
    };
    Ok(ReadinessCheck { condition, within })
}

fn preparations(
    documents: &[Located<CommandDocument>],
    services: &[&str],
    topologies: &[Topology],
) -> Result<Vec<SetupCommand>, PlanBuildError> {
    all(documents.iter().zip(1..).map(
        |(Located { value, spot }, number)| -> Result<_, PlanBuildError> {
            refused_fields(value, &["name", "ready", "mayFail", "restart"], "start")?;
            let after = value.after.as_ref().map(|name| service(name, services));
            let command = command(value, *spot, &format!("prepare-{number}"), topologies);
            let (command, after) = both(command, after.transpose())?;
            Ok(SetupCommand { command, after })
        },
    ))
}

fn loads(
    document: &ProgramsDocument,
    topologies: &[Topology],
) -> Result<Vec<NodeCommand>, PlanBuildError> {
    all(document
        .load
        .iter()
        .zip(1..)
        .map(|(Located { value, spot }, number)| {
            refused_fields(value, &["name", "ready", "mayFail", "restart"], "start")?;
            refused_fields(value, &["after"], "prepare")?;
            command(value, *spot, &format!("load-{number}"), topologies)
        }))
}

fn service(name: &Located<String>, services: &[&str]) -> Result<usize, LocatedPlanError> {
    let found = services.iter().position(|service| *service == name.value);
    found.ok_or_else(|| {
        let known = format!(" in `start`; expected one of {}", services.join(", "));
        unknown(name.spot, "program", &name.value, known)
    })
}

/// Checks that a number is between 0.01 and 1024.
fn number(
    at: &Located<f64>,
    what: &'static str,
    wanted: &'static str,
) -> Result<f64, LocatedPlanError> {
    if (0.01..=1_024.0).contains(&at.value) {
        Ok(at.value)
    } else {
        Err(out_of_range(at.spot, what, &at.value, wanted))
    }
}
