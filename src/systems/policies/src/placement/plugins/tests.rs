//! Tests of the scheduler study's reference values, the group score, and the invariants of all
//! plug-ins.

use proptest::prelude::*;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use crate::parameters::Parameters;
use crate::placement::contract_tests::{placed, placer, problems};
use crate::placement::problem::{Draft, Host, Resource, Service, ServiceIndex};
use crate::placement::sequential_scheduling::{Cluster, Ties, schedule};
use crate::placement::{Evaluator, NO_DEADLINE, Placed, Problem, Setting};
use longhaul_core::topology::{NodeIndex, NodeName};
use longhaul_core::units::Delay;

use super::group_evaluator::{GroupEvaluator, settled};
use super::{GroupPlan, Objectives, PLUGINS, Plugin, find, pending, schedule_group, worth};

pub(super) fn setting(plugin: &Plugin, given: &[(&str, &str)], seed: u64) -> Setting {
    let policy = &plugin.policy;
    Setting {
        parameters: Parameters::for_test(policy.name, policy.parameters, given),
        stream: ChaCha8Rng::seed_from_u64(seed),
    }
}

/// Returns a plug-in's scores for the candidate nodes of a service.
pub(super) fn scores(
    name: &str,
    given: &[(&str, &str)],
    cluster: &Cluster<'_>,
    service: ServiceIndex,
) -> Vec<(NodeIndex, f64)> {
    let plugin = find(name).expect("a plug-in");
    let nodes = cluster.candidates(service);
    let given = (plugin.scorer)(setting(plugin, given, 1)).scores(cluster, service, &nodes);
    nodes.into_iter().zip(given).collect()
}

pub(super) fn planned(
    name: &str,
    given: &[(&str, &str)],
    cluster: &Cluster<'_>,
    pods: &[ServiceIndex],
) -> GroupPlan {
    let plugin = find(name).expect("a plug-in");
    (plugin.group)(setting(plugin, given, 1)).plan(cluster, pods, NO_DEADLINE)
}

pub(super) fn linear() -> Objectives {
    Objectives {
        packing: true,
        lambda_ms: None,
        weights: [1.0; 3],
        rounded: true,
    }
}

pub(super) fn exponential() -> Objectives {
    Objectives {
        lambda_ms: Some(3.0),
        ..linear()
    }
}

/// Builds the paper's scenario: nodes with 16 cores and 16 GiB in regions on a line, and one group
/// of pods with one core and 1 GiB each.
pub(super) fn regions(regions: usize, each: usize, pods: usize) -> Problem {
    let nodes = regions * each;
    let draft = Draft {
        resources: [("cpu", 1000), ("memory", 1024)]
            .map(|(name, unit)| Resource {
                name: name.to_owned(),
                unit,
            })
            .to_vec(),
        hosts: (0..nodes)
            .map(|index| Host {
                name: NodeName::numbered(index + 1),
                capacity: vec![16_000, 16_384],
                used: vec![0, 0],
            })
            .collect(),
        services: (0..pods)
            .map(|index| Service {
                name: format!("p{index}"),
                demand: vec![1000, 1024],
                allowed: None,
                current: None,
                group: 0,
            })
            .collect(),
        delays: (0..nodes * nodes)
            .map(|i| {
                Delay::from_micros(
                    [700, 3000, 5000, 7000][(i / nodes / each).abs_diff(i % nodes / each)],
                )
            })
            .collect(),
        ..Draft::default()
    };
    Problem::new(draft).expect("a problem")
}

fn near(a: f64, b: f64) -> bool {
    (a - b).abs() < 1e-6
}

/// Reference case: 3000 of 16000 millicores and 3072 of 16384 MiB are used, the group members are
/// 0.7, 3 and 3 ms away, and the longest delay is 7 ms.
#[test]
fn score_matches_test_vector() {
    let mut draft = regions(4, 5, 7).draft().clone();
    draft.hosts[0].used = vec![3000, 3072];
    let problem = Problem::new(draft).expect("a problem");
    let mut cluster = Cluster::empty(&problem);
    for (pod, node) in [(0, 1), (1, 5), (2, 6)] {
        cluster.put(pod, node);
    }
    assert!((cluster.mean_delay_ms(3, 0) - 2.233_333).abs() < 1e-6);
    let parts = linear().parts(&cluster, 3, 0);
    assert!(near(parts.cpu, 0.25), "{parts:?}");
    assert!(near(parts.memory, 0.25), "{parts:?}");
    assert!(near(parts.latency, 0.680_952), "{parts:?}");
    assert!((100.0 * linear().value(&problem, &parts) - 39.365_08).abs() < 1e-5);
    assert!(near(exponential().parts(&cluster, 3, 0).latency, 0.474_998));
    let least = Objectives {
        packing: false,
        ..linear()
    };
    let least = least.parts(&cluster, 3, 0);
    assert!(near(least.cpu, 0.75), "{least:?}");
    assert!(near(least.memory, 0.75), "{least:?}");
    assert_eq!(scores("argmax", &[], &cluster, 3)[0], (0, 39.0));
}

