//! Tests of the prediction against closed forms, and of the search against enumeration.
#![allow(clippy::unwrap_used)]

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use longhaul_core::units::{Delay, Rtt, Span};

use super::*;
use crate::parameters::{Given, Parameters};
use crate::placement::problem::{Draft, Host, Resource, Service};
use crate::placement::{
    Evaluator, NO_DEADLINE, Objective, Placement, Problem, Setting, build, find,
};

fn draft(services: usize, millicores: &[u64], delay: impl FnMut(usize) -> u64) -> Draft {
    let nodes = millicores.len();
    let mut delays = Vec::from_iter((0..nodes * nodes).map(delay).map(Delay::from_millis));
    for node in 0..nodes {
        delays[node * nodes + node] = Delay::ZERO;
    }
    let hosts = millicores.iter().zip(0..).map(|(cpu, number)| Host {
        name: format!("n{number}").parse().unwrap(),
        capacity: vec![*cpu],
        used: vec![0],
    });
    let services = (0..services).map(|number| Service {
        name: format!("s{number}"),
        demand: vec![100],
        allowed: None,
        current: None,
        group: 0,
    });
    Draft {
        resources: vec![Resource {
            name: "cpu".to_owned(),
            unit: 1_000,
        }],
        hosts: hosts.collect(),
        services: services.collect(),
        delays,
        ..Draft::default()
    }
}

fn call(to: usize, work_ms: u64, cv: f64) -> Call {
    Call {
        to,
        round_trips: 1.0,
        work: RandomTime::new(Span::from_millis(work_ms), cv),
        wait: RandomTime::default(),
        steps: Vec::new(),
        followers: Vec::new(),
    }
}

/// Returns one kind of request to services with one replica and one core each.
fn workload(rate: f64, services: usize, calls: Vec<Call>) -> Workload {
    let services = (0..services).map(|service| ServiceReplicas {
        replicas: vec![service],
        cores: 1,
    });
    Workload {
        rate,
        requests: vec![RequestTree { share: 1.0, calls }],
        services: services.collect(),
        clients: Vec::new(),
        routes_to_nearest: false,
        local_rtt: Rtt::from_nanos(0),
    }
}

fn problem(draft: Draft, workload: Workload) -> Problem {
    Problem::new(draft).unwrap().with_workload(workload)
}

fn assert_predicts(problem: &Problem, nodes: &[usize], millis: f64) {
    let placement = Placement::new(nodes.to_vec());
    let found = Predictor::new(problem).unwrap().predict(&placement).millis;
    assert!((found - millis).abs() < 1e-6, "{found} instead of {millis}");
}

fn search(problem: &Problem, seed: u64) -> Placement {
    let policy = find("search").unwrap();
    let setting = Setting {
        parameters: Parameters::new(policy.name, policy.parameters, &Given::new()).unwrap(),
        stream: ChaCha8Rng::seed_from_u64(seed),
    };
    build(policy, setting).place(problem, NO_DEADLINE).placement
}

/// Service 0 calls 1 and then 2. Each takes 10 ms.
fn sequence(cv: f64) -> Vec<Call> {
    let mut calls = Vec::from_iter((0..3).map(|to| call(to, 10, cv)));
    calls[0].steps = vec![vec![1], vec![2]];
    calls
}

#[test]
fn waits_match_closed_forms() {
    let nodes = || draft(3, &[1_000, 1_000, 1_000, 500], |_| 0);
    // Processor sharing at a utilisation of 60 %, and M/M/1 at 20 %.
    let exponential = problem(nodes(), workload(20.0, 3, sequence(1.0)));
    assert_predicts(&exponential, &[0, 0, 0], 30.0 / 0.4);
    assert_predicts(&exponential, &[0, 1, 2], 30.0 / 0.8);
    assert_predicts(&exponential, &[0, 1, 3], 20.0 / 0.8 + 20.0 / 0.6);
    // M/D/1 at 50 %.
    let fixed = problem(nodes(), workload(50.0, 3, sequence(0.0)));
    assert_predicts(&fixed, &[0, 1, 2], 45.0);

    let packed = Predictor::new(&fixed)
        .unwrap()
        .predict(&Placement::new(vec![1, 1, 1]));
    assert_eq!((packed.mean(), packed.busiest), (None, (1, 1.5)));

    let one_core_each = problem(draft(3, &[8_000], |_| 0), workload(100.0, 3, sequence(0.0)));
    let mut predictor = Predictor::new(&one_core_each).unwrap();
    assert_eq!(predictor.predict(&Placement::new(vec![0; 3])).mean(), None);
}

