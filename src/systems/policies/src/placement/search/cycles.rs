//! Improvement cycles: merge co-located services, then anneal everything again.

use rand_chacha::ChaCha8Rng;

use super::anneal::Annealer;
use super::best_placement::BestPlacement;
use super::multilevel_annealing::{CoarseningLevels, LevelTemperatures, SearchContext};
use super::problem_properties::may_regroup;
use super::recombine::recombine;
use super::region_clustering::REGION_PART;
use super::search_space::{SearchSpace, lanes};
use crate::placement::{IGNORE_PROGRESS, Placement};
use longhaul_core::random::{below, unit_interval};

/// Initial number of annealing trials in an improvement cycle, per service and node.
const CYCLE_TRIALS: u64 = 2;
/// Number of improvement cycles after which [`CYCLE_TRIALS`] is effectively raised by one.
const CYCLES_PER_INCREMENT: u64 = 12;

/// Size limits for merged services that a cycle chooses from, in percent of a node's capacity.
const PARTS: [u64; 3] = [20, 50, 100];

/// Lowest start temperature of a cycle, relative to the typical cost of a random move.
const MIN_START_TEMPERATURE: f64 = 1e-5;
const MAX_START_TEMPERATURE: f64 = 3e-2;
/// Ratio of the final temperature to the start temperature.
const COOLING_RATIO: f64 = 0.01;

/// Number of cycles that run in parallel for a large problem.
pub(super) const LANES: usize = 4;
/// Probability that a cycle first anneals the assignment to regions.
const REGIONAL_PROBABILITY: f64 = 0.6;
/// Divisor applied to a cycle's trial budget to get the budget for annealing the assignment to
/// regions.
const REGIONAL_TRIALS_DIVISOR: u64 = 5;
/// Factor applied to the temperature while annealing the assignment to regions.
const REGIONAL_HEAT: f64 = 10.0;

/// Runs improvement cycles from random start temperatures, `count` at a time, until the trial count
/// reaches `end`. Changes that improve the best placement are merged into it.
pub(super) fn cycles(
    space: &SearchSpace<'_>,
    best: &mut BestPlacement<'_>,
    (end, count): (u64, usize),
    context: &mut SearchContext<'_>,
    rng: &mut ChaCha8Rng,
) {
    let typical = Annealer::new(space.problem, &space.delay_table, best.placement.clone())
        .typical_cost_increase(rng);
    let mut done = 0;
    while context.trials < end && typical > 0.0 && !best.is_ideal() && !(context.time_up)() {
        let left = (end - context.trials).div_ceil(count as u64);
        let trials = (CYCLE_TRIALS + done / CYCLES_PER_INCREMENT)
            .saturating_mul(space.size())
            .min(left);
        let time_up = context.time_up;
        let base = best.placement.clone();
        let found = lanes(space, count, rng, |_, rng| {
            let from = typical
                * MIN_START_TEMPERATURE
                * libm::pow(
                    MAX_START_TEMPERATURE / MIN_START_TEMPERATURE,
                    unit_interval(rng),
                );
            let mut own = SearchContext {
                trials: 0,
                time_up,
                on_progress: IGNORE_PROGRESS,
            };
            (
                cycle(space, &base, (from, trials), &mut own, rng),
                own.trials,
            )
        });
        for (placement, tried) in found {
            context.trials += tried;
            best.offer(recombine(space.problem, &best.placement, &base, &placement));
        }
        done += count as u64;
    }
}

/// Runs one improvement cycle on `base`, starting at temperature `from`: merges communicating
/// services on the same node, then anneals from the coarsest level down.
///
/// In a large problem, some cycles first anneal the assignment to regions in the same way, and
/// choose new nodes for the services whose region changed.
fn cycle(
    space: &SearchSpace<'_>,
    base: &Placement,
    (from, trials): (f64, u64),
    context: &mut SearchContext<'_>,
    rng: &mut ChaCha8Rng,
) -> Placement {
    let mut initial = base.clone();
    if let Some((regions, delay_table)) = space
        .regions
        .as_ref()
        .filter(|_| !space.is_small() && may_regroup(space.problem))
        && unit_interval(rng) < REGIONAL_PROBABILITY
    {
        let here = regions.up(base);
        let mut scales = CoarseningLevels::new(&regions.problem, delay_table);
        let merged = scales
            .merge(REGION_PART, Some(here.clone()), rng)
            .unwrap_or(here);
        let from = from * REGIONAL_HEAT;
        let temperatures = LevelTemperatures::Fixed {
            from,
            to: from * COOLING_RATIO,
        };
        let chosen = scales.anneal(
            merged,
            trials / REGIONAL_TRIALS_DIVISOR,
            temperatures,
            context,
            rng,
        );
        initial = regions.grow(space.problem, &chosen, Some(base));
    }
    let mut scales = CoarseningLevels::new(space.problem, &space.delay_table);
    let part = PARTS[below(rng, PARTS.len())];
    let initial = scales
        .merge(part, Some(initial.clone()), rng)
        .unwrap_or(initial);
    let left = trials.saturating_sub(context.trials);
    scales.anneal(
        initial,
        left,
        LevelTemperatures::Fixed {
            from,
            to: from * COOLING_RATIO,
        },
        context,
        rng,
    )
}
