//! Scheduler plug-ins of the network-aware scheduler study. They score nodes from 0 to 100 by CPU
//! usage, memory usage and the mean delay to the placed members of a service's group, or place a
//! whole group at once.
//!
//! Each [`Plugin`] is listed in [`PLUGINS`] and in the list of policies. It provides
//!
//! - a [`Scorer`] for the loop that takes services one by one
//!   ([`scheduling::schedule`](super::sequential_scheduling::schedule),
//!   [`OneByOne`](super::sequential_scheduling::OneByOne)), as kube-scheduler calls it, and
//! - a [`GroupScheduler`] that gives all services of a group their nodes at once ([`pending`],
//!   [`schedule_group`]).
//!
//! [`Objectives`] defines the score, and [`worth`] rates the placement of a whole group.
//!
//! The sum of the delays from each node to each group is cached, so the time per pod does not
//! depend on the size of its group. `cargo bench --bench scheduler_plugins` measures it.

pub(super) mod annealing;
pub(super) mod ant_colony;
pub(super) mod best_node;
mod group_evaluator;
pub(super) mod ilp;
pub(super) mod nsga2;
mod objectives;
mod parameters;
mod placer;
mod score_conversion;
#[cfg(test)]
mod tests;
pub mod tiered_scoring;

use super::problem::ServiceIndex;
use super::sequential_scheduling::{Cluster, Scorer};
use super::{Policy, Setting, TimeUp};
use longhaul_core::topology::NodeIndex;

pub use objectives::{Objectives, Parts};
pub use placer::{pending, schedule_group};

#[derive(Debug, Clone, Copy)]
pub struct Plugin {
    /// Name and parameters. The `mode` parameter selects the scorer or the group scheduler.
    pub policy: Policy,
    /// Creates the scorer for single services.
    pub scorer: fn(Setting) -> Box<dyn Scorer>,
    /// Creates the scheduler for whole groups.
    pub group: fn(Setting) -> Box<dyn GroupScheduler>,
}

/// All plug-ins. Add new ones here.
pub const PLUGINS: &[&Plugin] = &[
    &best_node::PLUGIN,
    &annealing::PLUGIN,
    &ant_colony::PLUGIN,
    &ilp::PLUGIN,
    &nsga2::PLUGIN,
    &tiered_scoring::PLUGIN,
];

pub fn find(name: &str) -> Option<&'static Plugin> {
    PLUGINS
        .iter()
        .copied()
        .find(|plugin| plugin.policy.name == name)
}

/// The nodes planned for a group of services.
#[derive(Debug, Clone, PartialEq)]
pub struct GroupPlan {
    /// The node of each requested service, or `None` if it fits nowhere. Capacities are respected.
    pub nodes: Vec<Option<NodeIndex>>,
    /// True if it is proven that no other plan has a higher [`worth`].
    pub proven: bool,
    /// Number of steps, ants or generations used.
    pub tried: u64,
    /// Number of services that were placed by the greedy fallback, because the group was too large
    /// or time ran out.
    pub makeshift: usize,
}

impl GroupPlan {
    /// Creates an unproven plan that did not use the fallback.
    fn new(nodes: Vec<Option<NodeIndex>>, tried: u64) -> Self {
        Self {
            nodes,
            proven: false,
            tried,
            makeshift: 0,
        }
    }
}

/// Places the services of a group at once.
pub trait GroupScheduler: Send {
    /// Plans nodes for `pods`, which are unplaced and of one group. If time runs out, returns the
    /// best plan so far, which may be the greedy one.
    fn plan(
        &mut self,
        cluster: &Cluster<'_>,
        pods: &[ServiceIndex],
        time_up: TimeUp<'_>,
    ) -> GroupPlan;
}

/// Scores a group's placement from 0 to 100: the mean over `pods` of their nodes' final resource
/// usage and their closeness to the rest of the group. Unplaced services are ignored.
pub fn worth(
    objectives: &Objectives,
    cluster: &Cluster<'_>,
    pods: &[ServiceIndex],
    nodes: &[Option<NodeIndex>],
) -> f64 {
    100.0
        * group_evaluator::GroupEvaluator::new(
            objectives,
            cluster,
            group_evaluator::settled(pods, nodes),
        )
        .worth()
}
