//! Resettling: re-solves the placement within each region from scratch.
//!
//! Traffic to other regions depends little on the node within a region, so each region is almost an
//! independent problem. It can be re-solved in milliseconds, whereas a global search tends to keep
//! each region's initial structure.

use rand::Rng;
use rand_chacha::ChaCha8Rng;

use super::best_placement::BestPlacement;
use super::delay_table::FastRng;
use super::multilevel_annealing::SearchContext;
use super::search_space::{SearchSpace, lanes};
use super::subproblem::Subproblem;
use super::tables::{Evolution, Graph, NodeData, evolve};
use crate::placement::{IGNORE_PROGRESS, Placement};
use longhaul_core::topology::NodeIndex;

/// Search budget for one region, in candidate moves per service and node.
const REGION_TRIALS: u64 = 200;
/// Initial population size of the evolutionary search, which shrinks to `MIN_POPULATION`.
const POPULATION: usize = 4;
const MIN_POPULATION: usize = 2;
/// Annealing trials per service and node for building an initial placement. `IMPROVED` is the
/// budget for improving it, and `CHILD` the budget for improving a crossover result.
const GROWN: u64 = 10;
const IMPROVED: u64 = 10;
const CHILD: u64 = 5;

/// Size limit for a group of services that moves as a unit, in percent of a node's capacity.
const LARGEST: f64 = 100.0;

/// Annealing trials for a crossover, per node and per group of services that both parents
/// co-locate.
const CROSSING: u64 = 50;

/// Re-solves every region repeatedly, keeping improvements, until the trial count reaches `end`.
pub(super) fn resettle(
    space: &SearchSpace<'_>,
    best: &mut BestPlacement<'_>,
    groups: &[Vec<NodeIndex>],
    end: u64,
    context: &mut SearchContext<'_>,
    rng: &mut ChaCha8Rng,
) {
    while context.trials < end && !best.is_ideal() && !(context.time_up)() {
        let time_up = context.time_up;
        let base = best.placement.clone();
        let found = lanes(space, groups.len(), rng, |lane, rng| {
            let mut own = SearchContext {
                trials: 0,
                time_up,
                on_progress: IGNORE_PROGRESS,
            };
            (
                resettle_region(space, &base, &groups[lane], &mut own, rng),
                own.trials,
            )
        });
        for (placement, tried) in found {
            // Count at least one trial, so that the loop ends even if regions are empty.
            context.trials += tried.max(1);
            // Other regions may have improved meanwhile, so apply only this region's changes.
            let mut next = best.placement.clone();
            let changed = placement
                .iter()
                .filter(|(service, node)| base.node(*service) != *node);
            changed.for_each(|(service, node)| next.set(service, node));
            best.offer(next);
        }
    }
}

/// Re-solves the placement of the services on `nodes`, using only those nodes. Returns `base`
/// unchanged if the result is worse.
fn resettle_region(
    space: &SearchSpace<'_>,
    base: &Placement,
    nodes: &[NodeIndex],
    context: &mut SearchContext<'_>,
    rng: &mut ChaCha8Rng,
) -> Placement {
    let Some(subproblem) = Subproblem::new(space.problem, base, nodes) else {
        return base.clone();
    };
    let node_data = NodeData::new(&subproblem.problem);
    let graph = Graph::new(&subproblem.problem, &node_data);
    let size = (subproblem.problem.services().len() * nodes.len()) as u64;
    let evolution = Evolution {
        population: POPULATION,
        min_population: MIN_POPULATION,
        grown: GROWN * size,
        improved: IMPROVED * size,
        largest: LARGEST,
        child: CHILD * size,
        crossing: CROSSING,
        on_regions: false,
    };
    let end = context.trials.saturating_add(REGION_TRIALS * size);
    let mut best = BestPlacement::new(&subproblem.problem, subproblem.up(base));
    if let Some(found) = evolve(
        (&graph, &node_data),
        (evolution, end),
        context,
        &mut FastRng::new(rng.next_u64()),
    ) {
        best.offer(found.placement());
    }
    subproblem.down(&best.placement, base)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::generate::{Shape, generate};
    use crate::placement::{NO_DEADLINE, Problem};
    use rand::SeedableRng;

    /// Starting from a placement that ignores traffic, the cost falls and no service leaves its
    /// region.
    #[test]
    fn solving_regions_separately_lowers_cost() {
        let shape = Shape {
            services: 200,
            nodes: 40,
            application: 10,
            edges: 1.4,
            fill: 0.6,
        };
        let problem =
            Problem::new(generate(shape, &mut ChaCha8Rng::seed_from_u64(5))).expect("a problem");
        let space = SearchSpace::new(&problem);
        let (regions, _) = space.regions.as_ref().expect("regions");
        let groups = regions.groups();
        let start = Placement::new(
            (0..200)
                .map(|service| (service / 40) + 5 * (service % 8))
                .collect(),
        );
        let mut best = BestPlacement::new(&problem, start.clone());
        let before = best.rank;
        let mut context = SearchContext {
            trials: 0,
            time_up: NO_DEADLINE,
            on_progress: IGNORE_PROGRESS,
        };
        resettle(
            &space,
            &mut best,
            &groups,
            200_000,
            &mut context,
            &mut ChaCha8Rng::seed_from_u64(1),
        );
        assert!(
            best.rank.is_allowed() && context.trials >= 200_000,
            "{:?} after {}",
            best.rank,
            context.trials
        );
        assert_eq!(regions.up(&best.placement), regions.up(&start));
        assert!(
            best.rank.beats(before),
            "{:?}, before {before:?}",
            best.rank
        );
    }
}
