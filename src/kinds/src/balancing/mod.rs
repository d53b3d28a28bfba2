//! Request balancing as in QEdgeProxy.
//!
//! Clients send to their node's balancer, which forwards each request to an instance of the
//! service. The goal is that every client gets a required fraction of its requests answered in
//! time.

mod build;
mod detail;
mod document;
mod figures;
mod kind;
mod lab;
mod layout;
mod regret;
mod sending;
mod simulate;
mod steps;
mod tables;
mod tally;
mod words;

pub(crate) use kind::KIND;
pub use simulate::{Ready, simulate};

use crate::fields::NewDelays;
use longhaul_core::topology::NodeName;
use longhaul_core::units::{Moment, Rtt, Span};
use longhaul_dataplane::workload::{Profile, ServiceTime};
use longhaul_experiment::link::{Event, Link, OnPaths};
use longhaul_policies::balance::Qos;

#[derive(Debug, Clone, PartialEq)]
pub struct Balancing {
    /// Length of the period in which clients send requests.
    pub duration: Span,
    /// Initial period whose requests are excluded from the results.
    pub warm_up: Span,
    pub service: Service,
    pub instances: Instances,
    /// The initial client groups. A node hosts the clients of every group that applies to it.
    pub clients: Vec<Clients>,
    /// Quality of service that every client needs.
    pub qos: Qos,
    pub timeout: Span,
    /// The round trip between a balancer and an instance of the same node.
    pub local_rtt: Rtt,
    pub connections: Connections,
    /// Interval at which balancers measure round trips.
    pub probe_every: Span,
    pub events: Vec<(Moment, Change)>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Service {
    /// Service time on one core.
    pub time: ServiceTime,
    pub cores: usize,
    pub discipline: Discipline,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Connections {
    /// Requests never wait for a connection to be opened.
    Ready,
    /// A request that finds no idle connection opens one, which costs a round trip. The connection
    /// is reused after the response.
    Opened,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Discipline {
    /// First come, first served.
    Fifo,
    /// Processor sharing: all requests are served at once, with equal shares.
    Sharing,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Instances {
    /// Spread out by greedy k-center, starting at `first` or at a node drawn from the topology's
    /// seed.
    KCenter {
        count: usize,
        first: Option<NodeName>,
    },
    /// Explicit `(node, cores)` pairs; a node may appear several times.
    On(Vec<(NodeName, usize)>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Clients {
    /// Nodes that host these clients; `None` means all nodes.
    pub on: Option<Vec<NodeName>>,
    /// Initial number of clients on each node that hosts this group.
    pub each: u32,
    pub source: Source,
}

/// The source of the clients' send times.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    Drawn(Profile),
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

impl Clients {
    /// Returns `true` if these clients run on `node`.
    fn are_on(&self, node: &NodeName) -> bool {
        self.on.as_ref().is_none_or(|names| names.contains(node))
    }
}

impl Balancing {
    /// Returns the service parameters, with the core count of the instance at this zero-based
    /// index.
    fn service_of(&self, instance: usize) -> Service {
        let own = match &self.instances {
            Instances::On(placed) => placed.get(instance).map(|(_, cores)| *cores),
            Instances::KCenter { .. } => None,
        };
        Service {
            cores: own.unwrap_or(self.service.cores),
            ..self.service
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    Join(Crowd),
    /// Clients leave; on each node, those that joined last leave first.
    Leave(Crowd),
    Add(NodeName),
    /// The instance with this zero-based index is removed; it finishes its pending requests.
    Remove(usize),
    /// An instance fails and loses its pending requests.
    Fail(usize),
    /// A node is disconnected from the network. The balancers are not notified.
    Cut(NodeName),
    Rejoin(NodeName),
    Matrix(NewDelays),
    Link(Link),
}

impl Event for Change {
    fn from_link(link: Link) -> Self {
        Self::Link(link)
    }

    fn on_paths(&mut self) -> OnPaths<'_> {
        match self {
            Self::Matrix(new) => OnPaths::Delays(&new.matrix),
            Self::Link(link) => OnPaths::Link(link),
            _ => OnPaths::Nothing,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Crowd {
    pub nodes: Nodes,
    /// Number of clients per node.
    pub each: u32,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Nodes {
    /// The given number of nodes, chosen at random using the topology's seed.
    Drawn(usize),
    Named(Vec<NodeName>),
}

#[cfg(test)]
mod tests;
