//! Timeline events that act on programs, and validation of their order. Performs no I/O.

use std::collections::BTreeMap;
use std::fmt;

use super::fault::{Fault, FaultEffect, FaultKind, FaultTarget};
use super::node_command::{NodeCommand, nodes};
use super::{LongRunningProgram, ProgramsScenario};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Moment;
use longhaul_experiment::link_change_event::{EventPathEffect, LinkChangeEvent, PlanEvent};

#[derive(Debug, Clone)]
pub(super) enum TimelineEvent {
    Do(ProgramEvent),
    Run(NodeCommand, String),
    Link(Box<LinkChangeEvent>),
    /// Begins a fault. It has a number if an event ends it.
    Begin(Option<usize>, Fault),
    End(usize, Fault),
}

impl PlanEvent for TimelineEvent {
    const TEMPORARY: &str = "link, partition, kill, pause, powerLoss and skew";

    fn end(&mut self, number: usize) -> Option<Self> {
        let fault = match self {
            Self::Begin(_, fault) => fault.clone(),
            Self::Do(action) => action.as_fault()?,
            _ => return None,
        };
        *self = Self::Begin(Some(number), fault.clone());
        Some(Self::End(number, fault))
    }

    fn from_link(link: LinkChangeEvent) -> Self {
        Self::Link(Box::new(link))
    }

    fn on_paths(&mut self) -> EventPathEffect<'_> {
        match self {
            Self::Link(link) => EventPathEffect::Link(link),
            _ => EventPathEffect::Nothing,
        }
    }
}

/// An action on a program.
#[derive(Debug, Clone)]
pub(super) struct ProgramEvent {
    pub(super) kind: ActionKind,
    /// Index of the program in the plan's `start` section.
    pub(super) program: usize,
    /// The nodes to act on; `None` for all nodes that the program runs on.
    pub(super) on: Option<Vec<NodeName>>,
}

impl ProgramEvent {
    /// Returns the fault that undoes this action at its end. It has no victims if the action names
    /// no nodes.
    fn as_fault(&self) -> Option<Fault> {
        let effect = match self.kind {
            ActionKind::Kill => FaultEffect::Kill(self.program),
            ActionKind::Stop => FaultEffect::Pause(self.program),
            ActionKind::Continue | ActionKind::Start | ActionKind::Restart => return None,
        };
        let victims = self.on.iter().flatten().cloned().map(FaultTarget::Node);
        Some(Fault {
            effect,
            victims: victims.collect(),
        })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ActionKind {
    Kill,
    Stop,
    Continue,
    Start,
    /// `Kill`, unless the program is killed already, and then `Start`.
    Restart,
}

impl fmt::Display for ActionKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Kill => "kill",
            Self::Stop => "stop",
            Self::Continue => "continue",
            Self::Start => "start",
            Self::Restart => "restart",
        })
    }
}

impl ActionKind {
    /// Returns the program states in which the action is allowed, and the state that it leads to.
    pub(super) fn states(self) -> (&'static [ExpectedProgramState], ExpectedProgramState) {
        match self {
            Self::Kill => (
                &[ExpectedProgramState::Running, ExpectedProgramState::Stopped],
                ExpectedProgramState::Killed,
            ),
            Self::Stop => (
                &[ExpectedProgramState::Running],
                ExpectedProgramState::Stopped,
            ),
            Self::Continue => (
                &[ExpectedProgramState::Stopped],
                ExpectedProgramState::Running,
            ),
            Self::Restart => (
                &[
                    ExpectedProgramState::Running,
                    ExpectedProgramState::Stopped,
                    ExpectedProgramState::Killed,
                ],
                ExpectedProgramState::Running,
            ),
            Self::Start => (
                &[ExpectedProgramState::Killed],
                ExpectedProgramState::Running,
            ),
        }
    }
}

/// The states of a program, from the least to the most severe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(super) enum ExpectedProgramState {
    #[default]
    Running,
    Stopped,
    Killed,
}

impl ExpectedProgramState {
    /// Returns the next action on the way to the state `wanted`.
    pub(super) fn verb_toward(self, wanted: Self) -> Option<ActionKind> {
        match (self, wanted) {
            _ if self == wanted => None,
            // A program cannot start without running for a moment.
            (Self::Killed, Self::Stopped) => None,
            (Self::Killed, _) => Some(ActionKind::Start),
            (_, Self::Killed) => Some(ActionKind::Kill),
            (_, Self::Stopped) => Some(ActionKind::Stop),
            (_, Self::Running) => Some(ActionKind::Continue),
        }
    }

