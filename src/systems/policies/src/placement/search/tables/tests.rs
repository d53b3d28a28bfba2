//! Tests of the cost tables against the original problem, and of the searches that use them.

use proptest::prelude::*;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::construction::{Growth, grow, merged, pack};
use super::cost_table::CostTable;
use super::cycles::{cluster_by_key, relocate_clusters};
use super::{Evolution, Graph, NodeData, evolve};
use crate::placement::branch_and_bound::prove;
use crate::placement::contract_tests::{brute_force, problems, random_placement};
use crate::placement::generate::{Shape, generate};
use crate::placement::problem::{Draft, Edge, Host, Resource, Service};
use crate::placement::search::anneal::CoolingSchedule;
use crate::placement::search::delay_table::FastRng;
use crate::placement::search::multilevel_annealing::SearchContext;
use crate::placement::search::subproblem::Subproblem;
use crate::placement::{Evaluator, IGNORE_PROGRESS, NO_DEADLINE, Placement, Problem};
use longhaul_core::random::below;
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Delay;

mod evolution;

/// Compares with a tolerance for `f32` sums.
fn is_near(a: f64, b: f64) -> bool {
    is_near_beside(a, b, a.abs().max(b.abs()))
}

/// Like [`is_near`], for sums whose intermediate values reached `max`.
fn is_near_beside(a: f64, b: f64, max: f64) -> bool {
    (a - b).abs() <= 1e-4 * (1.0 + max)
}

fn to_u32(placement: &Placement) -> Vec<u32> {
    placement
        .nodes()
        .iter()
        .map(|node| u32::try_from(*node).expect("a small number"))
        .collect()
}

fn traffic(problem: &Problem, placement: &Placement) -> f64 {
    Evaluator::new(problem, placement.clone())
        .valuation()
        .traffic
        .as_kb_ms()
}

proptest! {
    /// After random moves in a problem or subproblem, the total cost, all table entries and the
    /// free capacities are correct.
    #[test]
    fn table_matches_evaluator(problem in problems(9, 5), seed in any::<u64>()) {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let base = random_placement(&problem, &mut rng);
        let nodes: Vec<NodeIndex> = (0..problem.hosts().len()).filter(|_| below(&mut rng, 3) > 0).collect();
        let subproblem = Subproblem::new(&problem, &base, &nodes);
        let part = subproblem.as_ref().map(|subproblem| (&subproblem.problem, subproblem.up(&base)));
        for (problem, mut placement) in [Some((&problem, base.clone())), part].into_iter().flatten() {
            let sites = NodeData::new(problem);
            let graph = Graph::new(problem, &sites);
            let mut costs = CostTable::new(&graph, &sites, to_u32(&placement));
            let mut max = costs.total;
            for _ in 0..20 {
                let service = below(&mut rng, placement.len());
                let home = placement.node(service);
                for to in 0..problem.hosts().len() {
                    prop_assert_eq!(graph.allows(service as u32, to as u32), problem.allows(service, to));
                    let [here, there] = [home, to].map(|node| costs.cost(service as u32, node as u32));
                    if problem.allows(service, to) {
                        let evaluator = Evaluator::new(problem, placement.clone());
                        let [before, after] = [home, to].map(|node| evaluator.traffic_at(service, node).as_kb_ms());
                        max = max.max(before).max(after);
                        let near = |a: f32, b| is_near_beside(f64::from(a), b, max);
                        prop_assert!(near(here, before) && near(there, after), "{there} {after}");
                    } else {
                        prop_assert!(there.is_infinite());
                    }
                }
                let allowed: Vec<NodeIndex> = problem.allowed_nodes(service).collect();
                let to = allowed[below(&mut rng, allowed.len())];
                if to != home {
                    placement.set(service, to);
                    costs.shift(service as u32, to as u32);
                }
                max = max.max(costs.total);
                prop_assert!(is_near_beside(costs.total, traffic(problem, &placement), max));
                prop_assert_eq!(costs.placement(), placement.clone());
                let loads = Evaluator::new(problem, placement.clone());
                prop_assert_eq!(costs.fits(), (0..problem.hosts().len()).all(|node| loads.loads().is_within(node)));
            }
        }
    }

    /// Merging co-located services preserves the cost, because traffic within a node is free.
    #[test]
    fn merged_graph_has_same_cost(problem in problems(9, 5), seed in any::<u64>()) {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let [first, second] = [(); 2].map(|()| random_placement(&problem, &mut rng));
        let sites = NodeData::new(&problem);
        let graph = Graph::new(&problem, &sites);
        let clusters = cluster_by_key(&graph, to_u32(&first).into_iter().zip(to_u32(&second)));
        for placement in [&first, &second] {
            let up = clusters.up(&to_u32(placement));
            prop_assert_eq!(clusters.down(&up), to_u32(placement));
            prop_assert!(is_near(CostTable::new(&clusters.graph, &sites, up).total, traffic(&problem, placement)));
        }
    }
}

