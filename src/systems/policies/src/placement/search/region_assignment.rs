//! Computes an outline: an assignment of services to regions, made before nodes are chosen.
//!
//! If nodes form regions, traffic between regions dominates the cost, and later steps rarely move a
//! whole application to another region. Regions are few, so this search precomputes the cost of
//! every service in every region.
//!
//! If the services form separate applications, many outlines are built quickly and recombined until
//! they stop improving. If they form one connected graph, services that share a region in several
//! quickly built outlines are merged, and the smaller problem is solved many times.

use rand::Rng;
use rand_chacha::ChaCha8Rng;

use super::delay_table::FastRng;
use super::multilevel_annealing::SearchContext;
use super::problem_properties::may_regroup;
use super::region_clustering::RegionProblem;
use super::search_space::SearchSpace;
use super::tables::{
    Evolution, Graph, Growth, NodeData, evolve, grow, in_parallel, solve_by_agreement,
};
use crate::placement::{IGNORE_PROGRESS, Overload, Placement};

/// Initial population size of the evolutionary search, which shrinks to `MIN_POPULATION`.
const POPULATION: usize = 16;
const MIN_POPULATION: usize = 3;

/// Annealing trials per service and region for building an initial assignment to regions.
/// `IMPROVED` is the budget for improving it, and `CHILD` the budget for improving a crossover
/// result.
const GROWN: u64 = 10;
const IMPROVED: u64 = 5;
const CHILD: u64 = 2;

/// The smaller of two size limits for a group of merged services, in percent of a region's
/// capacity. Large groups keep each application in one region, whereas small ones leave more
/// freedom if all services are connected.
const SMALL_PARTS: f64 = 20.0;
const LARGE_PARTS: f64 = 100.0;

/// Maximum trials per service and region for comparing the small and the large size limit for
/// merged services. Also capped at the total budget divided by `PROBE_DIVISOR`.
const MAX_PROBE_TRIALS: u64 = 15;
const PROBE_DIVISOR: u64 = 20;
/// The services are assumed to form separate applications if merging them into small groups costs
/// this many times more than merging them into large groups.
const MIN_COST_RATIO: f64 = 1.25;

/// Annealing trials for a crossover, per region and per group of services that both parents
/// co-locate.
const CROSSING: u64 = 50;

/// Maximum trials per service and region for assigning services to regions. Also capped at the
/// search round's budget divided by `ROUND_DIVISOR`. With a smaller budget, the evolutionary search
/// starts with a smaller population.
const MAX_TRIALS: u64 = 1300;
const ROUND_DIVISOR: u64 = 2;

/// Returns an assignment of services to regions.
///
/// Returns `None` if there are no distinct regions, the problem is small, moves have a cost or a
/// limit, or overload is allowed at a penalty.
pub(super) fn outline(
    space: &SearchSpace<'_>,
    trials: u64,
    context: &mut SearchContext<'_>,
    rng: &mut ChaCha8Rng,
) -> Option<Placement> {
    let (
        RegionProblem {
            problem, lie_apart, ..
        },
        _,
    ) = space.regions.as_ref()?;
    if !lie_apart
        || space.is_small()
        || !may_regroup(space.problem)
        || problem.objective().overload != Overload::Forbidden
    {
        return None;
    }
    let nodes = NodeData::new(problem);
    let graph = Graph::new(problem, &nodes);
    let size = (problem.services().len() * problem.hosts().len()) as u64;
    let max_trials = (trials / ROUND_DIVISOR)
        .min(size.saturating_mul(MAX_TRIALS))
        .max(1);
    let end = context.trials.saturating_add(max_trials);
    let mut fast_rng = FastRng::new(rng.next_u64());
    let probe_trials = (max_trials / size.max(1) / PROBE_DIVISOR).min(MAX_PROBE_TRIALS);
    let are_apart = has_applications(
        (&graph, &nodes),
        size * probe_trials,
        context,
        &mut fast_rng,
    )?;
    let left = end.saturating_sub(context.trials);
    let best = if are_apart {
        evolve(
            (&graph, &nodes),
            (plan_evolution(size, left), end),
            context,
            &mut fast_rng,
        )
    } else {
        solve_by_agreement((&graph, &nodes), left, context, &mut fast_rng)
    };
    Some(best?.placement())
}

