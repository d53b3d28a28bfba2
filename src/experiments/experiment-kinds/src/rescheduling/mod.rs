//! Experiments that reschedule a running application, as in the TraDE paper.
//!
//! An application's services call each other while delays change. When responses get too slow, a
//! policy computes a new placement, and services move under load.

mod build_scenario;
mod client_nodes;
mod cluster;
mod experiment_kind;
mod figures;
mod initial_placement;
mod lab;
mod load_test;
mod metrics;
mod migration;
mod observed_workload;
mod placement_table;
mod plan_schema;
mod replica_traffic;
mod request_generator;
mod rescheduler;
mod scenario_description;
mod service_layout;
mod service_times;
mod simulate;
mod trial_driver;

pub(crate) use experiment_kind::KIND;
pub(crate) use load_test::LoadTest;
pub(crate) use service_layout::ServiceLayout;

pub(crate) use crate::node_capacities::NodeCapacities;
use crate::shared_plan_fields::ReplacementMatrix;
use longhaul_application::{CallTimes, ServiceGraph};
use longhaul_core::units::{Delay, Moment, Probability, Rtt, Span};
use longhaul_dataplane::workload::load::RequestTrace;
use longhaul_dataplane::workload::{RateProfile, ServiceTime};
use longhaul_experiment::link_change_event::{EventPathEffect, LinkChangeEvent, PlanEvent};
use longhaul_matrix::{DelayMatrix, MAX_DELAY};
use longhaul_policies::placement::problem::ServiceIndex;
use longhaul_policies::placement::trade::rescheduling_trigger::Rule;

#[derive(Debug, Clone, PartialEq)]
pub struct ReschedulingScenario {
    /// Length of the period in which requests are sent.
    pub duration: Span,
    /// Initial period that is excluded from the results.
    pub warm_up: Span,
    pub file: String,
    pub application: ServiceGraph,
    /// Text of the application file, which is passed to the service processes on a testbed.
    pub text: String,
    pub capacities: NodeCapacities,
    /// Services that do not move.
    pub pinned: Vec<ServiceIndex>,
    pub initial: InitialPlacement,
    pub load: Load,
    /// Processing time of a request at a service, excluding the calls that the service makes.
    pub time: ServiceTime,
    pub cores: usize,
    pub timeout: Span,
    /// The round trip between services on the same node.
    pub local_rtt: Rtt,
    /// Time until a new instance answers. On a testbed, an instance may need longer.
    pub start_time: Span,
    /// The conditions that trigger a new placement.
    pub trigger: TriggerSettings,
    pub changes: Vec<(Moment, TimelineEvent)>,
    pub(crate) layout: ServiceLayout,
    pub(crate) load_test: LoadTest,
    /// True if the cluster's controller decides. Its trigger ignores timeouts, and its policies do
    /// not see the clients.
    pub(crate) is_in_cluster: bool,
    /// Times that calls take besides their processing, and the share of them that needs a core.
    pub(crate) call_times: CallTimes,
    pub(crate) cpu_share: Probability,
    /// True if the plan varies the load, although no call computes.
    pub(crate) ignores_load: bool,
    /// The application's own weight of each kind of request.
    pub(crate) weights: Vec<u32>,
    /// True if the application's round trips are not measured.
    pub(crate) is_estimate: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub enum TimelineEvent {
    Delays(ReplacementMatrix),
    /// Makes the next new instance of a service fail before it receives any requests.
    FailMove(ServiceIndex),
    Link(LinkChangeEvent),
}

impl PlanEvent for TimelineEvent {
    fn from_link(link: LinkChangeEvent) -> Self {
        Self::Link(link)
    }

    fn on_paths(&mut self) -> EventPathEffect<'_> {
        match self {
            Self::Delays(new) => EventPathEffect::Delays(new.matrices()),
            Self::Link(link) => EventPathEffect::Link(link),
            Self::FailMove(_) => EventPathEffect::Nothing,
        }
    }
}

impl ReschedulingScenario {
    /// Returns `true` if a request that is sent at `sent` belongs to the load test.
    fn is_load_test(&self, sent: Moment) -> bool {
        sent >= Moment::START + self.duration
    }

    fn path_changes(&self) -> impl Iterator<Item = Moment> {
        path_changes(&self.changes)
    }

    /// Returns the delay assumed for an unreachable path: half the clients' timeout.
    fn unreachable(&self) -> Delay {
        Delay::from_nanos(self.timeout.as_nanos() / 2).min(MAX_DELAY)
    }
}

/// Returns the delay matrices among `changes`, with their labels.
pub(crate) fn later_delays(changes: &[(Moment, TimelineEvent)]) -> Vec<(String, &DelayMatrix)> {
    changes
        .iter()
        .filter_map(|(at, change)| match change {
            TimelineEvent::Delays(new) => {
                Some((format!("{}, from {at} on", new.label()), &new.matrix))
            }
            _ => None,
        })
        .collect()
}

/// Returns the times at which delays or links change, in order.
pub(crate) fn path_changes(changes: &[(Moment, TimelineEvent)]) -> impl Iterator<Item = Moment> {
    changes.iter().filter_map(|(at, change)| match change {
        TimelineEvent::Delays(_) | TimelineEvent::Link(_) => Some(*at),
        TimelineEvent::FailMove(_) => None,
    })
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InitialPlacement {
    /// Services are placed one at a time, as the Kubernetes scheduler places pods.
    Kubernetes,
    /// Services start on the nodes in round-robin order.
    Spread,
    /// Each service starts on a random node.
    Random,
}

/// The clients' requests. By default, clients run on the initial node of a request's entry service.
#[derive(Debug, Clone, PartialEq)]
pub struct Load {
    pub source: RequestSource,
    /// Fraction of requests of each kind, in the order in which the application defines the kinds.
    pub mix: Vec<f64>,
}

/// How the send times of requests are determined.
#[derive(Debug, Clone, PartialEq)]
pub enum RequestSource {
    Drawn(RateProfile),
    /// Replayed from a trace file, which may also give each request's kind.
    Traced {
        file: String,
        trace: RequestTrace,
    },
}

/// Settings for monitoring the application and triggering a new placement.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct TriggerSettings {
    pub every: Span,
    /// Sliding window over which requests and traffic are counted.
    pub window: Span,
    pub rule: Rule,
    /// The unit in which traffic is passed to policies.
    pub traffic: TrafficUnit,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TrafficUnit {
    /// Traffic is measured in bytes, as in the TraDE paper.
    Bytes,
    /// Traffic is measured in calls. Each call costs one round trip, regardless of its size.
    Calls,
}

#[cfg(test)]
mod client_tests;
#[cfg(test)]
mod cpu_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod transfer_tests;