#[test]
fn first_pod_of_group_gets_full_latency_score() {
    let problem = regions(3, 2, 2);
    let mut cluster = Cluster::empty(&problem);
    assert!((linear().parts(&cluster, 0, 3).latency - 1.0).abs() < 1e-12);
    cluster.put(0, 3);
    assert_eq!(cluster.peers(0), 0);
    let alone = linear().parts(&cluster, 0, 3).latency;
    assert!(
        (alone - 1.0).abs() < 1e-12,
        "the service itself does not count"
    );
    assert!((cluster.mean_delay_ms(1, 0) - 3.0).abs() < 1e-12);
    cluster.take(0);
    assert!(cluster.mean_delay_ms(1, 0).abs() < 1e-12);
}

/// Computes the group score from its definition, using only the problem's input.
fn reference_worth(
    objectives: &Objectives,
    cluster: &Cluster<'_>,
    placed: &[(ServiceIndex, NodeIndex)],
) -> f64 {
    let problem = cluster.problem();
    let draft = problem.draft();
    let longest = draft
        .delays
        .iter()
        .map(|delay| delay.as_millis_f64())
        .fold(0.0, f64::max);
    let all: Vec<(ServiceIndex, NodeIndex)> =
        cluster.placed().chain(placed.iter().copied()).collect();
    let mut sum = 0.0;
    for (pod, node) in placed {
        let mut parts = vec![];
        for (k, resource) in draft.resources.iter().enumerate() {
            let host = &draft.hosts[*node];
            let here = all
                .iter()
                .filter(|(_, at)| at == node)
                .map(|(service, _)| draft.services[*service].demand[k]);
            let asked = host.used[k] + here.sum::<u64>();
            let used = (asked as f64 / host.capacity[k] as f64).min(1.0);
            let weight = objectives.weights[usize::from(resource.name == "memory")];
            parts.push((weight, if objectives.packing { used } else { 1.0 - used }));
        }
        let peers: Vec<f64> = all
            .iter()
            .filter(|(other, _)| {
                other != pod && draft.services[*other].group == draft.services[*pod].group
            })
            .map(|(_, at)| draft.delays[node * draft.hosts.len() + at].as_millis_f64())
            .map(|delay| match objectives.lambda_ms {
                Some(lambda) => (-delay / lambda).exp(),
                None if longest > 0.0 => 1.0 - delay / longest,
                None => 1.0,
            })
            .collect();
        let near = if peers.is_empty() {
            1.0
        } else {
            peers.iter().sum::<f64>() / peers.len() as f64
        };
        parts.push((objectives.weights[2], near));
        let total: f64 = parts.iter().map(|(weight, _)| weight).sum();
        let each = parts.iter().map(|(weight, part)| weight * part);
        sum += each.sum::<f64>() / total;
    }
    100.0 * sum / placed.len().max(1) as f64
}

/// Returns the best group score over all feasible placements of `pods`, or `None` if there is none.
pub(super) fn best_of_all(
    objectives: &Objectives,
    cluster: &Cluster<'_>,
    pods: &[ServiceIndex],
) -> Option<f64> {
    let mut best: Option<f64> = None;
    let mut cluster_now = cluster.clone();
    fill(
        objectives,
        cluster,
        &mut cluster_now,
        pods,
        &mut Vec::new(),
        &mut best,
    );
    best
}

