//! Converts the `<dynamic>` section of a Kollaps topology into a sequence of steps, each with the
//! state of all paths.

use roxmltree::Node;

use super::{KollapsReader, LinkProperties, recognises};
use crate::csv::delay_cell::excerpt;
use crate::error::ReadError;
use crate::graph::parse_xml;
use crate::interpretation_notes::counted;
use crate::routes::LinkGraph;
use crate::topology::{
    ErrorAtLine, Link, LinkEffects, Topology, TopologyPaths, TopologyProblem, error,
};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::{Span, parse_time};

/// Maximum number of paths across all steps: enough for 400 changes of 100 nodes.
const MAX_PATHS: usize = 4_000_000;

/// The latest allowed event time, a year after the start.
const MAX_TIME: Span = Span::from_secs(366 * 86_400);

/// The state of a topology's paths over time, as a sequence of steps.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopologySchedule {
    pub steps: Vec<TopologyStep>,
    /// The time of the final event, if that event starts or stops a service after the last network
    /// change.
    pub until: Option<Span>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopologyStep {
    pub at: Span,
    /// Description of the change.
    pub name: String,
    pub paths: TopologyPaths,
}

/// A schedule, and the links of each step unless there are too many.
type ScheduleWithLinks = (TopologySchedule, Vec<Option<LinkGraph>>);

/// Parses the schedule of a Kollaps topology. Returns `None` for other formats.
pub fn parse_schedule(file: &str, text: &str) -> Result<Option<ScheduleWithLinks>, ReadError> {
    if !recognises(text) {
        return Ok(None);
    }
    let schedule = read(text).map_err(|failure| error(file, failure))?;
    Ok(Some(schedule))
}

fn read(text: &str) -> Result<ScheduleWithLinks, ErrorAtLine> {
    let document = parse_xml(text)?;
    let reader = KollapsReader::new(text, document.root_element())?;
    let mut events = Vec::new();
    for element in reader.elements("schedule") {
        events.push(event(&reader, element)?);
    }
    events.sort_by_key(|event| event.at);
    let last = events.last().map(|event| event.at);
    let all = events.len();
    events.retain(|event| event.action != EventAction::Process);
    let processes = all - events.len();

    let mut topology = reader.topology()?;
    if processes > 0 {
        topology.remarks.push(format!(
            "ignored {} starting or stopping services, since a replay changes only the network",
            counted(processes, "event")
        ));
    }
    let mut network = TopologyState::new(topology);
    let instants = events.chunk_by(|a, b| a.at == b.at);
    network.check_size(instants.clone().count() + 1)?;

    let mut steps = Vec::new();
    if events.first().is_none_or(|event| event.at > Span::ZERO) {
        steps.push(network.step(Span::ZERO, "start".to_owned())?);
    }
    for instant in instants {
        for event in instant {
            network
                .apply(event)
                .map_err(|problem| (event.line, problem.into()))?;
        }
        steps.push(network.step(instant[0].at, name(instant))?);
    }
    let (mut steps, links): (Vec<_>, _) = steps.into_iter().unzip();
    if let Some(note) = network.check_components()? {
        steps[0].paths.matrix.remark(note);
    }
    let until = last.filter(|last| steps.last().is_some_and(|step| step.at < *last));
    Ok((TopologySchedule { steps, until }, links))
}

