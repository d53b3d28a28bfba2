//! A population of placements that is repeatedly improved and halved.

use rand_chacha::ChaCha8Rng;

use super::best_placement::BestPlacement;
use super::cycles::cycles;
use super::multilevel_annealing::SearchContext;
use super::search_space::{SearchSpace, lanes};
use crate::placement::{IGNORE_PROGRESS, OnProgress, Placement, Problem};

/// Candidate placements for one problem, each with its rank (violations, then cost).
pub(super) struct Population<'a>(Vec<BestPlacement<'a>>);

impl<'a> Population<'a> {
    /// Builds a population from the results of parallel runs and adds their trials to the trial
    /// count.
    pub(super) fn from_results(
        problem: &'a Problem,
        found: Vec<(Placement, u64)>,
        on_progress: OnProgress<'a>,
        context: &mut SearchContext<'_>,
    ) -> Self {
        context.trials += found.iter().map(|(_, trials)| trials).sum::<u64>();
        Self(
            found
                .into_iter()
                .map(|(placement, _)| BestPlacement::with_progress(problem, placement, on_progress))
                .collect(),
        )
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Runs improvement cycles on each placement, using `trials` annealing trials in total.
    pub(super) fn improved(
        &self,
        space: &SearchSpace<'a>,
        (trials, on_progress): (u64, OnProgress<'a>),
        context: &mut SearchContext<'_>,
        rng: &mut ChaCha8Rng,
    ) -> Self {
        let each = trials / self.len().max(1) as u64;
        let time_up = context.time_up;
        let found = lanes(space, self.len(), rng, |lane, rng| {
            let mut best = BestPlacement::with_progress(
                space.problem,
                self.0[lane].placement.clone(),
                IGNORE_PROGRESS,
            );
            let mut own = SearchContext {
                trials: 0,
                time_up,
                on_progress: IGNORE_PROGRESS,
            };
            cycles(space, &mut best, (each, 1), &mut own, rng);
            (best.placement, own.trials)
        });
        Self::from_results(space.problem, found, on_progress, context)
    }

    /// Drops the worse half. On ties, the earlier placement stays.
    pub(super) fn better_half(mut self) -> Self {
        let population = &mut self.0;
        for _ in 0..population.len() / 2 {
            let worst = (1..population.len()).fold(0, |worst, index| {
                if population[index].rank.beats(population[worst].rank) {
                    worst
                } else {
                    index
                }
            });
            population.remove(worst);
        }
        self
    }

    /// Returns the last placement, normally the only one left.
    pub(super) fn last(mut self) -> Option<BestPlacement<'a>> {
        self.0.pop()
    }
}
