//! Builds [`DomainsScenario`] from its plan section and validates it against every topology.

use std::path::Path;

use longhaul_consensus::manager::MAX_ROUND_TRIP;
use longhaul_consensus::{DomainLimits, DomainModel};
use longhaul_core::units::{Rtt, Span};
use longhaul_core::yaml::{Located, YamlLocation};

use super::plan_schema::{ApplicationDocument, DomainsDocument, EventDocument, PlanSections};
use super::{ApplicationSource, DomainsScenario, ManagerSelector, TimelineEvent};
use crate::shared_plan_fields::{MAX_DURATION, bounded, unknown};
use crate::timeline::timeline;
use longhaul_experiment::link_change_event::LinkChangeEvent;
use longhaul_experiment::plan::{
    LocatedPlanError, PlanBuildError, PlanErrorKind, ScenarioInput, Topology, both, out_of_range,
};
use longhaul_sim::RandomStreams;

/// Maximum number of managers. It is limited because every manager sends messages to all others.
pub const MAX_DOMAINS: usize = 200;

/// Builds the scenario from a plan. Fails if any topology does not support it.
pub(super) fn managing(input: &ScenarioInput) -> Result<DomainsScenario, PlanBuildError> {
    let own: PlanSections = input.parse()?;
    let document = &own.domains.value;
    let location = document.application.spot;
    let mut sizes = input
        .topologies
        .iter()
        .map(|topology| topology.matrix.len());
    if let Some(large) = sizes.find(|nodes| *nodes > MAX_DOMAINS) {
        return Err(out_of_range(location, "the number of domains", &large, "at most 200").into());
    }
    let second = Span::from_secs(1);
    let short = (Span::from_millis(1), MAX_DURATION);
    let duration = bounded(
        &document.duration,
        "duration",
        (second, MAX_DURATION),
        "from 1s to 1000000s",
    );
    let application = application(&document.application, input);
    let propose = &document.propose;
    let every = bounded(&propose.every, "every", short, "from 1ms to 1000000s");
    let timeout = bounded(&propose.timeout, "timeout", short, "from 1ms to 1000000s");
    let seeds = match document.seeds.as_ref().filter(|at| at.value == 0) {
        Some(at) => Err(out_of_range(at.spot, "seeds", &0, "at least 1")),
        None => Ok(()),
    };
    if document.disk.is_some() && !input.is_simulated() {
        input.warn("`disk` has no effect outside simulations, as real managers write real files");
    }
    let ((application, duration), ((every, timeout), ())) = both(
        both(application, duration),
        both(both(every, timeout), seeds),
    )?;
    for topology in input.topologies {
        if let Some(message) = too_far(topology, timeout) {
            return Err((propose.timeout.spot, PlanErrorKind::Form(message)).into());
        }
    }
    let events = timeline(input, &own.timeline, duration, |event, location| {
        let who = |name: &str| who(name, location, input.topologies);
        Ok(match event {
            EventDocument::Fail(name) => TimelineEvent::Fail(who(name)?),
            EventDocument::Restart(name) => TimelineEvent::Restart(who(name)?),
            EventDocument::Cut(name) => TimelineEvent::Cut(who(name)?),
            EventDocument::Rejoin(name) => TimelineEvent::Rejoin(who(name)?),
            EventDocument::Link(rule) => TimelineEvent::Link(LinkChangeEvent::new(rule)),
        })
    })?;
    Ok(DomainsScenario {
        limits: limits(document, &application, input)?,
        application,
        duration,
        every,
        timeout,
        seeds: document.seeds.as_ref().map(|at| at.value),
        disk: document.disk.map_or(Span::from_millis(1), |text| text.0),
        events,
    })
}

fn application(
    at: &Located<ApplicationDocument>,
    input: &ScenarioInput,
) -> Result<ApplicationSource, PlanBuildError> {
    let location = at.spot;
    match &at.value {
        ApplicationDocument::File(path) => {
            Ok(file(path, location, input.topologies, &input.read(path)?)?)
        }
        ApplicationDocument::Generated(generated) if !(1..=100).contains(&generated.each) => {
            Err(out_of_range(location, "each", &generated.each, "from 1 to 100").into())
        }
        ApplicationDocument::Generated(generated) if generated.links > 100 => {
            Err(out_of_range(location, "links", &generated.links, "at most 100").into())
        }
        ApplicationDocument::Generated(generated) => Ok(ApplicationSource::Generated(*generated)),
    }
}

