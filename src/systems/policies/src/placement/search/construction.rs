//! Builds ("grows") placements from scratch and improves the best of them.
//!
//! For a large problem with distinct regions, a single placement is grown from an
//! [`outline`](super::region_assignment). The search then alternates between re-solving each region
//! separately ([`resettle`](super::region_refinement)) and global [`cycles`](super::cycles),
//! favouring whichever gained more per trial. Re-solving regions works better if applications fit
//! within regions, and cycles work better if all services communicate.

use rand_chacha::ChaCha8Rng;

use super::best_placement::BestPlacement;
use super::cycles::{LANES, cycles};
use super::multilevel_annealing::{CoarseningLevels, LevelTemperatures, SearchContext};
use super::population::Population;
use super::region_assignment::outline;
use super::region_clustering::{REGION_PART, RegionProblem};
use super::region_refinement::resettle;
use super::search_space::{SearchSpace, lanes};
use crate::placement::{IGNORE_PROGRESS, Placement, TimeUp, start};
use longhaul_core::random::unit_interval;

/// Number of candidate placements built per search round; the first is built without assigning
/// regions. Small problems use `SMALL_CANDIDATES` instead. A round with at most
/// [`SHORT_ROUND_TRIALS`] trials per service and node builds only one.
const CANDIDATES: usize = 8;
const SMALL_CANDIDATES: usize = 4;
const SHORT_ROUND_TRIALS: u64 = 16;

/// Maximum annealing trials per service and node for building all candidate placements. If the
/// search round's budget exceeds this, building also gets at most that budget divided by
/// `GROWTH_DIVISOR`.
const MAX_GROWTH_TRIALS: u64 = 40;
const GROWTH_DIVISOR: u64 = 4;

/// Maximum annealing trials per service and node for each stage of improving the candidate
/// placements. The budget is also capped at the search round's budget divided by `STAGE_DIVISOR`.
/// After each stage, the worse half of the candidates is dropped.
const MAX_STAGE_TRIALS: u64 = 32;
const STAGE_DIVISOR: u64 = 8;

/// Maximum trials per service and node for the first pass that re-solves each region. They are also
/// capped at the remaining trials divided by `SETTLING_DIVISOR`.
const MAX_SETTLING_TRIALS: u64 = 24;
const SETTLING_DIVISOR: u64 = 4;
/// Trials per service and node for each later pass of re-solving regions or running cycles.
const TURN_TRIALS: u64 = 8;
/// Probability of choosing whichever method (re-solving regions or improvement cycles) has recently
/// reduced the cost less.
const EXPLORATION_RATE: f64 = 0.15;
/// Weight of the latest pass in the moving average of each improvement method's cost reduction.
const GAIN_SMOOTHING: f64 = 0.5;

/// Divisor applied to services × nodes to get the trial budget of [`grow_quickly`].
const QUICK_DIVISOR: u64 = 4;

/// Initial size limit for merged services, in percent of a node's capacity.
const PLAIN_PART: u64 = 100;

/// Specifies whether building a placement starts by assigning services to regions.
#[derive(Debug, Clone, Copy)]
enum ConstructionStart {
    Nothing,
    Regions,
}

/// Builds a placement with few trials, so that a large problem has an early result.
pub(super) fn grow_quickly(
    space: &SearchSpace<'_>,
    context: &mut SearchContext<'_>,
    rng: &mut ChaCha8Rng,
) -> Placement {
    let (placement, tried) = grow(
        space,
        ConstructionStart::Regions,
        space.size() / QUICK_DIVISOR,
        context.time_up,
        rng,
    );
    context.trials += tried;
    placement
}

/// Runs one search round: builds candidate placements, repeatedly improves them and drops the worse
/// half, then runs improvement cycles on the winner.
pub(super) fn round(
    space: &SearchSpace<'_>,
    trials: u64,
    context: &mut SearchContext<'_>,
    rng: &mut ChaCha8Rng,
) -> Placement {
    let end = context.trials.saturating_add(trials);
    let is_short =
        space.regions.is_none() || trials <= SHORT_ROUND_TRIALS.saturating_mul(space.size());
    if let Some((regions, _)) = space.regions.as_ref().filter(|_| !is_short)
        && let Some(outline) = outline(space, trials, context, rng)
    {
        return improve_outline(space, (regions, &outline), end, context, rng);
    }
    let candidates = match () {
        () if is_short => 1,
        () if space.is_small() => SMALL_CANDIDATES,
        () => CANDIDATES,
    };
    let max_trials = MAX_GROWTH_TRIALS.saturating_mul(space.size());
    // A short round has no trials left for improvement cycles.
    let divisor = if trials <= max_trials {
        1
    } else {
        GROWTH_DIVISOR
    };
    let each = (trials / divisor).min(max_trials) / candidates as u64;
    let time_up = context.time_up;
    let grown = lanes(space, candidates, rng, |lane, rng| {
        grow(
            space,
            if lane > 0 {
                ConstructionStart::Regions
            } else {
                ConstructionStart::Nothing
            },
            each,
            time_up,
            rng,
        )
    });
    let mut population =
        Population::from_results(space.problem, grown, context.on_progress, context);
    while population.len() > 1 {
        let stage = (trials / STAGE_DIVISOR).min(MAX_STAGE_TRIALS.saturating_mul(space.size()));
        population = population
            .improved(space, (stage, context.on_progress), context, rng)
            .better_half();
    }
    let Some(mut best) = population.last() else {
        return start(space.problem);
    };
    let count = if space.is_small() { 1 } else { LANES };
    cycles(space, &mut best, (end, count), context, rng);
    best.placement
}

