//! Tests of the search against the greedy algorithm, brute force and branch and bound.

use proptest::prelude::*;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use crate::placement::contract_tests::{brute_force, placed, placer, problems};
use crate::placement::generate::{Shape, generate};
use crate::placement::problem::Resource;
use crate::placement::test_vectors::social;
use crate::placement::{
    Cost, Evaluator, NO_DEADLINE, Objective, Overload, Placed, Placement, Problem, Rank, find,
};
use longhaul_core::units::Delay;

fn rank(problem: &Problem, placement: &Placement) -> Rank {
    problem.objective().rank(&brute_force(problem, placement))
}

fn cost_of(name: &str, given: &[(&str, &str)], problem: &Problem) -> f64 {
    let rank = rank(problem, &placed(name, given, problem).placement);
    assert!(rank.is_allowed(), "{name} {given:?}: {rank:?}");
    rank.cost.as_kb_ms()
}

/// Returns random problems of various sizes, densities and fill levels.
fn shapes() -> impl Iterator<Item = Problem> {
    let sizes = [(4, 2), (6, 3), (8, 4), (10, 5), (12, 6), (20, 7), (27, 9)];
    let all = sizes.into_iter().flat_map(|(services, nodes)| {
        [(1.0, 0.4), (1.5, 0.6), (2.5, 0.75)].map(|(edges, fill)| (services, nodes, edges, fill))
    });
    all.zip(1u64..)
        .map(|((services, nodes, edges, fill), seed)| {
            let shape = Shape {
                services,
                nodes,
                application: services / 2 + 1,
                edges,
                fill,
            };
            Problem::new(generate(shape, &mut ChaCha8Rng::seed_from_u64(seed))).expect("a problem")
        })
}

/// Golden values: the best costs that the greedy algorithm reaches with any number of workers.
#[test]
fn search_matches_golden_greedy_costs() {
    for (round_trips, free, best) in [
        (false, 4000, 0.0),
        (false, 2000, 3188.0),
        (false, 1000, 21_125.0),
        (true, 2000, 10_536.0),
        (true, 1000, 55_501.0),
    ] {
        let cost = cost_of(
            "search",
            &[],
            &social(round_trips, free, Objective::default()),
        );
        assert!(
            cost <= best + 1e-6,
            "{cost}, not {best}, with {free}m and round trips {round_trips}"
        );
    }
}

/// Parameters for a fifth of the default effort. The search starts from the greedy result, so it is
/// no worse than that at any effort.
const LOW_EFFORT: &[(&str, &str)] = &[("effort", "20")];

#[test]
fn search_is_no_worse_than_greedy() {
    for problem in shapes().take(16) {
        let cost = cost_of("search", LOW_EFFORT, &problem);
        for workers in ["1", "4", "32"] {
            let greedy = rank(
                &problem,
                &placed("pga", &[("workers", workers)], &problem).placement,
            );
            let what = format!(
                "{} services on {} nodes",
                problem.services().len(),
                problem.hosts().len()
            );
            assert!(
                !greedy.is_allowed() || cost <= greedy.cost.as_kb_ms() + 1e-6,
                "{what}: {cost}, but {greedy:?} with {workers} workers"
            );
        }
    }
}

/// Compares with the optimum on the problems that branch and bound solves, which must be at least
/// half of those generated.
#[test]
fn search_is_within_one_percent_of_optimum() {
    let mut closed = 0;
    for problem in shapes().take(15) {
        let exact = placed("exact", &[("steps", "200000")], &problem);
        if exact.proven {
            closed += 1;
            let best = rank(&problem, &exact.placement).cost.as_kb_ms();
            let found = cost_of("search", &[], &problem);
            assert!(
                best <= found + 1e-6 && found <= best * 1.01 + 1e-6,
                "{found}, and {best} is possible"
            );
        }
    }
    assert!(closed >= 8, "{closed}");
}