/// With full nodes and services restricted to certain nodes, annealing at a high temperature stays
/// feasible and tracks the cost correctly.
#[test]
fn annealing_respects_capacity_and_allowed_nodes() {
    let shape = Shape {
        services: 60,
        nodes: 6,
        application: 10,
        edges: 1.5,
        fill: 0.9,
    };
    let mut draft = generate(shape, &mut ChaCha8Rng::seed_from_u64(4));
    for service in (0..60).step_by(7) {
        draft.services[service].allowed = Some(vec![service % 6, (service + 1) % 6]);
    }
    let problem = Problem::new(draft).expect("a problem");
    let nodes = NodeData::new(&problem);
    let graph = Graph::new(&problem, &nodes);
    let initial = pack(&graph, &nodes).expect("it fits");
    let mut costs = CostTable::new(&graph, &nodes, initial);
    let initial = costs.placement();
    let mut rng = FastRng::new(1);
    for (from, to) in [(1e5, 1e4), (1e4, 1.0)] {
        let before = costs.total;
        let (tried, best) = costs.anneal(
            CoolingSchedule {
                trials: 100_000,
                from,
                to,
            },
            &mut rng,
            NO_DEADLINE,
        );
        assert!(tried == 100_000 && costs.fits());
        let placement = costs.placement();
        assert!(placement != initial, "it moves");
        assert!(
            placement
                .iter()
                .all(|(service, node)| problem.allows(service, node))
        );
        assert!(is_near(
            costs.total,
            brute_force(&problem, &placement).traffic.as_kb_ms()
        ));
        assert!(CostTable::new(&graph, &nodes, best).total <= before * 1.000_1);
    }
    let (tried, _) = costs.anneal(
        CoolingSchedule {
            trials: 100_000,
            from: 1.0,
            to: 0.1,
        },
        &mut rng,
        &|| true,
    );
    assert_eq!(tried, 0, "the time is up");
}

/// Merged groups are random, but stay within the size limit and consist of co-located,
/// communicating services with the same allowed nodes.
#[test]
fn merged_groups_are_colocated_and_within_size_limit() {
    let shape = Shape {
        services: 60,
        nodes: 6,
        application: 10,
        edges: 1.5,
        fill: 0.9,
    };
    let mut draft = generate(shape, &mut ChaCha8Rng::seed_from_u64(4));
    draft.services[7].allowed = Some(vec![1, 2]);
    let problem = Problem::new(draft).expect("a problem");
    let nodes = NodeData::new(&problem);
    let graph = Graph::new(&problem, &nodes);
    let at: Vec<u32> = (0..60).map(|service| service / 10).collect();
    let mut rng = FastRng::new(1);
    let mut seen = std::collections::BTreeSet::new();
    for percent in [10.0, 30.0, 100.0] {
        let max = nodes.share(percent)[0];
        for _ in 0..20 {
            let level = merged(&graph, &at, &nodes.share(percent), &mut rng);
            let part_of: Vec<u32> =
                level.down(&(0..level.graph.services as u32).collect::<Vec<_>>());
            for part in 0..level.graph.services as u32 {
                let members: Vec<u32> = (0..60)
                    .filter(|service| part_of[*service as usize] == part)
                    .collect();
                let node = at[members[0] as usize];
                assert!(members.iter().all(|service| at[*service as usize] == node));
                let asked: i64 = members
                    .iter()
                    .map(|service| graph.demand(*service)[0])
                    .sum();
                assert!(
                    members.len() == 1 || (asked <= max && !members.contains(&7)),
                    "{asked} of {max}"
                );
                assert!(
                    members.len() == 1
                        || members.iter().all(|service: &u32| {
                            graph
                                .links(*service)
                                .iter()
                                .any(|link| members.contains(&link.peer))
                        }),
                    "{members:?}"
                );
            }
            seen.insert(part_of);
        }
        assert!(
            seen.iter().any(|part_of| part_of.iter().max() < Some(&59)),
            "nothing is merged"
        );
    }
    assert!(seen.len() > 15, "{} of 60 differ", seen.len());
}

