//! Tests of the replica selection policies, and of the solvers against exhaustive search.

use proptest::prelude::*;

use super::weighted_chooser::WeightedChooser;
use super::{Chain, Chooser, POLICIES, Replica, Seen, integer_program, label_setting};
use crate::parameters::Parameters;

/// Returns the lowest emission of any path within the latency bound.
fn brute_force(chain: &Chain) -> Option<f64> {
    let mut paths: Vec<Vec<usize>> = vec![Vec::new()];
    for replicas in &chain.hops {
        paths = paths
            .iter()
            .flat_map(|path| (0..replicas.len()).map(|index| [&path[..], &[index]].concat()))
            .collect();
    }
    paths
        .iter()
        .map(|path| chain.value(path))
        .filter(|(_, latency)| *latency <= chain.longest)
        .map(|(emission, _)| emission)
        .min_by(f64::total_cmp)
}

fn chain() -> impl Strategy<Value = Chain> {
    let replica = (0..3usize, 1..20u32).prop_map(|(region, mg)| Replica {
        region,
        emission: f64::from(mg),
    });
    let hops = prop::collection::vec(prop::collection::vec(replica, 1..4), 1..5);
    let latencies =
        prop::collection::vec(prop::collection::vec((1..30u32).prop_map(f64::from), 3), 3);
    (hops, latencies, 0..3usize, 5..80u32).prop_map(|(hops, latencies, client, longest)| Chain {
        hops,
        latencies,
        client,
        longest: f64::from(longest),
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn both_solvers_find_the_optimum(chain in chain()) {
        let best = brute_force(&chain);
        for found in [label_setting::solve(&chain), integer_program::solve(&chain)] {
            prop_assert_eq!(found.as_ref().map(|path| path.emission.round()), best.map(f64::round));
            if let Some(path) = found {
                let (emission, latency) = chain.value(&path.places);
                prop_assert!((emission - path.emission).abs() < 1e-6 && latency <= chain.longest + 1e-6);
            }
        }
    }
}

fn seen(loads: &[f64]) -> Vec<Seen> {
    loads
        .iter()
        .map(|load| Seen {
            load: *load,
            latency: 0.5,
            carbon: 0.1,
        })
        .collect()
}

#[test]
fn weighted_breaks_ties_randomly() {
    let mut weighted = WeightedChooser {
        load: 1.0,
        latency: 0.0,
        carbon: 0.0,
    };
    assert_eq!(weighted.choose(&seen(&[0.5, 0.2, 0.3]), &mut |_| 0), 1);
    // Among three equal replicas, the first wins unless the random draw selects a later one.
    assert_eq!(weighted.choose(&seen(&[0.2, 0.2, 0.2]), &mut |_| 1), 0);
    assert_eq!(weighted.choose(&seen(&[0.2, 0.2, 0.2]), &mut |_| 0), 2);
}

#[test]
fn weighted_skips_full_replicas() {
    let mut by_carbon = WeightedChooser {
        load: 0.0,
        latency: 0.0,
        carbon: 1.0,
    };
    let mut replicas = seen(&[1.0, 0.9, 1.5]);
    replicas[1].carbon = 0.9;
    assert_eq!(by_carbon.choose(&replicas, &mut |_| 1), 1);
    replicas[1].load = 1.0;
    assert_eq!(by_carbon.choose(&replicas, &mut |_| 1), 0, "all are full");
}

#[test]
fn policies_avoid_the_fullest_replica() {
    for policy in POLICIES {
        let parameters = Parameters::for_test(policy.name, policy.parameters, &[]);
        let mut chooser = (policy.build)(&parameters);
        let mut next = 0;
        let mut draw = |below: usize| {
            next += 1;
            next % below
        };
        let chosen: Vec<usize> = (0..20)
            .map(|_| chooser.choose(&seen(&[0.9, 0.1, 0.3]), &mut draw))
            .collect();
        let is_free = chosen.iter().all(|index| (1..3).contains(index));
        assert!(is_free, "{}: {chosen:?}", policy.name);
        assert_eq!(chooser.choose(&seen(&[0.9]), &mut draw), 0);
    }
}
