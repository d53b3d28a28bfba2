//! Integer linear program with binary assignment variables and capacity constraints, maximising the
//! mean of usage and proximity. It is solved as an LP relaxation, as in the network-aware scheduler
//! study, or exactly.

mod assignment_program;
mod pairwise_program;
mod solver;

use crate::parameters::{Definition, Kind, Value};
use crate::placement::problem::ServiceIndex;
use crate::placement::sequential_scheduling::{Cluster, Scorer};
use crate::placement::{NO_DEADLINE, Policy, Setting, TimeUp};
use longhaul_core::topology::NodeIndex;
use longhaul_core::units::Span;

use self::assignment_program::AssignmentProgram;
use self::pairwise_program::PairwiseProgram;
use self::solver::SolverBackend;
use super::group_evaluator::greedy;
use super::objectives::{Objectives, highest};
use super::parameters::{BENEFIT_EXP, with_shared};
use super::placer::placer;
use super::score_conversion::marks;
use super::{GroupPlan, GroupScheduler, Plugin};

const METHOD: Definition = Definition {
    name: "method",
    what: "whether to round the linear relaxation (simplex), solve the integer program (integer), \
        or also optimise the delays between the services being placed (pairs, for small groups)",
    kind: Kind::Choice(&["simplex", "integer", "pairs"]),
    default: Value::Choice("simplex"),
};

const BOUND: Definition = Definition {
    name: "latency_bound",
    what: "upper bound on a service's delay to its group, enforced where feasible; 0s means no bound",
    kind: Kind::Time(Span::ZERO, Span::from_secs(60)),
    default: Value::Time(Span::ZERO),
};

const MAX_VARIABLES: Definition = Definition {
    name: "max_variables",
    what: "maximum number of solver variables; larger problems fall back to a simpler method",
    kind: Kind::Count(1, 10_000_000),
    default: Value::Count(20_000),
};

const MAX_PAIRS: Definition = Definition {
    name: "max_pairs",
    what: "maximum number of variables for method `pairs`; above it, `integer` is used",
    kind: Kind::Count(1, 10_000_000),
    default: Value::Count(400),
};

const ANSWER: Definition = Definition {
    name: "answer",
    what: "whether only the node that the solver chose gets a score (solution), or every node is \
        scored by its objective coefficient",
    kind: Kind::Choice(&["solution", "coefficients"]),
    default: Value::Choice("solution"),
};

const SOLVER: Definition = Definition {
    name: "solver",
    what: "solver to use; `highs` is available only if longhaul was built with it",
    kind: Kind::Choice(SolverBackend::NAMES),
    default: Value::Choice("microlp"),
};

pub(in crate::placement) const PLUGIN: Plugin = Plugin {
    policy: Policy {
        name: "ilp",
        what: "uses an integer linear program to find nodes that score well on CPU use, memory \
            use and delay to the service's group",
        parameters: &with_shared::<16>(
            BENEFIT_EXP,
            &[METHOD, BOUND, MAX_VARIABLES, MAX_PAIRS, ANSWER, SOLVER],
        ),
        build: |setting| placer(&PLUGIN, setting),
    },
    scorer: |setting| Box::new(IlpPlugin::new(&setting)),
    group: |setting| Box::new(IlpPlugin::new(&setting)),
};

#[derive(Debug)]
struct IlpPlugin {
    objectives: Objectives,
    method: &'static str,
    /// Upper bound on a service's mean delay, in milliseconds.
    bound_ms: Option<f64>,
    max_variables: usize,
    max_pairs: usize,
    answers_coefficients: bool,
    backend: SolverBackend,
}

impl IlpPlugin {
    fn new(setting: &Setting) -> Self {
        let parameters = &setting.parameters;
        let bound = parameters.time(BOUND.name);
        Self {
            objectives: Objectives::new(parameters),
            method: parameters.choice(METHOD.name),
            bound_ms: (bound > Span::ZERO).then(|| bound.as_millis_f64()),
            max_variables: usize::try_from(parameters.count(MAX_VARIABLES.name))
                .unwrap_or(usize::MAX),
            max_pairs: usize::try_from(parameters.count(MAX_PAIRS.name)).unwrap_or(usize::MAX),
            answers_coefficients: parameters.choice(ANSWER.name) == "coefficients",
            backend: SolverBackend::named(parameters.choice(SOLVER.name)),
        }
    }

    /// Solves the [`AssignmentProgram`] program. Returns `None` if it is too large or the solver
    /// finds no solution in time.
    fn solve_assignment(
        &self,
        cluster: &Cluster<'_>,
        pods: &[ServiceIndex],
        time_up: TimeUp<'_>,
    ) -> Option<Vec<Option<NodeIndex>>> {
        let assignment = AssignmentProgram::new(&self.objectives, cluster, pods);
        if assignment.variables() > self.max_variables {
            return None;
        }
        let shares = assignment.solve(
            self.backend,
            self.method != "simplex",
            self.bound_ms,
            time_up,
        )?;
        Some(assignment.rounded(cluster, &shares))
    }
}

impl Scorer for IlpPlugin {
    fn scores(
        &mut self,
        cluster: &Cluster<'_>,
        service: ServiceIndex,
        nodes: &[NodeIndex],
    ) -> Vec<f64> {
        let assignment = AssignmentProgram::among(&self.objectives, cluster, service, nodes);
        let values = assignment.coefficients(0);
        let Some(best) = highest(values) else {
            return Vec::new();
        };
        let max = values[best].max(f64::MIN_POSITIVE);
        let shares: Vec<f64> = values.iter().map(|value| value / max).collect();
        if self.answers_coefficients || nodes.len() > self.max_variables {
            return marks(&shares, self.objectives.rounded);
        }
        let Some(solution) = assignment.solve(
            self.backend,
            self.method != "simplex",
            self.bound_ms,
            NO_DEADLINE,
        ) else {
            return marks(&shares, self.objectives.rounded);
        };
        let products: Vec<f64> = shares
            .iter()
            .zip(&solution[0])
            .map(|(share, solution)| share * solution)
            .collect();
        marks(&products, self.objectives.rounded)
    }
}

impl GroupScheduler for IlpPlugin {
    /// Falls back to greedy placement if time runs out before the solver has a solution.
    fn plan(
        &mut self,
        cluster: &Cluster<'_>,
        pods: &[ServiceIndex],
        time_up: TimeUp<'_>,
    ) -> GroupPlan {
        let fallback = || GroupPlan {
            makeshift: pods.len(),
            ..GroupPlan::new(greedy(&self.objectives, cluster, pods), 0)
        };
        if time_up() {
            return fallback();
        }
        if self.method == "pairs" {
            let pairs = PairwiseProgram::new(&self.objectives, cluster, pods);
            let is_small = pairs.variables() <= self.max_pairs.min(self.max_variables);
            if is_small && let Some(found) = pairs.solve(self.backend, time_up) {
                let nodes = found.values.into_iter().map(Some).collect();
                return GroupPlan {
                    proven: found.is_optimal,
                    ..GroupPlan::new(nodes, 1)
                };
            }
        }
        match self.solve_assignment(cluster, pods, time_up) {
            Some(nodes) => GroupPlan::new(nodes, 1),
            None => fallback(),
        }
    }
}

#[cfg(test)]
mod tests;