/// Builds a hard problem: two resources 90% full, pinned services, and delays three times as long
/// in one direction.
fn hard(seed: u64) -> Problem {
    let shape = Shape {
        services: [8, 9, 10, 11][usize::try_from(seed % 4).expect("less than 4")],
        nodes: 4,
        application: 12,
        edges: 1.6,
        fill: 0.9,
    };
    let mut draft = generate(shape, &mut ChaCha8Rng::seed_from_u64(seed));
    draft.resources.push(Resource {
        name: "memory".to_owned(),
        unit: 1024,
    });
    let count = draft.services.len();
    for (index, service) in draft.services.iter_mut().enumerate() {
        service.demand.push(memory_demand(seed, index));
        service.allowed = (index % 5 == 2).then(|| vec![index % 4]);
    }
    let total: u64 = (0..count).map(|index| memory_demand(seed, index)).sum();
    let each = total * 10 / 9 / 4 + 1;
    for host in &mut draft.hosts {
        host.capacity.push(each);
        host.used.push(0);
    }
    for (index, delay) in draft
        .delays
        .iter_mut()
        .enumerate()
        .filter(|(index, _)| index / 4 < index % 4)
    {
        *delay = Delay::from_millis_f64(delay.as_millis_f64() * 3.0 + index as f64 / 10.0)
            .expect("a delay");
    }
    Problem::new(draft).expect("a problem")
}

fn memory_demand(seed: u64, index: usize) -> u64 {
    100 + (index as u64 * 37 + seed * 11) % 200
}

/// Most of these problems have a feasible placement, but it is hard to find.
#[test]
fn search_finds_feasible_placement_under_tight_constraints() {
    let mut fitting = 0;
    for seed in 1..=8 {
        let problem = hard(seed);
        let exact = placed("exact", &[("steps", "2000000")], &problem);
        let best = rank(&problem, &exact.placement);
        let found = rank(&problem, &placed("search", &[], &problem).placement);
        assert!(exact.proven, "{seed} is too hard to know");
        fitting += u32::from(best.is_allowed());
        assert!(
            (found.violation - best.violation).abs() < 1e-6
                && found.cost.as_kb_ms() <= best.cost.as_kb_ms() * 1.01,
            "{seed}: {found:?}, and {best:?} is possible"
        );
    }
    assert!(fitting >= 4, "{fitting}");
}

/// Returns the best rank (violations, then cost) of any allowed placement, by brute force.
fn best_of_all(problem: &Problem) -> Rank {
    let services = u32::try_from(problem.services().len()).expect("few");
    let nodes = problem.hosts().len();
    let mut best = Rank::WORST;
    for number in 0..nodes.pow(services) {
        let placement = Placement::new(
            (0..services)
                .map(|u| number / nodes.pow(u) % nodes)
                .collect(),
        );
        if placement
            .iter()
            .all(|(service, node)| problem.allows(service, node))
        {
            let rank = rank(problem, &placement);
            if rank.beats(best) {
                best = rank;
            }
        }
    }
    best
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(30))]

    /// The `exact` policy finds and proves the optimum, even with pinned services, penalties, move
    /// limits and unavoidable overload.
    #[test]
    fn exact_matches_brute_force(problem in problems(5, 3)) {
        let best = best_of_all(&problem);
        let exact = placed("exact", &[], &problem);
        let found = rank(&problem, &exact.placement);
        prop_assert!(exact.proven && !best.beats(found) && !found.beats(best), "{found:?}, not {best:?}");
        let search = placed("search", &[], &problem);
        prop_assert!(!search.proven || !best.beats(rank(&problem, &search.placement)));
    }

    /// The generated problems include pinned services, two resources, penalties and move limits.
    #[test]
    fn greedy_never_beats_search(problem in problems(12, 7), workers in 1usize..=9) {
        let search = rank(&problem, &placed("search", &[], &problem).placement);
        let greedy = rank(&problem, &placed("pga", &[("workers", &workers.to_string())], &problem).placement);
        prop_assert!(!greedy.beats(search), "{search:?}, but greed comes to {greedy:?}");
    }

    #[test]
    fn result_is_no_worse_than_start(problem in problems(8, 5)) {
        let start = crate::placement::start(&problem);
        for name in ["search", "pga"] {
            let found = rank(&problem, &placed(name, &[], &problem).placement);
            prop_assert!(!rank(&problem, &start).beats(found), "{name}: {found:?}");
        }
    }
}

