//! Objectives of the network-aware scheduler plug-ins: resource usage, equations (1) and (2), and
//! closeness to the group, equation (3).

use crate::parameters::Parameters;
use crate::placement::problem::ServiceIndex;
use crate::placement::sequential_scheduling::Cluster;
use crate::placement::{Loads, Problem};
use longhaul_core::topology::NodeIndex;

use super::parameters::{
    BENEFIT, LAMBDA, RESOURCE_MODE, ROUND, WEIGHT_CPU, WEIGHT_LATENCY, WEIGHT_MEMORY,
};

/// Weights of the objectives.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Objectives {
    /// True if heavily used nodes are preferred over empty ones, as in the paper.
    pub packing: bool,
    /// Delay in milliseconds at which the exponential latency score has fallen to 1/e, or `None` if
    /// the score falls linearly.
    pub lambda_ms: Option<f64>,
    /// Weights of CPU, memory and latency. They need not sum to 1.
    pub weights: [f64; 3],
    /// True if scores are rounded to integers.
    pub rounded: bool,
}

/// The terms of a node's score, each from 0 to 1. Higher is better.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Parts {
    /// The CPU usage term `f_cpu`, or its complement when preferring empty nodes.
    pub cpu: f64,
    /// The memory usage term `f_mem`, or its complement when preferring empty nodes.
    pub memory: f64,
    /// The latency term `g_lat`, which falls as the delay to the service's group grows.
    pub latency: f64,
}

/// Normalised weights of CPU, memory and latency, which sum to 1 or are all 0. A resource that the
/// problem lacks has weight 0.
#[derive(Debug, Clone, Copy)]
pub(super) struct NormalisedWeights {
    cpu: (Option<usize>, f64),
    memory: (Option<usize>, f64),
    pub(super) latency: f64,
}

impl Objectives {
    pub fn new(parameters: &Parameters) -> Self {
        let exponential = parameters.choice(BENEFIT.name) == "exp";
        Self {
            packing: parameters.choice(RESOURCE_MODE.name) != "least",
            lambda_ms: exponential.then(|| parameters.time(LAMBDA.name).as_millis_f64()),
            weights: [WEIGHT_CPU, WEIGHT_MEMORY, WEIGHT_LATENCY]
                .map(|weight| parameters.number(weight.name)),
            rounded: parameters.flag(ROUND.name),
        }
    }

    /// Converts a delay to a latency score from 0 to 1 (`g_lat`), where higher is better.
    /// `longest_ms` is the longest delay in the problem.
    pub fn benefit(&self, delay_ms: f64, longest_ms: f64) -> f64 {
        match self.lambda_ms {
            Some(lambda) => libm::exp(-delay_ms / lambda),
            None if longest_ms > 0.0 => (1.0 - delay_ms / longest_ms).clamp(0.0, 1.0),
            None => 1.0,
        }
    }

    /// Returns the weighted mean of the CPU, memory and latency terms, from 0 to 1.
    pub fn value(&self, problem: &Problem, parts: &Parts) -> f64 {
        self.weighing(problem).mean(parts)
    }

    /// Returns the terms of the score for placing `service` on `node`.
    pub fn parts(&self, cluster: &Cluster<'_>, service: ServiceIndex, node: NodeIndex) -> Parts {
        self.scoring(cluster, service).parts(node)
    }

