//! Tests of the linear programs against brute force.

use proptest::prelude::*;

use super::super::tests::{best_of_all, objectives, planned, regions, scores};
use super::super::worth;
use super::*;
use crate::placement::contract_tests::problems;

/// Returns all compiled-in solvers. There are two with the `highs` feature.
fn engines() -> impl Iterator<Item = SolverBackend> {
    SolverBackend::NAMES
        .iter()
        .map(|name| SolverBackend::named(name))
}

fn assignment_value(assignment: &AssignmentProgram, shares: &[Vec<f64>]) -> f64 {
    let each = shares
        .iter()
        .flatten()
        .zip(assignment.values.iter().flatten());
    each.map(|(share, value)| share * value).sum::<f64>()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]

    #[test]
    fn pairs_program_is_optimal(
        problem in problems(4, 3),
        objectives in objectives(),
    ) {
        let cluster = Cluster::running(&problem);
        for pods in super::super::pending(&cluster) {
            let best = best_of_all(&objectives, &cluster, &pods);
            for engine in engines() {
                let nodes = PairwiseProgram::new(&objectives, &cluster, &pods).solve(engine, NO_DEADLINE).map(|found| found.values);
                prop_assert_eq!(nodes.is_some(), best.is_some());
                if let (Some(nodes), Some(best)) = (nodes, best) {
                    let nodes: Vec<_> = nodes.into_iter().map(Some).collect();
                    let reached = worth(&objectives, &cluster, &pods, &nodes);
                    prop_assert!((reached - best).abs() < 1e-5, "{reached} of {best} with {nodes:?} by {engine:?}");
                }
            }
        }
    }

    /// The integer program reaches the highest total node score of all assignments, and its LP
    /// relaxation is no worse.
    #[test]
    fn assignment_program_is_optimal(problem in problems(4, 3), objectives in objectives()) {
        let cluster = Cluster::running(&problem);
        for pods in super::super::pending(&cluster) {
            let assignment = AssignmentProgram::new(&objectives, &cluster, &pods);
            let best = best_sum(&assignment, &cluster, &pods);
            for (engine, best) in engines().filter_map(|engine| Some((engine, best?))) {
                let integral = assignment_value(&assignment, &assignment.solve(engine, true, None, NO_DEADLINE).expect("solved"));
                prop_assert!((integral - best).abs() < 1e-6, "{integral} of {best} by {engine:?}");
                let relaxed = assignment_value(&assignment, &assignment.solve(engine, false, None, NO_DEADLINE).expect("solved"));
                prop_assert!(relaxed > best - 1e-6, "{relaxed} below {best} by {engine:?}");
            }
        }
    }
}

fn best_sum(
    assignment: &AssignmentProgram,
    cluster: &Cluster<'_>,
    pods: &[ServiceIndex],
) -> Option<f64> {
    fn fill(
        assignment: &AssignmentProgram,
        now: &mut Cluster<'_>,
        pods: &[ServiceIndex],
        index: usize,
    ) -> Option<f64> {
        let Some(pod) = pods.get(index) else {
            return Some(0.0);
        };
        let mut best: Option<f64> = None;
        for node in now.candidates(*pod) {
            let options = &assignment.nodes[index];
            let option = options.iter().position(|option| *option == node);
            let value = assignment.values[index][option.expect("room at first")];
            now.put(*pod, node);
            let sum = fill(assignment, now, pods, index + 1).map(|rest| rest + value);
            now.take(*pod);
            best = [best, sum].into_iter().flatten().reduce(f64::max);
        }
        best
    }
    fill(assignment, &mut cluster.clone(), pods, 0)
}

fn ilp_scores(cluster: &Cluster<'_>, given: &[(&str, &str)]) -> Vec<f64> {
    scores("ilp", given, cluster, 1)
        .into_iter()
        .map(|(_, score)| score)
        .collect()
}

#[test]
fn by_default_only_chosen_node_gets_a_score() {
    let problem = regions(3, 2, 3);
    let mut cluster = Cluster::empty(&problem);
    cluster.put(0, 2);
    assert_eq!(ilp_scores(&cluster, &[]), [0.0, 0.0, 100.0, 0.0, 0.0, 0.0]);
    let all = ilp_scores(&cluster, &[("answer", "coefficients")]);
    assert_eq!((all[2], all[3] > all[0]), (100.0, true), "{all:?}");
}

fn pods_on(plan: &GroupPlan, node: NodeIndex) -> usize {
    plan.nodes.iter().filter(|at| **at == Some(node)).count()
}

/// With pods of equal size, the simplex method gives an integral assignment and no node gets more
/// than 16 pods.
#[test]
fn simplex_is_integral_for_equal_pods() {
    let problem = regions(3, 5, 40);
    let mut cluster = Cluster::empty(&problem);
    cluster.put(0, 7);
    let pods: Vec<ServiceIndex> = (1..40).collect();
    let assignment = AssignmentProgram::new(&super::super::tests::exponential(), &cluster, &pods);
    let shares = assignment.solve(SolverBackend::Microlp, false, None, NO_DEADLINE);
    for share in shares.expect("solved").iter().flatten() {
        assert!(share.abs() < 1e-6 || (share - 1.0).abs() < 1e-6, "{share}");
    }
    let plan = planned("ilp", &[], &cluster, &pods);
    assert_eq!(pods_on(&plan, 7), 15);
    assert_eq!((5..10).map(|node| pods_on(&plan, node)).sum::<usize>(), 39);
}

fn chosen_nodes(cluster: &Cluster<'_>, bound: &str) -> Vec<NodeIndex> {
    let given = [
        ("latency_bound", bound),
        ("answer", "solution"),
        ("resource_mode", "most"),
    ];
    scores("ilp", &given, cluster, 2)
        .into_iter()
        .filter(|(_, score)| *score > 0.0)
        .map(|(node, _)| node)
        .collect()
}

#[test]
fn delay_bound_applies_if_feasible() {
    let problem = regions(3, 2, 4);
    let mut cluster = Cluster::empty(&problem);
    cluster.put(0, 0);
    cluster.put(1, 5);
    // The middle region is 3 ms from both placed pods, and the outer regions are 0.7 and 5 ms from
    // them. The bound applies to the mean: 2.85 ms in the outer regions and 3 ms in the middle.
    assert_eq!(chosen_nodes(&cluster, "2.9ms").len(), 1);
    assert!([0, 1, 4, 5].contains(&chosen_nodes(&cluster, "2.9ms")[0]));
    // No node meets the bound, so it is ignored.
    assert_eq!(chosen_nodes(&cluster, "1us"), chosen_nodes(&cluster, "0s"));
}

#[test]
fn large_programs_fall_back_to_greedy() {
    let problem = regions(3, 2, 8);
    let pods: Vec<ServiceIndex> = (0..8).collect();
    let cluster = Cluster::empty(&problem);
    let plan = planned("ilp", &[("max_variables", "10")], &cluster, &pods);
    let argmax = planned("argmax", &[("latency_benefit", "exp")], &cluster, &pods);
    assert_eq!(plan.nodes, argmax.nodes);
    let small = planned("ilp", &[("method", "pairs")], &cluster, &pods[..4]);
    let is_one_node = small.nodes.iter().all(|node| *node == small.nodes[0]);
    assert!(small.proven && is_one_node, "{small:?}");
    assert!(!planned("ilp", &[("method", "pairs")], &cluster, &pods).proven);
}