    const fn describe(self) -> &'static str {
        match self {
            Self::Running => "is running",
            Self::Stopped => "is stopped",
            Self::Killed => "is killed",
        }
    }
}

impl ProgramEvent {
    /// Returns the nodes that the action applies to.
    pub(super) fn nodes(
        &self,
        programs: &[LongRunningProgram],
        names: &[NodeName],
    ) -> Vec<NodeIndex> {
        match &self.on {
            Some(on) => nodes(Some(on), names),
            None => programs[self.program].command.nodes(names),
        }
    }
}

/// Finds the first event that is invalid for its program's state, and returns its time and an error
/// message.
pub(super) fn impossible(
    programs: &[LongRunningProgram],
    events: &[(Moment, TimelineEvent)],
    names: &[NodeName],
) -> Option<(Moment, String)> {
    let mut states: BTreeMap<(usize, NodeIndex), ExpectedProgramState> = BTreeMap::new();
    for (at, change) in events {
        if let TimelineEvent::Begin(_, fault) = change
            && let Some(message) = without_program(programs, fault)
        {
            return Some((*at, message));
        }
        let TimelineEvent::Do(action) = change else {
            continue;
        };
        let service = &programs[action.program];
        let own = service.command.nodes(names);
        let (before, after) = action.kind.states();
        for node in action.nodes(programs, names) {
            let kind = action.kind;
            let name = &service.name;
            let node_name = &names[node];
            if !own.contains(&node) {
                let message = format!(
                    "cannot {kind} {name} on {node_name}: the `start` section does not run it there"
                );
                return Some((*at, message));
            }
            let state = states.entry((action.program, node)).or_default();
            if !before.contains(state) {
                let is = state.describe();
                let remedy = if *state == ExpectedProgramState::Stopped {
                    "; `pause` and `stop` only freeze a program, so follow them with `resume`, or \
                     use `kill` before `start`"
                } else {
                    ""
                };
                let message =
                    format!("cannot {kind} {name} on {node_name}: it {is} at that time{remedy}");
                return Some((*at, message));
            }
            *state = after;
        }
    }
    None
}

/// Returns the kinds of the faults that begin in `events`.
pub(super) fn fault_kinds(events: &[(Moment, TimelineEvent)]) -> impl Iterator<Item = FaultKind> {
    events.iter().filter_map(|(_, change)| match change {
        TimelineEvent::Begin(_, fault) => Some(fault.kind()),
        _ => None,
    })
}

/// Returns an error message if a victim has no program that the fault could act on.
fn without_program(programs: &[LongRunningProgram], fault: &Fault) -> Option<String> {
    let (verb, affected) = match fault.effect {
        FaultEffect::Partition { .. } => return None,
        FaultEffect::Kill(program) => (Some(ActionKind::Kill), &programs[program..=program]),
        FaultEffect::Pause(program) => (Some(ActionKind::Stop), &programs[program..=program]),
        FaultEffect::PowerLoss | FaultEffect::Skew(_) => (None, programs),
    };
    fault.victims.iter().find_map(|victim| {
        let FaultTarget::Node(node) = victim else {
            return None;
        };
        let mut nodes = affected.iter().map(|service| service.command.on.as_ref());
        if nodes.any(|on| on.is_none_or(|on| on.contains(node))) {
            return None;
        }
        Some(match verb {
            Some(verb) => format!(
                "cannot {verb} {} on {node}: the `start` section does not run it there",
                affected[0].name
            ),
            None => format!(
                "{}: no program from `start` runs on {node}",
                fault.kind().noun()
            ),
        })
    })
}

impl TimelineEvent {
    pub(super) fn describe(&self, plan: &ProgramsScenario) -> String {
        let programs = &plan.start;
        match self {
            Self::Begin(_, fault) => fault.describe(programs, &plan.roles),
            Self::End(_, fault) => format!("end of {}", fault.describe(programs, &plan.roles)),
            Self::Run(command, text) => format!("{text}{}", on(command.on.as_deref())),
            Self::Link(link) => link.describe(),
            Self::Do(action) => {
                let name = &programs[action.program].name;
                format!("{} {name}{}", action.kind, on(action.on.as_deref()))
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
