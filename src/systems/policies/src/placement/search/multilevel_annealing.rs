//! Multilevel annealing: coarsens a problem repeatedly, then anneals from the coarsest level down.

use rand_chacha::ChaCha8Rng;

use super::anneal::{Annealer, CoolingSchedule};
use super::best_placement::{BestPlacement, descend};
use super::coarsening::{CoarsenedProblem, coarsen};
use super::delay_table::DelayTable;
use super::problem_properties::may_regroup;
use crate::placement::{OnProgress, Placement, Problem, TimeUp, start};

/// The trial counter, deadline and progress callback of a search.
pub(super) struct SearchContext<'a> {
    pub(super) trials: u64,
    pub(super) time_up: TimeUp<'a>,
    /// Callback for intermediate results.
    pub(super) on_progress: OnProgress<'a>,
}

/// The start and end temperatures for annealing each coarsening level.
#[derive(Debug, Clone, Copy)]
pub(super) enum LevelTemperatures {
    /// Temperatures relative to the typical cost of a random move. `top` is the start on the
    /// coarsest level, `below` the start on the other levels, and `end` the end on every level.
    Shares { top: f64, below: f64, end: f64 },
    /// Absolute temperatures, in kilobytes times milliseconds.
    Fixed { from: f64, to: f64 },
}

impl LevelTemperatures {
    /// Temperatures for annealing from scratch, when services may move to any node.
    pub(super) const ANYWHERE: Self = Self::Shares {
        top: 1.0,
        below: 0.1,
        end: 1e-3,
    };
    /// Temperatures for annealing after services have been assigned to regions.
    pub(super) const WITHIN_REGIONS: Self = Self::Shares {
        top: 0.02,
        below: 0.02,
        end: 1e-4,
    };
}

/// A problem and its successively coarser levels.
#[derive(Debug)]
pub(super) struct CoarseningLevels<'a> {
    problem: &'a Problem,
    delay_table: &'a DelayTable,
    levels: Vec<CoarsenedProblem>,
}

impl<'a> CoarseningLevels<'a> {
    pub(super) fn new(problem: &'a Problem, delay_table: &'a DelayTable) -> Self {
        Self {
            problem,
            delay_table,
            levels: Vec::new(),
        }
    }

    /// Coarsens the problem as far as possible, merging services into groups of up to `percent` of
    /// a node's capacity. If the placement `together` is given, merges only services that it
    /// co-locates, and returns its equivalent on the coarsest level.
    pub(super) fn merge(
        &mut self,
        percent: u64,
        mut together: Option<Placement>,
        rng: &mut ChaCha8Rng,
    ) -> Option<Placement> {
        if !may_regroup(self.problem) {
            return together;
        }
        while let Some(level) = coarsen(self.top(), together.as_ref(), percent, rng) {
            together = together.map(|placement| level.up(&placement));
            self.levels.push(level);
        }
        together
    }

    /// Returns the coarsest problem.
    pub(super) fn top(&self) -> &Problem {
        self.at(self.levels.len())
    }

    fn at(&self, depth: usize) -> &Problem {
        depth
            .checked_sub(1)
            .map_or(self.problem, |above| &self.levels[above].problem)
    }

    /// Finds the coarsest level on which all services fit, discards any coarser levels, and returns
    /// an initial placement for it.
    pub(super) fn begin(&mut self, time_up: TimeUp<'_>) -> Placement {
        loop {
            let placement = start(self.top());
            if BestPlacement::new(self.top(), placement.clone())
                .rank
                .is_allowed()
            {
                return placement;
            }
            if self.levels.pop().is_none() {
                return descend(self.problem, placement, time_up);
            }
        }
    }

    /// Anneals each level in turn, starting from `placement` on the coarsest.
    ///
    /// Each level starts from the best placement of the previous one. With
    /// [`LevelTemperatures::Fixed`] it starts from the last placement instead, which may contain
    /// local improvements even if its total cost is higher.
    pub(super) fn anneal(
        &self,
        mut placement: Placement,
        trials: u64,
        temperatures: LevelTemperatures,
        context: &mut SearchContext<'_>,
        rng: &mut ChaCha8Rng,
    ) -> Placement {
        let share = (trials / (self.levels.len() + 1) as u64).max(1);
        for depth in (0..=self.levels.len()).rev() {
            let mut anneal = Annealer::new(self.at(depth), self.delay_table, placement);
            let (from, to) = match temperatures {
                LevelTemperatures::Fixed { from, to } => (from, to),
                LevelTemperatures::Shares { top, below, end } => {
                    let typical = anneal.typical_cost_increase(rng);
                    (
                        typical
                            * if depth == self.levels.len() {
                                top
                            } else {
                                below
                            },
                        typical * end,
                    )
                }
            };
            if from > 0.0 && trials > 0 {
                context.trials += anneal.run(
                    CoolingSchedule {
                        trials: share,
                        from,
                        to,
                    },
                    rng,
                    context.time_up,
                );
            }
            placement = match temperatures {
                LevelTemperatures::Fixed { .. } => anneal.into_last(),
                LevelTemperatures::Shares { .. } => anneal.into_best(),
            };
            if let Some(above) = depth.checked_sub(1) {
                placement = self.levels[above].down(&placement);
            }
        }
        placement
    }
}