#[test]
fn network_counts_along_the_longest_chain() {
    // Service 0 calls 1 and 2 at once, and 3 with two round trips after 1.
    let mut calls = Vec::from_iter((0..4).map(|to| call(to, 0, 0.0)));
    calls[0].steps = vec![vec![1, 2]];
    calls[1].followers = vec![3];
    calls[3].round_trips = 2.0;
    let mut workload = workload(0.0, 4, calls);
    workload.clients = Vec::from_iter([(0, 3.0), (1, 1.0)].map(|(node, weight)| Clients {
        service: 0,
        node,
        weight,
    }));
    let problem = problem(draft(4, &[1_000; 2], |_| 10), workload);
    assert_predicts(&problem, &[0, 1, 1, 0], 5.0 + 20.0);
    assert_predicts(&problem, &[0, 1, 1, 1], 5.0 + 60.0);
}

#[test]
fn calls_go_to_replicas_in_turn_or_to_the_nearest() {
    let mut calls = vec![call(0, 0, 0.0), call(1, 10, 1.0)];
    calls[0].steps = vec![vec![1]];
    let mut workload = workload(50.0, 2, calls);
    workload.services[1].replicas.push(2);
    for (routes_to_nearest, millis) in [(false, 10.0 + 10.0 / 0.75), (true, 10.0 / 0.5)] {
        workload.routes_to_nearest = routes_to_nearest;
        let problem = problem(draft(3, &[1_000; 2], |_| 10), workload.clone());
        assert_predicts(&problem, &[0, 0, 1], millis);
    }
}

#[test]
fn search_packs_an_idle_node_and_relieves_a_full_one() {
    let used_nodes = |rate| {
        let problem = problem(
            draft(3, &[1_000; 3], |_| 20),
            workload(rate, 3, sequence(1.0)),
        );
        std::collections::BTreeSet::from_iter(search(&problem, 1).nodes().to_vec()).len()
    };
    assert_eq!([5.0, 35.0, 70.0].map(used_nodes), [1, 2, 3]);
}

#[test]
fn search_keeps_to_the_limit_of_moves_and_makes_no_useless_one() {
    let mut spread = draft(4, &[1_000; 4], |_| 20);
    for (node, service) in spread.services.iter_mut().enumerate() {
        service.current = Some(node);
    }
    for (max_moves, moves) in [(None, 2), (Some(1), 1)] {
        spread.objective = Objective {
            max_moves,
            ..Objective::default()
        };
        let problem = problem(spread.clone(), workload(1.0, 4, sequence(0.0)));
        let found = search(&problem, 1);
        assert_eq!(found.node(3), 3, "nothing calls this service");
        let made = Evaluator::new(&problem, found).valuation().moves;
        assert!((moves..=max_moves.unwrap_or(3)).contains(&made), "{made}");
    }
}

/// Returns seven services on four nodes, with random calls, delays, capacities and load.
fn random_problem(seed: u64) -> Problem {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let mut below = |count: u64| rng.next_u64() % count;
    let index = |number: u64| usize::try_from(number).unwrap();

    let millicores = [(); 4].map(|()| 900 + 300 * below(5));
    let mut draft = draft(7, &millicores, |_| 1 + below(40));
    for service in &mut draft.services {
        service.demand = vec![100 + 100 * below(5)];
    }
    draft.services[6].allowed = Some(vec![index(below(4))]);

    let mut calls = vec![call(0, 1, 1.0)];
    for number in 1..12 {
        let steps = &mut calls[index(below(number as u64))].steps;
        match steps.last_mut().filter(|_| below(2) == 0) {
            Some(step) => step.push(number),
            None => steps.push(vec![number]),
        }
        let mut inner = call(1 + index(below(6)), 1 + below(5), 1.0);
        inner.round_trips = 1.0 + below(3) as f64;
        calls.push(inner);
    }
    let mut workload = workload(below(60) as f64, 7, calls);
    workload.clients.push(Clients {
        service: 0,
        node: index(below(4)),
        weight: 1.0,
    });
    problem(draft, workload)
}

#[test]
fn search_is_within_two_percent_of_enumeration() {
    for seed in 0..100 {
        let problem = random_problem(seed);
        let mut predictor = Predictor::new(&problem).unwrap();
        let mut score = |placement: Placement| {
            let evaluator = Evaluator::new(&problem, placement);
            let is_allowed = evaluator.rank().is_allowed();
            is_allowed.then(|| predictor.predict(evaluator.placement()).score())
        };
        let all = (0..4usize.pow(6)).map(|number| {
            let free = (0..6).map(|service| (number >> (2 * service)) & 3);
            Placement::new(free.chain(problem.pinned(6)).collect())
        });
        let best = all.filter_map(&mut score).reduce(f64::min).unwrap();
        let found = score(search(&problem, seed)).unwrap();
        assert!(found <= 1.02 * best, "seed {seed}: {found} for {best}");
    }
}
