//! Tests of recommendations, against values worked out by hand and an independent check.
#![allow(clippy::unwrap_used)]

mod predictions;
mod users;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use longhaul_harness::seeds::scaled;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use longhaul_formats::ReadOptions;
use longhaul_policies::placement::files::{Files, Source};
use longhaul_policies::placement::{Evaluator, NO_DEADLINE, Problem, start};

use super::*;
use crate::test_fixtures::{CHAIN, cluster, delays, placer, shop, traffic};

/// Computes a recommendation with `front` pinned and a one-way delay of 20 ms between all nodes.
fn advise(
    snapshot: &ClusterSnapshot,
    edges: &str,
    objective: CostObjective,
) -> Result<Recommendation, RecommendError> {
    let mut traffic = traffic(edges);
    traffic.resolve(snapshot);
    let request = RecommendationRequest {
        snapshot,
        traffic: &traffic,
        delays: Some(&delays(snapshot.nodes.len(), |_, _| 20_000)),
        objective,
        entries: &[],
        restrictions: &MoveRestrictions {
            pinned: [("front".to_owned(), "it is pinned".to_owned())].into(),
            ..MoveRestrictions::default()
        },
    };
    recommend(request, &mut *placer("search", 1), NO_DEADLINE)
}

fn moves(found: &Recommendation) -> Vec<String> {
    found
        .moves
        .iter()
        .map(|pod_move| {
            format!(
                "{} {} {} {}",
                pod_move.workload,
                pod_move.from,
                pod_move.to,
                found.unit.amount(pod_move.gain)
            )
        })
        .collect()
}

fn why<'a>(found: &'a Recommendation, workload: &str) -> &'a str {
    &found
        .unmoved
        .iter()
        .find(|stay| stay.workload == workload)
        .unwrap()
        .why
}

#[test]
fn called_workloads_move_to_node_of_entry_workload() {
    // Each edge has 660 kB a minute, and one round trip of 40 ms per request.
    for (objective, gain) in [
        (CostObjective::Calls, "40.0 ms"),
        (CostObjective::Bytes, "6600 KB·ms"),
        (CostObjective::Zones, "0.950 GB a day"),
    ] {
        let found = advise(&shop(), CHAIN, objective).unwrap();
        assert_eq!(
            moves(&found),
            [format!("cart n2 n1 {gain}"), format!("store n3 n1 {gain}")]
        );
        assert!(found.after < 1e-9);
        assert_eq!(why(&found, "front"), "it is pinned");
    }
}

#[test]
fn nodes_fill_to_at_most_80_percent() {
    let mut snapshot = shop();
    snapshot.deploy("batch", &["n1", "n1", "n3", "n3", "n2", "n2"], &json!({}));
    let found = advise(&snapshot, CHAIN, CostObjective::Calls).unwrap();
    assert_eq!(found.moves, []);
    assert_eq!(
        why(&found, "cart"),
        "n1 would save 40.0 ms, but the node has insufficient cpu"
    );
    assert_eq!(
        why(&found, "batch"),
        "the workload has no traffic with other workloads"
    );
}

#[test]
fn moves_keep_replicas_spread_over_zones() {
    let mut snapshot = cluster(&["a", "a", "b"]);
    snapshot.deploy("front", &["n1"], &json!({}));
    snapshot.deploy("cart", &["n2", "n3"], &json!({}));
    let found = advise(&snapshot, "front,cart,1,1,600", CostObjective::Calls).unwrap();
    assert_eq!(moves(&found), ["cart n2 n1 20.0 ms"]);
}

#[test]
fn topology_aware_routing_is_suggested_for_workloads_in_all_zones() {
    let mut snapshot = cluster(&["a", "b"]);
    snapshot.deploy("front", &["n1", "n2"], &json!({}));
    snapshot.deploy("cart", &["n1", "n2"], &json!({}));
    let found = advise(&snapshot, "front,cart,1000,1000,600", CostObjective::Zones).unwrap();
    assert!(found.moves.is_empty() && found.notes[0].contains("trafficDistribution"));
}

