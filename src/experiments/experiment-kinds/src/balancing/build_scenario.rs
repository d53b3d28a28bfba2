//! Builds a [`BalancingScenario`] from its plan section and validates it against every topology.

use longhaul_core::topology::NodeName;
use longhaul_core::units::{Rtt, Span};
use longhaul_core::yaml::{Located, OneOrMany, YamlLocation};
use longhaul_dataplane::workload::load::RequestTrace;
use longhaul_network::intended::is_impairment_file;
use longhaul_policies::balance::Qos;

use super::measured_times::MeasuredTimes;
use super::plan_schema::{
    BalancingDocument, ClientGroupDocument, ClientsDocument, EventDocument, InstanceNodesDocument,
    InstancesDocument, PlanSections, ServiceDocument,
};
use super::{
    BalancingScenario, ClientGroup, ClientSettings, ConnectionMode, InstancePlacement,
    NodeSelection, QueueDiscipline, RequestSource, ServiceSettings, TimelineEvent, TracedRequest,
};
use crate::node_capacities::known;
use crate::node_selection::select;
use crate::shared_plan_fields::{
    MAX_DURATION, ServiceTimeDocument, bounded, cores, event_matrix, profile, service_time, trace,
    unknown, word,
};
use crate::timeline::timeline;
use longhaul_experiment::link_change_event::LinkChangeEvent;
use longhaul_experiment::plan::{
    LocatedPlanError, NodeDraw, PlanBuildError, PlanErrorKind, ScenarioInput, Topology, all, both,
    check_all, failure_of, out_of_range,
};

pub(super) const DISCIPLINES: [(&str, QueueDiscipline); 2] = [
    ("fifo", QueueDiscipline::Fifo),
    ("sharing", QueueDiscipline::Sharing),
];

pub(super) const CONNECTIONS: [(&str, ConnectionMode); 2] = [
    ("ready", ConnectionMode::Ready),
    ("opened", ConnectionMode::Opened),
];

/// Maximum number of clients per node in one `clients` entry or timeline event.
const MAX_CLIENTS: u32 = 10_000;

/// Builds the balancing scenario from a plan. Fails if it is invalid for any of the plan's
/// topologies.
pub(super) fn balancing(input: &ScenarioInput) -> Result<BalancingScenario, PlanBuildError> {
    let own: PlanSections = input.parse()?;
    let document = &own.balancing.value;
    let measured = match &document.service.time.value {
        ServiceTimeDocument::Measured(times) => Some(MeasuredTimes::read(times, input)?),
        _ => None,
    };
    let built = without_events(document, measured.as_ref(), input);
    // Events are validated even if the other fields are invalid.
    let end = built.as_ref().map_or(MAX_DURATION, |built| built.duration);
    let mut instances = match &document.instances.value {
        InstancesDocument::KCenter(document) => document.count,
        InstancesDocument::On(InstanceNodesDocument::Names(names)) => names.len(),
        InstancesDocument::On(InstanceNodesDocument::Instances(instances)) => instances.0.len(),
    };
    if instances == 0 {
        // The missing instances are already reported; avoid a further error for each event.
        instances = usize::MAX / 2;
    }
    let has_rate = document
        .clients
        .value
        .0
        .iter()
        .any(|entry| entry.rate.is_some());
    let events = timeline(input, &own.timeline, end, |event, location| {
        if matches!(event, EventDocument::Join(_)) && !has_rate {
            let what = "`clients` entry with a rate, which joining clients copy";
            return Err((location, PlanErrorKind::NoneOf(what)).into());
        }
        change(event, location, &mut instances, input)
    });
    let (built, events) = both(built, events)?;
    if matches!(
        built.instances,
        InstancePlacement::KCenter { first: None, .. }
    ) {
        input.draws(NodeDraw::Instances);
    }
    for (_, event) in &events {
        if let TimelineEvent::Join(group) | TimelineEvent::Leave(group) = event
            && matches!(group.nodes, NodeSelection::Drawn(_))
        {
            input.draws(NodeDraw::Clients);
        }
    }
    Ok(BalancingScenario { events, ..built })
}

