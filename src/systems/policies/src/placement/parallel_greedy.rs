//! `TraDE`'s mapper: the parallel greedy algorithm (algorithms 2 and 3 of TraDE's paper).
//!
//! Pairs of services are sorted by traffic and cut into contiguous slices, one per worker. For each
//! of its pairs, a worker tries every pair of nodes and accepts any improvement, until there is
//! none. The best worker's placement starts the next round. The number of workers therefore affects
//! the result, so it is a parameter rather than the number of cores.

use rayon::prelude::*;

use crate::parameters::{Definition, Kind, Value};

use super::pair_evaluator::PairEvaluator;
use super::problem::ServiceIndex;
use super::{
    Evaluator, IGNORE_PROGRESS, OnProgress, Placed, Placement, Placer, Policy, Problem, TimeUp,
    start,
};

const WORKERS: Definition = Definition {
    name: "workers",
    what: "number of parallel workers among which the service pairs are divided (this affects the \
        result)",
    kind: Kind::Count(1, 4096),
    default: Value::Count(DEFAULT_WORKERS as u64),
};

/// Default number of workers, each of which optimises one slice of the service pairs.
const DEFAULT_WORKERS: usize = 4;

pub(super) const POLICY: Policy = Policy {
    name: "pga",
    what: "TraDE's parallel greedy algorithm: takes service pairs in order of traffic and tries each on all pairs of nodes",
    parameters: &[WORKERS],
    build: |setting| {
        Box::new(Pga {
            workers: usize::try_from(setting.parameters.count(WORKERS.name)).unwrap_or(usize::MAX),
        })
    },
};

/// The parallel greedy algorithm.
#[derive(Debug, Clone, Copy)]
pub struct Pga {
    /// Number of workers, each of which optimises one slice of the service pairs.
    pub workers: usize,
}

impl Default for Pga {
    fn default() -> Self {
        Self {
            workers: DEFAULT_WORKERS,
        }
    }
}

impl Placer for Pga {
    fn place(&mut self, problem: &Problem, time_up: TimeUp<'_>) -> Placed {
        self.improve(problem, start(problem), time_up)
    }

    fn place_telling(
        &mut self,
        problem: &Problem,
        time_up: TimeUp<'_>,
        on_progress: OnProgress<'_>,
    ) -> Placed {
        self.improve_with_progress(problem, start(problem), time_up, on_progress)
    }
}

impl Pga {
    /// Runs the algorithm from the placement `start` (P0 in the paper). The result includes the
    /// number of rounds, counting the last one, which finds no improvement.
    pub fn improve(self, problem: &Problem, start: Placement, time_up: TimeUp<'_>) -> Placed {
        self.improve_with_progress(problem, start, time_up, IGNORE_PROGRESS)
    }

    fn improve_with_progress(
        self,
        problem: &Problem,
        start: Placement,
        time_up: TimeUp<'_>,
        on_progress: OnProgress<'_>,
    ) -> Placed {
        let pairs = sorted_pairs(problem);
        let slices: Vec<&[ServicePair]> = pairs
            .chunks(pairs.len().div_ceil(self.workers.max(1)).max(1))
            .collect();
        let mut best = Evaluator::new(problem, start);
        let mut rounds = 0;
        while !slices.is_empty() {
            rounds += 1;
            let found: Vec<Evaluator<'_>> = slices
                .par_iter()
                .map(|slice| run_worker(slice, best.clone(), time_up, on_progress))
                .collect();
            let now = best.rank();
            // On a tie the earlier slice wins, since its pairs have more traffic.
            for mut evaluator in found {
                evaluator.refresh();
                if evaluator.rank().beats(best.rank()) {
                    best = evaluator;
                }
            }
            if !best.rank().beats(now) || time_up() {
                break;
            }
        }
        Placed::new(best.into_placement(), rounds)
    }
}

/// An upstream and a downstream service.
type ServicePair = (ServiceIndex, ServiceIndex);

/// Returns the communicating service pairs by descending traffic, then by index (algorithm 2 of the
/// TraDE paper). Each direction is a separate pair.
pub(super) fn sorted_pairs(problem: &Problem) -> Vec<ServicePair> {
    let mut stress = std::collections::BTreeMap::<ServicePair, u64>::new();
    for edge in problem.edges() {
        let sum = stress.entry((edge.from, edge.to)).or_default();
        *sum = sum
            .saturating_add(edge.request)
            .saturating_add(edge.response);
    }
    let mut pairs: Vec<(ServicePair, u64)> =
        stress.into_iter().filter(|(_, bytes)| *bytes > 0).collect();
    pairs.sort_by(|a, b| b.1.cmp(&a.1).then(a.0.cmp(&b.0)));
    pairs.into_iter().map(|(pair, _)| pair).collect()
}

/// Repeatedly moves the service pairs of one worker's slice to better nodes, until none can be
/// improved.
fn run_worker<'a>(
    slice: &[ServicePair],
    mut evaluator: Evaluator<'a>,
    time_up: TimeUp<'_>,
    on_progress: OnProgress<'_>,
) -> Evaluator<'a> {
    loop {
        let mut improved = false;
        for pair in slice {
            if time_up() {
                return evaluator;
            }
            if improve_pair(*pair, &mut evaluator) {
                improved = true;
                on_progress(evaluator.rank());
            }
        }
        if !improved {
            return evaluator;
        }
    }
}