#[test]
fn missing_data_is_an_error() {
    let snapshot = shop();
    assert!(matches!(
        advise(&snapshot, "front,gone,1,1,1", CostObjective::Calls),
        Err(RecommendError::NoTraffic)
    ));
    assert!(matches!(
        advise(&snapshot, "front,cart,,,1", CostObjective::Bytes),
        Err(RecommendError::NoBytes { .. })
    ));
    let found = advise(
        &snapshot,
        "front,cart,1000,1000,10\ncart,store,2000,2000,",
        CostObjective::Calls,
    )
    .unwrap();
    assert_eq!(
        found.notes,
        ["call counts are estimated from byte counts for cart → store"]
    );
    assert_eq!(found.unit.amount(found.before), "120 ms");
}

#[test]
fn saved_files_reproduce_problem() {
    let found = advise(&shop(), CHAIN, CostObjective::Bytes).unwrap();
    let files = BTreeMap::from_iter(found.files());
    let source = |name| Source {
        name,
        bytes: files[name].as_bytes(),
    };
    let matrix = longhaul_formats::parse("d", source("delays.csv").bytes, ReadOptions::default());
    let saved = Files {
        traffic: source("traffic.csv"),
        nodes: source("nodes.yaml"),
        services: source("services.yaml"),
        current: Some(source("current.yaml")),
    };
    let problem = Problem::new(saved.draft(&matrix.unwrap()).unwrap()).unwrap();
    assert_eq!(problem, found.problem);
    let cost = Evaluator::new(&problem, start(&problem))
        .valuation()
        .traffic;
    assert!((cost.as_kb_ms() - 13_200.0).abs() < 1e-6);
}

fn selector(workload: usize) -> serde_json::Value {
    json!({"matchLabels": {"app": format!("w{workload}")}})
}

/// The scheduling constraint of a generated workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rule {
    Free,
    Never,
    OnlyInZoneA,
    SpreadOverZones,
    /// The workload must not share a node with a pod of the workload with this index.
    Avoids(usize),
}

/// A generated cluster, described independently of the code under test.
struct World {
    zones: Vec<&'static str>,
    workloads: Vec<(Rule, Vec<usize>)>,
}

impl World {
    fn generate(rng: &mut ChaCha8Rng) -> Self {
        let nodes = rng.random_range(2..7);
        let count = rng.random_range(2..6);
        let workloads = (0..count).map(|_| {
            let rule = match rng.random_range(0..6) {
                0 => Rule::Never,
                1 => Rule::OnlyInZoneA,
                2 => Rule::SpreadOverZones,
                3 => Rule::Avoids(rng.random_range(0..count)),
                _ => Rule::Free,
            };
            let replicas = rng.random_range(1..4);
            (
                rule,
                (0..replicas).map(|_| rng.random_range(0..nodes)).collect(),
            )
        });
        Self {
            workloads: workloads.collect(),
            zones: (0..nodes).map(|node| ["a", "b", "c"][node % 3]).collect(),
        }
    }

    fn snapshot(&self) -> ClusterSnapshot {
        let mut snapshot = cluster(&self.zones);
        for (index, (rule, nodes)) in self.workloads.iter().enumerate() {
            let patch = match rule {
                Rule::Free => json!({}),
                Rule::Never => json!({"metadata": {"labels": {"longhaul.dev/move": "never"}}}),
                Rule::OnlyInZoneA => {
                    json!({"spec": {"nodeSelector": {"topology.kubernetes.io/zone": "a"}}})
                }
                Rule::SpreadOverZones => json!({"spec": {"topologySpreadConstraints": [{
                    "maxSkew": 1,
                    "topologyKey": "topology.kubernetes.io/zone",
                    "whenUnsatisfiable": "DoNotSchedule",
                    "labelSelector": selector(index),
                }]}}),
                Rule::Avoids(other) => json!({"spec": {"affinity": {"podAntiAffinity": {
                    "requiredDuringSchedulingIgnoredDuringExecution":
                        [{"labelSelector": selector(*other), "topologyKey": "kubernetes.io/hostname"}],
                }}}}),
            };
            let names: Vec<String> = nodes.iter().map(|node| format!("n{}", node + 1)).collect();
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            snapshot.deploy(&format!("w{index}"), &names, &patch);
        }
        snapshot
    }