fn fill(
    objectives: &Objectives,
    base: &Cluster<'_>,
    now: &mut Cluster<'_>,
    pods: &[ServiceIndex],
    placed: &mut Vec<(ServiceIndex, NodeIndex)>,
    best: &mut Option<f64>,
) {
    let Some(pod) = pods.get(placed.len()) else {
        let value = reference_worth(objectives, base, placed);
        *best = Some(best.map_or(value, |best| best.max(value)));
        return;
    };
    for node in now.candidates(*pod) {
        now.put(*pod, node);
        placed.push((*pod, node));
        fill(objectives, base, now, pods, placed, best);
        placed.pop();
        now.take(*pod);
    }
}

pub(super) fn objectives() -> impl Strategy<Value = Objectives> {
    let lambda = prop::option::of(0.5f64..20.0);
    (
        any::<bool>(),
        lambda,
        prop::array::uniform3(0.1f64..2.0),
        any::<bool>(),
    )
        .prop_map(|(packing, lambda_ms, weights, rounded)| Objectives {
            packing,
            lambda_ms,
            weights,
            rounded,
        })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(150))]

    #[test]
    fn group_score_matches_definition(
        problem in problems(7, 5),
        objectives in objectives(),
        walk in prop::collection::vec((0usize..7, 0usize..5), 1..20),
    ) {
        let cluster = Cluster::running(&problem);
        for pods in pending(&cluster) {
            let nodes: Vec<Option<NodeIndex>> = pods.iter().map(|pod| Some(cluster.least_bad(*pod))).collect();
            let mut joint = GroupEvaluator::new(&objectives, &cluster, settled(&pods, &nodes));
            for (index, to) in &walk {
                let index = index % pods.len();
                let to = to % problem.hosts().len();
                let predicted = joint.worth() + joint.gain(index, to);
                joint.apply(index, to);
                let placed: Vec<_> = pods.iter().copied().zip(joint.nodes().iter().copied()).collect();
                let expected = reference_worth(&objectives, &cluster, &placed) / 100.0;
                prop_assert!((joint.worth() - expected).abs() < 1e-9, "{} for {expected}", joint.worth());
                prop_assert!((predicted - expected).abs() < 1e-9, "{predicted} for {expected}");
            }
        }
    }

    /// Compares the incremental scorer with sums computed from scratch while services move.
    #[test]
    fn argmax_scores_match_definition(problem in problems(8, 6), exp: bool, least: bool) {
        let given = [
            ("latency_benefit", if exp { "exp" } else { "linear" }),
            ("resource_mode", if least { "least" } else { "most" }),
            ("round", "false"),
        ];
        let objectives = Objectives { packing: !least, lambda_ms: exp.then_some(3.0), ..linear() };
        let mut cluster = Cluster::running(&problem);
        for service in 0..problem.services().len() {
            cluster.take(service);
            let given = scores("argmax", &given, &cluster, service);
            for (node, score) in &given {
                // S uses the benefit of the mean delay. This differs from the mean of benefits
                // unless the benefit is linear.
                let peers: Vec<f64> = cluster.placed()
                    .filter(|(other, _)| problem.services()[*other].group == problem.services()[service].group)
                    .map(|(_, at)| problem.delay_ms(*node, at)).collect();
                let mean = if peers.is_empty() { 0.0 } else { peers.iter().sum::<f64>() / peers.len() as f64 };
                let parts = objectives.parts(&cluster, service, *node);
                let expected = objectives.benefit(mean, problem.longest_delay_ms());
                prop_assert!((parts.latency - expected).abs() < 1e-9);
                let alone = (parts.cpu + parts.memory + expected) / 3.0;
                prop_assert!((score - 100.0 * alone).abs() < 1e-6, "{score} for {alone}");
            }
            let node = given.iter().map(|(node, _)| *node).next().unwrap_or_else(|| cluster.least_bad(service));
            cluster.put(service, node);
        }
    }
}

