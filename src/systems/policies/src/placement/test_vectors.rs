//! Test vectors from TraDE, and helpers that build problems.
#![allow(clippy::float_cmp)] // Whole kilobytes times whole milliseconds are exact.

use longhaul_core::units::Delay;

use super::problem::{Draft, Edge, Host, Resource, Service, Weights};
use super::{Evaluator, Objective, Placement, Problem};

/// The 27 services of `DeathStarBench`'s social network, sorted.
pub(super) const SERVICES: [&str; 27] = [
    "compose-post-service",
    "home-timeline-redis",
    "home-timeline-service",
    "jaeger",
    "media-frontend",
    "media-memcached",
    "media-mongodb",
    "media-service",
    "nginx-thrift",
    "post-storage-memcached",
    "post-storage-mongodb",
    "post-storage-service",
    "social-graph-mongodb",
    "social-graph-redis",
    "social-graph-service",
    "text-service",
    "unique-id-service",
    "url-shorten-memcached",
    "url-shorten-mongodb",
    "url-shorten-service",
    "user-memcached",
    "user-mention-service",
    "user-mongodb",
    "user-service",
    "user-timeline-mongodb",
    "user-timeline-redis",
    "user-timeline-service",
];

/// The example traffic, in kilobytes.
const TRAFFIC: [(&str, &str, u64); 17] = [
    ("compose-post-service", "text-service", 2007),
    ("post-storage-service", "post-storage-mongodb", 1844),
    ("user-timeline-service", "user-timeline-mongodb", 1749),
    ("compose-post-service", "post-storage-service", 1451),
    ("text-service", "url-shorten-service", 1064),
    ("nginx-thrift", "compose-post-service", 1056),
    ("url-shorten-service", "url-shorten-mongodb", 957),
    ("compose-post-service", "media-service", 372),
    ("compose-post-service", "user-service", 310),
    ("text-service", "user-mention-service", 306),
    ("compose-post-service", "home-timeline-service", 262),
    ("compose-post-service", "user-timeline-service", 252),
    ("compose-post-service", "unique-id-service", 228),
    ("home-timeline-service", "social-graph-service", 220),
    ("user-mention-service", "user-memcached", 173),
    ("user-timeline-service", "user-timeline-redis", 111),
    ("user-service", "user-mongodb", 1),
];

/// One-way delays in milliseconds, from table I of the TraDE paper.
const M1: [[u64; 9]; 9] = [
    [0, 3, 8, 10, 14, 6, 27, 13, 21],
    [8, 0, 4, 13, 14, 18, 38, 31, 29],
    [4, 12, 0, 8, 18, 11, 4, 12, 15],
    [17, 15, 7, 0, 5, 6, 22, 13, 25],
    [20, 12, 11, 10, 0, 9, 7, 4, 9],
    [17, 26, 18, 16, 6, 0, 5, 10, 5],
    [20, 10, 10, 9, 11, 5, 0, 5, 9],
    [21, 25, 4, 10, 12, 15, 10, 0, 6],
    [36, 22, 40, 9, 25, 8, 7, 6, 0],
];

/// Returns nodes `n1`, `n2`, … with `cpu` millicores each.
pub(super) fn hosts(count: usize, cpu: u64) -> Vec<Host> {
    (1..=count)
        .map(|number| Host {
            name: longhaul_core::topology::NodeName::numbered(number),
            capacity: vec![cpu],
            used: vec![0],
        })
        .collect()
}

/// Returns a resource list with only CPU, in millicores.
pub(super) fn cpu() -> Vec<Resource> {
    vec![Resource {
        name: "cpu".to_owned(),
        unit: 1000,
    }]
}

/// Returns a service that may run anywhere.
pub(super) fn service(name: &str, cpu: u64, current: Option<usize>) -> Service {
    Service {
        name: name.to_owned(),
        demand: vec![cpu],
        allowed: None,
        current,
        group: 0,
    }
}

/// Weights for equation (1) of the TraDE paper as published: traffic from u to v times the delay
/// from u to v.
pub(super) const ONE_WAY: Weights = Weights {
    request: 1.0,
    response: 0.0,
};

fn service_index(name: &str) -> usize {
    SERVICES
        .iter()
        .position(|service| *service == name)
        .expect("a service")
}

/// Returns the social network example. Service i starts on node i mod 9 and requests 150 millicores
/// (compose-post 300), and each node has `free` millicores.
pub(super) fn social(round_trips: bool, free: u64, objective: Objective) -> Problem {
    let mut services = Vec::new();
    for (i, name) in SERVICES.iter().enumerate() {
        services.push(service(name, 150, Some(i % 9)));
    }
    services[0].demand = vec![300];
    let delays = (0..81)
        .map(|i| {
            let back = if round_trips { M1[i % 9][i / 9] } else { 0 };
            Delay::from_millis(M1[i / 9][i % 9] + back)
        })
        .collect();
    let edges = TRAFFIC
        .iter()
        .map(|(from, to, kb)| edge(service_index(from), service_index(to), *kb))
        .collect();
    let draft = Draft {
        resources: cpu(),
        hosts: hosts(9, free),
        services,
        edges,
        delays,
        weights: ONE_WAY,
        objective,
    };
    Problem::new(draft).expect("a problem")
}

fn edge(from: usize, to: usize, kb: u64) -> Edge {
    Edge {
        from,
        to,
        request: kb * 1000,
        response: 0,
    }
}

fn tiny() -> Problem {
    let services = ["u", "v", "w"].map(|name| service(name, 1, None)).to_vec();
    let draft = Draft {
        resources: cpu(),
        hosts: hosts(2, 3),
        services,
        edges: vec![edge(0, 1, 100), edge(1, 0, 40), edge(0, 2, 10)],
        delays: [0, 5, 9, 0].map(Delay::from_millis).to_vec(),
        weights: ONE_WAY,
        objective: Objective::default(),
    };
    Problem::new(draft).expect("a problem")
}

#[test]
fn tiny_example_matches_known_costs() {
    let problem = tiny();
    for (nodes, kb_ms) in [
        ([0, 1, 1], 910.0),
        ([0, 0, 1], 50.0),
        ([0, 0, 0], 0.0),
        ([1, 0, 0], 1190.0),
    ] {
        let evaluator = Evaluator::new(&problem, Placement::new(nodes.to_vec()));
        assert_eq!(evaluator.valuation().traffic.as_kb_ms(), kb_ms, "{nodes:?}");
    }
}

#[test]
fn initial_cost_matches_table() {
    for (round_trips, cost) in [(false, 180_585.0), (true, 355_866.0)] {
        let problem = social(round_trips, 4000, Objective::default());
        let begin = problem.current().expect("all run");
        let value = Evaluator::new(&problem, begin).valuation();
        assert_eq!(value.traffic.as_kb_ms(), cost);
    }
}