#[test]
fn more_trials_give_lower_cost() {
    let shape = Shape {
        services: 200,
        nodes: 8,
        application: 200,
        edges: 2.0,
        fill: 0.8,
    };
    let problem =
        Problem::new(generate(shape, &mut ChaCha8Rng::seed_from_u64(4))).expect("a problem");
    let nodes = NodeData::new(&problem);
    let graph = Graph::new(&problem, &nodes);
    for priced in [false, true] {
        let mean = |trials: u64| {
            let cost = |seed| {
                let mut context = SearchContext {
                    trials: 0,
                    time_up: NO_DEADLINE,
                    on_progress: IGNORE_PROGRESS,
                };
                let mut rng = FastRng::new(seed);
                let growth = Growth {
                    trials,
                    largest: 20.0,
                    priced,
                };
                let found =
                    grow((&graph, &nodes), growth, &mut context, &mut rng).expect("it fits");
                // With prices, samples are counted per part, and there are fewer parts than
                // services.
                let min_trials = if priced { trials / 10 } else { trials / 2 };
                assert!(
                    found.fits() && (min_trials..=trials + 1024).contains(&context.trials),
                    "{}",
                    context.trials
                );
                assert!(is_near(
                    found.total,
                    brute_force(&problem, &found.placement()).traffic.as_kb_ms()
                ));
                found.total
            };
            (1..=4).map(cost).sum::<f64>() / 4.0
        };
        let initial = mean(0);
        let fast = mean(20_000);
        let slow = mean(500_000);
        assert!(
            slow < fast && fast < 0.7 * initial,
            "{initial}, {fast}, {slow} with prices: {priced}"
        );
    }
}

/// Builds nodes on a line, 10 ms apart. Each holds exactly one pair of services with heavy mutual
/// traffic and light traffic to the next pair.
fn row(nodes: usize) -> Problem {
    let pairs = (0..nodes).map(|pair| one_way_edge(2 * pair, 2 * pair + 1, 1_000_000));
    let chain = (1..nodes).map(|pair| one_way_edge(2 * pair - 1, 2 * pair, 10_000));
    let draft = Draft {
        resources: vec![Resource {
            name: "cpu".to_owned(),
            unit: 1000,
        }],
        hosts: (1..=nodes)
            .map(|number| Host {
                name: NodeName::numbered(number),
                capacity: vec![1000],
                used: vec![0],
            })
            .collect(),
        services: (1..=2 * nodes)
            .map(|number| Service {
                name: format!("s{number}"),
                demand: vec![500],
                allowed: None,
                current: None,
                group: 0,
            })
            .collect(),
        edges: pairs.chain(chain).collect(),
        delays: (0..nodes * nodes)
            .map(|index| Delay::from_millis(10 * (index / nodes).abs_diff(index % nodes) as u64))
            .collect(),
        ..Draft::default()
    };
    Problem::new(draft).expect("a problem")
}

fn one_way_edge(from: usize, to: usize, request: u64) -> Edge {
    Edge {
        from,
        to,
        request,
        response: 0,
    }
}

/// Every pair of services is on the wrong node and all nodes are full, so only swapping the entire
/// contents of two nodes helps.
#[test]
fn relocation_finds_optimal_cluster_order() {
    let problem = row(8);
    let node_data = NodeData::new(&problem);
    let graph = Graph::new(&problem, &node_data);
    let cost = |nodes: Vec<u32>| CostTable::new(&graph, &node_data, nodes).total;
    let base: Vec<u32> = (0..16).map(|service| (service / 2) * 3 % 8).collect();
    let mut rng = FastRng::new(1);
    let best = (0..20)
        .map(|_| {
            let mut context = SearchContext {
                trials: 0,
                time_up: NO_DEADLINE,
                on_progress: IGNORE_PROGRESS,
            };
            let nodes = relocate_clusters(&graph, &node_data, base.clone(), &mut context, &mut rng);
            assert!(context.trials > 0);
            assert!(
                (0..8).all(|pair| nodes[2 * pair] == nodes[2 * pair + 1]),
                "{nodes:?}"
            );
            cost(nodes)
        })
        .fold(f64::INFINITY, f64::min);
    let in_a_row = cost((0..16).map(|service| service / 2).collect());
    let before = cost(base.clone());
    assert!(
        is_near(best, in_a_row) && before > 3.0 * in_a_row,
        "{best}, not {in_a_row}; {before} before"
    );
}
