//! Builds [`Programs`] from its plan section and validates it against all strategies and
//! topologies.

mod commands;
mod measures;
mod names;

use super::command::{Command, Ready, Test};
use super::document::{
    CommandDocument, EventDocument, LabProgramsDocument, Nodes, ProgramsDocument, ReadyDocument,
    Sections,
};
use super::events::{Action, Change, Verb, impossible};
use super::{Preparation, Programs, Service};
use crate::fields::{MAX_DURATION, bounded, unknown};
use crate::timeline::timeline;
use commands::{command, refused_fields, resolve_nodes};
use longhaul_core::topology::NodeName;
use longhaul_core::units::{Moment, Span};
use longhaul_core::yaml::{At, Spot};
use longhaul_experiment::link::Link;
use longhaul_experiment::plan::{
    Failure, LocatedProblem, Part, PlanProblem, Topology, all, both, folder_name, out_of_range,
};
use regex::Regex;

/// Default timeout for a program to become ready.
const DEFAULT_READY_TIMEOUT: Span = Span::from_secs(60);

/// Returns an error with a free-form message.
fn invalid(spot: Spot, message: impl Into<String>) -> LocatedProblem {
    (spot, PlanProblem::Form(message.into()))
}

/// Builds the scenario from a plan. Fails if any topology or strategy does not support it.
pub(super) fn programs(part: &Part) -> Result<Programs, Failure> {
    let own: Sections = part.parse()?;
    let At {
        value: document,
        spot,
    } = &own.programs;
    if document.start.is_empty() && document.load.is_empty() {
        return Err((*spot, PlanProblem::NoneOf("program in start or load")).into());
    }
    let (duration, warm_up) = times(document);
    let programs = names_of(&document.start)?;
    let mut number = 0;
    let end = duration.as_ref().map_or(MAX_DURATION, |duration| *duration);
    let events = timeline(part, &own.timeline, end, |event, spot| {
        number += 1;
        Ok(change(event, number, spot, &programs, part.topologies)?)
    });
    let start = services(&document.start, &programs, part.topologies);
    let prepare = preparations(&document.prepare, &programs, part.topologies);
    let files = commands::files(&[&document.prepare, &document.start, &document.load]);
    let commands = both(
        both(start, prepare),
        both(loads(document, part.topologies), files),
    );
    let rest = both(
        both(duration, warm_up),
        both(measures::measures(&document.metrics), events),
    );
    let (((start, prepare), (load, files)), ((duration, warm_up), (measures, events))) =
        both(commands, rest)?;
    let built = Programs {
        prepare,
        warm_up,
        duration,
        load,
        events,
        metrics: measures::metrics(&measures, &document.metrics)?,
        measures,
        files,
        start,
    };
    both(check_order(part, &own, &built), names::check(&own, &built))?;
    Ok(built)
}

/// Returns the duration and the warm-up.
fn times(
    document: &ProgramsDocument,
) -> (Result<Span, LocatedProblem>, Result<Span, LocatedProblem>) {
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
fn names_of(documents: &[At<CommandDocument>]) -> Result<Vec<&str>, LocatedProblem> {
    let mut names = Vec::new();
    for At { value, spot } in documents {
        let Some(name) = &value.name else {
            return Err(invalid(*spot, "a program of start needs a name"));
        };
        folder_name(name)?;
        if names.contains(&name.value.as_str()) {
            let name = name.value.clone();
            let what = "programs";
            return Err((*spot, PlanProblem::Twice { what, name }));
        }
        names.push(&name.value);
    }
    Ok(names)
}

/// Checks that each event is valid for its program's state at the time of the event.
fn check_order(part: &Part, own: &Sections, built: &Programs) -> Result<(), LocatedProblem> {
    for topology in part.topologies {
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
            let spot = entry.map_or(part.spot("timeline"), |entry| entry.event.spot);
            return Err(invalid(spot, message));
        }
    }
    Ok(())
}

/// Builds the `programs:` section of a lab file for the lab's nodes.
pub(super) fn in_lab(
    At {
        value: document,
        spot,
    }: &At<LabProgramsDocument>,
    nodes: &Topology,
) -> Result<Programs, Failure> {
    if document.start.is_empty() {
        return Err((*spot, PlanProblem::NoneOf("program in start")).into());
    }
    let nodes = std::slice::from_ref(nodes);
    let programs = names_of(&document.start)?;
    let prepare = preparations(&document.prepare, &programs, nodes);
    let (start, prepare) = both(services(&document.start, &programs, nodes), prepare)?;
    let built = Programs {
        prepare,
        warm_up: Span::ZERO,
        duration: Span::ZERO,
        load: Vec::new(),
        events: Vec::new(),
        metrics: Vec::new(),
        measures: Vec::new(),
        files: commands::files(&[&document.prepare, &document.start])?,
        start,
    };
    names::check_in_lab(*spot, &built)?;
    Ok(built)
}

fn services(
    documents: &[At<CommandDocument>],
    names: &[&str],
    topologies: &[Topology],
) -> Result<Vec<Service>, Failure> {
    let entries = documents.iter().zip(names);
    all(entries.map(|(document, name)| start_entry(document, name, topologies)))
}