#[test]
fn expired_deadline_returns_initial_placement_or_better() {
    let shape = Shape {
        services: 200,
        nodes: 30,
        application: 20,
        edges: 1.5,
        fill: 0.7,
    };
    let problem =
        Problem::new(generate(shape, &mut ChaCha8Rng::seed_from_u64(3))).expect("a problem");
    let mut search = super::Search {
        effort: 1000,
        kicks: 1000,
        stream: ChaCha8Rng::seed_from_u64(1),
    };
    let placed = crate::placement::Placer::place(&mut search, &problem, &|| true);
    let initial = rank(&problem, &crate::placement::start(&problem));
    assert!(placed.tried == 0 && !initial.beats(rank(&problem, &placed.placement)));
}

/// Reporting progress does not change the result, and the best reported cost is the result's cost.
#[test]
fn progress_reports_match_result() {
    use std::sync::Mutex;
    let brief: &[(&str, &str)] = &[("effort", "1"), ("kicks", "4")];
    for (policy, given, services, nodes) in [
        ("search", brief, 12, 10),
        ("search", brief, 210, 20),
        ("pga", &[], 27, 20),
        ("exact", &[("steps", "2000")], 8, 4),
    ] {
        let shape = Shape {
            services,
            nodes,
            application: 20,
            edges: 1.5,
            fill: 0.7,
        };
        let problem =
            Problem::new(generate(shape, &mut ChaCha8Rng::seed_from_u64(5))).expect("a problem");
        let reports = Mutex::new(Vec::new());
        let on_progress = |rank: Rank| reports.lock().expect("not poisoned").push(rank);
        let placed_quietly = placed(policy, given, &problem);
        let placed_with_progress = placer(find(policy).expect("a policy"), given, 1).place_telling(
            &problem,
            NO_DEADLINE,
            &on_progress,
        );
        assert_eq!(placed_with_progress, placed_quietly, "{policy}");
        let reports = reports.into_inner().expect("not poisoned");
        let best =
            reports.iter().copied().fold(
                Rank::WORST,
                |best, next| if next.beats(best) { next } else { best },
            );
        let end = rank(&problem, &placed_with_progress.placement);
        let close = (best.cost.as_kb_ms() - end.cost.as_kb_ms()).abs()
            <= 1e-6 * end.cost.as_kb_ms().max(1.0);
        let close = close && (best.violation - end.violation).abs() <= 1e-6;
        assert!(reports.len() > 1 && close, "{policy}: {best:?}, {end:?}");
    }
}

/// With many nodes, assigning regions first beats the greedy algorithm by far.
#[test]
fn search_beats_greedy_on_many_nodes() {
    let shape = Shape {
        services: 150,
        nodes: 32,
        application: 25,
        edges: 1.3,
        fill: 0.7,
    };
    let problem =
        Problem::new(generate(shape, &mut ChaCha8Rng::seed_from_u64(1))).expect("a problem");
    let search = cost_of("search", &[("effort", "20")], &problem);
    let greedy = cost_of("pga", &[], &problem);
    assert!(search < greedy / 2.0, "{search}, greedy {greedy}");
}

/// Within the first 1% of its deadline checks, the search halves the cost of a large problem.
#[test]
fn search_halves_cost_of_large_problem_early() {
    use std::sync::Mutex;
    use std::sync::atomic::{AtomicU64, Ordering};
    let shape = Shape {
        services: 400,
        nodes: 60,
        application: 25,
        edges: 1.3,
        fill: 0.7,
    };
    let problem =
        Problem::new(generate(shape, &mut ChaCha8Rng::seed_from_u64(5))).expect("a problem");
    let initial = rank(&problem, &crate::placement::start(&problem))
        .cost
        .as_kb_ms();
    let polls = AtomicU64::new(0);
    let early = Mutex::new(None);
    let time_up = || {
        polls.fetch_add(1, Ordering::Relaxed);
        false
    };
    let on_progress = |rank: Rank| {
        if rank.is_allowed() && rank.cost.as_kb_ms() < initial / 2.0 {
            early
                .lock()
                .expect("not poisoned")
                .get_or_insert(polls.load(Ordering::Relaxed));
        }
    };
    placer(find("search").expect("a policy"), &[], 1).place_telling(
        &problem,
        &time_up,
        &on_progress,
    );
    let all = polls.into_inner();
    let early = early.into_inner().expect("not poisoned");
    assert!(
        early.is_some_and(|early| early * 100 < all),
        "{early:?} of {all}"
    );
}

