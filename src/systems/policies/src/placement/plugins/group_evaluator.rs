//! [`GroupEvaluator`]: incremental evaluation of a group's placement.
//!
//! Trying a move takes O(1), applying it O(nodes).

use crate::placement::problem::ServiceIndex;
use crate::placement::sequential_scheduling::Cluster;
use crate::placement::{Loads, Problem};
use longhaul_core::topology::NodeIndex;

use super::objectives::{NormalisedWeights, Objectives, highest};

/// A tentative placement of a group of services, with all other services fixed.
///
/// Its score (`worth`) is the mean, over the services being placed, of their node's weighted final
/// usage and of their mean latency benefit (a score that falls with delay) towards the rest of the
/// group. With a linear benefit function, this equals the mean node score once the whole group is
/// placed. With an exponential one, it uses the mean of the benefits rather than the benefit of the
/// mean delay.
#[derive(Debug, Clone)]
pub(super) struct GroupEvaluator<'a> {
    objectives: Objectives,
    weights: NormalisedWeights,
    problem: &'a Problem,
    pods: Vec<ServiceIndex>,
    nodes: Vec<NodeIndex>,
    loads: Loads<'a>,
    /// Number of pods on each node.
    counts: Vec<usize>,
    /// Number of other pods in each pod's group.
    others: usize,
    /// For each node, the sum of the latency scores from that node to all group members.
    outgoing: Vec<f64>,
    /// For each node, the sum of the latency scores from the pods being placed to that node.
    incoming: Vec<f64>,
}

impl<'a> GroupEvaluator<'a> {
    /// Creates the state for pods on the given nodes. The pods must be of one group and not yet
    /// placed in `cluster`.
    pub(super) fn new(
        objectives: &Objectives,
        cluster: &Cluster<'a>,
        placed: impl Iterator<Item = (ServiceIndex, NodeIndex)>,
    ) -> Self {
        let problem = cluster.problem();
        let (pods, nodes): (Vec<ServiceIndex>, Vec<NodeIndex>) = placed.unzip();
        let zeros = vec![0.0; problem.hosts().len()];
        let peers = pods.first().map_or(0, |pod| cluster.peers(*pod));
        let mut evaluator = Self {
            objectives: *objectives,
            weights: objectives.weighing(problem),
            problem,
            loads: cluster.loads().clone(),
            counts: vec![0; zeros.len()],
            others: (pods.len() + peers).saturating_sub(1),
            outgoing: zeros.clone(),
            incoming: zeros,
            pods,
            nodes,
        };
        if let Some(group) = evaluator
            .pods
            .first()
            .map(|pod| problem.services()[*pod].group)
        {
            let members = cluster
                .placed()
                .filter(|(service, _)| problem.services()[*service].group == group);
            members.for_each(|(_, node)| evaluator.update_outgoing(node, 1.0));
        }
        for index in 0..evaluator.pods.len() {
            let node = evaluator.nodes[index];
            evaluator
                .loads
                .add(node, problem.demand(evaluator.pods[index]));
            evaluator.counts[node] += 1;
            evaluator.update_outgoing(node, 1.0);
            evaluator.update_incoming(node, 1.0);
        }
        evaluator
    }

    /// Returns the node of each pod.
    pub(super) fn nodes(&self) -> &[NodeIndex] {
        &self.nodes
    }

    /// Returns the total overload in resource units.
    pub(super) fn excess(&self) -> f64 {
        self.loads.excess()
    }

    /// Returns `true` if a pod may move to `to` and fits there. Returns `false` for its current
    /// node.
    pub(super) fn fits(&self, index: usize, to: NodeIndex) -> bool {
        let pod = self.pods[index];
        self.nodes[index] != to
            && self.problem.allows(pod, to)
            && self.loads.has_room(to, self.problem.demand(pod))
    }

    /// Computes the group's score from scratch, from 0 to 1.
    pub(super) fn worth(&self) -> f64 {
        let [cpu, memory, latency] = self.parts();
        self.weights.resources([cpu, memory]) + self.weights.latency * latency
    }

    /// Returns the mean CPU, memory and latency terms, each from 0 to 1.
    pub(super) fn parts(&self) -> [f64; 3] {
        if self.pods.is_empty() {
            return [0.0, 0.0, 1.0];
        }
        let count = self.pods.len() as f64;
        let none = vec![0; self.problem.resources().len()];
        let mut sums = [0.0; 2];
        for (node, here) in self.counts.iter().enumerate() {
            if *here == 0 {
                continue;
            }
            let [cpu, memory] =
                self.objectives
                    .usages(&self.weights, &self.loads, self.problem, node, &none);
            sums[0] += *here as f64 * cpu;
            sums[1] += *here as f64 * memory;
        }
        let near: f64 = self
            .nodes
            .iter()
            .map(|node| self.outgoing[*node] - self.benefit(*node, *node))
            .sum();
        let latency = if self.others == 0 {
            1.0
        } else {
            near / count / self.others as f64
        };
        [sums[0] / count, sums[1] / count, latency]
    }