/// Builds the scenario, leaving out its timeline events.
fn without_events(
    document: &BalancingDocument,
    measured: Option<&MeasuredTimes>,
    input: &ScenarioInput,
) -> Result<BalancingScenario, PlanBuildError> {
    let connections = || {
        word(
            document.connections.as_ref(),
            "connection mode",
            &CONNECTIONS,
        )
    };
    let independent = check_all([
        failure_of(times(document)),
        failure_of(window(document)),
        failure_of(service(&document.service, measured)),
        failure_of(instances(&document.instances, 1, input.topologies)),
        failure_of(connections()),
    ]);
    let end = times(document).map_or(MAX_DURATION, |(duration, _)| duration);
    let (clients, ()) = both(clients(&document.clients, end, input), independent)?;
    let (duration, warm_up) = times(document)?;
    let probe_every = document.probe_every.map(|text| text.0);
    let service = service(&document.service, measured)?;
    Ok(BalancingScenario {
        duration,
        warm_up,
        service,
        measured_times: measured.cloned(),
        instances: instances(&document.instances, service.cores, input.topologies)?,
        clients,
        qos: Qos {
            within: document.qos.within.0,
            at_least: document.qos.at_least.0.as_f64(),
            window: window(document)?,
        },
        timeout: document.timeout.map_or(Span::from_secs(1), |text| text.0),
        local_rtt: document
            .local_rtt
            .map_or(Rtt::from_micros(500), |text| text.0),
        connections: connections()?,
        probe_every: probe_every.map_or(Span::from_secs(5), |span| span.max(Span::from_millis(1))),
        events: Vec::new(),
    })
}

/// Returns the duration and the warm-up.
fn times(document: &BalancingDocument) -> Result<(Span, Span), LocatedPlanError> {
    let duration = bounded(
        &document.duration,
        "duration",
        (Span::from_millis(1), MAX_DURATION),
        "from 1ms to 1000000s",
    )?;
    match &document.warm_up {
        None => Ok((duration, Span::ZERO)),
        Some(at) if at.value.0 < duration => Ok((duration, at.value.0)),
        Some(at) => {
            let wanted = "shorter than the duration";
            Err(out_of_range(at.spot, "warmUp", &at.value.0, wanted))
        }
    }
}

fn window(document: &BalancingDocument) -> Result<Span, LocatedPlanError> {
    bounded(
        &document.qos.window,
        "window",
        (Span::from_secs(1), Span::from_secs(3_600)),
        "from 1s to 3600s",
    )
}

fn service(
    document: &ServiceDocument,
    measured: Option<&MeasuredTimes>,
) -> Result<ServiceSettings, PlanBuildError> {
    let discipline = word(document.discipline.as_ref(), "discipline", &DISCIPLINES);
    let time = measured.map_or_else(|| service_time(&document.time), |times| Ok(times.summary()));
    let ((time, cores), discipline) = both(both(time, cores(document.cores.as_ref())), discipline)?;
    Ok(ServiceSettings {
        time,
        cores,
        discipline,
    })
}

fn clients(
    at: &Located<OneOrMany<ClientsDocument>>,
    duration: Span,
    input: &ScenarioInput,
) -> Result<Vec<ClientSettings>, PlanBuildError> {
    if at.value.0.is_empty() {
        return Err((at.spot, PlanErrorKind::NoneOf("entry in `clients`")).into());
    }
    let entries = at
        .value
        .0
        .iter()
        .map(|document| entry(document, at.spot, duration, input));
    all(entries)
}

fn entry(
    document: &ClientsDocument,
    location: YamlLocation,
    duration: Span,
    input: &ScenarioInput,
) -> Result<ClientSettings, PlanBuildError> {
    let on = match &document.on {
        None => None,
        Some(at) if at.value.is_empty() => {
            return Err((at.spot, PlanErrorKind::NoneOf("node")).into());
        }
        Some(at) => {
            let mut nodes = Vec::new();
            for name in &at.value {
                nodes.extend(select(&name.value, name.spot, input.topologies)?);
            }
            Some(nodes)
        }
    };
    let is_timed = document.arrivals.is_some() || !document.stages.is_empty();
    match (&document.each, document.rate, &document.trace) {
        (Some(number), Some(rate), None) => {
            let kind = document.arrivals.as_ref();
            Ok(ClientSettings {
                on,
                each: each(number.value, number.spot)?,
                source: RequestSource::Drawn(profile(rate.0, kind, &document.stages, duration)?),
            })
        }
        (None, None, Some(file)) if !is_timed => {
            let (name, trace) = trace(file, &[], input)?;
            let clients = by_client(&trace);
            let number = u32::try_from(clients.len()).unwrap_or(u32::MAX);
            Ok(ClientSettings {
                on,
                each: each(number, file.spot)?,
                source: RequestSource::Traced {
                    file: name,
                    clients,
                },
            })
        }
        _ => Err((location, PlanErrorKind::Clients).into()),
    }
}

/// Groups the requests of a trace by client.
fn by_client(trace: &RequestTrace) -> Vec<Vec<TracedRequest>> {
    let mut clients: Vec<Vec<TracedRequest>> = Vec::new();
    for request in trace.slots() {
        let client = request.client as usize;
        if client >= clients.len() {
            clients.resize(client + 1, Vec::new());
        }
        clients[client].push(TracedRequest {
            at: request.at,
            work: request.work,
        });
    }
    clients
}

fn each(clients: u32, location: YamlLocation) -> Result<u32, LocatedPlanError> {
    if clients > MAX_CLIENTS {
        return Err(out_of_range(location, "each", &clients, "from 0 to 10000"));
    }
    Ok(clients)
}

