//! Evolutionary search: repeatedly recombines the placements of a population and drops the worst.
//!
//! Services that are co-located in both parents are annealed as a unit. Decisions that the parents
//! share are probably right, and the remaining problem is about ten times smaller. Sanders and
//! Schulz 2012 combine graph partitions in the same way.

use super::compact_service_graph::Graph;
use super::construction::{Growth, grow};
use super::cost_table::CostTable;
use super::cycles::{cluster_by_key, cycles};
use super::in_parallel;
use super::node_data::NodeData;
use crate::placement::IGNORE_PROGRESS;
use crate::placement::search::anneal::CoolingSchedule;
use crate::placement::search::delay_table::FastRng;
use crate::placement::search::multilevel_annealing::SearchContext;

/// Maximum start temperature of a crossover, relative to the typical cost of moving a group of
/// merged services.
const CROSSING_HEAT: f64 = 0.5;
const CROSSING_COOLING_RATIO: f64 = 0.01;

/// Placements count as duplicates if their costs differ by at most this fraction.
const DUPLICATE_TOLERANCE: f64 = 1e-6;

/// Evolution stops if the best cost falls by less than this fraction in `STALL_GENERATIONS`
/// generations.
const MIN_IMPROVEMENT: f64 = 0.002;
const STALL_GENERATIONS: usize = 12;

/// Parameters of the evolution. Trial counts are totals unless noted otherwise.
#[derive(Debug, Clone, Copy)]
pub(in super::super) struct Evolution {
    /// Initial population size. Each generation removes one placement, down to `min_population`.
    pub(in super::super) population: usize,
    pub(in super::super) min_population: usize,
    /// Trials for building each initial placement. `improved` is the budget for improving it, and
    /// `child` the budget for improving each crossover result.
    pub(in super::super) grown: u64,
    pub(in super::super) improved: u64,
    /// Size limit for a group of services that moves as a unit while a placement is built, in
    /// percent of a node's capacity.
    pub(in super::super) largest: f64,
    pub(in super::super) child: u64,
    /// Annealing trials for a crossover, per node and per group of merged services.
    pub(in super::super) crossing: u64,
    /// True if the nodes represent regions.
    pub(in super::super) on_regions: bool,
}

/// Evolves placements until the trial count reaches `end` or progress stalls, and returns the best.
/// Returns `None` if the services do not fit.
pub(in super::super) fn evolve<'a>(
    (graph, nodes): (&'a Graph, &'a NodeData),
    (evolution, end): (Evolution, u64),
    context: &mut SearchContext<'_>,
    rng: &mut FastRng,
) -> Option<CostTable<'a>> {
    let mut population = initial_population((graph, nodes), evolution, context, rng);
    let mut bests = vec![min_cost(&population)];
    while population.len() > 1 && context.trials < end && !(context.time_up)() {
        next_generation(&mut population, evolution, context, rng);
        if population.len() > evolution.min_population {
            let worst = (1..population.len()).fold(0, |worst, index| {
                if population[index].total > population[worst].total {
                    index
                } else {
                    worst
                }
            });
            population.remove(worst);
        }
        bests.push(min_cost(&population));
        if bests
            .iter()
            .rev()
            .nth(STALL_GENERATIONS)
            .is_some_and(|before| min_cost(&population) > before * (1.0 - MIN_IMPROVEMENT))
        {
            break;
        }
    }
    population
        .into_iter()
        .min_by(|a, b| a.total.total_cmp(&b.total))
}

/// Builds and improves the initial placements.
fn initial_population<'a>(
    (graph, nodes): (&'a Graph, &'a NodeData),
    evolution: Evolution,
    context: &mut SearchContext<'_>,
    rng: &mut FastRng,
) -> Vec<CostTable<'a>> {
    let time_up = context.time_up;
    let growth = Growth {
        trials: evolution.grown,
        largest: evolution.largest,
        priced: false,
    };
    let grown = in_parallel(evolution.population, rng, |_, rng| {
        let mut own = SearchContext {
            trials: 0,
            time_up,
            on_progress: IGNORE_PROGRESS,
        };
        let mut grown = grow((graph, nodes), growth, &mut own, rng);
        if let Some(costs) = &mut grown {
            let end = own.trials.saturating_add(evolution.improved);
            cycles(costs, (end, evolution.on_regions), &mut own, rng);
        }
        (grown, own.trials)
    });
    context.trials += grown.iter().map(|(_, trials)| trials).sum::<u64>();
    grown.into_iter().filter_map(|(grown, _)| grown).collect()
}

/// Recombines each placement with a random other one. The child replaces the placement if it is
/// better and not a duplicate.
fn next_generation(
    population: &mut [CostTable<'_>],
    evolution: Evolution,
    context: &mut SearchContext<'_>,
    rng: &mut FastRng,
) {
    let time_up = context.time_up;
    let parents = &*population;
    let children = in_parallel(population.len(), rng, |lane, rng| {
        let mate = (lane + 1 + rng.below(parents.len() - 1)) % parents.len();
        let mut own = SearchContext {
            trials: 0,
            time_up,
            on_progress: IGNORE_PROGRESS,
        };
        let mut child = crossover(
            (&parents[lane], &parents[mate]),
            evolution.crossing,
            &mut own,
            rng,
        );
        let end = own.trials.saturating_add(evolution.child);
        cycles(&mut child, (end, evolution.on_regions), &mut own, rng);
        (child, own.trials)
    });
    for (index, (child, tried)) in children.into_iter().enumerate() {
        // Count at least one trial, so that the evolution always ends.
        context.trials += tried.max(1);
        let is_new = population.iter().all(|other| {
            (other.total - child.total).abs() > DUPLICATE_TOLERANCE * child.total.abs()
        });
        if is_new && child.total < population[index].total {
            population[index] = child;
        }
    }
}

fn min_cost(population: &[CostTable<'_>]) -> f64 {
    population
        .iter()
        .map(|costs| costs.total)
        .fold(f64::INFINITY, f64::min)
}

/// Produces a child by annealing the first parent, moving services that are co-located in both
/// parents as a unit.
fn crossover<'a>(
    (first, second): (&CostTable<'a>, &CostTable<'a>),
    crossing: u64,
    context: &mut SearchContext<'_>,
    rng: &mut FastRng,
) -> CostTable<'a> {
    let graph = first.graph;
    let nodes = first.nodes;
    let clusters = cluster_by_key(
        graph,
        first.at.iter().copied().zip(second.at.iter().copied()),
    );
    let mut costs = CostTable::new(&clusters.graph, nodes, clusters.up(&first.at));
    let from = costs.typical_cost_increase(rng) * CROSSING_HEAT * rng.unit();
    if from <= 0.0 {
        return first.clone();
    }
    let trials = crossing.saturating_mul((clusters.graph.services * nodes.count) as u64);
    let (tried, best) = costs.anneal(
        CoolingSchedule {
            trials,
            from,
            to: from * CROSSING_COOLING_RATIO,
        },
        rng,
        context.time_up,
    );
    context.trials += tried;
    CostTable::new(graph, nodes, clusters.down(&best))
}
