//! Timeline events that act on programs, and validation of their order. Performs no I/O.

use std::collections::BTreeMap;
use std::fmt;

use super::Service;
use super::command::{Command, nodes};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Moment;
use longhaul_experiment::link::{Event, Link, OnPaths};

#[derive(Debug, Clone)]
pub(super) enum Change {
    Do(Action),
    Run(Command, String),
    Link(Box<Link>),
}

impl Event for Change {
    fn from_link(link: Link) -> Self {
        Self::Link(Box::new(link))
    }

    fn on_paths(&mut self) -> OnPaths<'_> {
        match self {
            Self::Link(link) => OnPaths::Link(link),
            _ => OnPaths::Nothing,
        }
    }
}

/// An action on a program.
#[derive(Debug, Clone)]
pub(super) struct Action {
    pub(super) verb: Verb,
    /// Index of the program in the plan's `start` section.
    pub(super) program: usize,
    /// The nodes to act on; `None` for all nodes that the program runs on.
    pub(super) on: Option<Vec<NodeName>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verb {
    Kill,
    Stop,
    Continue,
    Start,
}

impl fmt::Display for Verb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Kill => "kill",
            Self::Stop => "stop",
            Self::Continue => "continue",
            Self::Start => "start",
        })
    }
}

impl Verb {
    /// Returns the program states in which the action is allowed, and the state that it leads to.
    fn states(self) -> (&'static [State], State) {
        match self {
            Self::Kill => (&[State::Running, State::Stopped], State::Killed),
            Self::Stop => (&[State::Running], State::Stopped),
            Self::Continue => (&[State::Stopped], State::Running),
            Self::Start => (&[State::Killed], State::Running),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum State {
    #[default]
    Running,
    Stopped,
    Killed,
}

impl State {
    const fn words(self) -> &'static str {
        match self {
            Self::Running => "runs",
            Self::Stopped => "is stopped",
            Self::Killed => "is killed",
        }
    }
}

impl Action {
    /// Returns the nodes that the action applies to.
    pub(super) fn nodes(&self, services: &[Service], names: &[NodeName]) -> Vec<NodeIndex> {
        match &self.on {
            Some(on) => nodes(Some(on), names),
            None => services[self.program].command.nodes(names),
        }
    }
}

/// Finds the first event that is invalid for its program's state, and returns its time and an error
/// message.
pub(super) fn impossible(
    services: &[Service],
    events: &[(Moment, Change)],
    names: &[NodeName],
) -> Option<(Moment, String)> {
    let mut states: BTreeMap<(usize, NodeIndex), State> = BTreeMap::new();
    for (at, change) in events {
        let Change::Do(action) = change else {
            continue;
        };
        let service = &services[action.program];
        let own = service.command.nodes(names);
        let (before, after) = action.verb.states();
        for node in action.nodes(services, names) {
            let verb = action.verb;
            let name = &service.name;
            let node_name = &names[node];
            if !own.contains(&node) {
                let message = format!("{verb} {name}: it is not started on {node_name}");
                return Some((*at, message));
            }
            let state = states.entry((action.program, node)).or_default();
            if !before.contains(state) {
                let is = state.words();
                let message = format!("{verb} {name}: on {node_name} it {is} then");
                return Some((*at, message));
            }
            *state = after;
        }
    }
    None
}

impl Change {
    pub(super) fn words(&self, services: &[Service]) -> String {
        match self {
            Self::Run(command, text) => format!("{text}{}", on(command.on.as_deref())),
            Self::Link(link) => link.words(),
            Self::Do(action) => {
                let name = &services[action.program].name;
                format!("{} {name}{}", action.verb, on(action.on.as_deref()))
            }
        }
    }
}

/// Formats nodes as a suffix such as ` on a, b`. Returns an empty string for `None`, which means
/// all nodes.
pub(super) fn on(nodes: Option<&[NodeName]>) -> String {
    nodes.map_or_else(String::new, |nodes| {
        let names: Vec<&str> = nodes.iter().map(NodeName::as_str).collect();
        format!(" on {}", names.join(", "))
    })
}