    /// Returns a scorer for evaluating many nodes for one service.
    pub(super) fn scoring<'a>(
        &self,
        cluster: &'a Cluster<'a>,
        service: ServiceIndex,
    ) -> NodeScorer<'a> {
        NodeScorer {
            objectives: *self,
            weights: self.weighing(cluster.problem()),
            cluster,
            service,
        }
    }

    pub(super) fn weighing(&self, problem: &Problem) -> NormalisedWeights {
        let resources = problem.resources();
        let cpu = resources.iter().position(|resource| resource.name == "cpu");
        let memory = resources
            .iter()
            .position(|resource| resource.name == "memory");
        let [cpu_weight, memory_weight, latency] = self.weights;
        let cpu_weight = cpu.map_or(0.0, |_| cpu_weight);
        let memory_weight = memory.map_or(0.0, |_| memory_weight);
        let sum = cpu_weight + memory_weight + latency;
        let share = |weight: f64| if sum > 0.0 { weight / sum } else { 0.0 };
        NormalisedWeights {
            cpu: (cpu, share(cpu_weight)),
            memory: (memory, share(memory_weight)),
            latency: share(latency),
        }
    }

    /// Returns the CPU and memory terms of a node for the total demand `asked`. A resource that the
    /// problem lacks gives 0.
    pub(super) fn usages_for(
        &self,
        weights: &NormalisedWeights,
        problem: &Problem,
        node: NodeIndex,
        asked: impl Iterator<Item = u64>,
    ) -> [f64; 2] {
        let host = &problem.hosts()[node];
        let mut cpu = 0.0;
        let mut memory = 0.0;
        for (index, asked) in asked.enumerate() {
            let capacity = host.capacity[index];
            let asked = host.used[index].saturating_add(asked);
            let used = if capacity == 0 {
                1.0
            } else {
                (asked as f64 / capacity as f64).min(1.0)
            };
            let benefit = if self.packing { used } else { 1.0 - used };
            if weights.cpu.0 == Some(index) {
                cpu = benefit;
            } else if weights.memory.0 == Some(index) {
                memory = benefit;
            }
        }
        [cpu, memory]
    }

    /// Returns the CPU and memory terms of a node after adding `more` to its load.
    pub(super) fn usages(
        &self,
        weights: &NormalisedWeights,
        loads: &Loads<'_>,
        problem: &Problem,
        node: NodeIndex,
        more: &[u64],
    ) -> [f64; 2] {
        let asked = loads
            .asked(node)
            .iter()
            .zip(more)
            .map(|(asked, more)| asked.saturating_add(*more));
        self.usages_for(weights, problem, node, asked)
    }
}

impl NormalisedWeights {
    /// Returns the weighted sum of the CPU and memory terms.
    pub(super) fn resources(&self, [cpu, memory]: [f64; 2]) -> f64 {
        self.cpu.1 * cpu + self.memory.1 * memory
    }

    /// Selects the CPU and memory entries from per-resource `values`, using 0 for a missing
    /// resource.
    pub(super) fn places(&self, values: &[f64]) -> [f64; 2] {
        [self.cpu.0, self.memory.0].map(|index| index.map_or(0.0, |index| values[index]))
    }

    /// Returns the weighted mean of the CPU, memory and latency terms.
    pub(super) fn mean(&self, parts: &Parts) -> f64 {
        self.resources([parts.cpu, parts.memory]) + self.latency * parts.latency
    }
}

/// Scores nodes for a service, each in O(1).
#[derive(Debug)]
pub(super) struct NodeScorer<'a> {
    objectives: Objectives,
    weights: NormalisedWeights,
    cluster: &'a Cluster<'a>,
    service: ServiceIndex,
}

impl NodeScorer<'_> {
    /// Returns the terms of a node's score.
    pub(super) fn parts(&self, node: NodeIndex) -> Parts {
        let problem = self.cluster.problem();
        let demand = problem.demand(self.service);
        let loads = self.cluster.loads();
        let [cpu, memory] = self
            .objectives
            .usages(&self.weights, loads, problem, node, demand);
        let delay = self.cluster.mean_delay_ms(self.service, node);
        Parts {
            cpu,
            memory,
            latency: self.objectives.benefit(delay, problem.longest_delay_ms()),
        }
    }

    /// Returns the score of `node` for the service, from 0 to 1 (S(p, n) in the study).
    pub(super) fn value(&self, node: NodeIndex) -> f64 {
        self.weights.mean(&self.parts(node))
    }

    /// Returns the score of each of `nodes` for the service, from 0 to 1.
    pub(super) fn values(&self, nodes: &[NodeIndex]) -> Vec<f64> {
        nodes.iter().map(|node| self.value(*node)).collect()
    }
}

/// Returns the index of the first maximum, or `None` if `values` is empty.
pub(super) fn highest(values: &[f64]) -> Option<usize> {
    (0..values.len()).fold(None, |best, index| match best {
        Some(best) if values[index] <= values[best] => Some(best),
        _ => Some(index),
    })
}