    /// Returns the numbers of nodes and zones that a workload occupies, and its skew over zones.
    fn shape(&self, workload: usize) -> [usize; 3] {
        let nodes = &self.workloads[workload].1;
        let counts: Vec<usize> = self
            .zones
            .iter()
            .map(|zone| {
                nodes
                    .iter()
                    .filter(|node| self.zones[**node] == *zone)
                    .count()
            })
            .collect();
        [
            nodes.iter().collect::<BTreeSet<_>>().len(),
            nodes
                .iter()
                .map(|node| self.zones[*node])
                .collect::<BTreeSet<_>>()
                .len(),
            counts.iter().max().unwrap() - counts.iter().min().unwrap(),
        ]
    }

    /// Applies a move, and returns `true` if it satisfies every constraint.
    fn apply(&mut self, pod_move: &RecommendedMove) -> bool {
        let [workload, from, to] = [&pod_move.workload, &pod_move.from, &pod_move.to]
            .map(|name| name[1..].parse::<usize>().unwrap());
        let [from, to] = [from - 1, to - 1];
        let rule = self.workloads[workload].0;
        let neighbours: Vec<(usize, Rule)> = (self.workloads.iter().enumerate())
            .flat_map(|(index, (rule, nodes))| {
                nodes
                    .iter()
                    .filter(|node| **node == to)
                    .map(move |_| (index, *rule))
            })
            .collect();
        let before = self.shape(workload);
        *self.workloads[workload]
            .1
            .iter_mut()
            .find(|node| **node == from)
            .unwrap() = to;
        let after = self.shape(workload);
        // 80% of four cores is enough for three pods.
        neighbours.len() < 3
            && (neighbours.iter())
                .all(|(other, its)| rule != Rule::Avoids(*other) && *its != Rule::Avoids(workload))
            && rule != Rule::Never
            && (rule != Rule::OnlyInZoneA || self.zones[to] == "a")
            && (rule != Rule::SpreadOverZones || after[2] <= before[2].max(1))
            && after[0] >= before[0]
            && after[1] >= before[1]
    }
}

#[test]
fn moves_satisfy_constraints_in_seeded_clusters() {
    let mut checked = 0;
    for seed in 0..scaled(10_000) {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut world = World::generate(&mut rng);
        let mut edges = String::new();
        for callee in 1..world.workloads.len() {
            let caller = rng.random_range(0..callee);
            writeln!(
                edges,
                "w{caller},w{callee},1,1,{}",
                rng.random_range(1..1_000)
            )
            .unwrap();
        }
        let request = RecommendationRequest {
            snapshot: &world.snapshot(),
            traffic: &traffic(&edges),
            delays: Some(&delays(world.zones.len(), |_, _| {
                rng.random_range(1..50_000)
            })),
            objective: CostObjective::Calls,
            entries: &[],
            restrictions: &MoveRestrictions::default(),
        };
        let policy = if seed % 2 == 0 { "netmarks" } else { "random" };
        let found = recommend(request, &mut *placer(policy, seed), NO_DEADLINE).unwrap();
        assert!(
            found.moves.is_empty() || found.after < found.before,
            "seed {seed}"
        );
        for pod_move in &found.moves {
            assert!(world.apply(pod_move), "seed {seed}: {pod_move:?}");
            checked += 1;
        }
    }
    assert!(checked > scaled(2_000), "only {checked} moves");
}
