//! [`AssignmentProgram`]: a linear program that counts only delays to services that are already
//! placed.

use good_lp::{Constraint, Expression, ProblemVariables, Variable, variable};

use crate::placement::TimeUp;
use crate::placement::problem::ServiceIndex;
use crate::placement::sequential_scheduling::Cluster;
use longhaul_core::topology::NodeIndex;

use super::super::objectives::{Objectives, highest};
use super::solver::SolverBackend;

/// The candidate nodes of each service, with the value of each choice.
#[derive(Debug)]
pub(super) struct AssignmentProgram {
    objectives: Objectives,
    pods: Vec<ServiceIndex>,
    /// For each service, the nodes that it fits on by itself.
    pub(super) nodes: Vec<Vec<NodeIndex>>,
    /// Score of each candidate node from 0 to 1, indexed like `nodes`.
    pub(super) values: Vec<Vec<f64>>,
    /// Mean delay in milliseconds, indexed like `nodes`.
    delays: Vec<Vec<f64>>,
    longest_ms: f64,
    /// The capacity constraints that an assignment could violate. See [`capacity_constraints`].
    capacities: Vec<Vec<(usize, usize, f64)>>,
}

impl AssignmentProgram {
    /// Builds the program for unplaced services of one group.
    pub(super) fn new(
        objectives: &Objectives,
        cluster: &Cluster<'_>,
        pods: &[ServiceIndex],
    ) -> Self {
        let nodes: Vec<Vec<NodeIndex>> = pods.iter().map(|pod| cluster.candidates(*pod)).collect();
        let capacities = capacity_constraints(cluster, pods, &nodes);
        Self::build(objectives, cluster, pods, nodes, capacities)
    }

    /// Builds the program for one service and nodes that it fits on, so no capacity constraints are
    /// needed.
    pub(super) fn among(
        objectives: &Objectives,
        cluster: &Cluster<'_>,
        pod: ServiceIndex,
        nodes: &[NodeIndex],
    ) -> Self {
        let nodes = vec![nodes.to_vec()];
        Self::build(objectives, cluster, &[pod], nodes, Vec::new())
    }

    fn build(
        objectives: &Objectives,
        cluster: &Cluster<'_>,
        pods: &[ServiceIndex],
        nodes: Vec<Vec<NodeIndex>>,
        capacities: Vec<Vec<(usize, usize, f64)>>,
    ) -> Self {
        let values = pods
            .iter()
            .zip(&nodes)
            .map(|(pod, nodes)| objectives.scoring(cluster, *pod).values(nodes))
            .collect();
        let delays = pods
            .iter()
            .zip(&nodes)
            .map(|(pod, nodes)| {
                nodes
                    .iter()
                    .map(|node| cluster.mean_delay_ms(*pod, *node))
                    .collect()
            })
            .collect();
        Self {
            objectives: *objectives,
            pods: pods.to_vec(),
            nodes,
            values,
            delays,
            longest_ms: cluster.problem().longest_delay_ms(),
            capacities,
        }
    }

    pub(super) fn variables(&self) -> usize {
        self.nodes.iter().map(Vec::len).sum()
    }

    /// Returns the objective coefficient of each candidate node for a service.
    pub(super) fn coefficients(&self, index: usize) -> &[f64] {
        &self.values[index]
    }

    /// Solves for the fraction of each service assigned to each candidate node, or returns `None`
    /// if the solver finds no solution in time.
    ///
    /// Tries three variants in turn: all services placed within the delay bound, all services
    /// placed, and as many as possible placed.
    pub(super) fn solve(
        &self,
        backend: SolverBackend,
        integral: bool,
        bound_ms: Option<f64>,
        time_up: TimeUp<'_>,
    ) -> Option<Vec<Vec<f64>>> {
        bound_ms
            .and_then(|bound| self.solve_once(backend, integral, true, Some(bound), time_up))
            .or_else(|| self.solve_once(backend, integral, true, None, time_up))
            .or_else(|| self.solve_once(backend, integral, false, None, time_up))
    }

