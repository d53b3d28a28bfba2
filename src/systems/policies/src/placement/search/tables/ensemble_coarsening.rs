//! Ensemble coarsening: merges services that several quickly built placements all co-locate.
//!
//! If all services communicate, the result depends on how the graph first splits at high
//! temperature, and annealing rarely revises that split. Finding a good split takes many slowly
//! cooled runs, which is expensive on the full graph. Quick runs agree on most pairs of services,
//! however. Services that are co-located in all of them are merged, like the core groups of
//! Ovelgönne and Geyer-Schulz 2013 ("An ensemble learning strategy for graph clustering"), and this
//! is repeated once. The much smaller graph is then solved many times. The best results are refined
//! while the merges are undone in reverse order.

use super::compact_service_graph::Graph;
use super::construction::{Growth, TemperatureRange, pack, regrow, together};
use super::cost_table::CostTable;
use super::in_parallel;
use super::node_data::NodeData;
use crate::placement::IGNORE_PROGRESS;
use crate::placement::search::delay_table::FastRng;
use crate::placement::search::multilevel_annealing::SearchContext;

/// The number of placements in an ensemble, and the trials per service and node for building each.
#[derive(Debug, Clone, Copy)]
struct EnsembleSize {
    count: usize,
    trials: u64,
}

/// The ensembles that are run in order. Services that all placements of an ensemble keep together
/// are merged.
const QUICK_ENSEMBLES: [EnsembleSize; 2] = [
    EnsembleSize {
        count: 6,
        trials: 10,
    },
    EnsembleSize {
        count: 4,
        trials: 20,
    },
];
/// The ensemble that is run on the fully merged graph. Its best [`KEPT`] placements are refined.
const FINAL_ENSEMBLE: EnsembleSize = EnsembleSize {
    count: 8,
    trials: 60,
};
const KEPT: usize = 2;

/// Trials per service and node for refining after each undone merge. `REFINE_TEMPERATURE` is the
/// start temperature, relative to the typical cost of a random move.
const REFINE_TRIALS: u64 = 60;
const REFINE_TEMPERATURE: f64 = 0.03;

/// Approximate number of trials per service and node that all ensembles and refinements use
/// together.
const TOTAL_TRIALS: u64 = 350;

/// Size limit for the groups of services merged in one cooling step, in percent of a node's
/// capacity. Groups that a whole ensemble co-locates may be as large as a node.
const LARGEST: f64 = 20.0;
const WHOLE_NODE: f64 = 100.0;

/// Parameters shared by all annealing runs of the ensemble search.
struct EnsembleSettings<'a> {
    nodes: &'a NodeData,
    /// The full temperature range.
    range: TemperatureRange,
    /// Factor applied to all trial counts so that they fit the budget.
    share: f64,
}

/// Returns the best placement found within about `max_trials` trials, or `None` if the services do
/// not fit.
pub(in super::super) fn solve_by_agreement<'a>(
    (graph, nodes): (&'a Graph, &'a NodeData),
    max_trials: u64,
    context: &mut SearchContext<'_>,
    rng: &mut FastRng,
) -> Option<CostTable<'a>> {
    let initial = pack(graph, nodes)?;
    let range = TemperatureRange::whole(&CostTable::new(graph, nodes, initial.clone()), rng);
    let all = ((graph.services * nodes.count) as u64)
        .saturating_mul(TOTAL_TRIALS)
        .max(1);
    let settings = EnsembleSettings {
        nodes,
        range,
        share: (max_trials as f64 / all as f64).min(1.0),
    };
    settings
        .best(graph, initial, &QUICK_ENSEMBLES, context, rng)
        .into_iter()
        .map(|at| CostTable::new(graph, nodes, at))
        .min_by(|a, b| a.total.total_cmp(&b.total))
}