/// Returns `true` if the services appear to form separate applications, meaning that merging them
/// into large groups costs much less than merging them into small ones. Builds one assignment per
/// group size, with `trials` trials. Returns `None` if the services do not fit.
fn has_applications(
    (graph, nodes): (&Graph, &NodeData),
    trials: u64,
    context: &mut SearchContext<'_>,
    fast_rng: &mut FastRng,
) -> Option<bool> {
    let parts = [SMALL_PARTS, LARGE_PARTS];
    let time_up = context.time_up;
    let costs = in_parallel(parts.len(), fast_rng, |lane, fast_rng| {
        let mut own = SearchContext {
            trials: 0,
            time_up,
            on_progress: IGNORE_PROGRESS,
        };
        let growth = Growth {
            trials,
            largest: parts[lane],
            priced: false,
        };
        (
            grow((graph, nodes), growth, &mut own, fast_rng).map(|grown| grown.total),
            own.trials,
        )
    });
    context.trials += costs.iter().map(|(_, trials)| trials).sum::<u64>();
    Some(costs[1].0? * MIN_COST_RATIO < costs[0].0?)
}

/// Returns evolutionary search parameters that fit a budget of `trials`, first by shrinking the
/// population and then by shortening all phases.
fn plan_evolution(size: u64, trials: u64) -> Evolution {
    let max_trials = trials.max(1);
    let each = size.saturating_mul(MAX_TRIALS / POPULATION as u64);
    let population = usize::try_from(max_trials / each.max(1))
        .unwrap_or(POPULATION)
        .clamp(MIN_POPULATION + 1, POPULATION);
    let divisor = each
        .saturating_mul(population as u64)
        .div_ceil(max_trials)
        .max(1);
    let scaled = |trials_each: u64| (size.saturating_mul(trials_each) / divisor).max(1);
    Evolution {
        population,
        min_population: MIN_POPULATION,
        grown: scaled(GROWN),
        improved: scaled(IMPROVED),
        largest: LARGE_PARTS,
        child: scaled(CHILD),
        crossing: (CROSSING / divisor).max(1),
        on_regions: true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::generate::{Shape, generate};
    use crate::placement::search::best_placement::BestPlacement;
    use crate::placement::{Cost, NO_DEADLINE, Objective, Problem};
    use rand::SeedableRng;

    const SHAPE: Shape = Shape {
        services: 300,
        nodes: 40,
        application: 25,
        edges: 1.4,
        fill: 0.93,
    };

    fn problem(objective: Objective) -> Problem {
        Problem::new(generate(SHAPE, &mut ChaCha8Rng::seed_from_u64(3)))
            .expect("a problem")
            .with_objective(objective)
    }

    fn outlined(problem: &Problem, trials: u64) -> (Option<Placement>, u64) {
        let mut context = SearchContext {
            trials: 0,
            time_up: NO_DEADLINE,
            on_progress: IGNORE_PROGRESS,
        };
        let outline = outline(
            &SearchSpace::new(problem),
            trials,
            &mut context,
            &mut ChaCha8Rng::seed_from_u64(1),
        );
        (outline, context.trials)
    }

    #[test]
    fn region_assignment_is_feasible_and_improves_with_budget() {
        let problem = problem(Objective::default());
        let space = SearchSpace::new(&problem);
        let (regions, _) = space.regions.as_ref().expect("regions");
        let mut costs = Vec::new();
        for trials in [60_000, 10_000_000] {
            let (outline, used) = outlined(&problem, trials);
            // The last generation may overshoot the budget.
            assert!(used <= trials / 3 * 2, "{used} of {trials}");
            let rank = BestPlacement::new(&regions.problem, outline.expect("an outline")).rank;
            assert!(rank.is_allowed(), "{rank:?}");
            costs.push(rank.cost.as_kb_ms());
        }
        assert!(costs[1] < costs[0], "{costs:?}");
    }

    #[test]
    fn detects_separate_applications() {
        for (application, expected) in [(25, true), (1000, false)] {
            let shape = Shape {
                services: 1000,
                nodes: 100,
                application,
                edges: 1.6,
                fill: 0.8,
            };
            let problem = Problem::new(generate(shape, &mut ChaCha8Rng::seed_from_u64(2)))
                .expect("a problem");
            let space = SearchSpace::new(&problem);
            let (RegionProblem { problem, .. }, _) = space.regions.as_ref().expect("regions");
            let nodes = NodeData::new(problem);
            let graph = Graph::new(problem, &nodes);
            let mut context = SearchContext {
                trials: 0,
                time_up: NO_DEADLINE,
                on_progress: IGNORE_PROGRESS,
            };
            let found = has_applications(
                (&graph, &nodes),
                100_000,
                &mut context,
                &mut FastRng::new(1),
            );
            assert_eq!(found, Some(expected), "applications of {application}");
            assert!(
                (195_000..=200_000).contains(&context.trials),
                "{}",
                context.trials
            );
        }
    }

    #[test]
    fn region_assignment_is_skipped_with_move_limit_or_overload_penalty() {
        let few = Objective {
            max_moves: Some(3),
            ..Objective::default()
        };
        let priced = Objective {
            overload: Overload::Priced(Cost::from_kb_ms(1.0)),
            ..Objective::default()
        };
        for objective in [few, priced] {
            assert_eq!(outlined(&problem(objective), 1_000_000), (None, 0));
        }
    }
}