/// Returns the limits on each topology: those of the application's file, then the plan's.
fn limits(
    document: &DomainsDocument,
    application: &ApplicationSource,
    input: &ScenarioInput,
) -> Result<Vec<DomainLimits>, PlanBuildError> {
    let location = document.application.spot;
    let mut all = Vec::new();
    for (index, topology) in input.topologies.iter().enumerate() {
        let domains = match application {
            ApplicationSource::File { domains, .. } => domains[index].clone(),
            // The domains of generated services are the same in all repetitions.
            ApplicationSource::Generated(generated) => {
                let names = topology.matrix.names().iter().map(ToString::to_string);
                generated.domains(names.collect(), RandomStreams::new(0))
            }
        };
        let mut limits = match &document.application.value {
            ApplicationDocument::File(path) => {
                DomainLimits::parse(&path.display().to_string(), &input.read(path)?, &domains)
                    .map_err(|error| (location, PlanErrorKind::PointFile(error.to_string())))?
            }
            ApplicationDocument::Generated(_) => DomainLimits::default(),
        };
        limits
            .extend(&document.limits, &domains)
            .map_err(|(location, message)| (location, PlanErrorKind::Form(message)))?;
        if let Some(domain) = limits.breached(&domains.homes).first() {
            let name = &domains.names[*domain];
            let message = format!(
                "the initial services of domain {name} are beyond its limits; change `limits` or the services"
            );
            let location = document.limits.last().map_or(location, |entry| entry.spot);
            return Err((location, PlanErrorKind::Form(message)).into());
        }
        all.push(limits);
    }
    all.retain(|limits| !limits.is_empty());
    Ok(all)
}

/// Returns a message if the round trips are too long for managers to reach agreement.
fn too_far(topology: &Topology, timeout: Span) -> Option<String> {
    let matrix = &topology.matrix;
    let nodes = matrix.len();
    let name = &topology.name;
    // For each node, the round trips to all other nodes in ascending order.
    let trips: Vec<Vec<Rtt>> = (0..nodes)
        .map(|from| {
            let mut trips: Vec<Rtt> = (0..nodes)
                .filter(|to| *to != from)
                .map(|to| matrix.round_trip(from, to))
                .collect();
            trips.sort_unstable();
            trips
        })
        .collect();
    let longest = trips.iter().flatten().max()?;
    if *longest > MAX_ROUND_TRIP {
        return Some(format!(
            "topology {name} has round-trip times of up to {longest}, but managers lose contact above {MAX_ROUND_TRIP}"
        ));
    }
    // A majority needs replies from half of all domains besides the proposer.
    let majority = (nodes / 2).checked_sub(1)?;
    let votes = *trips.iter().filter_map(|trips| trips.get(majority)).min()?;
    (Span::from(votes) >= timeout).then(|| {
        format!(
            "timeout is {timeout}, but a vote in topology {name} takes at least {votes}, so no \
             proposal could pass; raise the timeout"
        )
    })
}

/// Parses an application file, whose domains must be the nodes of each topology.
fn file(
    path: &Path,
    location: YamlLocation,
    topologies: &[Topology],
    bytes: &[u8],
) -> Result<ApplicationSource, LocatedPlanError> {
    let mut domains = Vec::new();
    for topology in topologies {
        let names: Vec<String> = topology
            .matrix
            .names()
            .iter()
            .map(ToString::to_string)
            .collect();
        let parsed = DomainModel::parse(&path.display().to_string(), bytes, &names);
        domains
            .push(parsed.map_err(|error| (location, PlanErrorKind::PointFile(error.to_string())))?);
    }
    let name = path.file_name().unwrap_or_default();
    Ok(ApplicationSource::File {
        name: name.to_string_lossy().into_owned(),
        domains,
    })
}

/// Parses the manager that an event targets: `leader`, or the name of a node that all topologies
/// have.
fn who(
    name: &str,
    location: YamlLocation,
    topologies: &[Topology],
) -> Result<ManagerSelector, LocatedPlanError> {
    if name == "leader" {
        return Ok(ManagerSelector::Leader);
    }
    for topology in topologies {
        if topology
            .matrix
            .names()
            .iter()
            .all(|other| other.as_str() != name)
        {
            let known = format!(" in {}; name one of its nodes, or `leader`", topology.name);
            return Err(unknown(location, "node", name, known));
        }
    }
    match name.parse() {
        Ok(node) => Ok(ManagerSelector::Node(node)),
        Err(_) => Err(unknown(location, "node", name, String::new())),
    }
}
