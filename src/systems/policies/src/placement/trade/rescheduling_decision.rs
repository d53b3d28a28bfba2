//! Asks a policy for a new placement of running services, for simulations and clusters alike.

use crate::placement::{Cost, Evaluator, Placement, Placer, Problem, TimeUp, start};

#[derive(Debug, Clone, PartialEq)]
pub struct ReschedulingDecision {
    /// The placement that the policy proposes.
    pub placement: Placement,
    /// The traffic cost of the current placement.
    pub before: Cost,
    /// The traffic cost of the proposed placement.
    pub after: Cost,
}

pub fn decide(
    problem: &Problem,
    placer: &mut dyn Placer,
    time_up: TimeUp<'_>,
) -> ReschedulingDecision {
    let placement = placer.place(problem, time_up).placement;
    ReschedulingDecision {
        before: Evaluator::new(problem, start(problem)).valuation().traffic,
        after: Evaluator::new(problem, placement.clone())
            .valuation()
            .traffic,
        placement,
    }
}
