//! The controller at its defaults, under a timeline whose steps favour different placements.

use std::time::{Duration, Instant};

use serde_json::json;

use crate::cluster::{Cluster, file};
use crate::rescheduling::OBJECT;
use crate::shop::{Load, start_shop};

const STEP: Duration = Duration::from_mins(4);

/// The users' round trips in milliseconds: to a near node, and to a far one.
const NEAR_MS: f64 = 10.0;
const FAR_MS: f64 = 100.0;
/// The round trip between these two nodes.
const BETWEEN_MS: f64 = 30.0;
/// The time that the services themselves may add on a busy machine.
const SLACK_MS: f64 = 15.0;

fn matrix(to_n2: f64, to_n3: f64) -> String {
    let [a, b, c] = [to_n2, to_n3, BETWEEN_MS].map(|round_trip| round_trip / 2.0);
    format!(",n1,n2,n3\nn1,0,{a},{b}\nn2,{a},0,{c}\nn3,{b},{c},0\n")
}

/// Follows the users' requests from a switch until both services run on `near`. Returns the time
/// to the recovery.
fn follow_switch(cluster: &Cluster, load: &Load, switch: Instant, near: &str) -> Duration {
    cluster.within(300, "the switch is over", || {
        switch.elapsed() > Duration::from_secs(2)
    });
    let slow = load.next_fastest_ms(cluster);
    assert!(slow >= FAR_MS, "{slow}");

    let mut times = vec![slow];
    while times[times.len() - 1] > NEAR_MS + SLACK_MS {
        let status = || cluster.field(OBJECT, ".status");
        assert!(switch.elapsed() < STEP, "{times:.0?}\n{}", status());
        times.push(load.next_fastest_ms(cluster));
    }
    let recovery = switch.elapsed();

    println!("response times in ms: {times:.0?}");
    let is_never_slower = times.windows(2).all(|pair| pair[1] < pair[0] + SLACK_MS);
    assert!(is_never_slower, "{times:.0?}");
    cluster.eventually("both services run on the near node", || {
        ["cart", "store"].map(|name| cluster.nodes_of(name)) == [near; 2]
    });
    recovery
}

#[test]
fn users_recover_after_each_of_four_switches() {
    let sets = [
        "traffic",
        "testbed",
        "measure",
        "rescheduler --namespaces shop",
    ];
    let Some(cluster) = start_shop(&sets) else {
        return;
    };
    cluster.wait_for_testbed(3);
    cluster.wait_for_rescheduler();
    // Otherwise everything would move to the entry's node, whatever the delays.
    cluster.kubectl("cordon n1");
    let load = Load::start(&cluster);
    cluster.apply(json!({
        "apiVersion": "longhaul.dev/v1alpha1",
        "kind": "Rescheduler",
        "metadata": {"name": "longhaul", "namespace": "shop"},
        "spec": {"mode": "Move", "entry": {"service": "front", "probe": "/"}},
    }));

    let steps = [matrix(FAR_MS, NEAR_MS), matrix(NEAR_MS, FAR_MS)].map(|text| file(&text));
    let [first, second] = steps.each_ref().map(|step| step.path().display());
    let every = STEP.as_secs();
    let replay =
        format!("replay --kube --every {every}s --repeat forever {first} {second} --for 1h");
    cluster.longhaul(&replay).succeeded();
    let start = cluster.field("nodedelays n1", ".spec.timeline.start");
    let age = humantime::parse_rfc3339(&start).unwrap().elapsed().unwrap();
    let start = Instant::now().checked_sub(age).unwrap();

    for (number, near) in (0..).zip(["n3", "n2", "n3", "n2"]) {
        let recovery = follow_switch(&cluster, &load, start + STEP * number, near);
        println!("switch {number}: recovered after {recovery:.0?}");
    }

    println!("{} requests", load.assert_lossless());
    let moves = cluster.field("podmoves --namespace=shop", ".items[*].spec.rollback");
    assert!(!moves.contains("true"), "{moves}");
}