fn start_entry(
    At { value, spot }: &At<CommandDocument>,
    name: &str,
    topologies: &[Topology],
) -> Result<Service, LocatedProblem> {
    refused_fields(value, &["after"], "prepare")?;
    let ready = value.ready.as_ref().map(|at| ready(at, value, topologies));
    Ok(Service {
        name: name.to_owned(),
        command: command(value, *spot, name, topologies)?,
        ready: ready.transpose()?,
    })
}

fn ready(
    at: &At<ReadyDocument>,
    service: &CommandDocument,
    topologies: &[Topology],
) -> Result<Ready, LocatedProblem> {
    let ready = &at.value;
    let test = match (&ready.run, &ready.port, &ready.log) {
        (Some(run), None, None) => {
            let name = service.name.as_ref().map_or("", |name| &name.value);
            let document = CommandDocument {
                run: Some(run.clone()),
                shell: service.shell,
                user: service.user.clone(),
                env: service.env.clone(),
                on: service.on.as_ref().map(|on| At {
                    value: Nodes::clone(&on.value),
                    spot: on.spot,
                }),
                ..CommandDocument::default()
            };
            let name = format!("{name}-ready");
            Test::Run(Box::new(command(&document, run.spot, &name, topologies)?))
        }
        (None, Some(port), None) => Test::Port(port.value),
        (None, None, Some(log)) => {
            let expression = Regex::new(&format!("(?m){}", log.value));
            Test::Log(expression.map_err(|_| {
                invalid(
                    log.spot,
                    "log is not a valid regular expression; escape special characters with `\\`",
                )
            })?)
        }
        _ => return Err(invalid(at.spot, "ready has one of run, port and log")),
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
    Ok(Ready { test, within })
}

fn preparations(
    documents: &[At<CommandDocument>],
    services: &[&str],
    topologies: &[Topology],
) -> Result<Vec<Preparation>, Failure> {
    all(documents
        .iter()
        .zip(1..)
        .map(|(At { value, spot }, number)| -> Result<_, Failure> {
            refused_fields(value, &["name", "ready"], "start")?;
            let after = value.after.as_ref().map(|name| service(name, services));
            let command = command(value, *spot, &format!("prepare-{number}"), topologies);
            let (command, after) = both(command, after.transpose())?;
            Ok(Preparation { command, after })
        }))
}

fn loads(document: &ProgramsDocument, topologies: &[Topology]) -> Result<Vec<Command>, Failure> {
    all(document
        .load
        .iter()
        .zip(1..)
        .map(|(At { value, spot }, number)| {
            refused_fields(value, &["name", "ready"], "start")?;
            refused_fields(value, &["after"], "prepare")?;
            command(value, *spot, &format!("load-{number}"), topologies)
        }))
}

fn service(name: &At<String>, services: &[&str]) -> Result<usize, LocatedProblem> {
    let found = services.iter().position(|service| *service == name.value);
    found.ok_or_else(|| {
        let known = format!(" in start; there are {}", services.join(", "));
        unknown(name.spot, "program", &name.value, known)
    })
}

/// Builds the timeline event with this number.
fn change(
    event: &EventDocument,
    number: usize,
    spot: Spot,
    services: &[&str],
    topologies: &[Topology],
) -> Result<Change, LocatedProblem> {
    let verbs = [
        (Verb::Kill, &event.kill),
        (Verb::Stop, &event.stop),
        (Verb::Continue, &event.resume),
        (Verb::Start, &event.start),
    ];
    let has_more = event.shell || event.user.is_some() || !event.env.0.is_empty();
    if has_more && event.run.is_none() {
        return Err(invalid(
            spot,
            "shell, env and user belong to events with run:",
        ));
    }
    if event.link.is_some() && event.on.is_some() {
        return Err(invalid(
            spot,
            "a link has its nodes in from, to or between; leave on: out",
        ));
    }
    let mut given = verbs
        .into_iter()
        .filter_map(|(verb, name)| Some((verb, name.as_ref()?)));
    match (given.next(), given.next(), &event.run, &event.link) {
        (None, None, None, Some(rule)) => Ok(Change::Link(Box::new(Link::new(rule)))),
        (Some((verb, name)), None, None, None) => {
            let on: Option<Vec<NodeName>> = resolve_nodes(event.on.as_ref(), topologies)?;
            let program = service(name, services)?;
            Ok(Change::Do(Action { verb, program, on }))
        }
        (None, None, Some(run), None) => {
            let document = CommandDocument {
                run: Some(run.clone()),
                shell: event.shell,
                user: event.user.clone(),
                env: event.env.clone(),
                on: event.on.as_ref().map(|on| At {
                    value: Nodes::clone(&on.value),
                    spot: on.spot,
                }),
                ..CommandDocument::default()
            };
            let name = format!("event-{number}");
            let command = command(&document, run.spot, &name, topologies)?;
            Ok(Change::Run(command, run.value.trim().to_owned()))
        }
        _ => {
            let message = "an event has one of link, kill, stop, continue, start and run";
            Err(invalid(spot, message))
        }
    }
}

/// Checks that a number is between 0.01 and 1024.
fn number(at: &At<f64>, what: &'static str, wanted: &'static str) -> Result<f64, LocatedProblem> {
    if (0.01..=1_024.0).contains(&at.value) {
        Ok(at.value)
    } else {
        Err(out_of_range(at.spot, what, &at.value, wanted))
    }
}