/// Moves two services to their best pair of nodes and returns `true` if they moved. All other
/// services are fixed, so their contributions are computed only once.
fn improve_pair((u, v): ServicePair, evaluator: &mut Evaluator<'_>) -> bool {
    let nodes = evaluator.problem().hosts().len();
    let joint = PairEvaluator::new(evaluator, u, v);
    let initial = (evaluator.node(u), evaluator.node(v));
    let mut best = evaluator.rank();
    let mut at = initial;
    for a in 0..nodes {
        if joint.is_hopeless(a, best) {
            continue;
        }
        for b in (0..nodes).filter(|b| joint.allows_second(*b)) {
            let rank = joint.rank(a, b);
            if (a, b) != at && rank.beats(best) {
                best = rank;
                at = (a, b);
            }
        }
    }
    evaluator.apply(u, at.0);
    evaluator.apply(v, at.1);
    at != initial
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::problem::Edge;
    use crate::placement::test_vectors::social;
    use crate::placement::{Cost, NO_DEADLINE, Objective, Overload};

    /// Runs one case of the reference results and returns the cost, rounds and overload. `free` is
    /// in millicores and `price` is the overload penalty F per core.
    fn run(round_trips: bool, free: u64, price: f64, workers: usize) -> (f64, u64, f64) {
        let objective = Objective {
            overload: Overload::Priced(Cost::from_kb_ms(price)),
            ..Objective::default()
        };
        let problem = social(round_trips, free, objective);
        let placed = Pga { workers }.place(&problem, NO_DEADLINE);
        let evaluator = Evaluator::new(&problem, placed.placement);
        let value = evaluator.valuation();
        (evaluator.rank().cost.as_kb_ms(), placed.tried, value.excess)
    }

    /// Golden values: the final cost J(P*) and the number of rounds, starting with service i on
    /// node i mod 9.
    #[test]
    fn results_match_golden_table() {
        for (round_trips, free, price, workers, cost, rounds) in [
            (false, 4000, 1e4, 1, 0.0, 2),
            (false, 4000, 1e4, 4, 0.0, 5),
            (false, 4000, 1e4, 8, 0.0, 6),
            (false, 2000, 1e4, 1, 3188.0, 2),
            (false, 2000, 1e4, 4, 3188.0, 5),
            (false, 2000, 1e4, 8, 3188.0, 6),
            (false, 2000, 1e4, 32, 3795.0, 13),
            (false, 1000, 1e6, 1, 21_125.0, 2),
            (false, 1000, 1e6, 8, 21_125.0, 6),
            (true, 4000, 1e4, 1, 0.0, 2),
            (true, 4000, 1e4, 4, 0.0, 5),
            (true, 2000, 1e4, 1, 5536.0, 2),
            (true, 2000, 1e4, 8, 5536.0, 7),
            (true, 2000, 1e6, 1, 10_536.0, 2),
            (true, 2000, 1e6, 8, 10_536.0, 6),
            (true, 1000, 1e4, 1, 15_536.0, 2),
            (true, 1000, 1e6, 1, 63_886.0, 2),
            (true, 1000, 1e6, 8, 55_501.0, 9),
        ] {
            let (actual, took, _) = run(round_trips, free, price, workers);
            let row = format!(
                "round trips {round_trips}, {free}m, F {price}, {workers} workers: {actual} in {took} rounds"
            );
            assert!(
                (actual - cost).abs() < 1e-6 && took == rounds,
                "{row}, not {cost} in {rounds}"
            );
        }
    }

    /// With the paper's overload penalty F, the result overloads a node. Only the `excess` field
    /// reveals this.
    #[test]
    fn paper_penalty_allows_overload() {
        let (cost, _, excess) = run(true, 1000, 1e4, 1);
        assert!((cost - 15_536.0).abs() < 1e-6, "{cost}");
        assert!(excess >= 1.25, "{excess}");
        let (_, _, excess) = run(true, 1000, 1e6, 1);
        assert!(excess < 1e-9, "{excess}");
    }

    fn place_on_threads(problem: &Problem, threads: usize, workers: usize) -> Placed {
        let pool = rayon::ThreadPoolBuilder::new().num_threads(threads).build();
        pool.expect("threads")
            .install(|| Pga { workers }.place(problem, NO_DEADLINE))
    }

    #[test]
    fn result_depends_on_worker_count_not_thread_count() {
        let problem = social(true, 1000, Objective::default());
        for workers in [1, 4, 8, 32] {
            assert_eq!(
                place_on_threads(&problem, 1, workers),
                place_on_threads(&problem, 3, workers)
            );
        }
        assert_ne!(
            place_on_threads(&problem, 1, 1).placement,
            place_on_threads(&problem, 1, 8).placement
        );
    }

    fn edge(from: usize, to: usize, request: u64, response: u64) -> Edge {
        Edge {
            from,
            to,
            request,
            response,
        }
    }

    #[test]
    fn pairs_sort_by_traffic_then_index() {
        use crate::placement::problem::Draft;
        use crate::placement::test_vectors::{cpu, hosts, service};
        let draft = Draft {
            resources: cpu(),
            hosts: hosts(1, 1),
            services: ["a", "b", "c"].map(|name| service(name, 1, None)).to_vec(),
            edges: vec![
                edge(1, 0, 5, 0),
                edge(0, 1, 2, 3),
                edge(1, 2, 4, 0),
                edge(1, 2, 0, 4),
                edge(2, 0, 0, 0),
            ],
            delays: vec![longhaul_core::units::Delay::ZERO],
            ..Draft::default()
        };
        let problem = Problem::new(draft).expect("a problem");
        assert_eq!(sorted_pairs(&problem), [(1, 2), (0, 1), (1, 0)]);
    }
}
