//! [`Workload`]: the calls of an application's requests, and their load.

use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Rtt;

use super::RandomTime;
use crate::placement::problem::ServiceIndex;

/// The requests that an application serves.
#[derive(Debug, Clone, PartialEq)]
pub struct Workload {
    /// Requests per second of all kinds.
    pub rate: f64,
    pub requests: Vec<RequestTree>,
    /// The application's services, to which calls refer by index.
    pub services: Vec<ServiceReplicas>,
    /// The way to a service that is not listed here takes no time.
    pub clients: Vec<Clients>,
    /// True if a call goes to the nearest replica, and false if replicas take turns.
    pub routes_to_nearest: bool,
    /// The round trip within a node.
    pub local_rtt: Rtt,
}

/// One kind of request.
#[derive(Debug, Clone, PartialEq)]
pub struct RequestTree {
    /// The kind's share of all requests.
    pub share: f64,
    /// The client's call, followed by all others. A call refers only to later ones.
    pub calls: Vec<Call>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Call {
    /// Index into [`Workload::services`].
    pub to: usize,
    pub round_trips: f64,
    /// The time that the call computes.
    pub work: RandomTime,
    /// The time that it takes without a core, besides its own calls.
    pub wait: RandomTime,
    /// Sequential steps, each with the calls that start it at once.
    pub steps: Vec<Vec<usize>>,
    /// The calls of the same step that start when this one is answered.
    pub followers: Vec<usize>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceReplicas {
    /// The services of the placement problem that receive this service's calls.
    pub replicas: Vec<ServiceIndex>,
    /// The number of calls on which a replica can compute at once.
    pub cores: usize,
}

/// The clients of one service on one node.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Clients {
    /// Index into [`Workload::services`].
    pub service: usize,
    pub node: NodeIndex,
    /// A positive weight, relative to the service's other clients.
    pub weight: f64,
}

impl Workload {
    /// Returns the workload for a problem whose services and nodes have these new indices.
    #[must_use]
    pub fn renumbered(mut self, services: &[ServiceIndex], nodes: &[NodeIndex]) -> Self {
        for replica in self.services.iter_mut().flat_map(|it| &mut it.replicas) {
            *replica = services[*replica];
        }
        for clients in &mut self.clients {
            clients.node = nodes[clients.node];
        }
        self
    }
}