impl EnsembleSettings<'_> {
    /// Runs each ensemble in `quick` and merges the services that it co-locates, then solves the
    /// merged graph and returns the best placements after refinement. `initial` must be feasible.
    fn best(
        &self,
        graph: &Graph,
        initial: Vec<u32>,
        quick: &[EnsembleSize],
        context: &mut SearchContext<'_>,
        rng: &mut FastRng,
    ) -> Vec<Vec<u32>> {
        let (ensemble, rest) = quick
            .split_first()
            .map_or((FINAL_ENSEMBLE, None), |(ensemble, rest)| {
                (*ensemble, Some(rest))
            });
        let mut found = self.anneal_all(
            graph,
            &vec![initial; ensemble.count],
            (ensemble.trials, self.range),
            context,
            rng,
        );
        found.sort_by(|a, b| a.total.total_cmp(&b.total));
        let Some(rest) = rest else {
            return found.into_iter().take(KEPT).map(|costs| costs.at).collect();
        };
        let clusters = together(
            graph,
            |a, b| {
                found
                    .iter()
                    .all(|costs| costs.at[a as usize] == costs.at[b as usize])
            },
            &self.nodes.share(WHOLE_NODE),
        );
        let best = self.best(
            &clusters.graph,
            clusters.up(&found[0].at),
            rest,
            context,
            rng,
        );
        let initial: Vec<Vec<u32>> = best.iter().map(|at| clusters.down(at)).collect();
        let warm = TemperatureRange {
            from: self.range.typical * REFINE_TEMPERATURE,
            ..self.range
        };
        let refined = self.anneal_all(graph, &initial, (REFINE_TRIALS, warm), context, rng);
        let before = initial
            .into_iter()
            .map(|at| CostTable::new(graph, self.nodes, at));
        before
            .zip(refined)
            .map(|(before, after)| {
                if after.total < before.total {
                    after.at
                } else {
                    before.at
                }
            })
            .collect()
    }

    /// Anneals each of the given placements separately.
    fn anneal_all<'b>(
        &'b self,
        graph: &'b Graph,
        initial: &[Vec<u32>],
        (trials, range): (u64, TemperatureRange),
        context: &mut SearchContext<'_>,
        rng: &mut FastRng,
    ) -> Vec<CostTable<'b>> {
        let size = (graph.services * self.nodes.count) as f64;
        #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
        // The count is not negative, and truncation is harmless.
        let growth = Growth {
            trials: (size * trials as f64 * self.share) as u64,
            largest: LARGEST,
            priced: true,
        };
        let time_up = context.time_up;
        let found = in_parallel(initial.len(), rng, |lane, rng| {
            let mut own = SearchContext {
                trials: 0,
                time_up,
                on_progress: IGNORE_PROGRESS,
            };
            (
                regrow(
                    (graph, self.nodes),
                    growth,
                    (initial[lane].clone(), range),
                    &mut own,
                    rng,
                ),
                own.trials,
            )
        });
        context.trials += found.iter().map(|(_, trials)| trials).sum::<u64>();
        found.into_iter().map(|(costs, _)| costs).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::construction::grow;
    use super::*;
    use crate::placement::contract_tests::brute_force;
    use crate::placement::generate::{Shape, generate};
    use crate::placement::problem::{Draft, Resource};
    use crate::placement::{NO_DEADLINE, Problem};
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    const SHAPE: Shape = Shape {
        services: 200,
        nodes: 8,
        application: 200,
        edges: 2.0,
        fill: 0.8,
    };

    fn draft(shape: Shape) -> Draft {
        generate(shape, &mut ChaCha8Rng::seed_from_u64(4))
    }

    /// Solves a problem and returns the cost of the result, recomputed from scratch, and the number
    /// of trials.
    fn found(draft: Draft, max_trials: u64, seed: u64) -> Option<(f64, u64)> {
        let problem = Problem::new(draft).expect("a problem");
        let nodes = NodeData::new(&problem);
        let graph = Graph::new(&problem, &nodes);
        let mut context = SearchContext {
            trials: 0,
            time_up: NO_DEADLINE,
            on_progress: IGNORE_PROGRESS,
        };
        let found = solve_by_agreement(
            (&graph, &nodes),
            max_trials,
            &mut context,
            &mut FastRng::new(seed),
        )?;
        assert!(found.fits());
        let placement = found.placement();
        assert!(
            placement
                .iter()
                .all(|(service, node)| problem.allows(service, node))
        );
        let exact = brute_force(&problem, &placement).traffic.as_kb_ms();
        assert!(
            (found.total - exact).abs() <= 1e-4 * exact,
            "{}, not {exact}",
            found.total
        );
        Some((exact, context.trials))
    }

    #[test]
    fn ensemble_beats_single_annealing_run() {
        let mut costs = [0.0; 2];
        let mut min_percent = u64::MAX;
        let problem = Problem::new(draft(SHAPE)).expect("a problem");
        let nodes = NodeData::new(&problem);
        let graph = Graph::new(&problem, &nodes);
        for seed in 1..=6 {
            let (cost, trials) = found(draft(SHAPE), u64::MAX, seed).expect("it fits");
            costs[0] += cost;
            // The nominal trial count is several times the actual number of samples, so the single
            // schedule gets a larger count.
            let growth = Growth {
                trials: trials * 3,
                largest: LARGEST,
                priced: true,
            };
            let mut context = SearchContext {
                trials: 0,
                time_up: NO_DEADLINE,
                on_progress: IGNORE_PROGRESS,
            };
            costs[1] += grow(
                (&graph, &nodes),
                growth,
                &mut context,
                &mut FastRng::new(seed),
            )
            .expect("it fits")
            .total;
            min_percent = min_percent.min(context.trials * 100 / trials);
        }
        assert!(
            min_percent >= 80,
            "the slow courses had {min_percent} % of the trials"
        );
        assert!(costs[0] < costs[1], "{costs:?}");
    }

    #[test]
    fn search_stays_within_reduced_trial_budget() {
        let size = 200 * 8;
        let mean = |each: u64| {
            let (costs, trials): (Vec<f64>, Vec<u64>) = (1..=4)
                .map(|seed| found(draft(SHAPE), size * each, seed).expect("it fits"))
                .unzip();
            (costs.iter().sum::<f64>() / 4.0, trials.into_iter().max())
        };
        let ((short, few), (long, many)) = (mean(10), mean(TOTAL_TRIALS));
        assert!(long < short, "{long}, {short} with fewer");
        assert!(
            few < Some(20 * size) && many < Some(TOTAL_TRIALS * size),
            "{few:?}, {many:?}"
        );
    }

    /// Uses nearly full nodes, two resources, and some services that may only run on certain nodes.
    #[test]
    fn respects_capacity_and_allowed_nodes() {
        let mut draft = draft(Shape {
            services: 60,
            nodes: 6,
            application: 60,
            fill: 0.9,
            ..SHAPE
        });
        draft.resources.push(Resource {
            name: "memory".to_owned(),
            unit: 1,
        });
        draft
            .hosts
            .iter_mut()
            .for_each(|host| (host.capacity.push(80), host.used.push(0)).1);
        draft
            .services
            .iter_mut()
            .enumerate()
            .for_each(|(index, service)| service.demand.push(index as u64 % 14));
        for service in (0..60).step_by(7) {
            draft.services[service].allowed = Some(vec![service % 6, (service + 1) % 6]);
        }
        for seed in 1..=4 {
            assert!(found(draft.clone(), u64::MAX, seed).is_some(), "it fits");
        }
    }

    #[test]
    fn handles_infeasible_problem_and_expired_deadline() {
        assert_eq!(
            found(draft(Shape { fill: 1.2, ..SHAPE }), u64::MAX, 1),
            None
        );
        let problem = Problem::new(draft(SHAPE)).expect("a problem");
        let nodes = NodeData::new(&problem);
        let graph = Graph::new(&problem, &nodes);
        let mut context = SearchContext {
            trials: 0,
            time_up: &|| true,
            on_progress: IGNORE_PROGRESS,
        };
        let found = solve_by_agreement(
            (&graph, &nodes),
            u64::MAX,
            &mut context,
            &mut FastRng::new(1),
        );
        assert!(found.is_some_and(|found| found.fits()) && context.trials == 0);
    }

    /// Only communicating services that are together in both placements are merged.
    #[test]
    fn merges_only_pairs_colocated_in_both() {
        let problem = Problem::new(draft(Shape {
            services: 60,
            application: 60,
            ..SHAPE
        }))
        .expect("a problem");
        let nodes = NodeData::new(&problem);
        let graph = Graph::new(&problem, &nodes);
        let placements: [Vec<u32>; 2] = [
            (0..60).map(|at| at % 3).collect(),
            (0..60).map(|at| at % 4).collect(),
        ];
        let clusters = together(
            &graph,
            |a, b| placements.iter().all(|at| at[a as usize] == at[b as usize]),
            &nodes.share(WHOLE_NODE),
        );
        let heap = clusters.down(&(0..).take(clusters.graph.services).collect::<Vec<u32>>());
        let mut merged = 0;
        for pair in graph.pairs() {
            let (a, b) = pair.ends;
            assert_eq!(
                heap[a as usize] == heap[b as usize],
                a % 12 == b % 12,
                "{a} and {b}"
            );
            merged += u32::from(a % 12 == b % 12);
        }
        assert!(
            merged > 3 && clusters.graph.services == 60 - merged as usize,
            "{merged} of {}",
            clusters.graph.services
        );
    }
}