/// One event in the `<dynamic>` section of a Kollaps topology.
struct ScheduleEvent {
    at: Span,
    line: u64,
    /// A description of the affected link or node.
    subject: String,
    action: EventAction,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum EventAction {
    Change([NodeIndex; 2], LinkProperties),
    LinkJoins([NodeIndex; 2], LinkProperties),
    LinkLeaves([NodeIndex; 2]),
    /// Brings all links of a node up (`true`) or down.
    Node(NodeIndex, bool),
    /// A service's process starts or stops, which does not change the network.
    Process,
}

fn event<'a>(
    reader: &KollapsReader<'a, '_>,
    element: Node<'a, '_>,
) -> Result<ScheduleEvent, ErrorAtLine> {
    let line = reader.lines.line(element);
    let at = instant(element).map_err(|problem| (line, problem.into()))?;
    let action = element.attribute("action");
    if let (Some(origin), Some(dest)) = (element.attribute("origin"), element.attribute("dest")) {
        let ends = reader.ends(element)?;
        let changes = LinkProperties::read(element).map_err(|problem| (line, problem))?;
        let action = match action {
            None => EventAction::Change(ends, changes),
            Some("join") => EventAction::LinkJoins(ends, changes),
            Some("leave") => EventAction::LinkLeaves(ends),
            Some(other) => return Err((line, TopologyProblem::Action(excerpt(other)).into())),
        };
        let subject = format!("{} → {}", excerpt(origin), excerpt(dest));
        return Ok(ScheduleEvent {
            at,
            line,
            subject,
            action,
        });
    }
    let (Some(name), Some(action)) = (element.attribute("name"), action) else {
        return Err((line, TopologyProblem::NoSubject.into()));
    };
    let index = reader.node_table.find(name);
    if index.is_none() && !reader.unlinked.contains(&name) {
        return Err((line, TopologyProblem::UnknownSubject(excerpt(name)).into()));
    }
    let is_bridge = index.is_some_and(|index| index >= reader.hosts);
    let action = match (action, index) {
        ("join", Some(index)) if is_bridge => EventAction::Node(index, true),
        ("leave", Some(index)) if is_bridge => EventAction::Node(index, false),
        ("disconnect" | "reconnect", Some(_)) if reader.replicated().contains(&name) => {
            return Err((line, TopologyProblem::Replicas(excerpt(name)).into()));
        }
        ("reconnect", Some(index)) if !is_bridge => EventAction::Node(index, true),
        ("disconnect", Some(index)) if !is_bridge => EventAction::Node(index, false),
        ("join" | "leave" | "crash", _) if !is_bridge => EventAction::Process,
        (other, _) => return Err((line, TopologyProblem::Action(excerpt(other)).into())),
    };
    let subject = excerpt(name);
    Ok(ScheduleEvent {
        at,
        line,
        subject,
        action,
    })
}

/// Parses an event's `time`, by default in seconds from the start.
fn instant(element: Node<'_, '_>) -> Result<Span, TopologyProblem> {
    let text = element.attribute("time").ok_or(TopologyProblem::Missing {
        element: "a schedule entry",
        key: "time",
    })?;
    let ns = parse_time(text, Some(1_000_000_000)).ok();
    let at = ns
        .and_then(|ns| u64::try_from(ns).ok())
        .map(Span::from_nanos);
    at.filter(|at| *at <= MAX_TIME)
        .ok_or_else(|| TopologyProblem::Value {
            text: excerpt(text),
            what: "a Kollaps time; write seconds from the start, at most 366 days",
        })
}

/// Describes a group of simultaneous events.
fn name(events: &[ScheduleEvent]) -> String {
    let first = &events[0];
    let what = match first.action {
        EventAction::Change(..) => "changes",
        EventAction::LinkJoins(..) | EventAction::Node(_, true) => "joins",
        _ => "leaves",
    };
    match events.len() {
        1 => format!("{} {what}", first.subject),
        several => format!("{} {what}, and {} more", first.subject, several - 1),
    }
}

/// The state of the network at one point in time.
struct TopologyState {
    topology: Topology,
    /// All links, each with a flag that is `true` if the link is up.
    links: Vec<(Link, bool)>,
    /// For each node or bridge, `true` if it is connected.
    is_node_up: Vec<bool>,
    /// For each path, `true` if it has had a route at any time.
    was_reachable: Vec<bool>,
}

impl TopologyState {
    fn new(mut topology: Topology) -> Self {
        let links = std::mem::take(&mut topology.links).into_iter();
        Self {
            links: links.map(|link| (link, true)).collect(),
            is_node_up: vec![true; topology.names.len()],
            was_reachable: vec![false; topology.hosts * topology.hosts],
            topology,
        }
    }

    /// Rejects a schedule whose steps would not fit in memory.
    fn check_size(&self, steps: usize) -> Result<(), ErrorAtLine> {
        let nodes = self.topology.hosts;
        if steps.saturating_mul(nodes * nodes) <= MAX_PATHS {
            return Ok(());
        }
        let most = MAX_PATHS;
        Err((
            0,
            TopologyProblem::TooManySteps { steps, nodes, most }.into(),
        ))
    }