/// Builds the instances. `default_cores` applies to those that do not set `cores`.
fn instances(
    at: &Located<InstancesDocument>,
    default_cores: usize,
    topologies: &[Topology],
) -> Result<InstancePlacement, LocatedPlanError> {
    match &at.value {
        InstancesDocument::On(document) => {
            let mut placed = Vec::new();
            match document {
                InstanceNodesDocument::Names(names) => {
                    for name in names {
                        let nodes = select(&name.value, name.spot, topologies)?;
                        placed.extend(nodes.into_iter().map(|node| (node, default_cores)));
                    }
                }
                InstanceNodesDocument::Instances(instances) => {
                    for (name, own) in &instances.0 {
                        let own = match &own.cores {
                            None => default_cores,
                            given => cores(given.as_ref())?,
                        };
                        let nodes = select(&name.value, name.spot, topologies)?;
                        placed.extend(nodes.into_iter().map(|node| (node, own)));
                    }
                    // Sort by name, because overrides and sweeps also sort the fields of a value.
                    placed.sort();
                }
            }
            if placed.is_empty() {
                return Err((at.spot, PlanErrorKind::NoneOf("instance")));
            }
            Ok(InstancePlacement::On(placed))
        }
        InstancesDocument::KCenter(document) => {
            let nodes = topologies.iter().map(|topology| topology.matrix.len());
            let count = document.count;
            if !(1..=nodes.min().unwrap_or(0)).contains(&count) {
                let wanted = "from 1 to the number of nodes";
                return Err(out_of_range(at.spot, "count", &count, wanted));
            }
            let first = match document.first.value.as_str() {
                "random" => None,
                name => Some(node(name, document.first.spot, topologies)?),
            };
            Ok(InstancePlacement::KCenter { count, first })
        }
    }
}

/// Parses a node name and checks that every topology has it.
fn node(
    name: &str,
    location: YamlLocation,
    topologies: &[Topology],
) -> Result<NodeName, LocatedPlanError> {
    let parsed: NodeName = name
        .parse()
        .map_err(|_| unknown(location, "node", name, String::new()))?;
    known(&parsed, location, topologies)?;
    Ok(parsed)
}

fn change(
    event: &EventDocument,
    location: YamlLocation,
    instances: &mut usize,
    input: &ScenarioInput,
) -> Result<TimelineEvent, PlanBuildError> {
    let topologies = input.topologies;
    Ok(match event {
        EventDocument::Join(document) => {
            TimelineEvent::Join(crowd(document, location, topologies)?)
        }
        EventDocument::Leave(document) => {
            TimelineEvent::Leave(crowd(document, location, topologies)?)
        }
        EventDocument::Add(name) => {
            *instances += 1;
            TimelineEvent::Add(node(name, location, topologies)?)
        }
        EventDocument::Remove(name) => TimelineEvent::Remove(instance(name, location, *instances)?),
        EventDocument::Fail(name) => TimelineEvent::Fail(instance(name, location, *instances)?),
        EventDocument::Cut(name) => {
            input.loses_packets();
            TimelineEvent::Cut(node(name, location, topologies)?)
        }
        EventDocument::Rejoin(name) => TimelineEvent::Rejoin(node(name, location, topologies)?),
        EventDocument::Matrix(path) if is_impairment_file(path) => {
            return Err((location, PlanErrorKind::EventImpairments).into());
        }
        EventDocument::Matrix(path) => TimelineEvent::Matrix(event_matrix(input, path, location)?),
        EventDocument::Link(rule) => TimelineEvent::Link(LinkChangeEvent::new(rule)),
    })
}

fn crowd(
    document: &ClientGroupDocument,
    location: YamlLocation,
    topologies: &[Topology],
) -> Result<ClientGroup, LocatedPlanError> {
    let each = each(document.each, location)?;
    let nodes = match (document.nodes, document.on.as_slice()) {
        (Some(count), []) if count > 0 => NodeSelection::Drawn(count),
        (None, names @ [_, ..]) => {
            let mut nodes = Vec::new();
            for name in names {
                nodes.extend(select(name, location, topologies)?);
            }
            NodeSelection::Named(nodes)
        }
        _ => {
            let problem = PlanErrorKind::NoneOf("node; write `nodes: 15` or `on: [a, b]`");
            return Err((location, problem));
        }
    };
    Ok(ClientGroup { nodes, each })
}

/// Parses an instance name such as `i3` into a zero-based index.
fn instance(
    name: &str,
    location: YamlLocation,
    instances: usize,
) -> Result<usize, LocatedPlanError> {
    let digits = name.strip_prefix('i').unwrap_or_default();
    match digits.parse::<usize>() {
        Ok(number) if (1..=instances).contains(&number) => Ok(number - 1),
        _ => {
            let known = format!("; the instances are i1 to i{instances}");
            Err(unknown(location, "instance", name, known))
        }
    }
}