/// Builds a placement from `outline`, an assignment of services to regions, and improves it until
/// the trial count reaches `end`.
fn improve_outline(
    space: &SearchSpace<'_>,
    (regions, outline): (&RegionProblem, &Placement),
    end: u64,
    context: &mut SearchContext<'_>,
    rng: &mut ChaCha8Rng,
) -> Placement {
    let groups = regions.groups();
    let mut best = BestPlacement::with_progress(
        space.problem,
        regions.grow(space.problem, outline, None),
        context.on_progress,
    );
    let first = (end.saturating_sub(context.trials) / SETTLING_DIVISOR)
        .min(MAX_SETTLING_TRIALS.saturating_mul(space.size()));
    let mut until = context.trials.saturating_add(first);
    resettle(space, &mut best, &groups, until, context, rng);
    // Gain per trial of re-solving regions and of cycles. Each is infinite until it has been
    // measured.
    let mut gains = [f64::INFINITY; 2];
    while context.trials < end && !best.is_ideal() && !(context.time_up)() {
        let settles = (gains[0] >= gains[1]) != (unit_interval(rng) < EXPLORATION_RATE);
        let trials = context.trials;
        let cost = best.rank.cost.as_kb_ms();
        until = trials
            .saturating_add(TURN_TRIALS.saturating_mul(space.size()))
            .min(end);
        if settles {
            resettle(space, &mut best, &groups, until, context, rng);
        } else {
            cycles(space, &mut best, (until, LANES), context, rng);
        }
        if context.trials == trials {
            break;
        }
        let gain = (cost - best.rank.cost.as_kb_ms()) / (context.trials - trials) as f64;
        let average = &mut gains[usize::from(!settles)];
        *average = if average.is_finite() {
            *average * (1.0 - GAIN_SMOOTHING) + gain * GAIN_SMOOTHING
        } else {
            gain
        };
    }
    best.placement
}

/// Builds a placement from scratch and returns it with the number of trials used. Merges
/// communicating services and anneals from the coarsest level down. `start` selects whether
/// services are first assigned to regions.
fn grow(
    space: &SearchSpace<'_>,
    start: ConstructionStart,
    trials: u64,
    time_up: TimeUp<'_>,
    rng: &mut ChaCha8Rng,
) -> (Placement, u64) {
    let mut context = SearchContext {
        trials: 0,
        time_up,
        on_progress: IGNORE_PROGRESS,
    };
    let mut scales = CoarseningLevels::new(space.problem, &space.delay_table);
    let Some((regions, delay_table)) = space
        .regions
        .as_ref()
        .filter(|_| !matches!(start, ConstructionStart::Nothing))
    else {
        scales.merge(PLAIN_PART, None, rng);
        let initial = scales.begin(time_up);
        let placement = scales.anneal(
            initial,
            trials,
            LevelTemperatures::ANYWHERE,
            &mut context,
            rng,
        );
        return (placement, context.trials);
    };
    let mut coarse = CoarseningLevels::new(&regions.problem, delay_table);
    coarse.merge(REGION_PART, None, rng);
    let initial = coarse.begin(time_up);
    let chosen = coarse.anneal(
        initial,
        trials / 2,
        LevelTemperatures::ANYWHERE,
        &mut context,
        rng,
    );
    let known = scales
        .merge(REGION_PART, Some(chosen.clone()), rng)
        .unwrap_or(chosen);
    let initial = regions.grow(scales.top(), &known, None);
    let placement = scales.anneal(
        initial,
        trials / 2,
        LevelTemperatures::WITHIN_REGIONS,
        &mut context,
        rng,
    );
    (placement, context.trials)
}