    fn apply(&mut self, event: &ScheduleEvent) -> Result<(), TopologyProblem> {
        match event.action {
            EventAction::Change(ends, changes) => {
                self.change(ends, |before| changes.there(before))?;
                if changes.download.is_some() {
                    let [from, to] = ends;
                    self.change([to, from], |before| changes.back(before))?;
                }
            }
            EventAction::LinkLeaves(ends) => {
                self.find(ends, true)?.for_each(|(_, is_up)| *is_up = false);
            }
            EventAction::LinkJoins(ends, changes) => self.join(ends, changes, event.line)?,
            EventAction::Node(node, is_node_up) => self.is_node_up[node] = is_node_up,
            EventAction::Process => {}
        }
        Ok(())
    }

    /// Returns the links from `from` to `to` that are up if `up` is `true`, or down otherwise.
    /// Fails if there are none.
    fn find(
        &mut self,
        [from, to]: [NodeIndex; 2],
        up: bool,
    ) -> Result<impl Iterator<Item = &mut (Link, bool)>, TopologyProblem> {
        let is_meant =
            move |(link, is_up): &(Link, bool)| [link.from, link.to] == [from, to] && *is_up == up;
        if !self.links.iter().any(is_meant) {
            return Err(TopologyProblem::NoLink {
                from: self.topology.names[from].to_string(),
                to: self.topology.names[to].to_string(),
            });
        }
        Ok(self.links.iter_mut().filter(move |link| is_meant(link)))
    }

    fn change(
        &mut self,
        ends: [NodeIndex; 2],
        changed: impl Fn(LinkEffects) -> LinkEffects,
    ) -> Result<(), TopologyProblem> {
        for (link, _) in self.find(ends, true)? {
            link.effects = changed(link.effects);
        }
        Ok(())
    }

    /// Restores a removed link, or adds a new one.
    fn join(
        &mut self,
        ends: [NodeIndex; 2],
        changes: LinkProperties,
        line: u64,
    ) -> Result<(), TopologyProblem> {
        if let Ok(links) = self.find(ends, false) {
            for (link, is_up) in links {
                link.effects = changes.there(link.effects);
                *is_up = true;
            }
            return Ok(());
        }
        if changes.latency.is_none() {
            return Err(TopologyProblem::Missing {
                element: "a new link",
                key: "latency",
            });
        }
        let [from, to] = ends;
        let effects = changes.there(LinkEffects::default());
        self.links.push((
            Link {
                from,
                to,
                effects,
                line,
            },
            true,
        ));
        if changes.download.is_some() {
            let effects = changes.back(LinkEffects::default());
            let [to, from] = ends;
            self.links.push((
                Link {
                    from,
                    to,
                    effects,
                    line,
                },
                true,
            ));
        }
        Ok(())
    }

    fn step(
        &mut self,
        at: Span,
        name: String,
    ) -> Result<(TopologyStep, Option<LinkGraph>), ErrorAtLine> {
        self.topology.links = self
            .links
            .iter()
            .filter(|(traffic, is_up)| {
                *is_up && self.is_node_up[traffic.from] && self.is_node_up[traffic.to]
            })
            .map(|(link, _)| *link)
            .collect();
        let routes = self.topology.routes();
        for (was_reachable, route) in self.was_reachable.iter_mut().zip(&routes.effects) {
            *was_reachable |= route.is_some();
        }
        let paths = self.topology.resolved(&routes)?;
        Ok((
            TopologyStep { at, name, paths },
            self.topology.graph(&routes),
        ))
    }

    /// Checks the paths that never have a route, and returns a note on them.
    fn check_components(mut self) -> Result<Option<String>, ErrorAtLine> {
        let hosts = self.topology.hosts;
        let unreachable = (0..hosts * hosts)
            .filter(|index| !self.was_reachable[*index])
            .map(|index| (index / hosts, index % hosts))
            .collect();
        self.topology.links = self.links.into_iter().map(|(link, _)| link).collect();
        self.topology.check_components(&unreachable)
    }
}