    /// Returns how much the group's score would grow if a pod moved to `to`.
    pub(super) fn gain(&self, index: usize, to: NodeIndex) -> f64 {
        let from = self.nodes[index];
        if from == to {
            return 0.0;
        }
        let demand = self.problem.demand(self.pods[index]);
        let usage = self.usage_after(to, 1, u64::saturating_add, demand)
            - self.usage_after(to, 0, |asked, _| asked, demand)
            + self.usage_after(from, -1, u64::saturating_sub, demand)
            - self.usage_after(from, 0, |asked, _| asked, demand);
        let own = self.outgoing[to]
            - self.benefit(to, from)
            - (self.outgoing[from] - self.benefit(from, from));
        let peers = self.incoming[to]
            - self.benefit(from, to)
            - (self.incoming[from] - self.benefit(from, from));
        let near = if self.others == 0 {
            0.0
        } else {
            (own + peers) / self.others as f64
        };
        (usage + self.weights.latency * near) / self.pods.len() as f64
    }

    pub(super) fn apply(&mut self, index: usize, to: NodeIndex) {
        let from = self.nodes[index];
        let demand = self.problem.demand(self.pods[index]);
        if from == to {
            return;
        }
        self.loads.remove(from, demand);
        self.loads.add(to, demand);
        self.counts[from] -= 1;
        self.counts[to] += 1;
        for (node, sign) in [(from, -1.0), (to, 1.0)] {
            self.update_outgoing(node, sign);
            self.update_incoming(node, sign);
        }
        self.nodes[index] = to;
    }

    fn benefit(&self, from: NodeIndex, to: NodeIndex) -> f64 {
        let longest = self.problem.longest_delay_ms();
        let delay = self.problem.delay_ms(from, to);
        self.objectives.benefit(delay, longest)
    }

    /// Returns the sum of a node's usage terms over its pods, after adding or removing `demand`.
    fn usage_after(
        &self,
        node: NodeIndex,
        more: isize,
        after: impl Fn(u64, u64) -> u64,
        demand: &[u64],
    ) -> f64 {
        let count = self.counts[node].saturating_add_signed(more);
        if count == 0 {
            return 0.0;
        }
        let asked = self
            .loads
            .asked(node)
            .iter()
            .zip(demand)
            .map(|(asked, more)| after(*asked, *more));
        let usages = self
            .objectives
            .usages_for(&self.weights, self.problem, node, asked);
        count as f64 * self.weights.resources(usages)
    }

    /// Updates `outgoing` for a group member added to `node` (`sign` 1) or removed from it (-1).
    fn update_outgoing(&mut self, node: NodeIndex, sign: f64) {
        let longest = self.problem.longest_delay_ms();
        for (sum, delay) in self.outgoing.iter_mut().zip(self.problem.delays_to(node)) {
            *sum += sign * self.objectives.benefit(*delay, longest);
        }
    }

    /// Updates `incoming` for a pod added to `node` (`sign` 1) or removed from it (-1).
    fn update_incoming(&mut self, node: NodeIndex, sign: f64) {
        let longest = self.problem.longest_delay_ms();
        for (sum, delay) in self.incoming.iter_mut().zip(self.problem.delays_from(node)) {
            *sum += sign * self.objectives.benefit(*delay, longest);
        }
    }
}

/// Places each pod in turn on its highest-scoring node. A pod that fits nowhere gets `None`.
pub(super) fn greedy(
    objectives: &Objectives,
    cluster: &Cluster<'_>,
    pods: &[ServiceIndex],
) -> Vec<Option<NodeIndex>> {
    let mut cluster = cluster.clone();
    pods.iter()
        .map(|pod| {
            let nodes = cluster.candidates(*pod);
            let best = highest(&objectives.scoring(&cluster, *pod).values(&nodes));
            let node = best.map(|index| nodes[index]);
            if let Some(node) = node {
                cluster.put(*pod, node);
            }
            node
        })
        .collect()
}

/// Returns the pods that have a node, paired with that node.
pub(super) fn settled<'p>(
    pods: &'p [ServiceIndex],
    nodes: &'p [Option<NodeIndex>],
) -> impl Iterator<Item = (ServiceIndex, NodeIndex)> + 'p {
    pods.iter()
        .zip(nodes)
        .filter_map(|(pod, node)| Some((*pod, (*node)?)))
}
