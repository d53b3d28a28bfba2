//! Properties of a problem that decide which search methods apply.

use crate::placement::Problem;

/// A problem is small if its number of services times nodes is below this.
const SMALL: u64 = 4000;

/// Returns `true` if a problem is small enough for random perturbations (kicks) and optimality
/// proofs.
pub(super) fn is_small(problem: &Problem) -> bool {
    ((problem.services().len() * problem.hosts().len()) as u64) < SMALL
}

/// Returns `true` if the search may merge several services into one. Moves must have no cost and no
/// limit, because a merged service has no current node.
pub(super) fn may_regroup(problem: &Problem) -> bool {
    let objective = problem.objective();
    objective.max_moves.is_none() && objective.move_price.as_kb_ms() <= 0.0
}
