//! Tests of the evaluator against brute force, and of invariants that every policy must keep.

use proptest::prelude::*;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use crate::parameters::{Definition, Kind, Parameters};
use longhaul_core::random::below;
use longhaul_core::topology::NodeName;
use longhaul_core::units::Delay;

use super::problem::{Draft, Edge, Host, Resource, Service, Weights};
use super::{
    Cost, Evaluator, NO_DEADLINE, Objective, Overload, POLICIES, Placed, Placement, Placer, Policy,
    Problem, Setting, Valuation, build, find,
};

/// Runs `policy` on `problem` with the given RNG seed.
pub(super) fn placed_with(
    policy: &Policy,
    given: &[(&str, &str)],
    seed: u64,
    problem: &Problem,
) -> Placed {
    placer(policy, given, seed).place(problem, NO_DEADLINE)
}

/// Builds a placer with the given RNG seed.
pub(super) fn placer(policy: &Policy, given: &[(&str, &str)], seed: u64) -> Box<dyn Placer> {
    let setting = Setting {
        parameters: Parameters::for_test(policy.name, policy.parameters, given),
        stream: ChaCha8Rng::seed_from_u64(seed),
    };
    build(policy, setting)
}

/// Runs the named policy on `problem` with seed 1.
pub(super) fn placed(name: &str, given: &[(&str, &str)], problem: &Problem) -> Placed {
    placed_with(find(name).expect("a policy"), given, 1, problem)
}

/// Generates problems with up to `services` services and `nodes` nodes, and two resources that may
/// be scarce.
pub(super) fn problems(services: usize, nodes: usize) -> impl Strategy<Value = Problem> {
    (1..=services, 1..=nodes).prop_flat_map(move |(services, nodes)| {
        let host = (50u64..400, 50u64..400, 0u64..60);
        let allowed = prop::option::weighted(0.2, prop::collection::btree_set(0..nodes, 1..=nodes));
        let service = (
            0u64..120,
            0u64..120,
            allowed,
            prop::option::weighted(0.7, 0..nodes),
        );
        let edge = (0..services, 0..services, 0u64..5000, 0u64..5000);
        let drafts = (
            prop::collection::vec(host, nodes),
            prop::collection::vec(service, services),
            prop::collection::vec(edge, 0..3 * services),
            prop::collection::vec(0u64..60_000, nodes * nodes),
            (0.0f64..2.0, 0.0f64..2.0),
            objectives(services),
        );
        drafts.prop_map(
            move |(hosts, services, edges, delays, weights, objective)| {
                let draft = draft(&hosts, services, &edges, &delays, weights, objective);
                Problem::new(draft).expect("a problem")
            },
        )
    })
}

fn objectives(services: usize) -> impl Strategy<Value = Objective> {
    let overload = prop_oneof![
        3 => Just(Overload::Forbidden),
        1 => (0.0f64..1e5).prop_map(|price| Overload::Priced(Cost::from_kb_ms(price))),
    ];
    let price = prop_oneof![2 => Just(0.0), 1 => 0.0f64..100.0].prop_map(Cost::from_kb_ms);
    (overload, price, prop::option::weighted(0.3, 0..=services)).prop_map(
        |(overload, move_price, max_moves)| Objective {
            overload,
            move_price,
            max_moves,
        },
    )
}

type ServiceSpec = (
    u64,
    u64,
    Option<std::collections::BTreeSet<usize>>,
    Option<usize>,
);

fn draft(
    hosts: &[(u64, u64, u64)],
    services: Vec<ServiceSpec>,
    edges: &[(usize, usize, u64, u64)],
    delays: &[u64],
    (request, response): (f64, f64),
    objective: Objective,
) -> Draft {
    let nodes = hosts.len();
    let edges = edges.iter().filter(|(from, to, ..)| from != to);
    Draft {
        resources: [("cpu", 100), ("memory", 1024)]
            .map(|(name, unit)| Resource {
                name: name.to_owned(),
                unit,
            })
            .to_vec(),
        hosts: hosts
            .iter()
            .enumerate()
            .map(|(index, (cpu, memory, used))| Host {
                name: NodeName::numbered(index + 1),
                capacity: vec![*cpu, *memory],
                used: vec![*used, used / 2],
            })
            .collect(),
        services: services
            .into_iter()
            .enumerate()
            .map(|(index, (cpu, memory, allowed, current))| Service {
                name: format!("s{index}"),
                demand: vec![cpu, memory],
                allowed: allowed.map(|nodes| nodes.into_iter().collect()),
                current,
                group: u32::from(index % 2 == 1),
            })
            .collect(),
        edges: edges
            .map(|(from, to, request, response)| Edge {
                from: *from,
                to: *to,
                request: *request,
                response: *response,
            })
            .collect(),
        delays: (0..nodes * nodes)
            .map(|i| Delay::from_micros(if i / nodes == i % nodes { 0 } else { delays[i] }))
            .collect(),
        weights: Weights { request, response },
        objective,
    }
}

/// Places each service on a random allowed node.
pub(super) fn random_placement(problem: &Problem, rng: &mut ChaCha8Rng) -> Placement {
    let nodes = (0..problem.services().len()).map(|service| {
        let allowed: Vec<_> = problem.allowed_nodes(service).collect();
        allowed[below(rng, allowed.len())]
    });
    Placement::new(nodes.collect())
}

