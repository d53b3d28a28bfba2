//! [`PairwiseProgram`]: an exact integer program for small service groups.
//!
//! It accounts for delays and shared nodes among the services being placed, and is linearised with
//! one variable per pair of services and pair of nodes.

use good_lp::{Expression, ProblemVariables, Variable, variable};

use crate::placement::Problem;
use crate::placement::TimeUp;
use crate::placement::problem::ServiceIndex;
use crate::placement::sequential_scheduling::Cluster;
use longhaul_core::topology::NodeIndex;

use super::super::objectives::{NormalisedWeights, Objectives};
use super::solver::{Incumbent, SolverBackend};

/// A group's score, split into terms for single services and terms for pairs.
#[derive(Debug)]
pub(super) struct PairwiseProgram<'a> {
    objectives: Objectives,
    weights: NormalisedWeights,
    cluster: &'a Cluster<'a>,
    problem: &'a Problem,
    pods: &'a [ServiceIndex],
    /// For each service, the nodes that it fits on by itself.
    nodes: Vec<Vec<NodeIndex>>,
    /// Number of other services in each service's group.
    others: usize,
}

/// One solver variable for each service and candidate node.
type AssignmentVariables = Vec<Vec<Variable>>;

impl<'a> PairwiseProgram<'a> {
    /// Builds the program for unplaced services of one group.
    pub(super) fn new(
        objectives: &Objectives,
        cluster: &'a Cluster<'a>,
        pods: &'a [ServiceIndex],
    ) -> Self {
        let peers = pods.first().map_or(0, |pod| cluster.peers(*pod));
        Self {
            objectives: *objectives,
            weights: objectives.weighing(cluster.problem()),
            cluster,
            problem: cluster.problem(),
            pods,
            nodes: pods.iter().map(|pod| cluster.candidates(*pod)).collect(),
            others: (pods.len() + peers).saturating_sub(1),
        }
    }

    pub(super) fn variables(&self) -> usize {
        let counts: Vec<usize> = self.nodes.iter().map(Vec::len).collect();
        let all: usize = counts.iter().sum();
        let same: usize = counts.iter().map(|count| count * count).sum();
        (all * all - same) / 2
    }

    /// Returns the best nodes that the solver finds in time, or `None` if it finds none for some
    /// pod.
    pub(super) fn solve(
        &self,
        backend: SolverBackend,
        time_up: TimeUp<'_>,
    ) -> Option<Incumbent<Vec<NodeIndex>>> {
        if self.nodes.iter().any(Vec::is_empty) {
            return None;
        }
        let mut variables = ProblemVariables::new();
        let mut assignment_variables: AssignmentVariables = Vec::new();
        for nodes in &self.nodes {
            assignment_variables.push(variables.add_vector(variable().binary(), nodes.len()));
        }
        let mut objective = Expression::default();
        let mut constraints = Vec::new();
        for (index, shares) in assignment_variables.iter().enumerate() {
            let sum: Expression = shares.iter().copied().sum();
            constraints.push(sum.eq(1.0));
            for (share, node) in shares.iter().zip(&self.nodes[index]) {
                objective.add_mul(self.single_value(index, *node), *share);
            }
        }
        self.add_capacity_constraints(&assignment_variables, &mut constraints);
        for first in 0..self.pods.len() {
            for second in first + 1..self.pods.len() {
                self.add_pair(
                    (first, second),
                    &assignment_variables,
                    &mut variables,
                    &mut objective,
                    &mut constraints,
                );
            }
        }
        let outputs: Vec<Variable> = assignment_variables.iter().flatten().copied().collect();
        let found = backend.maximise(variables, objective, constraints, &outputs, time_up)?;
        let mut values = found.values.into_iter();
        let nodes = self.nodes.iter().map(|nodes| {
            let values: Vec<f64> = values.by_ref().take(nodes.len()).collect();
            let index = values.iter().position(|value| *value > 0.5)?;
            Some(nodes[index])
        });
        Some(Incumbent {
            values: nodes.collect::<Option<_>>()?,
            is_optimal: found.is_optimal,
        })
    }

