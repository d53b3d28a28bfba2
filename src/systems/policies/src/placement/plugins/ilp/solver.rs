//! Solvers of linear programs.

use std::collections::HashMap;

use good_lp::variable::UnsolvedProblem;
use good_lp::{Constraint, Expression, ProblemVariables, SolverModel, Variable};

use crate::placement::TimeUp;

/// Number of branch-and-bound nodes between two checks of the time. Unlike a slice of time, a count
/// leaves the search the same on every machine.
const NODES_PER_CHECK: u64 = 4;

/// The best solution that a solver has found.
#[derive(Debug)]
pub(super) struct Incumbent<T> {
    pub(super) values: T,
    /// False if time ran out before the solver had proved that no solution is better.
    pub(super) is_optimal: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SolverBackend {
    /// A solver written in Rust. This is the default.
    Microlp,
    /// The `HiGHS` solver, written in C++.
    #[cfg(feature = "highs")]
    Highs,
}

impl SolverBackend {
    /// Names of the compiled-in solvers.
    #[cfg(feature = "highs")]
    pub(super) const NAMES: &[&str] = &["microlp", "highs"];
    /// Names of the compiled-in solvers.
    #[cfg(not(feature = "highs"))]
    pub(super) const NAMES: &[&str] = &["microlp"];

    pub(super) fn named(name: &str) -> Self {
        match name {
            #[cfg(feature = "highs")]
            "highs" => Self::Highs,
            _ => Self::Microlp,
        }
    }

    /// Maximises `objective` and returns the values of `outputs`. Returns `None` if there is no
    /// solution, or if time runs out before the first one.
    pub(super) fn maximise(
        self,
        variables: ProblemVariables,
        objective: Expression,
        constraints: Vec<Constraint>,
        outputs: &[Variable],
        time_up: TimeUp<'_>,
    ) -> Option<Incumbent<Vec<f64>>> {
        if time_up() {
            return None;
        }
        let order: Vec<Variable> = variables
            .iter_variables_with_def()
            .map(|(variable, _)| variable)
            .collect();
        let problem = variables.maximise(objective);
        let solved = match self {
            Self::Microlp => solve_with_microlp(problem, constraints, time_up)?,
            #[cfg(feature = "highs")]
            Self::Highs => solve_with_highs(problem, constraints, &order)?,
        };

        let values: HashMap<Variable, f64> = order.into_iter().zip(solved.values).collect();
        Some(Incumbent {
            values: outputs.iter().map(|variable| values[variable]).collect(),
            is_optimal: solved.is_optimal,
        })
    }
}

/// Returns the values of all variables. `good_lp` cannot resume a search, so this calls the solver
/// itself.
fn solve_with_microlp(
    problem: UnsolvedProblem,
    constraints: Vec<Constraint>,
    time_up: TimeUp<'_>,
) -> Option<Incumbent<Vec<f64>>> {
    let model = problem.using(good_lp::microlp).with_all(constraints);
    let mut options = microlp::SolveOptions::default();
    options.node_limit = Some(NODES_PER_CHECK);

    let mut outcome = model.as_inner().solve_with(options).ok()?;
    while !outcome.is_optimal() && !time_up() {
        outcome = outcome.resume().ok()?;
    }
    Some(Incumbent {
        values: outcome.solution()?.iter().map(|(_, value)| value).collect(),
        is_optimal: outcome.is_optimal(),
    })
}

/// Returns the values of `variables`. `good_lp` can neither interrupt nor resume this solver.
#[cfg(feature = "highs")]
fn solve_with_highs(
    problem: UnsolvedProblem,
    constraints: Vec<Constraint>,
    variables: &[Variable],
) -> Option<Incumbent<Vec<f64>>> {
    use good_lp::Solution;

    // A single thread gives the same answer on every machine.
    let model = problem.using(good_lp::highs).set_threads(1);
    let solution = model.with_all(constraints).solve().ok()?;
    let values = variables.iter().map(|variable| solution.value(*variable));
    Some(Incumbent {
        values: values.collect(),
        is_optimal: true,
    })
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use good_lp::variable;
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::placement::NO_DEADLINE;
    use longhaul_core::random::unit_interval;

    const CAPACITY: f64 = 10.0;

    /// Returns weights between 1 and 2.
    fn weights() -> Vec<f64> {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        (0..14).map(|_| 1.0 + unit_interval(&mut rng)).collect()
    }

    /// Fills a knapsack as far as possible. The relaxation always fills it completely, so the
    /// solver must branch many times.
    fn fill(time_up: TimeUp<'_>) -> Option<Incumbent<f64>> {
        let weights = weights();
        let mut variables = ProblemVariables::new();
        let items = variables.add_vector(variable().binary(), weights.len());
        let total: Expression = items
            .iter()
            .zip(&weights)
            .map(|(item, weight)| *weight * *item)
            .sum();
        let fits = vec![total.clone().leq(CAPACITY)];

        let found = SolverBackend::Microlp.maximise(variables, total, fits, &items, time_up)?;
        let taken = found.values.iter().zip(&weights);
        Some(Incumbent {
            values: taken.map(|(share, weight)| share.round() * weight).sum(),
            is_optimal: found.is_optimal,
        })
    }

    #[test]
    fn resumed_search_matches_brute_force() {
        let mut sums = vec![0.0];
        for weight in weights() {
            let heavier: Vec<f64> = sums.iter().map(|sum| sum + weight).collect();
            sums.extend(heavier.into_iter().filter(|sum| *sum <= CAPACITY));
        }
        let best = sums.into_iter().fold(0.0, f64::max);

        let found = fill(NO_DEADLINE).expect("a solution");
        assert!(
            found.is_optimal && (found.values - best).abs() < 1e-4,
            "{found:?}, not {best}"
        );
    }

    #[test]
    fn search_ends_with_its_best_solution_when_time_is_up() {
        let checks = AtomicU32::new(0);
        let found = fill(&|| checks.fetch_add(1, Ordering::Relaxed) >= 20).expect("a solution");
        assert!(
            !found.is_optimal && found.values <= CAPACITY + 1e-4,
            "{found:?}"
        );
        assert_eq!(checks.into_inner(), 21);
        assert!(fill(&|| true).is_none());
    }
}
