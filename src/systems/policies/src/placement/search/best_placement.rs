//! Tracks the best placement so far, and post-processes results.

use super::local_search::LocalSearch;
use super::recombine::recombine;
use crate::placement::{Evaluator, IGNORE_PROGRESS, OnProgress, Placement, Problem, Rank, TimeUp};

/// The best placement so far.
pub(super) struct BestPlacement<'a> {
    pub(super) problem: &'a Problem,
    pub(super) rank: Rank,
    pub(super) placement: Placement,
    /// Callback for each improvement.
    on_progress: OnProgress<'a>,
}

impl<'a> BestPlacement<'a> {
    pub(super) fn new(problem: &'a Problem, placement: Placement) -> Self {
        Self::with_progress(problem, placement, IGNORE_PROGRESS)
    }

    pub(super) fn with_progress(
        problem: &'a Problem,
        placement: Placement,
        on_progress: OnProgress<'a>,
    ) -> Self {
        let evaluator = Evaluator::new(problem, placement);
        let rank = evaluator.rank();
        on_progress(rank);
        Self {
            problem,
            rank,
            placement: evaluator.into_placement(),
            on_progress,
        }
    }

    /// Keeps `placement` if it is better.
    pub(super) fn offer(&mut self, placement: Placement) {
        let other = BestPlacement::new(self.problem, placement);
        if other.rank.beats(self.rank) {
            (self.on_progress)(other.rank);
            *self = Self {
                on_progress: self.on_progress,
                ..other
            };
        }
    }

    /// Adopts the parts of `placement` that are better, possibly all of it.
    pub(super) fn take(&mut self, placement: &Placement) {
        self.offer(recombine(
            self.problem,
            &self.placement,
            &self.placement,
            placement,
        ));
    }

    /// Returns `true` if the placement is feasible and has zero cost, and is therefore optimal.
    pub(super) fn is_ideal(&self) -> bool {
        self.rank.violation <= 0.0 && self.rank.cost.as_kb_ms() <= 0.0
    }
}

/// Moves services back to the nodes they currently run on, wherever that does not make the
/// placement worse.
pub(super) fn revert_useless_moves(problem: &Problem, placement: Placement) -> Placement {
    let mut evaluator = Evaluator::new(problem, placement);
    let mut changed = true;
    while changed {
        changed = false;
        for (service, spec) in problem.services().iter().enumerate() {
            let home = spec
                .current
                .filter(|home| *home != evaluator.node(service) && problem.allows(service, *home));
            if let Some(home) = home
                && !evaluator.rank().beats(evaluator.rank_after(service, home))
            {
                evaluator.apply(service, home);
                changed = true;
            }
        }
    }
    evaluator.into_placement()
}

/// Improves `start` until no move of one service, move of two services or swap makes it better.
pub(super) fn descend(problem: &Problem, start: Placement, time_up: TimeUp<'_>) -> Placement {
    let mut search = LocalSearch::new(Evaluator::new(problem, start));
    search.wake_all();
    search.run(time_up);
    search.into_placement()
}