    /// Adds the Adams–Johnson linearisation for a pair of services. The pair's variables sum to
    /// each service's assignment variables, so in an integer solution each equals the product of
    /// two assignment variables.
    fn add_pair(
        &self,
        (first, second): (usize, usize),
        assignment_variables: &AssignmentVariables,
        variables: &mut ProblemVariables,
        objective: &mut Expression,
        constraints: &mut Vec<good_lp::Constraint>,
    ) {
        let left = &self.nodes[first];
        let right = &self.nodes[second];
        let mut rows = vec![Expression::default(); left.len()];
        let mut columns = vec![Expression::default(); right.len()];
        for (row, node) in left.iter().enumerate() {
            for (column, second_node) in right.iter().enumerate() {
                let both = variables.add(variable().min(0.0));
                objective.add_mul(
                    self.pair_value((first, *node), (second, *second_node)),
                    both,
                );
                rows[row].add_mul(1.0, both);
                columns[column].add_mul(1.0, both);
            }
        }
        for (sum, share) in rows.into_iter().zip(&assignment_variables[first]) {
            constraints.push((sum - *share).eq(0.0));
        }
        for (sum, share) in columns.into_iter().zip(&assignment_variables[second]) {
            constraints.push((sum - *share).eq(0.0));
        }
    }

    fn add_capacity_constraints(
        &self,
        variables: &AssignmentVariables,
        constraints: &mut Vec<good_lp::Constraint>,
    ) {
        for node in 0..self.problem.hosts().len() {
            for resource in 0..self.problem.resources().len() {
                let mut asked = Expression::default();
                for (index, pod) in self.pods.iter().enumerate() {
                    if let Some(option) =
                        self.nodes[index].iter().position(|option| *option == node)
                    {
                        let demand = self.problem.demand(*pod)[resource];
                        asked.add_mul(demand as f64, variables[index][option]);
                    }
                }
                let free = self.problem.free(node)[resource];
                let used = self.cluster.loads().asked(node)[resource];
                constraints.push(asked.leq(free.saturating_sub(used) as f64));
            }
        }
    }

    /// Returns the score contribution of a service on a node, ignoring the other unplaced services.
    fn single_value(&self, index: usize, node: NodeIndex) -> f64 {
        let pod = self.pods[index];
        let loads = self.cluster.loads();
        let demand = self.problem.demand(pod);
        let usages = self
            .objectives
            .usages(&self.weights, loads, self.problem, node, demand);
        let services = self.problem.services();
        let near: f64 = self
            .cluster
            .placed()
            .filter(|(other, _)| services[*other].group == services[pod].group)
            .map(|(_, at)| self.benefit(node, at))
            .sum();
        let near = if self.others == 0 {
            1.0
        } else {
            near / self.others as f64
        };
        self.weights.resources(usages) + self.weights.latency * near
    }

    /// Returns the score contribution that arises between two services on the given nodes.
    fn pair_value(
        &self,
        (first, node): (usize, NodeIndex),
        (second, second_node): (usize, NodeIndex),
    ) -> f64 {
        let near = (self.benefit(node, second_node) + self.benefit(second_node, node))
            / self.others as f64;
        let shared = if node == second_node {
            self.shared(first, second, node)
        } else {
            0.0
        };
        self.weights.latency * near + shared
    }

    /// Returns how the resource usage scores of two services change if both run on `node`.
    fn shared(&self, first: usize, second: usize, node: NodeIndex) -> f64 {
        let capacity = &self.problem.hosts()[node].capacity;
        let first = self.problem.demand(self.pods[first]);
        let second = self.problem.demand(self.pods[second]);
        let shares: Vec<f64> = (0..capacity.len())
            .map(|index| match capacity[index] {
                0 => 0.0,
                capacity => (first[index] + second[index]) as f64 / capacity as f64,
            })
            .collect();
        let sign = if self.objectives.packing { 1.0 } else { -1.0 };
        sign * self.weights.resources(self.weights.places(&shares))
    }

    fn benefit(&self, from: NodeIndex, to: NodeIndex) -> f64 {
        let longest = self.problem.longest_delay_ms();
        let delay = self.problem.delay_ms(from, to);
        self.objectives.benefit(delay, longest)
    }
}
