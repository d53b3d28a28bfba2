//! Request balancing as in QEdgeProxy.
//!
//! Clients send to their node's balancer, which forwards each request to an instance of the
//! service. The goal is that every client gets a required fraction of its requests answered in
//! time.

mod build_scenario;
mod detail_metrics;
mod experiment_kind;
mod figures;
mod lab;
mod measured_times;
mod metrics;
mod node_assignment;
mod plan_schema;
mod regret;
mod request_generator;
mod satisfaction_figure;
mod scenario_description;
mod simulate;
mod steps;
mod table_rows;

pub(crate) use experiment_kind::KIND;
pub use simulate::{PreparedTrial, simulate};

use self::measured_times::MeasuredTimes;
use crate::shared_plan_fields::ReplacementMatrix;
use longhaul_core::topology::NodeName;
use longhaul_core::units::{Moment, Rtt, Span};
use longhaul_dataplane::workload::{RateProfile, ServiceTime};
use longhaul_experiment::link_change_event::{EventPathEffect, LinkChangeEvent, PlanEvent};
use longhaul_policies::balance::Qos;

#[derive(Debug, Clone, PartialEq)]
pub struct BalancingScenario {
    /// Length of the period in which clients send requests.
    pub duration: Span,
    /// Initial period whose requests are excluded from the results.
    pub warm_up: Span,
    pub service: ServiceSettings,
    /// The measurements from which clients draw their service times. The time in `service` is then
    /// their [summary](MeasuredTimes::summary).
    measured_times: Option<MeasuredTimes>,
    pub instances: InstancePlacement,
    /// The initial client groups. A node hosts the clients of every group that applies to it.
    pub clients: Vec<ClientSettings>,
    /// Quality of service that every client needs.
    pub qos: Qos,
    pub timeout: Span,
    /// The round trip between a balancer and an instance of the same node.
    pub local_rtt: Rtt,
    pub connections: ConnectionMode,
    /// Interval at which balancers measure round trips.
    pub probe_every: Span,
    pub events: Vec<(Moment, TimelineEvent)>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ServiceSettings {
    /// Service time on one core.
    pub time: ServiceTime,
    pub cores: usize,
    pub discipline: QueueDiscipline,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConnectionMode {
    /// Requests never wait for a connection to be opened.
    Ready,
    /// A request that finds no idle connection opens one, which costs a round trip. The connection
    /// is reused after the response.
    Opened,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QueueDiscipline {
    /// First come, first served.
    Fifo,
    /// Processor sharing: all requests are served at once, with equal shares.
    Sharing,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InstancePlacement {
    /// Spread out by greedy k-center, starting at `first` or at a random node.
    KCenter {
        count: usize,
        first: Option<NodeName>,
    },
    /// Explicit `(node, cores)` pairs; a node may appear several times.
    On(Vec<(NodeName, usize)>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientSettings {
    /// Nodes that host these clients; `None` means all nodes.
    pub on: Option<Vec<NodeName>>,
    /// Initial number of clients on each node that hosts this group.
    pub each: u32,
    pub source: RequestSource,
}

/// The source of the clients' send times.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequestSource {
    Drawn(RateProfile),
    /// Replayed from a trace file, with one list of requests per client.
    Traced {
        file: String,
        clients: Vec<Vec<TracedRequest>>,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TracedRequest {
    pub at: Moment,
    /// Service time on one core, if the trace file specifies it.
    pub work: Option<Span>,
}

impl ClientSettings {
    /// Returns `true` if these clients run on `node`.
    fn are_on(&self, node: &NodeName) -> bool {
        self.on.as_ref().is_none_or(|names| names.contains(node))
    }
}

impl BalancingScenario {
    /// Returns the service parameters, with the core count of the instance at this zero-based
    /// index.
    fn service_of(&self, instance: usize) -> ServiceSettings {
        let own = match &self.instances {
            InstancePlacement::On(placed) => placed.get(instance).map(|(_, cores)| *cores),
            InstancePlacement::KCenter { .. } => None,
        };
        ServiceSettings {
            cores: own.unwrap_or(self.service.cores),
            ..self.service
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub enum TimelineEvent {
    Join(ClientGroup),
    /// Clients leave; on each node, those that joined last leave first.
    Leave(ClientGroup),
    Add(NodeName),
    /// The instance with this zero-based index is removed; it finishes its pending requests.
    Remove(usize),
    /// An instance fails and loses its pending requests.
    Fail(usize),
    /// A node is disconnected from the network. The balancers are not notified.
    Cut(NodeName),
    Rejoin(NodeName),
    Matrix(ReplacementMatrix),
    Link(LinkChangeEvent),
}

impl PlanEvent for TimelineEvent {
    fn from_link(link: LinkChangeEvent) -> Self {
        Self::Link(link)
    }

    fn on_paths(&mut self) -> EventPathEffect<'_> {
        match self {
            Self::Matrix(new) => EventPathEffect::Delays(new.matrices()),
            Self::Link(link) => EventPathEffect::Link(link),
            _ => EventPathEffect::Nothing,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientGroup {
    pub nodes: NodeSelection,
    /// Number of clients per node.
    pub each: u32,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeSelection {
    /// The given number of nodes, chosen at random.
    Drawn(usize),
    Named(Vec<NodeName>),
}

#[cfg(test)]
mod tests;