/// Returns `true` if no node is overcommitted further than before.
fn keeps_capacities(before: &Cluster<'_>, after: &Cluster<'_>) -> bool {
    (0..before.problem().hosts().len()).all(|node| {
        after.loads().is_within(node) || before.loads().asked(node) == after.loads().asked(node)
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    #[test]
    fn scores_are_in_range_and_capacities_are_respected(problem in problems(6, 4)) {
        for plugin in PLUGINS {
            let mut scorer = (plugin.scorer)(setting(plugin, &[], 1));
            let mut cluster = Cluster::running(&problem);
            for service in 0..problem.services().len() {
                if cluster.node(service).is_some() {
                    continue;
                }
                let nodes = cluster.candidates(service);
                let given = scorer.scores(&cluster, service, &nodes);
                prop_assert_eq!(given.len(), nodes.len());
                prop_assert!(given.iter().all(|score| (0.0..=100.0).contains(score)), "{}: {given:?}", plugin.policy.name);
                let before = cluster.clone();
                schedule(&mut cluster, service, scorer.as_mut(), &mut Ties::Lowest);
                prop_assert!(nodes.is_empty() || keeps_capacities(&before, &cluster), "{}", plugin.policy.name);
            }
        }
    }

    /// Plans are feasible, deterministic and never better than the optimum.
    #[test]
    fn group_plans_are_feasible_and_deterministic(problem in problems(4, 3)) {
        for plugin in PLUGINS {
            let objectives = Objectives::new(&setting(plugin, &[], 1).parameters);
            let mut cluster = Cluster::running(&problem);
            for pods in pending(&cluster) {
                let plan = planned(plugin.policy.name, &[], &cluster, &pods);
                prop_assert!(plan == planned(plugin.policy.name, &[], &cluster, &pods), "{}", plugin.policy.name);
                prop_assert_eq!(plan.nodes.len(), pods.len());
                let mut after = cluster.clone();
                for (pod, node) in settled(&pods, &plan.nodes) {
                    prop_assert!(problem.allows(pod, node));
                    after.put(pod, node);
                }
                prop_assert!(keeps_capacities(&cluster, &after), "{}: {plan:?}", plugin.policy.name);
                if plan.nodes.iter().all(Option::is_some) {
                    let best = best_of_all(&objectives, &cluster, &pods).expect("one at least");
                    let reached = worth(&objectives, &cluster, &pods, &plan.nodes);
                    prop_assert!(reached <= best + 1e-6, "{}: {reached} above {best}", plugin.policy.name);
                    prop_assert!(!plan.proven || reached >= best - 1e-6, "{}: {reached} of {best}", plugin.policy.name);
                }
                schedule_group(&mut cluster, &pods, (plugin.group)(setting(plugin, &[], 1)).as_mut(), NO_DEADLINE);
            }
        }
    }
}

#[test]
fn small_group_is_packed_together() {
    let problem = regions(3, 2, 6);
    let cluster = Cluster::empty(&problem);
    let pods: Vec<ServiceIndex> = (0..6).collect();
    for plugin in PLUGINS {
        let name = plugin.policy.name;
        let plan = planned(name, &[], &cluster, &pods);
        assert!(plan.nodes.iter().all(Option::is_some), "{name}");
        if ["argmax", "annealing"].contains(&name) {
            assert_eq!(plan.nodes, [Some(0); 6], "{name}");
        }
    }
}

#[test]
fn expired_deadline_still_places_all_pods() {
    let problem = regions(3, 2, 40);
    let pods: Vec<ServiceIndex> = (0..40).collect();
    let cluster = Cluster::empty(&problem);
    for plugin in PLUGINS {
        let mut scheduler = (plugin.group)(setting(plugin, &[], 1));
        let plan = scheduler.plan(&cluster, &pods, &|| true);
        let has_all = plan.nodes.iter().all(Option::is_some);
        assert!(has_all, "{}", plugin.policy.name);
    }
}

fn assert_all_by_fallback(problem: &Problem, found: &Placed, name: &str) {
    assert_eq!((found.placement.len(), found.makeshift), (40, 40), "{name}");
    let value = Evaluator::new(problem, found.placement.clone()).valuation();
    assert!(value.excess <= 0.0, "{name}: {value:?}");
}

/// In both modes, services placed by the fallback are counted and fit on their nodes.
#[test]
fn fallback_placements_are_counted() {
    let problem = regions(3, 2, 40);
    for name in ["random", "kubernetes", "argmax", "ilp"] {
        let policy = crate::placement::find(name).expect("a policy");
        let found = placer(policy, &[], 1).place(&problem, &|| true);
        assert_all_by_fallback(&problem, &found, name);
        assert_eq!(placed(name, &[], &problem).makeshift, 0, "{name}");
    }
    let group = [("mode", "group"), ("max_variables", "100")];
    assert_eq!(placed("ilp", &group[..1], &problem).makeshift, 0);
    assert_all_by_fallback(&problem, &placed("ilp", &group, &problem), "ilp");
}
