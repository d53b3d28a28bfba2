//! Checks the generated networks, their coverage, and the model itself.

use std::collections::BTreeSet;
use std::ops::Range;

use longhaul_harness::seeds::scaled;

use crate::scenario::{Hop, Link, Path, Queue, Scenario};
use crate::traffic::Run;
use crate::{Statistics, check_links_offline, check_offline, features, judge, offline, seeds};

const DEFAULT_SEEDS: Range<u64> = 0..200;

/// Groups of features of which a packet can meet only one.
const EXCLUSIVE: [&[&str]; 7] = [
    &["keepOrder", "reorder"],
    &["IPv4", "IPv6"],
    &["small packets", "full packets", "fragments"],
    &["trace", "schedule", "set"],
    // Only a trace can have an outage.
    &["outage", "schedule", "set"],
    &["service", "except"],
    &["service rate", "except"],
];

#[test]
fn seeded_networks_agree_with_the_model() {
    let seeds = seeds(0..scaled(DEFAULT_SEEDS.end));
    let mut total = Statistics::default();
    for seed in seeds.clone() {
        total.merge(&check_offline(seed).unwrap_or_else(|report| panic!("{report}")));
    }
    println!("{total}");
    assert_eq!(total.check(), Ok(()));
    assert!(seeds.count() < 100 || total.compared_share() > 0.75);
}

#[test]
fn seeded_shared_links_agree_with_the_model() {
    let seeds = seeds(0..scaled(DEFAULT_SEEDS.end));
    let mut total = Statistics::default();
    for seed in seeds.clone() {
        total.merge(&check_links_offline(seed).unwrap_or_else(|report| panic!("{report}")));
    }
    println!("{total}");
    assert!(seeds.count() < 100 || total.compared_share() > 0.6);
}

#[test]
fn model_finds_planted_faults_in_links() {
    type Fault = fn(&mut Hop);
    let faults: [(&str, Fault); 4] = [
        ("longer delay", |hop| hop.delay += 1),
        ("no limit", |hop| hop.link = None),
        ("lower rate", |hop| {
            hop.link
                .iter_mut()
                .for_each(|link| link.rate -= link.rate / 100);
        }),
        ("only FIFOs", |hop| {
            hop.link.iter_mut().for_each(|link| link.queue = None);
        }),
    ];
    for (name, fault) in faults {
        let is_found = DEFAULT_SEEDS
            .map(Scenario::generate_with_links)
            .any(|scenario| {
                let altered = scenario.map(|network| network.hops.iter_mut().for_each(fault));
                offline::run(&altered, Run::planned(&altered))
                    .is_ok_and(|run| judge(&scenario, &run).is_err())
            });
        assert!(is_found, "{name}");
    }
}

/// These networks add a link beside one with its own queue, or remove a link with several flows.
#[test]
fn rare_combinations_agree_with_the_model() {
    for seed in [476, 1_282, 1_346] {
        check_offline(seed).unwrap_or_else(|report| panic!("{report}"));
    }
}

#[test]
fn every_pair_of_features_meets_in_one_packet() {
    let mut pairs = BTreeSet::new();
    for seed in DEFAULT_SEEDS {
        for combination in features::combinations(&Scenario::generate(seed)) {
            // The packets of an exception skip most features.
            let is_exception = combination.contains(&"except");
            for first in combination
                .iter()
                .filter(|name| !is_exception || **name == "except")
            {
                pairs.extend(
                    combination
                        .iter()
                        .flat_map(|second| [(*first, *second), (*second, *first)]),
                );
            }
        }
    }
    let scenario = Scenario::generate(0);
    let all = features::of_flow(&scenario, &scenario.flows[0], 1);
    let mut missing = Vec::new();
    for (index, (first, _)) in all.iter().enumerate() {
        for (second, _) in &all[..index] {
            let is_impossible = EXCLUSIVE
                .iter()
                .any(|group| group.contains(first) && group.contains(second));
            if !is_impossible && !pairs.contains(&(first, second)) {
                missing.push((first, second));
            }
        }
    }
    assert!(missing.is_empty(), "{missing:?}");
}

/// Runs networks that differ from the ones that the model is given.
#[test]
fn model_finds_planted_faults() {
    type Fault = fn(&mut Path);
    let faults: [(&str, Fault); 10] = [
        ("longer delay", |path| path.all.delay += 1),
        ("less jitter", |path| {
            path.all.jitter = path.all.jitter.min(1);
        }),
        ("order is not kept", |path| path.all.keep_order = false),
        ("no loss", Path::remove_loss),
        ("no bursts", |path| path.all.burst_length = 0),
        ("no reordering", |path| path.all.reorder = 0),
        ("no exception", |path| path.except = false),
        ("no services", |path| path.services = [None; 2]),
        ("lower rate", |path| {
            path.all
                .link
                .iter_mut()
                .for_each(|link| link.rate -= link.rate / 100);
        }),
        ("longer queue", |path| {
            if let Some(Link {
                queue: Some(Queue::Packets(limit)),
                ..
            }) = &mut path.all.link
            {
                *limit += 1;
            }
        }),
    ];
    for (name, fault) in faults {
        let is_found = DEFAULT_SEEDS.map(Scenario::generate).any(|scenario| {
            let altered = scenario.map_paths(fault);
            altered != scenario && {
                let run = offline::run(&altered, Run::planned(&altered)).expect("a valid network");
                judge(&scenario, &run).is_err()
            }
        });
        assert!(is_found, "{name}");
    }
}
