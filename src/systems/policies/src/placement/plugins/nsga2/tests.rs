//! Tests of the evolution and of the selection from the final front.

use super::super::tests::{planned, regions, scores};
use super::*;

fn individual(genome: usize, objectives: [f64; 3], crowding: f64) -> Individual {
    Individual {
        genome: vec![genome],
        fitness: Fitness {
            objectives,
            violation: 0.0,
        },
        rank: 0,
        crowding,
    }
}

fn genome_worth(genome: &Genome) -> f64 {
    [0.667, 0.867, 0.333][genome[0]]
}

#[test]
fn answer_parameter_selects_front_member() {
    let front = [
        individual(0, [0.0, 0.0, 1.0], f64::INFINITY),
        individual(1, [0.1, 0.1, 0.2], 1.5),
        individual(2, [1.0, 1.0, 0.0], f64::INFINITY),
    ];
    let chosen = |answer: &str| {
        let setting = super::super::tests::setting(&PLUGIN, &[("answer", answer)], 1);
        Nsga2::new(setting).chosen(&front, &genome_worth).cloned()
    };
    assert_eq!(
        ["crowding", "weighted", "knee"].map(chosen),
        [Some(vec![0]), Some(vec![1]), Some(vec![1])]
    );
}

#[test]
fn picks_pareto_optimal_node() {
    // One node is heavily used but far away, one is near the group but empty, and the others are
    // neither.
    let mut draft = regions(3, 3, 3).draft().clone();
    draft.hosts[8].used = vec![15_000, 15_360];
    let problem = crate::placement::Problem::new(draft).expect("a problem");
    let mut cluster = Cluster::empty(&problem);
    cluster.put(0, 0);
    for answer in ["crowding", "weighted", "knee"] {
        let scores = scores("nsga2", &[("answer", answer)], &cluster, 1);
        let best = scores.iter().max_by(|a, b| a.1.total_cmp(&b.1));
        let best = best.expect("nodes").0;
        // Node 0 runs the group's first pod, so it is more used than its neighbours and equally
        // near.
        assert!(best == 0 || best == 8, "{answer}: {scores:?}");
    }
}

fn pods_on(plan: &GroupPlan, node: NodeIndex) -> usize {
    plan.nodes.iter().filter(|at| **at == Some(node)).count()
}

#[test]
fn group_plan_respects_capacities() {
    let problem = regions(2, 2, 60);
    let pods: Vec<ServiceIndex> = (0..60).collect();
    let cluster = Cluster::empty(&problem);
    let plan = planned("nsga2", &[("generations", "3")], &cluster, &pods);
    assert!((0..4).all(|node| pods_on(&plan, node) <= 16), "{plan:?}");
    assert_eq!((0..4).map(|node| pods_on(&plan, node)).sum::<usize>(), 60);
}
