//! Experiments in which domain managers vote on service migrations, as in the DREAMS paper.
//!
//! Trials measure the final placement, the duration of votes and the cost of failures.

mod build_scenario;
mod decision_order;
mod experiment_kind;
mod figures;
mod interruptions;
mod lab;
mod manager_group;
mod metrics;
mod placement_figure;
mod plan_schema;
mod policy;
mod random_application;
mod scenario_description;
mod simulate;

pub use build_scenario::MAX_DOMAINS;
pub(crate) use experiment_kind::KIND;
pub(crate) use metrics::metrics;
pub use policy::POLICIES;

use serde::Deserialize;

use longhaul_consensus::{DomainLimits, DomainModel};
use longhaul_core::topology::NodeName;
use longhaul_core::units::{Moment, Span};
use longhaul_experiment::kind_traits::Trial;
use longhaul_experiment::link_change_event::{EventPathEffect, LinkChangeEvent, PlanEvent};

/// Name of this kind's section in a plan.
const NAME: &str = "domains";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DomainsScenario {
    pub application: ApplicationSource,
    /// Time during which managers run.
    pub duration: Span,
    /// Interval at which the leader makes proposals.
    pub every: Span,
    pub timeout: Span,
    /// Number of seed managers, whose addresses every manager knows. The others are discovered by
    /// gossip. `None` means that all are seeds.
    pub seeds: Option<usize>,
    /// Simulated time to write a record to disk. Testbeds use the real disk.
    pub disk: Span,
    pub events: Vec<(Moment, TimelineEvent)>,
    /// The limits on each topology; empty if there are none.
    pub(crate) limits: Vec<DomainLimits>,
}

impl DomainsScenario {
    fn limits(&self, trial: &Trial) -> DomainLimits {
        self.limits
            .get(trial.id.topology)
            .cloned()
            .unwrap_or_default()
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ApplicationSource {
    File {
        name: String,
        /// The services for each topology, since topologies number their nodes differently.
        domains: Vec<DomainModel>,
    },
    /// Random services, different in each repetition.
    Generated(RandomApplication),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RandomApplication {
    /// Number of services per domain.
    pub each: usize,
    /// Number of random affinities generated per service.
    pub links: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TimelineEvent {
    /// A manager is killed.
    Fail(ManagerSelector),
    /// A manager restarts with its persisted state.
    Restart(ManagerSelector),
    /// All packets to and from a manager are dropped.
    Cut(ManagerSelector),
    Rejoin(ManagerSelector),
    Link(LinkChangeEvent),
}

impl PlanEvent for TimelineEvent {
    fn from_link(link: LinkChangeEvent) -> Self {
        Self::Link(link)
    }

    fn on_paths(&mut self) -> EventPathEffect<'_> {
        match self {
            Self::Link(link) => EventPathEffect::Link(link),
            _ => EventPathEffect::Nothing,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ManagerSelector {
    /// The current leader. In restart and rejoin events, it means the manager that most recently
    /// failed or was cut off.
    Leader,
    Node(NodeName),
}

#[cfg(test)]
mod tests;