fn search_on_threads(problem: &Problem, threads: usize) -> Placed {
    let pool = rayon::ThreadPoolBuilder::new()
        .num_threads(threads)
        .build()
        .expect("threads");
    pool.install(|| placed("search", &[("effort", "10")], problem))
}

/// Parallel work gives the same result on any number of threads.
#[test]
fn result_is_independent_of_thread_count() {
    let shape = Shape {
        services: 160,
        nodes: 32,
        application: 20,
        edges: 1.4,
        fill: 0.8,
    };
    let problem =
        Problem::new(generate(shape, &mut ChaCha8Rng::seed_from_u64(5))).expect("a problem");
    assert_eq!(
        search_on_threads(&problem, 1),
        search_on_threads(&problem, 3)
    );
}

/// Services without traffic stay on their nodes, unless moving them frees capacity for others.
#[test]
fn result_contains_no_useless_moves() {
    for free in [1000, 2000, 4000] {
        let problem = social(true, free, Objective::default());
        let placement = placed("search", &[], &problem).placement;
        let mut evaluator = Evaluator::new(&problem, placement.clone());
        for (service, node) in placement.iter() {
            let home = service % 9;
            if node != home {
                let back = evaluator.rank_after(service, home);
                assert!(
                    evaluator.rank().beats(back),
                    "{service} from {home} to {node} with {free}m"
                );
            }
        }
        evaluator.refresh();
        assert!(evaluator.rank().is_allowed());
    }
}

/// The search respects a move limit and still lowers the cost, and a penalty per move reduces the
/// number of moves.
#[test]
fn fewer_services_move_with_move_limit_or_penalty() {
    let all = social(false, 2000, Objective::default());
    let full = Evaluator::new(&all, placed("search", &[], &all).placement).valuation();
    let mut last = 180_585.0;
    for max_moves in [1, 3, 8] {
        let problem = social(
            false,
            2000,
            Objective {
                max_moves: Some(max_moves),
                ..Objective::default()
            },
        );
        let value = Evaluator::new(&problem, placed("search", &[], &problem).placement).valuation();
        assert!(
            value.moves <= max_moves && value.traffic.as_kb_ms() < last,
            "{value:?}"
        );
        last = value.traffic.as_kb_ms();
    }
    let price = Cost::from_kb_ms(2000.0);
    let problem = social(
        false,
        2000,
        Objective {
            move_price: price,
            ..Objective::default()
        },
    );
    let value = Evaluator::new(&problem, placed("search", &[], &problem).placement).valuation();
    assert!(
        value.moves < full.moves && value.moves > 0,
        "{value:?} {full:?}"
    );
}

/// With TraDE's overload penalty instead of hard capacities, the best placement overloads a node.
#[test]
fn overload_is_accepted_if_cheaper_despite_penalty() {
    let objective = Objective {
        overload: Overload::Priced(Cost::from_kb_ms(1e4)),
        ..Objective::default()
    };
    let problem = social(true, 1000, objective);
    let value = brute_force(&problem, &placed("search", &[], &problem).placement);
    assert!(value.excess >= 0.5, "{value:?}");
    let problem = social(true, 1000, Objective::default());
    let value = brute_force(&problem, &placed("search", &[], &problem).placement);
    assert!(value.excess <= 0.0, "{value:?}");
    assert!(!NO_DEADLINE());
}

#[test]
fn descent_stops_at_deadline() {
    let shape = Shape {
        services: 1_000,
        nodes: 20,
        application: 20,
        edges: 1.5,
        fill: 0.3,
    };
    let problem =
        Problem::new(generate(shape, &mut ChaCha8Rng::seed_from_u64(1))).expect("a problem");
    let start = placed("kubernetes", &[], &problem).placement;
    assert!(rank(&problem, &start).is_allowed());
    let [late, unlimited] = [true, false].map(|is_up| {
        let end = super::descend(&problem, start.clone(), &|| is_up);
        end.iter()
            .filter(|(service, node)| start.node(*service) != *node)
            .count()
    });
    // The clock is read after 64 services, each of which moves itself and at most one other.
    assert!(
        late <= 128 && unlimited > 500,
        "{late} and {unlimited} moves"
    );
}
