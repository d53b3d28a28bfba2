//! Service placement as in TraDE and the network-aware scheduler study.
//!
//! A policy assigns services to nodes. Trials measure traffic cost, delay between services, node
//! utilization and the policy's running time.

mod anytime;
mod build_scenario;
mod compare_placements;
mod cost_history;
mod experiment_kind;
mod figures;
mod metrics;
mod plan_schema;
mod problem;
mod random_graph;
mod region_figures;
mod scenario_description;
mod solve;

pub(crate) use crate::node_capacities::NodeCapacities;
pub(crate) use compare_placements::compare;
pub(crate) use experiment_kind::PlacementReportParameters;
pub(crate) use experiment_kind::{KIND, program_seed};
pub use longhaul_application::ServiceGraph;
pub(crate) use metrics::{ALIKE_METRICS, METRICS};
pub(crate) use random_graph::RandomGraphSettings;

use longhaul_core::units::{Delay, Span};
use longhaul_policies::placement::problem::{ServiceIndex, Weights};

#[derive(Debug, Clone, PartialEq)]
pub struct PlacementScenario {
    pub services: ServiceSource,
    pub capacity: Capacity,
    pub start: InitialPlacement,
    /// Wall-clock time limit for a policy.
    pub time: Option<Span>,
    /// Cost of each overcommitted core, in kilobytes times milliseconds; `None` if capacities must
    /// not be exceeded.
    pub overload_price: Option<f64>,
    pub weights: Weights,
    /// True if traffic in each direction is weighted by the full round-trip time instead of the
    /// one-way delay.
    pub round_trips: bool,
    /// The delay between two services on the same node.
    pub same_node: Delay,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ServiceSource {
    /// A graph from a file.
    Graph {
        file: String,
        graph: ServiceGraph,
        /// The services that stay where they start.
        pinned: Vec<ServiceIndex>,
    },
    /// A random graph, different in each repetition.
    Generated(RandomGraphSettings),
    /// A group of identical services, like the pods of the network-aware scheduler study.
    Alike {
        counts: Vec<usize>,
        cpu: u64,
        /// Requested memory, in mebibytes.
        memory: u64,
        /// Traffic to each other service, in kilobytes.
        kilobytes: u32,
    },
}

#[derive(Debug, Clone, PartialEq)]
pub enum Capacity {
    Fixed(NodeCapacities),
    /// Each node's capacity is the total demand per node times this factor, but at least the demand
    /// of the largest service.
    Slack(f64),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InitialPlacement {
    /// Services start on the nodes in round-robin order.
    Spread,
    /// Each service starts on a random node.
    Random,
    /// Each service starts on a random node with enough free capacity, or on the emptiest node if
    /// there is none.
    Fitting,
    /// Only pinned services have a node at the start, which is that of `Spread`.
    Nowhere,
}

impl PlacementScenario {
    fn pinned(&self) -> &[ServiceIndex] {
        match &self.services {
            ServiceSource::Graph { pinned, .. } => pinned,
            ServiceSource::Generated(_) | ServiceSource::Alike { .. } => &[],
        }
    }

    /// Returns `true` if all services are identical members of one group.
    pub fn is_alike(&self) -> bool {
        matches!(self.services, ServiceSource::Alike { .. })
    }
}

#[cfg(test)]
mod tests;