    fn solve_once(
        &self,
        backend: SolverBackend,
        integral: bool,
        place_all: bool,
        bound_ms: Option<f64>,
        time_up: TimeUp<'_>,
    ) -> Option<Vec<Vec<f64>>> {
        if self.nodes.iter().any(Vec::is_empty) && place_all {
            return None;
        }
        let mut variables = ProblemVariables::new();
        // The sum constraint implies that shares are at most 1. An explicit bound on each share
        // would make the simplex method step from bound to bound.
        let definition = if integral {
            variable().binary()
        } else {
            variable().min(0.0)
        };
        let shares: Vec<Vec<Variable>> = self
            .nodes
            .iter()
            .map(|nodes| {
                nodes
                    .iter()
                    .map(|_| variables.add(definition.clone()))
                    .collect()
            })
            .collect();
        // If not all pods fit, placing one more pod must outweigh all other terms together.
        let bonus = if place_all {
            0.0
        } else {
            self.pods.len() as f64 + 1.0
        };
        let mut objective = Expression::default();
        let mut constraints = Vec::new();
        for (shares, values) in shares.iter().zip(&self.values) {
            for (share, value) in shares.iter().zip(values) {
                objective.add_mul(value + bonus, *share);
            }
            let sum: Expression = shares.iter().copied().sum();
            constraints.push(if place_all { sum.eq(1.0) } else { sum.leq(1.0) });
        }
        constraints.extend(self.capacities.iter().map(|capacity| {
            capacity
                .iter()
                .map(|(pod, node, share)| *share * shares[*pod][*node])
                .sum::<Expression>()
                .leq(1.0)
        }));
        if let Some(bound) = bound_ms {
            constraints.extend(self.delay_constraints(&shares, bound));
        }
        let outputs: Vec<Variable> = shares.iter().flatten().copied().collect();
        let mut values = backend
            .maximise(variables, objective, constraints, &outputs, time_up)?
            .values
            .into_iter();
        Some(
            self.nodes
                .iter()
                .map(|nodes| values.by_ref().take(nodes.len()).collect())
                .collect(),
        )
    }

    /// Returns constraints that keep each service's latency score at least as high as that of the
    /// delay `bound`.
    fn delay_constraints<'s>(
        &'s self,
        shares: &'s [Vec<Variable>],
        bound: f64,
    ) -> impl Iterator<Item = Constraint> + 's {
        let benefit = |delay: f64| self.objectives.benefit(delay, self.longest_ms);
        shares
            .iter()
            .zip(&self.delays)
            .map(move |(shares, delays)| {
                let terms = shares
                    .iter()
                    .zip(delays)
                    .map(|(share, delay)| benefit(*delay) * *share);
                // The tolerance admits a delay equal to the bound.
                terms.sum::<Expression>().geq(benefit(bound) - 1e-9)
            })
    }

    /// Rounds a fractional assignment to one node per service, starting with the most nearly
    /// integral services. Each service goes to the node with its largest fraction or, if that is
    /// full, to its best remaining node.
    pub(super) fn rounded(
        &self,
        cluster: &Cluster<'_>,
        shares: &[Vec<f64>],
    ) -> Vec<Option<NodeIndex>> {
        let mut cluster = cluster.clone();
        let mut chosen = vec![None; self.pods.len()];
        let largest_share =
            |index: usize| highest(&shares[index]).map_or(0.0, |best| shares[index][best]);
        let mut order: Vec<usize> = (0..self.pods.len()).collect();
        order.sort_by(|a, b| largest_share(*b).total_cmp(&largest_share(*a)));
        for index in order {
            let pod = self.pods[index];
            let first = highest(&shares[index]).filter(|best| shares[index][*best] > 1e-6);
            let candidates = cluster.candidates(pod);
            let preferred = first
                .map(|best| self.nodes[index][best])
                .filter(|node| candidates.contains(node));
            let node = preferred.or_else(|| {
                let values = self.objectives.scoring(&cluster, pod).values(&candidates);
                highest(&values).map(|best| candidates[best])
            });
            if let Some(node) = node {
                cluster.put(pod, node);
            }
            chosen[index] = node;
        }
        chosen
    }
}

/// Returns one constraint per node and resource that the services together could exceed. Each term
/// holds the service, the node's index among its candidates, and its share of the remaining
/// capacity.
fn capacity_constraints(
    cluster: &Cluster<'_>,
    pods: &[ServiceIndex],
    nodes: &[Vec<NodeIndex>],
) -> Vec<Vec<(usize, usize, f64)>> {
    let problem = cluster.problem();
    let resources = problem.resources().len();
    let mut capacities: Vec<Vec<(usize, usize, f64)>> =
        vec![Vec::new(); problem.hosts().len() * resources];
    for (index, (pod, nodes)) in pods.iter().zip(nodes).enumerate() {
        for (option, node) in nodes.iter().enumerate() {
            let asked = cluster.loads().asked(*node);
            for (resource, demand) in problem.demand(*pod).iter().enumerate() {
                if *demand > 0 {
                    let left = problem.free(*node)[resource].saturating_sub(asked[resource]);
                    let share = *demand as f64 / left as f64;
                    capacities[node * resources + resource].push((index, option, share));
                }
            }
        }
    }
    capacities.retain(|capacity| capacity.iter().map(|(_, _, share)| share).sum::<f64>() > 1.0);
    capacities
}
