//! Failures of hosts and of the central scheduler.
//!
//! A failed host loses the requests that it holds and those that reach it. The central scheduler and
//! the sidecars notice a failure or repair after the same time, and avoid the hosts that they believe
//! to be down. While the central scheduler is down, its requests are lost. Nothing is retried.

use super::ChainsScenario;
use super::plan_schema::FailureDocument;
use crate::shared_plan_fields::unknown;
use longhaul_core::units::Moment;
use longhaul_core::yaml::YamlLocation;
use longhaul_experiment::kind_traits::Trial;
use longhaul_experiment::link_change_event::{EventPathEffect, LinkChangeEvent, PlanEvent};
use longhaul_experiment::plan::{LocatedPlanError, NodeDraw, ScenarioInput, out_of_range};
use longhaul_policies::chains::{Chooser, Draw, Seen};
use longhaul_sim::unit_interval;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum FailedPart {
    Scheduler,
    /// A number of random hosts. `draw` selects the random stream.
    Hosts {
        count: usize,
        draw: u64,
    },
    /// All hosts of a region.
    Region(String),
}

/// A failure, or its repair.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failure {
    part: FailedPart,
    is_repair: bool,
}

pub(super) enum ChainEvent {
    Link(LinkChangeEvent),
    Failure(Failure),
}

impl PlanEvent for ChainEvent {
    const TEMPORARY: &str = "`link` and `fail`";

    fn from_link(link: LinkChangeEvent) -> Self {
        Self::Link(link)
    }

    fn end(&mut self, _: usize) -> Option<Self> {
        let Self::Failure(Failure { part, .. }) = self else {
            return None;
        };
        let part = part.clone();
        Some(Self::Failure(Failure {
            part,
            is_repair: true,
        }))
    }

    fn on_paths(&mut self) -> EventPathEffect<'_> {
        match self {
            Self::Link(link) => EventPathEffect::Link(link),
            Self::Failure(_) => EventPathEffect::Nothing,
        }
    }
}

impl Failure {
    /// Builds the failure with the index `draw` in the timeline.
    pub(super) fn new(
        document: &FailureDocument,
        location: YamlLocation,
        draw: u64,
        plan: &ChainsScenario,
        input: &ScenarioInput,
    ) -> Result<Self, LocatedPlanError> {
        let part = match document {
            FailureDocument::Scheduler => FailedPart::Scheduler,
            FailureDocument::Hosts(count) => {
                if !(1..=plan.services * plan.replicas).contains(count) {
                    return Err(out_of_range(
                        location,
                        "hosts",
                        count,
                        "from 1 to services × replicas",
                    ));
                }
                input.draws(NodeDraw::Failures);
                FailedPart::Hosts {
                    count: *count,
                    draw,
                }
            }
            FailureDocument::Region(name) => {
                for topology in input.topologies {
                    let mut names = topology.matrix.names().iter().take(plan.replicas);
                    if names.all(|other| other.as_str() != name) {
                        let known = format!(" with hosts in {}", topology.name);
                        return Err(unknown(location, "region", name, known));
                    }
                }
                FailedPart::Region(name.clone())
            }
        };
        Ok(Self {
            part,
            is_repair: false,
        })
    }

    pub(super) fn describe(&self) -> String {
        let part = match &self.part {
            FailedPart::Scheduler => "the central scheduler".to_owned(),
            FailedPart::Hosts { count: 1, .. } => "a random host".to_owned(),
            FailedPart::Hosts { count, .. } => format!("{count} random hosts"),
            FailedPart::Region(name) => format!("the hosts of {name}"),
        };
        format!(
            "{} of {part}",
            if self.is_repair { "repair" } else { "failure" }
        )
    }

    /// Returns the indices of the affected parts: the hosts, followed by the scheduler.
    fn parts(&self, plan: &ChainsScenario, trial: &Trial) -> Vec<usize> {
        let hosts = plan.services * plan.replicas;
        let regions = trial.topology.matrix.names();
        match &self.part {
            FailedPart::Scheduler => vec![hosts],
            FailedPart::Region(name) => (0..hosts)
                .filter(|host| regions[host % plan.replicas % regions.len()].as_str() == name)
                .collect(),
            FailedPart::Hosts { count, draw } => {
                let mut rng = trial.layout.stream("failure", *draw);
                let mut all: Vec<usize> = (0..hosts).collect();
                for index in 0..*count {
                    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
                    // below the factor
                    let offset = (unit_interval(&mut rng) * (hosts - index) as f64) as usize;
                    all.swap(index, index + offset);
                }
                all.truncate(*count);
                all
            }
        }
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct PartState {
    /// The number of failures in force, as they may overlap.
    failures: u32,
    /// The number of failures that the schedulers know of.
    noticed: u32,
    last_repair: Option<Moment>,
}

/// The state of the hosts and the scheduler in a trial.
#[derive(Debug, Default)]
pub(super) struct PartStates {
    /// The parts that each event affects, with `true` for a repair.
    events: Vec<(bool, Vec<usize>)>,
    /// Empty in a plan without failures.
    states: Vec<PartState>,
}

impl PartStates {
    pub(super) fn new(plan: &ChainsScenario, trial: &Trial) -> Self {
        if plan.failures.is_empty() {
            return Self::default();
        }
        let failures = plan.failures.iter();
        Self {
            events: failures
                .map(|(_, failure)| (failure.is_repair, failure.parts(plan, trial)))
                .collect(),
            states: vec![PartState::default(); plan.services * plan.replicas + 1],
        }
    }

    pub(super) fn apply(&mut self, now: Moment, event: usize) {
        let (is_repair, parts) = &self.events[event];
        for part in parts {
            let state = &mut self.states[*part];
            if *is_repair {
                state.failures -= 1;
                state.last_repair = Some(now);
            } else {
                state.failures += 1;
            }
        }
    }

    /// Tells the schedulers of an event.
    pub(super) fn notice(&mut self, event: usize) {
        let (is_repair, parts) = &self.events[event];
        for part in parts {
            let noticed = &mut self.states[*part].noticed;
            *noticed = if *is_repair {
                *noticed - 1
            } else {
                *noticed + 1
            };
        }
    }

    /// Returns `true` if a part is down, or has been at any time after `since`.
    pub(super) fn was_down(&self, part: usize, since: Moment) -> bool {
        (self.states.get(part))
            .is_some_and(|state| state.failures > 0 || state.last_repair > Some(since))
    }

    /// Returns a function that tells whether a scheduler offers a replica of the service whose hosts
    /// are `hosts`. It offers all if it believes that none is up.
    pub(super) fn offers(
        &self,
        hosts: std::ops::Range<usize>,
    ) -> impl Fn(usize) -> bool + Copy + '_ {
        let states = self.states.get(hosts).unwrap_or_default();
        let has_choice = states.iter().any(|state| state.noticed == 0);
        move |replica| !has_choice || states[replica].noticed == 0
    }

    /// Lets a policy choose among the offered replicas of the service whose first host is `first`.
    pub(super) fn choose(
        &self,
        chooser: &mut dyn Chooser,
        first: usize,
        seen: &[Seen],
        draw: Draw,
    ) -> usize {
        if self.states.is_empty() {
            return chooser.choose(seen, draw);
        }
        let offers = self.offers(first..first + seen.len());
        let offered = seen
            .iter()
            .copied()
            .enumerate()
            .filter(|(replica, _)| offers(*replica));
        let (replicas, seen): (Vec<usize>, Vec<Seen>) = offered.unzip();
        replicas[chooser.choose(&seen, draw)]
    }
}
