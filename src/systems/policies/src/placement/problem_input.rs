//! [`Draft`]: the input of a placement problem, before validation.

use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Delay;

use super::Objective;

/// Zero-based index of a service.
pub type ServiceIndex = usize;

/// Maximum number of services in a problem.
pub const MAX_SERVICES: usize = 100_000;

/// A resource that nodes provide, such as CPU.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resource {
    pub name: String,
    /// Amount that counts as one unit when shortages of different resources are summed, such as
    /// 1000 for CPU in millicores.
    pub unit: u64,
}

/// A service, which runs on one node. All its instances count as one, as in TraDE.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Service {
    pub name: String,
    pub demand: Vec<u64>,
    /// The nodes that the service may run on, or `None` for all. A single node pins the service.
    pub allowed: Option<Vec<NodeIndex>>,
    /// Current node; `None` for a new service.
    pub current: Option<NodeIndex>,
    /// ID of the service's group, for policies that keep a group's services close together (G(p) in
    /// the network-aware scheduler plug-ins).
    pub group: u32,
}

/// A node that services can run on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Host {
    pub name: NodeName,
    /// Total capacity by resource.
    pub capacity: Vec<u64>,
    /// Usage by workloads outside the problem. It must exclude the problem's own services, or
    /// staying in place would look like an overload.
    pub used: Vec<u64>,
}

/// Traffic between two services during the observation window: requests one way, responses the
/// other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Edge {
    /// Upstream service, which sends requests.
    pub from: ServiceIndex,
    /// Downstream service, which answers.
    pub to: ServiceIndex,
    /// Bytes of requests.
    pub request: u64,
    /// Bytes of responses.
    pub response: u64,
}

/// Weights of request and response traffic in the cost (`wf` and `wb`).
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Weights {
    pub request: f64,
    pub response: f64,
}

impl Default for Weights {
    /// Returns a weight of ½ for both directions. With symmetric delays, this gives the cost in
    /// equation (1) of the TraDE paper, with traffic ("stress") as in its equation (3).
    fn default() -> Self {
        Self {
            request: 0.5,
            response: 0.5,
        }
    }
}

/// The unvalidated input of a problem.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Draft {
    /// The resources, in the order in which capacities and demands list them.
    pub resources: Vec<Resource>,
    pub hosts: Vec<Host>,
    pub services: Vec<Service>,
    /// Traffic between services. Two edges between the same services add up.
    pub edges: Vec<Edge>,
    /// One-way delays, row by row: `delays[from * hosts + to]`.
    pub delays: Vec<Delay>,
    pub weights: Weights,
    pub objective: Objective,
}