/// Evaluates equations (1) and (2) of the TraDE paper directly from the problem's input.
pub(super) fn brute_force(problem: &Problem, placement: &Placement) -> Valuation {
    let draft = problem.draft();
    let nodes = draft.hosts.len();
    let delay = |from: usize, to: usize| draft.delays[from * nodes + to].as_millis_f64();
    let mut traffic = 0.0;
    for edge in &draft.edges {
        let u = placement.node(edge.from);
        let v = placement.node(edge.to);
        traffic += draft.weights.request * edge.request as f64 / 1000.0 * delay(u, v);
        traffic += draft.weights.response * edge.response as f64 / 1000.0 * delay(v, u);
    }
    let mut excess = 0.0;
    for (node, host) in draft.hosts.iter().enumerate() {
        for (k, resource) in draft.resources.iter().enumerate() {
            let demand: u64 = draft
                .services
                .iter()
                .enumerate()
                .filter(|(service, _)| placement.node(*service) == node)
                .map(|(_, service)| service.demand[k])
                .sum();
            let free = host.capacity[k].saturating_sub(host.used[k]);
            excess += demand.saturating_sub(free) as f64 / resource.unit as f64;
        }
    }
    let moves = (0..draft.services.len()).filter(|service| {
        let current = draft.services[*service].current;
        current.is_some_and(|node| node != placement.node(*service))
    });
    Valuation {
        traffic: Cost::from_kb_ms(traffic),
        excess,
        moves: moves.count(),
    }
}

fn is_close(a: f64, b: f64) -> bool {
    (a - b).abs() <= 1e-9 * (1.0 + a.abs())
}

/// Returns `true` if two valuations are equal up to rounding errors.
pub(super) fn same(a: &Valuation, b: &Valuation) -> bool {
    is_close(a.traffic.as_kb_ms(), b.traffic.as_kb_ms())
        && is_close(a.excess, b.excess)
        && a.moves == b.moves
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn evaluator_matches_brute_force(
        problem in problems(8, 5),
        walk in prop::collection::vec((0usize..8, 0usize..5, 0usize..8, 0usize..5), 1..30),
    ) {
        let services = problem.services().len();
        let nodes = problem.hosts().len();
        let mut evaluator = Evaluator::new(&problem, Placement::new(vec![0; services]));
        for (u, to, v, v_to) in walk {
            let u = u % services;
            let to = to % nodes;
            let v = v % services;
            let v_to = v_to % nodes;
            let mut after = evaluator.placement().clone();
            after.set(u, to);
            let predicted = evaluator.valuation_after(u, to);
            prop_assert!(same(&predicted, &brute_force(&problem, &after)), "{predicted:?}");
            if u != v {
                let mut both = after.clone();
                both.set(v, v_to);
                let before = evaluator.clone();
                let rank = evaluator.rank_after_both((u, to), (v, v_to));
                let expected = brute_force(&problem, &both);
                let expected = problem.objective().rank(&expected);
                prop_assert!(!rank.beats(expected) && !expected.beats(rank), "{rank:?} for {expected:?}");
                prop_assert_eq!(evaluator.valuation(), before.valuation());
            }
            let fits = evaluator.fits(u, to);
            evaluator.apply(u, to);
            prop_assert!(same(&evaluator.valuation(), &brute_force(&problem, &after)));
            prop_assert_eq!(fits, evaluator.loads().is_within(to));
            prop_assert_eq!(evaluator.placement(), &after);
        }
    }
}

/// Returns the values of a parameter that are worth testing: every choice, or both bounds. Counts
/// are capped to keep tests fast.
fn extremes(definition: &Definition) -> Vec<String> {
    match definition.kind {
        Kind::Flag => vec!["true".to_owned(), "false".to_owned()],
        Kind::Count(min, max) => vec![min.to_string(), max.min(min.max(40)).to_string()],
        Kind::Number(min, max) => vec![min.to_string(), max.to_string()],
        Kind::Time(min, max) => vec![min.to_string(), max.to_string()],
        Kind::Choice(words) => words.iter().map(|word| (*word).to_owned()).collect(),
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(10))]

    /// For every policy and extreme parameter value, each service gets an allowed node and runs are
    /// deterministic.
    #[test]
    fn policies_respect_allowed_nodes(problem in problems(7, 4)) {
        for policy in POLICIES {
            let mut settings: Vec<Vec<(&str, String)>> = vec![vec![]];
            for definition in policy.parameters {
                settings.extend(extremes(definition).into_iter().map(|text| vec![(definition.name, text)]));
            }
            for setting in settings {
                let mut given: Vec<(&str, &str)> = setting.iter().map(|(name, text)| (*name, text.as_str())).collect();
                // A few generations cover the same code as many.
                if policy.parameters.iter().any(|parameter| parameter.name == "generations") && !given.iter().any(|parameter| parameter.0 == "generations") {
                    given.push(("generations", "3"));
                }
                let once = placed_with(policy, &given, 1, &problem);
                prop_assert_eq!(once.placement.len(), problem.services().len());
                for (service, node) in once.placement.iter() {
                    prop_assert!(problem.allows(service, node), "{} with {given:?}: {service} on {node}", policy.name);
                }
                prop_assert!(once == placed_with(policy, &given, 1, &problem), "{} with {given:?}", policy.name);
            }
        }
    }
}

#[test]
fn new_services_go_to_emptiest_node() {
    use super::test_vectors::{cpu, hosts, service};
    let services = vec![
        service("a", 900, Some(1)),
        service("b", 100, None),
        service("c", 2000, None),
    ];
    let draft = Draft {
        resources: cpu(),
        hosts: hosts(2, 1000),
        services,
        delays: vec![Delay::ZERO; 4],
        ..Draft::default()
    };
    let problem = Problem::new(draft).expect("a problem");
    // `c` fits nowhere, so it goes to the node with the smallest shortage.
    assert_eq!(placed("stay", &[], &problem).placement.nodes(), [1, 0, 0]);
    let kubernetes = placed("kubernetes", &[("anew", "true")], &problem);
    assert_eq!(kubernetes.placement.nodes(), [0, 1, 1]);
}
