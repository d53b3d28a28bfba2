//! Solvers of linear programs.

use good_lp::{Constraint, Expression, ProblemVariables, Solution, SolverModel, Variable};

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

    /// Maximises `objective` and returns the values of `outputs`, or `None` if there is no
    /// solution.
    pub(super) fn maximise(
        self,
        variables: ProblemVariables,
        objective: Expression,
        constraints: Vec<Constraint>,
        outputs: &[Variable],
    ) -> Option<Vec<f64>> {
        let problem = variables.maximise(objective);
        match self {
            Self::Microlp => values(problem.using(good_lp::microlp), constraints, outputs),
            #[cfg(feature = "highs")]
            Self::Highs => {
                // A single thread gives the same answer on every machine.
                values(
                    problem.using(good_lp::highs).set_threads(1),
                    constraints,
                    outputs,
                )
            }
        }
    }
}

fn values(
    model: impl SolverModel,
    constraints: Vec<Constraint>,
    outputs: &[Variable],
) -> Option<Vec<f64>> {
    let solution = model.with_all(constraints).solve().ok()?;
    Some(
        outputs
            .iter()
            .map(|variable| solution.value(*variable))
            .collect(),
    )
}
